"""The Engine that packs small objects, and keeps the others as files (storage/files/)."""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from functools import partial
from hashlib import blake2b

from objstore.core.change_tokens import TOKEN_BYTES, UNSTABLE
from objstore.core.errors import DomainError
from objstore.core.hashing import HashSecrets
from objstore.core.part_power import PowerState
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.promise import UnresolvedPromise, WriteOrder
from objstore.core.wire.entries import EntryPage, KeyHead
from objstore.core.wire.fragments import CommitResult, Fragment
from objstore.core.wire.staging import StagedBody
from objstore.runtime.clock import Clock
from objstore.runtime.disk.change_tokens import missing_directory_token
from objstore.runtime.disk.devices import NO_RESERVE, Devices, Reserve
from objstore.runtime.disk.errors import disk_errors
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress, with_reserve
from objstore.storage.drive_power import DrivePower
from objstore.storage.engine import Absent, Batch, StagingWriter, StoredObject, Writer, WriteSettings
from objstore.storage.files.engine import DiskEngine
from objstore.storage.files.layout import DeviceLayout
from objstore.storage.fragments import (
    Wanted,
    discarded_names,
    holds_only,
    is_committed,
    is_one_of_several,
    removed_names,
)
from objstore.storage.keys import LatestEntry
from objstore.storage.packed.batch import GroupCommit, PackedBatch, posted_headers
from objstore.storage.packed.bulk import BulkAccess
from objstore.storage.packed.compaction import Compaction
from objstore.storage.packed.drive import PolicyDrive
from objstore.storage.packed.hashes import suffix_hashes
from objstore.storage.packed.log import Log
from objstore.storage.packed.objects import ObjectParts, base_timestamp
from objstore.storage.packed.promise_files import EARLIER, LAST, slot_of
from objstore.storage.packed.records import BODY_BYTES_MAX
from objstore.storage.packed.rows import names_of
from objstore.storage.packed.stored_partition import PackedPartition
from objstore.storage.packed.superseded import remove_postponed
from objstore.storage.packed.writer import PackedWriter
from objstore.storage.promises import Promise, WriteAdmission, unresolved_promises
from objstore.storage.reclaim import RECLAIM_AGE_S, CleaningRules, no_horizon
from objstore.storage.replicas import ScrubResult
from objstore.storage.resolve import LiveSet, data_name, meta_name, resolve, tombstone_name


class PackedEngine:
    """The Engine for the drives of one node.

    part_power: Returns the partition power of a policy's ring, or None without a ring. Nothing is packed then.
    reserve: The free space that uploads may not use.
    reclaim_age_s: How long tombstones are kept.
    horizon: Returns the reclaim horizon (storage/reclaim.py).
    idle_s: The time without use after which a log's files are closed, or None to keep them open.
    erasure_coded: The indexes of the erasure-coded policies.
    prepares_space: As for Log.
    """

    def __init__(
        self,
        devices: Devices,
        secrets: HashSecrets,
        clock: Clock,
        part_power: Callable[[int], int | None],
        *,
        fs: Fs | None = None,
        reserve: Reserve = NO_RESERVE,
        reclaim_age_s: float = RECLAIM_AGE_S,
        settings: WriteSettings | None = None,
        idle_s: float | None = None,
        erasure_coded: Collection[int] = (),
        horizon: Callable[[], float] = no_horizon,
        prepares_space: bool = False,
    ) -> None:
        self.devices = devices
        self.fs = fs or Fs()
        self._secrets = secrets
        self._clock = clock
        self._part_power = part_power
        self._reclaim_age_s = reclaim_age_s
        self._horizon = horizon
        self._idle_s = idle_s
        self._prepares_space = prepares_space
        self._files = DiskEngine(
            devices,
            clock,
            fs=self.fs,
            reserve=reserve,
            reclaim_age_s=reclaim_age_s,
            settings=settings or WriteSettings(),
            other_records=self._records_locked,
            erasure_coded=erasure_coded,
            horizon=horizon,
            part_power=part_power,
            check_file=self._admit_file,
        )
        self._drives: dict[tuple[str, int], tuple[PolicyDrive, GroupCommit]] = {}

    # Objects

    def open(self, address: ObjectAddress, preferences: Wanted = None) -> StoredObject | Absent:
        return self.drive(address.device, address.policy_index).open(address, preferences)

    def live(self, address: ObjectAddress) -> LiveSet:
        with disk_errors(address.device):
            return resolve(self.drive(address.device, address.policy_index).look(address).names)

    def check_free_space(self, device: str, incoming_bytes: int) -> None:
        self._files.check_free_space(device, incoming_bytes)

    def create(self, address: ObjectAddress, size_bytes: int | None) -> Writer:
        drive = self.drive(address.device, address.policy_index)
        writer = PackedWriter(self, drive, address)
        if (size_bytes or 0) > BODY_BYTES_MAX:
            writer.use_file(size_bytes)
        elif not address.may_use_reserve:
            self._files.free_space.check(drive.layout.path, size_bytes or 0)
        return writer

    def stage(self, address: ObjectAddress, size_bytes: int | None, token: str) -> StagingWriter:
        return self._files.stage(address, size_bytes, token)

    def resume(self, address: ObjectAddress, staged: StagedBody) -> Writer:
        if staged.size <= BODY_BYTES_MAX:
            # The copy may use the reserve, because the body has been admitted and its file is about to be removed.
            return self._files.resume(address, staged, partial(self.create, with_reserve(address), staged.size))
        writer = PackedWriter(self, self.drive(address.device, address.policy_index), address)
        writer.continue_in(self._files.resume(address, staged))
        return writer

    def store(
        self,
        address: ObjectAddress,
        body: bytes | bytearray | memoryview,
        crc: int,
        timestamp: Timestamp,
        headers: Mapping[str, str],
        *,
        order: WriteOrder = WriteOrder.BY_DATE,
        fragment: Fragment | None = None,
    ) -> None:
        drive, name = self.drive(address.device, address.policy_index), data_name(timestamp, fragment)
        if len(body) <= BODY_BYTES_MAX:
            if not address.may_use_reserve:
                self._files.free_space.take(drive.layout.path, len(body))
            if self._add(address, name, headers, bytes(body), crc, timestamp, order, fragment):
                return
        self._files.store(address, body, crc, timestamp, headers, order=order, fragment=fragment)
        drive.settle_after(address, name)

    def post(
        self,
        address: ObjectAddress,
        timestamp: Timestamp,
        headers: Mapping[str, str],
        content_type_timestamp: Timestamp | None,
        *,
        order: WriteOrder = WriteOrder.BY_DATE,
    ) -> None:
        drive, name = self.drive(address.device, address.policy_index), meta_name(timestamp, content_type_timestamp)
        stored = posted_headers(timestamp, headers, content_type_timestamp)
        if self._add(address, name, stored, b"", 0, timestamp, order):
            return
        self._files.post(address, timestamp, headers, content_type_timestamp, order=order)
        drive.settle_after(address, name)

    def delete(
        self,
        address: ObjectAddress,
        timestamp: Timestamp,
        *,
        order: WriteOrder = WriteOrder.BY_DATE,
    ) -> None:
        drive, name = self.drive(address.device, address.policy_index), tombstone_name(timestamp)
        if self._add(address, name, {}, b"", 0, timestamp, order):
            return
        self._files.delete(address, timestamp, order=order)
        drive.settle_after(address, name)

    def commit_version(
        self,
        address: ObjectAddress,
        timestamp: Timestamp,
        *,
        is_forced: bool = False,
    ) -> CommitResult:
        drive = self.drive(address.device, address.policy_index)
        group = self._drives[address.device, address.policy_index][1]
        with disk_errors(address.device):
            if drive.has_records(address):
                result = group.write(lambda writes: writes.commit_version(address, timestamp, is_forced))
                if result is not CommitResult.MISSING:
                    return result
        return drive.commit_files(address, timestamp, is_forced)

    def abort_version(self, address: ObjectAddress, timestamp: Timestamp) -> bool:
        return self._files.abort_version(address, timestamp)

    def is_aborted(self, address: ObjectAddress, timestamp: Timestamp) -> bool:
        return self._files.is_aborted(address, timestamp)

    def discard_version(self, address: ObjectAddress, timestamp: Timestamp) -> bool:
        with disk_errors(address.device):
            self.drive(address.device, address.policy_index).remove(
                address, partial(discarded_names, timestamp=timestamp)
            )
        return not is_committed(self.live(address), timestamp)

    def remove_fragment(self, address: ObjectAddress, fragment: Fragment) -> None:
        self._remove(address, fragment.timestamp, fragment.index, is_damaged=False)

    def batch(self, device: str, policy_index: int) -> AbstractContextManager[Batch]:
        return PackedBatch(self.drive(device, policy_index))

    def promise(self, address: ObjectAddress, timestamp: Timestamp, data: Timestamp, touched: Timestamp) -> None:
        with self._promises_of(address) as store:
            store.promise(address, timestamp, data, touched)

    def withdraw(self, address: ObjectAddress, timestamp: Timestamp) -> None:
        with self._promises_of(address) as store:
            store.withdraw(address, timestamp)

    def unresolved_promises(self, address: ObjectAddress) -> list[UnresolvedPromise]:
        with disk_errors(address.device):
            # Read in this order, so that a promise that concurrently becomes the earlier one is not missed.
            last = self._stored_promise(address)
            return unresolved_promises(last, self._stored_promise(address, EARLIER), self._files.boot_time())

    def _stored_promise(self, address: ObjectAddress, letter: bytes = LAST) -> Promise | None:
        log = self.drive(address.device, address.policy_index).log
        view = log.view()
        return log.promise_files.read(slot_of(address, letter), {} if view is None else view.tail.promises)

    def _promises_of(self, address: ObjectAddress) -> AbstractContextManager[PackedBatch | DiskEngine]:
        drive = self.drive(address.device, address.policy_index)
        with disk_errors(address.device):
            return PackedBatch(drive) if self._uses_log(drive.log) else nullcontext(self._files)

    def _uses_log(self, log: Log) -> bool:
        return log.power() is not None or log.view() is not None

    def _admit_file(
        self, address: ObjectAddress, name: str, admission: WriteAdmission, live: Callable[[], LiveSet]
    ) -> Callable[[], None] | None:
        """The FileCheck of the files."""
        drive = self.drive(address.device, address.policy_index)
        admission, of_key = drive.keys.admit(address, name, admission, self._stored_promise, drive.log.view())
        admission.check(self._stored_promise(address), address.name, live)
        fulfilled = address if admission.order is WriteOrder.PROMISED else of_key
        return None if fulfilled is None else partial(self._release_fulfilled, fulfilled, admission.timestamp)

    def _release_fulfilled(self, address: ObjectAddress, timestamp: Timestamp) -> None:
        with suppress(DomainError):  # The write is durable, and the promise expires.
            self.withdraw(address, timestamp)

    def quarantine(self, address: ObjectAddress, seen: Timestamp | None = None, index: int | None = None) -> str | None:
        with disk_errors(address.device):
            if place := self.drive(address.device, address.policy_index).quarantine_additions(address):
                return place
        if seen is not None and is_one_of_several(self.live(address), seen, index):
            return self._remove(address, seen, index, is_damaged=True)

        def is_corrupt(parts: ObjectParts) -> bool:
            if seen is None:
                return True
            return holds_only(parts.live, seen, index) if parts.live.fragments else base_timestamp(parts) == seen

        with disk_errors(address.device):
            return self.drive(address.device, address.policy_index).quarantine_if(address, is_corrupt)

    # Keys

    def latest_entry(self, null: ObjectAddress) -> LatestEntry:
        with disk_errors(null.device):
            return self.drive(null.device, null.policy_index).keys.latest(null)

    def entry_page(self, null: ObjectAddress, below: Timestamp) -> EntryPage:
        reclaimable = Timestamp.from_seconds(max(self._clock.now().seconds - self._reclaim_age_s / 2, 0))
        with disk_errors(null.device):
            return self.drive(null.device, null.policy_index).keys.page(null, below.ticks, reclaimable.ticks)

    def promise_key(self, null: ObjectAddress, timestamp: Timestamp, seen: KeyHead, touched: Timestamp) -> LatestEntry:
        with PackedBatch(self.drive(null.device, null.policy_index)) as batch:
            return batch.promise_key(null, timestamp, seen, touched)

    # Partitions

    def hashes(
        self,
        device: str,
        policy_index: int,
        partition: str,
        recalculate: Collection[str] = (),
        *,
        relist: bool = False,
    ) -> dict[str, str]:
        drive = self.drive(device, policy_index)
        if not (partition.isascii() and partition.isdigit()):
            return {}
        with disk_errors(device):
            drive.log.checked_view()
            return suffix_hashes(drive, partition, self._rules(), recalculate, relist)

    def overlooked(
        self, device: str, policy_index: int, partition: str, *, is_quick: bool = False, since_ns: int | None = None
    ) -> ScrubResult:
        return self._files.overlooked(device, policy_index, partition, is_quick=is_quick, since_ns=since_ns)

    def invalidate(self, device: str, policy_index: int, partition: str, suffixes: Collection[str]) -> None:
        self._files.invalidate(device, policy_index, partition, suffixes)

    def partitions(self, device: str, policy_index: int) -> list[str]:
        drive = self.drive(device, policy_index)
        view = drive.log.checked_view()
        packed = () if view is None else view.partitions(drive.power())
        return list({*self._files.partitions(device, policy_index), *map(str, packed)})

    def partition(self, device: str, policy_index: int, partition: str) -> PackedPartition:
        files = self._files.partition(device, policy_index, partition)
        return PackedPartition(self.packed(device, policy_index), partition, files)

    def packed(self, device: str, policy_index: int) -> BulkAccess:
        return BulkAccess(self.drive(device, policy_index), self._rules)

    def maintain(self, device: str, policy_index: int) -> bool:
        drive = self.drive(device, policy_index)
        compaction = Compaction(drive.log, drive.quarantine_records)
        return compaction.step() or remove_postponed(drive)

    def remove_postponed(self, device: str, policy_index: int) -> bool:
        return remove_postponed(self.drive(device, policy_index))

    def placement(self, device: str, policy_index: int) -> DrivePower | None:
        return self._files.placement(device, policy_index)

    def relink(self, device: str, policy_index: int, state: PowerState) -> Iterator[int]:
        yield from self._files.relink(device, policy_index, state)
        self.drive(device, policy_index).log.renumber()

    def link_ahead(self, address: ObjectAddress, next_power: int) -> None:
        self._files.link_ahead(address, next_power)

    def change_tokens(self, device: str, policy_index: int, partitions: Sequence[int], now_s: float) -> list[bytes]:
        drive = self.drive(device, policy_index)
        with disk_errors(device):
            view = drive.log.checked_view()
            if view is None:
                return self._files.change_tokens(device, policy_index, partitions, now_s)
            listed, power = list(drive.may_have_files(partitions)), drive.power()
            of_files = dict(zip(listed, self._files.change_tokens(device, policy_index, listed, now_s), strict=True))
            log, missing = repr((view.identity, view.head.epoch, power)).encode(), missing_directory_token()
            digests = {
                token: int.from_bytes(blake2b(log + token, digest_size=TOKEN_BYTES).digest())
                for token in {missing, *of_files.values()}
            }
            return [
                UNSTABLE
                if (token := of_files.get(partition, missing)) == UNSTABLE
                else (digests[token] ^ position).to_bytes(TOKEN_BYTES)
                for partition, position in zip(partitions, view.last_changes(partitions, power), strict=True)
            ]

    def drive(self, device: str, policy_index: int) -> PolicyDrive:
        """Returns the objects of a policy on a drive. It checks only the drive. Raises DeviceUnavailable."""
        path = self.devices.path(device)
        known = self._drives.get((device, policy_index))
        if known is None:
            layout = DeviceLayout(path)
            power = partial(self._part_power, policy_index)
            log = Log(
                self.fs, self._clock, layout, policy_index, power, self._idle_s, prepares_space=self._prepares_space
            )
            drive = PolicyDrive(device, policy_index, layout, log, self._files, self._secrets)
            known = self._drives.setdefault((device, policy_index), (drive, GroupCommit(drive)))
        return known[0]

    def _add(
        self,
        address: ObjectAddress,
        name: str,
        headers: Mapping[str, str],
        body: bytes,
        crc: int,
        timestamp: Timestamp,
        order: WriteOrder,
        fragment: Fragment | None = None,
    ) -> bool:
        """Durably writes a record, or returns False if the write must become a file."""
        drive, group = self._drives[address.device, address.policy_index]
        with disk_errors(address.device):
            return drive.log.power() is not None and group.write(
                lambda writes: writes.add(address, name, headers, body, crc, timestamp, order, fragment)
            )

    def _remove(
        self, address: ObjectAddress, timestamp: Timestamp, index: int | None, *, is_damaged: bool
    ) -> str | None:
        if is_committed(self.live(address), timestamp):
            self.commit_version(address, timestamp)  # The other indexes may be committed only through this one.
        with disk_errors(address.device):
            choose = partial(removed_names, timestamp=timestamp, index=index)
            return self.drive(address.device, address.policy_index).remove(address, choose, is_damaged=is_damaged)

    @contextmanager
    def _records_locked(self, address: ObjectAddress, is_promise: bool) -> Iterator[tuple[str, ...]]:
        """Holds the log's lock while a file is linked or a promise is given. Yields the object's records."""
        log = self.drive(address.device, address.policy_index).log
        if not self._uses_log(log):
            yield ()
            return
        with log.begin() as transaction:
            if is_promise:
                transaction.note_promise()
            yield names_of(transaction.row(bytes.fromhex(address.hash_hex)))

    def _rules(self) -> CleaningRules:
        return CleaningRules.of(self._clock.now(), self._reclaim_age_s, self._horizon())
