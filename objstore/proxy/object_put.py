"""ObjectPuts: the body of a PUT, from the client to every replica. See doc/formats/servers.md.

A body of up to SMALL_PUT_BYTES is read first and goes to each replica together with its head, in one send. Anything
longer or of unknown length is relayed as it comes (upload.py).
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping

from objstore.core.errors import WrongBody
from objstore.core.headers import title
from objstore.core.row_etag import completed
from objstore.core.timestamp import Timestamp
from objstore.http.environ import BEFORE_COMMIT, UPLOAD_FOOTERS
from objstore.http.hooks import BeforeCommit
from objstore.http.request import Request
from objstore.http.response import HTML, Response, page
from objstore.http.status import HTTPStatus
from objstore.proxy.answers import failure
from objstore.proxy.compare import TOO_LATE, Comparison, Turn, is_conditional, may_be_stored
from objstore.proxy.container_deletion import ContainerDeletions
from objstore.proxy.object_change import NO_BODY, Change, Changes
from objstore.proxy.services import Services
from objstore.proxy.timestamps import ATTEMPTS, later
from objstore.proxy.upload import Upload, new_boundary
from objstore.proxy.write import Write
from objstore.wire.container_update import ROW_ETAG
from objstore.wire.object_put import Framing
from objstore.wire.object_read import CHANGED

SMALL_PUT_BYTES = 65536
_NO_FOOTERS: Mapping[str, str] = {}
_ROW_ETAG = title(ROW_ETAG)


class ObjectPuts:
    """One per worker."""

    def __init__(self, services: Services, deletions: ContainerDeletions, changes: Changes) -> None:
        self._services = services
        self._deletions = deletions
        self._changes = changes

    def put(self, change: Change, length: int | None) -> Response:
        """length: of the body; None where only its end will tell."""
        if length is not None and length <= SMALL_PUT_BYTES:
            return self._put_small(change, length)
        return self._put_large(change, length)

    def _put_small(self, change: Change, length: int) -> Response:
        request = change.request
        comparison = self._changes.comparison(change)
        if comparison is not None and (request.header("expect") is not None or BEFORE_COMMIT in request.environ):
            # Before the client sends a body that it holds back, and before a filter changes what is there.
            refused = comparison.look()
            if refused is not None:
                return refused
        body = request.body.read(length) if length else b""
        etag = hashlib.md5(body, usedforsecurity=False).hexdigest()
        try:
            footers = _footers(request, etag)
        except WrongBody:
            return _mismatch(change.stamp)
        refused = _refused_at_the_end(request)
        if refused is not None:
            return refused
        if length:
            framing, sent = ("Content-Length", str(length)), body
        else:
            framing, sent = ("Transfer-Encoding", "chunked"), b"0\r\n\r\n"

        stamps: list[Timestamp] = []

        def store(turn: Turn) -> Write:
            stamps.append(turn.stamp)
            headers = self._changes.headers(change, turn)
            if footers:
                headers = [*(item for item in headers if item[0] not in footers), *footers.items()]
            # The ETag makes every server check what arrived before it stores anything.
            headers += [("Etag", etag), framing]
            return self._services.write_object(
                change.place,
                self._changes.plan(change, headers, sent),
                order=turn.order,
                use_replication=change.is_replicated,
            )

        written = self._changes.carry_out(change, comparison, store)
        if not isinstance(written, Response):
            return self._stored(change, *written, etag)
        if stamps:
            self._doubt(change, max(stamps))
        return written

    def _put_large(self, change: Change, length: int | None) -> Response:
        comparison = self._changes.comparison(change)
        refused = comparison.look() if comparison is not None else None
        if refused is not None:
            return refused
        change, upload = self._opened(change, length)
        if not upload.is_open:
            return _refusal(upload.write, change.stamp)
        try:
            return self._relayed(change, length, upload, comparison)
        finally:
            upload.abandon()

    def _relayed(self, change: Change, length: int | None, upload: Upload, comparison: Comparison | None) -> Response:
        if not upload.relay(change.request.body, self._services.cluster.limits.max_file_size, length):
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        etag = upload.digest.etag
        try:
            footers = _footers(change.request, etag)
        except WrongBody:
            return _mismatch(change.stamp)
        refused = _refused_at_the_end(change.request)
        if comparison is None and change.is_strictly_ordered:
            # It follows what was written while its body came: that may have had a condition, or been a POST.
            ended = self._services.clock.now()
            if ended > change.stamp and upload.date(ended):
                change = change._replace(stamp=ended)
        turn = refused or (Turn(change.stamp) if comparison is None else comparison.admit(change.stamp))
        if isinstance(turn, Response):
            return turn
        status = upload.finish({**footers, **dict(turn.headers)}, is_promised=turn.is_promised)
        if turn.is_promised and status in TOO_LATE:
            # The body is gone: only the client can send it again.
            self._doubt(change, change.stamp)
            return failure(HTTPStatus.SERVICE_UNAVAILABLE if may_be_stored(upload.write) else HTTPStatus.CONFLICT)
        return self._stored(change, change.stamp, upload.write, etag)

    def _opened(self, change: Change, length: int | None) -> tuple[Change, Upload]:
        """An upload for which the servers wait, if they do; with a later timestamp where something later is there."""
        services, place = self._services, change.place
        for attempt in range(1, ATTEMPTS + 1):
            boundary = new_boundary()
            upload = services.upload(
                place,
                self._changes.plan(change, [*self._changes.headers(change), *Framing(boundary, length).headers()]),
                boundary,
                needs_footers=UPLOAD_FOOTERS in change.request.environ,
                is_strong=is_conditional(change.request),
                use_replication=change.is_replicated,
            )
            replies = [*upload.write.replies, *upload.write.ready_heads]
            stamp = later(change.request, change.stamp, replies, services.clock.now())
            if stamp is None or attempt == ATTEMPTS:
                break
            upload.abandon()
            change = change._replace(stamp=stamp)
        return change, upload

    def _stored(self, change: Change, stamp: Timestamp, write: Write, etag: str) -> Response:
        """The answer to a PUT whose body has gone out, with this timestamp."""
        status = write.status
        if status == HTTPStatus.CREATED:
            is_listed = self._changes.is_listed(change, stamp, write, etag)
            doubt = self._doubt(change, stamp)
            if doubt is not None or not is_listed:
                return failure(doubt or HTTPStatus.SERVICE_UNAVAILABLE)
        elif write.stored or write.replicas.unanswered:
            self._doubt(change, stamp)
        return _put_answer(status, etag, stamp)

    def _doubt(self, change: Change, stamp: Timestamp) -> int | None:
        """As ContainerDeletions.doubt. What was put into a container that is gone is deleted, but nothing later. So is
        a PUT that has failed: the row of one copy would bring the container back."""
        account, container, _ = change.names
        doubt = self._deletions.doubt(change.request, account, container)
        if doubt == HTTPStatus.NOT_FOUND:
            change = change._replace(stamp=Timestamp(stamp.ticks + 1))
            plan = self._changes.plan(change, [*self._changes.headers(change), NO_BODY], method="DELETE")
            self._services.delete(change.place, plan, use_replication=change.is_replicated)
        return doubt


def _footers(request: Request, etag: str) -> Mapping[str, str]:
    """What a filter has stored with the body that came. Raises WrongBody when that is not the one the client meant: its
    Etag header, quoted or bare, is not the MD5 of it."""
    given = (request.header("etag") or "").strip().strip('"')
    if given and given != etag:
        raise WrongBody(given, etag)
    source = request.environ.get(UPLOAD_FOOTERS)
    if source is None:
        return _NO_FOOTERS
    found: Mapping[str, str] = source.footers()
    row_etag = found.get(_ROW_ETAG)
    return found if row_etag is None else {**found, _ROW_ETAG: completed(row_etag, etag)}


def _refused_at_the_end(request: Request) -> Response | None:
    """What a filter says now that the body is here, and right."""
    ask: BeforeCommit | None = request.environ.get(BEFORE_COMMIT)
    return None if ask is None else ask()


def _mismatch(stamp: Timestamp) -> Response:
    return page(HTTPStatus.UNPROCESSABLE_ENTITY, headers={"last-modified": stamp.http_date})


def _put_answer(status: int, etag: str, stamp: Timestamp) -> Response:
    times = {"last-modified": stamp.http_date, CHANGED: stamp.internal}
    if status == HTTPStatus.CREATED:
        return Response(status, {"content-type": HTML, "etag": etag, **times})
    if status == HTTPStatus.CONFLICT:
        # A newer object is there already: this one was accepted and has been overwritten.
        headers = {**times, **({"etag": etag} if etag else {})}
        return page(HTTPStatus.ACCEPTED, "The request is accepted for processing.", headers)
    if status == HTTPStatus.UNPROCESSABLE_ENTITY:
        # The client's body was right when it came here: it was damaged between us and the servers.
        return failure(HTTPStatus.SERVICE_UNAVAILABLE)
    return failure(status)


def _refusal(write: Write, stamp: Timestamp) -> Response:
    """No body was sent: one replica's precondition speaks for the object, one newer object too."""
    statuses = {reply.status for reply in write.replies}
    if HTTPStatus.PRECONDITION_FAILED in statuses:
        return page(HTTPStatus.PRECONDITION_FAILED)
    if HTTPStatus.CONFLICT in statuses:
        return _put_answer(HTTPStatus.CONFLICT, "", stamp)
    return failure(write.status)
