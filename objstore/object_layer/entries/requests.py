"""GET, PUT, POST and DELETE. With S3, each is one request to the proxy unless it names the null version."""

from __future__ import annotations

from contextlib import closing
from functools import partial
from http import HTTPStatus

from objstore.authz.check import denial, side_effect_denial
from objstore.authz.object_lock import LOCK_CHANGE
from objstore.authz.request_parser import sets_expiry
from objstore.core.bucket_replication.rules import REPLICATION
from objstore.core.entries import HIDDEN, LATEST_MARKER, SHOWN_HIDDEN
from objstore.core.errors import BadRequest
from objstore.core.http.headers import environ_key
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import NULL, VERSION_ID, is_deleted, parse_id, with_id
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import ENTRY_TERMS, EntryTerms, Environ
from objstore.http.wsgi.hooks import BeforeCommit
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, page
from objstore.http.wsgi.subrequest import SubResponse, call
from objstore.object_access.contents import ExactCopy
from objstore.object_access.errors import OperationRefused, StoreUnavailable, contended
from objstore.object_access.order import Exactly, Replicating
from objstore.object_access.request import ObjectRequest, is_enabled, null_version_deletion, redirected_to, without_id
from objstore.object_access.store import ObjectStore, Written, check_before_commit, is_gone, written_time
from objstore.object_access.subrequests import with_version
from objstore.object_layer.entries import restore, sharing
from objstore.object_layer.entries.key import SHOWN_ID, KeyEntries, position_of
from objstore.wire.entries import CURRENT_ID, REMOVED_MARKER
from objstore.wire.object_read import CHANGED, OPEN_EXPIRED

_WITHOUT_CONTENT = (HTTPStatus.NOT_MODIFIED, HTTPStatus.PRECONDITION_FAILED, HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE)
_OPENS_EXPIRED = {environ_key(OPEN_EXPIRED): "true"}
"""Only the current object expires, so a change of any other entry must find it."""
_NULL_ATTEMPTS = 10
_LEAVES_KEY_ABSENT = {ENTRY_TERMS: EntryTerms(leaves_key_absent=True)}


def get(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    if not request.version_id:
        return _current(store.forward(request.environ), request)
    key, at = KeyEntries(store, request.environ, request.path), parse_id(request.version_id)
    if at is not None:
        response = _read(key, request, at)
        is_missing = response.status == HTTPStatus.NOT_FOUND and SHOWN_ID not in response.headers
        if not is_missing or key.null_at(at) is None:
            return response
        response.close()
        return _read(key, request, None)
    if key.current_id() == NULL:  # A client that may read an object may read it under this id.
        response = store.forward({**request.environ, "QUERY_STRING": without_id(request.environ)})
        if response.headers.get(SHOWN_ID, NULL) == NULL and response.status != HTTPStatus.NOT_FOUND:
            return response
        response.close()
    if request.is_s3 and key.stored(None).is_there:
        return _read(key, request, None)
    missing = page(HTTPStatus.NOT_FOUND, "", {VERSION_ID: NULL})
    return request.respond(denial(Request(request.environ), request.info.read_acl) or missing)


def _current(response: SubResponse, request: ObjectRequest) -> SubResponse:
    if request.is_s3:
        marker = response.headers.get(LATEST_MARKER) if response.status == HTTPStatus.NOT_FOUND else None
        return response if marker is None else with_version(response, marker, is_marker=True)
    headers = response.headers
    if headers.get(SHOWN_ID, NULL) != NULL and "content-location" not in headers:
        response.header_list.append(
            ("Content-Location", with_id("/{}/{}/{}/{}".format(*request.path), headers[SHOWN_ID]))
        )
    return with_version(response, NULL) if response.status == HTTPStatus.NOT_FOUND else response


def _read(key: KeyEntries, request: ObjectRequest, at: Timestamp | None) -> SubResponse:
    response = key.store.forward(_of_entry(key, at))
    status = response.status
    # A marker has no range, and meets no condition.
    content_type = (key.stored(at) if status in _WITHOUT_CONTENT else response).headers.get("content-type", "")
    if is_deleted(content_type):
        response.close()
        missing = call(page(HTTPStatus.NOT_FOUND, "", {"content-type": content_type}), key.environ)
        return with_version(missing, request.version_id, is_marker=request.is_s3)
    is_found = response.is_success or status in (HTTPStatus.NOT_MODIFIED, HTTPStatus.PRECONDITION_FAILED)
    return with_version(response, request.version_id if is_found else "")  # This also drops the id of a link's target.


def put(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    if request.version_id:
        return restore.add_again(KeyEntries(store, request.environ, request.path), request)
    if request.is_s3 or is_enabled(request.info):
        return store.forward(request.environ)
    key = KeyEntries(store, request.environ, request.path)
    check_before_commit(request.environ, lambda: _keep_noncurrent_null(key))
    return with_version(store.forward(request.environ), "")


def _keep_noncurrent_null(key: KeyEntries) -> None:
    """Gives a null entry its position as an id before it is replaced, if the Swift API lists it under that id."""
    if key.current_id() == NULL:
        return
    null = key.store.open(key.environ, key.name_of(None))
    with closing(null.response):
        if null.is_there and not is_deleted(null.headers.get("content-type", "")):
            # If the PUT fails after this, the copy is the latest entry in place of the null entry.
            kept = {HIDDEN: null.headers[SHOWN_HIDDEN]} if SHOWN_HIDDEN in null.headers else {}
            at, copy = position_of(null), ExactCopy(null.response, expires=False, headers=kept)
            if not isinstance(key.store.write(key.environ, key.name_of(at), copy, Exactly(at)), Written):
                if key.stored(at).changed < at:  # Otherwise a concurrent request has stored the copy.
                    raise StoreUnavailable("The previous object could not be kept as a version.")


def post(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    environ, key = request.environ, KeyEntries(store, request.environ, request.path)
    if LOCK_CHANGE in environ:
        environ.pop("HTTP_X_DELETE_AT", None)
    if not request.version_id:
        if not request.is_s3 and sets_expiry(environ) and is_enabled(request.info):
            request.authorize()
            # A DELETE would keep the null entry as a version, but its expiry destroys it.
            removal = Request(null_version_deletion(environ))
            if key.current_id() == NULL and (denied := side_effect_denial(removal, request.info.write_acl)):
                raise OperationRefused(denied)
        return store.forward(environ)
    if not request.is_s3:
        raise BadRequest("POST does not accept version-id. Only the metadata of the current version can be changed.")
    at = parse_id(request.version_id)
    name, found = (key.name_of(None), key.stored(None)) if at is None else key.find(at)
    if is_deleted(found.headers.get("content-type", "")):
        raise OperationRefused(denial(Request(environ), request.info.write_acl) or page(HTTPStatus.METHOD_NOT_ALLOWED))
    return store.forward((_of_null(key, request) if at is None else redirected_to(environ, name)) | _OPENS_EXPIRED)


def delete(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    key = KeyEntries(store, request.environ, request.path)
    at = parse_id(request.version_id or NULL)
    if at is not None or (request.is_s3 and request.version_id):
        return _remove(key, request, at)
    if request.is_s3:
        return _add_marker(key, request)
    if is_enabled(request.info) and not request.version_id:
        is_there = key.current().is_there
        response = _add_marker(key, request)
        if is_there or not response.is_success:
            return response
        return request.respond(page(HTTPStatus.NOT_FOUND, "", {VERSION_ID: response.headers[SHOWN_ID]}))
    environ = {**request.environ, "QUERY_STRING": without_id(request.environ)}
    if REPLICATION in request.info.sysmeta and key.current_id() not in ("", NULL):
        response = store.forward(environ)  # That a version is hidden is not replicated, but a delete marker is.
    else:
        response = store.forward(environ | _LEAVES_KEY_ABSENT)
    return _for_swift(response, request, NULL) if request.version_id else response


def _add_marker(key: KeyEntries, request: ObjectRequest) -> SubResponse:
    restore.with_latest_condition(key, request)
    if request.is_expiry:
        request.environ[ENTRY_TERMS] = EntryTerms(is_expiry=REPLICATION in request.info.sysmeta)
    response = key.store.forward(request.environ)
    if request.is_s3 and response.is_success:
        response.header_list.append((keys.DELETE_MARKER, "true"))
    return response


def _remove(key: KeyEntries, request: ObjectRequest, at: Timestamp | None) -> SubResponse:
    """Removes a version permanently."""
    # A destination gets only the version's removal, and makes the previous one current. So must its source.
    is_promoting = request.is_s3 or REPLICATION in request.info.sysmeta
    terms = _OPENS_EXPIRED if is_promoting else _OPENS_EXPIRED | _LEAVES_KEY_ABSENT
    if at is None and REPLICATION in request.info.sysmeta and "HTTP_X_TIMESTAMP" not in request.environ:
        response = _remove_replicated_null(key, request, _of_null(key, request) | terms)
    elif at is None:
        response = key.store.forward(_of_null(key, request) | terms)
    else:
        response = key.store.forward(sharing.with_guard(key, request.info, at, _of_entry(key, at) | terms))
        if response.status == HTTPStatus.NOT_FOUND and key.null_at(at) is not None:
            response.discard()
            response = key.store.forward(_of_entry(key, None) | terms)
    if not request.is_s3:
        return _for_swift(response, request, key.current_id() if is_promoting else "")
    if response.status == HTTPStatus.NOT_FOUND and at is not None and not request.is_expiry:
        response.discard()
        response = request.respond(Response(HTTPStatus.NO_CONTENT, {CHANGED: response.headers.get(CHANGED, "")}))
    if not response.is_success:
        return response
    return with_version(response, request.version_id, is_marker=REMOVED_MARKER in response.headers)


def _remove_replicated_null(key: KeyEntries, request: ObjectRequest, removal: Environ) -> SubResponse:
    """Leaves a tombstone with the time of the removed version. Another cluster keeps any null version that is later."""
    for _ in range(_NULL_ATTEMPTS):
        null = key.store.head(key.environ, key.name_of(None), if_expired=True)
        if not null.is_there:
            return request.respond(denial(Request(removal)) or page(HTTPStatus.NOT_FOUND))
        unchanged = partial(_unless_changed, key, null.changed, removal.get(keys.CONDITION))
        attempt, written = removal | {keys.CONDITION: unchanged}, written_time(null.headers)
        key.store.apply_order(attempt, Replicating(written, null.changed))
        response = key.store.forward(attempt)
        if response.is_success and not key.stored(written).changed.is_set():
            # A destination that has had versioning for longer knows the version by its time.
            if not is_gone(
                key.store.delete(key.environ, key.name_of(written), Exactly(key.store.first_time_after(written)))
            ):
                raise StoreUnavailable("The deletion could not be recorded for replication.")
        if response.status != HTTPStatus.CONFLICT:
            return response
        response.discard()
    raise contended()


def _unless_changed(key: KeyEntries, changed: Timestamp, others: BeforeCommit | None) -> Response | None:
    try:
        if key.store.head(key.environ, key.name_of(None), if_expired=True).changed != changed:
            return page(HTTPStatus.CONFLICT)
    except OperationRefused as refused:
        return refused.response
    return None if others is None else others()


def _for_swift(response: SubResponse, request: ObjectRequest, current_id: str) -> SubResponse:
    """Adds the ids with which the Swift API responds to the deletion of a version."""
    response = with_version(response, request.version_id)
    if CURRENT_ID not in response.headers:
        response.header_list.append((CURRENT_ID.title(), current_id or NULL))
    return response


def _of_entry(key: KeyEntries, at: Timestamp | None) -> Environ:
    """Returns the client's request for an entry. The container's ACLs do not allow that."""
    return redirected_to(key.environ, key.name_of(at))


def _of_null(key: KeyEntries, request: ObjectRequest) -> Environ:
    """Returns the client's change of the null entry. The container's ACL allows it unless that is a noncurrent one."""
    environ = _of_entry(key, None)
    if request.info.write_acl and (key.current_id() == NULL or not key.stored(None).is_there):
        if (denied := denial(Request(request.environ), request.info.write_acl, request.info)) is not None:
            raise OperationRefused(denied)
        environ[keys.AUTHORIZE_OVERRIDE] = True
    return environ
