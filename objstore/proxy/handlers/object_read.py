"""GET and HEAD of objects. See doc/formats/servers.md."""

from __future__ import annotations

from objstore.authz.check import denial
from objstore.core.http.headers import environ_key, is_true, title
from objstore.core.names import ClientPath
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import RESOLVES_IN_DOUBT
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import HTML, Response
from objstore.peers.exchange import BackendRequest
from objstore.proxy.consistency.in_doubt_writes import InDoubtResolver
from objstore.proxy.headers import client_headers, object_headers, trace_headers
from objstore.proxy.info_cache import InfoCache
from objstore.proxy.object_policy import object_policy
from objstore.proxy.policy_types.interface import ObjectReadResult
from objstore.proxy.policy_types.table import reader_of
from objstore.proxy.responses import failure
from objstore.proxy.services import RingLocation, Services, uses_replication
from objstore.wire.object_read import CHANGED, OPEN_EXPIRED
from objstore.wire.request import POLICY_INDEX, of_policy

_POLICY_KEY = environ_key(POLICY_INDEX)
_WITH_RANGES = frozenset(
    {
        HTTPStatus.OK,
        HTTPStatus.PARTIAL_CONTENT,
        HTTPStatus.NOT_MODIFIED,
        HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE,
    }
)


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
        policy, own = of_policy(index), object_headers(environ)
        if _POLICY_KEY in environ:
            own = [item for item in own if item[0] != policy[0]]
        headers = [("X-Timestamp", services.clock.now().internal), policy, *own, *trace_headers(environ)]
        if services.settings.allow_open_expired and is_true(environ.get("HTTP_X_OPEN_EXPIRED")):
            headers.append((title(OPEN_EXPIRED), "true"))
        name = f"/{account}/{container}/{obj}"
        subject = str(place.partition), name, place.digest.hex()
        return self._respond(request, place, BackendRequest(request.method, place.path, headers, b"", subject), name)

    def _respond(self, request: Request, place: RingLocation, backend: BackendRequest, name: str) -> Response:
        is_newest = is_true(request.environ.get("HTTP_X_NEWEST"))
        replicated = uses_replication(request.environ)
        resolves = RESOLVES_IN_DOUBT in request.environ
        if (
            resolves
            and InDoubtResolver(self._services, place, backend.headers, use_replication=replicated).run() is None
        ):
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        reader = reader_of(self._services, place, replicated)
        found = reader.read(backend, name, is_newest=is_newest, is_agreed=resolves)
        if found.body is None:
            return _absent(request, found)
        headers = client_headers(found.headers)
        _adapt_for_client(headers, found.status)
        if isinstance(found.body, bytes) and (request.method == "GET" or found.status in _WITH_LENGTH_OF_BODY):
            headers["content-length"] = str(len(found.body))
        return Response(found.status, headers, found.body)


_WITH_LENGTH_OF_BODY = frozenset({HTTPStatus.NOT_MODIFIED, HTTPStatus.PRECONDITION_FAILED})


def _absent(request: Request, read: ObjectReadResult) -> Response:
    """Returns the response when no replica has the object. If-Match then fails (RFC 9110, section 13.1.1)."""
    status = read.status
    if status == HTTPStatus.NOT_FOUND and request.header("if-match") is not None:
        status = HTTPStatus.PRECONDITION_FAILED
    if status == HTTPStatus.PRECONDITION_FAILED:
        return Response(status, {"content-type": HTML})
    timestamp = read.headers.get(CHANGED)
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
