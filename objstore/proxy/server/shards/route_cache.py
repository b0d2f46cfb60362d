"""The routes of the sharded containers that a worker has used. routing.py fetches them."""

from collections.abc import Callable

from objstore.core.wire.shard_routes import ShardRoutes
from objstore.runtime.concurrency.single_flight import SingleFlight

SPANS_MAX = 100_000
"""The most spans of all containers together. A container that has more is cached alone."""


class RouteCache:
    """Keeps the newest routes of each root. They never expire, because a root announces every new generation."""

    def __init__(self, spans_max: int = SPANS_MAX) -> None:
        self._routes: dict[str, ShardRoutes] = {}
        """The least recently used come first."""
        self._free = spans_max
        self._fetches: SingleFlight[ShardRoutes] = SingleFlight()

    def get(self, root: str, generation: str, fetch: Callable[[], ShardRoutes]) -> ShardRoutes:
        """Returns routes of this generation or a later one, unless the root itself reports an earlier one.

        Raises FlightAborted and the errors of fetch().
        """
        routes = self._routes.pop(root, None)
        if routes is not None:
            self._routes[root] = routes
        # The first fetch may be one that began before the generation was published.
        for _ in range(2):
            if routes is None or routes.generation < generation:
                routes = self._fetches.run(root, lambda: self._keep(root, fetch()))
        assert routes is not None
        return routes

    def _keep(self, root: str, routes: ShardRoutes) -> ShardRoutes:
        if root in self._routes:
            self._free += _size(self._routes.pop(root))
        self._free -= _size(routes)
        while self._free < 0 and self._routes:
            self._free += _size(self._routes.pop(next(iter(self._routes))))
        self._routes[root] = routes
        return routes


def _size(routes: ShardRoutes) -> int:
    return len(routes.listed) + len(routes.seconds)
