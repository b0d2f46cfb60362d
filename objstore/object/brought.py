"""Writes that another copy has brought here before the proxy's own request came.

A proxy dates a write again when a majority refuses it (proxy/timestamps.py). But one that a majority has had, by
whatever way, may have been read: dated again, it would come back after what has replaced it. So a server remembers what
it was brought, and answers the late request for it as if it had done that itself.

The memory is shared by the server's workers, and need not outlast a request: a write is forgotten when another takes
its place in the table.
"""

from __future__ import annotations

import hashlib
import mmap

from objstore.core.errors import Conflict
from objstore.core.headers import LATER
from objstore.http.dispatch import Handler
from objstore.http.errors import refused
from objstore.http.request import Request
from objstore.http.response import Response, plain
from objstore.http.status import HTTPStatus, is_success
from objstore.object.context import ObjectContext
from objstore.wire.object_read import CHANGED
from objstore.wire.promise import Order
from objstore.wire.update_targets import LISTED

_SLOTS = 1 << 14
_KEY_BYTES = 8
_DONE = {"PUT": HTTPStatus.CREATED, "POST": HTTPStatus.ACCEPTED, "DELETE": HTTPStatus.NO_CONTENT}
_REPLACED = frozenset({HTTPStatus.CONFLICT, HTTPStatus.NOT_FOUND})


class BroughtWrites:
    """Made before the workers are forked. It wraps the handlers of PUT, POST and DELETE."""

    def __init__(self, context: ObjectContext) -> None:
        self._context = context
        self._keys = memoryview(mmap.mmap(-1, _SLOTS * _KEY_BYTES)).cast("Q")

    def remembering(self, handler: Handler) -> Handler:
        """For what other copies bring."""

        def handle(request: Request) -> Response:
            response = handler(request)
            # A tombstone is stored where there was nothing, too.
            is_stored = is_success(response.status) or response.headers.get(CHANGED) == request.timestamp().internal
            if is_stored and response.status != HTTPStatus.CONFLICT and LATER not in response.headers:
                key = self._key(request)
                self._keys[key % _SLOTS] = key
            return response

        return handle

    def recalling(self, handler: Handler) -> Handler:
        """For what proxies send."""

        def handle(request: Request) -> Response:
            try:
                response = handler(request)
            except Conflict as error:
                response = refused(error, {})
            if response.status not in _REPLACED or Order.of(request.header) is not Order.LAST:
                return response
            key = self._key(request)
            return self._done(request, response) if self._keys[key % _SLOTS] == key else response

        return handle

    def _done(self, request: Request, refusal: Response) -> Response:
        """Its rows were sent with the refusal; or what has replaced it has rows of its own."""
        _, address = self._context.locate(request)
        rows = {name: value for name, value in refusal.headers.items() if name == LISTED}
        own = self._context.vote(address) | self._context.primaries(address)
        return plain(_DONE[request.method], headers=rows | own)

    def _key(self, request: Request) -> int:
        """With the ETag: two proxies may have given one date to different bodies."""
        _, address = self._context.locate(request)
        etag = (request.header("etag") or "").strip('"') if request.method == "PUT" else ""
        write = (address.device, address.policy_index, address.hash_hex, request.method, request.timestamp().internal)
        return int.from_bytes(hashlib.blake2b(ascii((write, etag)).encode(), digest_size=_KEY_BYTES).digest())
