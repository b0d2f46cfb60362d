"""The id of a version or delete marker that is imported with its original time (authz/original_time.py)."""

from objstore.core.timestamp import Timestamp
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import page
from objstore.object_access.errors import OperationRefused
from objstore.object_access.request import version_of
from objstore.object_layer.versions.key import KeyVersions


def imported_id(key: KeyVersions, plain: Timestamp | None) -> Timestamp | None:
    """Returns the original time of an authorized request if that makes its version the newest one.

    plain: The timestamp of the current object, if that is not a version yet.

    A request that repeats the time of the newest version gets 412, so that a retry stores no duplicate.
    """
    ids = key.store.original_ids(key.environ)
    if not ids:
        return None
    newest = row.at if (row := key.newest()) is not None else None
    if newest == ids[0]:
        raise _repeated()
    if any(other is not None and other >= ids[0] for other in (newest, plain)):
        return None
    for at in ids:
        found = key.store.head(key.environ, version_of(key.path, at))
        if found.is_there:
            raise _repeated()
        if not found.changed.is_set():
            return at
    return None


def _repeated() -> OperationRefused:
    return OperationRefused(page(HTTPStatus.PRECONDITION_FAILED, "The object already has a version with this time."))
