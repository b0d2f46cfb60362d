"""The Engine that keeps objects in memory."""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from functools import partial
from types import TracebackType
from typing import Self

from objstore.core.errors import Conflict, Corrupt, NameCollision, Promised, StagedBodyMissing
from objstore.core.hashing import suffix_of
from objstore.core.part_power import PowerState
from objstore.core.timestamp import TICKS_PER_SECOND, Timestamp
from objstore.core.wire.consistency.promise import UnresolvedPromise, WriteOrder
from objstore.core.wire.entries import EntryPage, KeyHead
from objstore.core.wire.fragments import CommitResult, Fragment
from objstore.core.wire.staging import StagedBody
from objstore.runtime.checksum import EMPTY, crc32c
from objstore.runtime.clock import Clock
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.errors import disk_errors
from objstore.runtime.disk.fs import Fs
from objstore.storage import keys
from objstore.storage.address import ObjectAddress
from objstore.storage.drive import DriveDirectories
from objstore.storage.engine import (
    CONTENT_TYPE_TIMESTAMP,
    TIMESTAMP,
    Absent,
    Batch,
    StagingWriter,
    StoredObject,
    Writer,
    data_headers,
)
from objstore.storage.fragments import (
    Wanted,
    commit_result,
    discarded_names,
    focused,
    holds_only,
    is_committed,
    is_one_of_several,
    removed_names,
    unmarked,
)
from objstore.storage.keys import LatestEntry
from objstore.storage.memory.drive import MemoryDrive, PartitionContents, memory_drive
from objstore.storage.memory.keys import MemoryKey
from objstore.storage.memory.packing import MemoryPacking
from objstore.storage.memory.records import MemoryFile, MemoryObject
from objstore.storage.memory.stored_partition import MemoryPartition
from objstore.storage.promises import BootTime, Promise, WriteAdmission, refuse_newer, unresolved_promises
from objstore.storage.reclaim import RECLAIM_AGE_S, CleaningRules, no_horizon, reclaimable
from objstore.storage.replicas import DamagedObject, ScrubResult
from objstore.storage.resolve import LiveSet, committed_name, data_name, meta_name, suffix_hash, tombstone_name
from objstore.storage.separate_writes import SeparateWrites

_NS_PER_TICK = 1_000_000_000 // TICKS_PER_SECOND


class MemoryEngine:
    """The in-memory Engine. Its drives are never full, and it does not support an increase of the partition power.

    reclaim_age_s: How long tombstones are kept.
    horizon: Returns the reclaim horizon (storage/reclaim.py).
    """

    def __init__(
        self,
        devices: Devices,
        clock: Clock,
        reclaim_age_s: float = RECLAIM_AGE_S,
        fs: Fs | None = None,
        horizon: Callable[[], float] = no_horizon,
    ) -> None:
        self.devices = devices
        self.fs = fs or Fs()
        self._clock = clock
        self._reclaim_age_s = reclaim_age_s
        self._horizon = horizon
        self._staged: dict[tuple[str, str, str], bytearray] = {}

    def open(self, address: ObjectAddress, preferences: Wanted = None) -> StoredObject | Absent:
        drive = self.drive(address.device)
        with drive.lock:
            found = drive.find(address)
            data = focused(found.live, preferences).data
            if data is not None and found.name != address.name:
                raise NameCollision(address.name)
            try:
                return found.open(address, preferences)
            except DamagedObject as error:
                assert data is not None, "only data can be damaged"
                self.quarantine(address, data.timestamp, data.fragment_index)
                raise Corrupt(address.name, error.reason) from None

    def live(self, address: ObjectAddress) -> LiveSet:
        drive = self.drive(address.device)
        with drive.lock:
            return drive.find(address).live

    def latest_entry(self, null: ObjectAddress) -> LatestEntry:
        return keys.latest_entry(self._key(null))

    def entry_page(self, null: ObjectAddress, below: Timestamp) -> EntryPage:
        reclaimable = Timestamp.from_seconds(max(self._clock.now().seconds - self._reclaim_age_s / 2, 0))
        return keys.entry_page(self._key(null), below.ticks, reclaimable.ticks)

    def check_free_space(self, device: str, incoming_bytes: int) -> None:
        self.drive(device)

    def create(self, address: ObjectAddress, size_bytes: int | None) -> Writer:
        return _MemoryWriter(self, address)

    def stage(self, address: ObjectAddress, size_bytes: int | None, token: str) -> StagingWriter:
        return _MemoryStagingWriter(self, address, self._staged, token)

    def resume(self, address: ObjectAddress, staged: StagedBody) -> Writer:
        content = self._staged.get((address.device, address.hash_hex, staged.token))
        if content is None:
            raise StagedBodyMissing(f"the body that was staged for {address.name} is gone")
        writer = _MemoryWriter(self, address)
        writer.write(memoryview(content))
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
        file = MemoryFile(data_headers(timestamp, headers, len(body), crc), bytes(body))
        admission = WriteAdmission(timestamp, order, self._boot_time, fragment=fragment)
        self.put_file(address, data_name(timestamp, fragment), file, admission)

    def post(
        self,
        address: ObjectAddress,
        timestamp: Timestamp,
        headers: Mapping[str, str],
        content_type_timestamp: Timestamp | None,
        *,
        order: WriteOrder = WriteOrder.BY_DATE,
    ) -> None:
        stored = {TIMESTAMP: timestamp.internal, **headers}
        if content_type_timestamp is not None:
            stored[CONTENT_TYPE_TIMESTAMP] = content_type_timestamp.internal
        admission = WriteAdmission(timestamp, order, self._boot_time, is_post=True)
        self.put_file(address, meta_name(timestamp, content_type_timestamp), MemoryFile(stored), admission)

    def delete(
        self,
        address: ObjectAddress,
        timestamp: Timestamp,
        *,
        order: WriteOrder = WriteOrder.BY_DATE,
    ) -> None:
        file = MemoryFile({TIMESTAMP: timestamp.internal})
        self.put_file(address, tombstone_name(timestamp), file, WriteAdmission(timestamp, order, self._boot_time))

    def commit_version(
        self,
        address: ObjectAddress,
        timestamp: Timestamp,
        *,
        is_forced: bool = False,
    ) -> CommitResult:
        drive, key = self.drive(address.device), (*_promise_key(address), timestamp)
        with drive.lock:
            found = drive.find(address)
            result = commit_result(found.live, timestamp, lambda: not is_forced and key in drive.aborted)
            if result is CommitResult.COMMITTED:
                for file in unmarked(found.live, timestamp):
                    self._add(drive, address, committed_name(file.name), found.files[file.name])
            return result

    def abort_version(self, address: ObjectAddress, timestamp: Timestamp) -> bool:
        drive = self.drive(address.device)
        with drive.lock:
            if is_committed(drive.find(address).live, timestamp):
                return False
            drive.aborted.add((*_promise_key(address), timestamp))
            return True

    def is_aborted(self, address: ObjectAddress, timestamp: Timestamp) -> bool:
        return (*_promise_key(address), timestamp) in self.drive(address.device).aborted

    def discard_version(self, address: ObjectAddress, timestamp: Timestamp) -> bool:
        drive = self.drive(address.device)
        with drive.lock:
            live = drive.find(address).live
            drive.remove_files(address, discarded_names(live, timestamp))
            return not is_committed(live, timestamp)

    def remove_fragment(self, address: ObjectAddress, fragment: Fragment) -> None:
        self._remove(address, fragment.timestamp, fragment.index)

    def batch(self, device: str, policy_index: int) -> AbstractContextManager[Batch]:
        return nullcontext(SeparateWrites(self))

    def promise(self, address: ObjectAddress, timestamp: Timestamp, data: Timestamp, touched: Timestamp) -> None:
        drive = self.drive(address.device)
        with drive.lock:
            live = drive.find(address).live
            refuse_newer(address.name, live, timestamp, data, touched)
            self._give(drive, address, timestamp, live.visible_names, drive.promises.get(_promise_key(address)))

    def promise_key(self, null: ObjectAddress, timestamp: Timestamp, seen: KeyHead, touched: Timestamp) -> LatestEntry:
        drive, whole = self.drive(null.device), keys.key_address(null)
        with drive.lock:
            key = MemoryKey(drive, null)
            latest = keys.latest_entry(key)
            keys.check_promise(null.name, timestamp, latest, seen, touched)
            replaced = keys.open_promise(drive.promises.get(_promise_key(whole)), key)
            self._give(drive, whole, timestamp, latest.names, replaced)
        return latest

    def _give(
        self, drive: MemoryDrive, address: ObjectAddress, stamp: Timestamp, names: tuple[str, ...], last: Promise | None
    ) -> None:
        key, now = _promise_key(address), self._boot_time()
        if last is not None and last.blocks_others(now):
            raise Promised(address.name, last.timestamp)
        if last is not None and last.is_later_than(drive.earlier_promises.get(key)):
            drive.earlier_promises[key] = last
        drive.promises[key] = Promise(stamp, now.now_s, now.boot, names)

    def withdraw(self, address: ObjectAddress, timestamp: Timestamp) -> None:
        drive, key = self.drive(address.device), _promise_key(address)
        with drive.lock:
            for promises in (drive.promises, drive.earlier_promises):
                if key in promises and promises[key].timestamp == timestamp:
                    del promises[key]

    def unresolved_promises(self, address: ObjectAddress) -> list[UnresolvedPromise]:
        drive, key = self.drive(address.device), _promise_key(address)
        with drive.lock:
            return unresolved_promises(drive.promises.get(key), drive.earlier_promises.get(key), self._boot_time())

    def quarantine(self, address: ObjectAddress, seen: Timestamp | None = None, index: int | None = None) -> str | None:
        drive = self.drive(address.device)
        with drive.lock:
            live = drive.find(address).live
            if seen is not None and is_one_of_several(live, seen, index):
                removed = self._remove(address, seen, index)
                if not removed.files:
                    return None
                drive.quarantined.append(removed)
                return address.hash_hex
            if not live.names or (seen is not None and not holds_only(live, seen, index)):
                return None
            drive.quarantined.append(drive.remove(address))
            return address.hash_hex

    def hashes(
        self,
        device: str,
        policy_index: int,
        partition: str,
        recalculate: Collection[str] = (),
        *,
        relist: bool = False,
    ) -> dict[str, str]:
        drive = self.drive(device)
        live_sets: dict[str, list[LiveSet]] = {}
        with drive.lock:
            contents = drive.contents(policy_index, partition)
            self._reclaim(contents)
            for hash_hex, found in sorted(contents.objects.items()):
                live_sets.setdefault(suffix_of(hash_hex), []).append(found.live)
        return {suffix: digest for suffix, each in live_sets.items() if (digest := suffix_hash(each))}

    def overlooked(
        self, device: str, policy_index: int, partition: str, *, is_quick: bool = False, since_ns: int | None = None
    ) -> ScrubResult:
        drive, rules = self.drive(device), self._rules()
        with drive.lock:
            objects = drive.contents(policy_index, partition).objects
            due = {suffix_of(hash_hex) for hash_hex, found in objects.items() if reclaimable(found.live, rules)}
            return ScrubResult(tuple(sorted(due)), len(objects))

    def invalidate(self, device: str, policy_index: int, partition: str, suffixes: Collection[str]) -> None:
        self.drive(device)  # No hash is cached.

    def partitions(self, device: str, policy_index: int) -> list[str]:
        drive = self.drive(device)
        with drive.lock:
            return [partition for index, partition in drive.partitions if index == policy_index]

    def partition(self, device: str, policy_index: int, partition: str) -> MemoryPartition:
        return MemoryPartition(self.fs, self.drive(device), ObjectAddress(device, partition, policy_index, "", ""))

    def packed(self, device: str, policy_index: int) -> MemoryPacking:
        place = device, policy_index
        return MemoryPacking(
            partial(self.partition, *place), partial(self.hashes, *place), partial(self.partitions, *place)
        )

    def maintain(self, device: str, policy_index: int) -> bool:
        return False

    def remove_postponed(self, device: str, policy_index: int) -> bool:
        return False

    def placement(self, device: str, policy_index: int) -> None:
        return None

    def relink(self, device: str, policy_index: int, state: PowerState) -> Iterator[int]:
        return iter(())

    def link_ahead(self, address: ObjectAddress, next_power: int) -> None:
        return None

    def change_tokens(self, device: str, policy_index: int, partitions: Sequence[int], now_s: float) -> list[bytes]:
        drive = self.drive(device)
        with drive.lock:
            return [drive.contents(policy_index, str(partition)).token for partition in partitions]

    def drive(self, device: str) -> MemoryDrive:
        """Returns the contents of a drive. Raises DeviceUnavailable."""
        with disk_errors(device):
            return memory_drive(self.devices.path(device))

    def put_file(self, address: ObjectAddress, name: str, file: MemoryFile, admission: WriteAdmission | None) -> None:
        """Stores a record if it passes the admission checks, and removes the records that it supersedes."""
        drive, key = self.drive(address.device), _promise_key(address)
        with disk_errors(address.device):
            self.fs.make_directories(DriveDirectories(drive.path).data(address.policy_index))
        with drive.lock:
            if admission is not None:
                if admission.is_prepare and (*key, admission.timestamp) in drive.aborted:
                    raise Conflict(address.name, admission.timestamp)
                admission, of_key = keys.admit(
                    address,
                    name,
                    admission,
                    lambda each: drive.promises.get(_promise_key(each)),
                    partial(MemoryKey, drive, address),
                )
                admission.check(drive.promises.get(key), address.name, lambda: drive.find(address).live)
                if fulfilled := address if admission.order is WriteOrder.PROMISED else of_key:
                    del drive.promises[_promise_key(fulfilled)]
            self._add(drive, address, name, file)

    def _key(self, null: ObjectAddress) -> MemoryKey:
        drive = self.drive(null.device)
        with drive.lock:
            return MemoryKey(drive, null)

    def _add(self, drive: MemoryDrive, address: ObjectAddress, name: str, file: MemoryFile) -> None:
        contents = drive.partitions.setdefault((address.policy_index, address.partition), PartitionContents())
        found = contents.objects.setdefault(address.hash_hex, MemoryObject(address.name))
        found.files[name] = file
        found.changed_ns = self._clock.now().ticks * _NS_PER_TICK
        for obsolete in found.live.obsolete:
            del found.files[obsolete]
        contents.touch()

    def _remove(self, address: ObjectAddress, timestamp: Timestamp, index: int | None) -> MemoryObject:
        drive = self.drive(address.device)
        with drive.lock:
            if is_committed(drive.find(address).live, timestamp):
                self.commit_version(address, timestamp)  # The other indexes may be committed only through this one.
            return drive.remove_files(address, removed_names(drive.find(address).live, timestamp, index))

    def _reclaim(self, contents: PartitionContents) -> None:
        rules = self._rules()
        for hash_hex, found in list(contents.objects.items()):
            for file in reclaimable(found.live, rules):
                del found.files[file.name]
                contents.touch()
            if not found.files:
                del contents.objects[hash_hex]

    def _rules(self) -> CleaningRules:
        return CleaningRules.of(self._clock.now(), self._reclaim_age_s, self._horizon())

    def _boot_time(self) -> BootTime:
        return BootTime("memory", self._clock.monotonic())


class _MemoryWriter:
    def __init__(self, engine: MemoryEngine, address: ObjectAddress) -> None:
        self._engine = engine
        self._address = address
        self._content = bytearray()
        self._crc = EMPTY
        self.ends_quickly = not engine.live(address).names

    @property
    def size(self) -> int:
        return len(self._content)

    @property
    def crc32c(self) -> int:
        return self._crc

    def write(self, data: bytes | memoryview) -> None:
        self._content += data
        self._crc = crc32c(data, self._crc)

    def commit(
        self,
        timestamp: Timestamp,
        headers: Mapping[str, str],
        *,
        order: WriteOrder = WriteOrder.BY_DATE,
        fragment: Fragment | None = None,
    ) -> None:
        self._engine.store(self._address, self._content, self._crc, timestamp, headers, order=order, fragment=fragment)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        return None


class _MemoryStagingWriter(_MemoryWriter):
    def __init__(
        self, engine: MemoryEngine, address: ObjectAddress, staged: dict[tuple[str, str, str], bytearray], token: str
    ) -> None:
        super().__init__(engine, address)
        self._staged = staged
        self._key = address.device, address.hash_hex, token

    def share(self) -> None:
        self._staged[self._key] = self._content

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._staged.pop(self._key, None)


def _promise_key(address: ObjectAddress) -> tuple[int, str]:
    return address.policy_index, address.hash_hex
