"""The query string of an S3 request, parsed once. Pure.

Signatures, routing and operations all read the value that query_of() returns. A signature therefore covers exactly the
parameters that are executed, however the client encoded them: `a+b`, `a%20b` and `%61%20b` are one value.

A presigned URL carries headers as parameters (`x-amz-acl=public-read`). merge_headers() turns them into headers before
the signature is verified, so no later code needs to know where a header came from.
"""

from collections.abc import Collection, Mapping, MutableMapping
from typing import Any, NamedTuple
from urllib.parse import unquote_to_bytes

from objstore.core.http.headers import FIELD_NAME, UNDERSCORE, environ_key, lowered
from objstore.core.snapshots import SCHEDULE_FIELDS
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument
from objstore.proxy.s3.protocol.target import SUBRESOURCES

EVENT_LIST = "events"
"""The one parameter that may be repeated. The order of its values means nothing (proxy/s3/operations/watching.py)."""
_KNOWN = SUBRESOURCES - {EVENT_LIST} | {
    "AWSAccessKeyId", "Expires", "Signature", "arn", "bucket-region", "continuation-token", "delimiter",
    "encoding-type", "fetch-owner", "id", "key-marker", "list-type", "marker", "metadata", "name", "older-than",
    "part-number-marker", "partNumber", "ping", "prefix", "start-after", "suffix", "upload-id-marker",
    "version-id-marker", "versionId", *SCHEDULE_FIELDS,
}  # fmt: skip
_KNOWN_PREFIXES = ("max-", "response-", "x-amz-", "x-minio-")
_PARSED = "objstore.proxy.s3.protocol.query"
_MERGED = "objstore.s3.merged_headers"
_HEADER_PREFIX = "x-amz-"
_METADATA_PREFIX = "x-amz-meta-"
_PARTS_OF_SIGNATURE = frozenset(
    {"x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-expires", "x-amz-signature", "x-amz-signedheaders"}
)
_CONTROL_CHARACTERS = frozenset(map(chr, (*range(0x20), 0x7F))) - {"\t"}


class Parameter(NamedTuple):
    """A decoded name and value, as WSGI strings. has_value is false for `?acl` and true for `?acl=`."""

    name: str
    value: str
    has_value: bool


class Query(NamedTuple):
    """A parsed query string.

    raw: The query string as it was sent.
    parameters: Every parameter in the order sent. Signatures are computed from these.
    values: The same as text (UTF-8, invalid bytes surrogate-escaped), with the last value of a repeated name.
    """

    raw: str
    parameters: tuple[Parameter, ...]
    values: Mapping[str, str]

    @classmethod
    def parse(cls, raw: str) -> Query:
        """Parses a query that is a WSGI string. As in a form, `+` stands for a space."""
        items = (item.partition("=") for item in raw.split("&") if item)
        parameters = tuple(Parameter(_decoded(name), _decoded(value), bool(equals)) for name, equals, value in items)
        return cls(raw, parameters, {_text(name): _text(value) for name, value, _ in parameters})

    def check_unambiguous(self) -> None:
        """Raises S3Error if a parameter of S3 has two different values. Applications may repeat their own.

        Signatures sort the parameters, so swapping the two would select the other value under the same signature.
        """
        if len(self.values) == len(self.parameters):
            return
        first: dict[str, str] = {}
        for name, value, _ in self.parameters:
            if first.setdefault(name, value) != value and (name in _KNOWN or lowered(name).startswith(_KNOWN_PREFIXES)):
                raise _invalid(name, "is given twice with different values")


_EMPTY = Query("", (), {})


def query_of(environ: MutableMapping[str, Any]) -> Query:
    """Returns the parsed query of a request. The first call caches it in the environ."""
    raw: str = environ.get("QUERY_STRING", "")
    if not raw:
        return _EMPTY
    query: Query | None = environ.get(_PARSED)
    if query is None or query.raw != raw:
        query = environ[_PARSED] = Query.parse(raw)
    return query


def merge_headers(environ: MutableMapping[str, Any]) -> None:
    """Adds the query's x-amz-* parameters to the headers of a signed request.

    The caller must verify the signature next. Version 4 covers the whole query, and version 2 every x-amz-* header.
    Raises S3Error if the request also has such a header with a different value.
    """
    query = query_of(environ)
    if not query.parameters:
        return
    query.check_unambiguous()
    headers = _headers_in(query)
    environ[_MERGED] = headers.keys() - environ.keys()
    for key, value in headers.items():
        if environ.setdefault(key, value) != value:
            raise S3Error("AccessDenied", f"The header {signed_name(key)} differs from the parameter in the URL.")


def merged_keys(environ: Mapping[str, Any]) -> Collection[str]:
    """Returns the environ keys of the headers that were sent only as parameters."""
    keys: Collection[str] = environ.get(_MERGED, ())
    return keys


def signed_name(key: str) -> str:
    """Returns the lower-case name of a header as the client spelled it, given its environ key."""
    return lowered(key.removeprefix("HTTP_").replace("_", "-").replace(UNDERSCORE, "_"))


def _headers_in(query: Query) -> dict[str, str]:
    """Returns the headers that a query carries as x-amz-* parameters, by environ key.

    Raises S3Error for a parameter that could not have been sent as a header.
    """
    headers: dict[str, str] = {}
    for spelled, value, _ in query.parameters:
        name = lowered(spelled)
        if not name.startswith(_HEADER_PREFIX) or name in _PARTS_OF_SIGNATURE:
            continue
        if name.startswith(_METADATA_PREFIX):
            name = name.replace("_", UNDERSCORE)
        # WSGI would read any other underscore as a dash, and x-amz-copy_source as x-amz-copy-source.
        if "_" in name or FIELD_NAME.fullmatch(name) is None:
            raise _invalid(spelled, "is not a valid header name")
        if not _CONTROL_CHARACTERS.isdisjoint(value):
            raise _invalid(spelled, "has a control character in its value")
        value = value.strip(" \t")
        if headers.setdefault(environ_key(name), value) != value:
            raise _invalid(spelled, "is given twice with different values")
    return headers


def _decoded(text: str) -> str:
    text = text.replace("+", " ")
    return unquote_to_bytes(text.encode("latin-1")).decode("latin-1") if "%" in text else text


def _text(wsgi_text: str) -> str:
    return wsgi_text if wsgi_text.isascii() else wsgi_text.encode("latin-1").decode("utf-8", "surrogateescape")


def _invalid(name: str, problem: str) -> S3Error:
    return invalid_argument(_text(name)[:80], None, f"The query parameter {_text(name)[:80]!r} {problem}.")
