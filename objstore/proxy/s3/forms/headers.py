"""Translates the fields of a POST upload into the headers of a PutObject. The module is pure.

Every x-amz-* or x-minio-* field becomes the header of that name, so a form supports and refuses what PutObject does.
"""

import re
from collections.abc import Mapping

from objstore.core.http.headers import FIELD_NAME, UNDERSCORE, environ_key
from objstore.core.names import wsgi_of
from objstore.proxy.s3.forms.reader import invalid_field
from objstore.proxy.s3.protocol import tags

_PREFIXES, _METADATA_PREFIX = ("x-amz-", "x-minio-"), "x-amz-meta-"
_STANDARD = frozenset(
    {
        "cache-control", "content-disposition", "content-encoding", "content-language", "content-md5", "content-type",
        "expires", "if-match", "if-none-match",
    }
)  # fmt: skip
_SIGNATURE = frozenset({"x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-security-token", "x-amz-signature"})
_REFUSED_PREFIXES = ("x-amz-copy-source", "x-amz-content-sha256", "x-amz-decoded-content-length", "x-amz-trailer")
"""These headers would replace the file by another object, or change how it is decoded."""
_OF_THE_POST = (
    "HTTP_X_AMZ_",
    "HTTP_CONTENT_",
    "CONTENT_",
    "HTTP_IF_",
    "HTTP_CACHE_CONTROL",
    "HTTP_EXP",
    "HTTP_TRANSFER_",
)
_has_control_character = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]").search
_HEADER_BYTES_MAX = 8000
"""Storage servers accept header lines of 8 KiB."""


def describes_upload(key: str) -> bool:
    """Returns whether PutObject would act on this environ key.

    No policy covers the headers of the POST itself, so these must not reach PutObject.
    """
    return key.startswith(_OF_THE_POST)


def headers_of(fields: Mapping[str, str]) -> dict[str, str]:
    """Returns the headers that the fields stand for, as environ keys. Raises S3Error."""
    headers: dict[str, str] = {}
    for name, text in fields.items():
        text = text.strip(" \t\r\n")
        if not text and not name.startswith(_METADATA_PREFIX):
            continue  # A browser also sends the inputs that were left empty.
        if name == "tagging":
            key, value = "HTTP_X_AMZ_TAGGING", tags.text(tags.of_document(text.encode(), tags.OBJECT_TAGS_MAX))
        elif name == "acl":
            key, value = "HTTP_X_AMZ_ACL", _value(name, text)
        elif name in _STANDARD or (name.startswith(_PREFIXES) and name not in _SIGNATURE):
            key, value = _key(name), _value(name, text)
        else:
            continue
        if headers.setdefault(key, value) != value:
            raise invalid_field(name, "contradicts another field")
    return headers


def _key(name: str) -> str:
    if name.startswith(_REFUSED_PREFIXES):
        raise invalid_field(name, "cannot be used in a POST upload")
    spelled = wsgi_of(name.replace("_", UNDERSCORE) if name.startswith(_METADATA_PREFIX) else name)
    # WSGI would read any other underscore as a dash, and x-amz-copy_source as x-amz-copy-source.
    if "_" in spelled or FIELD_NAME.fullmatch(spelled) is None:
        raise invalid_field(name, "is not a valid header name")
    return environ_key(spelled)


def _value(name: str, text: str) -> str:
    value = wsgi_of(text)
    if _has_control_character(value):
        raise invalid_field(name, "must not contain line breaks or other control characters")
    if len(name) + len(value) > _HEADER_BYTES_MAX:
        raise invalid_field(name, f"is longer than {_HEADER_BYTES_MAX} bytes")
    return value
