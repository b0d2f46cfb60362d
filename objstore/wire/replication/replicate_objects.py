"""REPLICATE of a partition of objects: the suffix hashes with which replicas find their differences.

    > REPLICATE /device/partition
    > X-Backend-Storage-Policy-Index: 0

    < 200, a pickle: {suffix: digest}                      {} if the server has nothing of the partition
    < 200, a pickle: {suffix: {index or None: digest}}     the same on an erasure-coded policy

    > REPLICATE /device/partition/<suffix>-<suffix>…       rsync has copied files into these suffixes, so the server
    < 200, a pickle: None                                  must recompute their digests

A suffix has three hexadecimal digits, and a digest has 32. Responses are parsed by the restricted unpickler. See also
change_tokens.py.
"""

import re
from collections.abc import Sequence

from objstore.core import pickles
from objstore.wire.fragments import join_digest, split_digest

SUFFIXES_PER_REQUEST = 1000
"""Suffixes are part of the request line, which servers limit to 8 KiB."""
RESPONSE_BYTES = 4 << 20
"""All 4096 suffixes take 256 KiB, and about as much again for each fragment index."""
_SUFFIX = re.compile(r"[0-9a-f]{3}\Z")
_DIGEST = re.compile(r"[0-9a-f]{32}\Z")


def path(partition: str, suffixes: Sequence[str] = ()) -> str:
    """Returns the path after the drive. `suffixes` are those to be rehashed."""
    return f"/{partition}/{'-'.join(suffixes)}" if suffixes else f"/{partition}"


def suffixes_in(text: str) -> list[str]:
    """Parses the suffixes that follow the partition in a path, and skips invalid ones."""
    return [suffix for suffix in text.split("-") if _SUFFIX.match(suffix)]


def encode(digests: dict[str, str] | None, *, is_erasure_coded: bool = False) -> bytes:
    if is_erasure_coded and digests:
        return pickles.dumps({suffix: split_digest(text) for suffix, text in digests.items()})
    return pickles.dumps(digests)


def decode(body: bytes, *, is_erasure_coded: bool = False) -> dict[str, str]:
    """Returns the digests by suffix, those of fragments as join_digest() does. Raises ValueError for other content."""
    value = pickles.loads(body, encoding="latin-1")
    if not isinstance(value, dict):
        raise ValueError(f"suffix hashes are a mapping, not {type(value).__name__}")
    for suffix, digest in value.items():
        if not (isinstance(suffix, str) and _SUFFIX.match(suffix)):
            raise ValueError(f"not a suffix: {suffix!r:.80}")
        if is_erasure_coded and isinstance(digest, dict):
            value[suffix] = join_digest(digest)
        elif not (isinstance(digest, str) and _DIGEST.match(digest)):
            raise ValueError(f"not the hash of suffix {suffix}: {digest!r:.80}")
    return value
