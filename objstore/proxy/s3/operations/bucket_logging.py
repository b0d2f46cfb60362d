"""PutBucketLogging and GetBucketLogging. proxy/middleware/monitoring/activity/bucket_logs.py delivers the logs.

The logs are stored with the system's rights. The target must therefore be in the bucket's own account, and the caller
who chooses it must be allowed to store objects there.
"""

import time
from xml.etree.ElementTree import Element

from objstore.core.activity.access_log import DELIVERY_TIME, EVENT_TIME, LOGGING_SYSMETA, BucketLogging
from objstore.http.s3_documents import Content, document, text_in
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import CONDITION
from objstore.http.wsgi.response import Response, page
from objstore.proxy.s3.access.settings import authorized_info, store
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol.documents import parsed
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument

_ROOT, _KEY_FORMAT = "BucketLoggingStatus", "TargetObjectKeyFormat"
_PREFIX_BYTES_MAX = 512


def put(call: S3Call) -> Response:
    info = authorized_info(call)
    enabled = parsed(call.body(), _ROOT).find("LoggingEnabled")
    if enabled is not None:
        logging = _logging_of(call, enabled)
        _check_target(call, logging)
        store(call, {LOGGING_SYSMETA: logging.dump()})
    elif LOGGING_SYSMETA in info.sysmeta:
        store(call, {LOGGING_SYSMETA: ""})
    return Response(HTTPStatus.OK)


def get(call: S3Call) -> Response:
    stored = authorized_info(call).sysmeta.get(LOGGING_SYSMETA)
    content: Content = [("LoggingEnabled", _content_of(BucketLogging.load(stored)))] if stored else ""
    return Response(HTTPStatus.OK, {"content-type": "application/xml"}, document(_ROOT, content))


def _logging_of(call: S3Call, enabled: Element) -> BucketLogging:
    """Raises S3Error."""
    target, prefix, formats = (
        text_in(enabled, "TargetBucket"),
        enabled.findtext("TargetPrefix"),
        enabled.find(_KEY_FORMAT),
    )
    if not target or prefix is None:
        raise S3Error("MalformedXML", "LoggingEnabled must have a TargetBucket and a TargetPrefix, which may be empty.")
    if len(prefix.encode()) > _PREFIX_BYTES_MAX:
        raise invalid_argument("TargetPrefix", prefix[:80], f"The prefix must have at most {_PREFIX_BYTES_MAX} bytes.")
    if formats is not None and len(formats) > 1:
        raise S3Error("MalformedXML", f"{_KEY_FORMAT} must have either SimplePrefix or PartitionedPrefix.")
    partitioned = enabled.find(f"{_KEY_FORMAT}/PartitionedPrefix")
    partition = "" if partitioned is None else text_in(partitioned, "PartitionDateSource") or DELIVERY_TIME
    if partition not in ("", EVENT_TIME, DELIVERY_TIME):
        raise S3Error("MalformedXML", f"PartitionDateSource must be {EVENT_TIME} or {DELIVERY_TIME}.")
    is_simple = enabled.find(f"{_KEY_FORMAT}/SimplePrefix") is not None
    return BucketLogging(target, prefix, call.owner, call.settings.location, partition, is_simple)


def _content_of(logging: BucketLogging) -> Content:
    content: list[tuple[str, Content]] = [("TargetBucket", logging.target), ("TargetPrefix", logging.prefix)]
    if logging.partition:
        content.append((_KEY_FORMAT, [("PartitionedPrefix", [("PartitionDateSource", logging.partition)])]))
    elif logging.states_format:
        content.append((_KEY_FORMAT, [("SimplePrefix", "")]))
    return content


def _check_target(call: S3Call, logging: BucketLogging) -> None:
    """Raises S3Error unless the caller could store a log object. The test is a PUT whose condition always fails."""
    fields = {"TargetBucket": logging.target[:255]}
    is_name = len(logging.target.encode()) <= 255 and "/" not in logging.target
    if not is_name or not call.info(call.account, logging.target, fresh=True).exists:
        why = "The target bucket must exist, and must have the same owner as the logged bucket."
        raise S3Error("InvalidTargetBucketForLogging", why, fields)
    now_s = time.time()
    key = logging.object_name(call.bucket, now_s, now_s, "0" * 16)
    response = call.subrequest(
        "PUT", bucket=logging.target, key=key, facts={CONDITION: lambda: page(HTTPStatus.PRECONDITION_FAILED)}
    )
    if response.status != HTTPStatus.PRECONDITION_FAILED:
        error = call.failure(response)
        if error.code != "AccessDenied":
            raise error
        raise S3Error(
            "InvalidTargetBucketForLogging", "You must be allowed to store objects under the target prefix.", fields
        )
    response.discard()


OPERATIONS = {
    ("PUT", "bucket", "logging"): put,
    ("GET", "bucket", "logging"): get,
}
