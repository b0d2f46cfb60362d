"""Selects the encryption of a write: that of its request, or else its bucket's default."""

from __future__ import annotations

from objstore.authz.operation import S3Request
from objstore.authz.request_parser import visible_container
from objstore.core.encryption import (
    BUCKET_SYSMETA,
    ENCRYPTION_KEY,
    SSE_C,
    SSE_KMS,
    SSE_S3,
    EncryptionProblem,
    EncryptionRefused,
    ObjectEncryption,
    default_encryption,
)
from objstore.core.names import ClientPath
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, InfoService
from objstore.middleware.encryption.keyring import Keyring

_SEGMENTS = "_segments"
"""By convention, Swift clients store the segments of the large objects of NAME in the container NAME_segments."""


def requested_encryption(environ: Environ, path: ClientPath) -> ObjectEncryption | None:
    """Returns the encryption that an object PUT or POST, or else its bucket, asks for."""
    stated = environ.get(ENCRYPTION_KEY)
    if stated:
        return ObjectEncryption.load(stated)
    infos: InfoService | None = environ.get(keys.INFO)
    if infos is None or _follows_its_origin(environ):
        return None
    assert path.account is not None and path.container is not None
    container = visible_container(path.container)
    sysmeta = infos.container(environ, path.account, container).sysmeta
    if BUCKET_SYSMETA not in sysmeta and container.endswith(_SEGMENTS) and container != _SEGMENTS:
        bucket = infos.container(environ, path.account, container.removesuffix(_SEGMENTS))
        if bucket.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            # The bucket may have a default, and the write can succeed without the bucket's servers.
            return ObjectEncryption(SSE_S3)
        sysmeta = bucket.sysmeta
    return default_encryption(sysmeta) if sysmeta else None


def _follows_its_origin(environ: Environ) -> bool:
    """Returns whether the bucket's current default does not apply to a write.

    A multipart upload keeps the encryption with which it was created, and a version keeps that of its original.
    Otherwise an object could be reported as encrypted while some of its parts are not.
    """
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
