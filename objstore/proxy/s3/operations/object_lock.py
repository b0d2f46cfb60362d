"""The operations of object lock: a bucket's configuration, and the retention and the legal hold of a version.

This layer only translates. The object layer and the proxy enforce locks (doc/decisions/0034-object-lock.md).
"""

import time

from objstore.core.imported_ids import shown_in
from objstore.core.object_lock import (
    BUCKET_LOCK,
    ENABLED,
    OFF,
    REQUESTED_LOCK_KEY,
    DefaultRetention,
    LockChange,
    Retention,
    VersionLock,
    lock_of,
)
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import CONDITION
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.object_lock import LOCK_CHANGE
from objstore.proxy.authz.operation import lock_values
from objstore.proxy.s3.access.settings import authorized_info, store
from objstore.proxy.s3.actions import amend
from objstore.proxy.s3.call import VERSION_ID, S3Call, query_of_version
from objstore.proxy.s3.object_changes import head_object
from objstore.proxy.s3.protocol import lock_documents as documents
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument
from objstore.proxy.s3.protocol.metadata import repeated_headers
from objstore.proxy.s3.setting_conditions import condition_of

_XML = {"content-type": "application/xml"}
_NOT_ENABLED = "The bucket has no object lock configuration. Enable object lock for the bucket first."


# Headers of other operations


def of_new_bucket(call: S3Call) -> dict[str, str]:
    """Returns the headers with which CreateBucket enables object lock, if it is requested. Raises S3Error."""
    wanted = call.environ.get(documents.BUCKET_KEY, "").lower()
    if wanted not in ("", "true", "false"):
        raise invalid_argument(
            "x-amz-bucket-object-lock-enabled", wanted, "x-amz-bucket-object-lock-enabled must be true or false."
        )
    return {f"x-container-sysmeta-{BUCKET_LOCK}": ENABLED} if wanted == "true" else {}


def of_new_object(call: S3Call) -> dict[str, str]:
    """Translates the lock headers of PutObject, CopyObject or CreateMultipartUpload to environ keys. Raises S3Error.

    The object layer applies the bucket's default retention.
    """
    if documents.LOCK_HEADER_KEYS.isdisjoint(call.environ):
        return {}
    lock = documents.lock_of_request(call.environ)
    _check_future(lock.retention)
    if not call.bucket_info.has_object_lock:
        if lock.retention is None and lock.hold in ("", OFF):
            return {}
        raise S3Error("InvalidRequest", _NOT_ENABLED)
    return {REQUESTED_LOCK_KEY: lock.dump()}


def _check_future(retention: Retention | None) -> None:
    if retention is not None and retention.has_ended(time.time()):
        why = f"The retention must end in the future, not at {retention.until}."
        raise S3Error("InvalidArgument", why, {"ArgumentName": "RetainUntilDate", "ArgumentValue": retention.until})


# The bucket's configuration


def get_configuration(call: S3Call) -> Response:
    info = authorized_info(call)
    if not info.has_object_lock:
        raise S3Error("ObjectLockConfigurationNotFoundError", fields={"BucketName": call.bucket})
    default = DefaultRetention.load(info.sysmeta[BUCKET_LOCK])
    return Response(HTTPStatus.OK, _XML.copy(), documents.render_lock_configuration(default))


def put_configuration(call: S3Call) -> Response:
    authorized_info(call)
    default = documents.parse_lock_configuration(call.body())
    store(call, {BUCKET_LOCK: ENABLED if default is None else default.dump()})
    return Response(HTTPStatus.OK)


# Versions


def get_retention(call: S3Call) -> Response:
    retention = lock_of(_head_version(call)).retention
    if retention is None:
        raise S3Error("NoSuchObjectLockConfiguration", "The version has no retention.")
    return Response(HTTPStatus.OK, _XML.copy(), documents.render_retention(retention))


def get_hold(call: S3Call) -> Response:
    hold = lock_of(_head_version(call)).hold
    if not hold:
        raise S3Error("NoSuchObjectLockConfiguration", "The version has never had a legal hold.")
    return Response(HTTPStatus.OK, _XML.copy(), documents.render_hold(hold))


def put_retention(call: S3Call) -> Response:
    retention = documents.parse_retention(call.body())
    _check_future(retention)
    return _change(call, LockChange(retention))


def put_hold(call: S3Call) -> Response:
    return _change(call, LockChange(hold=documents.parse_hold(call.body())))


def _head_version(call: S3Call) -> dict[str, str]:
    """Returns the headers of the version that the request names, or of the current one. Raises S3Error."""
    headers = head_object(call)
    if not call.bucket_info.has_object_lock:
        raise S3Error("InvalidRequest", _NOT_ENABLED)
    return headers


def _change(call: S3Call, change: LockChange) -> Response:
    """Sends the POST that changes a lock. It names the version, so that a concurrent upload gets nothing of it."""
    amend(call.environ, lock_values(VersionLock(change.retention, change.hold), time.time()))
    headers = _head_version(call)
    version_id, kept = headers.get(VERSION_ID, "null"), repeated_headers(headers)
    facts: dict[str, object] = {LOCK_CHANGE: change}
    if (condition := condition_of(call)) is not None:
        facts[CONDITION] = condition.refusal
    response = call.subrequest("POST", key=call.key, query=query_of_version(version_id), headers=kept, facts=facts)
    if not response.is_success:
        raise call.failure(response)
    response.discard()
    return Response(HTTPStatus.OK, {"x-amz-version-id": shown_in(headers) or version_id})


OPERATIONS = {
    ("GET", "bucket", "object-lock"): get_configuration,
    ("PUT", "bucket", "object-lock"): put_configuration,
    ("GET", "object", "retention"): get_retention,
    ("PUT", "object", "retention"): put_retention,
    ("GET", "object", "legal-hold"): get_hold,
    ("PUT", "object", "legal-hold"): put_hold,
}
