"""The representation of header names and values throughout the project.

Inside objstore, headers are a plain dict with lower-case names. Values are WSGI strings, which hold bytes as the code
points 0 to 255. On the wire and on disk, names are in title case, except for a few with a spelling of their own.
"""

import re
from collections.abc import Sequence
from functools import lru_cache
from operator import itemgetter

from objstore.core.memo import by_name

_SPELLED = {"etag": "Etag", "www-authenticate": "Www-Authenticate"}
RESPONSE_HEADERS = frozenset({
    "accept-ranges", "age", "connection", "content-length", "content-location", "content-range", "date", "keep-alive",
    "last-modified", "server", "trailer", "transfer-encoding", "vary", "x-manifest-etag", "x-object-version-id",
    "x-openstack-request-id", "x-parts-count", "x-timestamp", "x-trans-id",
})  # fmt: skip
"""The headers of a GET response that describe the response or the source location, and are never given to a copy.

All other headers belong to the object, because an operator may configure objects to store any header.
"""
UNDERSCORE = "=5F"
"""The escape for an underscore in S3 metadata names, in requests and on disk, as in Swift.

WSGI does not distinguish an underscore from a dash.
"""
FIELD_NAME = re.compile(r"(?:[!#$%&'*+\-.^_`|~0-9A-Za-z\x80-\xff]|=5[Ff])+")
"""A valid header name: the token characters of RFC 9110, bytes of UTF-8, and UNDERSCORE. HTTP and ssync share this
definition, so that every name that can be stored can also be replicated."""
BODY_CHECKSUM = "x-object-sysmeta-objstore-checksum"
"""The header that stores, with an object, the body checksum that an S3 client supplied (s3/protocol/checksums.py)."""
LATER = "x-objstore-later"
"""The header by which a storage server reports a stored timestamp that is newer than a PUT, POST or DELETE.

If it is present, some or all of the request had no effect, regardless of the status.
"""
NO_ROUTE = "x-backend-no-route"
"""Marks the proxy's response to a path outside the Swift API. The S3 filter reads it; the gatekeeper removes it."""
_TRUE = frozenset({"true", "1", "yes", "on", "t", "y"})


@lru_cache(maxsize=4096)
def title(name: str) -> str:
    """Converts a header name to title case: x-object-meta-color -> X-Object-Meta-Color."""
    return _SPELLED.get(name.lower()) or "-".join(_text(_bytes(part).capitalize()) for part in name.split("-"))


@lru_cache(maxsize=4096)
def environ_key(name: str) -> str:
    """Returns the WSGI environ key for a header name in any case."""
    key = _text(_bytes(name).upper()).replace("-", "_")
    return key if key in ("CONTENT_TYPE", "CONTENT_LENGTH") else f"HTTP_{key}"


@lru_cache(maxsize=4096)
def header_name(key: str) -> str:
    """Returns the lower-case header name for a WSGI environ key: HTTP_X_AUTH_TOKEN -> x-auth-token."""
    return _text(_bytes(key.removeprefix("HTTP_").replace("_", "-")).lower())


@lru_cache(maxsize=4096)
def lowered(name: str) -> str:
    """Converts the ASCII letters of a header name to lower case."""
    if name.isascii():
        return name.lower()
    return "".join([letter.lower() if letter.isascii() else letter for letter in name])


name_of_pair = itemgetter(0)
cached_title, cached_lowered = by_name(title), by_name(lowered)
"""Faster forms of these functions, for loops over all headers of a response."""


def header_in(headers: Sequence[tuple[str, str]], name: str) -> str | None:
    """Returns the first value of a header in a WSGI list, whatever its case there. `name` is in lower case."""
    size = len(name)
    for each, value in headers:
        if len(each) == size and each.lower() == name:
            return value
    return None


# Case is converted on bytes. In a WSGI string, the code points from 0x80 are parts of UTF-8 characters. str.upper()
# would corrupt them, and would turn some into code points above 255.


def _bytes(name: str) -> bytes:
    return name.encode("latin-1")


def _text(name: bytes) -> str:
    return name.decode("latin-1")


def is_true(value: str | None) -> bool:
    """Returns whether a header or query value means true. Any other value, including None, means false."""
    return value is not None and value.strip().lower() in _TRUE
