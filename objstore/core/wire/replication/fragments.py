"""The requests with which a reconstructor surveys and reads the other members of an erasure-coded partition. Pure.

All are forms of REPLICATE, and differ in their Content-Type, which the response repeats.

    > REPLICATE /device/partition                            the first of the partitions
    > Content-Type: application/x-objstore-fragment-summaries
    > X-Objstore-To: 17                                      the ID of the requesting drive
    > 5 bytes each                                           a partition, little-endian, and the drive's index in it
    < 34 bytes each                                          a FragmentSummary; only the first few if hashing is slow

    > REPLICATE /device/partition
    > Content-Type: application/x-objstore-fragment-inventory
    > 0a3 7f0 …                                              suffixes
    < <hash> <versions> <timestamp of the content type>      a line for each object; versions as in X-Objstore-Versions

    > REPLICATE /device/partition
    > Content-Type: application/x-objstore-fragment-records
    > <hash> <hash> …                                        at most RECORDS_MAX objects; of any partitions if the
                                                             request states its partition power
    < a frame (records.py)                                   the PUT records of their small, committed fragments
"""

import struct
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from objstore.core.change_tokens import TOKEN_BYTES
from objstore.core.errors import BadRequest
from objstore.core.timestamp import ZERO, InvalidTimestamp, Timestamp
from objstore.core.wire.fragments import FragmentVersions, split_digest
from objstore.core.wire.object_read import VERSIONS

SUMMARIES = "application/x-objstore-fragment-summaries"
INVENTORY = "application/x-objstore-fragment-inventory"
RECORDS = "application/x-objstore-fragment-records"

PARTITIONS_MAX = 256
RECORDS_MAX = 128
RECORD_BODY_BYTES = 64 << 10
"""The largest fragment that is read as a record from a file."""
RECORDS_BYTES = 8 << 20
"""The records of one request end with the fragment that takes them beyond this size."""
REQUEST_BYTES = 4096 * 4
"""The size of a request that names every suffix."""
RESPONSE_BYTES = 32 << 20
_DIGEST_BYTES = 16
_SLOT = struct.Struct("<IB")
_SUMMARY = struct.Struct(f"{TOKEN_BYTES}s{_DIGEST_BYTES}s??")
_HEX = frozenset("0123456789abcdef")


class FragmentSummary(NamedTuple):
    """The summary of one member of a partition.

    token: Its change token from before the digest was computed.
    digest: Equal on all members that have the same versions in the same state. It ignores their indexes.
    is_in_sync: Whether the member counted towards quorums both before and after that.
    knows_requester: Whether every process of its node regards the requesting drive as a primary.
    """

    token: bytes
    digest: bytes
    is_in_sync: bool = False
    knows_requester: bool = False


class Holding(NamedTuple):
    """What one drive has of an object. typed: The timestamp of the content type if a POST has set it, or ZERO."""

    versions: FragmentVersions = FragmentVersions()
    typed: Timestamp = ZERO


def without_index(suffix_hash: str, index: int) -> str:
    """Returns a suffix hash in the form that is equal on all members, given the index that the member should have."""
    digests = split_digest(suffix_hash)
    return " ".join((digests.pop(None, ""), digests.pop(index, ""), *(f"{i}:{digests[i]}" for i in digests)))


def encode_slots(indexes: Mapping[int, int]) -> bytes:
    """Returns the request for summaries, given the member's fragment index by partition."""
    return b"".join([_SLOT.pack(*each) for each in indexes.items()])


def parse_slots(body: bytes) -> dict[int, int]:
    """The inverse of encode_slots(). Raises BadRequest."""
    if not 0 < len(body) <= PARTITIONS_MAX * _SLOT.size or len(body) % _SLOT.size:
        raise BadRequest(f"the request has {len(body)} bytes; expected 1 to {PARTITIONS_MAX} partitions of 5 bytes")
    indexes = dict(_SLOT.iter_unpack(body))
    if len(indexes) * _SLOT.size < len(body):
        raise BadRequest("the request names a partition twice")
    return indexes


def encode_summaries(summaries: Iterable[FragmentSummary]) -> bytes:
    return b"".join([_SUMMARY.pack(*each) for each in summaries])


def parse_summaries(asked: Sequence[int], body: bytes) -> dict[int, FragmentSummary]:
    """Returns the summaries by partition. Raises ValueError."""
    count, rest = divmod(len(body), _SUMMARY.size)
    if rest or count > len(asked):
        raise ValueError(f"{len(body)} bytes are not the summaries of up to {len(asked)} partitions")
    return dict(zip(asked, map(FragmentSummary._make, _SUMMARY.iter_unpack(body)), strict=False))


def encode_words(words: Iterable[str]) -> bytes:
    """Returns a request that names suffixes or hashes."""
    return " ".join(words).encode()


def parse_words(body: bytes, digits: int, most: int) -> list[str]:
    """Parses up to `most` suffixes or hashes of this many hexadecimal digits, and drops repeats. Raises BadRequest."""
    words = body.decode("latin-1").split()
    if len(words) > most or not all(len(word) == digits and _HEX.issuperset(word) for word in words):
        raise BadRequest(f"the request begins with {body[:80]!r}; expected up to {most} words of {digits} hex digits")
    return list(dict.fromkeys(words))


def encode_inventory(holdings: Mapping[str, Holding]) -> bytes:
    lines = [
        f"{hash_hex} {text} {typed.internal}\n"
        for hash_hex, (versions, typed) in holdings.items()
        if (text := versions.headers().get(VERSIONS))
    ]
    return "".join(lines).encode()


def parse_inventory(body: bytes) -> dict[str, Holding]:
    """Returns the holdings by hash. Raises ValueError."""
    found = {}
    for line in body.decode().splitlines():
        hash_hex, text, typed = line.split(" ")
        if len(hash_hex) != 32 or not _HEX.issuperset(hash_hex):
            raise ValueError(f"not a hash: {hash_hex[:80]!r}")
        try:
            found[hash_hex] = Holding(FragmentVersions.of(200, {VERSIONS: text}), Timestamp.parse(typed))
        except InvalidTimestamp as error:
            raise ValueError(str(error)) from None
    return found
