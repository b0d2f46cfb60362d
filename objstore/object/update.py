"""Sending rows to container servers: after a PUT, POST or DELETE is durable here, before it is answered.

A request names the container replicas that this server is to send the row to (wire/update_targets.py). If any of them
does not take it in time, the row is kept in async_pending, durably, and the updater daemon carries it to all of them.
So no acknowledged change is ever missing from a listing for good. See doc/formats/objects.md.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextlib import AbstractContextManager
from functools import lru_cache
from types import MappingProxyType
from typing import NamedTuple, Protocol

from objstore.core.errors import BadRequest
from objstore.core.hashing import HashSecrets
from objstore.core.names import BackendPath, quoted, text_of
from objstore.http.request import Request
from objstore.object.delivery import ContainerReplica
from objstore.runtime.device_threads import DeviceThreads
from objstore.runtime.green import spawn
from objstore.storage.engine import Engine
from objstore.storage.pending import DeferredUpdate
from objstore.wire import update_targets
from objstore.wire.container_update import UNSHARDED, Cause, ContainerUpdate
from objstore.wire.header_values import Header
from objstore.wire.update_targets import SHARDING_STATE, Target


class Delivery(Protocol):
    def announced(self, targets: Iterable[ContainerReplica]) -> AbstractContextManager[None]:
        """While a row for these is made; it is handed in right after."""

    def deliver(self, target: ContainerReplica, row: ContainerUpdate, *, alone: bool = False) -> bool:
        """Whether the peer took the row in time."""


class Replicas(NamedTuple):
    """Where a row must go. is_broken: the request named replicas in a way that makes no sense; the updater knows the
    real ones. container_path: account/container of a shard, None for the container itself."""

    targets: tuple[ContainerReplica, ...]
    is_broken: bool = False
    db_state: str | None = None
    container_path: str | None = None

    @property
    def goes_alone(self) -> bool:
        """A sharded container's rows: UPDATE has no redirects."""
        return self.container_path is not None or (self.db_state or "") not in UNSHARDED


class Report(NamedTuple):
    """A row, and who must have it."""

    row: ContainerUpdate
    replicas: Replicas


NOBODY = Replicas(())
NO_FOOTERS: Mapping[str, str] = MappingProxyType({})
MoreHeaders = Mapping[str, str]
"""What an answer says beside how the write went."""
NO_MORE_HEADERS: MoreHeaders = NO_FOOTERS


class ContainerUpdates:
    """Sends rows, and keeps those that could not be sent."""

    def __init__(self, delivery: Delivery, engine: Engine, threads: DeviceThreads, secrets: HashSecrets) -> None:
        self._delivery = delivery
        self._engine = engine
        self._threads = threads
        self._secrets = secrets

    def announced(self, replicas: Replicas) -> AbstractContextManager[None]:
        """with updates.announced(replicas): make the change; then send() its row at once. Rows that
        are made at the same time travel together."""
        return self._delivery.announced(() if replicas.goes_alone else replicas.targets)

    def send(self, device: str, policy_index: int, reports: Sequence[Report], *, is_again: bool = False) -> MoreHeaders:
        """Return once every replica has its row or the updater will see to it; all are sent at the same time. The last
        one is the container's, of which the answer tells: the headers for that. is_again: they shall say it in any
        case. Raises InsufficientStorage when a row can be neither sent nor kept."""
        if len(reports) == 1 and len(reports[0].replicas.targets) == 1:
            return self._send_one(device, policy_index, reports[0], is_again)
        ways = [(at, target) for at, report in enumerate(reports) for target in report.replicas.targets]
        others = [spawn(self._deliver, reports[at], target) for at, target in ways[1:]]
        was_taken = [self._deliver(reports[at], target) for at, target in ways[:1]]
        was_taken += [bool(task.join()) for task in others]
        unacknowledged = {at for (at, _), is_taken in zip(ways, was_taken, strict=True) if not is_taken}
        for at, (row, replicas) in enumerate(reports):
            if at in unacknowledged or replicas.is_broken:
                self.keep(device, policy_index, row, replicas)
        taken = [is_taken for (at, _), is_taken in zip(ways, was_taken, strict=True) if at == len(reports) - 1]
        return update_targets.listed(taken) if taken and (is_again or not all(taken)) else NO_MORE_HEADERS

    def _send_one(self, device: str, policy_index: int, report: Report, is_again: bool) -> MoreHeaders:
        """As a rule there is one row, for one replica."""
        row, replicas = report
        is_taken = self._deliver(report, replicas.targets[0])
        if not is_taken or replicas.is_broken:
            self.keep(device, policy_index, row, replicas)
        return update_targets.listed([is_taken]) if is_again or not is_taken else NO_MORE_HEADERS

    def _deliver(self, report: Report, target: ContainerReplica) -> bool:
        return self._delivery.deliver(target, report.row, alone=report.replicas.goes_alone)

    def keep(self, device: str, policy_index: int, row: ContainerUpdate, replicas: Replicas = NOBODY) -> None:
        """Leave a row to the updater. Raises InsufficientStorage."""
        update = DeferredUpdate(
            row.op, row.account, row.container, row.obj, row.headers(), replicas.db_state, replicas.container_path
        )
        digest = self._secrets.hash_path(row.account, row.container, row.obj)
        self._threads.run(device, self._engine.defer, device, policy_index, digest, row.changed_at, update)


def cause_of(request: Request) -> Cause:
    """Of the rows that this request makes."""
    referer = f"{request.method} http://{request.header('host') or ''}{quoted(text_of(request.path))}"
    return Cause(request.header("x-trans-id") or "-", referer)


def container_replicas(request: Request, path: BackendPath, footers: Mapping[str, str] = NO_FOOTERS) -> Replicas:
    """Those that the request names, and the footers; no targets when there are none."""
    shard = update_targets.shard_path(request.header)
    found = _located(update_targets.CONTAINER, request, shard or f"{path.account}/{path.container}", footers)
    return Replicas(*found, request.header(SHARDING_STATE), shard)


def queue_replicas(request: Request, account: str, container: str, footers: Mapping[str, str] = NO_FOOTERS) -> Replicas:
    """As container_replicas(), of the container of the queue of objects that expire."""
    return Replicas(*_located(update_targets.QUEUE, request, f"{account}/{container}", footers))


def _located(
    kind: str, request: Request, database: str, footers: Mapping[str, str]
) -> tuple[tuple[ContainerReplica, ...], bool]:
    """The replicas named, and whether some of them make no sense. database: account/container."""
    sources: list[tuple[str, Header]] = [(kind, request.header)]
    if footers:
        sources.append((update_targets.FOOTERS[kind], footers.get))
    targets: tuple[Target, ...] = ()
    is_broken = False
    for name, header in sources:
        try:
            targets += update_targets.decode(name, header)
        except BadRequest:
            is_broken = True
    return _of_database(targets, database), is_broken


@lru_cache(maxsize=1024)
def _of_database(targets: tuple[Target, ...], database: str) -> tuple[ContainerReplica, ...]:
    """The requests of one container name the same again and again."""
    return tuple(
        [
            ContainerReplica(target.host, target.port, f"/{target.device}/{target.partition}/{database}")
            for target in dict.fromkeys(targets)
        ]
    )
