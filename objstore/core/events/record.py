"""One event, and its message in the JSON format of Amazon S3.

See docs.aws.amazon.com/AmazonS3/latest/userguide/notification-content-structure.html.
"""

import json
from collections.abc import Mapping
from typing import Any, NamedTuple
from urllib.parse import quote_plus

from objstore.core.events.rules import EXPIRED, EXPIRED_MARKER
from objstore.core.http.headers import UNDERSCORE, title
from objstore.core.timestamp import Timestamp

EXPIRY_PRINCIPAL = "s3.amazonaws.com"
"""The principal and source address of expirations. Consumers written for Amazon S3 recognize this value."""
_OFFSET_MAX = 0xFF
_META = "x-object-meta-"
_STANDARD_METADATA = ("cache-control", "content-disposition", "content-encoding", "content-language", "expires")


class ObjectEvent(NamedTuple):
    """A change or a read of an object, or for watchers a change of a bucket, whose key is "".

    name: The event's name, such as ObjectCreated:Put.
    rule: The id of the rule that matched.
    at: The change's timestamp, in its internal format. For an intent, it is the earliest that the change can have.
    time: When the change was made, in ISO 8601. It differs from `at` if the change is backdated.
    sealed_etag: Takes the place of `etag` in the queue if the object is encrypted.
    agent: The client's User-Agent. Only watchers get it.
    content_type, metadata: Those of an object that was created or read. Only MinIO's format has them.
    sealed_metadata: Takes the place of `metadata` in the queue.
    """

    name: str
    account: str
    bucket: str
    key: str
    rule: str
    at: str
    time: str
    principal: str = EXPIRY_PRINCIPAL
    address: str = EXPIRY_PRINCIPAL
    request: str = ""
    region: str = "us-east-1"
    size: int | None = None
    etag: str | None = None
    version: str | None = None
    sealed_etag: str | None = None
    agent: str = ""
    content_type: str | None = None
    metadata: Mapping[str, str] | None = None
    sealed_metadata: str | None = None


def with_metadata(event: ObjectEvent, headers: Mapping[str, str]) -> ObjectEvent:
    """Returns the event with the content type and the metadata in an object's Swift headers, by MinIO's names."""
    metadata = {name: _text(headers[name]) for name in _STANDARD_METADATA if name in headers}
    for name, value in headers.items():
        if name.startswith(_META):
            own_name = name.removeprefix(_META).replace(UNDERSCORE.lower(), "_")
            metadata[_text(title(f"x-amz-meta-{own_name}"))] = _text(value)
    return event._replace(content_type=_text(headers.get("content-type", "")), metadata=metadata or None)


def _text(wsgi: str) -> str:
    return wsgi.encode("latin-1").decode("utf-8", "replace")


def event_time(at: Timestamp) -> str:
    return f"{at.isoformat[:23]}Z"


def sequencer(at: Timestamp) -> str:
    """Returns 18 hexadecimal digits that sort as the timestamps do, which decide the order of writes to a key."""
    return f"{at.ticks:016X}{min(at.offset, _OFFSET_MAX):02X}"


def event_message(event: ObjectEvent, owner: str) -> bytes:
    """Returns the message of an event. `owner` is the name of the bucket's account in ACLs."""
    return _message(_record(event, owner))


def minio_message(event: ObjectEvent, owner: str) -> bytes:
    """Returns the message with the additions on which consumers that were written for MinIO rely."""
    name, record = f"s3:{event.name}", _record(event, owner)
    record["s3"]["object"] |= {"key": quote_plus(event.key), **_minio_fields(event)}
    return _message(record | {"eventName": name}, EventName=name, Key=f"{event.bucket}/{event.key}")


def listener_message(event: ObjectEvent, owner: str) -> bytes:
    """Returns the message for a watcher. MinIO's clients expect `s3:` before the name, and an unencoded key."""
    record = _record(event, owner)
    record["s3"]["object"] |= {"key": event.key, **_minio_fields(event)}
    source = {"host": event.address, "port": "", "userAgent": event.agent}
    return _message(record | {"eventName": f"s3:{event.name}", "source": source})


def _minio_fields(event: ObjectEvent) -> dict[str, Any]:
    if event.content_type is None:
        return {}
    metadata = {**(event.metadata or {}), "content-type": event.content_type}
    return {"contentType": event.content_type, "userMetadata": metadata}


def _message(record: dict[str, Any], **more: str) -> bytes:
    return json.dumps({**more, "Records": [record]}, separators=(",", ":")).encode()


def _record(event: ObjectEvent, owner: str) -> dict[str, Any]:
    details = {"size": event.size, "eTag": event.etag, "versionId": event.version}
    return {
        "eventVersion": "2.3" if event.name in (EXPIRED, EXPIRED_MARKER) else "2.1",
        "eventSource": "aws:s3",
        "awsRegion": event.region,
        "eventTime": event.time,
        "eventName": event.name,
        "userIdentity": {"principalId": event.principal},
        "requestParameters": {"sourceIPAddress": event.address},
        "responseElements": {"x-amz-request-id": event.request, "x-amz-id-2": event.request},
        "s3": {
            "s3SchemaVersion": "1.0",
            "configurationId": event.rule,
            "bucket": {
                "name": event.bucket,
                "ownerIdentity": {"principalId": owner},
                "arn": f"arn:aws:s3:::{event.bucket}",
            },
            "object": {
                "key": quote_plus(event.key, safe="/"),
                **{name: value for name, value in details.items() if value is not None},
                "sequencer": sequencer(Timestamp.parse(event.at)),
            },
        },
    }


def probe_message(now: Timestamp) -> bytes:
    """Returns the message that tests a target. It has the fields of Amazon's s3:TestEvent."""
    fields = {"Service": "Amazon S3", "Event": "s3:TestEvent", "Time": event_time(now)}
    return json.dumps({**fields, "Bucket": "", "RequestId": now.normal, "HostId": "objstore"}).encode()
