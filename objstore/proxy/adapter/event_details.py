"""Describes a request to the object service and its result as an ObjectEvent."""

from collections.abc import Mapping
from contextlib import suppress
from mimetypes import guess_file_type

from objstore.core.encryption import ENCRYPTION, SSE_C, ObjectEncryption
from objstore.core.events import rules
from objstore.core.events.record import EXPIRY_PRINCIPAL, ObjectEvent, event_time, with_metadata
from objstore.core.http.headers import environ_key, header_name
from objstore.core.imported_ids import shown_id, shown_in
from objstore.core.timestamp import InvalidTimestamp, Timestamp
from objstore.core.version_names import VERSION_ID
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.object_read import CHANGED
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.events import EventService
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.request import ObjectRequest, is_enabled
from objstore.proxy.authz.evaluation import names_of
from objstore.proxy.authz.policy.document import ROLE_MARK
from objstore.proxy.authz.s3_acl import owner_of
from objstore.runtime.clock import Clock

_STORED_MULTIPART_ETAG = "x-object-sysmeta-s3api-etag"
_MULTIPART_ETAG = environ_key(_STORED_MULTIPART_ETAG)
_SLO_ETAG, _SLO_SIZE = "x-object-sysmeta-slo-etag", "x-object-sysmeta-slo-size"
_SWIFT_FORM = "FP"
"""The source of the subrequests of the filter formpost."""


def is_done(event: ObjectEvent, response: SubResponse) -> bool:
    if event.name in (rules.MARKER, rules.EXPIRED_MARKER) and response.status == HTTPStatus.NOT_FOUND:
        return VERSION_ID.lower() in response.headers  # A delete marker is stored even if there was no object.
    return response.is_success


def of_change(
    queues: EventService,
    event: ObjectEvent,
    headers: Mapping[str, str],
    size: int | None,
    stored: Mapping[str, str],
    clock: Clock,
    imported: str,
) -> ObjectEvent:
    """Returns the event, completed from the headers of the successful response.

    stored: The headers of the object.
    imported: The imported id of the version that was added or deleted.
    """
    at, now = timestamp_in(headers, CHANGED), clock.now()
    own_id = headers.get(VERSION_ID.lower()) or event.version
    event = event._replace(
        at=(at if at.is_set() else now).internal,
        time=event_time(now),
        version=own_id and shown_id(own_id, imported),
    )
    if event.name not in rules.CREATED_EVENTS:
        return event
    event = event._replace(size=size, etag=event.etag or headers.get("etag", "").strip('"') or None)
    return _protected(queues, event, stored)


def _protected(queues: EventService, event: ObjectEvent, stored: Mapping[str, str]) -> ObjectEvent:
    """Hides the ETag of an encrypted object. It is a digest with which anyone can confirm a guess of the content.

    The metadata is always hidden, because it can be encrypted in an object whose body is not.
    """
    event = queues.with_sealed_metadata(event) if event.metadata else event
    encryption = ObjectEncryption.load(stored.get(ENCRYPTION))
    if encryption is not None and encryption.mode == SSE_C:
        return event._replace(etag=None)
    return event if encryption is None else queues.with_sealed_etag(event)


def of_read(queues: EventService, event: ObjectEvent, response: SubResponse) -> ObjectEvent:
    """Returns the event, completed from the successful response to a GET or HEAD."""
    headers = response.headers
    etag = headers.get(_STORED_MULTIPART_ETAG) or headers.get(_SLO_ETAG) or headers.get("etag", "").strip('"')
    event = event._replace(size=size_in(response), etag=etag or None, version=shown_in(headers) or None)
    return _protected(queues, with_metadata(event, headers), headers)


def size_in(read: SubResponse) -> int | None:
    """Returns the size of the whole object, given the response to a GET or HEAD."""
    headers = read.headers
    if read.status == HTTPStatus.PARTIAL_CONTENT:
        length = headers.get(_SLO_SIZE) or headers.get("content-range", "").rpartition("/")[2]
    else:
        length = headers.get(_SLO_SIZE) or headers.get("content-length", "")
    return int(length) if read.is_success and length.isdigit() else None


def change_name(request: ObjectRequest) -> str:
    environ = request.environ
    if environ["REQUEST_METHOD"] == "PUT":
        if keys.S3_REQUEST in environ and "uploadId" in environ[keys.S3_REQUEST].query:
            return rules.COMPLETE
        if keys.COPY_SOURCE in environ or request.version_id:
            return rules.COPY
        is_form = keys.IS_FORM_UPLOAD in environ or environ.get(keys.SOURCE) == _SWIFT_FORM
        return rules.POST if is_form else rules.PUT
    # Only S3 stores delete markers while versioning is suspended.
    has_markers = is_enabled(request.info) or (request.is_s3 and request.has_versions)
    is_marker = has_markers and not request.version_id
    if request.is_expiry:
        return rules.EXPIRED_MARKER if is_marker else rules.EXPIRED
    return rules.MARKER if is_marker else rules.DELETE


def event_of(request: ObjectRequest, name: str, rule: str, now: Timestamp) -> ObjectEvent:
    """Returns the event as far as the request describes it."""
    environ, path = request.environ, request.path
    assert path.account is not None and path.container is not None and path.obj is not None
    earliest = now
    with suppress(InvalidTimestamp):  # The proxy refuses an invalid timestamp.
        earliest = min(now, Timestamp.parse(environ.get("HTTP_X_TIMESTAMP") or now.internal))
    event = ObjectEvent(name, path.account, path.container, path.obj, rule, earliest.internal, event_time(now))
    event = with_client(event._replace(version=request.version_id or None), environ)
    if request.is_expiry:
        event = event._replace(principal=EXPIRY_PRINCIPAL, address=EXPIRY_PRINCIPAL)
    if name not in rules.CREATED_EVENTS:
        return event
    length = environ.get(environ_key(_SLO_SIZE)) or environ.get("CONTENT_LENGTH") or ""
    etag = environ.get(_MULTIPART_ETAG) or environ.get(environ_key(_SLO_ETAG))
    headers = {header_name(key): value for key, value in environ.items() if key.startswith("HTTP_")}
    headers["content-type"] = environ.get("CONTENT_TYPE") or guess_file_type(path.obj)[0] or "application/octet-stream"
    return with_metadata(event, headers)._replace(size=int(length[:18]) if length.isdigit() else None, etag=etag)


def with_client(event: ObjectEvent, environ: Environ) -> ObjectEvent:
    return event._replace(
        request=environ.get(keys.TRANSACTION_ID, ""),
        region=environ.get(keys.REGION) or event.region,
        principal=_principal(environ, event.account),
        address=environ.get("REMOTE_ADDR", ""),
    )


def _principal(environ: Environ, account: str) -> str:
    """Returns account:user, account:role/name, or for a temporary URL the name of the account."""
    names = names_of(environ, owner_of(account))
    name = next((name for name in names if ":" in name), names[0] if names else "Anonymous")
    return name.replace(ROLE_MARK, "role/", 1) if f":{ROLE_MARK}" in name else name
