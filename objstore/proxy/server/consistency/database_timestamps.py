"""Chooses the timestamp of a change to an account or a container.

With strong consistency, the proxy first queries the primaries for the latest timestamp in their databases, and picks a
later one. The change is thereby ordered after everything that was acknowledged. Anything later still is concurrent and
may follow it, so the change is never retried with a new timestamp and no reader sees it twice. Accounts and containers
change rarely. Objects skip this round trip, and need the rules of proxy/server/handlers/object_change.py instead.

Otherwise the proxy uses its clock, and retries for as long as the change meets a later timestamp.
"""

import math
from collections.abc import Callable
from typing import NamedTuple

from objstore.backend.consistency.in_sync_replicas import InSyncReplicas
from objstore.backend.peers.exchange import BackendRequest
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.times import LATEST, TIMES, timestamp_in
from objstore.core.wire.incomplete import NEEDS_NO_ROWS
from objstore.http.wsgi.request import Request
from objstore.proxy.server.consistency.second_replica import fill_second_replica
from objstore.proxy.server.headers import trace_headers
from objstore.proxy.server.read.primary_calls import PrimaryCalls
from objstore.proxy.server.services import RingLocation, Services, uses_replication
from objstore.proxy.server.write.replicated_write import ReplicatedWrite
from objstore.proxy.server.write.timestamps import timestamp_after, timestamp_of, write_with_retries
from objstore.runtime import green
from objstore.runtime.clock import Clock


class DatabaseTimestamp(NamedTuple):
    """The timestamp of a change. If is_final, it follows all acknowledged changes, and the change can be resent
    freely."""

    stamp: Timestamp
    is_final: bool = False

    def written(self, request: Request, clock: Clock, write: Callable[[Timestamp], ReplicatedWrite]) -> ReplicatedWrite:
        return write(self.stamp) if self.is_final else write_with_retries(request, clock, self.stamp, write)[1]


def choose_timestamp(services: Services, request: Request, place: RingLocation) -> DatabaseTimestamp | None:
    """Returns the timestamp for a client's change, or None if no majority responds. Raises BadRequest."""
    if request.header("x-timestamp") is not None or not services.settings.is_strong:
        return DatabaseTimestamp(timestamp_of(request, services.clock))
    query = BackendRequest(TIMES, place.path, [NEEDS_NO_ROWS, *trace_headers(request.environ)])
    calls = services.primary_calls(place, query, uses_replication(request.environ))
    try:
        latest = _query_all(calls, place.settings.post_quorum_timeout)
    finally:
        calls.close()
    if latest is None:
        if calls.damaged:
            services.note_damage(place)
        return None
    return DatabaseTimestamp(timestamp_after(services.clock, *latest), is_final=True)


def _query_all(calls: PrimaryCalls, post_quorum_s: float) -> list[Timestamp] | None:
    """Collects the timestamps of an in-sync majority, or of all members.

    The remaining members get a short wait, so that a failed change that only they have does not override this one.
    """
    calls.send_all(calls.how_new)
    heads = []
    latest, in_sync, until_s = [], InSyncReplicas(calls.seats), math.inf
    while calls.active and green.monotonic() < until_s:
        for node, head in calls.wait_for_heads(until_s):
            if LATEST in head.headers:
                latest.append(timestamp_in(head.headers, LATEST))
                in_sync.record(node, head.headers)
            heads.append((node, head))
        is_enough = len(in_sync.slots) >= calls.seats.majority
        until_s = min(until_s, green.monotonic() + post_quorum_s) if is_enough else math.inf
    fill_second_replica(calls, heads)
    has_quorum = until_s < math.inf or len(latest) == len(calls.nodes)
    return latest if has_quorum else None
