"""Fetches the routes of a container that objstore has sharded (core/wire/shard_routes.py), once for each generation.

A quorum read can return a generation that only one replica of the root has, and a later read the previous one. A write
by the new routes would then be missing from a listing by the old ones. Routes are therefore used only after a quorum
has their generation, if necessary after a read repair.
"""

from collections.abc import Mapping
from contextlib import closing
from functools import partial

from objstore.backend.consistency.quorum import quorum_size
from objstore.backend.peers.exchange import BackendRequest
from objstore.core.errors import BadRequest
from objstore.core.wire import shard_range, shard_routes
from objstore.core.wire.container_info import SHARD_GENERATION
from objstore.core.wire.incomplete import NEEDS_NO_ROWS
from objstore.core.wire.shard_routes import ShardRoutes
from objstore.http.status import is_success
from objstore.http.wsgi.request import Request
from objstore.proxy.server.listings import LISTING_BYTES_AT_MOST, listing_headers
from objstore.proxy.server.services import RingLocation, Services, uses_replication
from objstore.proxy.server.shards.reads import ShardUnavailable
from objstore.ring.model import ReplicaLocation
from objstore.runtime.concurrency.single_flight import FlightAborted

_EVEN_IF_DELETED = ("X-Backend-Override-Deleted", "true")


def routes_of(services: Services, request: Request, root: str, generation: str) -> ShardRoutes:
    """Returns the routes of account/container `root`, at this generation or a later one. Raises ShardUnavailable."""
    try:
        routes = services.shard_routes.get(root, generation, partial(_fetch, services, request, root))
    except (FlightAborted, BadRequest) as error:
        raise ShardUnavailable(root, error) from None
    if routes.generation < generation:
        raise ShardUnavailable(root, f"expected generation {generation}, found {routes.generation!r}")
    return routes


def _fetch(services: Services, request: Request, root: str) -> ShardRoutes:
    place, replicated = services.container_place(*root.split("/")), uses_replication(request.environ)
    headers = listing_headers(services, request, [shard_range.OF_RANGES, _EVEN_IF_DELETED, NEEDS_NO_ROWS])
    backend = BackendRequest("GET", place.path + shard_routes.QUERY, headers)
    read = services.read_database(
        place, backend, answers_required=services.read_quorum(place), use_replication=replicated
    )
    if read.winner is None:
        raise ShardUnavailable(root, f"status {read.status}")
    head, body = read.winner.head, read.winner.read_body(place.settings.node_timeout, LISTING_BYTES_AT_MOST)
    if head is None or body is None or not is_success(head.status):
        raise ShardUnavailable(root, "the response has no shard ranges")
    routes = ShardRoutes.of(root, _generation(head.headers), shard_range.decode(body))
    if place.settings.is_strong and not _is_established(services, place, routes, read.winner.node, replicated):
        raise ShardUnavailable(root, f"too few replicas have generation {routes.generation}")
    return routes


def _is_established(
    services: Services, place: RingLocation, routes: ShardRoutes, holder: ReplicaLocation, replicated: bool
) -> bool:
    """Returns whether every later quorum read finds the generation of the routes, which `holder` has."""
    request, holders = BackendRequest("HEAD", place.path, [("Host", "localhost"), NEEDS_NO_ROWS]), {holder}
    with closing(services.primary_calls(place, request, replicated)) as calls:
        calls.send_all(request)
        while calls.active and not services.is_row_quorum(place, holders):
            for node, head in calls.wait_for_heads():
                if _generation(head.headers) >= routes.generation or calls.try_repair_push(holder, [node.index or 0]):
                    holders.add(node)
    is_half = services.cluster.policies.has_erasure_coding and len(holders) >= quorum_size(len(place.members))
    return is_half or services.is_row_quorum(place, holders)


def _generation(headers: Mapping[str, str]) -> str:
    return headers.get(SHARD_GENERATION, "")
