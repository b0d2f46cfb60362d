"""PUT ?multipart-manifest=put, which parses a manifest, verifies every segment, and stores it only if all are valid.

Segments are verified concurrently with the client's permissions, once per object. Segments that a filter supplies (the
SEGMENTS key of http/wsgi/environ.py) are not verified.

Verifying a thousand segments on a busy cluster can exceed a load balancer's timeout. With heartbeat=on, the response
therefore starts immediately, and the actual status is in the report at its end. See doc/formats/objects.md.
"""

import hashlib
import logging
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field

from objstore.core.errors import BodyTooLarge
from objstore.core.http import ranges
from objstore.core.http.headers import environ_key, is_true
from objstore.core.names import ClientPath, quoted, wsgi_of
from objstore.core.reference_limits import Scope
from objstore.core.row_etag import joined, split
from objstore.core.timestamp import InvalidTimestamp, Timestamp
from objstore.core.wire.container_update import ROW_ETAG
from objstore.http.status import HTTPStatus, is_success, reason, status_line
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import DROPS_LEADING_SLASH, Environ, KnownSegment, StartResponse, WSGIApp
from objstore.http.wsgi.errors import error_response
from objstore.http.wsgi.heartbeat import HeartbeatBody
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, page
from objstore.http.wsgi.subrequest import BytesInput, call, child_environ
from objstore.proxy.middleware.bulk.report import TEXT, BulkReport, report_type
from objstore.proxy.middleware.objects.reference_writer import ReferenceRefused, ReferenceWriter
from objstore.proxy.middleware.objects.slo.client_manifest import (
    BadEntries,
    NotAManifest,
    RequestedSegment,
    TooManySegments,
    parse,
)
from objstore.proxy.middleware.objects.slo.headers import FLAG, SLO_ETAG, SLO_SIZE, is_manifest, without_bytes
from objstore.proxy.middleware.objects.slo.manifest import Segment, SloManifest
from objstore.proxy.middleware.objects.slo.settings import SEGMENT_BYTES_MIN, SloSettings
from objstore.runtime.concurrency.bounded_map import bounded_map

_log = logging.getLogger("objstore.slo")
_ROOT = "upload"
_RESPONSE_BYTES = 65536
_PART_TYPE = "application/octet-stream"


@dataclass(frozen=True, slots=True)
class _SegmentInfo:
    """The result of a HEAD of a segment. `problem` is the reason why the object cannot be a segment, or ''."""

    size: int = 0
    etag: str = ""
    content_type: str = ""
    last_modified: str = ""
    is_manifest: bool = False
    problem: str = ""
    is_ours: bool = False
    """Whether the problem is a failure of the cluster, so that a retry may succeed."""


@dataclass(frozen=True, slots=True)
class _Outcome:
    """The result of a manifest PUT."""

    status: int
    headers: list[tuple[str, str]]
    body: bytes
    failures: list[tuple[str, str]] = field(default_factory=list)


class SloPut:
    def __init__(self, app: WSGIApp, settings: SloSettings) -> None:
        self._app = app
        self._settings = settings

    def __call__(self, environ: Environ, start_response: StartResponse, path: ClientPath) -> Iterable[bytes]:
        request = Request(environ)
        own_name = f"/{path.container}/{path.obj}"
        writer = ReferenceWriter(self._app, environ, path)
        try:
            writer.authorize()
        except ReferenceRefused as refused:
            return refused.response(environ, start_response)
        known: Sequence[KnownSegment] | None = environ.pop(keys.SEGMENTS, None)
        if known is not None:
            stored = self._put(environ, SloManifest([_known_segment(each) for each in known]), writer)
            start_response(status_line(stored.status), stored.headers)
            return (stored.body,)
        try:
            body = self._manifest_body(request)
            most, drops = self._settings.max_manifest_segments, DROPS_LEADING_SLASH in environ
            requested = parse(body, own_name, most, drops_leading_slash=drops)
        except (BodyTooLarge, TooManySegments) as error:
            return page(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, str(error))(environ, start_response)
        except NotAManifest as error:
            return page(HTTPStatus.BAD_REQUEST, str(error))(environ, start_response)
        except BadEntries as error:
            text = "".join(f"{problem}\n" for problem in error.problems).encode("utf-8", "replace")
            return Response(HTTPStatus.BAD_REQUEST, {"content-type": "text/plain"}, text)(environ, start_response)
        except _NoLength:
            return page(HTTPStatus.LENGTH_REQUIRED)(environ, start_response)
        type_ = report_type(environ) or TEXT

        def store() -> _Outcome:
            try:
                return self._store(environ, path, requested, writer)
            except ReferenceRefused as refused:
                return _from_page(refused.response)

        if is_true(request.query.get("heartbeat")):
            start_response(status_line(HTTPStatus.ACCEPTED), [("Content-Type", type_)])
            return HeartbeatBody(
                lambda: b"\r\n\r\n" + _report(store).render(type_), interval_s=self._settings.yield_frequency
            )
        outcome = store()
        if outcome.failures:
            report = BulkReport(_ROOT)
            report.errors = outcome.failures
            start_response(status_line(outcome.status), [("Content-Type", type_)])
            return iter((report.render_errors(type_),))
        start_response(status_line(outcome.status), outcome.headers)
        return (outcome.body,)

    def _manifest_body(self, request: Request) -> bytes:
        """Reads the request body. Raises BodyTooLarge or _NoLength."""
        limit = self._settings.max_manifest_size
        length = request.content_length
        if length is None and not request.is_chunked:
            raise _NoLength
        if length is not None and length > limit:
            raise BodyTooLarge(limit)
        body = request.body.read(limit + 1 if length is None else length)
        if len(body) > limit:
            raise BodyTooLarge(limit)
        return body

    def _store(
        self, environ: Environ, path: ClientPath, requested: Sequence[RequestedSegment], writer: ReferenceWriter
    ) -> _Outcome:
        """Verifies the segments and stores the manifest. Raises ReferenceRefused."""
        names = list(dict.fromkeys(segment.name for segment in requested if segment.data is None))
        heads = bounded_map(self._settings.concurrency, lambda name: self._head(environ, path, name, writer), names)
        found = dict(zip(names, heads, strict=True))
        segments: list[Segment] = []
        failures: list[tuple[str, str]] = []
        is_ours = True
        for entry in requested:
            if entry.data is not None:
                segments.append(Segment(data=entry.data))
                continue
            object_ = found[entry.name]
            segment = _segment(entry, object_)
            if isinstance(segment, Segment):
                segments.append(segment)
            else:
                is_ours = is_ours and object_.is_ours
                failures += [(quoted(entry.name), problem) for problem in segment]
        if failures:
            status = HTTPStatus.SERVICE_UNAVAILABLE if is_ours else HTTPStatus.BAD_REQUEST
            return _Outcome(status, [], b"", list(dict.fromkeys(failures)))
        writer.check_segments(names, [name for name in names if found[name].is_manifest])
        return self._put(environ, SloManifest(segments), writer)

    def _head(self, environ: Environ, path: ClientPath, name: str, writer: ReferenceWriter) -> _SegmentInfo:
        response = writer.head(Scope.of_segment(path.account or "", name))
        if not response.is_success:
            return _SegmentInfo(
                problem=response.status_line, is_ours=response.status >= HTTPStatus.INTERNAL_SERVER_ERROR
            )
        headers = response.headers
        size, etag = headers.get("content-length", ""), headers.get("etag", "")
        has_sub = is_manifest(response.header_list)
        if has_sub:
            size, etag = headers.get(SLO_SIZE, ""), headers.get(SLO_ETAG, "")
            if not (size and etag):
                size, etag = self._measure(environ, wsgi_of(f"/{path.version}/{path.account}{name}"))
        if not (size.isascii() and size.isdigit()):
            return _SegmentInfo(problem="its size is not known", is_ours=True)
        return _SegmentInfo(
            int(size), etag.strip('"'), without_bytes(headers.get("content-type", "")), _modified(headers), has_sub
        )

    def _measure(self, environ: Environ, place: str) -> tuple[str, str]:
        """Returns (size, ETag) of an old manifest that does not store them in its metadata."""
        child = child_environ(environ, "GET", place, source="SLO", authorized=bool(environ.get(keys.SYNCED)))
        response = call(self._app, child)
        manifest = SloManifest.load(response.read(self._settings.max_manifest_size * 8))
        return str(manifest.size), manifest.etag

    def _put(self, environ: Environ, manifest: SloManifest, writer: ReferenceWriter) -> _Outcome:
        etag = manifest.etag
        given = environ.pop("HTTP_ETAG", "").strip().strip('"')
        if given and given != etag:
            why = f"The ETag of the segments is {etag}, but the request specifies {given}."
            return _from_page(page(HTTPStatus.UNPROCESSABLE_ENTITY, why))
        body = manifest.dump()
        environ.pop("HTTP_TRANSFER_ENCODING", None)
        environ.pop("HTTP_EXPECT", None)
        environ["QUERY_STRING"] = ""
        environ["wsgi.input"] = BytesInput(body)
        environ["CONTENT_LENGTH"] = str(len(body))
        environ[keys.CONTENT_TYPE_PARAMETERS] = f";swift_bytes={manifest.size}"
        stored_etag = _md5(body)
        row_parameters = split(environ.get(environ_key(ROW_ETAG), ""))[1]
        for name, value in (
            (FLAG, "True"),
            ("etag", stored_etag),
            (SLO_ETAG, etag),
            (SLO_SIZE, str(manifest.size)),
            (ROW_ETAG, joined(stored_etag, {**row_parameters, "slo_etag": etag})),
        ):
            environ[environ_key(name)] = value
        response = writer.write()
        headers = response.header_list
        if response.is_success:
            headers = [(name, f'"{etag}"' if name.lower() == "etag" else value) for name, value in headers]
        return _Outcome(response.status, headers, response.read(_RESPONSE_BYTES))


class _NoLength(Exception):
    pass


def _segment(requested: RequestedSegment, found: _SegmentInfo) -> Segment | list[str]:
    """Returns the segment to store, or the list of mismatches."""
    if found.problem:
        return [found.problem]
    if found.size < SEGMENT_BYTES_MIN:
        return [f"Too Small; each segment must be at least {SEGMENT_BYTES_MIN} byte."]
    problems = []
    if requested.size is not None and requested.size != found.size:
        problems.append("Size Mismatch")
    if requested.etag is not None and requested.etag != found.etag:
        problems.append("Etag Mismatch")
    span = None
    if requested.range is not None and not problems:
        spans = ranges.resolve((requested.range,), found.size)
        if not spans:
            problems.append("Unsatisfiable Range")
        elif spans[0].size != found.size:
            span = spans[0]
    if problems:
        return problems
    return Segment(
        requested.name, found.etag, found.size, found.content_type, found.last_modified, span, found.is_manifest
    )


def _known_segment(known: KnownSegment) -> Segment:
    return Segment(known.name, known.etag, known.size, _PART_TYPE, known.last_modified, is_manifest=known.is_manifest)


def _modified(headers: dict[str, str]) -> str:
    try:
        return Timestamp.parse(headers.get("x-timestamp", "0")).isoformat
    except InvalidTimestamp:
        return Timestamp(0).isoformat


def _md5(data: bytes) -> str:
    return hashlib.md5(data, usedforsecurity=False).hexdigest()


def _from_page(response: Response) -> _Outcome:
    assert isinstance(response.body, bytes)
    headers = [("Content-Type", response.headers["content-type"]), ("Content-Length", str(len(response.body)))]
    return _Outcome(response.status, headers, response.body)


def _report(store: Callable[[], _Outcome]) -> BulkReport:
    """Runs a PUT with a heartbeat and returns its report, even if it raises an exception."""
    report = BulkReport(_ROOT)
    try:
        outcome = store()
    except Exception as error:  # The 202 has been sent, so the catch_errors filter can no longer handle this.
        response = error_response(error)
        if response is None:
            _log.exception("a manifest could not be stored")
        status = response.status if response is not None else HTTPStatus.INTERNAL_SERVER_ERROR
        report.fail(status, reason(status))
        return report
    is_stored = is_success(outcome.status)
    text = outcome.body.decode("utf-8", "replace")
    report.fail(outcome.status, text if text or is_stored else reason(outcome.status))
    report.errors = outcome.failures
    if is_stored:
        headers = {name.lower(): value for name, value in outcome.headers}
        report.facts = {"Etag": headers.get("etag", ""), "Last Modified": headers.get("last-modified", "")}
    return report
