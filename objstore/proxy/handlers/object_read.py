"""GET and HEAD of objects. See doc/formats/servers.md."""

from __future__ import annotations

from collections.abc import Iterator

from objstore.authz.check import denial
from objstore.core.http.headers import is_true, title
from objstore.core.names import ClientPath
from objstore.http.client.api import PeerError
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import RESOLVES_IN_DOUBT
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import HTML, Response
from objstore.peers.exchange import SMALL_BODY_BYTES, BackendExchange, BackendRequest, wait_for_some
from objstore.proxy.consistency.in_doubt_writes import InDoubtResolver
from objstore.proxy.headers import client_headers, object_headers, trace_headers
from objstore.proxy.info_cache import InfoCache
from objstore.proxy.object_policy import object_policy
from objstore.proxy.read.first_response import FirstResponseRead
from objstore.proxy.read.object_body import Extent, ObjectBody
from objstore.proxy.read.object_quorum import LocalQuorumRead, ObjectQuorumRead
from objstore.proxy.responses import failure
from objstore.proxy.services import RingLocation, Services, uses_replication
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green
from objstore.wire.object_read import CHANGED, OPEN_EXPIRED, WRITTEN
from objstore.wire.request import of_policy

_WITH_RANGES = frozenset(
    {
        HTTPStatus.OK,
        HTTPStatus.PARTIAL_CONTENT,
        HTTPStatus.NOT_MODIFIED,
        HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE,
    }
)
_CONDITIONS = frozenset({"if-match", "if-none-match", "if-modified-since", "if-unmodified-since", "range"})
"""The headers that are dropped when a body is resumed."""
_CONFIRM_TIMEOUT_S = 0.3
"""How long the proxy waits for a server that failed in mid-body to confirm that it still has the object."""
_BROKEN_READS_AT_MOST = 4


class ObjectReads:
    def __init__(self, services: Services, infos: InfoCache) -> None:
        self._services = services
        self._infos = infos

    def read(self, request: Request, path: ClientPath) -> Response:
        account, container, obj = path.account, path.container, path.obj
        assert account is not None and container is not None and obj is not None
        services, environ = self._services, request.environ
        info = self._infos.container(environ, account, container)
        denied = denial(request, info.read_acl, info)
        if denied is not None:
            return denied
        index = object_policy(environ, info)
        if index is None:
            return failure(info.status if info.status == HTTPStatus.NOT_FOUND else HTTPStatus.SERVICE_UNAVAILABLE)
        place = services.object_place(index, account, container, obj)
        headers = [
            ("X-Timestamp", services.clock.now().internal),
            policy := of_policy(index),
            *(item for item in object_headers(environ) if item[0] != policy[0]),
            *trace_headers(environ),
        ]
        if services.settings.allow_open_expired and is_true(environ.get("HTTP_X_OPEN_EXPIRED")):
            headers.append((title(OPEN_EXPIRED), "true"))
        backend = BackendRequest(request.method, place.path, headers)
        return self._respond(request, place, backend, f"/{account}/{container}/{obj}")

    def _respond(self, request: Request, place: RingLocation, backend: BackendRequest, name: str) -> Response:
        is_newest = is_true(request.environ.get("HTTP_X_NEWEST"))
        replicated = uses_replication(request.environ)
        resolves = RESOLVES_IN_DOUBT in request.environ
        if (
            resolves
            and InDoubtResolver(self._services, place, backend.headers, use_replication=replicated).run() is None
        ):
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        for _ in range(_BROKEN_READS_AT_MOST):
            read = self._services.read_object(
                place, backend, is_newest=is_newest, is_agreed=resolves, use_replication=replicated
            )
            winner = read.winner
            if winner is None:
                return _absent(request, read)
            head = winner.head
            assert head is not None
            headers = client_headers(head.headers)
            _adapt_for_client(headers, head.status)
            length = head.length
            if length is not None and length <= SMALL_BODY_BYTES:
                try:
                    body = winner.connection.read_all(length, place.settings.recoverable_node_timeout)
                except PeerError as error:
                    winner.fail(error)
                    self._services.faults.failed(winner.node, error)
                    continue
                winner.connection.release()
                if request.method == "GET" or head.status in _WITH_LENGTH_OF_BODY:
                    headers["content-length"] = str(length)
                return Response(head.status, headers, body)
            if length is None:
                winner.discard()
                return failure(HTTPStatus.SERVICE_UNAVAILABLE)
            resumer = _Resumer(self._services, place, backend, head.headers, replicated)
            extent = Extent.of(head.status, head.headers, length)
            stall_s = place.settings.recoverable_node_timeout
            return Response(head.status, headers, ObjectBody(winner, length, extent, resumer.resume, stall_s, name))
        return failure(HTTPStatus.SERVICE_UNAVAILABLE)


_WITH_LENGTH_OF_BODY = frozenset({HTTPStatus.NOT_MODIFIED, HTTPStatus.PRECONDITION_FAILED})


def _absent(request: Request, read: FirstResponseRead | ObjectQuorumRead | LocalQuorumRead) -> Response:
    """Returns the response when no replica has the object. If-Match then fails (RFC 9110, section 13.1.1)."""
    status = read.status
    if status == HTTPStatus.NOT_FOUND and request.header("if-match") is not None:
        status = HTTPStatus.PRECONDITION_FAILED
    if status == HTTPStatus.PRECONDITION_FAILED:
        return Response(status, {"content-type": HTML})
    timestamp = read.heads.get(status, {}).get(CHANGED)
    return failure(status, {CHANGED: timestamp} if timestamp else None)


def _adapt_for_client(headers: dict[str, str], status: int) -> None:
    """Removes the quotes from the ETag, and adds Accept-Ranges where ranges apply."""
    etag = headers.get("etag")
    if etag is not None and len(etag) > 1 and etag[0] == '"' == etag[-1]:
        headers["etag"] = etag[1:-1]
    if status in _WITH_RANGES:
        headers["accept-ranges"] = "bytes"
    elif status == HTTPStatus.PRECONDITION_FAILED:
        headers["content-type"] = HTML


class _Resumer:
    """Finds another replica with exactly the same data for the rest of a body."""

    def __init__(
        self,
        services: Services,
        place: RingLocation,
        request: BackendRequest,
        headers: dict[str, str],
        replicated: bool,
    ) -> None:
        self._services = services
        self._place = place
        self._request = request
        self._etag = headers.get("etag")
        self._timestamp = headers.get(WRITTEN)
        self._replicated = replicated
        self._broken: set[int] = set()

    def resume(self, broken: BackendExchange, first: int, last: int) -> BackendExchange | None:
        assert broken.failure is not None
        self._services.faults.failed(broken.node, broken.failure)
        if not self._may_resume(broken.node):
            return None
        self._broken.add(broken.node.id)
        headers = [item for item in self._request.headers if item[0].lower() not in _CONDITIONS]
        headers.append(("Range", f"bytes={first}-{last}"))
        request = BackendRequest("GET", self._request.path, headers)
        for node in self._others():
            exchange = self._services.caller.start(node, request, use_replication=self._replicated)
            deadline_s = green.monotonic() + self._place.settings.node_timeout
            if exchange.failure is None and not wait_for_some([exchange], deadline_s):
                exchange.discard()
                continue
            head = exchange.head
            if head is None:
                continue
            if (
                head.status == HTTPStatus.PARTIAL_CONTENT
                and head.headers.get("etag") == self._etag
                and head.headers.get(WRITTEN) == self._timestamp
                and head.headers.get("content-range", "").startswith(f"bytes {first}-{last}/")
            ):
                return exchange
            exchange.discard()
        return None

    def _others(self) -> Iterator[ReplicaLocation]:
        """Yields the replicas in read order, with those that have failed last, because a server may have restarted."""
        nodes = list(self._place.order.reading(self._place.ring, self._place.partition).nodes)
        yield from (node for node in nodes if node.id not in self._broken)
        yield from (node for node in nodes if node.id in self._broken)

    def _may_resume(self, node: ReplicaLocation) -> bool:
        """Returns False if the failed server is up and no longer has this copy, so that its bytes cannot be trusted."""
        headers = [item for item in self._request.headers if item[0].lower() not in _CONDITIONS]
        request = BackendRequest("HEAD", self._request.path, headers)
        exchange = self._services.caller.start(node, request, use_replication=self._replicated)
        if exchange.failure is None and not wait_for_some([exchange], green.monotonic() + _CONFIRM_TIMEOUT_S):
            exchange.discard()
            return True
        head = exchange.head
        if head is None:
            return True
        exchange.discard()
        if head.status == HTTPStatus.NOT_FOUND:
            return False
        if head.status == HTTPStatus.OK:
            return head.headers.get(WRITTEN) == self._timestamp
        return True
