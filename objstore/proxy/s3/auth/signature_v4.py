"""AWS Signature Version 4: parsing a request's signature and rebuilding the text that it signs.

The module is pure. core/s3_signing.py computes signatures.

The canonical request is rebuilt from what arrived. The path and the query are decoded and then encoded by AWS's rule,
whatever encoding the client used.

Source: docs.aws.amazon.com/AmazonS3/latest/API/sig-v4-authenticating-requests.html.
"""

import re
from collections.abc import Mapping, MutableMapping
from email.utils import parsedate_to_datetime
from functools import lru_cache
from typing import Any
from urllib.parse import quote

from objstore.core.http.headers import UNDERSCORE, environ_key
from objstore.core.memo import by_name
from objstore.core.names import wsgi_of
from objstore.core.s3_signing import ALGORITHM, ClaimV4
from objstore.proxy.s3.auth import gateway_headers
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.header_values import is_optional, single_value
from objstore.proxy.s3.protocol.query import Query, merged_keys, query_of, signed_name

_PREFIX = "HTTP_X_AMZ_"
_EXPIRES_MAX_S = 7 * 86400
_is_number = re.compile(r"0*([0-9]{1,9})").fullmatch
_SPACED_CREDENTIAL = re.compile(r"\s*+(Credential)=(.*/aws4_request)\s*+")
"""An access key that the operator chose may contain spaces."""
_PARAMETER = re.compile(r"\s*+([A-Za-z]++)\s*+=\s*+(\S*+)\s*+")
_STAMP = re.compile(r"[0-9]{8}T[0-9]{6}Z")
_FREE_HEADERS = frozenset({"HTTP_X_AMZ_CONTENT_SHA256"})
"""Headers that are signed without being listed, because their value is a line of the canonical request."""
_ONE_BLANK = re.compile(r"[ \t]+")


def claim_of_header(authorization: str, environ: Mapping[str, Any], service: str = "s3") -> ClaimV4:
    """Parses an Authorization header. Raises S3Error."""
    fields, _, found = authorization.partition("Signature=")
    found, _, rest = found.partition(",")
    credential, signed_headers = _credential_and_headers(fields + rest)
    if not found:
        raise S3Error("AuthorizationHeaderMalformed", "Signature is missing from the Authorization header.")
    stamp = single_value(environ, "HTTP_X_AMZ_DATE") or _stamp_of_date(environ.get("HTTP_DATE", ""))
    return _claim(credential, signed_headers, found.strip(), stamp, None, service)


@lru_cache(maxsize=1024)
def _credential_and_headers(text: str) -> tuple[str, str]:
    """Returns Credential and SignedHeaders from an Authorization header without its signature. Raises S3Error.

    The result is cached because a client repeats these fields all day.
    """
    parameters = {}
    for item in text.removeprefix(ALGORITHM).split(","):
        match = _PARAMETER.fullmatch(item) or _SPACED_CREDENTIAL.fullmatch(item)
        if match is not None:
            parameters[match[1]] = match[2]
        elif item.strip():
            raise S3Error("AuthorizationHeaderMalformed", f"Expected Name=value, not {item.strip()[:80]!r}.")
    for name in ("Credential", "SignedHeaders"):
        if not parameters.get(name):
            raise S3Error("AuthorizationHeaderMalformed", f"{name} is missing from the Authorization header.")
    return parameters["Credential"], parameters["SignedHeaders"].lower()


def claim_of_query(query: Mapping[str, str]) -> ClaimV4:
    """Parses the query parameters of a presigned URL, given as text. Raises S3Error."""
    # The signature covers bytes, so the values are converted to WSGI strings like those of headers.
    parameters = {name: wsgi_of(value) for name, value in query.items() if name.startswith("X-Amz-")}
    for name in ("X-Amz-Credential", "X-Amz-SignedHeaders", "X-Amz-Signature", "X-Amz-Date", "X-Amz-Expires"):
        if not parameters.get(name):
            raise S3Error("AuthorizationQueryParametersError", f"{name} is missing from the signed URL.")
    if parameters.get("X-Amz-Algorithm") != ALGORITHM:
        raise S3Error("AuthorizationQueryParametersError", f"X-Amz-Algorithm must be {ALGORITHM}.")
    lifetime = _is_number(parameters["X-Amz-Expires"])
    if lifetime is None or int(lifetime[1]) > _EXPIRES_MAX_S:
        raise S3Error("AuthorizationQueryParametersError", f"X-Amz-Expires must be 0 to {_EXPIRES_MAX_S} seconds.")
    return _claim(
        parameters["X-Amz-Credential"],
        parameters["X-Amz-SignedHeaders"].lower(),
        parameters["X-Amz-Signature"],
        parameters["X-Amz-Date"],
        int(lifetime[1]),
    )


def claim_of_fields(credential: str, signature: str, stamp: str) -> ClaimV4:
    """Parses the signature fields of a POST upload, given as WSGI strings. Raises S3Error."""
    return _claim(credential, "", signature, stamp, None)


def _claim(
    credential: str, signed_headers: str, signature: str, stamp: str, lifetime_s: int | None, service: str = "s3"
) -> ClaimV4:
    code = "AuthorizationHeaderMalformed" if lifetime_s is None else "AuthorizationQueryParametersError"
    key_id, date, region, names = _claimed_scope(credential, signed_headers, stamp, service, code)
    return ClaimV4(key_id, date, region, names, signature, stamp, lifetime_s, service)


@lru_cache(maxsize=256)
def _claimed_scope(
    credential: str, signed_headers: str, stamp: str, service: str, code: str
) -> tuple[str, str, str, tuple[str, ...]]:
    """Returns the key's id, the date, the region and the signed headers, which a client repeats within a second."""
    # The id itself may have a slash; the other four have none.
    parts = credential.rsplit("/", 4)
    if len(parts) != 5 or parts[3:] != [service, "aws4_request"]:
        raise S3Error(code, f"The credential must have the form KEY/YYYYMMDD/REGION/{service}/aws4_request.")
    key_id, date, region = parts[:3]
    if _STAMP.fullmatch(stamp) is None:
        raise S3Error("AccessDenied", "The request requires an X-Amz-Date (YYYYMMDDTHHMMSSZ) or Date header.")
    if stamp[:8] != date:
        raise S3Error(code, f"The credential has the date {date}, but the request has the date {stamp[:8]}.")
    return key_id, date, region, tuple(signed_headers.split(";"))


def _stamp_of_date(text: str) -> str:
    """Converts a Date header to the format of X-Amz-Date. Returns "" if the header is not a date."""
    try:
        return parsedate_to_datetime(text).strftime("%Y%m%dT%H%M%SZ")
    except TypeError, ValueError:
        return ""


def canonical_request(
    claim: ClaimV4, environ: MutableMapping[str, Any], payload_hash: str, *, sorts_values: bool = True
) -> str:
    """Returns the canonical request. Raises S3Error if Host or an x-amz-* header is not signed.

    sorts_values: Whether the values of a repeated parameter are sorted, as AWS specifies, or stay in their order.
    """
    signed = _keys_of(claim.signed_headers)
    if "HTTP_HOST" not in signed:
        raise S3Error("AccessDenied", "Host must be among the signed headers.", {"HeadersNotSigned": "host"})
    query = query_of(environ)
    for key in filter(_must_be_signed, environ):
        # An intermediary could have added an unsigned header (CVE-2026-71191). The query is signed as a whole.
        if key not in signed and key not in merged_keys(environ) and (environ[key] or not is_optional(key)):
            name = signed_name(key)
            raise S3Error("AccessDenied", f"The header {name} is present but not signed.", {"HeadersNotSigned": name})
    lines = [f"{name}:{_trimmed(environ.get(key, ''))}\n" for key, name in signed.items()]
    path: str = environ["PATH_INFO"]
    return "\n".join(
        (
            environ["REQUEST_METHOD"],
            encoded(path.encode("latin-1"), "/"),
            canonical_query(query, sorts_values) if query.parameters else "",
            "".join(lines),
            ";".join(claim.signed_headers),
            payload_hash,
        )
    )


def with_target(canonical: str, target: str) -> str:
    """Returns a canonical request with the path and the query of a request line, neither encoded again nor sorted."""
    method, _, _, rest = canonical.split("\n", 3)
    path, _, query = target.partition("?")
    return "\n".join((method, path, query, rest))


def canonical_query(query: Query, sorts_values: bool = True) -> str:
    """Returns the parameters, except for the signature, sorted and encoded by AWS's rule."""
    pairs = [
        (encoded(name.encode("latin-1")), encoded(value.encode("latin-1")))
        for name, value, _ in query.parameters
        if name != "X-Amz-Signature"
    ]
    pairs.sort(key=None if sorts_values else lambda pair: pair[0])
    return "&".join([f"{name}={value}" for name, value in pairs])


_needs_no_encoding = re.compile(rb"[A-Za-z0-9._~/-]*").fullmatch


def encoded(data: bytes, safe: str = "") -> str:
    """Percent-encodes by AWS's rule, which spares only letters, digits, `-._~` and the characters in `safe`."""
    if _needs_no_encoding(data) and (safe or b"/" not in data):
        return data.decode("ascii")
    return quote(data, safe=safe)


@lru_cache(maxsize=1024)
def _keys_of(names: tuple[str, ...]) -> Mapping[str, str]:
    """Returns the names of the signed headers by their environ keys."""
    return {environ_key(name.replace("_", UNDERSCORE)): name for name in names}


@by_name
def _must_be_signed(key: str) -> bool:
    return key.startswith(_PREFIX) and key not in _FREE_HEADERS and key not in gateway_headers.ADDED


def _trimmed(value: str) -> str:
    value = value.strip(" \t")  # A plain strip() would also remove 0x85 and 0xA0, which end UTF-8 characters.
    return _ONE_BLANK.sub(" ", value) if "  " in value or "\t" in value else value
