"""A replica that may have lost something asks the others to bring it all that they have. Ours alone; of objects,
containers and accounts. Pure.

    > REPLICATE /device/partition                            the first of them
    > Content-Type: application/x-objstore-catch-up
    > X-Objstore-To: 17                                      who asks: the id of its device
    > 12 15 20                                               partitions, at most PARTITIONS_MAX
    < 200, the same Content-Type
    < 12 20                                                  those of which it has now all that the server has

What is left takes longer than an answer may, and the replicators are at it; or the server's own ring does not have the
asker among the primaries yet. The question comes again. Servers of Swift, and older ones of ours, take it for another
one, and answer without that Content-Type.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping

from objstore.core.errors import BadRequest
from objstore.core.headers import title
from objstore.wire.header_values import Header
from objstore.wire.times import TO, devices_in

CONTENT_TYPE = "application/x-objstore-catch-up"
PARTITIONS_MAX = 1000
BYTES_MAX = PARTITIONS_MAX * 11
ANSWER_S = 5.0
"""How long the server works on one answer; the partition at hand may take it somewhat longer."""


def is_question(header: Header) -> bool:
    return header("content-type") == CONTENT_TYPE


def headers_of(device_id: int) -> list[tuple[str, str]]:
    """Of the question."""
    return [("Content-Type", CONTENT_TYPE), (title(TO), str(device_id))]


def encode(partitions: Iterable[int]) -> bytes:
    return " ".join(map(str, partitions)).encode()


def asked(header: Header, body: bytes) -> tuple[int, list[int]]:
    """(id of the device, partitions). Raises BadRequest."""
    devices, names = devices_in(header(TO)), body.split()
    if len(devices) != 1 or not 0 < len(names) <= PARTITIONS_MAX:
        raise BadRequest(f"expected {TO} with one device, and 1 to {PARTITIONS_MAX} partitions")
    if not all(name.isdigit() and len(name) < 11 for name in names):
        raise BadRequest("expected numbers of partitions")
    return devices[0], [int(name) for name in names]


def confirmed(wanted: Collection[int], headers: Mapping[str, str], body: bytes) -> frozenset[int] | None:
    """Of an answer 200; None of who does not understand the question."""
    if headers.get("content-type") != CONTENT_TYPE:
        return None
    return frozenset(int(name) for name in body.split() if name.isdigit() and len(name) < 11) & frozenset(wanted)
