"""PUT, POST and DELETE of objects: authorization, validation and execution. See doc/formats/servers.md."""

from collections.abc import Callable
from functools import partial
from mimetypes import guess_file_type

from objstore.backend.consistency.conflicts import (
    ATTEMPTS,
)
from objstore.backend.peers.exchange import BackendRequest
from objstore.core.constraints import check_metadata, check_name
from objstore.core.entries import HIDDEN, key_of, names_entry, stored_name
from objstore.core.errors import BadRequest, BodyTooLarge, RetryNeeded
from objstore.core.format_conversion import CONVERTS
from objstore.core.http.headers import environ_key, is_true, title
from objstore.core.info import ADMITTED, ContainerInfo
from objstore.core.names import ClientPath, is_reserved, text_of
from objstore.core.stubs import Stub
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.object_change import ON_QUORUM
from objstore.core.wire.object_read import CHANGED, OPEN_EXPIRED, WRITTEN
from objstore.core.wire.stubs import REPLACED_STUB
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import CONDITION, CONTENT_TYPE_PARAMETERS, META_VALUE_LENGTH, NEVER_EXPIRES, SOURCE
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import HTML, Response, bad_request, page, retry_needed
from objstore.proxy.adapter.unversioned_writes import versioning_refusal
from objstore.proxy.authz.check import denial
from objstore.proxy.authz.original_time import ORIGINAL_TIME_KEY
from objstore.proxy.authz.removal import is_unavailable
from objstore.proxy.authz.snapshot_checks import post_refusal
from objstore.proxy.server.consistency.conditional_write import WriteAttempt
from objstore.proxy.server.consistency.container_deletion import ContainerDeletions
from objstore.proxy.server.consistency.container_write import ContainerWrites
from objstore.proxy.server.handlers.expiry import delete_at
from objstore.proxy.server.handlers.import_gaps import write_refusal
from objstore.proxy.server.handlers.key_writes import KeyWrites
from objstore.proxy.server.handlers.leftovers import Leftovers
from objstore.proxy.server.handlers.locked_writes import guard_post, is_post_guarded, put_refusal, stamp_attributes
from objstore.proxy.server.handlers.object_acls import mark_container
from objstore.proxy.server.handlers.object_change import NO_BODY, ObjectChange, ObjectChanges, key_promise_refusal
from objstore.proxy.server.handlers.object_put import ObjectPuts
from objstore.proxy.server.handlers.object_read import ObjectReads
from objstore.proxy.server.handlers.snapshot_guard import SnapshotGuard
from objstore.proxy.server.handlers.stub_bodies import ClassBodies
from objstore.proxy.server.handlers.stub_put import CLASS_KEY, ClassUploads
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.majorities import VERSIONS_ARE_NEW
from objstore.proxy.server.moves.records import MoveRecords
from objstore.proxy.server.moves.write import Rerouted
from objstore.proxy.server.object_policy import names_policy, object_policy
from objstore.proxy.server.policy_types.table import reader_of
from objstore.proxy.server.responses import failure, removed_marker, replaced_stub, replaced_upload, write_response
from objstore.proxy.server.services import Services, uses_replication
from objstore.proxy.server.write.replicated_write import ReplicatedWrite
from objstore.proxy.server.write.timestamps import Overwritten, is_done_by_quorum, timestamp_after, timestamp_of
from objstore.proxy.server.write.update_targets import Headers
from objstore.runtime.concurrency import cohorts
from objstore.runtime.confirmed_time import deadline_refusal

_RESERVED_EXTRA = 64
"""The characters by which a reserved name may exceed the limit. A version's name is the object's plus a timestamp."""
_REROUTES_AT_MOST = 6
_BY_ABSENCE = (HTTPStatus.NOT_FOUND, HTTPStatus.PRECONDITION_FAILED)
_DEFAULT_TYPE = "application/octet-stream"
_TEXT = "text/plain"
_DELETED = "The bucket was deleted during the request. Try again."
_HIDDEN_KEY, _ADMITTED_KEY = environ_key(HIDDEN), environ_key(ADMITTED)
_SHOWN_AFTER_POST = tuple(
    f"x-object-sysmeta-{name}"
    for name in (
        "symlink-target", "symlink-target-account", "symlink-target-etag", "symloop-extend", "allow-reserved-names",
        "reference-deletes",
    )
)  # fmt: skip
"""The headers that the symlink filter needs from the response to a POST."""


class ObjectWrites:
    def __init__(
        self,
        services: Services,
        infos: InfoCache,
        deletions: ContainerDeletions,
        snapshots: SnapshotGuard | None,
        reads: ObjectReads,
    ) -> None:
        self._services = services
        self._infos = infos
        self._deletions = deletions
        self._reads = reads
        records = MoveRecords(infos, ContainerWrites(services, infos))
        self._changes = ObjectChanges(services, records, infos, lambda *body: self._bodies.release(*body))
        self._snapshots = snapshots
        self._leftovers = Leftovers(services, self._changes)
        self._puts = ObjectPuts(services, deletions, self._changes, self._last_check)
        self._bodies: ClassBodies = ClassBodies(infos, self._changes, self._puts)
        self._with_class = ClassUploads(services, self._changes, self._puts, self._bodies)
        self._keys = KeyWrites(services, infos, self._changes, self._put_object, self._post_object, self._delete_object)

    def put(self, request: Request, path: ClientPath) -> Response:
        authorized = self._authorize(request, path)
        if isinstance(authorized, Response):
            return authorized
        limits = self._services.cluster.limits
        length = request.content_length
        if length is None and not request.is_chunked:
            return Response(HTTPStatus.LENGTH_REQUIRED, {"content-type": _TEXT}, b"Missing Content-Length header.")
        if length is not None and length > limits.max_file_size:
            raise BodyTooLarge(limits.max_file_size)
        name = key_of(_names(path)[2])
        check_name(name, "Object", limits.max_object_name_length + (_RESERVED_EXTRA if is_reserved(name) else 0))
        check_metadata(request.headers(), "object", limits, request.environ.get(META_VALUE_LENGTH))
        refused = put_refusal(request.environ, authorized[1]) or self._set_content_type(request, path)
        if refused is not None:
            return refused
        cohorts.next_stage()
        change = self._change(request, path, *authorized, may_expire=True)
        is_of_key = _is_of_key(change, path)
        response = (self._keys.put if is_of_key else self._put_object)(change, length)
        is_refused = response.status == HTTPStatus.PRECONDITION_FAILED
        if is_refused and self._leftovers.remove_outlived(change, is_of_key=is_of_key):
            return retry_needed("An interrupted upload to the deleted bucket of this name was in the way. Try again.")
        return _retried_if_gone(response)

    def _put_object(self, change: ObjectChange, length: int | None) -> Response:
        environ = change.request.environ
        self._state_admission(change)
        if change.container.is_deletion_confirmed and _ADMITTED_KEY in environ and _keeps_time(change):
            if (cleared := self._leftovers.cleared(change)) is None:
                return failure(HTTPStatus.SERVICE_UNAVAILABLE)
            change = cleared
        puts = self._with_class if CLASS_KEY in environ else self._puts
        return self._released(change, puts.put(change, length))

    def _state_admission(self, change: ObjectChange) -> None:
        environ = change.request.environ
        environ.pop(_ADMITTED_KEY, None)
        if change.container.exists and self._infos.is_strong:
            environ[_ADMITTED_KEY] = change.container.admission

    def _released(self, change: ObjectChange, response: Response) -> Response:
        """Deletes the body of the stub that a write has replaced. A write to one policy of a move leaves the other."""
        if REPLACED_STUB in response.headers:
            stub, environ = Stub.of(response.headers, REPLACED_STUB), change.request.environ
            del response.headers[REPLACED_STUB]
            is_done = response.status in (HTTPStatus.CREATED, HTTPStatus.NO_CONTENT)
            if stub is not None and is_done and not names_policy(environ):
                self._bodies.release(environ, change.names, stub)
        return response

    def post(self, request: Request, path: ClientPath) -> Response:
        authorized = self._authorize(request, path)
        if isinstance(authorized, Response):
            return authorized
        check_metadata(
            request.headers(), "object", self._services.cluster.limits, request.environ.get(META_VALUE_LENGTH)
        )
        # Filters and daemons repeat the stored type, which may have such parameters.
        if SOURCE not in request.environ and (refused := _reserved_type_refusal(request.header("content-type") or "")):
            return refused
        change = self._change(request, path, *authorized, may_expire=True)
        post = self._keys.post if _is_of_key(change, path) else self._post_object
        return _retried_if_gone(post(change))

    def _post_object(self, change: ObjectChange) -> Response:
        return self._last_check(change) or self._where_stored(change, self._post)

    def _last_check(self, change: ObjectChange) -> Response | None:
        """Keeps what the bucket's versioning and snapshots need. It reads the info again, which an upload outlasts."""
        environ = change.request.environ
        info = self._infos.container_leased(environ, *change.names[:2])
        if info.has_replaced(change.container) and self._infos.is_strong:
            return retry_needed(_DELETED)
        if info.status == HTTPStatus.NOT_FOUND and change.container.exists and self._infos.is_strong:
            return failure(HTTPStatus.NOT_FOUND)
        if info.is_plain:
            return None
        if (refused := versioning_refusal(environ, info)) is not None:
            return refused
        if CONVERTS in environ:
            return None
        if not info.has_snapshots:
            is_unknown = not info.exists and is_unavailable(info) and self._infos.is_strong
            return failure(HTTPStatus.SERVICE_UNAVAILABLE) if is_unknown else None
        if names_policy(environ):
            return None  # The daemon only moves the object to that policy.
        if change.request.method == "POST":
            refused = post_refusal(environ, change.names, info)
            if refused is not None or _HIDDEN_KEY not in environ:  # Hiding a version changes what its key shows.
                return refused
        if change.addition is not None and change.addition.is_null:
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)  # It began without versioning, and has no removal check.
        if self._snapshots is None:
            return failure(HTTPStatus.NOT_IMPLEMENTED)
        return self._snapshots.before_change(environ, ClientPath("v1", *change.names), info)

    def _where_stored(self, change: ObjectChange, execute: Callable[[ObjectChange], Response]) -> Response:
        """Executes a POST or DELETE. During a move, that happens in the policy that has the object."""
        environ = change.request.environ
        condition = environ.get(CONDITION)
        for _ in range(_REROUTES_AT_MOST):
            try:
                response = execute(change)
            except Rerouted as rerouted:
                change = self._changes.in_policy(change, rerouted.policy_index)
            else:
                if response.status not in _BY_ABSENCE or not self._changes.has_missed_move(change):
                    return response
                if change.request.method == "DELETE" and response.status == HTTPStatus.NOT_FOUND:
                    break  # It has left a tombstone, which may have deleted the object.
            change = self._changes.with_current_move(change)
            environ.pop(CONDITION, None)
            if condition is not None:
                environ[CONDITION] = condition
        return failure(HTTPStatus.SERVICE_UNAVAILABLE)

    def _post(self, change: ObjectChange) -> Response:
        request = change.request
        refused = guard_post(self._services, change)
        if refused is not None:
            return refused
        opened = []
        if self._services.settings.allow_open_expired and is_true(request.header("x-open-expired")):
            opened = [(title(OPEN_EXPIRED), "true")]
        sent: dict[Timestamp, ReplicatedWrite] = {}

        def describe(attempt: WriteAttempt) -> ReplicatedWrite:
            if change.own_timestamp is None:
                stamp_attributes(request.environ, attempt.stamp)
            plan = self._changes.plan(change, [*self._changes.headers(change, attempt), NO_BODY, *opened])
            write, earlier = self._changes.writer(change).post(plan, attempt.order), sent.get(attempt.stamp)
            sent[attempt.stamp] = write
            return write if earlier is None else write.repeating(earlier)

        comparison = self._changes.comparison(change)
        may_retry = comparison is None and change.is_strictly_ordered
        for attempt in range(ATTEMPTS if may_retry else 2):
            written = self._changes.execute(change, comparison, describe)
            if isinstance(written, Overwritten | Response):
                return _post_response(written)
            stamp, write = written
            admissions = [reply.headers.get(ADMITTED) for reply in write.replies if is_success(reply.status)]
            if admissions and all(map(change.container.has_outlived, admissions)):
                self._leftovers.remove_outlived(change, is_of_key=False)
                return failure(HTTPStatus.NOT_FOUND)
            is_contested = write.quorum.is_contested and (may_retry or not attempt)
            if (write.status == HTTPStatus.NOT_FOUND and write.stored) or (
                is_contested and self._is_gone(change, opened)
            ):
                if (absent := self._not_found(change, stamp, write)) is not None:
                    return _post_response(absent)
                if not may_retry:
                    break
                stamp = timestamp_after(self._services.clock, Timestamp(stamp.ticks + 1))
            elif is_contested and change.place.settings.is_strong:
                # The read has repaired the object, so a majority now has it.
                is_compared = is_post_guarded(change) or change.spans_policies
                comparison = self._changes.comparison(change) if is_compared else None
            elif is_success(write.status) and not self._changes.is_visible(change, stamp, write):
                break
            else:
                response = write_response(write, _SHOWN_AFTER_POST)
                if is_done_by_quorum(write, "POST"):
                    response.headers[ON_QUORUM] = "true"
                return response
            change = change._replace(stamp=stamp)
        return failure(HTTPStatus.SERVICE_UNAVAILABLE)

    def _not_found(
        self, change: ObjectChange, stamp: Timestamp, write: ReplicatedWrite
    ) -> Overwritten | Response | None:
        """Returns the outcome of a POST that got 404 although some replicas applied it, or None if it must be retried.

        If those replicas missed the DELETE, the POST would reappear on a later body whose timestamp comes from a slow
        clock. The DELETE is therefore repeated with a timestamp after the POST. This is never done over a body that is
        not known to be deleted: one that is newer, or that has merely expired and can still be opened.
        """
        if change.spans_policies or self._changes.has_missed_move(change):
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)  # The tombstone may only have retired the object.
        if change.is_strictly_ordered and not self._changes.is_withdrawn(change, stamp, write):
            return self._changes.unabortable_outcome(change, stamp, write)
        absent = [reply.headers for reply in write.replies if reply.status == HTTPStatus.NOT_FOUND]
        deleted = max(timestamp_in(headers, CHANGED) for headers in absent)
        bodies = [timestamp_in(reply.headers, WRITTEN) for reply in write.replies if is_success(reply.status)]
        is_missed = all(body.is_set() and body < deleted for body in bodies)
        if is_missed and change.is_strictly_ordered and not self._services.settings.allow_open_expired:
            remove = partial(self._remove, change._replace(expires=None))
            if self._changes.if_unchanged(change, deleted, Timestamp(max(deleted, stamp).ticks + 1), remove) is None:
                return None  # The POST is aborted, and the object may have changed.
        return failure(HTTPStatus.NOT_FOUND)

    def _is_gone(self, change: ObjectChange, opened: Headers) -> bool:
        """Returns whether a read of the newest copy finds the object deleted or expired."""
        request = BackendRequest("HEAD", change.place.path, [*self._changes.headers(change), *opened])
        reader = reader_of(self._services, change.place, change.is_replicated)
        return reader.head(request, is_newest=True, is_thorough=True).status == HTTPStatus.NOT_FOUND

    def delete(self, request: Request, path: ClientPath) -> Response:
        authorized = self._authorize(request, path)
        if isinstance(authorized, Response):
            return authorized
        change = self._change(request, path, *authorized, may_expire=False)
        if (refused := self._last_check(change)) is not None:
            return refused
        if change.container.has_versions and not (names_policy(request.environ) or CONVERTS in request.environ):
            return _retried_if_gone(self._keys.delete(change, names_entry=not _is_of_key(change, path)))
        return _retried_if_gone(self._delete_object(change))

    def _delete_object(self, change: ObjectChange) -> Response:
        self._state_admission(change)
        return self._released(change, self._where_stored(change, self._delete))

    def _delete(self, change: ObjectChange) -> Response:
        written = self._changes.execute(change, self._changes.comparison(change), partial(self._remove, change))
        if isinstance(written, Response):
            return written
        if isinstance(written, Overwritten):
            status = HTTPStatus.NO_CONTENT if written.reply is None else written.reply.status
            response = Response(status, {"content-type": HTML}) if is_success(status) else failure(status)
            response.headers[CHANGED] = written.stamp.internal
            return response
        timestamp, write = written
        if write.status == HTTPStatus.CONFLICT and (blocked := key_promise_refusal(write)) is not None:
            return blocked
        if not self._changes.is_visible(change, timestamp, write):
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        response = write_response(write)
        response.headers.setdefault(CHANGED, timestamp.internal)
        response.headers |= replaced_upload(write) | replaced_stub(write) | removed_marker(write)
        return response

    def _remove(self, change: ObjectChange, attempt: WriteAttempt) -> ReplicatedWrite:
        plan = self._changes.plan(change, [*self._changes.headers(change, attempt), NO_BODY], method="DELETE")
        return self._changes.writer(change).delete(plan, attempt.order)

    def _authorize(self, request: Request, path: ClientPath) -> tuple[int, ContainerInfo] | Response:
        """Returns the policy index and the container's info if the client may change the object, or else an error."""
        account, container = path.account or "", path.container or ""
        if request.method == "PUT":
            info = self._deletions.wait_for_info(request, account, container)
        else:
            info = self._infos.container(request.environ, account, container)
        denied = denial(request, None if names_entry(path.obj or "") else info.write_acl, info)
        denied = denied or self._reads.kept_key_refusal(request, path, info)
        denied = denied or write_refusal(request, path, info, self._reads.read)
        denied = denied or mark_container(self._services, self._infos, request.environ, path, info)
        if denied is not None:
            return denied
        index = object_policy(request.environ, info)
        if index is None:
            gone = info.status == HTTPStatus.NOT_FOUND
            return failure(HTTPStatus.NOT_FOUND if gone else HTTPStatus.SERVICE_UNAVAILABLE)
        return index, info

    def _change(
        self, request: Request, path: ClientPath, index: int, container: ContainerInfo, *, may_expire: bool
    ) -> ObjectChange:
        """Builds the change. Raises BadRequest for an invalid expiry time, or RetryNeeded."""
        if (
            index not in self._services.majority_policies
            and container.has_versions
            and not names_policy(request.environ)
        ):
            raise RetryNeeded(VERSIONS_ARE_NEW)
        timestamp = timestamp_of(request, self._services.clock)
        expires = None
        if may_expire:
            expires = delete_at(request.header("x-delete-at"), request.header("x-delete-after"), timestamp.seconds)
            if request.environ.get(NEVER_EXPIRES) or container.holds_locks:
                expires = None
            elif request.header("x-delete-after") is not None and (why := deadline_refusal("X-Delete-After")):
                raise RetryNeeded(why)
        names, replicated = _names(path), uses_replication(request.environ)
        place = self._services.object_place(index, *names)
        return ObjectChange(request, names, place, index, container, timestamp, expires, replicated)

    def _set_content_type(self, request: Request, path: ClientPath) -> Response | None:
        """Guesses a missing content type from the name, rejects reserved parameters, and appends those of the
        system."""
        environ = request.environ
        given = environ.get("CONTENT_TYPE", "")
        own = environ.get(CONTENT_TYPE_PARAMETERS, "")
        if not given or is_true(request.header("x-detect-content-type")):
            environ["CONTENT_TYPE"] = (guess_file_type(key_of(_names(path)[2]))[0] or _DEFAULT_TYPE) + own
            return None
        try:
            text_of(given)
        except BadRequest:
            return bad_request("Please specify a valid UTF-8 content-type")
        if (refused := _reserved_type_refusal(given)) is not None:
            return refused
        if own:
            environ["CONTENT_TYPE"] = given + own
        return None


def _reserved_type_refusal(content_type: str) -> Response | None:
    """Refuses the parameters by which the store marks sizes, delete markers and hidden versions."""
    if any(part.strip().lower().startswith("swift_") for part in content_type.split(";")[1:]):
        return page(HTTPStatus.BAD_REQUEST, "Invalid Content-Type, swift_* is not a valid parameter name.")
    return None


def _retried_if_gone(response: Response) -> Response:
    """Has the client repeat a write whose container has been deleted meanwhile."""
    return retry_needed(_DELETED) if response.status == HTTPStatus.GONE else response


def _post_response(outcome: Overwritten | Response) -> Response:
    if isinstance(outcome, Response):
        return outcome
    if outcome.reply is None:
        return failure(HTTPStatus.SERVICE_UNAVAILABLE)  # No replica has said whether the object is a symlink.
    headers = outcome.reply.headers
    return page(HTTPStatus.ACCEPTED, "", {name: headers[name] for name in _SHOWN_AFTER_POST if name in headers})


def _names(path: ClientPath) -> tuple[str, str, str]:
    assert path.account is not None and path.container is not None and path.obj is not None
    return path.account, path.container, stored_name(path.obj)


def _keeps_time(change: ObjectChange) -> bool:
    """Returns whether the sender of a PUT has chosen its timestamp or its id, and not just another form for it."""
    if names_policy(change.request.environ) or CONVERTS in change.request.environ:
        return False
    if change.addition is not None and (change.addition.original, change.addition.fixed) != (None, None):
        return True
    return change.own_timestamp is not None or ORIGINAL_TIME_KEY in change.request.environ


def _is_of_key(change: ObjectChange, path: ClientPath) -> bool:
    """Returns whether a request concerns the current entry of a key, and not one stored object."""
    return change.container.has_versions and not (names_entry(path.obj or "") or names_policy(change.request.environ))
