"""The promise phase of a conditional write: a quorum of primaries promises, or none (wire/consistency/promise.py)."""

from __future__ import annotations

import math
from collections.abc import Sequence, Set
from enum import Enum

from objstore.consistency.fragment_quorum import FragmentQuorum
from objstore.consistency.in_sync_replicas import InSyncReplicas
from objstore.consistency.joint_quorum import replica_slots_of
from objstore.consistency.quorum import fragment_write_quorum
from objstore.core.policy import ERASURE_CODING
from objstore.core.timestamp import ZERO, Timestamp
from objstore.http.client.api import PeerTimedOut, ResponseHead
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.free_space import lacks_space
from objstore.peers.exchange import BackendExchange, BackendRequest, wait_for_completed
from objstore.proxy.services import RingLocation, Services
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green
from objstore.wire.consistency.promise import (
    PROMISE,
    UnresolvedPromise,
    plain_headers,
    promise_headers,
    release_headers,
)
from objstore.wire.consistency.times import ReplicaTimes
from objstore.wire.fragments import FragmentVersions
from objstore.wire.request import DRIVE_FULL

PROMISE_TIMEOUT_S = 2.0
"""How long the proxy waits for promises, in running time."""
PROMISE_SPREAD_S = 3.0
"""The longest round whose promises are used, in real time. storage/promises.py allows for this much."""


class PromiseOutcome(Enum):
    GIVEN = "a quorum has promised"
    REFUSED = "the object has changed, or another write holds the promise"
    UNKNOWN = "a server does not support promises"
    NO_QUORUM = "no quorum has responded"


class PromiseRound:
    """Requests and releases promises for one object. `headers` are those of any request for the object."""

    def __init__(
        self, services: Services, place: RingLocation, headers: Sequence[tuple[str, str]], *, use_replication: bool
    ) -> None:
        self._services = services
        self._place = place
        self._headers = plain_headers(headers)
        self._use_replication = use_replication
        self.given: list[ReplicaLocation] = []
        self.heads: dict[int, ResponseHead] = {}
        """The responses to the last request for promises, by member."""
        self.unsettled = ZERO
        """The timestamp of the latest in-doubt write that the promising servers had promised earlier."""

    def acquire(
        self,
        stamp: Timestamp,
        seen: ReplicaTimes,
        *,
        has_body: bool = False,
        more_headers: Sequence[tuple[str, str]] = (),
    ) -> PromiseOutcome:
        """Requests promises for a write with this timestamp, provided that the object is still as `seen`.

        Promises that do not add up to a quorum are released. The quorum is a majority, unless the write stores a body
        (has_body) as fragments. It then needs its write quorum, because only servers that have promised accept it.
        """
        members = self._place.members
        slots = replica_slots_of(members)
        is_coded = self._place.policy_type == ERASURE_CODING
        needed = fragment_write_quorum(self._place.erasure) if is_coded and has_body else slots.majority
        pending = self._start(members, [*promise_headers(stamp, seen), *more_headers])
        deadline_s, latest_s = green.monotonic() + PROMISE_TIMEOUT_S, math.inf
        statuses: list[int] = []
        self.given, self.unsettled, in_sync = [], ZERO, InSyncReplicas(slots)
        heads = self.heads = {}
        while pending and HTTPStatus.METHOD_NOT_ALLOWED not in statuses:
            completed = wait_for_completed(pending, deadline_s, latest_s)
            if not completed:
                break
            for exchange in completed:
                pending.remove(exchange)
                status = self._status_of(exchange)
                statuses.append(status)
                if exchange.head is not None:
                    heads[exchange.node.index or 0] = exchange.head
                if exchange.head is not None and is_success(status):
                    self.given.append(exchange.node)
                    earlier = [
                        each.stamp for each in UnresolvedPromise.all_in(exchange.head.headers) if each.is_open(seen)
                    ]
                    self.unsettled = max([self.unsettled, *earlier])
                    in_sync.record(exchange.node, exchange.head.headers)
            if len(in_sync.slots) == needed:
                # Wait briefly for the rest: a server that promises a little later will store the write too.
                latest_s = min(latest_s, green.monotonic() + self._place.settings.post_quorum_timeout)
        for exchange in pending:
            self._services.faults.failed(exchange.node, PeerTimedOut(f"no response to {PROMISE}"))
            exchange.discard()
        # A stale replica may have forgotten an earlier promise, so it counts only if every member has promised.
        is_given = len(in_sync.slots) >= needed or len(self.given) == len(members)
        if is_coded and self._is_contested(stamp, seen, heads, in_sync.indexes):
            is_given, statuses = False, [*statuses, HTTPStatus.CONFLICT]
        if is_given and HTTPStatus.METHOD_NOT_ALLOWED not in statuses:
            return PromiseOutcome.GIVEN
        self.withdraw(stamp, self.given)
        if len(members) - sum(DRIVE_FULL in head.headers for head in heads.values()) < needed:
            lacks_space.set(True)
        if HTTPStatus.METHOD_NOT_ALLOWED in statuses:
            return PromiseOutcome.UNKNOWN
        return PromiseOutcome.REFUSED if HTTPStatus.CONFLICT in statuses else PromiseOutcome.NO_QUORUM

    def _is_contested(
        self, stamp: Timestamp, seen: ReplicaTimes, heads: dict[int, ResponseHead], promised: Set[int]
    ) -> bool:
        """Returns whether a prepared fragment stands in the way. A promise does not stop its commit.

        The writer's next thorough read rolls such a version forward, and its next timestamp is later. A server lists
        its versions after it has promised, so it may already list the fragment as committed.
        """
        quorum = FragmentQuorum(self._place.erasure, replica_slots_of(self._place.members))
        for member, head in heads.items():
            try:
                versions = FragmentVersions.of(head.status, head.headers)
            except ValueError:
                return True
            self.unsettled = max([self.unsettled, *(at for at in versions.prepared if at >= stamp)])
            if is_success(head.status):
                quorum.record(member, versions, promised)
        return quorum.has_revivable_write or quorum.newest.data > seen.data

    def withdraw(self, stamp: Timestamp, nodes: Sequence[ReplicaLocation]) -> None:
        """Releases the promises for a write that will not be sent. A server that misses this lets its promise
        expire."""
        pending = self._start(nodes, release_headers(stamp))
        deadline_s = green.monotonic() + self._place.settings.post_quorum_timeout
        while pending and (completed := wait_for_completed(pending, deadline_s)):
            for exchange in completed:
                pending.remove(exchange)
                self._status_of(exchange)
        for exchange in pending:
            exchange.discard()

    def _start(self, nodes: Sequence[ReplicaLocation], own: Sequence[tuple[str, str]]) -> list[BackendExchange]:
        request = BackendRequest(PROMISE, self._place.path, [*self._headers, *own])
        caller = self._services.caller
        return [caller.start(node, request, use_replication=self._use_replication) for node in nodes]

    def _status_of(self, exchange: BackendExchange) -> int:
        """Returns the status of the response, or 503 if there was none."""
        if exchange.head is None:
            assert exchange.failure is not None
            self._services.faults.failed(exchange.node, exchange.failure)
            return HTTPStatus.SERVICE_UNAVAILABLE
        status = exchange.head.status
        if status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            self._services.faults.refused(exchange.node, status, exchange.head.headers)
        exchange.let_go(self._place.settings.post_quorum_timeout)
        return status
