"""Seals all listed databases of a bucket for its snapshots (backend/peers/seals.py)."""

from collections.abc import Callable
from typing import cast

from objstore.backend.peers.node_client import NodeClient, Timeouts
from objstore.backend.peers.recent_timeouts import RecentTimeouts
from objstore.backend.peers.seals import DatabaseSeals
from objstore.backend.peers.shards import ShardingFailed, ShardPeers
from objstore.http.client.pool import ConnectionPool
from objstore.http.wsgi.request import Request
from objstore.proxy.server.services import Services, uses_replication
from objstore.proxy.server.shards.reads import ShardUnavailable
from objstore.proxy.server.shards.routing import routes_of
from objstore.runtime.concurrency.bounded_map import bounded_map

_RESPONSE_S = 5.0
"""The time for which a replica that hangs delays a snapshot."""
_CONCURRENCY = 16

SealStep = Callable[[DatabaseSeals, str], object]


def for_listed_databases(services: Services, request: Request, root: str, generation: str, step: SealStep) -> bool:
    """Calls step() for each listed database at this generation of the map or a later one. Returns False if any fails.

    The routes may become outdated. The container-sharder passes the seals of a source on before it retires the source.
    """
    calls = NodeClient(
        "objstore snapshots",
        Timeouts(services.settings.conn_timeout, _RESPONSE_S),
        unresponsive=RecentTimeouts(services.clock.monotonic),
        pool=cast(ConnectionPool, services.caller.pool),  # Only tests have another kind.
        use_replication=uses_replication(request.environ),
    )
    seals = DatabaseSeals(ShardPeers(calls, lambda: services.rings.container.current, services.cluster.secrets))

    def problem_of(path: str) -> str:
        try:
            step(seals, path)
        except ShardingFailed as error:
            return str(error)
        return ""

    try:
        paths = [span.name for span in routes_of(services, request, root, generation).listed] if generation else [root]
        problem = next(filter(None, bounded_map(_CONCURRENCY, problem_of, paths)), "")
    except ShardUnavailable as error:
        problem = str(error)
    if problem:
        services.logger.warning("container=%r problem=%r: its rows were not sealed for snapshots", root, problem)
    return not problem
