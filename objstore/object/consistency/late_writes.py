"""Handles write requests that arrive late, after replication has delivered the write or a newer write has replaced it.

A proxy retries a write with a new timestamp if a majority refuses it (proxy/server/write/timestamps.py). But a write
that a majority has had, by any route, may have been read. With a new timestamp it would reappear after the write that
replaced it. A server therefore remembers the writes that it has received by replication, and responds to the late
request as if it had executed it.

In the listing, a replaced write is represented by the row of the current version. That version may not be acknowledged
yet, and its row may not be on a majority. The server therefore sends that row for the late write too
(proxy/server/consistency/row_quorum.py).
"""

from collections.abc import Mapping
from contextlib import suppress

from objstore.core.entries import key_of, whole_key
from objstore.core.errors import Conflict, DomainError
from objstore.core.http.headers import LATER, is_true
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.wire import update_targets
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.fragments import OBJECT_ETAG
from objstore.core.wire.object_read import CHANGED
from objstore.core.wire.update_targets import AGAIN, LISTED
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.dispatch import Handler
from objstore.http.wsgi.errors import refused
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, plain
from objstore.object.consistency.write_notes import NoteTable, key, table
from objstore.object.context import ObjectContext
from objstore.object.updates.container_updates import MoreHeaders, RowUpdate, container_replicas
from objstore.object.updates.stored_row import row_of
from objstore.storage.address import ObjectAddress
from objstore.storage.keys import id_in

_DONE = {"PUT": HTTPStatus.CREATED, "POST": HTTPStatus.ACCEPTED, "DELETE": HTTPStatus.NO_CONTENT}
_REPLACED = frozenset({HTTPStatus.CONFLICT, HTTPStatus.NOT_FOUND})


class LateWrites:
    """A wrapper for the handlers of PUT, POST and DELETE."""

    def __init__(self, context: ObjectContext) -> None:
        self._context = context
        self._notes = table(NoteTable.LATE)

    def wrap_replicated(self, handlers: Mapping[str, Handler]) -> dict[str, Handler]:
        """Wraps the handlers of replicated writes, by method."""
        return {method: self._remembering(handler) for method, handler in handlers.items()}

    def wrap_proxied(self, handlers: Mapping[str, Handler]) -> dict[str, Handler]:
        """Wraps the handlers of writes from proxies, by method.

        A proxy repeats a POST if other replicas lacked the object, and that repetition counts as late too.
        """
        handlers = {**handlers, "POST": self._remembering(handlers["POST"])}
        return {method: self._recalling(handler) for method, handler in handlers.items()}

    def remember(
        self, address: ObjectAddress, timestamp: Timestamp, method: str, etag: str, age_s: float = 0.0
    ) -> None:
        """Notes a replicated write or a POST that was stored without a handler, and that no later POST has changed."""
        if method != "PUT" or self._is_greatest(address):
            self._notes.note(key(address, timestamp, method, etag if method == "PUT" else ""), 1, age_s)

    def _is_greatest(self, address: ObjectAddress) -> bool:
        """Returns False for an entry that has arrived below another one. Its proxy's write would have been refused."""
        own, context = id_in(address), self._context
        if own is None:
            return True
        with suppress(DomainError):
            null = context.null_address(address._replace(name=whole_key(key_of(address.name))))
            page = context.threads.read_short(address.device, context.engine(null).entry_page, null, ZERO)
            return page.greatest == own
        return False

    def _remembering(self, handler: Handler) -> Handler:
        def handle(request: Request) -> Response:
            response = handler(request)
            if is_stored(request, response) and LATER not in response.headers:
                if request.method != "PUT" or self._is_greatest(self._context.locate(request)[1]):
                    self._notes[self._key(request)] = 1
            return response

        return handle

    def _recalling(self, handler: Handler) -> Handler:
        def handle(request: Request) -> Response:
            try:
                response = handler(request)
            except Conflict as error:
                response = refused(error, {})
            return self._late(request, response) if response.status in _REPLACED else response

        return handle

    def _late(self, request: Request, refusal: Response) -> Response:
        is_last = WriteOrder.of(request.header) is WriteOrder.LAST
        was_replicated = is_last and self._notes[self._key(request)]
        if not (was_replicated or (is_last and _is_deleted_later(request, refusal)) or is_true(request.header(AGAIN))):
            return refusal
        rows = {LISTED: refusal.headers[LISTED]} if LISTED in refusal.headers else self._report(request)
        if not was_replicated:
            refusal.headers |= rows
            return refusal
        _, address = self._context.locate(request)
        own = self._context.sync_headers(address) | self._context.primaries(address)
        return plain(_DONE[request.method], headers={**rows, **own})

    def _report(self, request: Request) -> MoreHeaders:
        """Sends the row of the current version, if that version is this write or a newer one."""
        path, address = self._context.locate(request)
        _, stored = self._context.stat(address)
        if stored.timestamp is None or stored.timestamp < request.timestamp():
            return update_targets.listed(())
        reports = [RowUpdate(row_of(path, address.policy_index, stored), container_replicas(request, path))]
        return self._context.updates.send(address.device, address.policy_index, reports, is_again=True)

    def _key(self, request: Request) -> int:
        """Returns the key of a write's note. It includes the ETag, because two proxies may give different bodies the
        same timestamp."""
        _, address = self._context.locate(request)
        etag = (
            (request.header(OBJECT_ETAG) or request.header("etag") or "").strip('"') if request.method == "PUT" else ""
        )
        return key(address, request.timestamp(), request.method, etag)


def is_stored(request: Request, response: Response) -> bool:
    """Returns whether a write with this response is on disk. A DELETE stores a tombstone even if there was no
    object."""
    is_own = response.headers.get(CHANGED) == request.timestamp().internal
    return is_success(response.status) or (is_own and response.status != HTTPStatus.CONFLICT)


def _is_deleted_later(request: Request, refusal: Response) -> bool:
    """Returns whether a DELETE has met a newer tombstone. It then counts as done, although nothing was written."""
    is_gone = request.method == "DELETE" and refusal.status == HTTPStatus.NOT_FOUND
    return is_gone and timestamp_in(refusal.headers, CHANGED) > request.timestamp()
