"""Refuses the restore of a large object whose segments are missing, which would store an unreadable version."""

from collections.abc import Iterator, Mapping

from objstore.core.errors import RetryNeeded
from objstore.core.names import ClientPath, quoted, wsgi_of
from objstore.core.segment_names import stated_size
from objstore.core.uploads import UPLOAD_ID
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, WSGIApp
from objstore.http.wsgi.query import only
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, retry_needed
from objstore.http.wsgi.subrequest import SubResponse, call_with_errors, child_environ
from objstore.proxy.adapter.errors import OperationRefused, StoreUnavailable
from objstore.proxy.authz.check import denial
from objstore.proxy.authz.request_parser import VERSION_PARAMETER
from objstore.proxy.middleware.objects.slo.headers import SLO_ETAG, is_manifest
from objstore.proxy.middleware.objects.slo.manifest import BrokenManifest, Segment, SloManifest
from objstore.proxy.middleware.objects.slo.settings import DEPTH_MAX, STORED_BYTES_MAX
from objstore.runtime.concurrency.bounded_map import bounded_map

_CONCURRENCY = 8


def restore_refusal(app: WSGIApp, environ: Environ, path: ClientPath) -> Response | None:
    """Checks a PUT that names a version. Other reasons to refuse it are left to the object layer."""
    version = f"{only(environ, (VERSION_PARAMETER,))}&symlink=get"

    def read(method: str, place: str, query: str = "") -> SubResponse:
        child = child_environ(environ, method, place, source="SLO", query=query, authorized=True)
        child.pop(keys.S3_REQUEST, None)
        response = call_with_errors(app, child)
        if method == "HEAD" or not response.is_success:
            response.discard()
        if isinstance(response.error, RetryNeeded):
            raise OperationRefused(retry_needed(str(response.error)))
        if response.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            raise StoreUnavailable("The segments of the version could not be checked.")
        return response

    def missing(place: str, query: str, depth: int) -> Iterator[str]:
        response = read("GET", place, query)
        segments = SloManifest.load(response.read(STORED_BYTES_MAX)).segments if response.is_success else ()
        stored = [each for each in segments if each.data is None]
        for segment, is_there in zip(stored, bounded_map(_CONCURRENCY, is_intact, stored), strict=True):
            if not is_there:
                yield segment.name
            elif segment.is_manifest and depth < DEPTH_MAX:
                yield from missing(place_of(segment), "", depth + 1)

    def place_of(segment: Segment) -> str:
        return wsgi_of(f"/{path.version}/{path.account}{segment.name}")

    def is_intact(segment: Segment) -> bool:
        found = read("HEAD", place_of(segment))
        return (
            found.is_success and found.headers.get(SLO_ETAG, found.headers.get("etag", "")).strip('"') == segment.etag
        )

    info = environ[keys.INFO].container(environ, path.account, path.container)
    reading = child_environ(environ, "GET", environ["PATH_INFO"], source="SLO", query=version)
    reading.pop(keys.S3_REQUEST, None)
    if denial(Request(reading), info.read_acl) and denial(Request(environ), info.write_acl):
        return None  # A stranger causes no reads, and learns nothing.
    try:
        head = read("HEAD", environ["PATH_INFO"], version)
        is_static = is_manifest(head.header_list) and UPLOAD_ID not in head.headers
        is_damaged = _is_damaged_dynamic(head.headers)
        if not head.is_success or not (is_static or is_damaged):
            return None
        names = list(missing(environ["PATH_INFO"], version, 1)) if is_static else []
    except OperationRefused as refused:
        return refused.response
    except BrokenManifest as error:
        return _conflict(f"its manifest is broken: {error}")
    if is_damaged:
        return _conflict("its segments are missing or changed.")
    if not names:
        return None
    which = quoted(names[0][1:]) + (f" and {len(names) - 1} more" if len(names) > 1 else "")
    return _conflict(f"segments are missing or changed: {which}")


def _is_damaged_dynamic(headers: Mapping[str, str]) -> bool:
    """Returns whether this is a dynamic large object that is empty, or lacks the size that its prefix states."""
    if "x-object-manifest" not in headers or "content-length" not in headers:
        return False
    size_bytes = int(headers["content-length"])
    return not size_bytes or stated_size(headers["x-object-manifest"]) not in (None, size_bytes)


def _conflict(cause: str) -> Response:
    body = f"The version cannot be restored, because {cause}".encode("utf-8", "replace")
    return Response(HTTPStatus.CONFLICT, {"content-type": "text/plain; charset=utf-8"}, body)
