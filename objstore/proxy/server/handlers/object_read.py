"""GET and HEAD of objects. See doc/formats/servers.md."""

from collections.abc import Sequence

from objstore.backend.peers.exchange import BackendRequest
from objstore.core.entries import (
    HIDDEN,
    LATEST_MARKER,
    SHARERS,
    SHOWN_HIDDEN,
    SHOWN_SHARERS,
    key_of,
    names_entry,
    stored_name,
)
from objstore.core.errors import RetryNeeded
from objstore.core.http.headers import environ_key, is_true
from objstore.core.imported_ids import imported_header
from objstore.core.info import ADMITTED, ContainerInfo
from objstore.core.names import ClientPath
from objstore.core.stubs import STUB
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import VERSION_ID
from objstore.core.wire.object_read import CHANGED
from objstore.core.wire.request import POLICY_INDEX, of_policy
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import RESOLVES_IN_DOUBT, Environ
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import HTML, Response
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.kept_keys import key_refusal
from objstore.proxy.adapter.store import ObjectStore
from objstore.proxy.authz.check import denial
from objstore.proxy.server.consistency.container_deletion import ContainerDeletions
from objstore.proxy.server.consistency.in_doubt_writes import InDoubtResolver
from objstore.proxy.server.entries.reads import OPENS_EXPIRED, KeyReader, has_expired
from objstore.proxy.server.entries.survey import EntriesUnavailable, name_at
from objstore.proxy.server.handlers.import_gaps import absence_refusal
from objstore.proxy.server.handlers.stub_read import followed
from objstore.proxy.server.headers import client_headers, object_headers, trace_headers
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.majorities import VERSIONS_ARE_NEW
from objstore.proxy.server.moves.forms import Names, for_policy, object_reader, spanned_policies
from objstore.proxy.server.object_policy import names_policy, object_policy
from objstore.proxy.server.policy_types.interface import ObjectReadResult
from objstore.proxy.server.policy_types.table import reader_of
from objstore.proxy.server.responses import failure
from objstore.proxy.server.services import Services, uses_replication
from objstore.proxy.server.write.update_targets import Headers
from objstore.runtime.concurrency import cohorts

_VERSION_ID = VERSION_ID.lower()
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
    def __init__(self, services: Services, infos: InfoCache, deletions: ContainerDeletions, store: ObjectStore) -> None:
        """store: The proxy itself."""
        self._services = services
        self._infos = infos
        self._deletions = deletions
        self._store = store

    def kept_key_refusal(self, request: Request, path: ClientPath, info: ContainerInfo) -> Response | None:
        """Refuses any request for a key that the upgrade has not converted, also that of a daemon."""
        return key_refusal(BoundStore(self._store, request.environ), path, info) if info.has_kept_keys else None

    def read(self, request: Request, path: ClientPath, lost_stub: str = "") -> Response:
        """`lost_stub` is the stub whose body the previous attempt did not find."""
        account, container, obj = path.account, path.container, path.obj
        assert account is not None and container is not None and obj is not None
        services, environ = self._services, request.environ
        info = self._deletions.wait_for_info(request, account, container)
        denied = denial(request, None if names_entry(obj) else info.read_acl, info)
        denied = denied or self.kept_key_refusal(request, path, info)
        if denied is not None:
            return denied
        index = object_policy(environ, info)
        if index is None:
            return failure(info.status if info.status == HTTPStatus.NOT_FOUND else HTTPStatus.SERVICE_UNAVAILABLE)
        policy, own = of_policy(index), object_headers(environ)
        if _POLICY_KEY in environ:
            own = [item for item in own if item[0] != policy[0]]
        began = services.clock.now()
        headers = [("X-Timestamp", began.internal), policy, *own, *trace_headers(environ)]
        if services.settings.allow_open_expired and is_true(environ.get("HTTP_X_OPEN_EXPIRED")):
            headers.append(OPENS_EXPIRED)
        if info.has_versions and not names_policy(environ):
            if index not in services.majority_policies:
                raise RetryNeeded(VERSIONS_ARE_NEW)
            return self._read_entry(request, path, info, headers, began, lost_stub)
        obj = stored_name(obj)
        place, name = services.object_place(index, account, container, obj), f"/{account}/{container}/{obj}"
        subject = str(place.partition), name, place.digest.hex()
        backend = BackendRequest(request.method, place.path, headers, b"", subject)
        names, resolves = (account, container, obj), RESOLVES_IN_DOUBT in environ
        if resolves and not self._resolve(environ, names, spanned_policies(environ, info) or (index,), headers):
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        if info.move is None:
            reader = reader_of(services, place, uses_replication(environ))
        else:
            reader = object_reader(services, environ, info, names, place)
        cohorts.next_stage()
        found = reader.read(backend, name, is_newest=is_true(environ.get("HTTP_X_NEWEST")), is_agreed=resolves)
        return self._response(request, path, info, names, found, lost_stub)

    def _read_entry(
        self,
        request: Request,
        path: ClientPath,
        info: ContainerInfo,
        headers: Headers,
        began: Timestamp,
        lost_stub: str,
    ) -> Response:
        """Reads the current entry of a key, or the entry that the path names. Only the current one can expire."""
        assert path.account is not None and path.container is not None and path.obj is not None
        environ, key, name = request.environ, key_of(path.obj), stored_name(path.obj)
        policies = spanned_policies(environ, info) or (info.policy_index,)
        reader = KeyReader(self._services, environ, (path.account, path.container, key), policies)
        now = None if OPENS_EXPIRED in headers else began
        is_newest = "HTTP_X_NEWEST" in environ and is_true(environ["HTTP_X_NEWEST"])
        cohorts.next_stage()
        try:
            if path.obj == key:
                latest = reader.read(request.method, headers, is_newest=is_newest)
                found, is_shown = latest.found, latest.exists(now)
                if STUB in found.headers:  # Only the body of a stub is found by the entry's name.
                    name = name_at(key, latest.position)
                marks = {_VERSION_ID: latest.id} if is_shown else {LATEST_MARKER: latest.id} if latest.is_marker else {}
                if LATEST_MARKER in marks:
                    marks |= imported_header(found.headers)
            else:
                headers = headers if now is None else [*headers, OPENS_EXPIRED]
                found, is_shown, marks = reader.read_entry(name, request.method, headers, is_newest=is_newest), True, {}
                if now is not None and found.is_found and has_expired(found.headers, now):
                    del found.headers["x-delete-at"]
                    # A snapshot may have the null entry, which expiry then only hides.
                    is_shown = name != key or info.has_snapshots or reader.stored().position.is_version
        except EntriesUnavailable:
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        if path.obj == key and self._infos.has_moved_on(environ, path.account, path.container, info):
            found.close()  # A later entry may have left the policy.
            return self.read(request, path, lost_stub)
        if not is_shown and found.is_found:
            found.close()
            found = ObjectReadResult(HTTPStatus.NOT_FOUND, {CHANGED: found.headers[CHANGED]})
        for stored, shown in ((HIDDEN, SHOWN_HIDDEN), (SHARERS, SHOWN_SHARERS)):
            if value := found.headers.pop(stored, ""):
                marks[shown] = value
        response = self._response(request, path, info, (path.account, path.container, name), found, lost_stub)
        if not info.has_outlived(found.headers.get(ADMITTED)):
            response.headers = marks | response.headers
        return response

    def _response(
        self,
        request: Request,
        path: ClientPath,
        info: ContainerInfo,
        names: Names,
        found: ObjectReadResult,
        lost_stub: str,
    ) -> Response:
        if info.has_outlived(found.headers.get(ADMITTED)):
            found.close()
            found = ObjectReadResult(HTTPStatus.NOT_FOUND, {})
        if STUB in found.headers and found.is_found:
            stub, found = found.headers[STUB], followed(self._services, request, names, found)
            if found.status == HTTPStatus.NOT_FOUND:
                if stub != lost_stub:
                    return self.read(request, path, stub)  # A write has replaced the stub since it was read.
                why = "name=%r stub=%r: the body is missing from its storage policy"
                self._services.logger.error(why, "/" + "/".join(names), stub)
                return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        if found.body is None:
            if found.status == HTTPStatus.NOT_FOUND and self._infos.has_moved_on(request.environ, *names[:2], info):
                return self.read(request, path)
            if found.status == HTTPStatus.NOT_FOUND and (refused := absence_refusal(info, names[2], found.headers)):
                return refused
            return _absent(request, found)
        return _found(request, found)

    def _resolve(self, environ: Environ, names: Names, policies: Sequence[int], headers: Headers) -> bool:
        """Commits or aborts the object's in-doubt writes. Returns False if one remains."""
        services, replicated = self._services, uses_replication(environ)
        for index in policies:
            place = services.object_place(index, *names)
            if InDoubtResolver(services, place, for_policy(headers, index), use_replication=replicated).run() is None:
                return False
        return True


_WITH_LENGTH_OF_BODY = frozenset({HTTPStatus.NOT_MODIFIED, HTTPStatus.PRECONDITION_FAILED})


def _found(request: Request, found: ObjectReadResult) -> Response:
    assert found.body is not None
    headers = client_headers(found.headers)
    _adapt_for_client(headers, found.status)
    if isinstance(found.body, bytes) and (request.method == "GET" or found.status in _WITH_LENGTH_OF_BODY):
        headers["content-length"] = str(len(found.body))
    return Response(found.status, headers, found.body)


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
