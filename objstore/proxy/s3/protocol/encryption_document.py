"""The XML document of a bucket's default encryption, for the S3 API and for its client. The module is pure."""

from xml.etree.ElementTree import Element

from objstore.core.encryption import SSE_C, SSE_KMS, SSE_S3, BucketEncryption, ObjectEncryption, is_key_id
from objstore.http.s3_documents import Content, document, text_in
from objstore.proxy.s3.protocol.documents import parsed
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument, not_implemented

ROOT = "ServerSideEncryptionConfiguration"
NOT_FOUND = "ServerSideEncryptionConfigurationNotFoundError"
_DEFAULT, _BUCKET_KEY, _BLOCKED = "ApplyServerSideEncryptionByDefault", "BucketKeyEnabled", "BlockedEncryptionTypes"
_KMS_KEY = "x-amz-server-side-encryption-aws-kms-key-id"


def parse_configuration(body: bytes) -> BucketEncryption:
    """Raises S3Error."""
    root = parsed(body, ROOT)
    if not len(root) or not len(root[0]):
        raise S3Error("MalformedXML", "The configuration must have exactly one Rule, which must not be empty.")
    rule = root[0]
    bucket_key = (text_in(rule, _BUCKET_KEY) or "false").lower()
    if bucket_key not in ("true", "false"):
        raise S3Error("MalformedXML", f"{_BUCKET_KEY} must be true or false.")
    blocked = {(each.text or "").strip() for each in rule.findall(f"{_BLOCKED}/*")}
    if len(blocked) > 1 or not blocked <= {SSE_C, "NONE"}:
        raise S3Error("MalformedXML", f"{_BLOCKED} must have the EncryptionType {SSE_C} or NONE.")
    default = rule.find(_DEFAULT)
    return BucketEncryption(None if default is None else _default(default), bucket_key == "true", "".join(blocked))


def _default(element: Element) -> ObjectEncryption:
    mode, key_id = text_in(element, "SSEAlgorithm") or "", text_in(element, "KMSMasterKeyID") or ""
    found = server_encryption(mode, key_id)
    if found.mode != mode:
        raise S3Error("MalformedXML", f"SSEAlgorithm must be {SSE_S3} or {SSE_KMS}.")
    if key_id and mode != SSE_KMS:
        raise invalid_argument(
            "ApplyServerSideEncryptionByDefault", None, f"KMSMasterKeyID requires the SSEAlgorithm {SSE_KMS}."
        )
    return found


def render_configuration(configuration: BucketEncryption) -> bytes:
    rule: list[tuple[str, Content]] = []
    default = configuration.default
    if default is not None:
        key = [("KMSMasterKeyID", default.key)] if default.key else []
        rule.append((_DEFAULT, [("SSEAlgorithm", default.mode), *key]))
    rule.append((_BUCKET_KEY, configuration.has_bucket_key))
    if configuration.blocked:
        rule.append((_BLOCKED, [("EncryptionType", configuration.blocked)]))
    return document(ROOT, [("Rule", rule)])


def server_encryption(mode: str, key_id: str) -> ObjectEncryption:
    """Returns the encryption for an algorithm and a key id. Raises S3Error.

    The filter refuses an unknown algorithm or key, after it has authorized the request.
    """
    if mode == f"{SSE_KMS}:dsse":
        raise not_implemented("dual-layer encryption")
    if mode != SSE_KMS:
        return ObjectEncryption(SSE_S3 if mode == SSE_S3 else "unknown")
    if key_id and not is_key_id(key_id):
        why = "A key id has at most 200 letters, digits and characters of _.:/-"
        raise S3Error("InvalidArgument", why, {"ArgumentName": _KMS_KEY})
    return ObjectEncryption(SSE_KMS, key_id)
