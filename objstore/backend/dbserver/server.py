"""The databases of one kind on this node, and the request handling that account and container servers share.

Each server's service holds one DatabaseServer, which is created once per process, after the fork.
"""

import hashlib
import logging
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Protocol

from objstore.backend.consistency import leases
from objstore.backend.consistency.leases import Leases
from objstore.backend.consistency.sync_state import SyncStateStore
from objstore.backend.dbserver.incomplete import FIRST_LOOK, IS_LOST, guarded
from objstore.backend.dbserver.settings import DatabaseServerSettings
from objstore.core.errors import BadRequest
from objstore.core.hashing import HashSecrets
from objstore.core.http.headers import LATER, is_true
from objstore.core.limits import Limits
from objstore.core.names import BackendPath
from objstore.core.policy import Policies
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.lease import (
    ABSENT_S,
    AWAITS_LONG_LEASES,
    LEASE_S,
    LESSEE,
    LONG_LEASE_S,
    LONG_LESSEE,
    leased,
    lessee_of,
)
from objstore.core.wire.consistency.times import (
    DIGEST,
    NO_DATABASE,
    STALE_HEADERS,
    TIMES,
    WANTS_DIGEST,
    DatabaseDigest,
    primaries_header,
)
from objstore.core.wire.container_change import is_closed
from objstore.core.wire.container_info import ENTRIES_HEADER
from objstore.core.wire.probe import METHOD as PROBE
from objstore.core.wire.request import USES_RESERVE
from objstore.core.wire.row_feed import FEED
from objstore.core.wire.sharding import SHARD
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.dispatch import BackendApp, Handler
from objstore.http.wsgi.drive_probe import DriveProbeHandler
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.ring.reload import ReloadingRing
from objstore.runtime.clock import Clock
from objstore.runtime.config.cluster import Cluster
from objstore.runtime.disk.devices import Reserve
from objstore.runtime.disk.guarded_devices import GuardedDevices
from objstore.storage.db import losses
from objstore.storage.db import metadata as meta
from objstore.storage.db.database import Database, Databases
from objstore.storage.db.kind import DatabaseKind


@dataclass(frozen=True, slots=True)
class DatabaseServer:
    settings: DatabaseServerSettings
    secrets: HashSecrets
    policies: Policies
    limits: Limits
    devices: GuardedDevices
    databases: Databases
    clock: Clock
    leases: Leases
    votes: SyncStateStore
    ring: ReloadingRing

    @classmethod
    def of(
        cls,
        kind: DatabaseKind,
        settings: DatabaseServerSettings,
        cluster: Cluster,
        clock: Clock,
        logger: logging.Logger,
    ) -> DatabaseServer:
        ring = ReloadingRing(cluster.swift_dir / f"{kind.server}.ring.gz")
        ring.find()  # Loaded now, so that a later replacement is noticed.
        return cls(
            settings=settings,
            secrets=cluster.secrets,
            policies=cluster.policies,
            limits=cluster.limits,
            devices=GuardedDevices(settings.devices, settings.mount_check),
            databases=Databases(kind, logger, prefers_repair=cluster.prefers_repair),
            clock=clock,
            leases=leases.create(),
            votes=SyncStateStore(settings.devices, settings.recon_cache_path, kind.datadir, clock),
            ring=ring,
        )

    def database(self, path: BackendPath, *names: str) -> Database:
        """Returns the database of these names, on the drive and partition of a path. Raises DeviceUnavailable."""
        return self.databases.at(self.devices.path(path.device), path.partition, self.secrets.hash_path(*names))

    def check_free_space(self, path: BackendPath, request: Request | None = None) -> None:
        """Raises DriveFull if the drive is at its reserve and the request may not use it, or DeviceUnavailable."""
        self._check_reserve(path.device, self.devices.path(path.device), self.settings.fallocate_reserve, request)

    def check_free_space_for(self, database: Database, request: Request | None = None) -> None:
        """Works like check_free_space() for the rows of a database, which may use half of the reserve.

        Drives reach their reserves one after the other, and a row describes what other drives have already stored. The
        rows of system accounts may use all of it, because deletions depend on their queues.
        """
        if request is not None and self.is_auto_created(request.backend_path(3, 5).account or ""):
            self.devices.make_room(database.location.device)
            return
        location, reserve = database.location, self.settings.fallocate_reserve.halved()
        self._check_reserve(location.device, location.device_path, reserve, request)

    def _check_reserve(self, device: str, device_path: str, reserve: Reserve, request: Request | None) -> None:
        if request is not None and request.header(USES_RESERVE):
            self.devices.make_room(device)
            return
        check = self.devices.check_reserve
        if self.devices.is_in_memory(device):
            check(device_path, 0, reserve)
        else:
            self.databases.threads.read_short(device_path, check, device_path, 0, reserve)

    def is_auto_created(self, account: str) -> bool:
        return account.startswith(self.settings.auto_create_account_prefix)

    def app(
        self,
        handlers: Mapping[str, Handler],
        replicate: Handler,
        own_handlers: Mapping[str, Handler],
        is_lost: Callable[[Database], bool],
    ) -> BackendApp:
        """Builds the server's WSGI application.

        handlers: The handlers by request method.
        replicate: The handler of REPLICATE.
        own_handlers: See BackendApp.
        is_lost: Returns whether a stale replica's partition has lost more drives than it tolerates.
        """
        probe = DriveProbeHandler(self.devices, self.settings.fallocate_reserve, [self.votes.staleness])
        own_handlers = {**own_handlers, PROBE: probe}
        app = BackendApp(
            self.databases.kind.server,
            {method: self._wrapped(method, handler, is_lost) for method, handler in handlers.items()},
            {"REPLICATE": replicate},
            own_handlers={method: self._wrapped(method, each, is_lost) for method, each in own_handlers.items()},
            replication_server=self.settings.replication_server,
            logger=self.databases.logger,
        )
        app.resources.callback(self.devices.close)
        app.resources.callback(self.databases.close)
        return app

    def _wrapped(self, method: str, handler: Handler, is_lost: Callable[[Database], bool]) -> Handler:
        complete = guarded(method, handler, self.databases.kind.datadir, self.database, self.devices)
        wrapped = self._with_sync_state(method, self._with_leases(method, complete), is_lost)
        return self._with_room(wrapped) if method == "DELETE" else wrapped

    def _with_room(self, handler: Handler) -> Handler:
        def respond(request: Request) -> Response:
            with suppress(BadRequest):
                self.devices.make_room(request.backend_path(3, 5).device)
            return handler(request)

        return respond

    def _with_sync_state(self, method: str, handler: Handler, is_lost: Callable[[Database], bool]) -> Handler:
        """Wraps a handler so that it reports whether this replica is in sync, and the primaries
        (core/wire/consistency/times.py).

        Only a proxy that forms quorums, or takes a long lease, requests these headers.
        """
        if method not in ("GET", "HEAD", "PUT", "POST", "DELETE", TIMES, FEED, SHARD):
            return handler

        def respond(request: Request) -> Response:
            is_vote = method == TIMES or request.header(WANTS_DIGEST) is not None or request.header(LESSEE) is not None
            if not is_vote and request.header(LONG_LESSEE) is None:
                return handler(request)
            path = request.backend_path(3, 4)
            assert path.account is not None
            digest = self.secrets.digest(path.account, path.container)
            # This is checked before the read. A replica that finishes its backfill in between must not vouch for data
            # that was read earlier.
            database = self.databases.at(self.devices.path(path.device), path.partition, hash_hex := digest.hex())
            is_in_sync, request.environ[FIRST_LOOK] = database.read_in_thread(
                lambda: (self.votes.covers(path.device, hash_hex), losses.look(database))
            )
            if is_vote and not is_in_sync and is_lost(database):
                request.environ[IS_LOST] = True
                del request.environ[FIRST_LOOK]  # The drive may just have been marked.
            response = handler(request)
            if not is_in_sync:
                response.headers |= STALE_HEADERS
            response.headers |= self._primaries(digest)
            return response

        return respond

    def _primaries(self, digest: bytes) -> dict[str, str]:
        named, required = self.ring.named_primaries(digest)
        return primaries_header(named, required) if named else {}

    def _with_leases(self, method: str, handler: Handler) -> Handler:
        """Wraps a handler so that it grants and reports leases (wire/consistency/lease.py) to callers that identify
        themselves."""
        if method not in ("HEAD", TIMES, "PUT", "POST", "DELETE"):
            return handler

        def respond(request: Request) -> Response:
            lessee = lessee_of(request.header(LESSEE))
            if lessee is None:
                if method == "HEAD" and (lessee := lessee_of(request.header(LONG_LESSEE))) is not None:
                    self.leases.grant(request.path, lessee, LONG_LEASE_S)
                return handler(request)
            if method in ("HEAD", TIMES):
                shorten = self.leases.grant(request.path, lessee, LEASE_S)
                response = handler(request)
                if response.status == HTTPStatus.NOT_FOUND:
                    shorten(ABSENT_S)
                elif is_closed(response.headers):
                    shorten(0.0)
                return response
            response = handler(request)
            most_s = LONG_LEASE_S if request.header(ENTRIES_HEADER) else LEASE_S
            assumed_s = most_s if request.header(AWAITS_LONG_LEASES) else LEASE_S
            response.headers |= leased(min(self.leases.left_s(request.path, lessee, assumed_s), most_s))
            return response

        return respond


class DatabaseStat(Protocol):
    """The fields that the stat rows of accounts and containers have in common."""

    @property
    def put_timestamp(self) -> str: ...

    @property
    def delete_timestamp(self) -> str: ...

    @property
    def metadata(self) -> str: ...

    @property
    def hash(self) -> str: ...

    @property
    def is_deleted(self) -> bool: ...


def digest_of(info: DatabaseStat, generation: str = "") -> str:
    """Returns a digest of a database (core/wire/consistency/times.py). Replicas with equal digests look the same to
    clients. `generation` is that of a container's shard ranges."""
    stored = sorted(meta.parse(info.metadata).items()) if info.metadata else []
    # Removed items are left out, because each replica reclaims them at a different time.
    items = [(name, entry) for name, entry in stored if entry[0] != ""]
    text = repr((info.put_timestamp, info.delete_timestamp, info.is_deleted, items)) + generation
    state = text.encode("utf-8", "surrogateescape")
    return str(DatabaseDigest(hashlib.md5(state, usedforsecurity=False).hexdigest()[:16], info.hash))


def is_quorum_read(request: Request) -> bool:
    """Returns whether a read must include every pending row, because its replica stands for a majority's."""
    return is_true(request.header(WANTS_DIGEST))


def latest_timestamp(info: DatabaseStat) -> str:
    """Returns the timestamp of the latest change of a database's existence or metadata."""
    return max(info.put_timestamp, info.delete_timestamp, *(stamp for _, stamp in meta.parse(info.metadata).values()))


def digest_headers(request: Request, info: DatabaseStat | None, generation: str = "") -> dict[str, str]:
    """Returns the digest header if the request asks for it. `info` is None if there is no database."""
    if not is_quorum_read(request):
        return {}
    return {DIGEST: str(NO_DATABASE) if info is None else digest_of(info, generation)}


def newer_timestamp_headers(timestamp: Timestamp, info: DatabaseStat, names: Iterable[str] = ()) -> dict[str, str]:
    """Returns the LATER header (core/http/headers.py) if the database has a newer timestamp than the request.

    names: The metadata names that the request sets.
    """
    stored = meta.parse(info.metadata) if names else {}
    newest = max(info.put_timestamp, info.delete_timestamp, *(stored[name][1] for name in names if name in stored))
    return {LATER: newest} if newest > timestamp.internal else {}
