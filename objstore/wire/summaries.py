"""Whether copies of many partitions of objects are alike, by one question. Ours alone. Pure.

Writes fall on all partitions, and nearly always on all of their copies: a REPLICATE for each (replicate_objects.py)
would cost as much as the write did, only to find that.

    > REPLICATE /device/partition                            the first of them
    > Content-Type: application/x-objstore-summaries
    > 4 bytes each                                           the partitions, little-endian, at most PARTITIONS_MAX
    < 200, the same Content-Type
    < 32 bytes each                                          its stamp (stamps.py), then BLAKE2b of its suffix hashes;
                                                             of fewer where they take long: the first so many

Any other server takes it for a question about the first partition, and answers with another Content-Type.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Mapping, Sequence
from hashlib import blake2b
from typing import NamedTuple

from objstore.core.errors import BadRequest
from objstore.core.stamps import STAMP_BYTES
from objstore.wire.header_values import Header

CONTENT_TYPE = "application/x-objstore-summaries"
PARTITIONS_MAX = 32
_DIGEST_BYTES = 16
_PARTITION = struct.Struct("<I")
_SUMMARY = struct.Struct(f"{STAMP_BYTES}s{_DIGEST_BYTES}s")
QUESTION_BYTES = PARTITIONS_MAX * _PARTITION.size


class Summary(NamedTuple):
    """Of a copy of a partition. stamp: from before its digest was made."""

    stamp: bytes
    digest: bytes

    @classmethod
    def of(cls, stamp: bytes, by_suffix: Mapping[str, str]) -> Summary:
        text = "".join([suffix + digest for suffix, digest in sorted(by_suffix.items())])
        return cls(stamp, blake2b(text.encode(), digest_size=_DIGEST_BYTES).digest())


def is_question(header: Header) -> bool:
    return header("content-type") == CONTENT_TYPE


def question(partitions: Iterable[int]) -> bytes:
    return b"".join(map(_PARTITION.pack, partitions))


def parse_question(body: bytes) -> list[int]:
    """Raises BadRequest."""
    if not 0 < len(body) <= QUESTION_BYTES or len(body) % _PARTITION.size:
        raise BadRequest(f"Invalid question: {len(body)} bytes")
    partitions = [partition for (partition,) in _PARTITION.iter_unpack(body)]
    if len(set(partitions)) < len(partitions):
        raise BadRequest("Invalid question: a partition is named twice")
    return partitions


def answer(summaries: Iterable[Summary]) -> bytes:
    return b"".join([_SUMMARY.pack(*each) for each in summaries])


def parse_answer(asked: Sequence[int], headers: Mapping[str, str], body: bytes) -> dict[int, Summary]:
    """By partition; none of an answer that is something else."""
    count, rest = divmod(len(body), _SUMMARY.size)
    if headers.get("content-type") != CONTENT_TYPE or rest or count > len(asked):
        return {}
    return dict(zip(asked, map(Summary._make, _SUMMARY.iter_unpack(body)), strict=False))
