"""Chooses the databases that get the row of an object, and decides when they suffice.

A write is acknowledged when its row is on a quorum of the listed database and of the second database, at a generation
whose lease is valid after the rows were stored. The container-sharder copies a source only when all leases on earlier
generations have expired. Either its copy therefore includes the row, or the proxy has seen the destination and has sent
the row there. This also covers a write that began before the container was sharded.

Databases are named as account/container.
"""

from collections.abc import Callable, Iterable

from objstore.core.info import ContainerInfo
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.shards.reads import ShardUnavailable
from objstore.proxy.server.shards.routing import routes_of
from objstore.proxy.server.shards.swift_routing import ShardRouter

_ROUNDS_MAX = 8
"""How often the databases of a name may change during one write."""

Names = tuple[str, str, str]


class WriteRule:
    """There is one instance per worker."""

    def __init__(self, infos: InfoCache) -> None:
        self._infos = infos
        self._swift = ShardRouter(infos.services)

    def planned(self, request: Request, names: Names, info: ContainerInfo) -> tuple[str, ...]:
        """Returns the listed database, and the second one if there is one. Without routes, the root takes the row."""
        found = None
        if info.shard_generation:
            found = self._routed(request, names, info.shard_generation)
        elif info.is_sharded and (shard := self._swift.shard_for(request, *names)) is not None:
            found = (shard,)
        return found or (f"{names[0]}/{names[1]}",)

    def fulfil(
        self, request: Request, names: Names, planned: str, reached: Iterable[str], send: Callable[[str], bool]
    ) -> bool:
        """Sends the row to the databases that lack it, and returns whether every later listing includes it.

        planned: The database that the write has named. It suffices unless objstore has sharded the container.
        reached: The databases in which a quorum has the row.
        send: Sends the row to a database, and returns whether a quorum has it.
        """
        outcomes = dict.fromkeys(reached, True)
        for _ in range(_ROUNDS_MAX):
            required = self._required(request, names, planned)
            untried = [each for each in required or (planned,) if each not in outcomes]
            if not untried:
                return required is not None and all([outcomes[each] for each in required])
            # A database that fails may have been retired, in which case the next round no longer requires it.
            outcomes |= {each: send(each) for each in untried}
        return False

    def _required(self, request: Request, names: Names, planned: str) -> tuple[str, ...] | None:
        """Returns the databases according to a valid lease, or None if they are unknown."""
        info = self._infos.container_leased(request.environ, names[0], names[1])
        if info.shard_generation:
            return self._routed(request, names, info.shard_generation)
        return (planned,) if info.status < HTTPStatus.INTERNAL_SERVER_ERROR else None

    def _routed(self, request: Request, names: Names, generation: str) -> tuple[str, ...] | None:
        services, root = self._infos.services, f"{names[0]}/{names[1]}"
        try:
            return routes_of(services, request, root, generation).databases_for(names[2])
        except ShardUnavailable as error:
            services.logger.warning("container=%r %s: the shard of a row is unknown", root, error)
            return None
