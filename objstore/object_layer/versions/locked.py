"""The further steps that Swift's format needs in a bucket with object lock. They follow those of ../locks.py."""

from contextlib import suppress

from objstore.authz.removal import REMOVAL_HEADER, ObjectLockRule, expected_refusal
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import NULL, parse_id
from objstore.http.wsgi.subrequest import SubResponse
from objstore.object_access import requested_locks
from objstore.object_access.errors import OperationRefused, contended
from objstore.object_access.request import ObjectRequest, at_version
from objstore.object_access.store import ObjectStore
from objstore.object_layer.versions import deletions, writes
from objstore.object_layer.versions.key import CurrentObject, KeyVersions


def post(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    environ, key = request.environ, KeyVersions(store, request.environ, request.path)
    if requested_locks.changes_lock(request):
        _pin(key, parse_id(request.version_id or NULL))
    elif not request.is_s3:
        # The POST changes the link first, which must not happen if the version then refuses it.
        at = key.current().version
        removal = at and {**at_version(environ, key.path, at), "REQUEST_METHOD": "DELETE"}
        if removal and (refused := expected_refusal(removal, [ObjectLockRule()])):  # A snapshot shares the metadata.
            raise OperationRefused(refused)
    return writes.post(store, request)


def delete(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    if not request.version_id:
        return deletions.delete(store, request)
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
