"""Converts any exception into an S3 error response, which is XML with a code that clients know."""

from __future__ import annotations

import logging

from objstore.core.errors import BadRequest, BodyTooLarge, ClientDisconnected, ClientTooSlow
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.response import Response
from objstore.s3.protocol.documents import document
from objstore.s3.protocol.errors import S3Error

_logger = logging.getLogger("objstore.s3")


def failure_response(environ: Environ, error: Exception) -> Response:
    """Returns the response to a request that raised this error. An unexpected error is logged."""
    return _response(environ, s3_error_of(environ, error))


def s3_error_of(environ: Environ, error: Exception) -> S3Error:
    """Returns the error that the client is shown for an exception. An unexpected one is logged."""
    if isinstance(error, S3Error):
        return error
    if isinstance(error, ClientDisconnected | ClientTooSlow):
        return S3Error("RequestTimeout")
    if isinstance(error, BodyTooLarge):
        return S3Error("EntityTooLarge")
    if isinstance(error, BadRequest):
        return S3Error("InvalidRequest", error.reason)
    where = environ["REQUEST_METHOD"], environ["PATH_INFO"]
    _logger.error("method=%s path=%r: unexpected error", *where, exc_info=error)
    return S3Error("InternalError")


def _response(environ: Environ, error: S3Error) -> Response:
    if environ["REQUEST_METHOD"] == "HEAD" or error.status == HTTPStatus.NOT_MODIFIED:
        return Response(error.status, {"content-type": "application/xml", **error.headers})
    content = [
        ("Code", error.code),
        ("Message", error.message),
        *error.fields.items(),
        ("Resource", environ["PATH_INFO"].encode("latin-1").decode("utf-8", "replace")),
        ("RequestId", environ.get(keys.TRANSACTION_ID, "")),
        ("HostId", environ.get(keys.TRANSACTION_ID, "")),
    ]
    body = document("Error", content, namespace="")
    return Response(error.status, {"content-type": "application/xml", **error.headers}, body)
