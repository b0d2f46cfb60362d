"""Change tokens: opaque values of TOKEN_BYTES bytes that show whether a replica has changed since the last check."""

TOKEN_BYTES = 16
UNSTABLE = bytes(TOKEN_BYTES)
"""The token of data that has just changed, or whose state is unknown. is_same() never matches it, even with itself."""


def is_same(stamp: bytes, before: bytes) -> bool:
    return stamp == before != UNSTABLE
