"""Builds the proxy's BucketReplication from its servers and rings."""

from collections.abc import Callable
from functools import cache, partial
from typing import cast

from objstore.backend.peers.node_client import NodeClient, Timeouts
from objstore.backend.peers.unresponsive import UnresponsiveServers
from objstore.http.client.pool import ConnectionPool
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ, InfoService, WSGIApp
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.replication_targets import ReplicationTargetService
from objstore.proxy.bucket_replication.feed import BucketFeed
from objstore.proxy.bucket_replication.service import BucketReplication
from objstore.proxy.bucket_replication.state import ReplicationState
from objstore.proxy.server.filter_services.system_rows import store_rows
from objstore.proxy.server.services import REPLICATION_FLAG, Services, uses_replication

_RESPONSE_S = 5.0
"""The time for which a replica that hangs delays replication. It is then skipped until it responds again."""


def replication_services(
    services: Services, proxy: WSGIApp, infos: InfoService, targets: ReplicationTargetService
) -> Callable[[Environ], BucketReplication]:
    """Returns the value of BUCKET_REPLICATION. `proxy` is the bare proxy application."""

    @cache
    def on_network(use_replication: bool) -> BucketReplication:
        flag, clock, cluster = str(use_replication).lower(), services.clock, services.cluster
        environ = {REPLICATION_FLAG: flag}
        state = ReplicationState(
            InternalClient(proxy, "objstore replication"),
            {"x-backend-use-replication-network": flag},
            lambda rows: store_rows(services, environ, rows) == HTTPStatus.ACCEPTED,
            clock,
            cluster.limits.container_listing_limit,
        )
        peers = NodeClient(
            "objstore replication",
            Timeouts(_RESPONSE_S, _RESPONSE_S),
            unresponsive=UnresponsiveServers.of(services.identity),
            pool=cast(ConnectionPool, services.caller.pool),  # Only tests have another kind.
            use_replication=use_replication,
        )
        feed = BucketFeed(peers, lambda: services.rings.container.current, cluster.secrets)
        return BucketReplication(state, feed, partial(infos.container, environ), targets)

    return lambda environ: on_network(uses_replication(environ))
