"""The contract of a storage engine, through which the object server reads and writes objects.

DiskEngine (files/engine.py) stores objects as doc/formats/objects.md specifies. MemoryEngine (memory.py) keeps the same
file names in dictionaries, for tests. The contract suite, test_engine_contract.py, runs against both.

Every call may block on a drive, so a server makes it in a native thread of that drive. No call logs or uses green
primitives. Expected outcomes are returned as values (Absent), and errors are those of core/errors.py.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from types import TracebackType
from typing import Protocol, Self

from objstore.core.timestamp import Timestamp
from objstore.runtime.checksum import crc_text, parse_crc
from objstore.storage.files.layout import ObjectAddress
from objstore.storage.files.scrub import ScrubResult
from objstore.storage.outbox.pending import DeferredUpdate
from objstore.storage.resolve import LiveSet
from objstore.wire.consistency.promise import UnresolvedPromise, WriteOrder

CRC_HEADER = "x-object-sysmeta-objstore-crc32c"
"""The metadata key of the body's CRC32C, in 8 hex digits. It is written on every PUT and never shown to clients."""
TIMESTAMP, CONTENT_LENGTH, CONTENT_TYPE, ETAG = "x-timestamp", "content-length", "content-type", "etag"
CONTENT_TYPE_TIMESTAMP = "content-type-timestamp"


def data_headers(timestamp: Timestamp, headers: Mapping[str, str], size_bytes: int, crc: int) -> dict[str, str]:
    """Returns the metadata of an upload: the given headers, plus the timestamp, length and checksum."""
    return {
        TIMESTAMP: timestamp.internal,
        **headers,
        CONTENT_LENGTH: str(size_bytes),
        CRC_HEADER: crc_text(crc),
    }


@dataclass(frozen=True, slots=True)
class Absent:
    """The result of opening an object that does not exist.

    timestamp: The time of its deletion, or None if there is no tombstone.
    """

    timestamp: Timestamp | None = None


class StoredBody(Protocol):
    """The stored bytes of one object, open for reading."""

    @property
    def fd(self) -> int | None:
        """A descriptor for sendfile, or None if the body is not in a file."""

    def pread(self, count: int, offset: int) -> bytes: ...

    def pread_cached(self, count: int, offset: int) -> bytes | None:
        """Reads like pread(), but returns None instead of waiting for the disk."""

    def readinto_cached(self, buffer: memoryview, offset: int) -> int | None:
        """Reads into a buffer and returns the number of bytes read, or None instead of waiting for the disk."""

    def crc32c(self) -> int:
        """Reads the whole body and returns its CRC32C. Raises OSError."""

    def close(self) -> None: ...


@dataclass(slots=True)
class StoredObject:
    """An open object: its body, and the merged metadata of its PUT and later POSTs. The caller must close it.

    timestamp: The time of the last change of any kind.
    content_type_timestamp: Equal to data_timestamp unless a POST has changed the content type.
    headers: WSGI strings by lower-case name, including content-type, etag, content-length and sysmeta, but no
    timestamps.
    """

    address: ObjectAddress
    timestamp: Timestamp
    data_timestamp: Timestamp
    content_type_timestamp: Timestamp
    size: int
    headers: dict[str, str]
    body: StoredBody

    @property
    def etag(self) -> str:
        return self.headers.get(ETAG, "")

    @property
    def crc32c(self) -> int | None:
        """The expected CRC32C of the body, or None if the object was written by software that does not record one."""
        return parse_crc(self.headers.get(CRC_HEADER))

    @property
    def delete_at_s(self) -> int | None:
        """X-Delete-At in seconds since 1970, or None if the object does not expire."""
        text = self.headers.get("x-delete-at", "")
        return int(text) if text.isascii() and text.isdigit() else None

    def is_expired(self, now: Timestamp) -> bool:
        delete_at_s = self.delete_at_s
        return delete_at_s is not None and delete_at_s <= now.seconds

    def close(self) -> None:
        self.body.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Writer(Protocol):
    """One upload: calls to write(), followed by commit(). Leaving the `with` block without a commit discards it."""

    @property
    def size(self) -> int:
        """The number of bytes written so far."""

    @property
    def crc32c(self) -> int:
        """The CRC32C of the bytes written so far."""

    @property
    def ends_quickly(self) -> bool:
        """Whether commit() will be quick.

        That requires that little data is left to flush, and that nothing was stored under the object's name when the
        upload began, because removing a large file takes long.
        """

    def write(self, data: bytes | memoryview) -> None:
        """Appends data to the body. Raises InsufficientStorage."""

    def commit(
        self,
        timestamp: Timestamp,
        headers: Mapping[str, str],
        *,
        next_part_power: int | None = None,
        order: WriteOrder = WriteOrder.BY_DATE,
    ) -> None:
        """Durably stores the upload as the object, and removes what it supersedes.

        Once this returns, no crash can lose the object. `headers` holds content-type, etag and any other metadata to
        store. The engine adds the timestamp, length, checksum and name.

        Raises InsufficientStorage, Promised or LostPromise. After Promised, the call may be retried.
        """

    def __enter__(self) -> Self: ...

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None: ...


class IntentMarker(Protocol):
    """A record on a drive of the time since which a process has had unfinished changes there.

    See storage/outbox/intent_markers.py.
    """

    def set(self, since_ns: int, is_idle: bool) -> None: ...

    def is_in_place(self) -> bool: ...

    def abandon(self) -> None: ...


class Engine(Protocol):
    """The objects on the drives of one node.

    Every method that writes an object can raise these errors:

    Promised: A promise to another write blocks this write.
    LostPromise: The order is Order.PROMISED, but the write holds no valid promise.
    Conflict: The order is not Order.BY_DATE, and a newer version is stored.
    """

    def open(self, address: ObjectAddress) -> StoredObject | Absent:
        """Opens an object. Raises DeviceUnavailable, NameCollision, or Corrupt after quarantining the object."""

    def live(self, address: ObjectAddress) -> LiveSet:
        """Returns the live set of an object, with its timestamps, without opening a file. Raises DeviceUnavailable."""

    def check_free_space(self, device: str, incoming_bytes: int) -> None:
        """Raises InsufficientStorage if an upload of this size would reach the drive's reserve."""

    def create(self, address: ObjectAddress, size_bytes: int | None) -> Writer:
        """Begins an upload of size_bytes, which is None if the size is unknown. Raises InsufficientStorage."""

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
        """Stores a body that is complete in memory, like create(), write() and commit() in one call.

        `crc` is the CRC32C of the body. Raises InsufficientStorage.
        """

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
        """Replaces the user metadata.

        `headers` is the complete new set. It includes content-type if content_type_timestamp says when that was set.
        """

    def delete(
        self,
        address: ObjectAddress,
        timestamp: Timestamp,
        *,
        next_part_power: int | None = None,
        order: WriteOrder = WriteOrder.BY_DATE,
    ) -> None:
        """Writes a tombstone, whether or not the object exists.

        This works even if the drive has reached its reserve.
        """

    def promise(self, address: ObjectAddress, timestamp: Timestamp, data: Timestamp, touched: Timestamp) -> None:
        """Promises the write with this timestamp that no write with an earlier timestamp will be accepted.

        The promise lasts for a few seconds, and only while the object is unchanged (storage/promises.py).

        data: The newest timestamp of a body or tombstone that the caller knows of.
        touched: The newest timestamp of any change that the caller knows of.

        Raises Conflict if a newer version is stored, and Promised while another write holds a promise.
        """

    def withdraw(self, address: ObjectAddress, timestamp: Timestamp) -> None:
        """Releases the promise to the write with this timestamp, which will not arrive."""

    def unkept(self, address: ObjectAddress) -> list[UnresolvedPromise]:
        """Returns the promises that were neither fulfilled nor released: the last one, and the newest before it."""

    def quarantine(self, address: ObjectAddress, seen: Timestamp | None = None) -> str | None:
        """Moves an object to quarantine, and returns its new location, or None if nothing was moved.

        seen: The data timestamp of the version that was found corrupt. If another version has replaced it, that one
        stays.
        """

    def hashes(
        self,
        device: str,
        policy_index: int,
        partition: str,
        recalculate: Collection[str] = (),
        *,
        relist: bool = False,
    ) -> dict[str, str]:
        """Returns the hash of each suffix of a partition, or {} if the partition does not exist.

        relist: Lists the suffix directories instead of trusting the stored hashes to name them all.
        """

    def overlooked(self, device: str, policy_index: int, partition: str, *, is_quick: bool = False) -> ScrubResult:
        """Scrubs a partition, and returns the suffixes that need rehashing although they are not invalidated.

        See storage/files/scrub.py.
        """

    def invalidate(self, device: str, policy_index: int, partition: str, suffixes: Collection[str]) -> None:
        """Marks suffixes for rehashing. Does nothing if the partition does not exist."""

    def defer(
        self, device: str, policy_index: int, hash_hex: str, timestamp: Timestamp, update: DeferredUpdate
    ) -> None:
        """Durably stores a container update as an async pending, for the object updater."""

    def mark(self, device: str, since_ns: int) -> IntentMarker:
        """Durably creates this process's intent marker on a drive, with changes open since since_ns."""
