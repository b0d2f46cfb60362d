"""Object requests for buckets with object lock, from both APIs. See doc/decisions/0034-object-lock.md.

The proxy enforces the locks of stored versions. This module gives versions their lock, and evaluates the permissions
that only matter for locked versions. Each function ends in that of the same name for versions, and may raise
LockRefused.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

from objstore.authz.check import denial
from objstore.authz.object_lock import BYPASS_ACTION, BYPASS_HEADER, BYPASSES, LOCK_APPLIED, LOCK_CHANGE, is_permitted
from objstore.authz.removal import REMOVAL_HEADER, ObjectLockRule, expected_refusal
from objstore.authz.request_parser import sets_expiry
from objstore.core.http.headers import environ_key, is_true
from objstore.core.object_lock import (
    BUCKET_LOCK,
    LOCK,
    LOCK_KEY,
    ON,
    REQUESTED_LOCK_KEY,
    DefaultRetention,
    LockRefused,
    VersionLock,
    check_lockable,
    lock_of,
)
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import NULL, parse_id
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.subrequest import SubResponse
from objstore.object_access.errors import OperationRefused, contended
from objstore.object_access.request import ObjectRequest, at_version
from objstore.object_access.store import ObjectStore
from objstore.object_layer.formats import format_of
from objstore.object_layer.versions import deletions
from objstore.object_layer.versions.key import CurrentObject, KeyVersions

_NO_EXPIRY = "Objects in a container with object lock cannot expire. Remove X-Delete-At, and use a lifecycle rule."
_S3_LOCK_PREFIX = environ_key("x-amz-object-lock-")
_NO_S3_HEADERS = "The Swift API cannot lock an object. Send the x-amz-object-lock-* headers with an S3 client."


def get(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    """Leaves out the parts of the lock that an S3 client may not read. The gatekeeper hides it from the others."""
    asked = dict(request.environ)
    response = format_of(request.info).get(store, request)
    if LOCK not in response.headers or not request.is_s3:
        return response
    lock = lock_of(response.headers)
    shown = VersionLock(
        lock.retention if lock.retention and is_permitted(asked, "s3:GetObjectRetention") else None,
        lock.hold if lock.hold and is_permitted(asked, "s3:GetObjectLegalHold") else "",
    )
    headers = [pair for pair in response.header_list if pair[0].lower() != LOCK]
    return SubResponse(response.status_line, [*headers, (LOCK, shown.dump())], response.body)


def put(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    environ = request.environ
    _authorize(request)
    if request.is_s3:
        environ.pop("HTTP_X_DELETE_AT", None)  # A copy has taken it from its source.
    else:
        _check_swift_headers(environ)
    lock = VersionLock.load(environ.pop(REQUESTED_LOCK_KEY, None))
    default = DefaultRetention.load(request.info.sysmeta[BUCKET_LOCK])
    if lock.retention is None and default is not None:
        lock = replace(lock, retention=default.starting_at(store.clock.now().seconds))
    if lock.retention is not None or lock.hold == ON:
        check_lockable(lambda name: environ.get(environ_key(name)))
    environ[LOCK_APPLIED] = True
    if lock != VersionLock():
        environ[LOCK_KEY] = lock.dump()  # A restore that only moves the link does not use it.
    return format_of(request.info).put(store, request)


def post(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    environ, key = request.environ, KeyVersions(store, request.environ, request.path)
    _authorize(request)
    if LOCK_CHANGE in environ:
        _note_bypass(environ)
        if not request.info.has_entries:
            _pin(key, parse_id(request.version_id or NULL))
    elif not request.is_s3:
        _check_swift_headers(environ)
        # The POST changes the link first, which must not happen if the version then refuses it.
        at = None if request.info.has_entries else key.current().version
        removal = at and {**at_version(environ, key.path, at), "REQUEST_METHOD": "DELETE"}
        if removal and (refused := expected_refusal(removal, [ObjectLockRule()])):  # A snapshot shares the metadata.
            raise OperationRefused(refused)
    return format_of(request.info).post(store, request)


def delete(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    if request.version_id:
        _note_bypass(request.environ)
    if not request.version_id or request.info.has_entries:
        return format_of(request.info).delete(store, request)
    key = KeyVersions(store, request.environ, request.path)
    before = key.current().version
    response = deletions.delete(store, request)
    if before is not None and REMOVAL_HEADER in response.headers:
        # The link is changed before a version is deleted. If the version was locked in between, undo that.
        with suppress(OperationRefused):
            current = key.current()
            if current.version != before and not current.is_plain and (row := key.newest()) and row.at == before:
                _relink(key, before, current)
    return response


def _pin(key: KeyVersions, at: Timestamp | None) -> None:
    """Prepares the version `at`, or the null version, for a lock.

    An object from before versioning is moved to the versions container, and a link loses its expiry time.
    """
    current = key.current()
    if current.is_plain and at is None:
        key.keep_current()
        at = Timestamp(current.stamp.ticks)
    elif at is None or current.version != at or "x-delete-at" not in key.store.head(key.environ, key.path).headers:
        return
    if not _relink(key, at, current):
        raise contended()


def _relink(key: KeyVersions, at: Timestamp, current: CurrentObject) -> bool:
    """Makes a version current unless the object has been written since `current`. Returns whether it has done so."""
    version = key.stored(at)
    return version is not None and key.relink(version, current.stamp)


def _authorize(request: ObjectRequest) -> None:
    denied = denial(Request(request.environ), request.info.write_acl, request.info)
    if denied is not None:
        raise OperationRefused(denied)


def _check_swift_headers(environ: Environ) -> None:
    """Raises LockRefused if a write of the Swift API sets an expiry time, or requests a lock that it would not get."""
    if sets_expiry(environ):
        raise LockRefused("InvalidRequest", _NO_EXPIRY)
    if any(key.startswith(_S3_LOCK_PREFIX) for key in environ):
        raise LockRefused("InvalidRequest", _NO_S3_HEADERS)


def _note_bypass(environ: Environ) -> None:
    """Grants the bypass of governance mode. A client without the permission is treated as if it had not asked."""
    request = environ.get(keys.S3_REQUEST)
    if request is not None and is_true(request.headers.get(BYPASS_HEADER)) and is_permitted(environ, BYPASS_ACTION):
        environ[BYPASSES] = True
