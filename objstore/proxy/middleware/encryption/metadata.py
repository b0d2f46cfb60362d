"""Keeps user metadata encrypted when a write replaces or moves it without asking for encryption."""

from objstore.core.encryption import ENCRYPTION, SSE_S3, ObjectEncryption
from objstore.core.http.headers import environ_key
from objstore.core.wire.request import ALLOW_RESERVED
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, WSGIApp
from objstore.http.wsgi.subrequest import SubResponse, call, child_environ
from objstore.proxy.middleware.encryption.headers import BODY_META, META_KEY

SEALED_METADATA = "X-Object-Sysmeta-Objstore-Sealed-Metadata"
"""Tells the PUT of an exact copy that only the original's user metadata is encrypted. It is never stored."""
SEALED_METADATA_KEY = environ_key(SEALED_METADATA)


def encryption_of_posted(app: WSGIApp, environ: Environ) -> ObjectEncryption | None:
    """Returns the encryption of the object whose user metadata a Swift POST replaces, or None if it has none.

    An S3 request states the encryption itself. If the object cannot be examined, it is assumed to be encrypted.
    """
    if keys.S3_REQUEST in environ or not any(key.startswith(META_KEY) for key in environ):
        return None
    found = _head(app, environ, environ["PATH_INFO"])
    stated = ObjectEncryption.load(found.headers.get(ENCRYPTION))
    if stated is None and (BODY_META.lower() in found.headers or found.status >= HTTPStatus.INTERNAL_SERVER_ERROR):
        return ObjectEncryption(SSE_S3)
    return stated


def _head(app: WSGIApp, environ: Environ, path: str) -> SubResponse:
    headers = {ALLOW_RESERVED: "true"}
    response = call(app, child_environ(environ, "HEAD", path, source="ENC", headers=headers, authorized=True))
    response.discard()
    return response
