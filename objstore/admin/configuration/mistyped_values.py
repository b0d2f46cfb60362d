"""Values that a server would start with, but that no request could ever match.

They are refused when someone sets them. A file that already has one is not, because its node must still start.
"""

import re
from collections.abc import Mapping

_HOST = r"([\w*.-]+|\[[0-9a-f:.]+\])"
_ORIGINS = (
    re.compile(rf"\*|null|([a-z*][a-z0-9+.*-]*://|(?=\*)){_HOST}(:[0-9*]+)?/?", re.IGNORECASE),
    "origins such as https://app.example.com, with a scheme and without a path",
)
_RULES: Mapping[str, tuple[re.Pattern[str], str]] = {
    "s3api.location": (re.compile(r"[\w.-]+", re.ASCII), "a region such as eu-west-1, without spaces or slashes"),
    "s3api.storage_domain": (
        re.compile(r"[\w.-]+", re.ASCII),
        "domains such as s3.example.com, without a scheme or a port",
    ),
    "s3api.default_cors_origins": _ORIGINS,
    "proxy-server.cors_allow_origin": _ORIGINS,
}
"""The pattern of each item, and what it expects."""


def expectation_for(name: str, value: str) -> str:
    """Returns what a setting expects if the value is mistyped, and otherwise ""."""
    if name not in _RULES:
        return ""
    pattern, expected = _RULES[name]
    items = [value] if name == "s3api.location" else value.replace(",", " ").split()
    return "" if all(map(pattern.fullmatch, items)) else expected
