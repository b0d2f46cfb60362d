"""ContainerWrites: a change of a container, sent to all its servers. What proxies keep of it ends with that."""

from __future__ import annotations

from contextlib import ExitStack

from objstore.core.headers import title
from objstore.core.names import quoted
from objstore.core.timestamp import Timestamp
from objstore.http.request import Request
from objstore.http.status import HTTPStatus
from objstore.peers.exchange import BackendRequest
from objstore.proxy.database_dates import Date, date_of
from objstore.proxy.headers import trace_headers
from objstore.proxy.info import Infos
from objstore.proxy.listed import is_majority, takers
from objstore.proxy.services import Services, uses_replication
from objstore.proxy.targets import Headers, Servers, deal, same_for_all, target_headers
from objstore.proxy.write import Write
from objstore.wire.container_change import FINAL
from objstore.wire.update_targets import ACCOUNT, targets_of


class ContainerWrites:
    """One per worker."""

    def __init__(self, services: Services, infos: Infos) -> None:
        self._services = services
        self._infos = infos

    def date(self, request: Request, account: str, container: str) -> Date | None:
        """Of the change that a request asks for; None where it could not be acknowledged. Raises BadRequest."""
        return date_of(self._services, request, self._services.container_place(account, container))

    def send(
        self,
        request: Request,
        method: str,
        account: str,
        container: str,
        headers: Headers,
        date: Date | None = None,
    ) -> Write:
        """On behalf of a request. It counts for everybody when this returns. date: none for a note of our own."""
        services, environ = self._services, request.environ
        place = services.container_place(account, container)
        replicated = uses_replication(environ)
        owner = services.account_place(account)
        tells_account = method != "POST"
        date = date or Date(services.clock.now())
        own = [*headers, *([FINAL] if date.is_final else []), *services.holder_headers, *trace_headers(environ)]

        def write(stamp: Timestamp) -> Write:
            common = [("Host", "localhost"), ("X-Timestamp", stamp.internal), *own, ("Content-Length", "0")]

            def telling(servers: Servers) -> list[BackendRequest]:
                update_headers = [
                    target_headers(ACCOUNT, owner.partition, nodes, use_replication=replicated)
                    for nodes in deal(owner.members, servers)
                ]
                return [BackendRequest(method, place.path, [*common, *each]) for each in update_headers]

            plan = telling if tells_account else same_for_all(BackendRequest(method, place.path, common))
            return services.write(place, plan, use_replication=replicated)

        with ExitStack() as changing:
            changing.enter_context(self._infos.changing(account, container))
            if tells_account and services.settings.max_containers_per_account:
                # Its count of containers matters only where there is a limit to it.
                changing.enter_context(self._infos.changing(account))
            written = date.written(request, services.clock, write)
        self._infos.await_leases(written)
        return written

    def is_listed(self, request: Request, account: str, container: str, write: Write) -> bool:
        """Whether every later listing of the account has a PUT with a final date. As a rule its servers see to that."""
        taken = takers(ACCOUNT, write.replicas.requests, write.replies)
        is_taken = is_majority(self._services, self._services.account_place(account), taken)
        return is_taken or self.bring_row(request, account, container)

    def bring_row(self, request: Request, account: str, container: str) -> bool:
        """Tell the account how the container is now; whether a majority of its servers has heard."""
        services, environ = self._services, request.environ
        status, row = self._infos.container_row(environ, account, container)
        if row is None:
            return status == HTTPStatus.NOT_FOUND
        owner = services.account_place(account)
        headers = [("Host", "localhost"), *((title(name), value) for name, value in row.headers().items())]
        headers += [*trace_headers(environ), ("Content-Length", "0")]
        report = BackendRequest("PUT", owner.path + quoted(f"/{container}"), headers)
        stored = services.write(owner, same_for_all(report), use_replication=uses_replication(environ)).stored
        primaries = [node for node in stored.values() if node.index is not None]
        return is_majority(services, owner, targets_of(primaries, owner.partition))
