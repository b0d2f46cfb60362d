"""Reads objects from this node's own drives, without a request to their object server.

A proxy and an object server on one node see the same files, so the proxy can build the response that the object server
would give. No request is written, parsed or routed, and no other process is woken.

All other reads go to the server: large bodies, conditions and ranges, objects that expire, copies that look damaged or
are stale, policies whose engine has no CachedReader (storage/engine.py), files that are not in memory, and drives that
are slow (reading_thread.py). An object is reported as missing only if this node's drives suffice for a quorum.

The fragments of an erasure-coded object verify themselves, so a large archive is returned as an open file. The proxy
reads what the kernel has cached of it, and requests the rest from the server. For a short range of such an object, the
response has only a slice of the archive (archive_slice.py).
"""

from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import NamedTuple
from urllib.parse import unquote

from objstore.backend.consistency.sync_state import SyncStateStore
from objstore.backend.peers.exchange import BackendRequest, LocalResponse
from objstore.backend.peers.local.archive_slice import read_slice
from objstore.backend.peers.local.drive import LocalDrive
from objstore.backend.peers.local.open_archive import OpenArchive
from objstore.backend.peers.local.reading_thread import ReadingThread, Step
from objstore.backend.peers.local.response_cache import DirectoryToken, LocalResponseCache
from objstore.core.errors import DomainError
from objstore.core.hashing import HashSecrets
from objstore.core.http.headers import title
from objstore.core.names import RESERVED, backend_path
from objstore.core.policy import Policies, policy_directory
from objstore.core.wire.consistency.times import TIMES
from objstore.core.wire.entries import ENTRIES_BELOW, KEY_HEAD, is_agreed_head
from objstore.core.wire.fragments import OBJECT_RANGE, PREFERENCES
from objstore.core.wire.identity import cluster_id
from objstore.core.wire.object_read import CHANGED, WRITTEN, add_timestamps, not_found_headers
from objstore.core.wire.request import POLICY_INDEX
from objstore.http.protocol.head import ResponseHead
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import HTML
from objstore.ring.identity.drive_guard import DriveGuard
from objstore.ring.identity.places import LivePlaces
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green
from objstore.runtime.checksum import crc32c
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.config.inifile import DEFAULT, read_ini
from objstore.runtime.config.server import ROLE_PORTS, ServerSettings
from objstore.runtime.disk.cached_fs import CachedFs
from objstore.runtime.disk.damage_markers import DamageMarkers
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.drive_guards import guarding
from objstore.runtime.disk.green_fs import GreenFs
from objstore.runtime.net.interfaces import local_addresses
from objstore.runtime.net.listen import Address
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import (
    CONTENT_LENGTH,
    CONTENT_TYPE,
    CRC_ETAG,
    CRC_HEADER,
    ETAG,
    Absent,
    StoredObject,
)
from objstore.storage.engines import local_readers_for
from objstore.storage.lost_attributes import stripped_file
from objstore.storage.replicas import DamagedObject, NameMismatch
from objstore.storage.resolve import LiveSet, versions_of

BODY_BYTES_AT_MOST = 1 << 16
_SERVER = "object-server"
_READS = frozenset({"GET", "HEAD", TIMES})
_CONDITIONS = frozenset({
    "if-match", "if-none-match", "if-modified-since", "if-unmodified-since", "if-range", "range", PREFERENCES,
    ENTRIES_BELOW,
})  # fmt: skip
_DELETE_AT = "x-delete-at"
_OBJECT_RANGE = title(OBJECT_RANGE)


class ServerDrives(NamedTuple):
    """The drives of an object server. `memory` is its recon_cache_path."""

    devices: Devices
    memory: str


_Found = tuple[LocalResponse, str | None, DirectoryToken | None]
"""A response, and the directory and change token under which it may be cached."""


class LocalObjects:
    def __init__(
        self, drives: Mapping[Address, ServerDrives], secrets: HashSecrets, policies: Policies | None = None
    ) -> None:
        """Creates the reader.

        drives: The drives of this node's object servers, keyed by each server's address in the rings.
        policies: The cluster's policies. The default is that of a cluster without [storage-policy:N] sections.
        """
        self._drives = drives
        self._local: dict[tuple[str, int, str, int], LocalDrive] = {}
        self._secrets = secrets
        self._readers = local_readers_for(policies or Policies.single(), GreenFs())
        self._recent = LocalResponseCache()
        self._thread = ReadingThread()
        self._closer = green.ThreadPool(1)
        self._declined: BackendRequest | None = None

    @classmethod
    def beside(cls, swift_dir: Path, secrets: HashSecrets, policies: Policies | None = None) -> LocalObjects | None:
        """Returns a reader for the object servers configured in a directory or in its node subdirectories.

        Returns None if there are none, or if the kernel cannot report what it has in memory.
        """
        drives = {}
        for file in (*swift_dir.glob(f"{_SERVER}.conf"), *swift_dir.glob(f"*/{_SERVER}.conf")):
            try:
                settings, _ = ServerSettings.from_pairs(read_ini(file).pairs(DEFAULT))
            except ConfigError:
                continue  # That server reports the error itself.
            places = LivePlaces(swift_dir, "object", (settings.bind_ip, settings.bind_port or ROLE_PORTS[_SERVER]))
            guard = DriveGuard(settings.devices, cluster_id(secrets), places, stripped_file=stripped_file)
            with guarding(settings.devices, guard):
                here = ServerDrives(Devices(settings.devices, settings.mount_check), settings.recon_cache_path)
            for ip in local_addresses(settings.bind_ip):
                drives[ip, settings.bind_port or ROLE_PORTS[_SERVER]] = here
        return cls(drives, secrets, policies) if drives and CachedFs.is_possible() else None

    def has(self, node: ReplicaLocation) -> bool:
        return node.address in self._drives

    def respond(self, node: ReplicaLocation, request: BackendRequest) -> LocalResponse | None:
        """Returns the response that the replica's server would give, or None if the server must be queried."""
        if request is self._declined or node.address not in self._drives:
            return None
        found = self._responses([node], request)
        return found[0] if found is not None and found[0].head.status == HTTPStatus.OK else None

    def agreed(
        self, nodes: Sequence[ReplicaLocation], count: int, request: BackendRequest
    ) -> tuple[ReplicaLocation, LocalResponse] | None:
        """Returns one replica's response, if `count` of these replicas are local and have the same version.

        That may be a tombstone. If the replicas have no record of the name, all of them must say so.
        """
        here = [node for node in nodes if node.address in self._drives]
        if len(here) < count:
            return None
        responses = self._responses(here[:count], request)
        if responses is not None and CHANGED not in responses[0].head.headers:
            others = self._responses(here[count:], request, 0) if len(here) == len(nodes) else None
            responses = None if others is None else responses + others
        if responses is None:
            self._declined = request  # Usually the object is too large, so opening another copy would be wasted too.
            return None
        timestamps = _timestamps_of(responses[0])
        for other in responses[1:]:
            if _timestamps_of(other) != timestamps:
                return None
        return here[0], responses[0]

    def archives(
        self, nodes: Sequence[ReplicaLocation], count: int, request: BackendRequest
    ) -> list[LocalResponse] | None:
        """Returns the responses of the first `count` drives to the request, and of the others to TIMES, or None.

        The caller must close the files of large archives.
        """
        return self._responses(nodes, request, count, opens_files=True)

    def _responses(
        self, nodes: Sequence[ReplicaLocation], request: BackendRequest, count: int = 1, opens_files: bool = False
    ) -> list[LocalResponse] | None:
        """Returns `count` replicas' responses to the request and the others' to TIMES, or None if one is lacking."""
        policy_index = _policy_of_plain(request)
        if policy_index is None or policy_index not in self._readers:
            return None
        try:
            partition, name, hash_hex = request.subject or self._subject_of(request.path)
            cached: list[LocalResponse] = []
            steps: list[Step[_Found]] = []
            method = request.method if count else TIMES
            wanted = dict(request.headers).get(_OBJECT_RANGE, "") if opens_files else ""
            if is_whole_key := name.endswith(RESERVED):
                name = name[:-1]
                hash_hex = self._secrets.digest(*name.split("/", 3)[1:]).hex()
            for position, node in enumerate(nodes, 1):
                device = node.device
                key = device.ip, device.port, device.device, policy_index
                drive = self._local.get(key) or self._local.setdefault(key, self._new_drive(node, policy_index))
                address = ObjectAddress(device.device, partition, policy_index, name, hash_hex)
                if is_whole_key:
                    steps.append((drive.gate, partial(self._read_latest, drive, address, method, opens_files, wanted)))
                elif not steps and drive.reader.has_directories and (found := self._cached(drive, address, method)):
                    cached.append(found)
                else:
                    steps.append((drive.gate, partial(self._read_checked, drive, address, method, opens_files, wanted)))
                if position == count:
                    method = TIMES
        except OSError, DomainError:
            return None
        read = self._thread.read(steps) if steps else []
        if read is None:
            return None
        if is_whole_key and not is_agreed_head({each.head.headers[KEY_HEAD] for each, _, _ in read}):
            for response, _, _ in read:
                response.close()
            return None
        for response, directory, token in read:
            if directory is not None and token is not None and response.file is None and not wanted:
                self._recent.keep(directory, TIMES if len(cached) >= count else request.method, token, response)
            cached.append(response)
        return cached

    def _subject_of(self, path: str) -> tuple[str, str, str]:
        """Returns the partition, name and name hash in a path. Raises BadRequest if the path is not an object's."""
        names = backend_path(f"/-{unquote(path, 'latin-1')}", 5, 5)
        return names.partition, names.name, self._secrets.hash_path(*names.of_object)

    def _cached(self, drive: LocalDrive, address: ObjectAddress, method: str) -> LocalResponse | None:
        # Check this first, so that a backfill in between cannot validate data that was read earlier.
        if not drive.is_known_in_sync(address) or (directory := drive.reader.directory(address)) is None:
            return None
        return self._recent.find(directory, method, drive.change_token(directory))

    def _read_latest(
        self, drive: LocalDrive, null: ObjectAddress, method: str, opens_files: bool, wanted: str
    ) -> _Found | None:
        """Works like _read_checked() for the latest entry of a key, given the address of its null entry."""
        reader = drive.reader
        try:
            if not drive.is_in_sync(null):
                return None
            generation = reader.generation
            latest, stored = reader.latest_entry(null, method != TIMES)
            if stored is not None:
                response = self._response(stored, method, opens_files and drive.gate.is_local, wanted)
            else:
                response = _times(latest.live) if latest.head.position else _not_found(Absent(latest.last_removal))
            if latest.head.is_unsettled or not drive.still_counts(null, generation):
                return None
        except OSError, DomainError, DamagedObject, NameMismatch:
            return None
        if response is None:
            return None
        is_same = stored is None or latest.is_described_by(response.head.headers)
        response.head.headers[KEY_HEAD] = (latest.head if is_same else latest.head._replace(is_unsettled=True)).dump()
        return response, None, None

    def _read_checked(
        self, drive: LocalDrive, address: ObjectAddress, method: str, opens_files: bool = False, wanted: str = ""
    ) -> _Found | None:
        """Runs in the thread. Returns None if the drive is stale, or if only its server can respond."""
        reader, token = drive.reader, None
        try:
            # Check this first, so that a backfill in between cannot validate older data.
            if not drive.is_in_sync(address):
                return None
            generation, directory = reader.generation, reader.directory(address) if reader.has_directories else None
            if directory is not None and not self._recent.is_stable(token := drive.change_token(directory)):
                token = None
            if method == TIMES:
                response = _times(reader.live(address))
            else:
                response = self._response(reader.open(address), method, opens_files and drive.gate.is_local, wanted)
            if response is None or not drive.still_counts(address, generation):
                return None
        except OSError, DomainError, DamagedObject, NameMismatch:
            return None  # The error must end here: its traceback may hold open files, which the hub must not close.
        return response, directory, token

    def _response(
        self, stored: StoredObject | Absent, method: str, opens_files: bool, wanted: str
    ) -> LocalResponse | None:
        if isinstance(stored, Absent):
            return _not_found(stored)
        if opens_files and method == "GET" and stored.size > BODY_BYTES_AT_MOST and (found := _found(stored, False)):
            headers, archive = found.head.headers, OpenArchive(stored.body, self._closer)
            if not wanted or (sliced := read_slice(stored, wanted, may_wait=False)) is None:
                return LocalResponse(ResponseHead(HTTPStatus.OK, "", headers, stored.size, False, True), b"", archive)
            stored.close()
            head = ResponseHead(HTTPStatus.OK, "", headers | sliced[0], len(sliced[1]), False, True)
            return LocalResponse(head, sliced[1])
        try:
            return _found(stored, method == "GET")
        finally:
            stored.body.close()

    def _new_drive(self, node: ReplicaLocation, policy_index: int) -> LocalDrive:
        devices, memory = self._drives[node.address]
        path, datadir = f"{devices.root}/{node.name}", policy_directory("objects", policy_index)
        sync_state = SyncStateStore(devices.root, memory, datadir, SystemClock())
        reader, markers = self._readers[policy_index](path, policy_index), DamageMarkers(GreenFs(), path, datadir)
        return LocalDrive(devices, node.name, sync_state, self._recent.is_stable, reader, markers)


def _timestamps_of(response: LocalResponse) -> tuple[str | None, str | None]:
    return response.head.headers.get(WRITTEN), response.head.headers.get(CHANGED)


def _not_found(absent: Absent) -> LocalResponse | None:
    """Returns the 404, or None if the drive has prepared fragments, which a read may have to commit."""
    head = ResponseHead(HTTPStatus.NOT_FOUND, "", not_found_headers(absent.timestamp), 0, False, True)
    return LocalResponse(head, b"") if absent.versions is None else None


def _times(live: LiveSet) -> LocalResponse | None:
    if live.data is None:
        return _not_found(Absent.of(live))
    written = live.data.timestamp.internal
    headers = {CHANGED: written if live.meta is None else live.meta.timestamp.internal, WRITTEN: written}
    if live.fragments:
        headers |= versions_of(live).headers()
    return LocalResponse(ResponseHead(HTTPStatus.OK, "", headers, 0, False, True), b"")


def _policy_of_plain(request: BackendRequest) -> int | None:
    """Returns the request's policy index, or None if it is not a plain read."""
    policy_index = 0
    for name, value in request.headers:
        known = name.lower()
        if known in _CONDITIONS:
            return None
        if known == POLICY_INDEX:
            policy_index = int(value)
    return policy_index if request.method in _READS else None


def object_headers(stored: StoredObject) -> dict[str, str]:
    """Returns the headers of a GET or HEAD response for an object, without Content-Length."""
    headers = dict(stored.headers)
    headers.pop(CRC_HEADER, None)
    headers.pop(CONTENT_LENGTH, None)
    headers.setdefault(CONTENT_TYPE, HTML)
    headers[ETAG] = f'"{stored.etag}"'
    add_timestamps(headers, stored.timestamp, stored.data_timestamp)
    if stored.versions is not None:
        headers.pop(CRC_ETAG, None)
        headers |= stored.versions.headers()
    return headers


def _found(stored: StoredObject, with_body: bool) -> LocalResponse | None:
    if _DELETE_AT in stored.headers or (with_body and stored.size > BODY_BYTES_AT_MOST):
        return None
    body = b""
    if with_body:
        cached = stored.body.pread_cached(stored.size, 0)
        if cached is None or (stored.body.fd is not None and crc32c(cached) != stored.crc32c):
            return None
        body = cached
    headers = object_headers(stored)
    headers[CONTENT_LENGTH] = str(stored.size)
    return LocalResponse(ResponseHead(HTTPStatus.OK, "", headers, len(body), False, True), body)
