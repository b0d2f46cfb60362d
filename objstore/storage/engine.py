"""The contract of a storage engine, through which all code outside storage/ reaches stored objects.

Engine serves the requests of clients, StoredPartition serves replication and audit, and CachedReader serves a proxy on
the same node. Each policy has one engine (engines.py). PackedEngine (packed/) packs small objects into volumes and
keeps the others as files (files/). MemoryEngine (memory/) keeps all in dictionaries, for tests. The contract suites,
test_engine_contract.py and test_partition_contract.py, run against both.

Every call may block on a drive, so a server makes it in a native thread of that drive. No call logs or uses green
primitives. Expected outcomes are returned as values (Absent), and errors are those of core/errors.py.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from types import TracebackType
from typing import Protocol, Self

from objstore.core.part_power import PowerState
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.promise import UnresolvedPromise, WriteOrder
from objstore.core.wire.entries import EntryPage, KeyHead
from objstore.core.wire.fragments import OBJECT_LENGTH, CommitResult, Fragment, FragmentVersions
from objstore.core.wire.header_values import count
from objstore.core.wire.staging import StagedBody
from objstore.runtime.checksum import crc_text, parse_crc
from objstore.runtime.confirmed_time import confirmed_s
from objstore.storage.address import ObjectAddress
from objstore.storage.block_checksums import ChecksumStore
from objstore.storage.body import StoredBody, VolatileBody
from objstore.storage.drive_power import DrivePower
from objstore.storage.fragments import Wanted, fragment_in
from objstore.storage.keys import LatestEntry
from objstore.storage.packing import PackedObjects
from objstore.storage.replicas import ObjectReplica, OpenReplica, ScrubResult
from objstore.storage.resolve import LiveSet, ObjectFile, versions_of

CRC_HEADER = "x-object-sysmeta-objstore-crc32c"
"""The metadata key of the body's CRC32C, in 8 hex digits. It is written on every PUT and never shown to clients."""
CRC_ETAG = CRC_HEADER + "-etag"
"""Some fragment files have this key, with the ETag of the archive that CRC_HEADER belongs to (files/metadata.py)."""
TIMESTAMP, CONTENT_LENGTH, CONTENT_TYPE, ETAG = "x-timestamp", "content-length", "content-type", "etag"
CONTENT_TYPE_TIMESTAMP = "content-type-timestamp"


def data_headers(timestamp: Timestamp, headers: Mapping[str, str], size_bytes: int, crc: int) -> dict[str, str]:
    """Returns the metadata of an upload: the given headers, plus the timestamp, length and checksum."""
    return {TIMESTAMP: timestamp.internal, **headers, CONTENT_LENGTH: str(size_bytes), CRC_HEADER: crc_text(crc)}


@dataclass(frozen=True, slots=True)
class Absent:
    """The result of opening an object that does not exist.

    timestamp: The time of its deletion, or None if there is no tombstone.
    versions: All that the drive has of the name, if that includes fragments.
    """

    timestamp: Timestamp | None = None
    versions: FragmentVersions | None = None

    @classmethod
    def of(cls, live: LiveSet) -> Absent:
        return cls(live.tombstone.timestamp if live.tombstone else None, versions_of(live) if live.fragments else None)


@dataclass(slots=True)
class StoredObject:
    """An open object: its body, and the merged metadata of its PUT and later POSTs. The caller must close it.

    timestamp: The time of the last change of any kind.
    content_type_timestamp: Equal to data_timestamp unless a POST has changed the content type.
    headers: WSGI strings by lower-case name, including content-type, etag, content-length and sysmeta, but no
    timestamps.
    fragment, versions: If the body is a fragment archive: that fragment, and all that the drive has of the name.
    checksum_store: Has the body's block checksums while it is open. It is None for a body in memory.
    """

    address: ObjectAddress
    timestamp: Timestamp
    data_timestamp: Timestamp
    content_type_timestamp: Timestamp
    size: int
    headers: dict[str, str]
    body: StoredBody
    fragment: Fragment | None = None
    versions: FragmentVersions | None = None
    checksum_store: ChecksumStore | None = None

    @property
    def is_volatile(self) -> bool:
        """Whether the body is not a file, but is read from the drive on demand, in verified blocks.

        Such a body is small enough for memory, and should be read at once, because it is lost soon after an overwrite.
        """
        return isinstance(self.body, VolatileBody)

    def among(self, live: LiveSet, data: ObjectFile) -> Self:
        """Notes which of the live fragments `data` is, if there are any. Returns the object."""
        if live.fragments:
            self.fragment, self.versions = fragment_in(live, data), versions_of(live)
        return self

    @property
    def fragment_index(self) -> int | None:
        return None if self.fragment is None else self.fragment.index

    @property
    def object_size(self) -> int:
        """The size of the object, which differs from `size` if the body is a fragment archive."""
        return self.size if self.fragment is None else count(self.headers, OBJECT_LENGTH)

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
        return delete_at_s is not None and delete_at_s <= confirmed_s(now.seconds)

    def close(self) -> None:
        self.body.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


@dataclass(frozen=True, slots=True)
class WriteSettings:
    """The tuning of uploads.

    bytes_per_sync: An upload is flushed after this many bytes, so that a large one does not end in one long stall.
    past_cache_from_bytes: Larger uploads use direct I/O, which halves the CPU cost and keeps hot data in the page
    cache.
    """

    bytes_per_sync: int = 512 << 20
    past_cache_from_bytes: int = 5 << 20
    preallocate: bool = True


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
        order: WriteOrder = WriteOrder.BY_DATE,
        fragment: Fragment | None = None,
    ) -> None:
        """Durably stores the upload as the object, and removes what it supersedes.

        Once this returns, no crash can lose the object. `headers` holds content-type, etag and any other metadata to
        store. The engine adds the timestamp, length, checksums and name. `fragment` is as in Engine.store().

        Raises InsufficientStorage, Promised or LostPromise. After Promised, the call may be retried.
        """

    def __enter__(self) -> Self: ...

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None: ...


class StagingWriter(Writer, Protocol):
    """A body that is to wait for its writes. Leaving the `with` block removes it, but no object that it has become."""

    def share(self) -> None:
        """Ends the body, and lets every process resume() it. Raises InsufficientStorage."""


class PromiseStore(Protocol):
    """The methods of Engine that concern promises. A Batch has them too."""

    def live(self, address: ObjectAddress) -> LiveSet: ...

    def latest_entry(self, null: ObjectAddress) -> LatestEntry: ...

    def promise(self, address: ObjectAddress, timestamp: Timestamp, data: Timestamp, touched: Timestamp) -> None: ...

    def promise_key(
        self, null: ObjectAddress, timestamp: Timestamp, seen: KeyHead, touched: Timestamp
    ) -> LatestEntry: ...

    def withdraw(self, address: ObjectAddress, timestamp: Timestamp) -> None: ...

    def unresolved_promises(self, address: ObjectAddress) -> list[UnresolvedPromise]: ...


class Batch(PromiseStore, Protocol):
    """Several small writes to one drive, which may share one sync. Engine.batch() opens it.

    Each method behaves like the Engine method of its name, and sees the earlier writes of the batch. A write that
    raises an error costs the others nothing.
    """

    @property
    def follow_up(self) -> Callable[[], None] | None:
        """After the batch, any slow work that a later write would do unless the caller runs it in the background."""

    def expect(self, addresses: Sequence[ObjectAddress]) -> None:
        """Names the objects of the following calls, so that the engine may look them up together."""

    def stat(self, address: ObjectAddress) -> StoredObject | Absent:
        """Returns an object with its body closed. Raises the errors of Engine.open()."""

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
    ) -> None: ...

    def post(
        self,
        address: ObjectAddress,
        timestamp: Timestamp,
        headers: Mapping[str, str],
        content_type_timestamp: Timestamp | None,
        *,
        order: WriteOrder = WriteOrder.BY_DATE,
    ) -> None: ...

    def delete(
        self, address: ObjectAddress, timestamp: Timestamp, *, order: WriteOrder = WriteOrder.BY_DATE
    ) -> None: ...

    def commit_version(
        self, address: ObjectAddress, timestamp: Timestamp, *, is_forced: bool = False
    ) -> CommitResult: ...


class StoredPartition(Protocol):
    """One partition on one drive, which need not exist. Objects are identified by the hashes of their names.

    A handle holds no resource, and is meant for one job or request. Its methods raise OSError if the drive fails.
    """

    # Replication

    def suffixes(self) -> list[str]:
        """Returns the sorted suffixes that may hold objects."""

    def inventory(self, suffix: str) -> list[ObjectReplica]:
        """Returns every object and tombstone of one suffix, sorted by hash, without reading any metadata."""

    def live_sets(self, hashes: Iterable[str]) -> list[LiveSet]:
        """Returns the live set of each object, or NOTHING for one that does not exist."""

    def body_bytes(self, replicas: Iterable[ObjectReplica]) -> int:
        """Returns the total size of the objects' bodies. An object that has been replaced or removed counts as 0."""

    def open_replica(self, hash_hex: str, fragment: Fragment | None = None) -> OpenReplica | None:
        """Opens an object or tombstone for sending. Returns None if there is none. Raises DamagedObject.

        fragment: Opens the fragment with this timestamp and index, whether or not it is committed.
        """

    def confirm(self, hashes: Iterable[str]) -> set[str]:
        """Verifies objects, without reading their bodies, and returns the hashes of those that are intact and durable.

        Corrupt objects are quarantined. The caller may remove another replica in reliance on the result.
        """

    def replicating(self, timeout_s: float) -> AbstractContextManager[object]:
        """Returns a context manager that holds the partition's replication lock. Entering it raises LockTimeout.

        The lock has one owner at a time on this node, and does not block clients. The replicator holds it while the
        primaries confirm a handoff, so a replica can never confirm itself.
        """

    def remove_confirmed(self, suffix: str, confirmed: Iterable[ObjectReplica], unsafe_since_ns: int | None) -> int:
        """Removes objects of one suffix without leaving tombstones, and returns their number. Raises LockTimeout.

        An object stays if it has changed since inventory() returned it, or was written at or after unsafe_since_ns.
        """

    def remove_if_empty(self) -> bool:
        """Removes the partition if it holds nothing, and returns whether it did. Raises LockTimeout."""

    def changed_since(self, since_ns: int) -> Iterator[str]:
        """Yields the hashes of all objects written here since a wall-clock time, and possibly of some others."""

    def pack_files(self, limit: int) -> int:
        """Packs up to `limit` objects that are files although they are small, and returns their number.

        Calls on one handle continue one pass over the partition, and 0 means that the pass is complete. An object
        that is corrupt or changes meanwhile may be left out. Raises DeviceUnavailable or LockTimeout.
        """

    # rsync, which is an optional capability

    @property
    def rsync_directory(self) -> str | None:
        """The directory whose suffix directories rsync may copy to a peer, or None if only ssync can be used."""

    def prepare_for_rsync(self) -> None:
        """Creates the directory into which a peer's rsync copies. Does nothing in an engine without rsync."""

    # Audit

    def scan(self) -> tuple[list[str], list[OSError]]:
        """Returns the hashes to audit, in the order that is cheapest to read, and the errors that hid any others."""

    def stored_size(self, hash_hex: str) -> int | None:
        """Returns the number of bytes stored for an object's body, whatever its metadata says, or None without one."""

    def examine(self, hash_hex: str, fragment: Fragment | None = None) -> StoredObject | Absent:
        """Opens an object or one fragment, and verifies all but its body. Raises AuditFailure; quarantines nothing."""

    def remove_leftovers(self, hash_hex: str, age_s: float) -> int:
        """Removes an object's leftovers of interrupted transfers that are older than age_s. Returns their number."""

    def upgrade(self, hash_hex: str, data_timestamp: Timestamp) -> None:
        """Brings an object that has passed its audit up to the current format."""

    def location(self, hash_hex: str) -> str:
        """Returns a path that identifies an object on this node. It does not block.

        If the engine has a directory for each object, this is that directory. Otherwise nothing exists at the path.
        """


class CachedReader(Protocol):
    """An optional capability: reads of one policy on one drive, by a process other than the object server.

    A read never changes anything or waits for a lock, and seldom waits for the drive. It raises OSError if only the
    object server can give the result. One thread at a time may read.
    """

    @property
    def generation(self) -> int:
        """A number that changes when the reader starts afresh, which it does after the drive may have lost objects."""

    def directory(self, address: ObjectAddress) -> str | None:
        """Returns a directory that is unique to an object and whose times change with every write to it, if any.

        The call does not block on a local file system, so the hub may make it there.
        """

    @property
    def has_directories(self) -> bool:
        """Whether directory() is worth calling, as of the last read."""

    def live(self, address: ObjectAddress) -> LiveSet: ...

    def open(self, address: ObjectAddress) -> StoredObject | Absent:
        """Opens an object. A body without a descriptor has been verified. Raises DamagedObject or NameMismatch."""

    def latest_entry(self, null: ObjectAddress, opens: bool) -> tuple[LatestEntry, StoredObject | Absent | None]:
        """Works like Engine.latest_entry(). With `opens`, it also opens that entry if there is a settled one."""


class Engine(Protocol):
    """The objects on the drives of one node. One instance serves all policies that use its kind of engine.

    With a ring, an engine finds an object by its hash, whatever partition its address names. A method that lists a
    partition raises PowerMismatch while the drive has a higher partition power than that ring.

    Every method that writes an object can raise these errors:

    Promised: A promise to another write blocks this write.
    LostPromise: The order is WriteOrder.PROMISED, but the write holds no valid promise.
    Conflict: The order is LAST or PROMISED, and a newer version is stored. Or it is LAST or UNIQUE, and a stored body
        has the same timestamp.

    The versions of a key are entries (storage/keys.py), and `null` is the address of its null entry. A write to a
    KeyedAddress raises Conflict unless it follows every entry, and KeyPromised if it is a removal and a promise of the
    key is unresolved.
    """

    def open(self, address: ObjectAddress, preferences: Wanted = None) -> StoredObject | Absent:
        """Opens an object. Raises DeviceUnavailable, NameCollision, or Corrupt after quarantining the object.

        preferences: Selects among its fragments. Without them, prepared fragments are ignored.
        """

    def live(self, address: ObjectAddress) -> LiveSet:
        """Returns the live set of an object, with its timestamps, without opening a file. Raises DeviceUnavailable."""

    def latest_entry(self, null: ObjectAddress) -> LatestEntry: ...

    def entry_page(self, null: ObjectAddress, below: Timestamp) -> EntryPage: ...

    def check_free_space(self, device: str, incoming_bytes: int) -> None:
        """Raises InsufficientStorage if an upload of this size would reach the drive's reserve."""

    def create(self, address: ObjectAddress, size_bytes: int | None) -> Writer:
        """Begins an upload of size_bytes, which is None if the size is unknown. Raises InsufficientStorage."""

    def stage(self, address: ObjectAddress, size_bytes: int | None, token: str) -> StagingWriter:
        """Works like create() for a body that arrives before its write (core/wire/staging.py).

        It leaves the object's place on the drive untouched.
        """

    def resume(self, address: ObjectAddress, staged: StagedBody) -> Writer:
        """Returns an upload that holds a shared body and needs only commit(). Each call returns an independent one.

        The caller must compare its size and checksum. Raises StagedBodyMissing or InsufficientStorage.
        """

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
        """Stores a body that is complete in memory, like create(), write() and commit() in one call.

        `crc` is the CRC32C of the body. Raises InsufficientStorage.

        fragment: The fragment that the body is, with the same timestamp. Unless it is committed, it supersedes nothing,
        and raises Conflict if its version has been aborted.
        """

    def post(
        self,
        address: ObjectAddress,
        timestamp: Timestamp,
        headers: Mapping[str, str],
        content_type_timestamp: Timestamp | None,
        *,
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
        order: WriteOrder = WriteOrder.BY_DATE,
    ) -> None:
        """Writes a tombstone, whether or not the object exists.

        This works even if the drive has reached its reserve.
        """

    def commit_version(
        self,
        address: ObjectAddress,
        timestamp: Timestamp,
        *,
        is_forced: bool = False,
    ) -> CommitResult:
        """Durably commits the prepared fragments of a version, and then removes what they supersede.

        No promise blocks a commit. Like the next four methods, it does not need the object's name.

        is_forced: Commits the version even if it has been aborted.
        """

    def abort_version(self, address: ObjectAddress, timestamp: Timestamp) -> bool:
        """Durably forbids to prepare or commit a version. Returns False, having done nothing, if it is committed.

        The abort lasts until it is removed as an old temporary file (temporaries.py).
        """

    def is_aborted(self, address: ObjectAddress, timestamp: Timestamp) -> bool: ...

    def discard_version(self, address: ObjectAddress, timestamp: Timestamp) -> bool:
        """Removes the fragments of a version, if any. Returns False, having done nothing, if it is committed."""

    def remove_fragment(self, address: ObjectAddress, fragment: Fragment) -> None:
        """Removes the fragment with this timestamp and index, whether or not it is committed."""

    def batch(self, device: str, policy_index: int) -> AbstractContextManager[Batch]:
        """Returns a context manager for writes to one drive and policy. One thread must run the whole block.

        The writes are durable when the block has ended without an error, and none may be acknowledged before that. If
        it ends with an error, any of them may be stored. Raises DeviceUnavailable or InsufficientStorage.
        """

    def promise(self, address: ObjectAddress, timestamp: Timestamp, data: Timestamp, touched: Timestamp) -> None:
        """Promises the write with this timestamp that no write with an earlier timestamp will be accepted.

        The promise lasts for a few seconds, and only while the object is unchanged (storage/promises.py).

        data: The newest timestamp of a body or tombstone that the caller knows of.
        touched: The newest timestamp of any change that the caller knows of.

        Raises Conflict if a newer version is stored, and Promised while another write holds a promise.
        """

    def promise_key(self, null: ObjectAddress, timestamp: Timestamp, seen: KeyHead, touched: Timestamp) -> LatestEntry:
        """Works like promise() for a new entry. The other methods for promises take key_address(null)."""

    def withdraw(self, address: ObjectAddress, timestamp: Timestamp) -> None:
        """Releases the promise to the write with this timestamp, which will not arrive."""

    def unresolved_promises(self, address: ObjectAddress) -> list[UnresolvedPromise]:
        """Returns the promises that were neither fulfilled nor released: the last one, and the newest before it."""

    def quarantine(self, address: ObjectAddress, seen: Timestamp | None = None, index: int | None = None) -> str | None:
        """Moves an object to quarantine, and returns its new location, or None if nothing was moved.

        seen: The data timestamp of the version that was found corrupt. If another version has replaced it, that one
        stays. So do the fragments of other versions.
        index: The index of the corrupt fragment. The other fragments of its version stay.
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

        With fragments, the text combines a hash for each index (wire.fragments.split_digest).

        relist: Lists the suffix directories instead of trusting the stored hashes to name them all.
        """

    def overlooked(
        self, device: str, policy_index: int, partition: str, *, is_quick: bool = False, since_ns: int | None = None
    ) -> ScrubResult:
        """Scrubs a partition, and returns the suffixes that need rehashing although they are not invalidated.

        They have changed out of band, or hold a tombstone that has reached the reclaim age. A quick scrub may miss
        some of them. PackedObjects.scrub() finds the tombstones that are packed.

        since_ns: The wall-clock time of the partition's previous scrub, which lets a quick one miss fewer.
        """

    def invalidate(self, device: str, policy_index: int, partition: str, suffixes: Collection[str]) -> None:
        """Marks suffixes for rehashing. Does nothing if the partition does not exist."""

    def partitions(self, device: str, policy_index: int) -> list[str]:
        """Returns the partitions that exist on a drive, in any order. Raises DeviceUnavailable or OSError.

        Each name is a decimal number. One that fails is_partition() belongs to no ring, but is still audited.
        """

    def partition(self, device: str, policy_index: int, partition: str) -> StoredPartition:
        """Returns a handle for a partition. It checks only the drive, so the hub may call it.

        Raises DeviceUnavailable.
        """

    def packed(self, device: str, policy_index: int) -> PackedObjects:
        """Returns bulk access to a drive's packed objects. It does not block."""

    def maintain(self, device: str, policy_index: int) -> bool:
        """Does a bounded piece of the engine's background work on a drive, and returns whether there may be more.

        The packed engine erases dead records, reclaims their space and rebuilds its index. A daemon calls this until
        it returns False. Raises DeviceUnavailable, LockTimeout or OSError.
        """

    def remove_postponed(self, device: str, policy_index: int) -> bool:
        """Removes some files of deleted objects that batches have left for later. Returns whether there may be more.

        Raises OSError or DomainError.
        """

    def placement(self, device: str, policy_index: int) -> DrivePower | None:
        """Returns the partition power by which a drive places objects, or None if it goes by their addresses.

        Raises DeviceUnavailable, or PowerMismatch if this process's ring has another power.
        """

    def relink(self, device: str, policy_index: int, state: PowerState) -> Iterator[int]:
        """Lazily does the work that a state of the ring requires of a drive, and yields the objects moved per step.

        The work is durable when the iterator ends, and a later call continues after an interruption. Raises
        DeviceUnavailable, PowerMismatch, LockTimeout or OSError.
        """

    def link_ahead(self, address: ObjectAddress, next_power: int) -> None:
        """Durably links an object's files into the partition of the next power, for the relinker."""

    def change_tokens(self, device: str, policy_index: int, partitions: Sequence[int], now_s: float) -> list[bytes]:
        """Returns the change token of each partition (core/change_tokens.py), whether or not it exists.

        A token other than UNSTABLE is returned again only while the partition's hashes are unchanged. now_s is the
        wall-clock time. Raises DeviceUnavailable.
        """


Engines = Mapping[int, Engine]
"""The engine of each policy, by the policy's index."""
