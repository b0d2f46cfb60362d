"""An Engine that keeps objects in memory, for tests of the layers above it.

It keeps the same file names as DiskEngine in dictionaries, with their metadata and bodies. It applies the same pure
rules (resolve, metadata_merge, hash_parts), so test results carry over to DiskEngine. It serves one process and is not
durable.
"""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from types import TracebackType
from typing import Self

from objstore.core.errors import Corrupt, DeviceUnavailable, Promised
from objstore.core.hashing import suffix_of
from objstore.core.timestamp import Timestamp
from objstore.runtime.checksum import EMPTY, crc32c
from objstore.runtime.clock import Clock
from objstore.storage import metadata_merge
from objstore.storage.engine import (
    CONTENT_LENGTH,
    CONTENT_TYPE_TIMESTAMP,
    TIMESTAMP,
    Absent,
    StoredObject,
    Writer,
    data_headers,
)
from objstore.storage.files.hashes import hash_parts
from objstore.storage.files.layout import ObjectAddress
from objstore.storage.files.scrub import ScrubResult
from objstore.storage.outbox.pending import DeferredUpdate
from objstore.storage.promises import BootTime, Promise, WriteAdmission, refuse_newer, unresolved_promises
from objstore.storage.resolve import LiveSet, data_name, meta_name, resolve, tombstone_name
from objstore.wire.consistency.promise import UnresolvedPromise, WriteOrder


@dataclass(slots=True)
class MemoryFile:
    headers: dict[str, str]
    content: bytes = b""


class MemoryBody:
    def __init__(self, content: bytes) -> None:
        self._content = content

    @property
    def fd(self) -> int | None:
        return None

    def pread(self, count: int, offset: int) -> bytes:
        return self._content[offset : offset + count]

    def pread_cached(self, count: int, offset: int) -> bytes | None:
        return self.pread(count, offset)

    def readinto_cached(self, buffer: memoryview, offset: int) -> int | None:
        data = self.pread(len(buffer), offset)
        buffer[: len(data)] = data
        return len(data)

    def crc32c(self) -> int:
        return crc32c(self._content)

    def close(self) -> None:
        return None


@dataclass(slots=True)
class MemoryIntentMarker:
    """An intent marker in memory. `values` is the history of its (since_ns, is_idle) values."""

    values: list[tuple[int, bool]]
    is_abandoned: bool = False

    def set(self, since_ns: int, is_idle: bool) -> None:
        self.values.append((since_ns, is_idle))

    def is_in_place(self) -> bool:
        return True

    def abandon(self) -> None:
        self.is_abandoned = True


_Directory = dict[str, MemoryFile]
_Key = tuple[str, int, str, str]


@dataclass
class MemoryEngine:
    """The in-memory Engine.

    devices: The names of the drives that exist.
    reclaim_age_s: How long tombstones are kept.
    deferred: The updates that defer() has stored, oldest first.
    marks: The intent markers that mark() has created, oldest first.
    """

    devices: Iterable[str]
    clock: Clock
    reclaim_age_s: float = 604_800.0
    directories: dict[_Key, _Directory] = field(default_factory=dict)
    quarantined: list[_Directory] = field(default_factory=list)
    promises: dict[_Key, Promise] = field(default_factory=dict)
    earlier_promises: dict[_Key, Promise] = field(default_factory=dict)
    deferred: list[tuple[str, int, str, Timestamp, DeferredUpdate]] = field(default_factory=list)
    marks: list[MemoryIntentMarker] = field(default_factory=list)

    def open(self, address: ObjectAddress) -> StoredObject | Absent:
        self._check(address.device)
        files = self.directories.get(_key_of(address), {})
        live = resolve(files)
        if live.data is None:
            return Absent(live.tombstone.timestamp if live.tombstone else None)
        data = files[live.data.name]
        if data.headers.get(CONTENT_LENGTH) != str(len(data.content)):
            self.quarantine(address)
            raise Corrupt(address.name, "size and metadata differ")
        headers, typed_at = metadata_merge.without_timestamps(data.headers), live.data.timestamp
        if live.meta is not None:
            typed_by = live.content_type_meta or live.meta
            posted = metadata_merge.posted_type(
                files[typed_by.name].headers, typed_by.content_type, live.data.timestamp
            )
            content_type, typed_at = posted if posted else (None, typed_at)
            headers = metadata_merge.merged(
                data.headers, files[live.meta.name].headers, content_type, live.data.timestamp
            )
        timestamp = live.meta.timestamp if live.meta else live.data.timestamp
        body = MemoryBody(data.content)
        return StoredObject(address, timestamp, live.data.timestamp, typed_at, len(data.content), headers, body)

    def live(self, address: ObjectAddress) -> LiveSet:
        self._check(address.device)
        return resolve(self.directories.get(_key_of(address), {}))

    def check_free_space(self, device: str, incoming_bytes: int) -> None:
        self._check(device)

    def create(self, address: ObjectAddress, size_bytes: int | None) -> Writer:
        self._check(address.device)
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
        self._admit(address, timestamp, order)
        stored = data_headers(timestamp, headers, len(body), crc)
        self.put_file(address, data_name(timestamp), MemoryFile(stored, bytes(body)))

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
        self._admit(address, timestamp, order, is_post=True)
        stored = {TIMESTAMP: timestamp.internal, **headers}
        if content_type_timestamp is not None:
            stored[CONTENT_TYPE_TIMESTAMP] = content_type_timestamp.internal
        self.put_file(address, meta_name(timestamp, content_type_timestamp), MemoryFile(stored))

    def delete(
        self,
        address: ObjectAddress,
        timestamp: Timestamp,
        *,
        next_part_power: int | None = None,
        order: WriteOrder = WriteOrder.BY_DATE,
    ) -> None:
        self._admit(address, timestamp, order)
        self.put_file(address, tombstone_name(timestamp), MemoryFile({TIMESTAMP: timestamp.internal}))

    def promise(self, address: ObjectAddress, timestamp: Timestamp, data: Timestamp, touched: Timestamp) -> None:
        live, now = self.live(address), self._boot_time()
        refuse_newer(address.name, live, timestamp, data, touched)
        found = self.promises.get(_key_of(address))
        if found is not None and found.blocks_others(now):
            raise Promised(address.name, found.timestamp)
        if found is not None and found.is_later_than(self.earlier_promises.get(_key_of(address))):
            self.earlier_promises[_key_of(address)] = found
        self.promises[_key_of(address)] = Promise(timestamp, now.now_s, now.boot, live.names)

    def withdraw(self, address: ObjectAddress, timestamp: Timestamp) -> None:
        for promises in (self.promises, self.earlier_promises):
            found = promises.get(_key_of(address))
            if found is not None and found.timestamp == timestamp:
                del promises[_key_of(address)]

    def unkept(self, address: ObjectAddress) -> list[UnresolvedPromise]:
        return unresolved_promises(
            self.promises.get(_key_of(address)), self.earlier_promises.get(_key_of(address)), self._boot_time()
        )

    def _admit(self, address: ObjectAddress, timestamp: Timestamp, order: WriteOrder, *, is_post: bool = False) -> None:
        found = self.promises.get(_key_of(address))
        WriteAdmission(timestamp, order, self._boot_time, is_post).check(
            found, address.name, lambda: self.live(address)
        )
        if order is WriteOrder.PROMISED:
            del self.promises[_key_of(address)]

    def _boot_time(self) -> BootTime:
        return BootTime("memory", self.clock.monotonic())

    def quarantine(self, address: ObjectAddress, seen: Timestamp | None = None) -> str | None:
        files = self.directories.get(_key_of(address))
        if files is None:
            return None
        data = resolve(files).data
        if seen is not None and (data is None or data.timestamp != seen):
            return None
        del self.directories[_key_of(address)]
        self.quarantined.append(files)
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
        self._check(device)
        digests: dict[str, hashlib._Hash] = {}
        for key in sorted(key for key in self.directories if key[:3] == (device, policy_index, partition)):
            self._reclaim(key)
            parts = hash_parts(resolve(self.directories[key]))
            if parts:
                digest = digests.setdefault(suffix_of(key[3]), hashlib.md5(usedforsecurity=False))
                digest.update("".join(parts).encode())
        return {suffix: digest.hexdigest() for suffix, digest in digests.items()}

    def overlooked(self, device: str, policy_index: int, partition: str, *, is_quick: bool = False) -> ScrubResult:
        self._check(device)
        return ScrubResult()

    def invalidate(self, device: str, policy_index: int, partition: str, suffixes: Collection[str]) -> None:
        self._check(device)

    def defer(
        self, device: str, policy_index: int, hash_hex: str, timestamp: Timestamp, update: DeferredUpdate
    ) -> None:
        self._check(device)
        self.deferred.append((device, policy_index, hash_hex, timestamp, update))

    def mark(self, device: str, since_ns: int) -> MemoryIntentMarker:
        self._check(device)
        self.marks.append(MemoryIntentMarker([(since_ns, False)]))
        return self.marks[-1]

    def put_file(self, address: ObjectAddress, name: str, file: MemoryFile) -> None:
        """Stores a file and removes the files that it supersedes."""
        self._check(address.device)
        files = self.directories.setdefault(_key_of(address), {})
        files[name] = file
        for obsolete in resolve(files).obsolete:
            del files[obsolete]

    def _reclaim(self, key: _Key) -> None:
        files = self.directories[key]
        live = resolve(files)
        reclaimable = (live.tombstone, *((live.meta, live.content_type_meta) if live.data is None else ()))
        for file in reclaimable:
            if file is not None and self.clock.now().seconds - file.timestamp.seconds > self.reclaim_age_s:
                del files[file.name]

    def _check(self, device: str) -> None:
        if device not in self.devices:
            raise DeviceUnavailable(device, "no such device")


class _MemoryWriter:
    def __init__(self, engine: MemoryEngine, address: ObjectAddress) -> None:
        self._engine = engine
        self._address = address
        self._content = bytearray()
        self._crc = EMPTY
        self.ends_quickly = _key_of(address) not in engine.directories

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


def _key_of(address: ObjectAddress) -> _Key:
    return address.device, address.policy_index, address.partition, address.hash_hex
