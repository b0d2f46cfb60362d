"""Backfill: a stale replica requests all data from another replica. Pure.

It applies to objects, containers and accounts.

    > REPLICATE /device/partition                            the first of the partitions
    > Content-Type: application/x-objstore-catch-up
    > X-Objstore-To: 17                                      the ID of the requesting drive
    > X-Objstore-Part-Power: 10                              the partition power of the requester's ring
    > 12 15 20                                               at most PARTITIONS_MAX partitions

    < 200, the same Content-Type
    < 12 20                                                  those for which the requester now has all the server's data

A partition is omitted if it takes longer than one response may, in which case the replicators continue with it, or if
the server's ring does not yet list the requester as a primary or has another power. The requester then repeats the
request.

If the time ends within the first partition of databases, the response names the last one that has been pushed. The
requester repeats that header, and the server continues after it, in the order of the hashes.

    < X-Objstore-After: <hash>

An incomplete replica of a database (storage/db/damage.py) requests only that database.

    > X-Objstore-Database: <hash>

    < 200 as above; 409 if the server's replica is new, and 503 with X-Backend-Objstore-Damaged if it is incomplete
"""

from collections.abc import Collection, Iterable, Mapping

from objstore.core.errors import BadRequest
from objstore.core.http.headers import title
from objstore.core.wire.consistency.times import TO, devices_in
from objstore.core.wire.header_values import Header
from objstore.core.wire.part_power import power_headers

CONTENT_TYPE = "application/x-objstore-catch-up"
DATABASE = "x-objstore-database"
AFTER = "x-objstore-after"
PARTITIONS_MAX = 1000
BYTES_MAX = PARTITIONS_MAX * 11
TIME_BUDGET_S = 5.0
"""How long the server works on one response. It may take somewhat longer to finish the current partition."""


def is_request(header: Header) -> bool:
    return header("content-type") == CONTENT_TYPE


def headers_of(device_id: int, power: int | None = None, after: str = "") -> list[tuple[str, str]]:
    """Returns the headers of the request."""
    resumed = [(title(AFTER), after)] if after else []
    return [("Content-Type", CONTENT_TYPE), (title(TO), str(device_id)), *power_headers(power), *resumed]


def database_headers(device_id: int, power: int, hash_hex: str) -> list[tuple[str, str]]:
    """Returns the headers of the request for one database."""
    return [*headers_of(device_id, power), (title(DATABASE), hash_hex)]


def encode(partitions: Iterable[int]) -> bytes:
    return " ".join(map(str, partitions)).encode()


def parse_request(header: Header, body: bytes) -> tuple[int, list[int]]:
    """Returns the requester's drive ID and the partitions. Raises BadRequest."""
    devices, names = devices_in(header(TO)), body.split()
    if len(devices) != 1 or not 0 < len(names) <= PARTITIONS_MAX:
        raise BadRequest(f"expected {TO} with one device, and 1 to {PARTITIONS_MAX} partitions")
    if not all(name.isdigit() and len(name) < 11 for name in names):
        raise BadRequest("expected partition numbers")
    return devices[0], [int(name) for name in names]


def confirmed(wanted: Collection[int], headers: Mapping[str, str], body: bytes) -> frozenset[int]:
    """Returns the partitions that a response confirms, which are none unless it has CONTENT_TYPE."""
    if headers.get("content-type") != CONTENT_TYPE:
        return frozenset()
    return frozenset(int(name) for name in body.split() if name.isdigit() and len(name) < 11) & frozenset(wanted)
