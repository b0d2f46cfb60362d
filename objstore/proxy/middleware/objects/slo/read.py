"""GET and HEAD of static large objects, which return either the joined segments or the manifest itself.

A GET is forwarded first, and is only handled here if the response turns out to be a manifest. A HEAD, a 304 and a 412
do not need the manifest's body, because the ETag and size are in its system metadata.

The manifest is read again if it lacks that metadata, or if an object server applied Range to it because the server does
not know that manifests are sent whole. See doc/formats/objects.md.
"""

import hashlib
from collections.abc import Callable, Iterable, Iterator

from objstore.core.http.ranges import ByteSpan
from objstore.core.names import ClientPath, wsgi_of
from objstore.core.reference_limits import BEYOND_LIMITS, LIMITS, OF_LINKS, READS, Scope, combined, permits
from objstore.core.uploads import PARTS, UPLOAD_ID, is_upload_path
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import PART_HOLDS, Environ, PartHoldService, StartResponse, WSGIApp
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import JSON, Response, page
from objstore.http.wsgi.subrequest import SubResponse, call
from objstore.proxy.middleware.objects.segments.body import SegmentRateLimiter
from objstore.proxy.middleware.objects.segments.piece import Part, SegmentFailed, SegmentPiece
from objstore.proxy.middleware.objects.segments.response import (
    LargeObject,
    condition_failure,
    failure_response,
    partial,
    requested_spans,
    unsatisfiable,
    whole,
)
from objstore.proxy.middleware.objects.segments.source import SegmentSource, account_of, manifest_path, plain_get
from objstore.proxy.middleware.objects.slo.headers import (
    SLO_ETAG,
    SLO_SIZE,
    add_manifest_headers,
    client_headers,
    conditional_etag,
    is_manifest,
)
from objstore.proxy.middleware.objects.slo.manifest import BrokenManifest, Segment, SloManifest
from objstore.proxy.middleware.objects.slo.settings import DEPTH_MAX, STORED_BYTES_MAX, SloSettings

_UNCONDITIONAL = (HTTPStatus.NOT_MODIFIED, HTTPStatus.PRECONDITION_FAILED)
_PART_NUMBER = "part-number"
_RAW, _PARTS = "raw", "parts"
CACHED_MANIFESTS_MAX = 100
"""The number of cached nested manifests of multipart uploads. Each takes about 50 KB."""


class SloRead:
    def __init__(self, app: WSGIApp, settings: SloSettings) -> None:
        self._app = app
        self._settings = settings
        self._part_manifests: dict[tuple[str, str], SloManifest] = {}

    def __call__(self, environ: Environ, start_response: StartResponse, path: ClientPath) -> Iterable[bytes]:
        query = environ.get("QUERY_STRING", "")
        part: int | None = None
        if query:
            parameters = Request(environ).query
            if parameters.get("multipart-manifest") == "get":
                form = parameters.get("format", "")
                return self._manifest(environ, start_response, path, form if form in (_RAW, _PARTS) else "")
            if _PART_NUMBER in parameters:
                part = _part_number(parameters[_PART_NUMBER])
                if part is None or "HTTP_RANGE" in environ:
                    why = "part-number must be a positive whole number, and cannot be combined with Range."
                    return page(HTTPStatus.BAD_REQUEST, why)(environ, start_response)
        add_manifest_headers(environ, whole=part is not None)
        result = call(self._app, environ)
        if not is_manifest(result.header_list):
            start_response(result.status_line, result.header_list)
            return result.body
        response = self._respond(environ, path, result, part)
        return response(environ, start_response)

    def _respond(self, environ: Environ, path: ClientPath, result: SubResponse, part: int | None) -> Response:
        headers = result.headers
        etag, size = headers.get(SLO_ETAG), headers.get(SLO_SIZE, "")
        if etag and size.isdigit():
            if result.status in _UNCONDITIONAL:
                result.discard()
                return Response(result.status, {**client_headers(headers, etag), "content-length": "0"})
            if environ["REQUEST_METHOD"] == "HEAD" and result.status == HTTPStatus.OK and part is None:
                result.discard()
                return Response(HTTPStatus.OK, {**client_headers(headers, etag), "content-length": size})
        if result.status != HTTPStatus.OK or environ["REQUEST_METHOD"] == "HEAD":
            result.discard()
            result = call(self._app, plain_get(environ))
            if result.status != HTTPStatus.OK or not is_manifest(result.header_list):
                return _unchanged(result)
        try:
            manifest = SloManifest.load(result.read(STORED_BYTES_MAX), result.headers)
        except BrokenManifest as error:
            return failure_response(SegmentFailed(environ["PATH_INFO"], str(error)))
        large = self._large(environ, path, result, manifest)
        refused = None if etag and result.headers.get(SLO_ETAG) == etag else condition_failure(environ, large)
        if part is not None and refused is None:
            try:
                return self._part(environ, path, result, large, manifest, part)
            except SegmentFailed as error:
                refused = failure_response(error)
        response = refused or self._body(environ, large)
        return _without_body(response) if environ["REQUEST_METHOD"] == "HEAD" else response

    def _part(
        self,
        environ: Environ,
        path: ClientPath,
        result: SubResponse,
        large: LargeObject,
        manifest: SloManifest,
        number: int,
    ) -> Response:
        """Returns the response for one part, counted from 1. Raises SegmentFailed."""
        count, _, together = result.headers.get(PARTS, "").partition("/")
        if together.isdigit():
            root = f"/{path.version}/{account_of(result, path)}"
            span = self._joined_part(environ, root, manifest, number, int(together)) if number <= int(count) else None
        else:
            count, span = str(len(manifest.segments)), manifest.part(number)
        large.headers["x-parts-count"] = count
        if environ["REQUEST_METHOD"] == "HEAD":
            return _without_body(_head_of(large, span))
        return partial(large, (span,) if span else ())

    def _joined_part(
        self, environ: Environ, root: str, manifest: SloManifest, number: int, together: int
    ) -> ByteSpan | None:
        """Returns the span of a part in a nested manifest, each of which has `together` parts. Raises SegmentFailed."""
        index, within = divmod(number - 1, together)
        place = manifest.part(index + 1)
        if place is None:
            return None
        segment = manifest.segments[index]
        source = SegmentSource(self._app, environ, "SLO")
        span = self._inner(source, wsgi_of(root + segment.name), segment.etag).part(within + 1)
        return None if span is None else ByteSpan(place.start + span.start, place.start + span.stop)

    def _body(self, environ: Environ, large: LargeObject) -> Response:
        if environ["REQUEST_METHOD"] == "HEAD":
            return Response(HTTPStatus.OK, {**large.headers, "content-length": str(large.size)})
        spans = requested_spans(environ, large)
        return whole(large) if spans is None else partial(large, spans)

    def _large(self, environ: Environ, path: ClientPath, result: SubResponse, manifest: SloManifest) -> LargeObject:
        etag = result.headers.get(SLO_ETAG) or manifest.etag
        source = SegmentSource(self._app, environ, "SLO", manifest_path(result, path))
        settings = self._settings
        rate_limiter = SegmentRateLimiter(
            settings.rate_limit_under_size, settings.rate_limit_after_segment, settings.rate_limit_segments_per_sec
        )
        account = account_of(result, path)
        root = f"/{path.version}/{account}"
        return LargeObject(
            client_headers(result.headers, etag),
            conditional_etag(environ, result.headers) or etag,
            manifest.size,
            lambda span: self._parts(source, root, manifest, span, 1, environ.get(LIMITS, "")),
            source,
            rate_limiter,
            lambda: _hold_parts(environ, account, manifest) if UPLOAD_ID in manifest.headers else None,
        )

    def _parts(
        self, source: SegmentSource, root: str, manifest: SloManifest, span: ByteSpan, depth: int, limits: str
    ) -> Iterator[Part]:
        """Yields the parts of a span. Nested manifests are read on demand.

        root: /version/account of the segments.
        limits: Those of the manifests that led to this one.
        """
        limits = combined(limits, manifest.headers.get(OF_LINKS))
        further = combined(limits, manifest.headers.get(READS))
        for segment, used in manifest.cut(span):
            if segment.data is not None:
                yield segment.data[used.start : used.stop]
                continue
            path = wsgi_of(root + segment.name)
            if limits and not _is_permitted(limits, root.rpartition("/")[2], segment):
                raise SegmentFailed(path, BEYOND_LIMITS)
            if not segment.is_manifest:
                yield SegmentPiece(path, segment.etag, segment.size, used, further)
                continue
            if depth >= DEPTH_MAX:
                raise SegmentFailed(path, f"manifests are nested more than {DEPTH_MAX} levels deep")
            inner = self._inner(source, path, segment.etag, further)
            yield from self._parts(source, root, inner, used, depth + 1, further)

    def _inner(self, source: SegmentSource, path: str, etag: str, limits: str = "") -> SloManifest:
        """Returns a nested manifest. Raises SegmentFailed unless it has the expected ETag.

        The nested manifests of multipart uploads are cached. They never change, every reader of the object may read
        them, and clients often read many ranges in succession.
        """
        if not is_upload_path(path):
            return self._read_inner(source, path, etag, limits)
        known = self._part_manifests.pop((path, etag), None) or self._read_inner(source, path, etag)
        if len(self._part_manifests) >= CACHED_MANIFESTS_MAX:
            self._part_manifests.pop(next(iter(self._part_manifests)), None)
        self._part_manifests[path, etag] = known
        return known

    def _read_inner(self, source: SegmentSource, path: str, etag: str, limits: str = "") -> SloManifest:
        """Fetches and verifies a nested manifest. Raises SegmentFailed."""
        result = source.get(path, limits=limits)
        if result.status != HTTPStatus.OK or not is_manifest(result.header_list):
            result.close()
            raise SegmentFailed(path, f"expected a manifest, but the response was {result.status_line}", result.status)
        try:
            manifest = SloManifest.load(result.read(STORED_BYTES_MAX), result.headers)
        except BrokenManifest as error:
            raise SegmentFailed(path, str(error)) from None
        if manifest.etag != etag:
            raise SegmentFailed(path, f"its ETag is {manifest.etag}, but the manifest has {etag}")
        return manifest

    def _manifest(
        self, environ: Environ, start_response: StartResponse, path: ClientPath, form: str
    ) -> Iterable[bytes]:
        """Responds with the manifest itself.

        form: "" for the stored form, _RAW for the one that a PUT accepts, or _PARTS for the stored form in which the
        nested manifests of a multipart upload are replaced by their parts.
        """
        method = environ["REQUEST_METHOD"]
        if form:
            environ["REQUEST_METHOD"] = "GET"  # The length of a form is only known once it has been built.
            add_manifest_headers(environ, whole=True)
        result = call(self._app, environ)
        environ["REQUEST_METHOD"] = method
        if not is_manifest(result.header_list):
            start_response(result.status_line, result.header_list)
            return result.body
        if OF_LINKS in result.headers and not self._is_within_links(environ, path):
            result.close()  # A client such as `objstore cp` would go on to read the segments by their names.
            return page(HTTPStatus.FORBIDDEN, BEYOND_LIMITS)(environ, start_response)
        headers = {
            name: value for name, value in client_headers(result.headers, "").items() if name != "x-manifest-etag"
        }
        headers["etag"] = result.headers.get("etag", "")
        if not form or result.status != HTTPStatus.OK:
            headers["content-length"] = result.headers.get("content-length", "0")
            if "content-range" in result.headers:
                headers["content-range"] = result.headers["content-range"]
            headers["content-type"] = JSON
            return Response(result.status, headers, result.body)(environ, start_response)
        try:
            manifest = SloManifest.load(result.read(STORED_BYTES_MAX))
            if form == _RAW:
                body = manifest.dump_raw()
            else:
                body = self._with_parts(environ, f"/{path.version}/{account_of(result, path)}", manifest).dump()
                headers["content-type"] = JSON
        except SegmentFailed as error:
            return failure_response(error)(environ, start_response)
        except BrokenManifest as error:
            return failure_response(SegmentFailed(environ["PATH_INFO"], str(error)))(environ, start_response)
        headers["etag"] = hashlib.md5(body, usedforsecurity=False).hexdigest()
        headers["content-length"] = str(len(body))
        return Response(HTTPStatus.OK, headers, b"" if method == "HEAD" else body)(environ, start_response)

    def _with_parts(self, environ: Environ, root: str, manifest: SloManifest) -> SloManifest:
        """Replaces the nested manifests of a multipart upload by their parts. Raises SegmentFailed."""
        source, segments = SegmentSource(self._app, environ, "SLO"), list[Segment]()
        for each in manifest.segments:
            is_nested = each.is_manifest and is_upload_path(each.name)
            segments += self._inner(source, wsgi_of(root + each.name), each.etag).segments if is_nested else [each]
        return SloManifest(segments)

    def _is_within_links(self, environ: Environ, path: ClientPath) -> bool:
        """Returns whether the symlinks that lead to a manifest permit all its segments."""
        result = call(self._app, plain_get(environ))
        if result.status != HTTPStatus.OK or not is_manifest(result.header_list):
            result.close()
            return False
        limits, account = result.headers.get(OF_LINKS, ""), account_of(result, path)
        try:
            segments = SloManifest.load(result.read(STORED_BYTES_MAX)).segments
        except BrokenManifest:
            return False
        return all(_is_permitted(limits, account, segment) for segment in segments)


def _hold_parts(environ: Environ, account: str, manifest: SloManifest) -> Callable[[], None] | None:
    """Keeps the parts of a multipart object, which may be deleted while it is sent, until the result is called."""
    holds: PartHoldService | None = environ.get(PART_HOLDS)
    if holds is None or not manifest.segments:
        return None
    return holds.hold(*Scope.of_segment(account, manifest.segments[0].name)[:3])


def _is_permitted(limits: str, account: str, segment: Segment) -> bool:
    """Returns whether limits permit a segment. Inline data and the parts of an upload belong to their manifest."""
    is_own = segment.data is not None or is_upload_path(segment.name)
    return is_own or permits(limits, Scope.of_segment(account, segment.name))


def _part_number(text: str) -> int | None:
    if not (text.isascii() and text.isdigit()) or len(text) > 9:
        return None
    return int(text) or None


def _unchanged(result: SubResponse) -> Response:
    return Response(result.status, result.headers, result.body)


def _head_of(large: LargeObject, span: ByteSpan | None) -> Response:
    if span is None:
        return unsatisfiable(large.headers, large.size)
    headers = {"content-range": span.content_range(large.size), "content-length": str(span.size)}
    return Response(HTTPStatus.PARTIAL_CONTENT, {**large.headers, **headers})


def _without_body(response: Response) -> Response:
    if isinstance(response.body, bytes):
        response.headers.setdefault("content-length", "0")
        response.body = b""
    return response
