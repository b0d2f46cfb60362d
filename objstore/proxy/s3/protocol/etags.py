"""ETags as S3 clients expect them: the MD5 of the body, or else a value that contains `-`. The module is pure.

A multipart object has the ETag `<MD5 of the parts' MD5s>-<number of parts>`. It is kept in system metadata, where
Swift's own S3 API keeps it, and as s3_etag in listing rows. A large object of the Swift API has an ETag of 32 digits
that is not the MD5 of its body. Clients would mistake it for one, so `-N` is appended.
"""

from collections.abc import Mapping

from objstore.core.http.headers import environ_key
from objstore.core.row_etag import NOT_MD5_SUFFIX
from objstore.core.wire.object_read import ETAG_IS_AT
from objstore.http.wsgi.environ import Environ

STORED = "x-object-sysmeta-s3api-etag"
_OLD = "x-object-sysmeta-swift3-etag"
_IS_AT = environ_key(ETAG_IS_AT)
_CONDITIONS = ("HTTP_IF_MATCH", "HTTP_IF_NONE_MATCH", "HTTP_IF_RANGE")


def etag_of(headers: Mapping[str, str]) -> str:
    """Returns an object's unquoted ETag, given its response headers with lower-case names."""
    own = headers.get(STORED) or headers.get(_OLD)
    if own:
        return own.strip('"')
    etag = headers.get("etag", "").strip('"')
    return etag + NOT_MD5_SUFFIX if "x-static-large-object" in headers or "x-object-manifest" in headers else etag


def part_count(etag: str) -> int:
    """Returns the number of parts in the ETag of a multipart object, or 0 for any other ETag."""
    suffix = etag.partition("-")[2]
    return int(suffix) if suffix.isascii() and suffix.isdigit() else 0


def conditions(environ: Environ) -> dict[str, str]:
    """Returns the environ entries that give a read's preconditions their S3 meaning.

    If-Match, If-None-Match and If-Range refer to the ETags of this module, and If-Match overrides If-Unmodified-Since
    (RFC 9110, 13.1.4).
    """
    found = {}
    if "HTTP_IF_MATCH" in environ and "HTTP_IF_UNMODIFIED_SINCE" in environ:
        found["HTTP_IF_UNMODIFIED_SINCE"] = ""
    for key in _CONDITIONS:
        if key in environ:
            found[_IS_AT] = f"{STORED},{_OLD}"
            if NOT_MD5_SUFFIX in environ[key]:
                found[key] = environ[key].replace(NOT_MD5_SUFFIX, "")
    return found
