"""The parts of a client's write that concern object lock. The functions raise LockRefused."""

from objstore.core.http.headers import environ_key, is_true
from objstore.core.object_lock import LOCK_KEY, REQUESTED_LOCK_KEY, LockRefused, VersionLock
from objstore.http.wsgi import environ as keys
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.authz.object_lock import BYPASS_HEADER, LOCK_APPLIED, LOCK_CHANGE
from objstore.proxy.authz.operation import S3Request

_S3_LOCK_PREFIX = environ_key("x-amz-object-lock-")
_NO_EXPIRY = "Objects in a container with object lock cannot expire. Remove X-Delete-At, and use a lifecycle rule."
_NO_S3_HEADERS = "The Swift API cannot lock an object. Send the x-amz-object-lock-* headers with an S3 client."


def changes_lock(request: ObjectRequest) -> bool:
    """Returns whether a POST sets a retention or a legal hold."""
    return LOCK_CHANGE in request.environ


def take_requested(request: ObjectRequest) -> VersionLock:
    """Removes the lock that an S3 client has requested from its PUT, and returns it."""
    return VersionLock.load(request.environ.pop(REQUESTED_LOCK_KEY, None))


def apply(request: ObjectRequest, lock: VersionLock) -> None:
    """Makes a PUT store a lock, which may be empty. Without this, the proxy refuses a PUT to a bucket with locks."""
    request.environ[LOCK_APPLIED] = True
    if lock != VersionLock():
        request.environ[LOCK_KEY] = lock.dump()


def check_swift_headers(request: ObjectRequest) -> None:
    """Refuses a write of the Swift API that sets an expiry time, or requests a lock that it would not get."""
    if request.sets_expiry:
        raise LockRefused("InvalidRequest", _NO_EXPIRY)
    if any(key.startswith(_S3_LOCK_PREFIX) for key in request.environ):
        raise LockRefused("InvalidRequest", _NO_S3_HEADERS)


def asks_for_bypass(request: ObjectRequest) -> bool:
    s3: S3Request | None = request.environ.get(keys.S3_REQUEST)
    return s3 is not None and is_true(s3.headers.get(BYPASS_HEADER))
