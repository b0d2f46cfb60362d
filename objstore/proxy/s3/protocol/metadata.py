"""Translates object headers between the S3 API and the Swift API. The module is pure.

x-amz-meta-… corresponds to X-Object-Meta-…, and an underscore in its name is encoded as `=5F` (core/http/headers.py).
Values are WSGI strings.
"""

from collections.abc import Mapping
from typing import Any

from objstore.core.encryption import ENCRYPTION
from objstore.core.http.headers import UNDERSCORE, environ_key
from objstore.core.memo import by_name
from objstore.proxy.s3.protocol import storage_classes
from objstore.proxy.s3.protocol.errors import S3Error

DEFAULT_TYPE = "binary/octet-stream"
METADATA_BYTES_MAX = 2048
"""The limit for all names and values together."""
VERBATIM = "x-amz-objstore-verbatim"
"""With the value `true`, an upload's metadata is only stored, even if it would request the extraction of an archive."""
REDIRECT_LOCATION = "x-amz-website-redirect-location"
_STORED_REDIRECT = "x-object-sysmeta-objstore-website-redirect"
_REDIRECT_KEY, _CLASS_KEY = environ_key(REDIRECT_LOCATION), environ_key(storage_classes.HEADER)
_RENAMED = {_STORED_REDIRECT: REDIRECT_LOCATION, storage_classes.STORED: storage_classes.HEADER}
_S3, _SWIFT = "HTTP_X_AMZ_META_", "HTTP_X_OBJECT_META_"
_PLAIN = ("HTTP_CACHE_CONTROL", "HTTP_CONTENT_DISPOSITION", "HTTP_CONTENT_LANGUAGE", "HTTP_EXPIRES")
_SHOWN = frozenset(
    {
        "accept-ranges",
        "cache-control",
        "content-disposition",
        "content-encoding",
        "content-language",
        "content-length",
        "content-range",
        "content-type",
        "expires",
        "last-modified",
    }
)
_LOST_BY_POST = frozenset(
    {
        "cache-control",
        "content-disposition",
        "content-encoding",
        "content-language",
        "expires",
        "x-delete-at",
        "x-robots-tag",
        ENCRYPTION,  # The repeated metadata must be encrypted again.
    }
)
_META = "x-object-meta-"


def stored_headers(environ: Mapping[str, Any]) -> dict[str, str]:
    """Returns the headers of a PUT or copy that are stored with the object, as Swift environ keys. Raises S3Error."""
    found: dict[str, str] = {"CONTENT_TYPE": environ.get("CONTENT_TYPE") or DEFAULT_TYPE}
    size = 0
    for key in filter(_is_stored, environ):
        value = environ[key]
        if key.startswith(_S3):
            name = key[len(_S3) :]
            size += len(name.replace(UNDERSCORE, "_")) + len(value)
            found[_SWIFT + name] = value
        else:
            found[key] = value
    if size > METADATA_BYTES_MAX:
        fields = {"Size": str(size), "MaxSizeAllowed": str(METADATA_BYTES_MAX)}
        raise S3Error("MetadataTooLarge", fields=fields)
    encoding = environ.get("HTTP_CONTENT_ENCODING")
    if encoding:
        # aws-chunked describes the transfer and not the object.
        kept = ",".join(part for part in encoding.split(",") if part.strip().lower() != "aws-chunked").strip(" \t")
        if kept:
            found["HTTP_CONTENT_ENCODING"] = kept
    return found


@by_name
def _is_stored(key: str) -> bool:
    return key.startswith(_S3) or key in _PLAIN


def uninherited_headers(environ: Mapping[str, Any]) -> dict[str, str]:
    """Returns the environ keys that store a new object's storage class and website redirect. Raises S3Error.

    A copy never takes these from its source.
    """
    found = storage_classes.of_upload(environ) if _CLASS_KEY in environ else {}
    location = environ.get(_REDIRECT_KEY)
    if location:
        if not location.startswith(("/", "http://", "https://")):
            raise S3Error("InvalidRedirectLocation")
        if len(location) > METADATA_BYTES_MAX:
            raise S3Error("InvalidRedirectLocation", f"{REDIRECT_LOCATION} is longer than {METADATA_BYTES_MAX} bytes.")
        found[environ_key(_STORED_REDIRECT)] = location
    return found


def repeated_headers(headers: Mapping[str, str]) -> dict[str, str]:
    """Returns the headers that a Swift API POST must repeat so that the object keeps them.

    These are the user metadata and a few standard headers.
    headers: The object's response headers, with lower-case names.
    """
    return {name: value for name, value in headers.items() if name in _LOST_BY_POST or name.startswith(_META)}


def s3_response_headers(headers: Mapping[str, str]) -> dict[str, str]:
    """Translates an object's Swift response headers into S3's, with lower-case names.

    The caller adds the ETag, which depends on how the object was created.
    """
    return {_shown_name(name): headers[name] for name in filter(_shown_name, headers)}


@by_name
def _shown_name(name: str) -> str:
    """Returns the S3 name of a header, or '' if the header is not shown."""
    if name.startswith(_META):
        return f"x-amz-meta-{name[len(_META) :].replace('=5f', '_')}"
    return name if name in _SHOWN else _RENAMED.get(name, "")
