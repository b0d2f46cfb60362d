"""LocalObjects: objects on this machine's own drives, read without asking the server that keeps them.

A proxy and an object server on one machine see the same files. What the kernel has of an object in memory is read right
here (runtime/cached_fs.py), as the object server would answer: no request is written, parsed and routed, and no other
process woken. Whatever is not as plain as that, a server is asked as any other: bodies that are large, conditions and
ranges, what has expired or is not there, what looks damaged or has no vote, and whatever a disk would have to be waited
for (local_drive.py).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from operator import itemgetter
from pathlib import Path
from typing import NamedTuple
from urllib.parse import unquote

from objstore.config.errors import ConfigError
from objstore.config.inifile import DEFAULT, read_ini
from objstore.config.server import ROLE_PORTS, ServerSettings
from objstore.core.errors import DomainError
from objstore.core.hashing import HashSecrets
from objstore.core.names import backend_path
from objstore.core.policy import policy_directory
from objstore.http.head import ResponseHead
from objstore.http.response import HTML
from objstore.http.status import HTTPStatus
from objstore.peers.exchange import BackendRequest, Found
from objstore.peers.local_drive import LocalDrive
from objstore.peers.recent_answers import RecentAnswers, Stamp
from objstore.ring.drive_guard import DriveGuard
from objstore.ring.model import Node
from objstore.ring.places import LivePlaces
from objstore.runtime.cached_fs import CachedFs
from objstore.runtime.checksum import crc32c
from objstore.runtime.clock import SystemClock
from objstore.runtime.devices import Devices
from objstore.runtime.drive_guards import guarding
from objstore.runtime.listen import Address
from objstore.runtime.netinfo import local_addresses
from objstore.runtime.votes import Votes
from objstore.storage.engine import CONTENT_LENGTH, CONTENT_TYPE, CRC_HEADER, ETAG, Absent, StoredObject
from objstore.storage.layout import DeviceLayout, ObjectAddress
from objstore.storage.reader import DamagedObject, OtherName, open_object
from objstore.storage.resolve import resolve
from objstore.wire.identity import cluster_id
from objstore.wire.object_read import CHANGED, WRITTEN, date
from objstore.wire.request import POLICY_INDEX
from objstore.wire.times import TIMES

BODY_BYTES_AT_MOST = 1 << 16
_SERVER = "object-server"
_READS = frozenset({"GET", "HEAD", TIMES})
_CONDITIONS = frozenset({"if-match", "if-none-match", "if-modified-since", "if-unmodified-since", "if-range", "range"})
_DELETE_AT = "x-delete-at"
_dates_of = itemgetter(WRITTEN, CHANGED)


class Drives(NamedTuple):
    """Of an object server. memory: its recon_cache_path."""

    devices: Devices
    memory: str


class LocalObjects:
    def __init__(self, drives: Mapping[Address, Drives], secrets: HashSecrets) -> None:
        """drives: of the object servers here, by the address that the rings have of each."""
        self._drives = drives
        self._local: dict[tuple[Address, str, int], LocalDrive] = {}
        self._secrets = secrets
        self._fs = CachedFs()
        self._recent = RecentAnswers()
        self._path = self._partition = self._name = self._hash = ""
        self._declined: BackendRequest | None = None

    @classmethod
    def beside(cls, swift_dir: Path, secrets: HashSecrets) -> LocalObjects | None:
        """Of the object servers whose files lie in a directory, or in one of a node below it; None where there is
        none, or the kernel cannot tell what it has in memory."""
        drives = {}
        for file in (*swift_dir.glob(f"{_SERVER}.conf"), *swift_dir.glob(f"*/{_SERVER}.conf")):
            try:
                settings, _ = ServerSettings.from_pairs(read_ini(file).pairs(DEFAULT))
            except ConfigError:
                continue  # That server says so.
            places = LivePlaces(swift_dir, "object", (settings.bind_ip, settings.bind_port or ROLE_PORTS[_SERVER]))
            with guarding(settings.devices, DriveGuard(settings.devices, cluster_id(secrets), places)):
                here = Drives(Devices(settings.devices, settings.mount_check), settings.recon_cache_path)
            for ip in local_addresses(settings.bind_ip):
                drives[ip, settings.bind_port or ROLE_PORTS[_SERVER]] = here
        return cls(drives, secrets) if drives and CachedFs.is_possible() else None

    def has(self, node: Node) -> bool:
        return node.address in self._drives

    def answer(self, node: Node, request: BackendRequest) -> Found | None:
        """What the node's server would answer; None where it has to be asked."""
        if request is self._declined or node.address not in self._drives:
            return None
        policy_index = _policy_of_plain(request)
        return None if policy_index is None else self._answer(node, request.method, policy_index, request.path)

    def agreed(self, nodes: Sequence[Node], count: int, request: BackendRequest) -> tuple[Node, Found] | None:
        """The answer of one of these, where so many of them are here and have the same copy."""
        here = [node for node in nodes if node.address in self._drives]
        if len(here) < count or (policy_index := _policy_of_plain(request)) is None:
            return None
        found = self._answer(here[0], request.method, policy_index, request.path)
        if found is None:
            self._declined = request  # Too large, as a rule: another copy would be opened in vain, too.
            return None
        dates = _dates_of(found.head.headers)
        for node in here[1:count]:
            other = self._answer(node, TIMES, policy_index, request.path)
            if other is None or _dates_of(other.head.headers) != dates:
                return None
        return here[0], found

    def _answer(self, node: Node, method: str, policy_index: int, path: str) -> Found | None:
        try:
            address = self._address(node.name, policy_index, path)
            drive = self._drive(node, policy_index)
            directory = DeviceLayout(drive.path).object(address)
            # First: a copy that has caught up in between must not vouch for what was read before.
            if drive.is_known_to_vote(address.partition):
                found = self._recent.find(directory, method, drive.stamp(directory))
                if found is not None:
                    return found
            read = drive.read(address.partition, partial(self._read_stamped, drive, directory, address, method))
        except (OSError, DomainError, DamagedObject, OtherName):
            return None
        found, stamp = read or (None, None)
        if found is not None and stamp is not None:
            self._recent.keep(directory, method, stamp, found)
        return found

    def _read_stamped(
        self, drive: LocalDrive, directory: str, address: ObjectAddress, method: str
    ) -> tuple[Found | None, Stamp | None]:
        """In the drive's thread: the response, and the stamp under which it may be kept."""
        stamp = drive.stamp(directory)
        is_settled = self._recent.is_settled(stamp)
        return self._read(directory, address, method), stamp if is_settled else None

    def _read(self, directory: str, address: ObjectAddress, method: str) -> Found | None:
        if method == TIMES:
            return self._how_new(directory)
        stored = open_object(self._fs, directory, address)
        if isinstance(stored, Absent):
            return None
        with stored:
            return _found(stored, method == "GET")

    def _drive(self, node: Node, policy_index: int) -> LocalDrive:
        key = node.address, node.name, policy_index
        drive = self._local.get(key)
        if drive is None:
            here = self._drives[node.address]
            votes = Votes(here.devices.root, here.memory, policy_directory("objects", policy_index), SystemClock())
            drive = self._local[key] = LocalDrive(here.devices, node.name, votes, self._recent.is_settled)
        return drive

    def _address(self, device: str, policy_index: int, path: str) -> ObjectAddress:
        """Raises BadRequest for what is no object. As a rule the next question is about the same one."""
        if path != self._path:
            names = backend_path(f"/-{unquote(path, 'latin-1')}", 5, 5)
            self._partition, self._name = names.partition, names.name
            self._hash = self._secrets.hash_path(*names.of_object)
            self._path = path
        return ObjectAddress(device, self._partition, policy_index, self._name, self._hash)

    def _how_new(self, directory: str) -> Found | None:
        live = resolve(self._fs.names(directory))
        if live.timestamp is None or live.data is None:
            return None
        headers = {CHANGED: live.timestamp.internal, WRITTEN: live.data.timestamp.internal}
        return Found(ResponseHead(HTTPStatus.OK, "", headers, 0, False, True), b"")


def _policy_of_plain(request: BackendRequest) -> int | None:
    """The index of its policy; None for a request that is no plain read."""
    policy_index = 0
    for name, value in request.headers:
        known = name.lower()
        if known in _CONDITIONS:
            return None
        if known == POLICY_INDEX:
            policy_index = int(value)
    return policy_index if request.method in _READS else None


def object_headers(stored: StoredObject) -> dict[str, str]:
    """What a GET or HEAD says about an object, without Content-Length."""
    headers = dict(stored.headers)
    headers.pop(CRC_HEADER, None)
    headers.pop(CONTENT_LENGTH, None)
    headers.setdefault(CONTENT_TYPE, HTML)
    headers[ETAG] = f'"{stored.etag}"'
    date(headers, stored.timestamp, stored.data_timestamp)
    return headers


def _found(stored: StoredObject, with_body: bool) -> Found | None:
    if _DELETE_AT in stored.headers or (with_body and stored.size > BODY_BYTES_AT_MOST):
        return None
    body = b""
    if with_body:
        cached, expected = stored.body.pread_cached(stored.size, 0), stored.crc32c
        if cached is None or expected is None or crc32c(cached) != expected:
            return None
        body = cached
    headers = object_headers(stored)
    headers[CONTENT_LENGTH] = str(stored.size)
    return Found(ResponseHead(HTTPStatus.OK, "", headers, len(body), False, True), body)
