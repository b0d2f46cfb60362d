"""Transfers the body of an object PUT from the client to the policy's ObjectWriter. See doc/formats/servers.md.

A body of up to SMALL_PUT_BYTES is read first, so that it can be sent together with the request heads. So is a longer
one that can travel as write records, while the worker has memory for it (proxy/server/write/body_budget.py). Any other
body is staged on the drives, from shared memory (local_staging.py) or as a stream (staged_upload.py, both in
proxy/server/write/). Either way, the same write follows.
"""

import hashlib
from collections.abc import Callable, Mapping
from contextlib import closing
from functools import partial

from objstore.backend.consistency.quorum import fragment_write_quorum, majority
from objstore.core.errors import ClientDisconnected, EtagMismatch
from objstore.core.http.headers import environ_key, title
from objstore.core.policy import ERASURE_CODING
from objstore.core.row_etag import completed
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import ID_TAKEN, follow_up_timestamp
from objstore.core.wire.container_update import ROW_ETAG
from objstore.core.wire.object_put import SAME_WRITE
from objstore.core.wire.object_read import CHANGED
from objstore.core.wire.shared_upload import SHARED_MEMORY
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import BEFORE_COMMIT, CONDITION, NAMED_BY_TIME, UPLOAD_FOOTERS
from objstore.http.wsgi.free_space import is_part_of_deletion
from objstore.http.wsgi.hooks import BeforeCommit, BodyCheck, OverwriteCondition
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import HTML, Response, page
from objstore.http.wsgi.subrequest import IteratorInput
from objstore.proxy.adapter.unversioned_writes import NOT_WRITTEN
from objstore.proxy.authz.original_time import ORIGINAL_TIME_KEY, take_original_time
from objstore.proxy.server.consistency.conditional_write import PromisedWrite, WriteAttempt, is_conditional
from objstore.proxy.server.consistency.container_deletion import ContainerDeletions
from objstore.proxy.server.handlers.entry_additions import EntryAddition
from objstore.proxy.server.handlers.object_change import ObjectChange, ObjectChanges
from objstore.proxy.server.moves.write import SpanningWrite
from objstore.proxy.server.responses import failure, replaced_stub, replaced_upload
from objstore.proxy.server.services import Services
from objstore.proxy.server.write.body_budget import BodyBudget
from objstore.proxy.server.write.local_staging import LocalStaging, LocalUpload
from objstore.proxy.server.write.replicated_write import ReplicatedWrite
from objstore.proxy.server.write.staged_upload import StagedObject, StagedUpload
from objstore.proxy.server.write.ties import TieBreaker
from objstore.proxy.server.write.timestamps import (
    Overwritten,
    Sent,
    is_done_by_quorum,
    timestamp_after_upload,
)

SMALL_PUT_BYTES = 65536
_IN_STAGE = frozenset({"Host", "User-Agent", "X-Trans-Id"})
_NO_FOOTERS: Mapping[str, str] = frozendict()
_ROW_ETAG, _ROW_ETAG_KEY = title(ROW_ETAG), environ_key(ROW_ETAG)


class _Outlasted(Exception):
    """The container was replaced before a write chose its timestamp, which could supersede an object of the new one."""


class ObjectPuts:
    """Executes object PUTs. There is one instance per worker."""

    def __init__(
        self,
        services: Services,
        deletions: ContainerDeletions,
        changes: ObjectChanges,
        last_check: Callable[[ObjectChange], Response | None] = lambda change: None,
    ) -> None:
        """last_check: Runs when a body has arrived, after the callbacks of the filters. It may refuse the write."""
        self._last_check = last_check
        self._services = services
        self._deletions = deletions
        self._changes = changes
        self._budget = BodyBudget()
        self._local = LocalStaging(services)
        self._ties = TieBreaker()

    def put(self, change: ObjectChange, length: int | None) -> Response:
        """Stores the object. `length` is the size of the body, or None if it is unknown."""
        if ORIGINAL_TIME_KEY in change.request.environ:
            imported = self._with_original_time(change)
            if isinstance(imported, Response):
                return imported
            change = imported
        if length is None or self._may_lack_space(change):
            return self._put_large(change, length)
        if length <= SMALL_PUT_BYTES:
            return self._put_small(change, length)
        if self._budget.take(change.place, length):
            try:
                return self._put_small(change, length)
            finally:
                self._budget.give_back(length)
        return self._put_large(change, length)

    def comparison(self, change: ObjectChange) -> PromisedWrite | None:
        """Works like ObjectChanges.comparison(). Every addition of an entry has one."""
        if change.addition is None:
            return self._changes.comparison(change)
        return EntryAddition(self._services, self._changes, change, partial(self._last_check, change))

    def _may_lack_space(self, change: ObjectChange) -> bool:
        """Returns whether full drives will probably refuse the write.

        It then waits for a quorum of 100 Continue like a large one, or it would stay on the drives that have space.
        """
        place = change.place
        full = self._services.errors.count_full(place.primaries)
        if not full or is_part_of_deletion(change.request.environ):
            return False
        is_coded, count = place.policy_type == ERASURE_CODING, len(place.primaries)
        return count - full < (fragment_write_quorum(place.erasure) if is_coded else majority(count))

    def _with_original_time(self, change: ObjectChange) -> ObjectChange | Response:
        """Gives an imported object its original time, if that is later than every write of the name.

        The PUT becomes a conditional write, so it gets 409 instead of being ordered before a concurrent write.
        """
        environ = change.request.environ
        wanted = take_original_time(change.request, change.stamp)
        if not isinstance(wanted, Timestamp):
            return change if wanted is None else wanted
        environ.setdefault(CONDITION, lambda: None)
        conditional = self._changes.comparison(change)
        assert conditional is not None
        refused = conditional.evaluate()
        if refused is not None:
            return refused
        if wanted <= conditional.last_change:
            return change
        environ["HTTP_X_TIMESTAMP"] = wanted.internal
        return change._replace(stamp=wanted)

    def _put_small(self, change: ObjectChange, length: int) -> Response:
        request = change.request
        conditional = self.comparison(change)
        if conditional is not None and _is_checked_early(request, length):
            refused = refusal_before_body(request, conditional)
            if refused is not None:
                return refused
        body = request.body.read(length) if length else b""
        if len(body) < length:
            body = _completed(request, body, length)
        return self._write(change, conditional, body, hashlib.md5(body, usedforsecurity=False).hexdigest())

    def _write(
        self, change: ObjectChange, conditional: PromisedWrite | None, body: bytes | StagedObject, etag: str
    ) -> Response:
        """Writes the object after its body has been received."""
        request = change.request
        try:
            footers = upload_footers(request, etag)
        except EtagMismatch:
            return _mismatch(change.stamp)
        refused = self._refusal_before_commit(change)
        if refused is not None:
            return refused
        if (later := self._changes.with_current_move(change)) is not change:
            change, conditional = later, self.comparison(later)
        changes, ties = self._changes, self._ties
        may_tie = change.is_strictly_ordered
        if ties.absent and may_tie and conditional is None:
            change = change._replace(stamp=ties.distinct(change.place, change.stamp))
        timestamps: list[Timestamp] = []

        def store(attempt: WriteAttempt) -> ReplicatedWrite:
            is_new = attempt.stamp.ticks > max(timestamps, default=change.stamp).ticks
            if is_new and changes.has_outlasted_container(change):
                raise _Outlasted
            timestamps.append(attempt.stamp)
            own = changes.of_attempt(change, attempt.stamp)
            headers = changes.headers(own, attempt)
            if footers:
                headers = [*(item for item in headers if item[0] not in footers), *footers.items()]
            return changes.writer(own).put(partial(changes.plan, own), headers, body, etag, attempt.order)

        try:
            written = changes.execute(change, conditional, store)
        except _Outlasted:
            written = failure(HTTPStatus.SERVICE_UNAVAILABLE)
        if isinstance(written, Sent):
            if may_tie and ties.needs_repeating(change.place, written):
                store(WriteAttempt(follow_up_timestamp(written.stamp)))
            return self._stored(changes.of_attempt(change, written.stamp), *written, etag)
        if isinstance(written, Overwritten):
            doubt = self._check_container(change, written.stamp)
            status = HTTPStatus.CONFLICT if written.reply is None else HTTPStatus.CREATED
            return _put_response(doubt or status, etag, written.stamp)
        if timestamps:
            self._check_container(changes.of_attempt(change, max(timestamps)), max(timestamps))
        if written.status == HTTPStatus.ACCEPTED:
            if isinstance(conditional, SpanningWrite):
                successor = changes.in_policy(change, conditional.current_policy)
                if not changes.is_successor_listed(successor, change.stamp):
                    return failure(HTTPStatus.SERVICE_UNAVAILABLE)
            written.headers["etag"] = etag
        return written

    def _refusal_before_commit(self, change: ObjectChange) -> Response | None:
        """Calls the filters' hook and the last check, after the body has been received and verified."""
        hook: BeforeCommit | None = change.request.environ.get(BEFORE_COMMIT)
        refused = (None if hook is None else hook()) or self._last_check(change)
        if refused is not None:
            refused.headers[NOT_WRITTEN] = "true"
        return refused

    def _put_large(self, change: ObjectChange, length: int | None) -> Response:
        conditional = self.comparison(change)
        refused = refusal_before_body(change.request, conditional)
        if refused is not None:
            return refused
        is_strong = conditional is not None
        if length is not None and self._may_stage_locally(change, length):
            with self._local.upload(change.place, length) as local:
                if local is not None:
                    return self._put_local(change, length, local, is_strong=is_strong)
        return self._put_streamed(change, length, is_strong=is_strong)

    def _may_stage_locally(self, change: ObjectChange, length: int) -> bool:
        """Returns False if the servers need the headers of STAGE, or should be able to refuse the body in advance."""
        services, environ = self._services, change.request.environ
        if length > services.cluster.limits.max_file_size:
            return False
        is_special = change.is_replicated or is_part_of_deletion(environ)
        return not is_special and not services.errors.count_full(change.place.primaries)

    def _put_local(self, change: ObjectChange, length: int, local: LocalUpload, *, is_strong: bool) -> Response:
        self._open_channels(change)
        local.receive(change.request.body)
        staged = local.stage(change.policy_index)
        if staged is not None:
            return self._write_staged(change, staged, local.etag)
        change.request.environ["wsgi.input"] = IteratorInput(map(bytes, local.pieces), length)
        return self._put_streamed(change, length, is_strong=is_strong)

    def _put_streamed(self, change: ObjectChange, length: int | None, *, is_strong: bool) -> Response:
        headers = [
            (name, value)
            for name, value in self._changes.headers(change)
            if name in _IN_STAGE or name.startswith("X-Backend-")
        ]
        with self._local.window(change.place, length) as window:
            headers += [] if window is None else [(title(SHARED_MEMORY), window.address)]
            with closing(self._changes.writer(change).stage(headers, length, is_strong=is_strong)) as staging:
                staging.upload.window = window
                return self._put_staged(change, length, staging)

    def _put_staged(self, change: ObjectChange, length: int | None, staging: StagedUpload) -> Response:
        upload, limit_bytes = staging.upload, self._services.cluster.limits.max_file_size
        if not upload.is_open:
            return failure(upload.write.status)
        self._open_channels(change)
        staged = staging.stage() if upload.relay(change.request.body, limit_bytes, length) else None
        if staged is None:
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        return self._write_staged(change, staged, upload.etag)

    def _open_channels(self, change: ObjectChange) -> None:
        for place in (change.place, *self._changes.row_places(change).values()):
            self._services.open_write_channels(place.members, change.is_replicated)

    def _write_staged(self, change: ObjectChange, staged: StagedObject, etag: str) -> Response:
        if change.own_timestamp is None:
            change = change._replace(stamp=timestamp_after_upload(change.stamp, self._services.clock, change.expires))
        return self._write(change, self.comparison(change), staged, etag)

    def _stored(self, change: ObjectChange, stamp: Timestamp, write: ReplicatedWrite, etag: str) -> Response:
        """Returns the response to a PUT whose body has been sent with this timestamp."""
        status = write.status
        # A failed conditional PUT cannot count as overwritten, because the later write may have had the same condition.
        is_in_doubt = status == HTTPStatus.SERVICE_UNAVAILABLE and is_conditional(change.request)
        if _has_taken_id(change, write):
            if self._gives_up_id(change, stamp, write):
                return page(HTTPStatus.CONFLICT, headers={ID_TAKEN: "true"})
            is_in_doubt = True
        status = HTTPStatus.SERVICE_UNAVAILABLE if is_in_doubt else write.settled(status)
        if status == HTTPStatus.CONFLICT and not self._changes.is_successor_listed(change, stamp, write):
            status = HTTPStatus.SERVICE_UNAVAILABLE  # Listings must include the write that has overwritten it.
        if is_success(status):
            status = HTTPStatus.CREATED  # The commit of a fragment gets 202 if a later write has replaced it.
            is_listed = self._changes.is_visible(change, stamp, write, etag)
            doubt = self._check_container(change, stamp)
            if doubt is not None or not is_listed:
                return failure(doubt or HTTPStatus.SERVICE_UNAVAILABLE)
        elif write.stored or write.replicas.unanswered:
            self._check_container(change, stamp)
        response = _put_response(status, etag, stamp)
        response.headers |= replaced_upload(write) | replaced_stub(write)
        return response

    def _gives_up_id(self, change: ObjectChange, stamp: Timestamp, write: ReplicatedWrite) -> bool:
        """Returns whether a version that shares its id with another write is certain never to be read.

        If a quorum has this version, the other write has not been acknowledged. One tombstone then removes both.
        """
        if not change.place.settings.is_strong:
            return False
        if is_done_by_quorum(write, "PUT"):
            return is_success(self._changes.roll_back(change, stamp).status)
        replies = (*write.prepare_replies, *write.counted_replies)
        refusals = [each for each in replies if each.status == HTTPStatus.CONFLICT and SAME_WRITE not in each.headers]
        return len({each.slot for each in refusals if each.is_primary}) >= write.quorum.quorum

    def _check_container(self, change: ObjectChange, stamp: Timestamp) -> int | None:
        """Checks the container as ContainerDeletions.doubt does, and rolls the PUT back if the container is gone.

        Later writes are not affected. A failed PUT is rolled back too, because the row of a single copy would revive
        the container. The status is then 410, and 503 for the client: a 404 would deny that anyone has read the object.
        """
        account, container, _ = change.names
        doubt = self._deletions.doubt(change.request, account, container, change.container)
        if doubt not in (HTTPStatus.NOT_FOUND, HTTPStatus.GONE):
            return doubt
        is_in_doubt = self._changes.void(change, stamp).status >= HTTPStatus.INTERNAL_SERVER_ERROR
        return HTTPStatus.SERVICE_UNAVAILABLE if is_in_doubt else HTTPStatus.GONE


def refusal_before_body(request: Request, conditional: PromisedWrite | None) -> Response | None:
    """Evaluates the conditions of a PUT whose body has not been read, unless they have to wait for it."""
    if conditional is None or isinstance(request.environ.get(CONDITION), OverwriteCondition):
        return None
    return conditional.evaluate()


def _is_checked_early(request: Request, length: int) -> bool:
    """Returns whether a condition is checked before the client sends its body, or before a filter changes the object.

    That costs a round, which is not worth saving the transfer of a small body for a filter's BodyCheck.
    """
    hook = request.environ.get(BEFORE_COMMIT)
    is_harmless = hook is None or (isinstance(hook, BodyCheck) and length <= SMALL_PUT_BYTES)
    return request.header("expect") is not None or not is_harmless


def _has_taken_id(change: ObjectChange, write: ReplicatedWrite) -> bool:
    """Returns whether the write is a new version whose id another write may have too."""
    return NAMED_BY_TIME in change.request.environ and write.has_conflict


def _completed(request: Request, start: bytes, length: int) -> bytes:
    """Reads the rest of a body, which a third-party filter may return in pieces. Raises ClientDisconnected."""
    body = bytearray(start)
    while len(body) < length:
        piece = request.body.read(length - len(body))
        if not piece:
            raise ClientDisconnected(f"the body ended after {len(body)} of {length} bytes")
        body += piece
    return bytes(body)


def upload_footers(request: Request, etag: str) -> Mapping[str, str]:
    """Returns the footers that a filter stores with the body.

    Raises EtagMismatch if the client's Etag header, quoted or not, is not the MD5 of the body.
    """
    given = (request.header("etag") or "").strip().strip('"')
    if given and given != etag:
        raise EtagMismatch(given, etag)
    source = request.environ.get(UPLOAD_FOOTERS)
    found: Mapping[str, str] = _NO_FOOTERS if source is None else source.footers()
    # A listing ETag that consists only of parameters is completed here, whether it is a footer or a header.
    row_etag = found.get(_ROW_ETAG) or request.environ.get(_ROW_ETAG_KEY, "")
    return {**found, _ROW_ETAG: completed(row_etag, etag)} if row_etag[:1] == ";" else found


def _mismatch(stamp: Timestamp) -> Response:
    return page(HTTPStatus.UNPROCESSABLE_ENTITY, headers={"last-modified": stamp.http_date})


def _put_response(status: int, etag: str, stamp: Timestamp) -> Response:
    times = {"last-modified": stamp.http_date, CHANGED: stamp.internal}
    if status == HTTPStatus.CREATED:
        return Response(status, {"content-type": HTML, "etag": etag, **times})
    if status == HTTPStatus.CONFLICT:
        # A newer object exists, so this one counts as accepted and overwritten.
        return page(HTTPStatus.ACCEPTED, "The request is accepted for processing.", {**times, "etag": etag})
    if status == HTTPStatus.UNPROCESSABLE_ENTITY:
        # The client's body was correct, so it was corrupted between the proxy and the servers.
        return failure(HTTPStatus.SERVICE_UNAVAILABLE)
    return failure(status)
