"""Selects the encryption of a write: that of its request, or else its bucket's default."""

from collections.abc import Iterator

from objstore.core.encryption import (
    BUCKET_SYSMETA,
    ENCRYPTION_KEY,
    SSE_C,
    SSE_KMS,
    SSE_S3,
    TAKES_DEFAULT,
    EncryptionProblem,
    EncryptionRefused,
    ObjectEncryption,
    default_encryption,
)
from objstore.core.http.headers import environ_key
from objstore.core.names import ClientPath, quoted, wsgi_of
from objstore.core.uploads import UPLOAD_ID
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, InfoService, WSGIApp
from objstore.http.wsgi.internal_client import ListingFailed, rows_of
from objstore.http.wsgi.subrequest import call, child_environ
from objstore.proxy.authz.operation import S3Request
from objstore.proxy.authz.request_parser import visible_container
from objstore.proxy.middleware.encryption.keyring import Keyring

_SEGMENTS = "_segments"
"""By convention, Swift clients store the segments of the large objects of NAME in the container NAME_segments."""
_NAME_UTF16_BYTES = 512
"""The longest name of a container. The console counts its 256 characters as UTF-16 code units."""


def requested_encryption(environ: Environ, path: ClientPath, app: WSGIApp | None = None) -> ObjectEncryption | None:
    """Returns the encryption that an object PUT or POST, or else its bucket, asks for. `app` can list the account."""
    stated = environ.get(ENCRYPTION_KEY)
    if stated:
        return ObjectEncryption.load(stated)
    infos: InfoService | None = environ.get(keys.INFO)
    if infos is None or _follows_its_origin(environ):
        return None
    assert path.account is not None and path.container is not None
    container = visible_container(path.container)
    sysmeta = infos.container(environ, path.account, container).sysmeta
    if BUCKET_SYSMETA in sysmeta or not container.endswith(_SEGMENTS) or container == _SEGMENTS:
        return default_encryption(sysmeta) if sysmeta else None
    # If a bucket cannot be read, it may have a default, and the write can succeed without the bucket's servers.
    try:
        for name in _buckets_of_segments(app, environ, path, container):
            bucket = infos.container(environ, path.account, name)
            if bucket.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
                return ObjectEncryption(SSE_S3)
            if (default := default_encryption(bucket.sysmeta)) is not None:
                return default
    except ListingFailed:
        return ObjectEncryption(SSE_S3)
    return None


def _buckets_of_segments(app: WSGIApp | None, environ: Environ, path: ClientPath, container: str) -> Iterator[str]:
    """Yields the buckets whose segments a container may hold. Raises ListingFailed.

    `objstore cp` and the console shorten a bucket's name if the container's would be too long.
    """
    stem = container.removesuffix(_SEGMENTS)
    yield stem
    if app is not None and len(container.encode("utf-16-le", "surrogatepass")) >= _NAME_UTF16_BYTES:
        account, query = f"/{path.version}/{path.account}", f"format=json&prefix={quoted(stem)}"
        listing = child_environ(environ, "GET", wsgi_of(account), source="ENC", query=query, authorized=True)
        yield from (row["name"] for row in rows_of(call(app, listing), account))


def _follows_its_origin(environ: Environ) -> bool:
    """Returns whether the bucket's current default does not apply to a write.

    A multipart upload keeps the encryption with which it was created, and a version keeps that of its original.
    Otherwise an object could be reported as encrypted while some of its parts are not. A copy that legacy versioning
    makes is a new object of its container, unless it is the manifest of such parts.
    """
    if TAKES_DEFAULT in environ:
        return environ_key(UPLOAD_ID) in environ
    s3: S3Request | None = environ.get(keys.S3_REQUEST)
    return keys.KEEPS_ENCRYPTION in environ or (s3 is not None and "uploadId" in s3.query)


def check_available(encryption: ObjectEncryption, keyring: Keyring) -> None:
    """Raises EncryptionRefused if the mode or the key is unknown."""
    if encryption.mode not in (SSE_S3, SSE_KMS, SSE_C):
        why = f"The encryption must be {SSE_S3} or {SSE_KMS}."
        raise EncryptionRefused(EncryptionProblem.INVALID, why)
    if encryption.secret_id is not None and not keyring.has_secret(encryption.secret_id):
        why = f"The key {encryption.key!r} does not exist. The operator defines keys in the keymaster's settings."
        raise EncryptionRefused(EncryptionProblem.UNKNOWN_KEY, why)
