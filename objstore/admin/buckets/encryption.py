"""A bucket's default encryption through the S3 API, as one word: on, off or kms:KEY."""

from __future__ import annotations

from dataclasses import replace

from objstore.client.s3 import S3Client
from objstore.core.encryption import DEFAULT_KMS_KEY, SSE_KMS, SSE_S3, BucketEncryption, ObjectEncryption, is_key_id
from objstore.s3.protocol.encryption_document import NOT_FOUND, parse_configuration, render_configuration

_KMS = "kms:"
_SUBRESOURCE = {"encryption": ""}


def parse_default(text: str) -> str:
    """Raises ValueError."""
    text = text.strip()
    if text.lower() in ("on", "yes", "true", "aes256", "sse-s3"):
        return "on"
    if text.lower() in ("off", "no", "false", "none"):
        return "off"
    if text.lower().startswith(_KMS) and is_key_id(text[len(_KMS) :]):
        return _KMS + text[len(_KMS) :]
    raise ValueError(f"expected on, off or kms:KEY, not {text[:40]!r}")


def read_default(s3: S3Client, bucket: str) -> str:
    """Raises ClientError."""
    default = _configuration(s3, bucket).default
    if default is None:
        return "off"
    return _KMS + (default.key or DEFAULT_KMS_KEY) if default.mode == SSE_KMS else "on"


def write_default(s3: S3Client, bucket: str, value: str) -> None:
    """Changes the default, and keeps the rest of the configuration. Raises ClientError."""
    named = ObjectEncryption(SSE_KMS, value.removeprefix(_KMS))
    default = {"off": None, "on": ObjectEncryption(SSE_S3)}.get(value, named)
    configuration = replace(_configuration(s3, bucket), default=default)
    if default is None and not configuration.blocked:
        s3.request("DELETE", bucket, _SUBRESOURCE)
    else:
        s3.request("PUT", bucket, _SUBRESOURCE, render_configuration(configuration))


def _configuration(s3: S3Client, bucket: str) -> BucketEncryption:
    body = s3.read(bucket, "encryption", absent=NOT_FOUND)
    return BucketEncryption() if body is None else parse_configuration(body)
