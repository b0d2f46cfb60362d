"""GET and HEAD of accounts and containers.

The proxy always requests JSON and passes the bytes through unchanged. The listing_formats filter converts them to the
format that the client requested.
"""

import json
from collections.abc import Mapping
from contextlib import closing
from urllib.parse import parse_qsl, quote, urlencode

from objstore.backend.peers.exchange import BackendRequest
from objstore.core.errors import BadRequest
from objstore.core.http.headers import is_true
from objstore.core.listing import Selection
from objstore.core.object_row import ObjectRow
from objstore.core.wire.consistency.times import WANTS_DIGEST
from objstore.core.wire.container_info import RECORD_TYPE, SHARD_GENERATION, is_sharded
from objstore.core.wire.listing_query import query_of, selection_in
from objstore.core.wire.seals import SEAL, number_in
from objstore.core.wire.shard_range import WANTS_ROWS
from objstore.http.client.errors import PeerError
from objstore.http.protocol.head import ResponseHead
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import JSON, Response, page
from objstore.proxy.server.headers import backend_flags, client_headers, trace_headers
from objstore.proxy.server.read.database_quorum import DatabaseQuorumRead
from objstore.proxy.server.read.majority_listing import HasEntries, Undecided, majority_page, majority_rows
from objstore.proxy.server.read.primary_calls import PrimaryCalls
from objstore.proxy.server.responses import failure
from objstore.proxy.server.services import RingLocation, Services, uses_replication
from objstore.proxy.server.shards.merged_rows import MergeStalled, merged_page

LISTING_BYTES_AT_MOST = 256 << 20
_READ_RETRIES = 3
Headers = list[tuple[str, str]]


def listing(
    services: Services,
    request: Request,
    place: RingLocation,
    limit: int,
    extra_headers: Headers | None = None,
    extra_query: str = "",
) -> Response:
    """Returns a replica's response with its whole body, or 412 if the client's limit exceeds `limit`.

    If a replica fails in mid-body, another one is tried. Raises BadQuery.

    limit: The most rows of a page, which bounds the size of the body.
    extra_headers, extra_query: Additions to the client's own headers and query.
    """
    try:
        query = _query(request, limit)
    except _OverLimit:
        return page(HTTPStatus.PRECONDITION_FAILED, f"Maximum limit is {limit}")
    headers = listing_headers(services, request, extra_headers or [])
    return fetch(services, request, place, BackendRequest(request.method, place.path + query + extra_query, headers))


def listing_headers(services: Services, request: Request, extra_headers: Headers) -> Headers:
    """Returns the headers of a GET or HEAD on behalf of `request`. extra_headers replace its flags of the same name."""
    environ = request.environ
    return [
        ("Host", environ.get("HTTP_HOST", "localhost")),
        ("X-Timestamp", services.clock.now().internal),
        *dict([*backend_flags(environ), *extra_headers]).items(),
        *trace_headers(environ),
    ]


def fetch(services: Services, request: Request, place: RingLocation, backend: BackendRequest) -> Response:
    """Sends a GET or HEAD of a database on behalf of `request`, and returns the response with its whole body."""
    if backend.method == "GET" and (seal := number_in(request.header(SEAL))):
        return _fetch_sealed(services, request, place, backend, seal)
    return _fetch_by_quorum(services, request, place, backend)


def _fetch_sealed(
    services: Services, request: Request, place: RingLocation, backend: BackendRequest, seal: int
) -> Response:
    """Returns the page of any one replica that has a seal, and therefore knows the rows of that snapshot.

    If all members respond without it, their rows are all that survives.
    """
    unsealed_count = 0
    with closing(services.primary_calls(place, backend, uses_replication(request.environ))) as calls:
        while calls.active or calls.send_next(backend):
            for exchange in filter(calls.check_response, calls.wait()):
                assert exchange.head is not None
                if exchange.request is calls.how_new:
                    calls.let_go(exchange)
                    calls.send(exchange.node, backend)
                elif number_in(exchange.head.headers.get(SEAL)) < seal:
                    calls.let_go(exchange)
                    unsealed_count += 1
                elif (body := exchange.read_body(place.settings.node_timeout, LISTING_BYTES_AT_MOST)) is not None:
                    return _page("GET", exchange.head, body)
    response = _fetch_by_quorum(services, request, place, backend)
    if unsealed_count == len(calls.nodes) or not is_success(response.status) or is_sharded(response.headers):
        return response
    return failure(HTTPStatus.SERVICE_UNAVAILABLE)


def _fetch_by_quorum(services: Services, request: Request, place: RingLocation, backend: BackendRequest) -> Response:
    environ = request.environ
    answers_required = len(place.primaries) if is_true(request.header("x-newest")) else 1
    for _ in range(_READ_RETRIES):
        read = services.read_database(
            place, backend, with_rows=True, answers_required=answers_required, use_replication=uses_replication(environ)
        )
        if isinstance(read, DatabaseQuorumRead) and read.is_unrepaired:
            return _fetch_unrepaired(services, request, place, backend)
        if read.winner is None:
            if read.is_damaged:
                services.note_damage(place)
            status = read.status
            kept = {name: value for name, value in read.heads.get(status, {}).items() if name.startswith("x-")}
            return failure(status, kept)
        try:
            body = read.winner.connection.read_all(LISTING_BYTES_AT_MOST, place.settings.node_timeout)
        except PeerError as error:
            read.winner.fail(error)
            services.faults.failed(read.winner.node, error)
            continue
        read.winner.connection.release()
        assert read.winner.head is not None
        return _page(backend.method, read.winner.head, body)
    return failure(HTTPStatus.SERVICE_UNAVAILABLE)


def _fetch_unrepaired(services: Services, request: Request, place: RingLocation, backend: BackendRequest) -> Response:
    """Works like fetch() for replicas whose rows differ. The totals in the headers are those of one replica."""
    use_replication = uses_replication(request.environ)
    read = services.read_database(place, backend._replace(method="HEAD"), use_replication=use_replication)
    if read.winner is None:
        return failure(read.status)
    head = read.winner.head
    assert head is not None
    read.winner.discard()
    # The rows of a root that objstore has retired do not count.
    is_retired = is_sharded(head.headers) and SHARD_GENERATION in head.headers
    if backend.method == "HEAD" or not is_success(head.status) or is_retired:
        return _page(backend.method, head, b"")
    if is_sharded(head.headers) or any(name.lower() == RECORD_TYPE for name, _ in backend.headers):
        return failure(HTTPStatus.SERVICE_UNAVAILABLE)
    path, _, text = backend.path.partition("?")
    query, limits = dict(parse_qsl(text, keep_blank_values=True)), services.cluster.limits
    limit = min(limits.account_listing_limit, limits.container_listing_limit)
    if (requested := query.get("limit", "")).isascii() and requested.isdigit():
        limit = int(requested[:20])

    def calls_for(parameters: Mapping[str, str], *more: tuple[str, str]) -> PrimaryCalls:
        target = f"{path}?{urlencode(parameters, quote_via=quote)}"
        headers = [*backend.headers, (WANTS_DIGEST, "yes"), *more]
        return services.primary_calls(place, BackendRequest("GET", target, headers), use_replication)

    def calls_after(marker: str) -> PrimaryCalls:
        return calls_for(query | {"marker": marker, "limit": str(limit)})

    def read_rows(selection: Selection) -> list[list[ObjectRow]]:
        return majority_rows(calls_for(query_of(selection), WANTS_ROWS), timeout_s, LISTING_BYTES_AT_MOST)

    timeout_s, reverse = place.settings.node_timeout, is_true(query.get("reverse"))
    try:
        try:
            marker = query.get("marker", "")
            body = json.dumps(
                majority_page(calls_after, marker, limit, timeout_s, LISTING_BYTES_AT_MOST, reverse)
            ).encode()
        except HasEntries:
            body = merged_page(selection_in(query, limit), limits.container_listing_limit, read_rows)
    except Undecided, MergeStalled:
        return failure(HTTPStatus.SERVICE_UNAVAILABLE)
    response = _page("GET", head, body)
    response.status = HTTPStatus.OK
    return response


def _page(method: str, head: ResponseHead, body: bytes) -> Response:
    """Converts a server's response for the client. A HEAD keeps the server's Content-Length."""
    headers = client_headers(head.headers)
    headers["accept-ranges"] = "bytes"
    if method == "GET":
        headers["content-length"] = str(len(body))
    if is_success(head.status):
        headers["content-type"] = JSON
    return Response(head.status, headers, body)


class BadQuery(BadRequest):
    """A parameter is not UTF-8."""


class _OverLimit(Exception):
    pass


def _query(request: Request, limit: int) -> str:
    """Returns the client's query with format=json. A non-numeric limit is ignored; one that is too large is an
    error."""
    parameters = dict(request.query)
    requested = parameters.get("limit", "")
    if requested.isascii() and requested.isdigit() and int(requested[:20]) > limit:
        raise _OverLimit
    parameters["format"] = "json"
    try:
        return "?" + "&".join(f"{quote(name.encode())}={quote(value.encode())}" for name, value in parameters.items())
    except UnicodeEncodeError:
        raise BadQuery("Parameters must be valid UTF-8") from None
