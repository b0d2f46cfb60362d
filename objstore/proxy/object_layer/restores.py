"""The checks and preparations of a restore (entries/restore.py). The functions raise OperationRefused.

A restore adds a version again as the newest one, and so leaves the history of its key as it was. The new version shares
the old one's body, or the parts of its manifest (parts.py), unless its terms (restore_terms.py) need another
encryption.
"""

from collections.abc import Callable, Mapping
from functools import partial

from objstore.core.errors import BadRequest
from objstore.core.names import ClientPath
from objstore.core.object_lock import LOCK, check_lockable
from objstore.core.timestamp import Timestamp
from objstore.core.undo import IF_LATEST
from objstore.core.uploads import UPLOAD_ID, is_id
from objstore.core.version_names import parse_id
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import Response, bad_request
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.errors import OperationRefused
from objstore.proxy.adapter.permissions import require, version_read_denial
from objstore.proxy.adapter.request import ObjectRequest, is_enabled
from objstore.proxy.object_layer.body_sharing import may_share
from objstore.proxy.object_layer.upload_copy import UploadCopy

_REFERENCES = ("x-static-large-object", "x-object-manifest")
CHANGED_SINCE = "The object has changed since the restore was planned."


def parameter_problem(request: ObjectRequest) -> str:
    """Returns why a PUT or DELETE cannot have its parameters RESTORE or IF_LATEST, or ''."""
    if not request.adds_again and request.parameter(IF_LATEST) is None:
        return ""
    is_put = request.method == "PUT"
    if not is_put == request.adds_again == bool(request.version_id):
        return "A restore is a PUT with restore and version-id, or a DELETE with neither."
    return "" if is_enabled(request.info) else "A restore needs versioning to be enabled, so that it can be undone."


def authorized_source(request: ObjectRequest, name_of: Callable[[Timestamp], ClientPath]) -> Timestamp:
    """Checks a PUT that names a version, and returns its id. name_of() returns where a version is stored."""
    at = parse_id(request.version_id)
    if at is None:
        raise BadRequest("A restore cannot name the version null. Use the id that the Swift API lists for it.")
    if request.has_body():
        raise OperationRefused(bad_request("PUT version-id requests require a zero byte body"))
    request.authorize()
    # Every reader of the object will see the version's content, so the client must be allowed to read it.
    require(version_read_denial(request, name_of(at)))
    return at


def with_parts(
    store: BoundStore,
    request: ObjectRequest,
    source: Mapping[str, str],
    add: Callable[[UploadCopy | None], SubResponse],
) -> SubResponse:
    """Calls add(), with a copy of the parts if the version with the headers `source` needs another encryption."""
    encryption = request.restore_terms and request.restore_terms.encryption
    if not (encryption and is_id(upload := source.get(UPLOAD_ID, ""))):
        return add(None)
    parts = UploadCopy(store, request, upload, encryption)
    return parts.complete(partial(add, parts))


def no_version() -> OperationRefused:
    return OperationRefused(
        Response(HTTPStatus.NOT_FOUND, {"content-type": "text/plain"}, b"The specified version does not exist")
    )


def may_share_body(store: BoundStore, request: ObjectRequest, source: Mapping[str, str]) -> bool:
    """Returns whether the restore of a version with these headers shares its body. Raises LockRefused too."""
    terms = request.restore_terms
    if request.header(LOCK) is not None:
        check_lockable(source.get)
    has_body = source.get("content-length") != "0" and not any(name in source for name in _REFERENCES)
    # A shared body does not count towards a quota, although every version gets a copy when its holder is deleted.
    is_own = terms is None or terms.encryption is not None or request.quotas is not None
    return has_body and not is_own and may_share(store, request.path)
