"""The dlo filter, which serves dynamic large objects. See doc/formats/objects.md.

An object with X-Object-Manifest: container/prefix reads as the concatenation of all objects with that prefix in that
container, in listing order. Each request lists the segments again.

The listing and the segments are read with the client's own permissions, never with an authorization that covered only
the manifest (CVE-2015-5223). They must also be within the manifest's limits (core/reference_limits.py). Its
author must still be allowed to read the segments that are newer than it (reference_authors.py).

A read of an earlier state fails if a segment has been written since, unless the bucket has kept the object unchanged
(proxy/adapter/segment_guard.py). Leaving that segment out could truncate the object, because it may have replaced one.

If the listing is longer than one page, the segments are streamed as they are listed. The length and the ETag are then
unknown, and Range is ignored.
"""

import hashlib
import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any
from urllib.parse import quote, unquote

from objstore.core.errors import BadRequest
from objstore.core.http import ranges
from objstore.core.http.conditional import range_applies
from objstore.core.http.headers import header_in
from objstore.core.http.ranges import ByteSpan
from objstore.core.info import ContainerInfo
from objstore.core.names import RESERVED, ClientPath, text_of, wsgi_of
from objstore.core.reference_limits import (
    BEYOND_LIMITS,
    DYNAMIC_AUTHORS,
    DYNAMIC_READS,
    LIMITS,
    OF_LINKS,
    TRAIL,
    Scope,
    combined,
    permits,
)
from objstore.core.row_etag import split
from objstore.core.snapshots import catalog_of, parse_alias
from objstore.core.undo import SHOWN_AT
from objstore.core.wire.container_update import ROW_ETAG
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import INFO, Environ, StartResponse, WSGIApp, client_path_of
from objstore.http.wsgi.listing_rows import LISTING_BYTES_MAX, is_json_listing
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, page
from objstore.http.wsgi.subrequest import SubResponse, call, child_environ
from objstore.proxy.adapter.segment_guard import protected_since_s
from objstore.proxy.authz.operation import SNAPSHOT_ALIAS
from objstore.proxy.middleware.objects import reference_authors
from objstore.proxy.middleware.objects.reference_authors import ReferenceAuthors, joined_authors
from objstore.proxy.middleware.objects.segment_placement import is_fixed_prefix
from objstore.proxy.middleware.objects.segments.body import SegmentBody, SegmentRateLimiter
from objstore.proxy.middleware.objects.segments.piece import Part, SegmentFailed, SegmentPiece
from objstore.proxy.middleware.objects.segments.response import (
    LargeObject,
    condition_failure,
    failure_response,
    partial,
    whole,
)
from objstore.proxy.middleware.objects.segments.source import SegmentSource, account_of, plain_get
from objstore.runtime.concurrency.bounded_map import bounded_map
from objstore.runtime.concurrency.time_slice import TimeSlice
from objstore.runtime.config.boot import settings_for, swift_dir_of
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.settings import Settings, decimal, number, reads, setting

SOURCE = "DLO"
_HEADER, _HEADER_KEY = "x-object-manifest", "HTTP_X_OBJECT_MANIFEST"
_READABLE = frozenset(
    {
        HTTPStatus.OK,
        HTTPStatus.PARTIAL_CONTENT,
        HTTPStatus.NOT_MODIFIED,
        HTTPStatus.PRECONDITION_FAILED,
        HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE,
    }
)
_HEAD_CONCURRENCY = 10


@dataclass(frozen=True)
class DloSettings(Settings):
    rate_limit_under_size: int = setting(
        "16384", number(0), "Segments smaller than this many bytes are subject to the rate limit."
    )
    rate_limit_after_segment: int = setting(
        "10", number(0), "Number of small segments that are read before the rate limit applies."
    )
    rate_limit_segments_per_sec: float = setting(
        "50", decimal(0), "Maximum small segments per second after that. 0 means no limit."
    )


@dataclass(frozen=True, slots=True)
class _Segment:
    """A listed segment. `path` is a WSGI string, and `etag` has no quotes."""

    path: str
    etag: str
    size: int


class _NoListing(Exception):
    """The listing of the segments was denied or failed. `answer` is the response to the listing request."""

    def __init__(self, answer: SubResponse) -> None:
        super().__init__(answer.status_line)
        self.answer = answer


class _Withdrawn(SegmentFailed):
    """An author may not read a segment. The error does not name that segment."""

    def __init__(self, status: int, why: str) -> None:
        super().__init__("", why, status)
        self.response = page(status, why)


class _Segments:
    """A paged listing of the segments for one request.

    until_s: The time after which no segment may have been written.
    """

    def __init__(
        self,
        app: WSGIApp,
        environ: Environ,
        version: str,
        scope: Scope,
        authors: ReferenceAuthors,
        page_rows: int,
        until_s: float | None,
    ) -> None:
        self._app = app
        self._environ = environ
        self._root = f"/{version}/{scope.account}/{scope.container}"
        self._scope = scope
        self._authors = authors
        self._page_rows = page_rows
        self._until_s = until_s
        self._marker = ""

    def next_page(self) -> tuple[list[_Segment], bool]:
        """Returns (segments, whether more may follow). Raises _NoListing or SegmentFailed."""
        query = f"format=json&prefix={quote(self._scope.name)}&marker={quote(self._marker)}"
        child = child_environ(self._environ, "GET", wsgi_of(self._root), source=SOURCE, query=query)
        result = call(self._app, child)
        if result.status == HTTPStatus.NO_CONTENT:
            result.discard()
            return [], False
        if not is_json_listing(result):
            raise _NoListing(result)
        rows = [row for row in json.loads(result.read(LISTING_BYTES_MAX)) if "name" in row]
        if rows:
            self._marker = rows[-1]["name"]
        self._check_authors(rows)
        if self._until_s is not None and any(_written_s(row) > self._until_s for row in rows):
            raise SegmentFailed(wsgi_of(f"{self._root}/{self._scope.name}"), "it has changed since that time")
        return bounded_map(_HEAD_CONCURRENCY, self._segment, rows) if _has_links(rows) else [
            self._segment(row) for row in rows
        ], len(rows) >= self._page_rows

    def rest(self, first: list[_Segment]) -> Iterator[_Segment]:
        yield from first
        has_more = True
        while has_more:
            found, has_more = self.next_page()
            yield from found

    def _check_authors(self, rows: list[dict[str, Any]]) -> None:
        turns = TimeSlice()
        for row in rows if self._authors else ():
            turns.give()
            segment = self._scope._replace(name=row["name"], is_prefix=False)
            if refused := self._authors.refusal(segment, _written_s(row)):
                raise _Withdrawn(*refused)

    def _segment(self, row: dict[str, Any]) -> _Segment:
        path = wsgi_of(f"{self._root}/{row['name']}")
        etag, parameters = split(row["hash"])
        if "slo_etag" in parameters or "slo_etag" in row:
            raise SegmentFailed(path, "it is a static large object, which cannot be a segment of a dynamic one")
        if "symlink_etag" in row and TRAIL not in self._environ:
            return _Segment(path, row["symlink_etag"], int(row["symlink_bytes"]))
        if "symlink_path" in row and not row.get("version_symlink"):
            return self._target(path)
        return _Segment(path, etag, row["bytes"])

    def _target(self, path: str) -> _Segment:
        """Resolves a symlink whose listing row does not include the ETag and size of its target."""
        result = call(self._app, child_environ(self._environ, "HEAD", path, source=SOURCE))
        result.discard()
        headers = result.headers
        if result.status != HTTPStatus.OK:
            raise SegmentFailed(path, f"the response was {result.status_line}", result.status)
        return _Segment(path, headers.get("etag", "").strip('"'), int(headers.get("content-length", "0")))


def _written_s(row: dict[str, Any]) -> float:
    return datetime.fromisoformat(row["last_modified"]).replace(tzinfo=UTC).timestamp()


def _state_time_s(environ: Environ, path: ClientPath, scope: Scope, headers: Mapping[str, str]) -> float | None:
    """Returns the time of the earlier state that a request reads, or None if its segments need no check."""
    bucket, alias = environ.get(SNAPSHOT_ALIAS, ("", ""))
    if "content-location" in headers or not (SHOWN_AT in headers or bucket == path.container):
        return None  # The target of a symlink is read as it is now.
    info: ContainerInfo = environ[INFO].container(environ, path.account, path.container)
    if SHOWN_AT in headers:
        at_s = float(headers[SHOWN_AT])
    elif (names := parse_alias(alias)) and (snapshot := catalog_of(info.sysmeta).named(names[1])):
        at_s = snapshot.created_s + 1  # Its time is rounded down.
    else:
        return None
    return None if is_fixed_prefix(path, scope) and protected_since_s(info) <= at_s else at_s


def _has_links(rows: list[dict[str, Any]]) -> bool:
    return any("symlink_path" in row for row in rows)


class Dlo:
    def __init__(self, app: WSGIApp, settings: DloSettings, page_rows: int) -> None:
        """page_rows: The number of rows in a full page of a container listing."""
        self._app = app
        self._settings = settings
        self._page_rows = page_rows

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        method = environ["REQUEST_METHOD"]
        if method in ("GET", "HEAD"):
            path = client_path_of(environ)
            if path is not None and path.obj is not None:
                return self._read(environ, start_response, path)
        elif environ.get(_HEADER_KEY) and method in ("PUT", "POST"):
            path = client_path_of(environ)
            if path is not None and path.obj is not None and _names(environ[_HEADER_KEY]) is None:
                why = "X-Object-Manifest must be in the format container/prefix, percent-encoded UTF-8."
                return page(HTTPStatus.BAD_REQUEST, why)(environ, start_response)
        return self._app(environ, start_response)

    def _read(self, environ: Environ, start_response: StartResponse, path: ClientPath) -> Iterable[bytes]:
        result = call(self._app, environ)
        value = header_in(result.header_list, _HEADER)
        names = _names(value) if value else None
        if names is None or result.status not in _READABLE or _wants_manifest(environ):
            start_response(result.status_line, result.header_list)
            return result.body
        result.close()
        if result.status != HTTPStatus.OK:
            # The condition or range was evaluated against the manifest, not against the large object.
            result = call(self._app, {**plain_get(environ), "REQUEST_METHOD": "HEAD"})
            result.discard()
        response = self._respond(environ, path, result, names)
        return response(environ, start_response)

    def _respond(self, environ: Environ, path: ClientPath, result: SubResponse, names: tuple[str, str]) -> Response:
        scope, headers = Scope(account_of(result, path), *names, is_prefix=True), result.headers
        if TRAIL in environ:
            environ[TRAIL].append(scope)
        limits = combined(environ.get(LIMITS), headers.get(OF_LINKS), headers.get(DYNAMIC_READS))
        if not permits(limits, scope):
            return page(HTTPStatus.FORBIDDEN, BEYOND_LIMITS)
        stored = joined_authors(headers.get(reference_authors.OF_LINKS), headers.get(DYNAMIC_AUTHORS))
        authors = ReferenceAuthors(environ, stored)
        environ = {**environ, LIMITS: limits, **authors.passed_on()}
        until_s = _state_time_s(environ, path, scope, headers)
        segments = _Segments(self._app, environ, path.version, scope, authors, self._page_rows, until_s)
        try:
            first, has_more = segments.next_page()
        except _NoListing as error:
            refused = error.answer
            return Response(refused.status, refused.headers, refused.body)
        except _Withdrawn as error:
            return error.response
        except SegmentFailed as error:
            return failure_response(error)
        if has_more:
            return self._streamed(environ, result, segments.rest(first))
        large = self._large(environ, result, first)
        response = condition_failure(environ, large)
        if response is None and environ["REQUEST_METHOD"] == "HEAD":
            return Response(HTTPStatus.OK, {**large.headers, "content-length": str(large.size)})
        return response or _body(environ, large)

    def _large(self, environ: Environ, result: SubResponse, segments: list[_Segment]) -> LargeObject:
        text = "".join([segment.etag for segment in segments])
        etag = hashlib.md5(text.encode(), usedforsecurity=False).hexdigest()
        headers = {**_kept(result.headers), "etag": f'"{etag}"'}
        source = SegmentSource(self._app, environ, SOURCE)
        size = sum(segment.size for segment in segments)
        return LargeObject(headers, etag, size, lambda span: _parts(segments, span), source, self._rate_limiter())

    def _streamed(self, environ: Environ, result: SubResponse, segments: Iterator[_Segment]) -> Response:
        """Returns the response for an object whose listing has more than one page."""
        headers = {name: value for name, value in _kept(result.headers).items() if name != "etag"}
        source = SegmentSource(self._app, environ, SOURCE)
        large = LargeObject(headers, "", 0, lambda span: iter(()), source)
        response = condition_failure(environ, large)
        if response is not None or environ["REQUEST_METHOD"] == "HEAD":
            return response or Response(HTTPStatus.OK, headers, iter(()))
        body = SegmentBody(_whole_parts(segments), source, self._rate_limiter())
        try:
            body.begin()
        except SegmentFailed as error:
            return failure_response(error)
        return Response(HTTPStatus.OK, headers, body)

    def _rate_limiter(self) -> SegmentRateLimiter:
        settings = self._settings
        return SegmentRateLimiter(
            settings.rate_limit_under_size, settings.rate_limit_after_segment, settings.rate_limit_segments_per_sec
        )


def requested_prefix(environ: Environ, path: ClientPath) -> Scope | None:
    """Returns the segments of the manifest that a PUT or POST stores, or None if it stores no valid one."""
    names = _names(environ.get(_HEADER_KEY, ""))
    return None if names is None else Scope(path.account or "", *names, is_prefix=True)


def _body(environ: Environ, large: LargeObject) -> Response:
    request = Request(environ)
    specs = ranges.parse(request.header("range"))
    applies = range_applies(request.header("if-range"), large.etag, large.modified_s or 0)
    if specs is None or len(specs) > 1 or not applies:
        # As in Swift, a request for several ranges gets the whole object.
        return whole(large)
    spans = ranges.resolve(specs, large.size)
    if spans is None:
        return whole(large)
    if not spans:
        headers = {"content-range": ranges.unsatisfied(large.size), "accept-ranges": "bytes"}
        return page(HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE, "The requested range is not satisfiable.", headers)
    return partial(large, spans)


def _parts(segments: list[_Segment], span: ByteSpan) -> Iterator[Part]:
    position = 0
    for segment in segments:
        if position >= span.stop:
            return
        first, stop = max(span.start, position), min(span.stop, position + segment.size)
        if first < stop:
            yield SegmentPiece(segment.path, segment.etag, segment.size, ByteSpan(first - position, stop - position))
        position += segment.size


def _whole_parts(segments: Iterator[_Segment]) -> Iterator[Part]:
    for segment in segments:
        if segment.size:
            yield SegmentPiece(segment.path, segment.etag, segment.size, ByteSpan(0, segment.size))


def _names(value: str) -> tuple[str, str] | None:
    """Parses X-Object-Manifest into (container, prefix), as text. Returns None if the value is invalid."""
    try:
        text = text_of(unquote(value, encoding="latin-1")).removeprefix("/")
    except BadRequest:
        return None
    container, slash, prefix = text.partition("/")
    return (container, prefix) if container and slash and prefix and RESERVED not in text else None


def _wants_manifest(environ: Environ) -> bool:
    query = environ.get("QUERY_STRING", "")
    return "multipart-manifest" in query and Request(environ).query.get("multipart-manifest") == "get"


def _kept(headers: dict[str, str]) -> dict[str, str]:
    dropped = ("content-length", "content-range", ROW_ETAG)
    return {name: value for name, value in headers.items() if name not in dropped} | {"accept-ranges": "bytes"}


@reads(DloSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Dlo]:
    settings = settings_for(DloSettings, global_conf, local_conf)
    limits = load_cluster(swift_dir_of(global_conf)).limits
    return lambda app: Dlo(app, settings, limits.container_listing_limit)
