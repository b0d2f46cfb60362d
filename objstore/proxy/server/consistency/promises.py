"""The promise phase of a conditional write: a quorum of primaries promises, or none (core/wire/consistency/promise.py).

The requests travel as records to the servers that have an open write channel.
"""

import math
from collections.abc import Mapping, Sequence, Set
from enum import Enum
from urllib.parse import unquote

from objstore.backend.consistency.fragment_quorum import FragmentQuorum
from objstore.backend.consistency.in_sync_replicas import InSyncReplicas
from objstore.backend.consistency.joint_quorum import replica_slots_of
from objstore.backend.consistency.quorum import fragment_write_quorum
from objstore.backend.peers.exchange import BackendExchange, BackendRequest, wait_for_completed
from objstore.core.policy import ERASURE_CODING
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.wire.consistency.promise import (
    PROMISE,
    UnresolvedPromise,
    plain_headers,
    promise_headers,
    release_headers,
)
from objstore.core.wire.consistency.times import ReplicaTimes
from objstore.core.wire.fragments import FragmentVersions
from objstore.core.wire.request import DRIVE_FULL
from objstore.core.wire.write_records import promise_fields
from objstore.http.client.errors import PeerTimedOut
from objstore.http.client.write_channels import RecordCall, WriteChannel
from objstore.http.protocol.head import ResponseHead
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.free_space import lacks_space
from objstore.proxy.server.services import RingLocation, Services
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green

PROMISE_TIMEOUT_S = 2.0
"""How long the proxy waits for promises, in running time."""
PROMISE_SPREAD_S = 3.0
"""The longest round whose promises are used, in real time. storage/promises.py allows for this much."""

PromiseResults = Mapping[ReplicaLocation, ResponseHead]


class PromiseOutcome(Enum):
    GIVEN = "a quorum has promised"
    REFUSED = "the object has changed, or another write holds the promise"
    NO_QUORUM = "no quorum has responded"


class PromiseRound:
    """Requests and releases promises for one object. `headers` are those of any request for the object."""

    def __init__(
        self, services: Services, place: RingLocation, headers: Sequence[tuple[str, str]], *, use_replication: bool
    ) -> None:
        self._services = services
        self._place = place
        self.headers = plain_headers(headers)
        self.use_replication = use_replication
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
        needed, results, started_s = self._needed(has_body), dict[ReplicaLocation, ResponseHead](), green.monotonic()
        pending = self._start(self._place.members, stamp, [*promise_headers(stamp, seen), *more_headers])
        deadline_s, latest_s = green.monotonic() + PROMISE_TIMEOUT_S, math.inf
        in_sync = InSyncReplicas(replica_slots_of(self._place.members))
        while pending and (completed := wait_for_completed(pending, deadline_s, latest_s)):
            for exchange in completed:
                pending.remove(exchange)
                if (head := self._head_of(exchange)) is not None:
                    results[exchange.node] = head
                    if is_success(head.status):
                        in_sync.record(exchange.node, head.headers)
            if len(in_sync.slots) >= needed:
                # Wait briefly for the rest: a server that promises a little later will store the write too.
                latest_s = min(latest_s, green.monotonic() + self._place.settings.post_quorum_timeout)
        for exchange in pending:
            self._services.faults.failed(exchange.node, PeerTimedOut(f"no response to {PROMISE}"))
            exchange.discard()
        outcome = self.accept(stamp, seen, results, has_body=has_body)
        if outcome is PromiseOutcome.GIVEN and green.monotonic() > started_s + PROMISE_SPREAD_S:
            self.withdraw(stamp, self.given)
            return PromiseOutcome.REFUSED
        return outcome

    def accept(
        self, stamp: Timestamp, seen: ReplicaTimes, results: PromiseResults, *, has_body: bool
    ) -> PromiseOutcome:
        """Works like acquire(), for responses that have arrived."""
        members, needed = self._place.members, self._needed(has_body)
        heads = self.heads = {node.index or 0: head for node, head in results.items()}
        statuses = [head.status for head in heads.values()]
        self.given = [node for node, head in results.items() if is_success(head.status)]
        self.unsettled, in_sync = ZERO, InSyncReplicas(replica_slots_of(members))
        for node in self.given:
            earlier = [each.stamp for each in UnresolvedPromise.all_in(results[node].headers) if each.is_open(seen)]
            self.unsettled = max([self.unsettled, *earlier])
            in_sync.record(node, results[node].headers)
        # A stale replica may have forgotten an earlier promise, so it counts only if every member has promised.
        is_given = len(in_sync.slots) >= needed or len(self.given) == len(members)
        is_coded = self._place.policy_type == ERASURE_CODING
        if is_coded and self._is_contested(stamp, seen, heads, in_sync.indexes):
            is_given, statuses = False, [*statuses, HTTPStatus.CONFLICT]
        if is_given:
            return PromiseOutcome.GIVEN
        self.withdraw(stamp, self.given)
        if len(members) - sum(DRIVE_FULL in head.headers for head in heads.values()) < needed:
            lacks_space.set(True)
        return PromiseOutcome.REFUSED if HTTPStatus.CONFLICT in statuses else PromiseOutcome.NO_QUORUM

    def _needed(self, has_body: bool) -> int:
        if has_body and self._place.policy_type == ERASURE_CODING:
            return fragment_write_quorum(self._place.erasure)
        return replica_slots_of(self._place.members).majority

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
        pending = self._start(nodes, stamp, release_headers(stamp))
        deadline_s = green.monotonic() + self._place.settings.post_quorum_timeout
        while pending and (completed := wait_for_completed(pending, deadline_s)):
            for exchange in completed:
                pending.remove(exchange)
                self._head_of(exchange)
        for exchange in pending:
            exchange.discard()

    def reaches_all(self) -> bool:
        """Returns whether every member would get a record now, and is expected to respond."""
        is_limited, is_silent = self._services.errors.is_limited, self._services.faults.is_silent
        return all([self._channel(node) and not (is_limited(node) or is_silent(node)) for node in self._place.members])

    def submit(self, node: ReplicaLocation, stamp: Timestamp, headers: Mapping[str, str]) -> RecordCall | None:
        """Submits the record of a PROMISE. Returns None if the request must use HTTP."""
        if (channel := self._channel(node)) is None:
            return None
        assert self._place.policy is not None
        fields = promise_fields(unquote(self._place.path, "latin-1"), stamp.internal, headers)
        return channel.submit(f"{node.name}/{self._place.policy.index}", fields)

    def _channel(self, node: ReplicaLocation) -> WriteChannel | None:
        address = node.replication_address if self.use_replication else node.address
        return self._services.caller.pool.write_channel(address, self._place.settings.conn_timeout)

    def _start(
        self, nodes: Sequence[ReplicaLocation], stamp: Timestamp, own: Sequence[tuple[str, str]]
    ) -> list[BackendExchange]:
        """Sends a record to each server that takes one, and the HTTP request to the others."""
        request, caller = BackendRequest(PROMISE, self._place.path, [*self.headers, *own]), self._services.caller
        headers = {name.lower(): value for name, value in own if name != "X-Timestamp"}
        exchanges = []
        for node, call in [(node, self.submit(node, stamp, headers)) for node in nodes]:
            if call is None:
                exchanges.append(caller.start(node, request, use_replication=self.use_replication))
            else:
                exchanges.append(caller.adopt(node, call, slot=0, use_replication=self.use_replication))
                exchanges[-1].send(request)
        return exchanges

    def _head_of(self, exchange: BackendExchange) -> ResponseHead | None:
        """Returns the head of the response, if there was one, and records a failure."""
        head = exchange.head
        if head is None:
            assert exchange.failure is not None
            self._services.faults.failed(exchange.node, exchange.failure)
            return None
        if head.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            self._services.faults.refused(exchange.node, head.status, head.headers)
        exchange.let_go(self._place.settings.post_quorum_timeout)
        return head
