"""Resolves the intent of a change whose outcome is unknown, because its process died or its request failed with 5xx.

The object decides. If it now looks as the change would have left it, the intent becomes an event that describes the
object. If the change was superseded in the meantime, the later change has an event of its own.
"""

from objstore.core.encryption import ENCRYPTION, SSE_C, ObjectEncryption
from objstore.core.events.record import ObjectEvent, with_metadata
from objstore.core.events.rules import CREATED_EVENTS, EXPIRED_MARKER, MARKER
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import VERSION_ID
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.object_read import CHANGED, WRITTEN
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import InfoService
from objstore.http.wsgi.events import EventQueueError
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.authz.operation import S3Request

_MULTIPART_ETAG = "x-object-sysmeta-s3api-etag"
_ENCRYPTED = "x-object-sysmeta-crypto-body-meta"


def recovered_event(client: InternalClient, intent: ObjectEvent) -> ObjectEvent | None:
    """Returns the event of an intent, or None if its change is not in effect.

    client: A pipeline with the filters for large objects, versions and symlinks.

    Raises EventQueueError if the object cannot be read.
    """
    is_creation = intent.name in CREATED_EVENTS
    if intent.version is not None and not is_creation:
        head = _head(client, intent, f"version-id={intent.version}")
        _check(intent, head.status)
        return intent if head.status == HTTPStatus.NOT_FOUND and keys.DELETE_MARKER not in head.headers else None
    environ = client.services()
    infos: InfoService = environ[keys.INFO]
    bucket = infos.container(environ, intent.account, intent.bucket)
    _check(intent, bucket.status)
    stored = infos.stored_object(environ, intent.account, intent.bucket, intent.key)
    _check(intent, stored.status)
    at, earliest = timestamp_in(stored.headers, WRITTEN if is_creation else CHANGED), Timestamp.parse(intent.at)
    if is_success(stored.status) != is_creation or (is_creation and at < earliest):
        return None
    event = intent._replace(at=(at if at.is_set() else earliest).internal)
    if not is_creation and intent.name not in (MARKER, EXPIRED_MARKER):
        return event
    head = _head(client, intent, "symlink=get")
    headers = head.headers
    event = event._replace(version=headers.get(VERSION_ID.lower()))
    if not (is_creation and head.is_success):
        # An object with a customer's key cannot be read here. The size and ETag of the intent may be another write's.
        return event._replace(size=None, etag=None)
    etag = headers.get(_MULTIPART_ETAG) or (None if _ENCRYPTED in headers else headers.get("etag", "").strip('"'))
    encryption = ObjectEncryption.load(headers.get(ENCRYPTION))
    if encryption is not None and encryption.mode == SSE_C:
        etag = None
    return with_metadata(event, headers)._replace(size=int(headers.get("content-length", "0")), etag=etag)


def _head(client: InternalClient, event: ObjectEvent, query: str) -> SubResponse:
    facts = {keys.S3_REQUEST: S3Request("s3:GetObject", (), event.bucket, event.key, {}, {}, "", False, {})}
    path = f"/v1/{event.account}/{event.bucket}/{event.key}"
    response = client.request("HEAD", path, query=query, headers={"x-newest": "true"}, facts=facts)
    response.discard()
    return response


def _check(event: ObjectEvent, status: int) -> None:
    if status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        raise EventQueueError(f"The object {event.key!r} in {event.bucket!r} cannot be read (status {status}).")
