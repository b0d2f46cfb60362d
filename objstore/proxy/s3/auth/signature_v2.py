"""AWS Signature Version 2: the string to sign, and its signature. Pure.

boto3 and the aws command still presign URLs this way in us-east-1. The signature covers the method, the path, a few
headers and the subresources. It does not cover the parameters of a listing, and clients omit the subresources that are
newer than version 2. A URL is therefore accepted only for an operation on an object that lists nothing.
Source: docs.aws.amazon.com/AmazonS3/latest/userguide/RESTAuthentication.html.
"""

import hmac
from base64 import b64encode
from collections.abc import Mapping, MutableMapping
from dataclasses import dataclass
from typing import Any

from objstore.core.names import wsgi_of
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument
from objstore.proxy.s3.protocol.query import Query, query_of, signed_name
from objstore.proxy.s3.protocol.target import SUBRESOURCES
from objstore.proxy.s3.standard_messages import SignatureVersionRefused

VERSION = "AWS"
PREFIX = f"{VERSION} "
ADVICE = 'Sign with version 4: signature_version="s3v4" in the Config of boto3, or s3.signature_version in aws.'
_SIGNED_PARAMETERS = SUBRESOURCES | {
    "partNumber", "response-cache-control", "response-content-disposition", "response-content-encoding",
    "response-content-language", "response-content-type", "response-expires", "select-type", "versionId",
}  # fmt: skip
"""Includes every parameter that selects an operation, also those newer than version 2. Otherwise the holder of a URL
could append `&ownershipControls` and run another operation with the signer's rights."""


@dataclass(frozen=True, slots=True)
class ClaimV2:
    """The unverified signature fields of a request.

    key_id, signature: WSGI strings.
    expires: The Expires parameter of a presigned URL, in seconds since 1970. None for a signature in a header.
    """

    key_id: str
    signature: str
    expires: str | None = None


def claim_of_header(authorization: str) -> ClaimV2:
    """Parses an Authorization header. Raises S3Error."""
    key_id, colon, found = authorization.removeprefix(PREFIX).strip().rpartition(":")
    if not (colon and key_id and found):
        raise invalid_argument("Authorization", None, "The Authorization header must have the form AWS KEY:SIGNATURE.")
    return ClaimV2(key_id, found)


def claim_of_query(parameters: Mapping[str, str]) -> ClaimV2:
    """Parses the query parameters of a presigned URL, given as text. Raises S3Error."""
    missing = [name for name in ("AWSAccessKeyId", "Signature", "Expires") if not parameters.get(name)]
    if missing:
        raise S3Error("AccessDenied", f"{missing[0]} is missing from the signed URL.")
    return ClaimV2(wsgi_of(parameters["AWSAccessKeyId"]), wsgi_of(parameters["Signature"]), parameters["Expires"])


def check_url(method: str, level: str, query: Mapping[str, str]) -> None:
    """Raises S3Error if the holder of a presigned URL could have changed it into this request.

    boto3's signature for DeletePublicAccessBlock is that of DeleteBucket, and one for a prefix fits every listing.
    A signature in a header is not checked in this way, because its signer sends it and hands it to nobody.
    """
    if level != "object" or (method == "GET" and "uploadId" in query):
        why = "A presigned URL of signature version 2 is not accepted for buckets or listings, since it can be altered."
        raise SignatureVersionRefused("InvalidRequest", f"{why} {ADVICE}")


def check_attributes(environ: Mapping[str, Any], query: Mapping[str, str]) -> None:
    """Raises S3Error for a GetObjectAttributes that has lost its subresource, and would now return the body."""
    if "HTTP_X_AMZ_OBJECT_ATTRIBUTES" in environ and "attributes" not in query:
        why = "Signature version 2 does not allow x-amz-object-attributes in another operation than its own."
        raise SignatureVersionRefused("InvalidRequest", f"{why} {ADVICE}")


def mismatch_advice(query: Mapping[str, str]) -> str:
    """Returns the likely cause of a wrong signature, or ""."""
    if SUBRESOURCES.isdisjoint(query):
        return ""
    return f"The signature must cover the subresource, but clients omit newer ones from version 2. {ADVICE}"


def string_to_sign(
    claim: ClaimV2, environ: MutableMapping[str, Any], raw_path: str, *, signs_empty: bool = False
) -> str:
    """Returns the string to sign. Raises S3Error for an ambiguous query.

    raw_path: The path in path style, as the client sent it.
    signs_empty: Whether `?uploads=` keeps its equals sign, as it does in some clients. Both spellings mean the same.
    """
    amz = {signed_name(key): value for key, value in environ.items() if key.startswith("HTTP_X_AMZ_")}
    date = claim.expires or ("" if "x-amz-date" in amz else environ.get("HTTP_DATE", ""))
    return "\n".join(
        (
            environ["REQUEST_METHOD"],
            environ.get("HTTP_CONTENT_MD5", ""),
            environ.get("CONTENT_TYPE", ""),
            date,
            *(f"{name}:{value}" for name, value in sorted(amz.items())),
            raw_path + _resource_query(query_of(environ), signs_empty),
        )
    )


def signature(secret: str, text: str) -> str:
    return b64encode(hmac.digest(secret.encode(), text.encode("latin-1"), "sha1")).decode()


def _resource_query(query: Query, signs_empty: bool) -> str:
    found = []
    for name, value, has_value in sorted(query.parameters):
        if name not in _SIGNED_PARAMETERS:
            continue
        # Values are signed decoded: `partNumber=1%26uploadId=7`, a PutObject, would match the signature of a part.
        if any(item.partition("=")[0] in _SIGNED_PARAMETERS for item in value.split("&")[1:]):
            raise invalid_argument(name, value, f"The value of {name} contains another parameter; sign with version 4.")
        found.append(f"{name}={value}" if value or (has_value and signs_empty) else name)
    return f"?{'&'.join(found)}" if found else ""
