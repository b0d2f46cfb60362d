"""The headers that gateways and CDNs remove, replace or add after a client has signed its request. Pure.

A signature is still accepted if it matches the request as the client has probably sent it. Both lists are fixed, and
no operation reads any of their headers, so the request has the same effect in every variant.
"""

from collections.abc import Collection, Iterator, Mapping
from itertools import islice, product
from typing import Any

ADDED = frozenset({"HTTP_X_AMZ_CF_ID"})
"""The x-amz-* headers that need no signature. CloudFront adds this one to every request."""
_USUAL_VALUES = {
    "expect": ("100-continue", "100-Continue"),
    "accept-encoding": ("identity", "gzip", "gzip, deflate", "gzip,deflate"),
    "connection": ("keep-alive", "Keep-Alive", "close"),
    "transfer-encoding": ("chunked",),
    "te": ("trailers",),
    "content-length": ("0",),
}
"""What clients sign for the headers that concern only one connection. Cloudflare also replaces Accept-Encoding."""
_VARIANTS_MAX = 64
"""Bounds the work for a wrong signature. It covers all values of the first three headers."""


def original_values(signed_headers: Collection[str], environ: Mapping[str, Any]) -> Iterator[dict[str, str]]:
    """Yields the environ entries with which the client may have sent the request, except for those that it has now."""
    choices: dict[str, tuple[str, ...]] = {}
    for name, usual in _USUAL_VALUES.items():
        if name in signed_headers and (name != "content-length" or _has_no_body(environ)):
            key = "CONTENT_LENGTH" if name == "content-length" else f"HTTP_{name.upper().replace('-', '_')}"
            choices[key] = tuple(dict.fromkeys((environ.get(key, ""), *usual)))
    for values in islice(product(*choices.values()), 1, _VARIANTS_MAX):
        yield dict(zip(choices, values, strict=True))


def _has_no_body(environ: Mapping[str, Any]) -> bool:
    """A signed length limits an upload, so only a request without a body may have lost it."""
    return not environ.get("CONTENT_LENGTH") and "HTTP_TRANSFER_ENCODING" not in environ
