"""The requests that the proxy sends to a sharded container and its shards. Formats: core/wire/shard_range.py."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import NamedTuple
from urllib.parse import quote, urlencode

from objstore.backend.consistency.in_sync_replicas import InSyncReplicas
from objstore.backend.peers.exchange import BackendExchange, BackendRequest
from objstore.core.errors import BadRequest
from objstore.core.listing import Selection
from objstore.core.object_row import ObjectRow
from objstore.core.wire import shard_range
from objstore.core.wire.consistency.times import WANTS_DIGEST
from objstore.core.wire.container_info import RECORD_TYPE, is_sharded, lists_objects_of
from objstore.core.wire.listing_query import query_of
from objstore.core.wire.request import RESERVED_TOO, of_policy
from objstore.core.wire.shard_range import IN_USE, ShardRange
from objstore.core.wire.shard_routes import Span
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.proxy.server.listings import LISTING_BYTES_AT_MOST, fetch, listing_headers
from objstore.proxy.server.read.primary_calls import PrimaryCalls
from objstore.proxy.server.services import RingLocation, Services, uses_replication
from objstore.proxy.server.shards.page import ShardedPage
from objstore.proxy.server.write.update_targets import Headers
from objstore.storage.db.replication.wire_rows import object_row_of

_IN_USE = ",".join(state.name.lower() for state in sorted(IN_USE))


class ShardUnavailable(Exception):
    """A root or a shard could not be read. A listing without it would be incomplete, so the client gets 503."""

    def __init__(self, path: str, problem: object) -> None:
        super().__init__(f"database={path!r} problem={str(problem)!r}")


class ShardListing(NamedTuple):
    """The JSON listing of one database. If is_sharded, the container has shards with further items."""

    body: bytes
    is_sharded: bool


class ShardRows(NamedTuple):
    """The first rows and tombstones of each replica that responded. is_sharded is as in ShardListing."""

    pages: list[list[ObjectRow]]
    is_sharded: bool


@dataclass(frozen=True, slots=True)
class ShardReads:
    """The reads on behalf of one client request. All methods raise ShardUnavailable.

    root: The root as account/container, which is also the form of every `path`.
    policy_index: The storage policy of the root.
    """

    services: Services
    request: Request
    root: str
    policy_index: int

    def ranges(self, path: str, selection: Selection | None = None) -> list[ShardRange]:
        """Returns the ranges of a container that may hold current rows, limited to the markers of a selection."""
        query = {"states": _IN_USE}
        if selection is not None:
            query |= query_of(selection)
        response = self._get(path, query, [shard_range.OF_RANGES])
        try:
            ranges = shard_range.decode(_body(response))
        except BadRequest as error:
            raise ShardUnavailable(path, error.reason) from None
        for item in ranges:
            if not shard_range.may_hold_rows(item.name, self.root):
                raise ShardUnavailable(path, f"{item.name} cannot be one of its shards")
        return ranges

    def head_of_root(self) -> Response:
        """Returns the root's response to a HEAD, which may be 404."""
        place = self._place(self.root)
        backend = BackendRequest("HEAD", place.path, listing_headers(self.services, self.request, []))
        response = fetch(self.services, self.request, place, backend)
        if not is_success(response.status) and response.status != HTTPStatus.NOT_FOUND:
            raise ShardUnavailable(self.root, f"status {response.status}")
        return response

    def listing(self, path: str, selection: Selection) -> ShardListing:
        """Returns the listing of one database. It has rows and tombstones if the client's request wants them."""
        response = self._get(path, query_of(selection), self._headers(selection))
        if shard_range.wants_rows(self.request.header):
            if response.headers.get(RECORD_TYPE) != shard_range.ROWS:
                raise ShardUnavailable(path, "the server does not list tombstones")
        elif not lists_objects_of(response.headers, self.policy_index):
            raise ShardUnavailable(path, f"the listing is not of storage policy {self.policy_index}")
        return ShardListing(_body(response), is_sharded(response.headers))

    def add_to(self, page: ShardedPage, span: Span, body: bytes) -> int:
        """Works like ShardedPage.add_listing()."""
        try:
            return page.add_listing(span, body)
        except ValueError as error:
            raise ShardUnavailable(span.name, error) from None

    def rows(self, path: str, selection: Selection) -> ShardRows:
        """Returns rows and tombstones, from a majority of the replicas if consistency is strong and from one otherwise.

        Replicas do not exchange rows while sharding, so no single replica is known to have them all.
        """
        place = self._place(path)
        headers = [*self._headers(selection), shard_range.WANTS_ROWS, (WANTS_DIGEST, "yes")]
        backend = self._backend(place, query_of(selection), headers)
        calls = self.services.primary_calls(place, backend, uses_replication(self.request.environ))
        try:
            return self._collect(path, place, calls)
        finally:
            calls.close()

    def _collect(self, path: str, place: RingLocation, calls: PrimaryCalls) -> ShardRows:
        pages: list[list[ObjectRow]] = []
        in_sync, response_count = InSyncReplicas(calls.seats), 0
        has_shards = False
        calls.send_all(calls.request)
        while calls.active:
            for exchange in filter(calls.check_response, calls.wait()):
                assert exchange.head is not None
                status, headers = exchange.head.status, exchange.head.headers
                if headers.get(RECORD_TYPE) == shard_range.ROWS:
                    if (page := self._rows_in(exchange, place)) is None:
                        continue
                    pages.append(page)
                    has_shards = has_shards or is_sharded(headers)
                else:
                    calls.let_go(exchange)
                    if status != HTTPStatus.NOT_FOUND:
                        continue
                response_count += 1
                in_sync.record(exchange.node, headers)
            has_quorum = len(in_sync.slots) >= calls.seats.majority or response_count == len(calls.nodes)
            if pages and (has_quorum or not place.settings.is_strong):
                return ShardRows(pages, has_shards)
        raise ShardUnavailable(path, f"{len(pages)} of {len(calls.nodes)} replicas returned their rows")

    def _rows_in(self, exchange: BackendExchange, place: RingLocation) -> list[ObjectRow] | None:
        """Returns the rows in a response, or None if the body is truncated or malformed."""
        body = exchange.read_body(place.settings.node_timeout, LISTING_BYTES_AT_MOST)
        try:
            return None if body is None else [object_row_of(item, self.policy_index) for item in json.loads(body)]
        except BadRequest, ValueError, TypeError:
            return None

    def _get(self, path: str, query: Mapping[str, str], headers: Headers) -> Response:
        place = self._place(path)
        response = fetch(self.services, self.request, place, self._backend(place, query, headers))
        if not is_success(response.status):
            raise ShardUnavailable(path, f"status {response.status}")
        return response

    def _backend(self, place: RingLocation, query: Mapping[str, str], headers: Headers) -> BackendRequest:
        target = f"{place.path}?{urlencode({**query, 'format': 'json'}, quote_via=quote)}"
        return BackendRequest("GET", target, listing_headers(self.services, self.request, headers))

    def _place(self, path: str) -> RingLocation:
        return self.services.container_place(*path.split("/"))

    def _headers(self, selection: Selection) -> Headers:
        return [of_policy(self.policy_index), *([RESERVED_TOO] if selection.allow_reserved else [])]


def _body(response: Response) -> bytes:
    assert isinstance(response.body, bytes), "fetch() reads the whole body"
    return response.body
