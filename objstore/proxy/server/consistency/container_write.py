"""Sends a change of a container to all its replicas, and invalidates the container's cached info."""

from contextlib import AbstractContextManager, nullcontext

from objstore.backend.peers.exchange import BackendRequest
from objstore.core.http.headers import title
from objstore.core.names import quoted
from objstore.core.timestamp import Timestamp
from objstore.core.wire.container_change import FINAL, is_confirmed
from objstore.core.wire.update_targets import ACCOUNT, targets_of
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.proxy.server.consistency.database_timestamps import DatabaseTimestamp, choose_timestamp
from objstore.proxy.server.consistency.row_quorum import is_majority, targets_with_row
from objstore.proxy.server.consistency.second_replica import ensure_second_replica
from objstore.proxy.server.headers import trace_headers
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.services import Services, uses_replication
from objstore.proxy.server.write.replicated_write import ReplicatedWrite
from objstore.proxy.server.write.timestamps import timestamp_after
from objstore.proxy.server.write.update_targets import (
    Headers,
    Servers,
    assign_targets,
    plan_without_targets,
    target_headers,
)


class ContainerWrites:
    """The writer of container changes. There is one instance per worker."""

    def __init__(self, services: Services, infos: InfoCache) -> None:
        self._services = services
        self._infos = infos

    def date(self, request: Request, account: str, container: str) -> DatabaseTimestamp | None:
        """Returns the timestamp for the request's change, or None if no majority responds. Raises BadRequest."""
        return choose_timestamp(self._services, request, self._services.container_place(account, container))

    def send(
        self,
        request: Request,
        method: str,
        account: str,
        container: str,
        headers: Headers,
        date: DatabaseTimestamp | None = None,
    ) -> ReplicatedWrite:
        """Sends a change on behalf of a request. Every proxy sees the change when this returns.

        date: The timestamp of the change; None for the proxy's own bookkeeping.
        """
        services, environ = self._services, request.environ
        place = services.container_place(account, container)
        replicated = uses_replication(environ)
        owner = services.account_place(account)
        date = date or DatabaseTimestamp(timestamp_after(services.clock))
        # A late object can undo a final DELETE until that is confirmed.
        is_decided = not date.is_final or is_confirmed(date.stamp.internal)
        updates_account = method == "PUT" or (method == "DELETE" and is_decided)
        own = [*headers, *([FINAL] if date.is_final else []), *services.lessee_headers, *trace_headers(environ)]

        def write(timestamp: Timestamp) -> ReplicatedWrite:
            common = [("Host", "localhost"), ("X-Timestamp", timestamp.internal), *own, ("Content-Length", "0")]

            def telling(servers: Servers) -> list[BackendRequest]:
                update_headers = [
                    target_headers(ACCOUNT, owner.partition, nodes, use_replication=replicated)
                    for nodes in assign_targets(owner.members, servers)
                ]
                return [BackendRequest(method, place.path, [*common, *each]) for each in update_headers]

            plan = telling if updates_account else plan_without_targets(BackendRequest(method, place.path, common))
            return services.write(place, plan, use_replication=replicated)

        counting = self._changing_count(account) if updates_account else nullcontext()
        with self._infos.changing(account, container), counting:
            written = date.written(request, services.clock, write)
        self._infos.await_leases(written)
        return written

    def is_listed(self, request: Request, account: str, container: str, write: ReplicatedWrite) -> bool:
        """Returns whether every later listing of the account includes a final PUT, or a confirmed DELETE.

        The container servers usually ensure this. Otherwise the proxy sends the row itself.
        """
        taken = targets_with_row(ACCOUNT, write.replicas.requests, write.replies)
        is_taken = is_majority(self._services, self._services.account_place(account), taken)
        return is_taken or self.bring_row(request, account, container)

    def bring_row(self, request: Request, account: str, container: str) -> bool:
        """Sends the container's current state to its account. Returns whether a majority of replicas has stored it."""
        services, environ = self._services, request.environ
        status, row = self._infos.container_row(environ, account, container)
        if row is None:
            return status == HTTPStatus.NOT_FOUND
        owner = services.account_place(account)
        headers = [("Host", "localhost"), *((title(name), value) for name, value in row.headers().items())]
        headers += [*trace_headers(environ), ("Content-Length", "0")]
        report = BackendRequest("PUT", owner.path + quoted(f"/{container}"), headers)
        ensure_second_replica(services, owner, uses_replication(environ))
        with self._changing_count(account):
            write = services.write(owner, plan_without_targets(report), use_replication=uses_replication(environ))
        primaries = [node for node in write.stored.values() if node.index is not None]
        return is_majority(services, owner, targets_of(primaries, owner.partition))

    def _changing_count(self, account: str) -> AbstractContextManager[object]:
        """Invalidates the account's cached number of containers, which matters only if it is limited."""
        return self._infos.changing(account) if self._services.settings.max_containers_per_account else nullcontext()
