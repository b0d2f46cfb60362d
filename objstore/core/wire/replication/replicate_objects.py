"""REPLICATE of a partition of objects: the suffix hashes with which replicas find their differences.

    > REPLICATE /device/partition
    > X-Backend-Storage-Policy-Index: 0

    < 200, JSON: {suffix: digest}                          {} if the server has nothing of the partition

    > REPLICATE /device/partition/<suffix>-<suffix>…       rsync has copied files into these suffixes, so the server
    < 200                                                  must recompute their digests

A suffix has three hexadecimal digits, and a digest has 32. With fragments, it combines one for each index
(wire.fragments.join_digest). See also change_tokens.py.
"""

import json
import re
from collections.abc import Sequence

from objstore.core.wire.fragments import join_digest, split_digest

SUFFIXES_PER_REQUEST = 1000
"""Suffixes are part of the request line, which servers limit to 8 KiB."""
RESPONSE_BYTES = 4 << 20
"""All 4096 suffixes take 256 KiB, and about as much again for each fragment index."""
_SUFFIX = re.compile(r"[0-9a-f]{3}\Z")


def path(partition: str, suffixes: Sequence[str] = ()) -> str:
    """Returns the path after the drive. `suffixes` are those to be rehashed."""
    return f"/{partition}/{'-'.join(suffixes)}" if suffixes else f"/{partition}"


def suffixes_in(text: str) -> list[str]:
    """Parses the suffixes that follow the partition in a path, and skips invalid ones."""
    return [suffix for suffix in text.split("-") if _SUFFIX.match(suffix)]


def encode(digests: dict[str, str]) -> bytes:
    return json.dumps(digests, separators=(",", ":")).encode()


def decode(body: bytes) -> dict[str, str]:
    """Returns the digests by suffix. Raises ValueError for other content."""
    try:
        value = json.loads(body)
    except RecursionError:
        raise ValueError("suffix hashes are not nested") from None
    if not isinstance(value, dict):
        raise ValueError(f"suffix hashes are a mapping, not {type(value).__name__}")
    for suffix, digest in value.items():
        if not _SUFFIX.match(suffix):
            raise ValueError(f"not a suffix: {suffix!r:.80}")
        if not (isinstance(digest, str) and digest and join_digest(split_digest(digest)) == digest):
            raise ValueError(f"not the hash of suffix {suffix}: {digest!r:.80}")
    return value
