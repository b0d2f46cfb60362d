"""The operations on the objects of visible containers. Both APIs reach them through the filter versioned_writes.

A container's settings select the rules that a change passes, from the outside in:

    parts.py        releases the parts of the multipart object that it has replaced
    imported_ids.py translates the id that a version has had in another store
    events.py       queues its event; optional_events.py sends it to watchers
    locks.py        gives a new version its lock
    entries/        keeps the old object as a version; so does legacy.py in a container with an archive
    replicas/       merges the versions of another cluster instead

The adapter (proxy/adapter/) executes their steps.
"""

import logging
from collections.abc import Callable, Sequence
from functools import partial

from objstore.core.body_checksum import Checksum
from objstore.core.errors import BadRequest
from objstore.core.events.rules import NOTIFICATIONS
from objstore.core.events.watchers import WATCHED
from objstore.core.imported_ids import HAS_IMPORTED_IDS, IMPORTED_ID
from objstore.core.object_lock import LockRefused
from objstore.core.reference_limits import Scope
from objstore.core.snapshots import SnapshotRefused
from objstore.core.undo import AT, CHANGES
from objstore.core.uploads import BUCKET_FLAG, UPLOAD_ID, is_id
from objstore.core.version_names import NULL, parse_id
from objstore.core.wire.object_change import REPLACED_UPLOAD
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import WSGIApp
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.response import Response, page
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter import segment_guard
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.conditions import conditional
from objstore.proxy.adapter.errors import OperationRefused, StoreUnavailable
from objstore.proxy.adapter.order import Order
from objstore.proxy.adapter.permissions import read_denial, require, write_denial
from objstore.proxy.adapter.request import ObjectRequest, as_call, is_enabled
from objstore.proxy.adapter.request_events import has_long_body
from objstore.proxy.adapter.segment_users import SegmentUsers
from objstore.proxy.adapter.store import ObjectStore
from objstore.proxy.adapter.subrequests import path_of, with_version
from objstore.proxy.adapter.terms import WriteTerms
from objstore.proxy.authz.object_lock import lock_refusal
from objstore.proxy.authz.snapshots import snapshot_refusal
from objstore.proxy.object_layer import (
    events,
    imported_ids,
    kept_keys,
    legacy,
    locks,
    optional_events,
    past,
    removal_checks,
    restore_plans,
    restore_terms,
)
from objstore.proxy.object_layer.entries import listing, requests
from objstore.proxy.object_layer.metadata_changes import replace_metadata
from objstore.proxy.object_layer.parts import PartCleanup, UploadedObject, uploaded_object
from objstore.proxy.object_layer.replicas.merge import IncomingReplica, ReplicaMerge
from objstore.proxy.object_layer.restores import parameter_problem
from objstore.proxy.object_layer.snapshots.reads import list_snapshot
from objstore.proxy.object_layer.upload_parts import UploadedPart
from objstore.proxy.object_layer.upload_records import RememberedRecords
from objstore.proxy.object_layer.uploads import StoredUpload, UploadContainer
from objstore.runtime.clock import Clock

ObjectCall = Callable[["ObjectService", ObjectRequest], SubResponse]
Operation = Callable[[ObjectStore, ObjectRequest], SubResponse]
_log = logging.getLogger("objstore.uploads")


class ObjectService:
    """The object layer of one pipeline, whose inner part is `app`. Errors are returned as responses.

    page_rows: The number of rows in a full page of a listing, or 0 if it is unknown.
    """

    def __init__(self, app: WSGIApp, clock: Clock, page_rows: int = 0) -> None:
        self.store = ObjectStore(app, clock, page_rows)
        self._records = RememberedRecords()
        self._segment_users = SegmentUsers()

    def guard_segment(self, request: ObjectRequest) -> segment_guard.Review | None:
        """Precedes every operation on an object of BUCKET_segments. Raises OperationRefused."""
        return segment_guard.check(BoundStore.of(self.store, request), self._segment_users, request)

    def guard_reference(self, request: ObjectRequest, scopes: Sequence[Scope]) -> SubResponse:
        """Checks a client that stores a reference to these objects of a BUCKET_segments. Raises OperationRefused."""
        segment_guard.check_reference(BoundStore.of(self.store, request), self._segment_users, request, scopes)
        return request.respond(Response(HTTPStatus.NO_CONTENT))

    def get(self, request: ObjectRequest) -> SubResponse:
        """Executes a GET or a HEAD."""
        if request.parameter(AT) is not None:
            return responding(partial(past.get, self.get), self.store, request)
        sysmeta = request.info.sysmeta
        if NOTIFICATIONS in sysmeta or WATCHED in sysmeta:
            return optional_events.accessed(request, partial(self._read, request), self.store.clock)
        return self._run(request, locks.get, requests.get, _without_versions)

    def put(self, request: ObjectRequest) -> SubResponse:
        locked: Operation = locks.put
        versioned: Operation = requests.put
        if request.version_id:
            locked, versioned = (partial(restore_terms.admitted, put) for put in (locked, versioned))
        return self.change(request, lambda: self._run(request, locked, versioned, legacy.put))

    def post(self, request: ObjectRequest) -> SubResponse:
        if request.is_s3 or not request.has_versions:
            return self._post(request)
        try:
            return replace_metadata(self._post, self.put, self.store, request)
        except OperationRefused as refused:
            return request.respond(refused.response)

    def _post(self, request: ObjectRequest) -> SubResponse:
        return self._run(request, locks.post, requests.post, _without_versions)

    def delete(self, request: ObjectRequest) -> SubResponse:
        return self.change(request, lambda: self._run(request, locks.delete, requests.delete, legacy.delete))

    def check_delete(self, request: ObjectRequest) -> SubResponse:
        """Responds to a DELETE with its refusal or with removal_checks.WOULD_SUCCEED, and changes nothing."""
        return responding(removal_checks.check, self.store, request)

    def expire(self, request: ObjectRequest, order: Order) -> SubResponse:
        """Executes a lifecycle rule's DELETE. `order` is the tombstone's, unless a delete marker determines that."""
        request.add_terms(WriteTerms(stamp=self.store.stamp_of(order, request.method)))
        return self.delete(request._replace(is_expiry=True))

    def merge(self, request: ObjectRequest, replica: IncomingReplica) -> SubResponse:
        """Merges a version from another cluster. The caller has checked the sender's main permission."""
        return responding(lambda _, request: ReplicaMerge(self, request, replica).run(), self.store, request)

    def note_bucket_change(self, request: ObjectRequest) -> None:
        """Reports that a PUT has created a bucket, or that a DELETE has removed it."""
        optional_events.note_bucket_change(request, self.store.clock)

    def list_objects(self, request: ObjectRequest) -> SubResponse:
        """Executes the GET of a bucket."""
        if request.snapshot is not None or request.parameter(AT) is not None:
            return responding(_list_history, self.store, request)
        operation = kept_keys.list_objects if request.info.has_kept_keys else listing.of_objects
        return responding(operation, self.store, request)

    def list_versions(self, request: ObjectRequest) -> SubResponse:
        return responding(_list_history, self.store, request)

    def for_key(self, operation: ObjectCall, request: ObjectRequest) -> SubResponse:
        """Executes an operation on an object, unless the upgrade has kept its key. Raises OperationRefused."""
        if request.info.has_kept_keys:
            kept_keys.check_key(self.store, request)
        if request.version_id and HAS_IMPORTED_IDS in request.info.sysmeta:
            request = imported_ids.with_own_id(self.store, request, self._read)
        return operation(self, request)

    # Multipart uploads. These operations raise OperationRefused, and are requested with as_call().

    def uploads(self, request: ObjectRequest) -> UploadContainer:
        """Returns the uploads of the bucket. The client must be allowed to write the key, or to list the bucket."""
        require(read_denial(request) if request.path.obj is None else write_denial(request))
        store = BoundStore.of(self.store, request)
        store.require_majorities()
        return UploadContainer(PartCleanup(store), request, self._records)

    def create_upload(self, request: ObjectRequest) -> SubResponse:
        """Stores the request's metadata as a new upload. The header UPLOAD_ID of the response has its id."""
        upload = self.uploads(request).new_upload(request.path.obj or "")
        response = upload.create()
        response.header_list.append((UPLOAD_ID, upload.id))
        return response

    def put_part(
        self, request: ObjectRequest, upload: str, number: int, checksum: Callable[[], Checksum | None]
    ) -> SubResponse:
        return self._upload(request, upload).put_part(number, checksum)

    def put_nested_manifest(self, request: ObjectRequest, upload: str, first: int, digest: str) -> SubResponse:
        return self._upload(request, upload).put_manifest(first, digest)

    def complete_upload(
        self,
        request: ObjectRequest,
        upload: str,
        unused: Sequence[int],
        chosen: Sequence[UploadedPart] = (),
        *,
        may_be_lost: bool = False,
    ) -> SubResponse:
        """Executes the PUT of an upload's manifest, and ends the upload as StoredUpload.complete() does."""
        put = partial(self.put, request)
        return self._upload(request, upload).complete(put, unused, chosen, may_be_lost=may_be_lost)

    def release_parts(self, request: ObjectRequest, key: str, upload: str) -> SubResponse:
        """Executes the release that the expirer has found in its queue. The request names the bucket."""
        path, cleanup = request.path._replace(obj=key), self.uploads(request).cleanup
        try:
            # The entry of the queue is the record of a deletion, so the parts need not wait.
            cleanup.release(path, request.info, UploadedObject(upload), is_due=lambda _: True)
        except StoreUnavailable as error:
            _log.warning("path=%r upload=%s: the parts are kept: %s", path_of(path), upload, error)
            raise
        return request.respond(Response(HTTPStatus.NO_CONTENT))

    def clear_uploads(self, request: ObjectRequest) -> None:
        """Aborts the uploads of a deleted bucket. As in S3, they do not prevent its deletion."""
        try:
            self._parts(request).clear(request.path)
        except StoreUnavailable as error:
            _log.warning("bucket=%r: cannot delete the uploads of the deleted bucket: %s", path_of(request.path), error)

    def _parts(self, request: ObjectRequest) -> PartCleanup:
        """Returns the cleanup that follows a request, which itself keeps its consistency."""
        return PartCleanup(BoundStore.of(self.store, request).with_majorities())

    def _upload(self, request: ObjectRequest, upload: str) -> StoredUpload:
        return self.uploads(request).upload(request.path.obj or "", upload)

    # The rules of a container

    def _read(self, request: ObjectRequest) -> SubResponse:
        """Executes a GET or a HEAD without an event."""
        return self._run(request, locks.get, requests.get, _without_versions)

    def _run(self, request: ObjectRequest, locked: Operation, versioned: Operation, archived: Operation) -> SubResponse:
        """Executes the operation that the container's settings select."""
        info = request.info
        if request.has_versions:
            operation = locked if info.has_object_lock else versioned
        elif request.is_s3 and request.version_id not in ("", NULL):
            denied = read_denial(request) if request.method in ("GET", "HEAD") else write_denial(request)
            return request.respond(denied or page(HTTPStatus.NOT_FOUND))  # The current object is not that version.
        elif info.has_legacy_versions:
            operation = archived
        elif request.version_id:
            operation = _without_versions
        else:
            return self.store.execute(request)
        return responding(operation, self.store, request)

    def change(self, request: ObjectRequest, execute: Callable[[], SubResponse]) -> SubResponse:
        """Executes a PUT or DELETE with its event, and then releases the parts of the object that it has replaced."""
        path, info = request.path, request.info
        if problem := parameter_problem(request) or imported_ids.header_problem(request):
            return request.respond(page(HTTPStatus.BAD_REQUEST, problem))
        try:
            imported_ids.take_given_id(self.store, request)
        except OperationRefused as refused:
            return request.respond(refused.response)
        is_of_version = request.version_id and request.method == "DELETE"
        if is_of_version and HAS_IMPORTED_IDS in info.sysmeta and info.sysmeta.keys() & {WATCHED, NOTIFICATIONS}:
            request = request._replace(imported_id=imported_ids.imported_id_of(self.store, request))
        elif given := request.header(IMPORTED_ID):
            request = request._replace(imported_id=given)
        if WATCHED in info.sysmeta or has_long_body(request):
            execute = partial(optional_events.watched, request, execute, self._read, self.store.clock)
        if NOTIFICATIONS in info.sysmeta:
            execute = partial(events.notified, request, execute, self._read, self.store.clock)
        if not info.sysmeta.get(BUCKET_FLAG) or (is_enabled(info) and not is_of_version):
            return execute()  # The bucket has had no uploads, or the old object remains as a version.
        # With an archive or during a move, the write itself does not meet the object that it removes.
        if not (info.has_legacy_versions or info.is_moving):
            response = execute()
            upload = response.headers.get(REPLACED_UPLOAD)
            before = UploadedObject(upload) if upload else None
        else:
            before, response = self._replaced_upload(request), execute()
        if before is not None and response.is_success and _releases(request, before):
            try:
                self._parts(request).release_soon(path, info, before)
            except StoreUnavailable as error:
                _log.warning("path=%r upload=%s: the parts were not deleted: %s", path_of(path), before.upload, error)
        return response

    def _replaced_upload(self, request: ObjectRequest) -> UploadedObject | None:
        """Returns the object or version that a change would remove, or None unless a multipart upload created it."""
        version_id = request.version_id or (NULL if request.has_versions else "")
        response = self._read(request.of_system("HEAD", version_id, "symlink=get", x_newest="true"))
        response.discard()
        return uploaded_object(response.headers) if response.is_success else None


def _releases(request: ObjectRequest, removed: UploadedObject) -> bool:
    """The parts of Swift's uploads are visible segments. A client of the Swift API may have copied their manifest."""
    return is_id(removed.upload) or request.is_s3 or request.is_expiry


def uploads_through(send: Callable[..., SubResponse]) -> UploadContainer | SubResponse:
    """Returns the uploads that a request may use, or the response that refuses it.

    send: Sends a request without a body into a pipeline, with the result of as_call() as its `facts`.
    """
    found: list[UploadContainer] = []

    def admit(objects: ObjectService, request: ObjectRequest) -> SubResponse:
        found.append(objects.uploads(request))
        return request.respond(Response(HTTPStatus.NO_CONTENT))

    response = send(facts=as_call(admit))
    response.discard()
    return found[0] if found and response.is_success else response


def uploads_for_daemon(client: InternalClient, account: str, bucket: str) -> UploadContainer:
    """Returns the uploads of a bucket, which need not exist any more. Raises StoreUnavailable."""
    found = uploads_through(partial(client.request, "HEAD", f"/v1/{account}/{bucket}"))
    if isinstance(found, SubResponse):
        raise StoreUnavailable(f"The bucket could not be read (status {found.status}).")
    return found


def responding(operation: Operation, store: ObjectStore, request: ObjectRequest) -> SubResponse:
    """Evaluates the conditions of a write that may keep a version, executes the operation, and returns its errors."""
    try:
        if request.method not in ("GET", "HEAD"):
            request = conditional(store, request)
        return operation(store, request)
    except LockRefused as error:
        return request.respond(lock_refusal(error))
    except SnapshotRefused as error:
        return request.respond(snapshot_refusal(error))
    except BadRequest as error:
        refusal = page(HTTPStatus.BAD_REQUEST, error.reason)
        refusal.error = error  # S3 clients get its message too.
        return request.respond(refusal)
    except OperationRefused as refused:
        return request.respond(refused.response)


def _list_history(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    """Lists the versions of a bucket, one of its snapshots, or an earlier state."""
    execute = partial(_listing_of(request), store, request)
    return kept_keys.checked_page(store, request, execute) if request.info.has_kept_keys else execute()


def _listing_of(request: ObjectRequest) -> Operation:
    if request.snapshot is not None:
        return list_snapshot
    if request.parameter(AT) is None:
        return _list_versions
    return past.list_objects if request.parameter(CHANGES) is None else restore_plans.list_changes


def _list_versions(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    if HAS_IMPORTED_IDS in request.info.sysmeta:
        request = imported_ids.with_own_marker(store, request)
    return listing.of_versions(store, request)


def _without_versions(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    """Executes a request in a container without version ids, where the current object is the null version."""
    method, version_id = request.method, request.version_id
    if version_id == NULL and method == "POST" and request.is_s3:
        return store.execute(request.without_id())
    if version_id and (parse_id(version_id) is not None or method in ("PUT", "POST")):
        raise BadRequest("Versioning is not enabled for this container.")
    response = store.execute(request)
    return with_version(response, NULL) if version_id and method != "DELETE" else response
