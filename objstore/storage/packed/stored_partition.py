"""The StoredPartition of the packed engine: a range of the log's keys, together with the partition's directory."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import partial

from objstore.core.errors import LockTimeout
from objstore.core.part_power import partition_at
from objstore.core.timestamp import Timestamp
from objstore.core.wire.fragments import Fragment
from objstore.runtime.disk import presence
from objstore.storage.address import is_suffix
from objstore.storage.engine import Absent, StoredObject
from objstore.storage.files.relinking import file_names
from objstore.storage.files.removal import REPLICATION_LOCK
from objstore.storage.files.stored_partition import FilePartition
from objstore.storage.fragments import focused, parts_to_verify
from objstore.storage.integrity import metadata_problem
from objstore.storage.packed.bulk import BulkAccess, is_written_since
from objstore.storage.packed.objects import ObjectParts, consistently
from objstore.storage.packed.rows import ENTRY, names_of
from objstore.storage.packed.small_files import SmallFiles
from objstore.storage.replicas import AuditFailure, DamagedObject, ObjectReplica, OpenReplica, replica_of
from objstore.storage.resolve import LiveSet, resolve


class PackedPartition:
    """One partition. `files` is the handle for its directory."""

    def __init__(self, bulk: BulkAccess, partition: str, files: FilePartition) -> None:
        self._bulk = bulk
        self._drive = bulk.drive
        self._partition = partition
        self._files = files
        self._listed: tuple[object, dict[str, dict[str, bytes]]] | None = None
        self._has_removed = False
        self._small_files: SmallFiles | None = None

    # Replication

    def suffixes(self) -> list[str]:
        return sorted({*self._files.suffixes(), *self._by_suffix()})

    def inventory(self, suffix: str) -> list[ObjectReplica]:
        self._files.gather()
        directory = f"{self._files.path}/{suffix}"
        before = file_names(directory)
        rows = self._by_suffix().get(suffix)
        if not rows:
            return self._files.inventory(suffix)
        in_files = {*before, *file_names(directory)}
        found = [each for each in self._files.inventory(suffix) if each.hash_hex not in rows] if in_files else []
        for hash_hex, row in rows.items():
            files = file_names(f"{directory}/{hash_hex}") if hash_hex in in_files else ()
            names = tuple(sorted({*names_of(row), *files}))
            if (replica := replica_of(hash_hex, names)) is not None:
                found.append(replica)
        return sorted(found, key=lambda replica: replica.hash_hex)

    def live_sets(self, hashes: Iterable[str]) -> list[LiveSet]:
        hashes = list(hashes)
        if not self._may_have_files(hashes):
            view, keys = self._drive.log.view(), list(map(bytes.fromhex, hashes))
            rows = {} if view is None else view.rows_of(keys)
            if not self._may_have_files(hashes):
                return [resolve(names_of(rows.get(key, b""))) for key in keys]
        return [self._look(hash_hex).live for hash_hex in hashes]

    def body_bytes(self, replicas: Iterable[ObjectReplica]) -> int:
        looked = ((self._look(replica.hash_hex), resolve(replica.names).data) for replica in replicas)
        return sum(parts.data_size() or 0 for parts, data in looked if data is not None and parts.live.data == data)

    def open_replica(self, hash_hex: str, fragment: Fragment | None = None) -> OpenReplica | None:
        return consistently(partial(self._look, hash_hex), partial(self._open_replica, fragment=fragment))

    def confirm(self, hashes: Iterable[str]) -> set[str]:
        intact = set()
        for hash_hex in hashes:
            address = self._drive.address(self._partition, hash_hex)
            try:
                parts = consistently(partial(self._look, hash_hex), self._verified)
            except DamagedObject:
                if self._drive.quarantine_additions(address) is None:
                    self._drive.quarantine_if(address, self._is_damaged)
                continue
            if parts is not None:
                if parts.files:
                    self._drive.sync_files(address)
                intact.add(hash_hex)
        return intact

    @contextmanager
    def replicating(self, timeout_s: float) -> Iterator[None]:
        # The lock is outside the partition's directory, which a partition without files should not have.
        fs, path = self._drive.fs, f"{self._drive.top}/{REPLICATION_LOCK}-{self._partition}"
        fs.make_directories(self._drive.top)
        with fs.lock(path, timeout_s):
            try:
                yield
            finally:
                with suppress(OSError):
                    fs.unlink(path)

    def remove_confirmed(self, suffix: str, confirmed: Iterable[ObjectReplica], unsafe_since_ns: int | None) -> int:
        removed = self._bulk.remove_confirmed(self._partition, confirmed, unsafe_since_ns)
        self._has_removed |= removed > 0
        return removed

    def remove_if_empty(self) -> bool:
        space = self._drive.key_space(self._partition, self._drive.log.view())
        if space is not None and space[0].sums(*space[1:])[0]:
            return False
        return self._files.remove_if_empty() or (self._has_removed and not presence.lexists(self._files.path))

    def changed_since(self, since_ns: int) -> Iterator[str]:
        rows = self._drive.partition_rows(self._partition)
        recent = {key.hex() for key, row in rows.items() if is_written_since(row, since_ns)}
        return iter(sorted(recent.union(self._files.changed_since(since_ns))))

    def pack_files(self, limit: int) -> int:
        self._small_files = self._small_files or SmallFiles(self._drive, self._partition)
        moved = self._small_files.step(limit)
        if not moved:
            with suppress(LockTimeout), self.replicating(0.0):
                self._files.remove_if_empty()
        return moved

    # rsync

    @property
    def rsync_directory(self) -> str:
        return self._files.path

    def prepare_for_rsync(self) -> None:
        self._files.prepare_for_rsync()

    # Audit

    def scan(self) -> tuple[list[str], list[OSError]]:
        in_files, errors = self._files.scan()
        try:
            rows = self._drive.partition_rows(self._partition)
        except OSError as error:
            return in_files, [*errors, error]
        packed = [key.hex() for key in sorted(rows, key=lambda key: ENTRY.unpack_from(rows[key])[0])]
        return list(dict.fromkeys(packed + in_files)), errors

    def stored_size(self, hash_hex: str) -> int | None:
        return self._look(hash_hex).data_size()

    def examine(self, hash_hex: str, fragment: Fragment | None = None) -> StoredObject | Absent:
        look = partial(self._look, hash_hex)
        try:
            return consistently(look, partial(self._examined, fragment=fragment))
        except DamagedObject as error:
            live = focused(look().live, fragment)
            base = live.data or live.tombstone
            if base is None:
                return Absent()
            raise AuditFailure(base, error.reason) from None

    def remove_leftovers(self, hash_hex: str, age_s: float) -> int:
        return self._files.remove_leftovers(hash_hex, age_s)

    def upgrade(self, hash_hex: str, data_timestamp: Timestamp) -> None:
        self._files.upgrade(hash_hex, data_timestamp)

    def location(self, hash_hex: str) -> str:
        return self._files.location(hash_hex)

    def _look(self, hash_hex: str) -> ObjectParts:
        return self._drive.look(self._drive.address(self._partition, hash_hex))

    def _may_have_files(self, hashes: list[str]) -> bool:
        found = self._drive.places.current()
        if found is not None and (
            found.cursor or {str(partition_at(each, found.power)) for each in hashes} != {self._partition}
        ):
            return True
        return any(map(is_suffix, file_names(self._files.path)))

    def _by_suffix(self) -> dict[str, dict[str, bytes]]:
        """Returns the rows by suffix and hash. They are read again only after the partition has changed."""
        space = self._drive.key_space(self._partition, self._drive.log.view())
        if space is None:
            return {}
        view, number, power = space
        version = view.identity, view.head.epoch, power, view.last_changes([number], power)
        if self._listed is None or self._listed[0] != version:
            grouped = defaultdict[str, dict[str, bytes]](dict)
            for key, row in view.partition_rows(number, power).items():
                hash_hex = key.hex()
                grouped[hash_hex[-3:]][hash_hex] = row
            self._listed = version, dict(grouped)
        return self._listed[1]

    def _open_replica(self, parts: ObjectParts, fragment: Fragment | None) -> OpenReplica | None:
        opened = parts.open_replica(fragment)
        # The checksum of a record ties its path to its key, but a file may be in the wrong directory.
        if opened is not None and parts.files and self._drive.hash_of(opened.name) != parts.key.hex():
            opened.close()
            raise DamagedObject(f"holds {opened.name!r}, which belongs elsewhere")
        return opened

    def _verified(self, parts: ObjectParts) -> ObjectParts | None:
        for fragment in parts_to_verify(parts.live):
            opened = self._open_replica(parts, fragment)
            if opened is None:
                return None
            opened.close()
        return parts

    def _is_damaged(self, parts: ObjectParts) -> bool:
        with suppress(DamagedObject):
            consistently(lambda: parts, self._verified)
            return False
        return True

    def _examined(self, parts: ObjectParts, fragment: Fragment | None) -> StoredObject | Absent:
        hash_hex = parts.key.hex()
        for marker in parts.live.markers:
            if fragment is None or marker.timestamp == fragment.timestamp:
                parts.record(marker.name)
        stored = parts.open(self._drive.address(self._partition, hash_hex), fragment)
        if isinstance(stored, Absent):
            # A damaged tombstone could not be sent to a replica that has missed it.
            if fragment is None and (tombstone := parts.live.tombstone) is not None:
                parts.record(tombstone.name)
            return Absent(None, stored.versions)
        hash_of_name = self._drive.hash_of(stored.address.name)
        reason = metadata_problem(stored.headers, stored.size, hash_of_name=hash_of_name, directory_hash=hash_hex)
        if reason is not None:
            stored.close()
            raise DamagedObject(reason)
        return stored
