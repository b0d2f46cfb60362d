"""Lists a container, wherever its rows are.

In a container that objstore has sharded, each name has one listed database. The proxy reads the shards of its cached
routes, and then the root. It accepts the page if the root's generation still lists every shard that it has read, and
otherwise reads those that have replaced them. The root comes last because a shard can be retired at any time, and a
replica that has dropped its rows could form a quorum with one that has missed writes.
"""

from contextlib import suppress
from dataclasses import replace
from itertools import islice

from objstore.core.entry_bounds import is_of_bucket
from objstore.core.info import ContainerInfo
from objstore.core.listing import OverLimit, Selection
from objstore.core.names import quoted
from objstore.core.undo import NEXT_MARKER
from objstore.core.wire import container_info, shard_range
from objstore.core.wire.container_info import RECORD_TYPE, SHARD_GENERATION
from objstore.core.wire.request import MAY_END_EARLY, POLICY_INDEX
from objstore.core.wire.shard_routes import ShardRoutes, Span
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.listing import selection_of
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.proxy.server.listings import listing
from objstore.proxy.server.responses import failure
from objstore.proxy.server.services import Services
from objstore.proxy.server.shards.page import ShardedPage
from objstore.proxy.server.shards.reads import ShardReads, ShardUnavailable
from objstore.proxy.server.shards.routing import routes_of
from objstore.proxy.server.shards.swift_listing import SwiftShardedListing
from objstore.runtime.concurrency.bounded_map import bounded_map

_GENERATIONS_MAX = 8
"""The most generations that one listing follows."""
_READ_AHEAD_MAX = 16
"""The most concurrent reads in a run of empty shards. Only a shard itself knows for certain that it is empty."""
_SPARSE_SHARDS_MAX = 100
"""With MAY_END_EARLY, a page ends after this many shards that have had at most one item."""


def container_listing(services: Services, request: Request, root: str, info: ContainerInfo) -> Response:
    """Returns the response to a GET or HEAD of account/container `root`. `info` may be outdated. Raises BadRequest."""
    place, limit = services.container_place(*root.split("/")), services.cluster.limits.container_listing_limit
    # An internal client that names another record type wants the records of this one database.
    if request.method != "GET" or request.header(RECORD_TYPE) not in (None, shard_range.ROWS):
        return listing(services, request, place, limit)
    try:
        for _ in range(_GENERATIONS_MAX):
            if info.shard_generation:
                sharded = ShardedListing(_reads(services, request, root, info), _selection(request, limit))
                if (found := sharded.run(info.shard_generation)) is not None:
                    return _response(*found)
            response = listing(services, request, place, limit)
            if not container_info.is_sharded(response.headers):
                return response
            info = container_info.decode(response.status, response.headers)
            if not info.shard_generation:
                swift = SwiftShardedListing(_reads(services, request, root, info), _selection(request, limit))
                return _response(swift.run(), response)
        raise ShardUnavailable(root, "it is sharded, but its generation lists no shards")
    except OverLimit:
        return listing(services, request, place, limit)  # It refuses the limit as it does for any container.
    except ShardUnavailable as error:
        services.logger.warning("container=%r %s: the sharded container cannot be listed", root, error)
        return failure(HTTPStatus.SERVICE_UNAVAILABLE)


def has_objects(services: Services, request: Request, root: str, info: ContainerInfo) -> bool:
    """Returns whether the shards of a container, which may be deleted, have a live row. Raises ShardUnavailable."""
    reads = ShardReads(services, request, root, info.policy_index)
    first = Selection(limit=1, allow_reserved=True, is_of_versions=True)
    if not info.shard_generation:
        return info.is_sharded and SwiftShardedListing(reads, first).run().item_count > 0
    found = ShardedListing(reads, first).run(info.shard_generation)
    return found is not None and found[0].item_count > 0


class ShardedListing:
    """The listing of one page of a container that objstore has sharded."""

    def __init__(self, reads: ShardReads, selection: Selection) -> None:
        self._reads = reads
        self._selection = selection
        self._bodies: dict[tuple[Span, Selection], bytes] = {}
        """The responses of shards. They remain valid in a later generation that still lists the shard."""

    def run(self, generation: str) -> tuple[ShardedPage, Response] | None:
        """Returns the page and the root's response to a HEAD, or None if the root itself is the listed database.

        Raises ShardUnavailable.
        """
        root, routes = self._reads.root, self._routes(generation)
        for _ in range(_GENERATIONS_MAX):
            if routes is None:
                return None
            page, spans, problem = ShardedPage(self._selection, is_of_bucket=is_of_bucket(root)), list[Span](), None
            try:
                has_ended_early = self._fill(page, routes, spans)
            except ShardUnavailable as error:
                problem = error
            head = self._reads.head_of_root()
            routes = self._routes(head.headers.get(SHARD_GENERATION, ""))
            if routes is not None and all(routes.listed_after(span.lower) == span.name for span in spans):
                if problem is not None:
                    raise problem
                head.headers |= {NEXT_MARKER: quoted(page.position)} if has_ended_early else {}
                return page, head
        raise ShardUnavailable(root, f"its shards have changed {_GENERATIONS_MAX} times during one listing")

    def _routes(self, generation: str) -> ShardRoutes | None:
        reads = self._reads
        routes = routes_of(reads.services, reads.request, reads.root, generation) if generation else None
        return None if routes is None or routes.listed[0].name == reads.root else routes

    def _fill(self, page: ShardedPage, routes: ShardRoutes, used: list[Span]) -> bool:
        """Adds the items to the page and their shards to `used`. Returns True if the page has ended early."""
        may_end_early = self._reads.request.header(MAY_END_EARLY) is not None
        empty_run = sparse_count = 0
        while (span := next(page.next_spans(routes.listed), None)) is not None:
            if may_end_early and sparse_count >= _SPARSE_SHARDS_MAX and page.has_marker:
                return True
            if empty_run > 1 and (span, page.selection_in(span)) not in self._bodies:
                ahead = list(islice(page.next_spans(routes.listed), min(empty_run, _READ_AHEAD_MAX)))
                with suppress(ShardUnavailable):  # The page may be full before it needs that shard.
                    bounded_map(len(ahead), lambda each: self._body(each, page), ahead)
            used.append(span)
            count = self._reads.add_to(page, span, self._body(span, page))
            empty_run, sparse_count = 0 if count else empty_run + 1, sparse_count + (count <= 1)
        return False

    def _body(self, span: Span, page: ShardedPage) -> bytes:
        key = span, page.selection_in(span)
        if key not in self._bodies:
            self._bodies[key] = self._reads.listing(span.name, key[1]).body
        return self._bodies[key]


def _reads(services: Services, request: Request, root: str, info: ContainerInfo) -> ShardReads:
    """An internal client can name another policy than the root's, to list misplaced rows."""
    policy = services.cluster.policies.by_index(request.header(POLICY_INDEX) or str(info.policy_index))
    return ShardReads(services, request, root, info.policy_index if policy is None else policy.index)


def _selection(request: Request, limit: int) -> Selection:
    selection = selection_of(request, limit)
    if shard_range.wants_rows(request.header):
        return replace(selection, delimiter="", path=None, is_of_versions=True)
    return selection


def _response(page: ShardedPage, of_root: Response) -> Response:
    if not is_success(of_root.status):
        return of_root
    body = page.body
    return Response(HTTPStatus.OK, {**of_root.headers, "content-length": str(len(body))}, body)
