"""One policy on one drive: its log together with its files, and the operations that concern both forms of an object."""

import errno
import os
import uuid
from collections.abc import Callable, Collection, Sequence
from contextlib import ExitStack, suppress
from functools import partial

from objstore.core.errors import Corrupt, DeviceUnavailable, DomainError, NameCollision
from objstore.core.hashing import HashSecrets
from objstore.core.part_power import partition_at
from objstore.core.timestamp import Timestamp
from objstore.core.wire.fragments import CommitResult, Fragment
from objstore.runtime.checksum import crc32c
from objstore.runtime.disk import presence
from objstore.runtime.disk.bad_blocks import read_around
from objstore.runtime.disk.errors import disk_errors, is_read_error
from objstore.storage.address import ObjectAddress, is_partition
from objstore.storage.body import BodyInMemory, StoredBody
from objstore.storage.engine import Absent, StoredObject
from objstore.storage.files import removal, replica
from objstore.storage.files.engine import DiskEngine
from objstore.storage.files.layout import DeviceLayout
from objstore.storage.files.metadata import BadMetadata
from objstore.storage.files.relinking import file_names
from objstore.storage.fragments import Wanted, focused, removed_names
from objstore.storage.packed.aborts import AbortCensus
from objstore.storage.packed.drive_keys import DriveKeys
from objstore.storage.packed.log import Log, Transaction
from objstore.storage.packed.objects import ObjectParts, consistently, look_up
from objstore.storage.packed.rows import OFFSET_BITS, OFFSET_MASK, entries_of, names_of, restricted
from objstore.storage.packed.view import LogView
from objstore.storage.replicas import DamagedObject, NameMismatch
from objstore.storage.resolve import DURABLE, META, LiveSet, ObjectFile, overflow_owner


class PolicyDrive:
    """The objects of one policy on one drive. Unless a method says otherwise, its caller must hold no lock."""

    def __init__(
        self,
        device: str,
        policy_index: int,
        layout: DeviceLayout,
        log: Log,
        files: DiskEngine,
        secrets: HashSecrets,
    ) -> None:
        self.device = device
        self.policy_index = policy_index
        self.layout = layout
        self.top = layout.data(policy_index)
        self.log = log
        self.fs = log.fs
        self.files = files
        self.places = files.places(device, policy_index)
        self.secrets = secrets
        self.aborts = AbortCensus(layout.temporary(policy_index))
        self.markers = layout.markers(self.fs, policy_index)
        self.keys = DriveKeys(log, self.places, secrets, self.markers)

    # Lookups

    def directory(self, partition: str, hash_hex: str) -> str:
        return f"{self.top}/{partition}/{hash_hex[-3:]}/{hash_hex}"

    def address(self, partition: str, hash_hex: str) -> ObjectAddress:
        return ObjectAddress(self.device, partition, self.policy_index, "", hash_hex)

    def look(self, address: ObjectAddress) -> ObjectParts:
        return self.places.read(address, self._look)

    def _look(self, address: ObjectAddress) -> ObjectParts:
        _, partition, _, _, hash_hex = address
        directory = f"{self.top}/{partition}/{hash_hex[-3:]}/{hash_hex}"
        return look_up(self.fs, self.log.view, bytes.fromhex(hash_hex), directory)

    def has_records(self, address: ObjectAddress) -> bool:
        """Returns whether the log has any record of an object, without listing its files."""
        view = self.log.view()
        return view is not None and bool(view.row(bytes.fromhex(address.hash_hex)))

    def look_within(self, transaction: Transaction, address: ObjectAddress) -> ObjectParts:
        """Works like look(), for the holder of the log's lock."""
        key = bytes.fromhex(address.hash_hex)
        return ObjectParts(self.fs, key, transaction.row(key), transaction.read, *self.places.files(address))

    def power(self) -> int:
        """Returns the partition power. Raises DeviceUnavailable without a ring."""
        power = self.log.power()
        if power is None:
            raise DeviceUnavailable(self.device, f"packed objects need the ring of policy {self.policy_index}")
        return power

    def key_space(self, partition: str, view: LogView | None) -> tuple[LogView, int, int] | None:
        """Returns the view, the number of a partition and the power, or None if the partition can have no records."""
        if view is None or not is_partition(partition):
            return None
        power = self.power()
        return (view, int(partition), power) if int(partition) < 1 << power else None

    def holds(self, partition: str, key: bytes) -> bool:
        """Returns whether a key is in a partition's range."""
        return str(int.from_bytes(key[:4]) >> 32 - self.power()) == partition

    def partition_rows(self, partition: str) -> dict[bytes, bytes]:
        space = self.key_space(partition, self.log.view())
        return {} if space is None else space[0].partition_rows(*space[1:])

    def has_no_files(self) -> bool:
        """Returns True if the log's is the only subdirectory. Not every file system counts them in st_nlink."""
        return os.stat(self.top).st_nlink == 3

    def may_have_files(self, partitions: Sequence[int]) -> Collection[int]:
        """Returns the partitions, without those that are known to have no directory.

        One listing is cheaper than a failed lookup for each partition, unless the drive has many more directories.
        """
        ungathered = self.places.ungathered(partitions)
        with suppress(OSError):
            if 3 <= os.stat(self.top).st_nlink <= 3 + len(partitions):
                listed = set(os.listdir(self.top))
                return {each for each in partitions if str(each) in listed or each in ungathered}
        return set(partitions)

    def hash_of(self, path: str) -> str:
        parts = path.split("/", 3)
        return self.secrets.hash_path(*parts[1:]) if len(parts) == 4 and not parts[0] else ""

    def open(self, address: ObjectAddress, wanted: Wanted = None) -> StoredObject | Absent:
        """Implements Engine.open()."""
        with disk_errors(self.device):
            try:
                return self.look(address).open(address, wanted, self._open_again)
            except DamagedObject, NameMismatch, OSError, BadMetadata:
                return self._open_carefully(address, wanted)

    def _open_again(self, address: ObjectAddress, data: ObjectFile) -> StoredBody:
        """Reads a large record whole, after a part of it has failed its verification."""
        index = data.fragment_index
        found = self._open_carefully(address, None if index is None else Fragment(data.timestamp, index, False))
        if not isinstance(found, Absent):
            with found:
                if (found.data_timestamp, found.fragment_index) == (data.timestamp, index):
                    content = found.body.pread(found.size, 0)
                    if crc32c(content) == found.crc32c:  # The record may have become a file, which is not verified.
                        return BodyInMemory(content)
        raise BlockingIOError(errno.EAGAIN, "the object has been replaced during the read", address.name)

    def _open_carefully(self, address: ObjectAddress, wanted: Wanted) -> StoredObject | Absent:
        try:
            return consistently(partial(self.look, address), lambda parts: parts.open(address, wanted))
        except DamagedObject as error:
            reason = error.reason
        except NameMismatch as error:
            if self.hash_of(error.name) == address.hash_hex:
                raise NameCollision(address.name) from None
            reason = f"holds {error.name!r}, which belongs elsewhere"
        parts = self.look(address)
        file = focused(parts.live, wanted).data
        if self.quarantine_additions(address) is not None:
            pass
        elif len(parts.live.fragments) < 2:
            self.quarantine_if(address, lambda parts: _is_damaged(parts, address, wanted))
        elif file is not None and _is_damaged(parts, address, wanted):
            choose = partial(removed_names, timestamp=file.timestamp, index=file.fragment_index)
            self.remove(address, choose, is_damaged=True)
        raise Corrupt(parts.directory, reason)

    # Changes

    def settle(self, address: ObjectAddress, written: str = "") -> None:
        """Removes the records and files of an object that the other form supersedes.

        written: The name of a file that was just written, which replaces a record of the same name.
        """
        parts = self.look(address)
        if not parts.row or not parts.files:
            return
        replaced = {written} & set(parts.files)  # Once the file has been packed, the record is its only copy.
        if not set(names_of(parts.row)) <= set(parts.live.names) - replaced:
            if not written:
                self.sync_files(address)
            with self.log.begin() as transaction:
                now = self.look_within(transaction, address)
                kept = set(names_of(now.row)) & set(now.live.names) - replaced
                if (now.row, now.files) == (parts.row, parts.files):
                    transaction.keep(now.key, sorted(kept))
        self.remove_files(address, parts.live.obsolete)

    def settle_after(self, address: ObjectAddress, written: str) -> None:
        """Settles an object after a durable write of a file. If that fails, hashing the suffix makes up for it."""
        with suppress(OSError, DomainError):
            if self.has_records(address):
                self.settle(address, written)

    def commit_files(self, address: ObjectAddress, timestamp: Timestamp, is_forced: bool) -> CommitResult:
        """Commits the files of a version, and removes the records that it supersedes."""
        result = self.files.commit_version(address, timestamp, is_forced=is_forced)
        if result is CommitResult.COMMITTED:
            self.settle_after(address, "")
        return result

    def remove(
        self, address: ObjectAddress, choose: Callable[[LiveSet], list[str]], *, is_damaged: bool = False
    ) -> str | None:
        """Works like FragmentFiles.remove(), for both forms."""
        view = self.log.checked_view(at_once=is_damaged)
        self.settle(address)  # Superseded parts go first, or they would become live.
        place = None
        if view is not None:
            with ExitStack() as marked, self.log.begin() as transaction:
                parts = self.look_within(transaction, address)
                if row := restricted(parts.row, choose(parts.live)):
                    if is_damaged:
                        marked.enter_context(self.markers.marking(address.hash_hex, names_of(row)))
                        place = self._copy_to_quarantine(transaction.view, parts._replace(row=row))
                    transaction.keep(parts.key, [name for name in names_of(parts.row) if name not in names_of(row)])
        return self.files.remove_fragments(address, choose, is_damaged=is_damaged) or place

    def sync_files(self, address: ObjectAddress) -> None:
        """Makes an object's files durable before a record is removed in reliance on them. rsync does not sync."""
        self.places.change(address, self._sync_files)

    def _sync_files(self, address: ObjectAddress) -> None:
        with suppress(FileNotFoundError):
            replica.sync_files(self.fs, self.directory(address.partition, address.hash_hex))
            replica.sync_parents(self.fs, f"{self.top}/{address.partition}", [address.hash_hex])

    def remove_files(self, address: ObjectAddress, names: Collection[str]) -> None:
        """Durably removes those of an object's files that have these names, with their overflow files."""
        self.places.change(address, partial(self._remove_files, names=names))

    def _remove_files(self, address: ObjectAddress, names: Collection[str]) -> None:
        present = file_names(self.directory(address.partition, address.hash_hex))
        if superseded := [name for name in present if name in names or overflow_owner(name) in names]:
            removal.remove_superseded(self.fs, f"{self.top}/{address.partition}", address.hash_hex, superseded)

    def quarantine_additions(self, address: ObjectAddress) -> str | None:
        """Quarantines only the damaged POSTs and commit markers of an object, because its body may be the last copy."""
        damaged = []
        for name in self.look(address).live.names:
            if name.endswith((META, DURABLE)):
                try:
                    consistently(partial(self.look, address), partial(_verify, name=name))
                except DamagedObject:
                    damaged.append(name)
                except OSError as error:
                    if not is_read_error(error):
                        raise
                    damaged.append(name)
        return self.remove(address, lambda live: damaged, is_damaged=True) if damaged else None

    def quarantine_records(self, key: bytes, positions: range) -> None:
        """Quarantines those live records of an object that are at one of these positions in the log."""
        address = self.address(str(partition_at(key.hex(), self.power())), key.hex())
        self.settle(address)  # Superseded parts go first, or they would become live.
        with ExitStack() as marked, self.log.begin() as transaction:
            parts = self.look_within(transaction, address)
            if names := [name for name, entry in entries_of(parts.row).items() if entry.position in positions]:
                marked.enter_context(self.markers.marking(address.hash_hex, names))
                self._copy_to_quarantine(transaction.view, parts._replace(row=restricted(parts.row, names)))
                transaction.keep(key, [name for name in names_of(parts.row) if name not in names])

    def quarantine_if(self, address: ObjectAddress, is_corrupt: Callable[[ObjectParts], bool]) -> str | None:
        """Quarantines both forms of an object if is_corrupt() confirms that under the lock. Returns its new place."""
        # The loss of a whole volume needs recovery instead. Superseded parts go first, or they would become live.
        view = self.log.checked_view(at_once=True)
        self.settle(address)
        place = None
        if view is None:
            parts = self.look(address)
            if not is_corrupt(parts):
                return None
        else:
            with ExitStack() as marked, self.log.begin() as transaction:
                parts = self.look_within(transaction, address)
                if not is_corrupt(parts):
                    return None
                if parts.row:
                    marked.enter_context(self.markers.marking(address.hash_hex, parts.live.names))
                    place = self._copy_to_quarantine(transaction.view, parts)
                    transaction.keep(parts.key)
        address = self.places.placed(address)
        return self.files.quarantine_if(address, lambda: file_names(parts.directory) == parts.files) or place

    def _copy_to_quarantine(self, view: LogView, parts: ObjectParts) -> str:
        place = f"{self.layout.quarantine(self.policy_index)}/{parts.key.hex()}"
        if presence.lexists(place):
            place = f"{place}-{uuid.uuid4().hex}"
        self.fs.make_directories(place)
        for name, entry in entries_of(parts.row).items():
            file = view.volume_file(entry.position >> OFFSET_BITS)
            data = b"" if file is None else read_around(file.fd, entry.size, entry.position & OFFSET_MASK)
            self.fs.create_file(f"{place}/{name}.record", data, 0o600)
        return place


def _verify(parts: ObjectParts, name: str) -> None:
    """Reads a POST or a commit marker, unless it has been superseded."""
    if name in parts.live.names:
        (parts.metadata if name.endswith(META) else parts.record)(name)


def _is_damaged(parts: ObjectParts, address: ObjectAddress, wanted: Wanted) -> bool:
    try:
        found = parts.open(address, wanted)
    except DamagedObject, NameMismatch, BadMetadata:
        return True
    except FileNotFoundError:
        return file_names(parts.directory) == parts.files
    if not isinstance(found, Absent):
        found.close()
    return False
