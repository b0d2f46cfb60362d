"""Sends container updates after a PUT, POST or DELETE is durable on this server, and before the response.

The request names the container replicas that this server must update (core/wire/update_targets.py). If any of them does
not accept the row in time, the row is stored durably in async_pending, and the object updater later sends it to all
replicas. An acknowledged change is therefore never permanently missing from a listing. See doc/formats/objects.md.
"""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import AbstractContextManager
from functools import lru_cache
from typing import NamedTuple, Protocol

from objstore.core.errors import BadRequest
from objstore.core.hashing import HashSecrets
from objstore.core.names import BackendPath, quoted, text_of
from objstore.core.wire import update_targets
from objstore.core.wire.container_update import ContainerUpdate, OriginatingRequest
from objstore.core.wire.request import USES_RESERVE
from objstore.core.wire.update_targets import SHARDING_STATE, UpdateTarget
from objstore.http.wsgi.request import Request
from objstore.object.updates.delivery import ContainerReplica
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.green import spawn
from objstore.storage.outbox.pending import DeferredUpdate
from objstore.storage.outbox.store import Outbox


class UpdateDelivery(Protocol):
    def announced(self, targets: Iterable[ContainerReplica]) -> AbstractContextManager[None]:
        """Returns a context manager that announces a row for these targets. The row must be delivered right after the
        block."""

    def deliver(self, target: ContainerReplica, row: ContainerUpdate) -> bool:
        """Sends a row, and returns whether the peer accepted it in time."""


class UpdateDestinations(NamedTuple):
    """The destinations of a row.

    is_broken: Whether the request's list of targets was invalid. The updater then finds the real ones in the ring.
    container_path: The account/container of a shard, or None for the container itself.
    """

    targets: tuple[ContainerReplica, ...]
    is_broken: bool = False
    db_state: str | None = None
    container_path: str | None = None


class RowUpdate(NamedTuple):
    """A row and its destinations."""

    row: ContainerUpdate
    replicas: UpdateDestinations


NO_DESTINATIONS = UpdateDestinations(())
MoreHeaders = Mapping[str, str]
"""The headers that a response carries in addition to the result of the write."""
NO_MORE_HEADERS: MoreHeaders = frozendict()


class ContainerUpdates:
    """Sends container updates, and stores those that cannot be sent."""

    def __init__(self, delivery: UpdateDelivery, outbox: Outbox, threads: DeviceThreads, secrets: HashSecrets) -> None:
        self._delivery = delivery
        self._outbox = outbox
        self._threads = threads
        self._secrets = secrets

    def announced(self, replicas: UpdateDestinations) -> AbstractContextManager[None]:
        """Returns a context manager to hold during the commit, so that concurrent rows can be sent in one request.

        The caller must call send() immediately after the block.
        """
        return self._delivery.announced(replicas.targets)

    def send(
        self, device: str, policy_index: int, reports: Sequence[RowUpdate], *, is_again: bool = False
    ) -> MoreHeaders:
        """Sends all rows concurrently. Returns when each has been accepted by its targets or stored for the updater.

        The last row must be the container's. The result holds the response headers that report which targets accepted
        it. They are omitted if all did, unless `is_again` is set.

        Raises InsufficientStorage if a row can be neither sent nor stored.
        """
        if len(reports) == 1 and len(reports[0].replicas.targets) == 1:
            return self._send_one(device, policy_index, reports[0], is_again)
        sends = [(at, target) for at, report in enumerate(reports) for target in report.replicas.targets]
        others = [spawn(self._deliver, reports[at], target) for at, target in sends[1:]]
        was_accepted = [self._deliver(reports[at], target) for at, target in sends[:1]]
        was_accepted += [bool(task.join()) for task in others]
        unacknowledged = {at for (at, _), is_accepted in zip(sends, was_accepted, strict=True) if not is_accepted}
        for at, (row, replicas) in enumerate(reports):
            if at in unacknowledged or replicas.is_broken:
                self.keep(device, policy_index, row, replicas)
        accepted = [
            is_accepted for (at, _), is_accepted in zip(sends, was_accepted, strict=True) if at == len(reports) - 1
        ]
        return update_targets.listed(accepted) if accepted and (is_again or not all(accepted)) else NO_MORE_HEADERS

    def _send_one(self, device: str, policy_index: int, report: RowUpdate, is_again: bool) -> MoreHeaders:
        """Handles the common case of one row for one replica."""
        row, replicas = report
        is_accepted = self._deliver(report, replicas.targets[0])
        if not is_accepted or replicas.is_broken:
            self.keep(device, policy_index, row, replicas)
        return update_targets.listed([is_accepted]) if is_again or not is_accepted else NO_MORE_HEADERS

    def _deliver(self, report: RowUpdate, target: ContainerReplica) -> bool:
        return self._delivery.deliver(target, report.row)

    def keep(
        self, device: str, policy_index: int, row: ContainerUpdate, replicas: UpdateDestinations = NO_DESTINATIONS
    ) -> None:
        """Stores a row for the updater. Raises InsufficientStorage."""
        update = DeferredUpdate(
            row.op, row.account, row.container, row.obj, row.headers(), replicas.db_state, replicas.container_path
        )
        digest = self._secrets.hash_path(row.account, row.container, row.obj)
        self._threads.run(device, self._outbox.defer, device, policy_index, digest, row.changed_at, update)


def cause_of(request: Request) -> OriginatingRequest:
    """Returns the description of this request that its rows carry."""
    referer = f"{request.method} http://{request.header('host') or ''}{quoted(text_of(request.path))}"
    return OriginatingRequest(request.header("x-trans-id") or "-", referer, request.header(USES_RESERVE) is not None)


def container_replicas(request: Request, path: BackendPath) -> UpdateDestinations:
    """Returns the container replicas that the request's headers name. There may be none."""
    shard = update_targets.shard_path(request.header)
    database = shard or f"{path.account}/{path.container}"
    targets, is_broken = _located(update_targets.CONTAINER, request, database)
    if request.header(update_targets.ROW_TIMEOUT) is not None:
        timeout_s = update_targets.row_timeout_s(request.header)
        targets = tuple(target._replace(timeout_s=timeout_s) for target in targets)
    return UpdateDestinations(targets, is_broken, request.header(SHARDING_STATE), shard)


def queue_replicas(request: Request, account: str, container: str) -> UpdateDestinations:
    """Like container_replicas(), for a container of the expiry queue."""
    return UpdateDestinations(*_located(update_targets.QUEUE, request, f"{account}/{container}"))


def _located(kind: str, request: Request, database: str) -> tuple[tuple[ContainerReplica, ...], bool]:
    """Returns the named replicas, and whether the headers were invalid. `database` is account/container."""
    try:
        return _of_database(update_targets.decode(kind, request.header), database), False
    except BadRequest:
        return (), True


@lru_cache(maxsize=1024)
def _of_database(targets: tuple[UpdateTarget, ...], database: str) -> tuple[ContainerReplica, ...]:
    """Converts targets to replicas. The result is cached, because the requests of one container name the same
    targets."""
    return tuple(
        [
            ContainerReplica(target.host, target.port, f"/{target.device}/{target.partition}/{database}")
            for target in dict.fromkeys(targets)
        ]
    )
