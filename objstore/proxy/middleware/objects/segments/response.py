"""The response for a large object whose parts are known: conditions, ranges, and the body that joins the parts."""

import logging
import os
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from objstore.core.errors import BadRequest
from objstore.core.http import ranges
from objstore.core.http.conditional import Conditions, PreconditionResult, parse_http_date, range_applies
from objstore.core.http.ranges import ByteSpan
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import HTML, Response, page
from objstore.proxy.middleware.objects.segments.body import PieceSource, SegmentBody, SegmentRateLimiter
from objstore.proxy.middleware.objects.segments.piece import Part, SegmentFailed

_log = logging.getLogger("objstore.segments")
_RANGE_TEXT = b"The object has no such range or part."


@dataclass(frozen=True, slots=True)
class LargeObject:
    """A large object that is being read.

    headers: The response headers, with lower-case names and without Content-Length.
    etag: The ETag, without quotes.
    parts: Returns the parts that make up a span of the object.
    source: Opens the parts.
    hold: Keeps the parts from being deleted, until its result is called.
    """

    headers: dict[str, str]
    etag: str
    size: int
    parts: Callable[[ByteSpan], Iterator[Part]]
    source: PieceSource
    pace: SegmentRateLimiter | None = None
    hold: Callable[[], Callable[[], None] | None] = lambda: None

    @property
    def modified_s(self) -> int | None:
        return parse_http_date(self.headers.get("last-modified", ""))


def condition_failure(environ: Environ, large: LargeObject) -> Response | None:
    """Returns the 304 or 412 that the client's conditions require, or None if they hold."""
    conditions = Conditions.of(Request(environ).header)
    if conditions is None:
        return None
    result = conditions.verdict(large.etag, large.modified_s)
    if result is PreconditionResult.PROCEED:
        return None
    headers = {**large.headers, "content-length": "0"}
    if result is PreconditionResult.NOT_MODIFIED:
        return Response(HTTPStatus.NOT_MODIFIED, headers)
    headers.pop("accept-ranges", None)
    return Response(HTTPStatus.PRECONDITION_FAILED, {**headers, "content-type": HTML})


def requested_spans(environ: Environ, large: LargeObject) -> tuple[ByteSpan, ...] | None:
    """Returns the spans that Range selects: None for the whole object, or () if the range is unsatisfiable."""
    request = Request(environ)
    specs = ranges.parse(request.header("range"))
    if specs is None or not range_applies(request.header("if-range"), large.etag, large.modified_s or 0):
        return None
    return ranges.resolve(specs, large.size)


def whole(large: LargeObject) -> Response:
    headers = {**large.headers, "content-length": str(large.size)}
    return _start(
        large, HTTPStatus.OK, headers, lambda: large.parts(ByteSpan(0, large.size)) if large.size else iter(())
    )


def partial(large: LargeObject, spans: Sequence[ByteSpan]) -> Response:
    """Returns a 206 for one or more spans, or a 416 for none."""
    headers = dict(large.headers)
    if not spans:
        return unsatisfiable(headers, large.size)
    if len(spans) == 1:
        headers["content-range"] = spans[0].content_range(large.size)
        headers["content-length"] = str(spans[0].size)
        return _start(large, HTTPStatus.PARTIAL_CONTENT, headers, lambda: large.parts(spans[0]))
    framing = ranges.multipart(spans, large.size, headers.get("content-type", ""), os.urandom(16).hex())
    headers["content-type"] = framing.content_type
    headers["content-length"] = str(framing.content_length)
    return _start(large, HTTPStatus.PARTIAL_CONTENT, headers, lambda: _framed(large, framing))


def unsatisfiable(headers: dict[str, str], size: int) -> Response:
    headers = {**headers, "content-range": ranges.unsatisfied(size)}
    return Response(HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE, headers, _RANGE_TEXT)


def _framed(large: LargeObject, framing: ranges.Multipart) -> Iterator[Part]:
    for head, span in framing.parts:
        yield head
        yield from large.parts(span)
    yield framing.tail


def _start(large: LargeObject, status: int, headers: dict[str, str], parts: Callable[[], Iterator[Part]]) -> Response:
    body = SegmentBody(parts(), large.source, large.pace, large.hold())
    try:
        body.begin()
    except SegmentFailed as error:
        return failure_response(error)
    return Response(status, headers, body)


def failure_response(error: SegmentFailed) -> Response:
    """Returns 409, or 503 if the servers of the segment have failed, because clients retry only that."""
    _log.warning("cannot read a large object: %s", error)
    if error.is_temporary:
        return page(HTTPStatus.SERVICE_UNAVAILABLE, "A segment of this object is unavailable. Please try again.")
    why = "A segment of this object is missing, has changed, cannot be decoded, or may not be read."
    response = page(HTTPStatus.CONFLICT, why)
    response.error = BadRequest(why)  # S3 clients get this text in place of the default for 409.
    return response
