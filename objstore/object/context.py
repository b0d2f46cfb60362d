"""The dependencies that all handlers of the object server share, and the parsing of a request's object address."""

import logging
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property, partial

from objstore.backend.consistency.sync_state import SyncStateStore
from objstore.core.errors import (
    BadRequest,
    Conflict,
    Corrupt,
    Damaged,
    StagedBodyMissing,
    UnknownPolicy,
)
from objstore.core.hashing import HashSecrets
from objstore.core.http.headers import environ_key, header_name
from objstore.core.memo import by_name
from objstore.core.names import BackendPath
from objstore.core.policy import ErasureScheme, Policies
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.wire.consistency.times import STALE_HEADERS
from objstore.core.wire.entries import KEYED
from objstore.core.wire.expiry_queue import ExpiryQueue
from objstore.core.wire.fragments import Fragment, Preference, fragment_of
from objstore.core.wire.object_change import REPLICATED_HEADERS, is_replicated
from objstore.core.wire.request import POLICY_INDEX
from objstore.core.wire.staging import StagedBody
from objstore.http.wsgi.request import Request
from objstore.object.placement import Placement
from objstore.object.settings import ObjectServerSettings
from objstore.object.updates.container_updates import ContainerUpdates
from objstore.object.updates.intent_markers import OpenChange, OpenChanges
from objstore.runtime.clock import Clock
from objstore.runtime.disk.damage_markers import DamageMarkers
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.disk.green_fs import GreenFs
from objstore.storage.address import KeyedAddress, ObjectAddress
from objstore.storage.drive import DriveDirectories
from objstore.storage.engine import (
    CONTENT_TYPE,
    CRC_ETAG,
    CRC_HEADER,
    ETAG,
    Absent,
    Engine,
    Engines,
    StoredObject,
    Writer,
)
from objstore.storage.losses import true_state
from objstore.storage.resolve import LiveSet, versions_of

ReadLive = Callable[[ObjectAddress], LiveSet]
QUARANTINES_MAX = 3
"""How often a request opens an object of which each attempt quarantines a part."""
_DRIVES_MAX = 4096
_HEADER_KEYS = ("HTTP_", "CONTENT_")
_USER_METADATA = ("x-object-meta-", "x-object-transient-sysmeta-")
_METADATA = (*_USER_METADATA, "x-object-sysmeta-")
_NEVER_KEPT = frozenset({"content-length", "etag", "deleted", CRC_HEADER, CRC_ETAG})


@dataclass(frozen=True)
class ObjectContext:
    engines: Engines
    policies: Policies
    secrets: HashSecrets
    clock: Clock
    settings: ObjectServerSettings
    updates: ContainerUpdates
    changes: OpenChanges
    threads: DeviceThreads
    expiry: ExpiryQueue
    placement: Placement
    votes: Mapping[int, SyncStateStore]
    logger: logging.Logger
    make_room: Callable[[str], None]
    """Is called with the name of a drive before a deletion on it (runtime/disk/ballast.py)."""

    def policy_index(self, request: Request) -> int:
        """Returns the policy in X-Backend-Storage-Policy-Index, or 0 if the header is missing. Raises UnknownPolicy."""
        text = request.header(POLICY_INDEX)
        return 0 if text is None else self.policy_of(text)

    def policy_of(self, text: str) -> int:
        """Parses a policy index. Raises UnknownPolicy."""
        policy = self.policies.by_index(text)
        if policy is None:
            raise UnknownPolicy(text)
        return policy.index

    def engine(self, address: ObjectAddress) -> Engine:
        """Returns the engine of an object's policy."""
        return self.engines[address.policy_index]

    @cached_property
    def schemes(self) -> Mapping[int, ErasureScheme]:
        """The scheme of each erasure-coded policy, by the policy's index."""
        return {policy.index: policy.erasure for policy in self.policies if policy.erasure is not None}

    def resume(self, address: ObjectAddress, staged: StagedBody) -> Writer:
        """Works like Engine.resume(), and verifies the body. It runs in a thread of the drive."""
        writer = self.engine(address).resume(address, staged)
        if (writer.size, writer.crc32c) == (staged.size, staged.crc):
            return writer
        writer.__exit__(None, None, None)
        raise StagedBodyMissing(f"no staged body of {address.name} has the size and the CRC32C of the write")

    def fragment(
        self, address: ObjectAddress, timestamp: Timestamp, headers: Mapping[str, str], *, is_committed: bool
    ) -> Fragment:
        """Returns the fragment that the metadata of a PUT describes. Raises BadRequest."""
        fragment, scheme = (
            fragment_of(timestamp, headers, is_committed=is_committed),
            self.schemes[address.policy_index],
        )
        if fragment.index >= scheme.fragment_count:
            raise BadRequest(
                f"the fragment index is {fragment.index}, but policy {address.policy_index} has the scheme {scheme}; "
                "compare swift.conf on all nodes"
            )
        return fragment

    def fragment_state(self, address: ObjectAddress) -> dict[str, str]:
        """Returns the headers with the drive's versions of an erasure-coded object, its sync state and primaries."""
        sync_headers, live = self.threads.read_short(
            address.device, self.read_vouched, address, self.engine(address).live
        )
        return versions_of(live).headers() | sync_headers | self.primaries(address)

    def sync_headers(self, address: ObjectAddress) -> dict[str, str]:
        """Returns the header that marks this replica as stale, or {} if it is in sync.

        The caller must call it before reading the object. A replica that becomes in sync in between must not vouch for
        the earlier read. read_vouched() also covers a replica that becomes stale in between.
        """
        is_in_sync = self.threads.read_short(
            address.device, self.votes[address.policy_index].covers, address.device, address.hash_hex
        )
        return {} if is_in_sync else STALE_HEADERS

    def read_vouched[T](self, address: ObjectAddress, read: Callable[[ObjectAddress], T]) -> tuple[dict[str, str], T]:
        """Returns sync_headers() and the result of a read. The replica counts only if it is in sync before and after.

        Another thread may find in between that the drive has lost records, and the read then sees what is left.
        """
        before, result = self.sync_headers(address), read(address)
        return before or self.sync_headers(address), result

    def markers(self, device: str, policy_index: int) -> DamageMarkers:
        """Returns the damage markers of a drive. The call does not block, but their methods do."""
        found = self._markers.get((device, policy_index))
        if found is None:
            found = DriveDirectories(f"{self.settings.devices}/{device}").markers(GreenFs(), policy_index)
            if len(self._markers) < _DRIVES_MAX:
                self._markers[device, policy_index] = found
        return found

    @cached_property
    def _markers(self) -> dict[tuple[str, int], DamageMarkers]:
        return {}

    def true_state(self, address: ObjectAddress, live: ReadLive | None = None) -> LiveSet:
        """Returns the live set of an object, with what the drive has lost of it (storage/losses.py).

        It runs in a thread of the drive, like the next method. live: Replaces Engine.live() within a batch.
        """
        stored, lost = self._states(address, live)
        return lost or stored

    def lost_state(self, address: ObjectAddress, live: ReadLive | None = None) -> LiveSet | None:
        """Returns true_state() if the drive has lost a part of it, and otherwise None."""
        has_markers = self.markers(address.device, address.policy_index).exist()
        return self._states(address, live)[1] if has_markers else None

    def _states(self, address: ObjectAddress, live: ReadLive | None) -> tuple[LiveSet, LiveSet | None]:
        # A marker precedes the removal of its write, and ends only after the write is back.
        markers = self.markers(address.device, address.policy_index)
        before, stored = markers.of(address.hash_hex), (live or self.engine(address).live)(address)
        return stored, true_state(stored, before + markers.of(address.hash_hex))

    def stat_for_write(
        self, request: Request, address: ObjectAddress
    ) -> tuple[dict[str, str], StoredObject | Absent, LiveSet | None]:
        """Returns stat() and lost_state(). Raises Conflict if the drive has lost a later write than the request's.

        A replicated write meets no lost one. If it is older, it is stored, and the marker hides it.
        """

        def read() -> tuple[dict[str, str], StoredObject | Absent, LiveSet | None]:
            return *self.stat(address), None if is_replicated(request.header) else self.lost_state(address)

        sync_headers, stored, lost = self.threads.read_short(address.device, read)
        if lost is not None and (latest := max(versions_of(lost).latest, lost.timestamp or ZERO)) > request.timestamp():
            raise Conflict(address.name, latest)
        return sync_headers, stored, lost

    def stat(
        self, address: ObjectAddress, version: Timestamp | None = None
    ) -> tuple[dict[str, str], StoredObject | Absent]:
        """Returns sync_headers() and the object with its body closed, in one call to the drive. Raises the errors of
        Engine.open() other than Corrupt.

        version: Returns a fragment with this timestamp instead, whether or not it is committed.
        """
        if version is None:
            return self.threads.read_short(address.device, self._stat, address, self.engine(address).open)
        read = partial(self.engine(address).open, preferences=[Preference(version)])
        sync_headers, stored = self.threads.read_short(address.device, self._stat, address, read)
        is_other = not isinstance(stored, Absent) and stored.data_timestamp != version
        return sync_headers, Absent(None, stored.versions) if is_other else stored

    def _stat(
        self, address: ObjectAddress, read: Callable[[ObjectAddress], StoredObject | Absent]
    ) -> tuple[dict[str, str], StoredObject | Absent]:
        for _ in range(QUARANTINES_MAX):
            with suppress(Corrupt):  # A write goes on without what has just been quarantined.
                sync_headers, stored = self.read_vouched(address, read)
                break
        else:
            raise Damaged("The object")
        if not isinstance(stored, Absent):
            stored.close()
        return sync_headers, stored

    def primaries(self, address: ObjectAddress) -> dict[str, str]:
        """Returns the header that lists the object's primaries.

        A write calls it after committing, because a new primary may have been backfilled while the write was in
        progress.
        """
        return self.placement.primaries(address.policy_index, address.hash_hex)

    def change(self, request: Request, device: str) -> OpenChange:
        """Returns the context manager that spans a commit and its container update.

        Replicated writes need no intent marker, because the original write has already sent the update.
        """
        return OpenChange(None if is_replicated(request.header) else self.changes, device)

    def locate(self, request: Request) -> tuple[BackendPath, ObjectAddress]:
        """Returns a request's parsed path and the object's address. Raises BadRequest or UnknownPolicy."""
        path = request.backend_path(5, 5)
        return path, self.address(path, self.policy_index(request))

    def address(self, path: BackendPath, policy_index: int) -> ObjectAddress:
        """Returns the address for a path with all five segments."""
        digest = self.secrets.hash_path(*path.of_object)
        return ObjectAddress(path.device, path.partition, policy_index, path.name, digest)

    def locate_for_change(self, request: Request) -> tuple[BackendPath, ObjectAddress]:
        """Works like locate(), with address_for_change()."""
        path = request.backend_path(5, 5)
        address = self.address_for_change(path, self.policy_index(request))
        return path, address if request.header(KEYED) is None else KeyedAddress(*address)

    def null_address(self, whole_key: ObjectAddress) -> ObjectAddress:
        """Returns the address of a key's null entry, given that of the key as a whole."""
        name = whole_key.name[:-1]
        return ObjectAddress(*whole_key[:3], name, self.secrets.hash_path(*name.split("/", 3)[1:]))

    def address_for_change(self, path: BackendPath, policy_index: int) -> ObjectAddress:
        """Raises BadRequest for a non-numeric partition, which would create a directory that no daemon visits."""
        if not (path.partition.isascii() and path.partition.isdigit()):
            raise BadRequest(f"Invalid partition: {path.partition}")
        return self.address(path, policy_index)

    def headers_to_store(self, request: Request, *, with_sysmeta: bool) -> dict[str, str]:
        """Returns the headers of a PUT or POST that are stored with the object.

        These are metadata, allowed_headers and the headers listed in X-Backend-Replication-Headers. The proxy forwards
        all client headers, so no others may be stored.
        """
        others = self._allowed_names
        if replicated := request.header(REPLICATED_HEADERS):
            others |= {header_name(environ_key(name)) for name in replicated.split()} - _NEVER_KEPT
        headers = {header_name(key): value for key, value in request.environ.items() if key.startswith(_HEADER_KEYS)}
        return _select(headers, _METADATA if with_sysmeta else _USER_METADATA, others)

    def record_headers_to_store(self, headers: Mapping[str, str]) -> dict[str, str]:
        """Works like headers_to_store() for the record of a PUT, and includes its content type and ETag."""
        kept = {name: headers[name] for name in filter(self._is_stored_name, headers)}
        return kept if all(kept.values()) else _select(kept, _METADATA, self._record_names)

    def posted_headers_to_store(self, headers: Mapping[str, str]) -> dict[str, str]:
        """Works like headers_to_store() for the record of a POST."""
        return _select(headers, _USER_METADATA, self._allowed_names)

    @cached_property
    def _allowed_names(self) -> frozenset[str]:
        return frozenset(header_name(environ_key(name)) for name in self.settings.allowed_headers) - _NEVER_KEPT

    @cached_property
    def _is_stored_name(self) -> Callable[[str], bool]:
        names = self._record_names
        return by_name(lambda name: bool(_select({name: "any value"}, _METADATA, names)))

    @cached_property
    def _record_names(self) -> frozenset[str]:
        return self._allowed_names | {CONTENT_TYPE, ETAG}


def _select(headers: Mapping[str, str], prefixes: tuple[str, ...], others: frozenset[str]) -> dict[str, str]:
    """Returns the metadata that has one of the prefixes, and those of the other headers that are not empty."""
    return {
        name: value
        for name, value in headers.items()
        if (value and name in others) or (name.startswith(prefixes) and name not in _NEVER_KEPT)
    }
