"""The Put, Get and Delete operations for a bucket's lifecycle rules.

The container-lifecycle daemon applies the rules (jobs/lifecycle/), and proxy/s3/expiration.py announces them in
responses.
"""

import os

from objstore.core.lifecycle.rules import (
    STORED,
    STORED_PIECES_MAX,
    TRANSITION_MINIMUMS,
    LifecycleRule,
    LifecycleRules,
    stored_lifecycle,
)
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.access.settings import authorized_info, store_text
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol import storage_classes
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument
from objstore.proxy.s3.protocol.lifecycle_document import render_rules, rules_of_document

_MINIMUM = "x-amz-transition-default-minimum-object-size"
_DOCUMENT_BYTES_MAX = 2 << 20


def put(call: S3Call) -> Response:
    info = authorized_info(call)
    listed = rules_of_document(call.body(_DOCUMENT_BYTES_MAX), lambda: os.urandom(8).hex())
    minimum = call.header(_MINIMUM) or TRANSITION_MINIMUMS[0]
    if minimum not in TRANSITION_MINIMUMS:
        raise invalid_argument(_MINIMUM, minimum, f"{_MINIMUM} must be {' or '.join(TRANSITION_MINIMUMS)}.")
    _check_classes(call, listed)
    if info.has_legacy_versions:
        why = "Lifecycle rules do not apply to a container with X-Versions-Location or X-History-Location."
        raise S3Error("InvalidBucketState", f"{why} Remove that header first.")
    store_text(call, STORED, LifecycleRules(listed, minimum).dump(), info, STORED_PIECES_MAX)
    return Response(HTTPStatus.OK, {_MINIMUM: minimum})


def _check_classes(call: S3Call, rules: list[LifecycleRule]) -> None:
    """Refuses a transition that would only change a label."""
    named = {each.storage_class for rule in rules for each in (*rule.transitions, *rule.noncurrent_transitions)}
    if named and (unknown := named.difference(mapped := storage_classes.with_policy(call.environ))):
        known = f"Use one of {', '.join(mapped)}." if mapped else "An operator can set one with `objstore policy`."
        raise S3Error("InvalidStorageClass", f"The storage class {min(unknown)} has no storage policy. {known}")


def get(call: S3Call) -> Response:
    try:
        rules = stored_lifecycle(authorized_info(call).sysmeta)
    except ValueError as error:
        raise S3Error("InternalError", f"The stored rules cannot be read ({error}). Set them again.") from None
    if rules is None:
        raise S3Error("NoSuchLifecycleConfiguration", fields={"BucketName": call.bucket})
    headers = {"content-type": "application/xml", _MINIMUM: rules.transition_minimum}
    return Response(HTTPStatus.OK, headers, render_rules(rules.rules))


def delete(call: S3Call) -> Response:
    info = authorized_info(call)
    if STORED in info.sysmeta:
        store_text(call, STORED, "", info)
    return Response(HTTPStatus.NO_CONTENT)


OPERATIONS = {
    ("PUT", "bucket", "lifecycle"): put,
    ("GET", "bucket", "lifecycle"): get,
    ("DELETE", "bucket", "lifecycle"): delete,
}
