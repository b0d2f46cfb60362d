"""The subrequests that open the pieces of a large object, below the calling filter.

Pieces are opened with the client's permissions. Parts of S3 multipart uploads, which no client can access directly, are
opened with the system's permissions. So are the plain objects in BUCKET_segments that are named after the static
manifest that is being read: they are its content, and their ETags fix them.

Before any data of a response is used, its status, ETag, length and range are verified. A mismatch may come from a
replica that missed the last write, so the request is repeated with X-Newest before the segment is considered changed.
"""

from urllib.parse import unquote

from objstore.core.names import RESERVED, ClientPath, client_path
from objstore.core.reference_limits import LIMITS, combined
from objstore.core.segment_names import is_named_after, segments_container
from objstore.core.uploads import is_upload_path
from objstore.core.version_names import parse_version_name
from objstore.core.wire.request import ALLOW_RESERVED
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import AUTHORIZE_OVERRIDE, SMALL_OBJECTS, Environ, SmallObjectService, WSGIApp
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.subrequest import SubResponse, call, child_environ
from objstore.proxy.authz.check import own_policy_denial
from objstore.proxy.authz.request_parser import visible_container
from objstore.proxy.middleware.objects.segments.batch import PieceBatcher
from objstore.proxy.middleware.objects.segments.piece import SegmentFailed, SegmentPiece

_RANGE_AND_CONDITIONS = frozenset(
    {
        "HTTP_IF_MATCH",
        "HTTP_IF_NONE_MATCH",
        "HTTP_IF_MODIFIED_SINCE",
        "HTTP_IF_UNMODIFIED_SINCE",
        "HTTP_IF_RANGE",
        "HTTP_RANGE",
    }
)
_AS_STORED = "symlink=get&multipart-manifest=get"
_REFERENCES = frozenset({"x-symlink-target", "x-object-manifest"})
_FINAL = frozenset({HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN})


class SegmentSource:
    """The PieceSource of one request. `name` identifies the calling filter in the log.

    manifest: The static manifest whose pieces are opened, if the client has been authorized to read it.
    """

    def __init__(self, app: WSGIApp, environ: Environ, name: str, manifest: ClientPath | None = None) -> None:
        self._manifest = manifest
        self._app = app
        self._environ = environ
        self._name = name

    def open(self, piece: SegmentPiece) -> SubResponse:
        """Returns a response whose body is exactly the piece. Raises SegmentFailed."""
        headers = {}
        if piece.span.size != piece.size:
            headers["range"] = f"bytes={piece.span.start}-{piece.span.stop - 1}"
        why = ""
        for freshness in ({}, {"x-newest": "true"}):
            response = self.get(piece.path, {**headers, **freshness}, limits=piece.limits)
            why = _difference(response, piece)
            if not why:
                return response
            response.close()
            if response.status in _FINAL:
                break
        raise SegmentFailed(piece.path, why, response.status)

    @property
    def collection(self) -> PieceBatcher | None:
        """A batcher that fetches several pieces together, or None if the pipeline does not support that."""
        service: SmallObjectService | None = self._environ.get(SMALL_OBJECTS)
        return None if service is None else PieceBatcher(service, self._environ, self._name)

    def get(
        self, path: str, headers: dict[str, str] | None = None, query: str = "", *, limits: str = ""
    ) -> SubResponse:
        # Only the system can put a part in a manifest, so a client that may read the manifest may read the part.
        is_part = is_upload_path(path)
        if is_part:
            headers = {**(headers or {}), ALLOW_RESERVED: "true"}
        child = child_environ(
            self._environ, "GET", path, source=self._name, query=query, headers=headers, authorized=is_part
        )
        child[LIMITS] = combined(child.get(LIMITS), limits)
        if self._is_own(path) and own_policy_denial(Request(child)) is None:
            response = call(self._app, {**child, "QUERY_STRING": _AS_STORED, AUTHORIZE_OVERRIDE: True})
            if _REFERENCES.isdisjoint(response.headers):
                return response
            response.close()
        return call(self._app, child)

    def _is_own(self, path: str) -> bool:
        manifest, segment = self._manifest, client_path(path)
        if manifest is None or segment is None or segment.container != segments_container(manifest.container or ""):
            return False
        return is_named_after(segment.obj or "", manifest.obj or "")


def _difference(response: SubResponse, piece: SegmentPiece) -> str:
    """Returns how a response differs from the requested piece, or '' if it matches."""
    is_whole = piece.span.size == piece.size
    if response.status != (HTTPStatus.OK if is_whole else HTTPStatus.PARTIAL_CONTENT):
        return f"the response was {response.status_line}"
    headers = response.headers
    etag = headers.get("etag", "").strip('"')
    if etag != piece.etag:
        return f"its ETag is {etag}, but the manifest has {piece.etag}"
    if headers.get("content-length") != str(piece.span.size):
        return f"received {headers.get('content-length')} bytes, but requested {piece.span.size}"
    if not is_whole and headers.get("content-range") != piece.span.content_range(piece.size):
        return f"its Content-Range is {headers.get('content-range')}, but the manifest has {piece.size} bytes"
    return ""


def plain_get(environ: Environ) -> Environ:
    """Returns the client's request as a GET without Range and conditions."""
    return {
        **{key: value for key, value in environ.items() if key not in _RANGE_AND_CONDITIONS},
        "REQUEST_METHOD": "GET",
    }


def account_of(answer: SubResponse, path: ClientPath) -> str:
    """Returns the account of a manifest's segments. It differs from the request's if a symlink led to another
    account."""
    account = (_location(answer) or path).account
    assert account is not None
    return account


def manifest_path(answer: SubResponse, path: ClientPath) -> ClientPath:
    """Returns the visible name of the manifest in a response, to which a symlink may have led."""
    found = _location(answer) or path
    if (found.container or "").startswith(RESERVED):
        key = (parse_version_name(found.obj or "") or ("",))[0]
        return found._replace(container=visible_container(found.container or ""), obj=key)
    return found


def _location(answer: SubResponse) -> ClientPath | None:
    location = answer.headers.get("content-location", "").partition("?")[0]
    return client_path(unquote(location, encoding="latin-1")) if location else None
