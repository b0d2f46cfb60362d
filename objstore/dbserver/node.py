"""The databases of one kind on this node, and what an account or container server does with them before its own work.

The servers' services hold a DatabaseNode, made once per process, after the fork.
"""

from __future__ import annotations

import hashlib
import logging
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Protocol

from objstore.config.cluster import Cluster
from objstore.core.hashing import HashSecrets
from objstore.core.headers import LATER, is_true
from objstore.core.limits import Limits
from objstore.core.names import BackendPath
from objstore.core.policy import Policies
from objstore.core.timestamp import Timestamp
from objstore.db import metadata as meta
from objstore.db.database import Database, Databases
from objstore.db.kind import Kind
from objstore.dbserver.settings import DatabaseServerSettings
from objstore.http.dispatch import BackendApp, Handler
from objstore.http.request import Request
from objstore.http.response import Response
from objstore.http.status import HTTPStatus
from objstore.ring.reload import ReloadingRing
from objstore.runtime import leases
from objstore.runtime.clock import Clock
from objstore.runtime.guarded_devices import GuardedDevices
from objstore.runtime.leases import Leases
from objstore.runtime.votes import Votes
from objstore.wire.container_change import is_closed
from objstore.wire.lease import ABSENT_S, HOLDER, LEASE_S, holder_of, leased
from objstore.wire.times import DIGEST, NO_DATABASE, NO_VOTE, TIMES, WANTS_DIGEST, Digest, naming


@dataclass(frozen=True, slots=True)
class DatabaseNode:
    settings: DatabaseServerSettings
    secrets: HashSecrets
    policies: Policies
    limits: Limits
    devices: GuardedDevices
    databases: Databases
    clock: Clock
    leases: Leases
    votes: Votes
    ring: ReloadingRing

    @classmethod
    def of(
        cls, kind: Kind, settings: DatabaseServerSettings, cluster: Cluster, clock: Clock, logger: logging.Logger
    ) -> DatabaseNode:
        ring = ReloadingRing(cluster.swift_dir / f"{kind.server}.ring.gz")
        ring.find()  # Now, so as to know when it is replaced.
        return cls(
            settings=settings,
            secrets=cluster.secrets,
            policies=cluster.policies,
            limits=cluster.limits,
            devices=GuardedDevices(settings.devices, settings.mount_check),
            databases=Databases(kind, logger),
            clock=clock,
            leases=leases.create(),
            votes=Votes(settings.devices, settings.recon_cache_path, kind.datadir, clock),
            ring=ring,
        )

    def database(self, path: BackendPath, *names: str) -> Database:
        """On the device and partition of a path, for these names. Raises DeviceUnavailable."""
        return self.databases.at(self.devices.path(path.device), path.partition, self.secrets.hash_path(*names))

    def check_room(self, path: BackendPath) -> None:
        """Raises InsufficientStorage when writes must stop, DeviceUnavailable."""
        self._check_reserve(path.device, self.devices.path(path.device))

    def check_room_for(self, database: Database) -> None:
        """As check_room, for a database of this node: its device has been found to be there."""
        self._check_reserve(database.location.device, database.location.device_path)

    def _check_reserve(self, device: str, device_path: str) -> None:
        check, reserve = self.devices.check_reserve, self.settings.fallocate_reserve
        if self.devices.is_in_memory(device):
            check(device_path, 0, reserve)
        else:
            self.databases.threads.read_short(device_path, check, device_path, 0, reserve)

    def is_auto_created(self, account: str) -> bool:
        return account.startswith(self.settings.auto_create_account_prefix)

    def app(
        self, handlers: Mapping[str, Handler], replicate: Handler, own_handlers: Mapping[str, Handler] | None = None
    ) -> BackendApp:
        """handlers: by method. replicate: of REPLICATE. own_handlers: see BackendApp."""
        return BackendApp(
            self.databases.kind.server,
            {method: self._voting(method, self._leasing(method, handler)) for method, handler in handlers.items()},
            {"REPLICATE": replicate},
            own_handlers={
                method: self._voting(method, self._leasing(method, handler))
                for method, handler in (own_handlers or {}).items()
            },
            replication_server=self.settings.replication_server,
            logger=self.databases.logger,
        )

    def _voting(self, method: str, handler: Handler) -> Handler:
        """Proxies that count votes hear whether this copy has one, and who else may (wire/times.py)."""
        if method not in ("GET", "HEAD", "PUT", "POST", "DELETE", TIMES):
            return handler

        def answer(request: Request) -> Response:
            is_asked = is_true(request.header(WANTS_DIGEST)) or request.header(HOLDER) is not None
            if method != TIMES and not is_asked:
                return handler(request)
            path = request.backend_path(3, 4)
            # Before it is looked at: a copy that has caught up in between must not vouch for what was read before.
            has_vote = self.databases.threads.read_short(
                self.devices.path(path.device), self.votes.has, path.device, path.partition
            )
            response = handler(request)
            if not has_vote:
                response.headers |= NO_VOTE
            response.headers |= self._primaries(path)
            return response

        return answer

    def _primaries(self, path: BackendPath) -> dict[str, str]:
        if path.account is None:
            return {}
        named = self.ring.named_primaries(self.secrets.digest(path.account, path.container))
        return naming(named) if named else {}

    def _leasing(self, method: str, handler: Handler) -> Handler:
        """What wire/lease.py promises to those that name themselves."""
        if method not in ("HEAD", TIMES, "PUT", "POST", "DELETE"):
            return handler

        def answer(request: Request) -> Response:
            holder = holder_of(request.header(HOLDER))
            if holder is None:
                return handler(request)
            if method in ("HEAD", TIMES):
                shorten = self.leases.grant(request.path, holder, LEASE_S)
                response = handler(request)
                if response.status == HTTPStatus.NOT_FOUND:
                    shorten(ABSENT_S)
                elif is_closed(response.headers):
                    shorten(0.0)
                return response
            response = handler(request)
            response.headers |= leased(self.leases.left_s(request.path, holder, LEASE_S))
            return response

        return answer


class Info(Protocol):
    """Of an account or a container."""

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


def digest_of(info: Info) -> str:
    """What a database holds (wire/times.py): two replicas that say the same are alike in all that clients see."""
    stored = sorted(meta.parse(info.metadata).items()) if info.metadata else []
    # A removal is forgotten after a while, by each replica when it comes to it.
    items = [(name, entry) for name, entry in stored if entry[0] != ""]
    state = repr((info.put_timestamp, info.delete_timestamp, info.is_deleted, items)).encode("utf-8", "surrogateescape")
    return str(Digest(hashlib.md5(state, usedforsecurity=False).hexdigest()[:16], info.hash))


def digest_headers(request: Request, info: Info | None) -> dict[str, str]:
    """The header that says so, for who asks for it. info: None where there is no database."""
    if not is_true(request.header(WANTS_DIGEST)):
        return {}
    return {DIGEST: str(NO_DATABASE) if info is None else digest_of(info)}


def later_headers(timestamp: Timestamp, info: Info, names: Iterable[str] = ()) -> dict[str, str]:
    """The header that tells of something later than a request (core.headers.LATER), where there is any.

    names: of the metadata that the request sets."""
    stored = meta.parse(info.metadata) if names else {}
    newest = max(info.put_timestamp, info.delete_timestamp, *(stored[name][1] for name in names if name in stored))
    return {LATER: newest} if newest > timestamp.internal else {}
