"""The ETag of an object as S3 clients know it: the MD5 of its body, or else something with a `-` in it. Pure.

An object made of parts has the one that S3 gives it, `<MD5 of the parts' MD5s>-<their number>`, in its system metadata,
where Swift's own S3 API keeps it; its rows in listings have it as s3_etag. A large object of the Storage API has an
ETag of 32 digits that is no MD5 of the body: clients would take it for one, so `-N` stands behind it.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from objstore.core.headers import environ_key
from objstore.http.environ import Environ
from objstore.wire.object_read import ETAG_IS_AT

STORED = "x-object-sysmeta-s3api-etag"
_OLD = "x-object-sysmeta-swift3-etag"
_MADE_UP = "-N"
_IS_AT = environ_key(ETAG_IS_AT)
_CONDITIONS = ("HTTP_IF_MATCH", "HTTP_IF_NONE_MATCH", "HTTP_IF_RANGE")


def etag_of(headers: Mapping[str, str]) -> str:
    """Without quotes. headers: lower-case names, of an answer about an object."""
    own = headers.get(STORED) or headers.get(_OLD)
    if own:
        return own.strip('"')
    etag = headers.get("etag", "").strip('"')
    return etag + _MADE_UP if "x-static-large-object" in headers or "x-object-manifest" in headers else etag


def etag_of_row(row: Mapping[str, Any]) -> str:
    """Without quotes, of an object's row in a listing."""
    text: str = row["hash"]
    if ";" in text:
        text, _, rest = text.partition(";")
        for item in rest.split(";"):
            name, _, value = item.strip().partition("=")
            if name == "s3_etag":
                return value.strip('"')
        text = text.strip()
    if "s3_etag" in row:
        return str(row["s3_etag"]).strip('"')
    return str(row["slo_etag"]).strip('"') + _MADE_UP if "slo_etag" in row else text


def part_count(etag: str) -> int:
    """The number of parts in the ETag of a multipart object; 0 for any other ETag."""
    suffix = etag.partition("-")[2]
    return int(suffix) if suffix.isascii() and suffix.isdigit() else 0


def conditions(environ: Environ) -> dict[str, str]:
    """What makes the conditions of a read S3's; environ keys. If-Match, If-None-Match and If-Range speak of these
    ETags, and beside If-Match no date counts (RFC 9110, 13.1.4)."""
    found = {}
    if "HTTP_IF_MATCH" in environ and "HTTP_IF_UNMODIFIED_SINCE" in environ:
        found["HTTP_IF_UNMODIFIED_SINCE"] = ""
    for key in _CONDITIONS:
        if key in environ:
            found[_IS_AT] = f"{STORED},{_OLD}"
            if _MADE_UP in environ[key]:
                found[key] = environ[key].replace(_MADE_UP, "")
    return found
