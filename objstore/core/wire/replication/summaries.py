"""Partition summaries, with which a replicator compares many partitions of objects in one request. Pure.

Writes touch all partitions and nearly always reach all their replicas. Confirming that with one
REPLICATE per partition (replicate_objects.py) would cost as much as the writes did.

    > REPLICATE /device/partition                            the first of the partitions
    > Content-Type: application/x-objstore-summaries
    > 4 bytes each                                           at most PARTITIONS_MAX partitions, little-endian

    < 200, the same Content-Type
    < 32 bytes each                                          the change token (change_tokens.py) and the BLAKE2b of the
                                                             suffix hashes; only the first few if hashing is slow

With PACKED_CONTENT_TYPE, the request names up to PACKED_PARTITIONS_MAX partitions, and the digests are those of
storage/packing.py. They need no suffix hashes, but differ between replicas that have an object in different forms.
"""

import struct
from collections.abc import Iterable, Mapping, Sequence
from hashlib import blake2b
from typing import NamedTuple

from objstore.core.change_tokens import TOKEN_BYTES
from objstore.core.errors import BadRequest
from objstore.core.wire.header_values import Header

CONTENT_TYPE = "application/x-objstore-summaries"
PARTITIONS_MAX = 32
PACKED_CONTENT_TYPE = "application/x-objstore-packed-summaries"
PACKED_PARTITIONS_MAX = 256
_DIGEST_BYTES = 16
_PARTITION = struct.Struct("<I")
_SUMMARY = struct.Struct(f"{TOKEN_BYTES}s{_DIGEST_BYTES}s")
REQUEST_BYTES = PARTITIONS_MAX * _PARTITION.size
PACKED_REQUEST_BYTES = PACKED_PARTITIONS_MAX * _PARTITION.size


class PartitionSummary(NamedTuple):
    """The summary of one replica of a partition. `stamp` is its change token from before the digest was computed."""

    stamp: bytes
    digest: bytes

    @classmethod
    def of(cls, stamp: bytes, by_suffix: Mapping[str, str]) -> PartitionSummary:
        text = "".join([suffix + digest for suffix, digest in sorted(by_suffix.items())])
        return cls(stamp, blake2b(text.encode(), digest_size=_DIGEST_BYTES).digest())


def is_request(header: Header) -> bool:
    return header("content-type") == CONTENT_TYPE


def is_packed_request(header: Header) -> bool:
    return header("content-type") == PACKED_CONTENT_TYPE


def encode_request(partitions: Iterable[int]) -> bytes:
    return b"".join(map(_PARTITION.pack, partitions))


def parse_request(body: bytes, bytes_max: int = REQUEST_BYTES) -> list[int]:
    """Parses a request body. Raises BadRequest."""
    if not 0 < len(body) <= bytes_max or len(body) % _PARTITION.size:
        raise BadRequest(f"Invalid request body: {len(body)} bytes")
    partitions = [partition for (partition,) in _PARTITION.iter_unpack(body)]
    if len(set(partitions)) < len(partitions):
        raise BadRequest("Invalid request body: a partition is named twice")
    return partitions


def encode_response(summaries: Iterable[PartitionSummary]) -> bytes:
    return b"".join([_SUMMARY.pack(*each) for each in summaries])


def parse_response(
    asked: Sequence[int], headers: Mapping[str, str], body: bytes, content_type: str = CONTENT_TYPE
) -> dict[int, PartitionSummary]:
    """Returns the summaries by partition, or none if the response is of another kind."""
    count, rest = divmod(len(body), _SUMMARY.size)
    if headers.get("content-type") != content_type or rest or count > len(asked):
        return {}
    return dict(zip(asked, map(PartitionSummary._make, _SUMMARY.iter_unpack(body)), strict=False))
