"""What the S3 layer, the object layer and the proxy tell each other about object lock, and its permissions."""

from objstore.core.object_lock import LockRefused
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, client_path_of
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, response_for_error
from objstore.proxy.authz.check import denial
from objstore.proxy.authz.operation import S3Request

BYPASS_HEADER = "HTTP_X_AMZ_BYPASS_GOVERNANCE_RETENTION"
BYPASS_ACTION = "s3:BypassGovernanceRetention"

LOCK_APPLIED = "objstore.lock_applied"
"""Present once the object layer has applied the bucket's default retention to this PUT."""
LOCK_CHANGE = "objstore.lock_change"
"""The LockChange that this POST applies to a version."""
MERGED_LOCK = "objstore.merged_lock"
"""The VersionLock that this POST stores for another cluster. Its condition requires the lock that was merged."""
BYPASSES = "objstore.bypasses_governance"
"""Present if the client has asked to bypass governance mode and is permitted to."""
LIFTED_HOLD = "objstore.lifted_hold"
"""The HOLD_CHANGED of a legal hold that another cluster has lifted before this DELETE. It is "" for a hold that has
never been changed, and None if no hold was lifted."""
ROLLS_BACK = "objstore.rolls_back"
"""Present if this DELETE removes a version that its own request has stored, and whose PUT is being refused."""

_STATUS = {
    "AccessDenied": HTTPStatus.FORBIDDEN,
    "InvalidBucketState": HTTPStatus.CONFLICT,
    "InvalidRequest": HTTPStatus.BAD_REQUEST,
    "NotImplemented": HTTPStatus.NOT_IMPLEMENTED,
    "ServiceUnavailable": HTTPStatus.SERVICE_UNAVAILABLE,
}


def lock_refusal(error: LockRefused) -> Response:
    """Returns the response of the Swift API, from which the S3 layer takes the error's code and message."""
    return response_for_error(_STATUS[error.code], error)


def is_permitted(environ: Environ, action: str) -> bool:
    """Returns whether the client of an S3 subrequest also has this permission on the object in its path."""
    request: S3Request = environ[keys.S3_REQUEST]
    path = client_path_of(environ)
    assert path is not None
    request = request._replace(action=action, further=(), container=path.container, obj=path.obj)
    # As a POST, the probe is neither an upload nor a read that an object's ACL or a read-only right could grant.
    method = environ["REQUEST_METHOD"] if action.startswith("s3:Get") else "POST"
    probe = {**environ, keys.S3_REQUEST: request, "REQUEST_METHOD": method}
    probe.pop(keys.OPERATION, None)
    return denial(Request(probe)) is None
