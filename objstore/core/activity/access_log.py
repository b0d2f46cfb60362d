"""A bucket's logging setting, and the lines and object names of its access log.

The format is that of Amazon S3's server access logs. A value that this store does not know is `-`.
"""

import json
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import NamedTuple
from urllib.parse import quote

from objstore.core.activity.actions import s3_selector
from objstore.core.activity.record import COPY_SOURCE_ACTION, SWIFT, AccessLogFacts, RequestRecord

LOGGING_SYSMETA = "objstore-logging"
"""The name of the BucketLogging in a container's system metadata."""
EVENT_TIME, DELIVERY_TIME = "EventTime", "DeliveryTime"
_OPERATIONS = {
    "CopyObject": "REST.COPY.OBJECT",
    "UploadPart": "REST.PUT.PART",
    "UploadPartCopy": "REST.COPY.PART",
    "PostObject": "REST.POST.OBJECT",
    "GetWebsitePage": "WEBSITE.GET.OBJECT",
    "HeadWebsitePage": "WEBSITE.HEAD.OBJECT",
    "OptionsBucket": "REST.OPTIONS.PREFLIGHT",
    "OptionsObject": "REST.OPTIONS.PREFLIGHT",
}
_RESOURCES = {
    "delete": "MULTI_OBJECT_DELETE",
    "list-type": "BUCKET",
    "logging": "LOGGING_STATUS",
    "object-lock": "OBJECT_LOCK_CONFIGURATION",
    "ownershipControls": "OWNERSHIP_CONTROLS",
    "policy": "BUCKETPOLICY",
    "policyStatus": "POLICY_STATUS",
    "publicAccessBlock": "PUBLIC_ACCESS_BLOCK",
    "requestPayment": "REQUEST_PAYMENT",
    "uploadId": "UPLOAD",
    "versions": "BUCKETVERSIONS",
}
"""The subresources whose name in an operation is not their own in upper case."""
_SIGNATURES = {"AWS4-HMAC-SHA256": "SigV4", "AWS": "SigV2"}
_PUNCTUATION = "!#$%&'()*+,/:;<=>?@^`{|}"
"""The punctuation that a field can have besides `_.-~`. Quotes, brackets and backslashes are encoded."""
_MONTHS = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec".split()


class BucketLogging(NamedTuple):
    """Where a bucket's access log goes. The target is in the bucket's own account.

    owner: The name of that account in ACLs.
    partition: EVENT_TIME or DELIVERY_TIME if the names of the objects are partitioned by that date, and otherwise "".
    states_format: Whether the client has named the simple format, which is the default. It expects to read that back.
    """

    target: str
    prefix: str
    owner: str
    region: str
    partition: str = ""
    states_format: bool = False

    def dump(self) -> str:
        return json.dumps(self._asdict(), separators=(",", ":"))

    @classmethod
    def load(cls, text: str) -> BucketLogging:
        fields = json.loads(text)
        return cls(*(fields[name] for name in cls._fields))

    def object_name(self, bucket: str, event_s: float, now_s: float, unique: str) -> str:
        """Returns the key of a log object. `event_s` is a time on the day of its records."""
        at = datetime.fromtimestamp(event_s // 86400 * 86400 if self.partition == EVENT_TIME else now_s, UTC)
        folder = f"{self.owner}/{self.region}/{bucket}/{at:%Y/%m/%d}/" if self.partition else ""
        return f"{self.prefix}{folder}{at:%Y-%m-%d-%H-%M-%S}-{unique}"


def logged_records(record: RequestRecord) -> Iterator[tuple[RequestRecord, str, bool]]:
    """Yields (record, stored setting, is_item) for a request and each of its items that is in a logged bucket."""
    settings = {} if record.access_log is None else record.access_log.settings
    for each in (record, *record.item_records()):
        if (setting := settings.get((each.account, each.bucket))) is not None:
            yield each, setting, each is not record


def access_log_line(record: RequestRecord, owner: str, *, is_item: bool = False) -> str:
    facts = record.access_log or AccessLogFacts({})
    at = datetime.fromtimestamp(record.at_s, UTC)
    size = None if is_item or record.status >= 300 else _object_size(record, facts)
    fields = (
        _word(owner),
        _word(record.bucket),
        f"[{at:%d}/{_MONTHS[at.month - 1]}/{at:%Y:%H:%M:%S} +0000]",
        _word(record.client),
        _word(record.user),
        _word(record.request_id),
        _word(_operation(record, is_item=is_item)),
        quote(record.key, errors="replace") or "-",
        "-" if is_item else _quoted(f"{record.method} {record.path} {facts.protocol}"),
        str(record.status),
        _word(record.error),
        str(record.sent_bytes or "-"),
        "-" if size is None else str(size),
        "-" if is_item else str(round(record.duration_s * 1000)),
        "-" if is_item else str(round(record.first_byte_s * 1000)),
        "-" if is_item else _quoted(facts.referer),
        "-" if is_item else _quoted(record.user_agent),
        _word(record.version_id),
        _word(record.request_id),  # The host ID, which is x-amz-id-2.
        _SIGNATURES.get(facts.signature, "-"),
        "-",  # The cipher suite.
        "-" if not facts.signature else "QueryString" if facts.is_presigned else "AuthHeader",
        _word(facts.host),
        _word(facts.tls_version),
        "-",  # The ARN of an access point.
        "Yes" if (record.account, record.bucket, record.key) in facts.by_acl and record.status < 400 else "-",
    )
    return " ".join(fields) + "\n"


def _object_size(record: RequestRecord, facts: AccessLogFacts) -> int | None:
    if record.action in ("PutObject", "UploadPart"):
        return facts.content_bytes or record.received_bytes
    if record.action == "GetObject" and record.status == 200:
        return record.sent_bytes
    return facts.stated_bytes if record.action in ("GetObject", "HeadObject") else None


def _operation(record: RequestRecord, *, is_item: bool) -> str:
    if record.action == COPY_SOURCE_ACTION:
        return "REST.COPY.PART_GET" if record.detail.endswith("UploadPartCopy") else "REST.COPY.OBJECT_GET"
    level = "OBJECT" if record.key else "BUCKET"
    if is_item:
        return f"BATCH.{'DELETE' if record.action.startswith('Delete') else 'PUT'}.{level}"
    if record.api == SWIFT:
        return f"SWIFT.{record.method}.{level}"
    selector = s3_selector([each.partition("=")[0] for each in record.path.partition("?")[2].split("&")])
    resource = _RESOURCES.get(selector) or selector.upper().replace("-", "_") or level
    if record.key and selector in ("tagging", "attributes"):
        resource = f"OBJECT_{resource}"
    return _OPERATIONS.get(record.action) or f"REST.{record.method}.{resource}"


def _word(text: str) -> str:
    return quote(text, safe=_PUNCTUATION, errors="replace") or "-"


def _quoted(text: str) -> str:
    inner = quote(text, safe=f"{_PUNCTUATION}[] ", errors="replace") or "-"
    return f'"{inner}"'
