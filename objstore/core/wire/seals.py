"""The calls that seal a bucket's databases for its snapshots. See doc/decisions/0074-version-entries.md.

They are operations of SHARD (sharding.py). Each gets 200 with the ReplicaSeal that the replica has afterwards.

    seals                               changes nothing
    fence   replica ID, number, is new  the replica marks the rows that it gains from now on with at least this number
    seal    replica ID, number, is new  it may serve the snapshots up to this number
    close   generation of the map       it accepts no new number, because that generation will retire it

`fence` and `seal` get 409 from a replica with another ID, and for a new number also from a closed or retired database.
The number 0 needs no ID.
"""

from typing import NamedTuple

SEAL = "x-backend-objstore-seal"
"""In the GET of a container, the least seal that the serving replica must have. The response has that replica's."""


class ReplicaSeal(NamedTuple):
    """The ID and the hash of a replica, and its seal or 0."""

    id: str
    hash: str
    seal: int


def number_in(header: str | None) -> int:
    return int(header[:20]) if header and header.isascii() and header.isdigit() else 0
