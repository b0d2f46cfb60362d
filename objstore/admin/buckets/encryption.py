"""A bucket's default encryption through the S3 API, as one word: on, off or kms:KEY."""

from dataclasses import replace

from objstore.client.s3 import S3Client
from objstore.core.encryption import DEFAULT_KMS_KEY, SSE_KMS, SSE_S3, BucketEncryption, ObjectEncryption, is_key_id
from objstore.proxy.s3.protocol.encryption_document import NOT_FOUND, parse_configuration, render_configuration

_KMS = "kms:"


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
    default = _configuration(s3.read(bucket, "encryption", absent=NOT_FOUND)).default
    if default is None:
        return "off"
    return _KMS + (default.key or DEFAULT_KMS_KEY) if default.mode == SSE_KMS else "on"


def write_default(s3: S3Client, bucket: str, value: str) -> None:
    """Changes the default, and keeps the rest of the configuration. Raises ClientError."""
    named = ObjectEncryption(SSE_KMS, value.removeprefix(_KMS))
    default = {"off": None, "on": ObjectEncryption(SSE_S3)}.get(value, named)

    def changed(body: bytes | None) -> bytes | None:
        configuration = replace(_configuration(body), default=default)
        return render_configuration(configuration) if default is not None or configuration.blocked else None

    s3.edit(bucket, "encryption", changed, absent=NOT_FOUND)


def _configuration(body: bytes | None) -> BucketEncryption:
    return BucketEncryption() if body is None else parse_configuration(body)
