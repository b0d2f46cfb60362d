"""The other texts that real clients sign for a request. They are tried when the specified text does not match. Pure.

Each variant stands for a request with the same meaning, so a signature that matches one authorizes nothing else.
"""

from collections.abc import Iterator
from itertools import product

from objstore.core import s3_signing
from objstore.http.wsgi.environ import RAW_TARGET, Environ
from objstore.proxy.s3.auth import gateway_headers, signature_v2, signature_v4
from objstore.proxy.s3.protocol.query import EVENT_LIST, query_of


def of_version_4(claim: s3_signing.ClaimV4, environ: Environ, content: str, *, may_be_curl: bool) -> Iterator[str]:
    """Yields the other canonical requests that clients sign for a request with this meaning."""
    if EVENT_LIST in query_of(environ).values:
        # MinIO's client for Go signs the event types in the order in which it sends them.
        yield signature_v4.canonical_request(claim, environ, content, sorts_values=False)
    if may_be_curl and RAW_TARGET in environ:
        yield signature_v4.with_target(signature_v4.canonical_request(claim, environ, content), environ[RAW_TARGET])
    for original in gateway_headers.original_values(claim.signed_headers, environ):
        yield signature_v4.canonical_request(claim, environ | original, content)


def of_version_2(claim: signature_v2.ClaimV2, environ: Environ, path: str) -> Iterator[str]:
    """Yields the other strings that clients sign for a request with this meaning."""
    # boto3 sends /bucket and signs /bucket/. Both paths name the bucket.
    paths = (path, f"{path}/") if path.count("/") == 1 and path != "/" and "%" not in path else (path,)
    original = {key: value for key, value in environ.items() if key not in gateway_headers.ADDED}
    for each, signs_empty in product(paths, (False, True)):
        yield signature_v2.string_to_sign(claim, original, each, signs_empty=signs_empty)
