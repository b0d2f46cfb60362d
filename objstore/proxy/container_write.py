"""ContainerWrites: a change of a container, sent to all its servers. What proxies keep of it ends with that."""

from __future__ import annotations

from contextlib import ExitStack

from objstore.core.timestamp import Timestamp
from objstore.http.request import Request
from objstore.peers.exchange import BackendRequest
from objstore.proxy.headers import trace_headers
from objstore.proxy.info import Infos
from objstore.proxy.services import Services, uses_replication
from objstore.proxy.targets import Headers, Servers, deal, same_for_all, target_headers
from objstore.proxy.timestamps import dated, timestamp_of
from objstore.proxy.write import Write
from objstore.wire.update_targets import ACCOUNT


class ContainerWrites:
    """One per worker."""

    def __init__(self, services: Services, infos: Infos) -> None:
        self._services = services
        self._infos = infos

    def send(
        self,
        request: Request,
        method: str,
        account: str,
        container: str,
        headers: Headers,
        *,
        tells_account: bool = True,
        is_dictated: bool = True,
    ) -> Write:
        """On behalf of a request. It counts for everybody when this returns. is_dictated: an internal client may say
        when it was."""
        services, environ = self._services, request.environ
        place = services.container_place(account, container)
        replicated = uses_replication(environ)
        owner = services.account_place(account)

        def write(stamp: Timestamp) -> Write:
            common = [
                ("Host", "localhost"),
                ("X-Timestamp", stamp.internal),
                *headers,
                *services.holder_headers,
                *trace_headers(environ),
                ("Content-Length", "0"),
            ]

            def telling(servers: Servers) -> list[BackendRequest]:
                update_headers = [
                    target_headers(ACCOUNT, owner.partition, nodes, use_replication=replicated)
                    for nodes in deal(owner.primaries, servers)
                ]
                return [BackendRequest(method, place.path, [*common, *each]) for each in update_headers]

            plan = telling if tells_account else same_for_all(BackendRequest(method, place.path, common))
            return services.write(place, plan, use_replication=replicated)

        with ExitStack() as changing:
            changing.enter_context(self._infos.changing(account, container))
            if tells_account and services.settings.max_containers_per_account:
                # Its count of containers matters only where there is a limit to it.
                changing.enter_context(self._infos.changing(account))
            stamp = timestamp_of(request, services.clock) if is_dictated else services.clock.now()
            _, written = dated(request, services.clock, stamp, write)
        self._infos.await_leases(written)
        return written
