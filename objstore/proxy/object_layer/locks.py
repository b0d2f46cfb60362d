"""Object requests for buckets with object lock, from both APIs. See doc/decisions/0034-object-lock.md.

The proxy enforces the locks of stored versions. This module gives versions their lock, and evaluates the permissions
that only matter for locked versions. Each function ends in that of the same name in entries/requests.py, and may raise
LockRefused.
"""

from dataclasses import replace

from objstore.core.object_lock import (
    BUCKET_LOCK,
    LOCK,
    ON,
    DefaultRetention,
    LockRefused,
    VersionLock,
    check_lockable,
    lock_of,
)
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter import requested_locks
from objstore.proxy.adapter.permissions import permits, require, write_denial
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.adapter.store import ObjectStore
from objstore.proxy.adapter.terms import WriteTerms
from objstore.proxy.authz.object_lock import BYPASS_ACTION
from objstore.proxy.object_layer.entries import requests
from objstore.runtime.confirmed_time import deadline_refusal


def get(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    """Leaves out the parts of the lock that an S3 client may not read. The gatekeeper hides it from the others."""
    asked = request.with_terms()
    response = requests.get(store, request)
    if LOCK not in response.headers or not request.is_s3:
        return response
    lock = lock_of(response.headers)
    shown = VersionLock(
        lock.retention if lock.retention and permits(asked, "s3:GetObjectRetention") else None,
        lock.hold if lock.hold and permits(asked, "s3:GetObjectLegalHold") else "",
    )
    headers = [pair for pair in response.header_list if pair[0].lower() != LOCK]
    return SubResponse(response.status_line, [*headers, (LOCK, shown.dump())], response.body)


def put(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    require(write_denial(request))
    if request.is_s3:
        request.drop_expiry()  # A copy has taken it from its source.
    else:
        requested_locks.check_swift_headers(request)
    lock = requested_locks.take_requested(request)
    default = DefaultRetention.load(request.info.sysmeta[BUCKET_LOCK])
    if lock.retention is None and default is not None:
        if why := deadline_refusal("the bucket's default retention"):
            raise LockRefused("ServiceUnavailable", why)
        lock = replace(lock, retention=default.starting_at(store.clock.now().seconds))
    if lock.retention is not None or lock.hold == ON:
        check_lockable(request.header)
    requested_locks.apply(request, lock)
    return requests.put(store, request)


def post(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    require(write_denial(request))
    if requested_locks.changes_lock(request):
        note_bypass(request)
    elif not request.is_s3:
        requested_locks.check_swift_headers(request)
    return requests.post(store, request)


def delete(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    if request.version_id:
        note_bypass(request)
    return requests.delete(store, request)


def note_bypass(request: ObjectRequest) -> None:
    """Grants the bypass of governance mode. A client without the permission is treated as if it had not asked."""
    if requested_locks.asks_for_bypass(request) and permits(request, BYPASS_ACTION):
        request.add_terms(WriteTerms(bypasses_governance=True))
