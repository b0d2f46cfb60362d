"""Database summaries, with which a replicator compares the databases of many partitions in one request. Pure.

Writes nearly always reach all replicas, and confirming that with one `sync` for each database and peer
(replicate_database.py) would cost more than the writes did.

    > REPLICATE /device/partition                            the first of the partitions
    > Content-Type: application/x-objstore-database-summaries
    > 4 bytes each                                           at most PARTITIONS_MAX partitions, as in summaries.py

    < 200, the same Content-Type
    < [[token, {hash: [digest, replica, max_row], …}], …]    one item for each partition; only the first few if reading
                                                             them is slow

The token (change_tokens.py) is in hexadecimal digits, and was taken before the databases were read. A database that has
no summary is left out like a missing one.
"""

import json
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from objstore.core.wire.header_values import Header

CONTENT_TYPE = "application/x-objstore-database-summaries"
PARTITIONS_MAX = 128
REQUEST_BYTES = PARTITIONS_MAX * 4


class DatabaseSummary(NamedTuple):
    """The summary of one replica of a database.

    digest: Replicas with the same digest have the same rows, timestamps, metadata and storage policy.
    replica: The CRC-32 of the replica's id.
    max_row: The highest ROWID that the replica has assigned, or -1.
    """

    digest: str
    replica: int
    max_row: int


class PartitionDatabases(NamedTuple):
    """The change token of one replica of a partition, and the summaries of its databases by hash."""

    stamp: bytes
    summaries: Mapping[str, DatabaseSummary]


def is_request(header: Header) -> bool:
    return header("content-type") == CONTENT_TYPE


def encode_response(partitions: Iterable[PartitionDatabases]) -> bytes:
    return json.dumps([(each.stamp.hex(), each.summaries) for each in partitions], separators=(",", ":")).encode()


def parse_response(asked: Sequence[int], headers: Mapping[str, str], body: bytes) -> dict[int, PartitionDatabases]:
    """Returns the summaries by partition, or none if the response is invalid or of another kind."""
    if headers.get("content-type") != CONTENT_TYPE:
        return {}
    try:
        found = [
            PartitionDatabases(bytes.fromhex(stamp), {name: _summary(item) for name, item in summaries.items()})
            for stamp, summaries in json.loads(body)
        ]
    except ValueError, TypeError, AttributeError, RecursionError:
        return {}
    return dict(zip(asked, found, strict=False)) if len(found) <= len(asked) else {}


def _summary(item: object) -> DatabaseSummary:
    match item:
        case [str(digest), int(replica), int(max_row)]:
            return DatabaseSummary(digest, replica, max_row)
    raise ValueError("not a summary")
