"""The Engine that keeps objects in memory."""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from functools import partial
from types import TracebackType
from typing import Self

from objstore.core.errors import Corrupt, NameCollision, Promised
from objstore.core.hashing import suffix_of
from objstore.core.timestamp import TICKS_PER_SECOND, Timestamp
from objstore.runtime.checksum import EMPTY, crc32c
from objstore.runtime.clock import Clock
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.errors import disk_errors
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress
from objstore.storage.drive import DriveDirectories
from objstore.storage.engine import CONTENT_TYPE_TIMESTAMP, TIMESTAMP, Absent, Batch, StoredObject, Writer, data_headers
from objstore.storage.memory.drive import MemoryDrive, PartitionContents, memory_drive
from objstore.storage.memory.packing import MemoryPacking
from objstore.storage.memory.records import MemoryFile, MemoryObject
from objstore.storage.memory.stored_partition import MemoryPartition
from objstore.storage.promises import BootTime, Promise, WriteAdmission, refuse_newer, unresolved_promises
from objstore.storage.reclaim import RECLAIM_AGE_S, CleaningRules, reclaimable
from objstore.storage.replicas import DamagedObject, ScrubResult
from objstore.storage.resolve import LiveSet, data_name, hash_parts, meta_name, tombstone_name
from objstore.storage.separate_writes import SeparateWrites
from objstore.wire.consistency.promise import UnresolvedPromise, WriteOrder

_NS_PER_TICK = 1_000_000_000 // TICKS_PER_SECOND


class MemoryEngine:
    """The in-memory Engine. Its drives are never full, and it does not support an increase of the partition power.

    reclaim_age_s: How long tombstones are kept.
    """

    def __init__(
        self, devices: Devices, clock: Clock, reclaim_age_s: float = RECLAIM_AGE_S, fs: Fs | None = None
    ) -> None:
        self.devices = devices
        self.fs = fs or Fs()
        self._clock = clock
        self._reclaim_age_s = reclaim_age_s

    def open(self, address: ObjectAddress) -> StoredObject | Absent:
        drive = self.drive(address.device)
        with drive.lock:
            found = drive.find(address)
            if found.live.data is not None and found.name != address.name:
                raise NameCollision(address.name)
            try:
                return found.open(address)
            except DamagedObject as error:
                drive.quarantined.append(drive.remove(address))
                raise Corrupt(address.name, error.reason) from None

    def live(self, address: ObjectAddress) -> LiveSet:
        drive = self.drive(address.device)
        with drive.lock:
            return drive.find(address).live

    def check_free_space(self, device: str, incoming_bytes: int) -> None:
        self.drive(device)

    def create(self, address: ObjectAddress, size_bytes: int | None) -> Writer:
        return _MemoryWriter(self, address)

    def store(
        self,
        address: ObjectAddress,
        body: bytes | bytearray | memoryview,
        crc: int,
        timestamp: Timestamp,
        headers: Mapping[str, str],
        *,
        next_part_power: int | None = None,
        order: WriteOrder = WriteOrder.BY_DATE,
    ) -> None:
        file = MemoryFile(data_headers(timestamp, headers, len(body), crc), bytes(body))
        self.put_file(address, data_name(timestamp), file, WriteAdmission(timestamp, order, self._boot_time))

    def post(
        self,
        address: ObjectAddress,
        timestamp: Timestamp,
        headers: Mapping[str, str],
        content_type_timestamp: Timestamp | None,
        *,
        next_part_power: int | None = None,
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
        next_part_power: int | None = None,
        order: WriteOrder = WriteOrder.BY_DATE,
    ) -> None:
        file = MemoryFile({TIMESTAMP: timestamp.internal})
        self.put_file(address, tombstone_name(timestamp), file, WriteAdmission(timestamp, order, self._boot_time))

    def batch(self, device: str, policy_index: int) -> AbstractContextManager[Batch]:
        return nullcontext(SeparateWrites(self))

    def promise(self, address: ObjectAddress, timestamp: Timestamp, data: Timestamp, touched: Timestamp) -> None:
        drive, key = self.drive(address.device), _promise_key(address)
        with drive.lock:
            live, now = drive.find(address).live, self._boot_time()
            refuse_newer(address.name, live, timestamp, data, touched)
            found = drive.promises.get(key)
            if found is not None and found.blocks_others(now):
                raise Promised(address.name, found.timestamp)
            if found is not None and found.is_later_than(drive.earlier_promises.get(key)):
                drive.earlier_promises[key] = found
            drive.promises[key] = Promise(timestamp, now.now_s, now.boot, live.names)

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

    def quarantine(self, address: ObjectAddress, seen: Timestamp | None = None) -> str | None:
        drive = self.drive(address.device)
        with drive.lock:
            live = drive.find(address).live
            if not live.names or (seen is not None and (live.data is None or live.data.timestamp != seen)):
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
        parts: dict[str, str] = {}
        with drive.lock:
            contents = drive.contents(policy_index, partition)
            self._reclaim(contents)
            for hash_hex, found in sorted(contents.objects.items()):
                parts[suffix_of(hash_hex)] = parts.get(suffix_of(hash_hex), "") + "".join(hash_parts(found.live))
        return {
            suffix: hashlib.md5(text.encode(), usedforsecurity=False).hexdigest()
            for suffix, text in parts.items()
            if text
        }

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

    def change_tokens(self, device: str, policy_index: int, partitions: Sequence[int], now_s: float) -> list[bytes]:
        drive = self.drive(device)
        with drive.lock:
            return [drive.contents(policy_index, str(partition)).token for partition in partitions]

    def drive(self, device: str) -> MemoryDrive:
        """Returns the contents of a drive. Raises DeviceUnavailable."""
        with disk_errors(device):
            return memory_drive(self.devices.path(device))

    def put_file(
        self, address: ObjectAddress, name: str, file: MemoryFile, admission: WriteAdmission | None = None
    ) -> None:
        """Stores a record if it passes the admission checks, and removes the records that it supersedes."""
        drive, key = self.drive(address.device), _promise_key(address)
        with disk_errors(address.device):
            self.fs.make_directories(DriveDirectories(drive.path).data(address.policy_index))
        with drive.lock:
            if admission is not None:
                admission.check(drive.promises.get(key), address.name, lambda: drive.find(address).live)
                if admission.order is WriteOrder.PROMISED:
                    del drive.promises[key]
            contents = drive.partitions.setdefault((address.policy_index, address.partition), PartitionContents())
            found = contents.objects.setdefault(address.hash_hex, MemoryObject(address.name))
            found.files[name] = file
            found.changed_ns = self._clock.now().ticks * _NS_PER_TICK
            for obsolete in found.live.obsolete:
                del found.files[obsolete]
            contents.touch()

    def _reclaim(self, contents: PartitionContents) -> None:
        rules = self._rules()
        for hash_hex, found in list(contents.objects.items()):
            for file in reclaimable(found.live, rules):
                del found.files[file.name]
                contents.touch()
            if not found.files:
                del contents.objects[hash_hex]

    def _rules(self) -> CleaningRules:
        return CleaningRules(self._clock.now(), self._reclaim_age_s)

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
        next_part_power: int | None = None,
        order: WriteOrder = WriteOrder.BY_DATE,
    ) -> None:
        self._engine.store(self._address, self._content, self._crc, timestamp, headers, order=order)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        return None


def _promise_key(address: ObjectAddress) -> tuple[int, str]:
    return address.policy_index, address.hash_hex
