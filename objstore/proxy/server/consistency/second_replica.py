"""Copies an account or a container to its second replica, if a change needs it there before the backfill arrives.

A change must reach both of two replicas, and a replica that lacks the database can store neither a row nor metadata.
That happens after the ring has gained its second replica, or a drive was replaced. With more replicas, the others form
a majority by themselves.
"""

from collections.abc import Collection
from contextlib import closing

from objstore.backend.peers.exchange import BackendRequest
from objstore.core.wire.consistency.times import DIGEST, NO_DATABASE, STALE, TIMES, DatabaseDigest
from objstore.http.protocol.head import ResponseHead
from objstore.proxy.server.read.primary_calls import PrimaryCalls
from objstore.proxy.server.services import RingLocation, Services
from objstore.ring.model import ReplicaLocation


def ensure_second_replica(services: Services, place: RingLocation, use_replication: bool) -> None:
    """Queries a database's two replicas, and calls fill_second_replica(). It does nothing for other replica counts."""
    if len(place.members) != 2:
        return
    with closing(services.primary_calls(place, BackendRequest(TIMES, place.path, []), use_replication)) as calls:
        calls.send_all(calls.how_new)
        heads = []
        while calls.active:
            heads += calls.wait_for_heads()
        fill_second_replica(calls, heads)


def fill_second_replica(calls: PrimaryCalls, heads: Collection[tuple[ReplicaLocation, ResponseHead]]) -> None:
    """Has the database pushed to a stale replica that lacks it. `heads` are the responses to TIMES."""
    if calls.seats.count != 2 or calls.seats.pair or len(heads) != 2:
        return
    digests = {node: DatabaseDigest.parse(head.headers.get(DIGEST)) for node, head in heads}
    holders = [node for node, digest in digests.items() if digest not in (None, NO_DATABASE)]
    empty = [node.index or 0 for node, head in heads if digests[node] == NO_DATABASE and STALE in head.headers]
    if holders and empty:
        calls.repair_push_from(holders[0], empty)
