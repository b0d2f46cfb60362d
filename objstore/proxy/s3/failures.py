"""Converts any exception into an S3 error response, which is XML with a code that clients know."""

import logging

from objstore.core.activity.redaction import abbreviated
from objstore.core.errors import BadRequest, BodyTooLarge, ClientDisconnected, ClientTooSlow, Damaged, RetryNeeded
from objstore.http.s3_documents import document
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.met_damage import met_damage
from objstore.http.wsgi.request_notes import notes_of
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.minio_behaviour import MinioBehaviour
from objstore.proxy.s3.protocol.errors import REQUEST_FIELDS, S3Error
from objstore.proxy.s3.protocol.query import query_of
from objstore.proxy.s3.protocol.target import S3Target
from objstore.proxy.s3.standard_messages import message_elements

TARGET = "objstore.s3.target"
"""The environ key of the request's S3Target, once its path has been parsed."""
BEHAVIOUR = "objstore.s3.behaviour"
"""The environ key of the MinioBehaviour that applies to the request's errors."""
_logger = logging.getLogger("objstore.s3")
_CORS_HEADERS = ("access-control-", "vary")
_CONDITIONS = {
    "HTTP_IF_MATCH": "If-Match",
    "HTTP_IF_UNMODIFIED_SINCE": "If-Unmodified-Since",
    "HTTP_IF_NONE_MATCH": "If-None-Match",
}
"""The preconditions that can fail, in the order of their evaluation."""


def failure_response(environ: Environ, error: Exception) -> Response:
    """Returns the response to a request that raised this error. An unexpected error is logged."""
    return _response(environ, s3_error_of(environ, error))


def as_slow_down(environ: Environ, response: Response, reason: str) -> Response:
    """Replaces the response of an operation, whatever it has made of a subrequest that a rate limit refused."""
    if notes_of(environ).error == "SlowDown":
        return response
    if hasattr(response.body, "close"):
        response.body.close()
    cors = {name: text for name, text in response.headers.items() if name.lower().startswith(_CORS_HEADERS)}
    return failure_response(environ, S3Error("SlowDown", reason, headers=cors))


def s3_error_of(environ: Environ, error: Exception) -> S3Error:
    """Returns the error that the client is shown for an exception. An unexpected one is logged."""
    shown, notes = _shown_error(environ, error), notes_of(environ)
    notes.error = shown.code if shown.status >= HTTPStatus.BAD_REQUEST else ""
    notes.access_key = notes.access_key or abbreviated(shown.fields.get("AWSAccessKeyId", ""))
    return shown


def _shown_error(environ: Environ, error: Exception) -> S3Error:
    if isinstance(error, Damaged | RetryNeeded):
        return S3Error("ServiceUnavailable", str(error))
    if isinstance(error, S3Error):
        cause = met_damage.get() if error.code == "ServiceUnavailable" else None
        return error if cause is None else S3Error(error.code, str(cause), error.fields, error.headers)
    if isinstance(error, ClientDisconnected | ClientTooSlow):
        return S3Error("RequestTimeout")
    if isinstance(error, BodyTooLarge):
        return S3Error("EntityTooLarge", fields={"MaxSizeAllowed": str(error.limit_bytes)})
    if isinstance(error, BadRequest):
        return S3Error("InvalidRequest", error.reason)
    where = environ["REQUEST_METHOD"], environ["PATH_INFO"]
    _logger.error("method=%s path=%r: unexpected error", *where, exc_info=error)
    return S3Error("InternalError")


def _response(environ: Environ, error: S3Error) -> Response:
    if environ["REQUEST_METHOD"] == "HEAD" or error.status == HTTPStatus.NOT_MODIFIED:
        return Response(error.status, {"content-type": "application/xml", **error.headers})
    known = _request_fields(environ) if error.code in REQUEST_FIELDS else {}
    repeated = {name: value for name in REQUEST_FIELDS.get(error.code, ()) if (value := known[name])}
    content = [
        ("Code", error.code),
        *message_elements(error, environ.get(BEHAVIOUR) or MinioBehaviour()),
        *(repeated | error.fields).items(),
        ("Resource", _text(environ["PATH_INFO"])),
        ("RequestId", environ.get(keys.TRANSACTION_ID, "")),
        ("HostId", environ.get(keys.TRANSACTION_ID, "")),
    ]
    # Clients search the unparsed body for messages with quotation marks, which XML allows in text.
    body = document("Error", content, namespace="").replace(b"&quot;", b'"')
    return Response(error.status, {"content-type": "application/xml", **error.headers}, body)


def _request_fields(environ: Environ) -> dict[str, str | None]:
    """Returns the value of each element in REQUEST_FIELDS."""
    target: S3Target = environ.get(TARGET, S3Target())
    query, method = query_of(environ).values, environ["REQUEST_METHOD"]
    is_upload = method == "PUT" and "HTTP_X_AMZ_COPY_SOURCE" not in environ
    return {
        "BucketName": target.bucket,
        "Key": target.key,
        "ResourceType": target.level.upper(),
        "URI": _text(environ["PATH_INFO"]),
        "Method": environ.get("HTTP_ACCESS_CONTROL_REQUEST_METHOD", method) if method == "OPTIONS" else method,
        "VersionId": query.get("versionId"),
        "UploadId": query.get("uploadId"),
        "PartNumberRequested": query.get("partNumber"),
        "RangeRequested": environ.get("HTTP_X_AMZ_COPY_SOURCE_RANGE") or environ.get("HTTP_RANGE"),
        "Content-MD5": environ.get("HTTP_CONTENT_MD5"),
        "ProposedSize": environ.get("CONTENT_LENGTH") if is_upload else None,
        "Condition": next((name for key, name in _CONDITIONS.items() if key in environ), None),
    }


def _text(wsgi_text: str) -> str:
    return wsgi_text.encode("latin-1").decode("utf-8", "replace")
