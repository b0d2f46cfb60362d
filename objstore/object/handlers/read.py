"""The handler of GET and HEAD.

See doc/formats/servers.md. Source: object.jsonl and direct-object.jsonl in tests/vectors/wire.
"""

from __future__ import annotations

import os
import random
from collections.abc import Callable
from functools import partial

from objstore.core.http import ranges
from objstore.core.http.conditional import Conditions, PreconditionResult, range_applies
from objstore.core.http.ranges import ByteSpan
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, plain
from objstore.object.context import ObjectContext
from objstore.object.response_body import (
    SMALL_BYTES,
    TINY_BYTES,
    BodyChecker,
    CacheDroppingBody,
    MultipartBody,
    SpanBody,
    VerifiedBody,
    verified_bytes,
    verify_body,
)
from objstore.peers.local.objects import object_headers
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import CONTENT_LENGTH, CONTENT_TYPE, Absent, StoredObject
from objstore.wire.fragments import preferences_in
from objstore.wire.object_read import compared_etag, ignores_range, not_found_headers, opens_expired


class ReadHandler:
    """The handler of GET and HEAD."""

    def __init__(self, context: ObjectContext) -> None:
        self._context = context
        self._quarantine = partial(quarantine_object, context)

    def __call__(self, request: Request) -> Response:
        _, address = self._context.locate(request)
        primaries = self._context.primaries(address)
        read = partial(self._read, request, address)
        sync_headers, found = self._context.threads.open_short(address.device, read, _close_found)
        found.headers |= sync_headers | primaries
        return found

    def _read(self, request: Request, address: ObjectAddress) -> tuple[dict[str, str], Response]:
        """Opens the object and builds the response. All of it runs in a thread of the drive, so a small object costs
        one thread switch."""
        read: Callable[[ObjectAddress], StoredObject | Absent] = self._context.engine(address).open
        if address.policy_index in self._context.schemes:
            read = partial(self._context.engine(address).open, preferences=preferences_in(request.header))
        sync_headers, stored = self._context.read_vouched(address, read)
        if isinstance(stored, Absent):
            return sync_headers, not_found(stored)
        try:
            response = self._respond(request, stored)
        except BaseException:
            stored.close()
            raise
        if isinstance(response.body, bytes):
            stored.close()
        return sync_headers, response

    def _respond(self, request: Request, stored: StoredObject) -> Response:
        if stored.is_expired(self._context.clock.now()) and not opens_expired(request.header):
            return not_found(stored)
        headers = object_headers(stored)
        etag = compared_etag(request.header, stored.headers, stored.etag)
        modified_s = stored.timestamp.ceil_seconds
        conditions = Conditions.of(request.header)
        if conditions is not None:
            result = conditions.verdict(etag, modified_s)
            if result is not PreconditionResult.PROCEED:
                headers[CONTENT_LENGTH] = "0"
                status = (
                    HTTPStatus.NOT_MODIFIED
                    if result is PreconditionResult.NOT_MODIFIED
                    else HTTPStatus.PRECONDITION_FAILED
                )
                return Response(status, headers)
        if request.method == "HEAD":
            headers[CONTENT_LENGTH] = str(stored.size)
            return Response(HTTPStatus.OK, headers)
        spans = self._spans(request, stored, etag, modified_s)
        return self._whole(request, stored, headers) if spans is None else self._partial(stored, headers, spans)

    def _spans(self, request: Request, stored: StoredObject, etag: str, modified_s: int) -> tuple[ByteSpan, ...] | None:
        """Returns the byte ranges that the Range header selects, or None for the whole body."""
        specs = ranges.parse(request.header("range"))
        if specs is None or not range_applies(request.header("if-range"), etag, modified_s):
            return None
        if ignores_range(request.header, stored.headers):
            return None
        return ranges.resolve(specs, stored.size)

    def _whole(self, request: Request, stored: StoredObject, headers: dict[str, str]) -> Response:
        headers[CONTENT_LENGTH] = str(stored.size)
        if stored.size == 0:
            return Response(HTTPStatus.OK, headers)
        checker = body_checker(self._context, stored)
        if TINY_BYTES < stored.size <= SMALL_BYTES and stored.body.fd is not None:
            verify_body(stored, checker, self._context.threads, self._quarantine)
            return Response(HTTPStatus.OK, headers, SpanBody(stored, ByteSpan(0, stored.size), self._context.threads))
        if stored.size <= SMALL_BYTES:
            return Response(
                HTTPStatus.OK, headers, verified_bytes(stored, checker, self._context.threads, self._quarantine)
            )
        body: VerifiedBody | SpanBody
        if checker.checks_anything:
            body = VerifiedBody(stored, checker, self._context.threads, self._quarantine)
        else:
            body = SpanBody(stored, ByteSpan(0, stored.size), self._context.threads)
        return Response(HTTPStatus.OK, headers, self._cached(request, stored, body))

    def _partial(self, stored: StoredObject, headers: dict[str, str], spans: tuple[ByteSpan, ...]) -> Response:
        if not spans:
            headers["content-range"] = ranges.unsatisfied(stored.size)
            body = b"<html><h1>Requested Range Not Satisfiable</h1></html>"
            return Response(HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE, headers, body)
        if stored.size <= SMALL_BYTES:
            verify_body(stored, BodyChecker(stored, may_use_md5=False), self._context.threads, self._quarantine)
        if len(spans) == 1:
            span = spans[0]
            headers["content-range"] = span.content_range(stored.size)
            headers[CONTENT_LENGTH] = str(span.size)
            return Response(HTTPStatus.PARTIAL_CONTENT, headers, SpanBody(stored, span, self._context.threads))
        framing = ranges.multipart(spans, stored.size, headers.get(CONTENT_TYPE, ""), os.urandom(16).hex())
        headers[CONTENT_TYPE] = framing.content_type
        headers[CONTENT_LENGTH] = str(framing.content_length)
        return Response(HTTPStatus.PARTIAL_CONTENT, headers, MultipartBody(stored, framing, self._context.threads))

    def _cached(
        self, request: Request, stored: StoredObject, body: VerifiedBody | SpanBody
    ) -> VerifiedBody | SpanBody | CacheDroppingBody:
        settings = self._context.settings
        if stored.size <= settings.keep_cache_size or settings.keep_cache_private:
            return body
        is_private = request.header("x-auth-token") is not None or request.header("x-storage-token") is not None
        return CacheDroppingBody(body, stored, self._context.threads) if is_private else body


def not_found(stored: StoredObject | Absent) -> Response:
    """Returns the 404 for an object that is absent or has expired."""
    headers = not_found_headers(stored.timestamp)
    return plain(HTTPStatus.NOT_FOUND, headers=headers | stored.versions.headers() if stored.versions else headers)


def _close_found(found: tuple[dict[str, str], Response]) -> None:
    """Close the object of a response that will not be sent."""
    body = found[1].body
    if isinstance(body, VerifiedBody | SpanBody | MultipartBody | CacheDroppingBody):
        body.close()


def body_checker(context: ObjectContext, stored: StoredObject) -> BodyChecker:
    return BodyChecker(stored, may_use_md5=random.uniform(0, 100) < context.settings.etag_validate_pct)


def quarantine_object(context: ObjectContext, stored: StoredObject, problem: str) -> None:
    """Quarantines a corrupt object if it is still there, and logs that."""
    address = stored.address
    where = context.threads.run_short(
        address.device, context.engine(address).quarantine, address, stored.data_timestamp, stored.fragment_index
    )
    context.logger.error(
        "device=%s partition=%s name=%r: quarantined to %s: %s",
        address.device, address.partition, address.name, where, problem,
    )  # fmt: skip
