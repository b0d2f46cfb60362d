"""Gives the empty and the repeated headers of an S3 request one meaning, before anything acts on them. Pure.

An empty header counts as absent, and a header that is repeated with the same value counts once. Where that would
change the operation, the object or the version, or would weaken a condition, a checksum, a lock or encryption, the
request is refused instead. Signatures cover the headers as they were sent, so they are verified first.
"""

from collections.abc import Mapping, MutableMapping
from typing import Any

from objstore.core.body_checksum import HEADER, SIZES
from objstore.core.http.headers import environ_key, header_name
from objstore.core.memo import by_name
from objstore.http.wsgi.environ import REPEATED_HEADERS
from objstore.proxy.s3.protocol.errors import S3Error


def _keys(*names: str) -> frozenset[str]:
    return frozenset(map(environ_key, names))


_OF_EVERY_REQUEST = _keys("if-match", "if-unmodified-since", "x-amz-expected-bucket-owner", "x-amz-objstore-at")
_OF_DELETIONS = _keys(
    "if-none-match", *(f"x-amz-if-match-{name}" for name in ("initiated-time", "last-modified-time", "size"))
)
_OF_WRITES = _keys(
    "content-range", "if-none-match", "x-amz-bucket-object-lock-enabled", "x-amz-copy-source", "x-amz-mp-object-size",
    "x-amz-rename-source", "x-amz-write-offset-bytes",
    *(f"x-amz-object-lock-{name}" for name in ("legal-hold", "mode", "retain-until-date")),
    *(f"x-amz-server-side-encryption-customer-{name}" for name in ("algorithm", "key", "key-md5")),
)  # fmt: skip
_OF_BODIES = _keys("content-md5", "x-amz-content-sha256", *(HEADER + name for name in SIZES))
_OF_COPIES = _keys(
    "x-amz-copy-source-range",
    "x-amz-source-expected-bucket-owner",
    *(f"x-amz-copy-source-if-{name}" for name in ("match", "modified-since", "none-match", "unmodified-since")),
)
"""The headers whose empty value is refused. It is usually a variable that the application has failed to set."""
_CODES = {"HTTP_CONTENT_MD5": "InvalidDigest", **{environ_key(HEADER + name): "BadDigest" for name in SIZES}}
_STANDARD = _keys(
    "content-md5", "content-range", "if-match", "if-modified-since", "if-none-match", "if-unmodified-since", "range",
    "content-disposition", "content-type", "expires",
)  # fmt: skip
"""If-Range is not among them, because any value but the right one already selects the whole object."""
_METADATA = "HTTP_X_AMZ_META_"
_SINGLE_OF_S3 = (
    "acl", "bucket-", "bypass-", "content-sha256", "copy-source", "decoded-", "expected-", "if-", "max-", "metadata-",
    "mp-", "object-lock-", "object-ownership", "objstore-", "part-", "rename-", "sdk-", "server-side-", "source-",
    "storage-", "tagging", "trailer", "website-", "write-",
    *(f"checksum-{name}" for name in (*SIZES, "algorithm", "type")),
)  # fmt: skip
_SINGLE = (
    *_keys("content-md5", "content-range", "if-match", "if-modified-since", "if-unmodified-since", "range", "x-minio-"),
    *_keys(*(f"x-amz-{name}" for name in _SINGLE_OF_S3)),
)
"""The prefixes of the headers that must have one value. Each further value of If-Match would weaken it. The different
values of other headers add up, are only stored, or are ignored."""
_CASES = {
    "HTTP_X_AMZ_ACL": str.lower,
    "HTTP_X_AMZ_OBJECT_LOCK_LEGAL_HOLD": str.upper,
    "HTTP_X_AMZ_OBJECT_LOCK_MODE": str.upper,
}
"""The headers that MinIO accepts in any case. Policies must see the value on which the operation acts."""


def settle_headers(environ: MutableMapping[str, Any]) -> None:
    """Removes empty headers and repeated values, and corrects the case of some. Raises S3Error."""
    if REPEATED_HEADERS in environ:
        for key, values in environ[REPEATED_HEADERS].items():
            if key in environ and is_optional(key):
                is_list = not key.startswith(_SINGLE)
                environ[key] = ",".join(dict.fromkeys(filter(None, values))) if is_list else single_value(environ, key)
    for key in list(filter(is_optional, environ)):
        if not environ[key]:
            if _needs_value(environ, key):
                raise _refusal(key, "is empty. Give it a value, or leave it out")
            del environ[key]
        elif key in _CASES and environ[key].isascii():
            environ[key] = _CASES[key](environ[key])


def single_value(environ: Mapping[str, Any], key: str) -> str:
    """Returns the value of a header, or '' if it is absent. Raises S3Error if it is repeated with different values."""
    if REPEATED_HEADERS not in environ or key not in environ[REPEATED_HEADERS]:
        value: str = environ.get(key, "")
        return value
    values: list[str] = environ[REPEATED_HEADERS][key]
    if len(set(values)) > 1:
        raise _refusal(key, "is given twice with different values")
    return values[0]


@by_name
def is_optional(key: str) -> bool:
    """Returns whether these rules apply to an entry of an environ. Metadata is stored as it was sent."""
    return key in _STANDARD or (key.startswith(("HTTP_X_AMZ_", "HTTP_X_MINIO_")) and not key.startswith(_METADATA))


def _needs_value(environ: Mapping[str, Any], key: str) -> bool:
    method = environ["REQUEST_METHOD"]
    if method not in ("PUT", "POST"):
        return key in _OF_EVERY_REQUEST or (method == "DELETE" and key in _OF_DELETIONS)
    if key in _OF_BODIES:
        return environ.get("CONTENT_LENGTH", "") not in ("", "0") or "HTTP_TRANSFER_ENCODING" in environ
    if key in _OF_COPIES:
        return "HTTP_X_AMZ_COPY_SOURCE" in environ
    return key in _OF_EVERY_REQUEST or key in _OF_WRITES


def _refusal(key: str, problem: str) -> S3Error:
    name = header_name(key)
    return S3Error(_CODES.get(key, "InvalidArgument"), f"The header {name} {problem}.", {"ArgumentName": name})
