"""Reads an object and obtains the promises for a conditional write in one round (wire/consistency/promised_read.py).

This covers the usual case, in which all members of the partition respond and have the same state. The round then has
the effect of a quorum read that returns this state, followed by a request for promises that names it. In every other
case the promises are released, and the caller takes these two steps with another timestamp.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from objstore.backend.consistency.in_sync_replicas import InSyncReplicas, is_ring_outdated
from objstore.backend.consistency.joint_quorum import replica_slots_of
from objstore.backend.peers.exchange import BackendExchange, BackendRequest, wait_for_completed
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.promise import UnresolvedPromise
from objstore.core.wire.consistency.promised_read import READS, conditions_of, is_unchanged, state_in
from objstore.core.wire.consistency.times import TIMES
from objstore.core.wire.entries import is_whole_key
from objstore.core.wire.object_read import CHANGED, WRITTEN
from objstore.http.client.write_channels import RecordCall, wait_for_quorum
from objstore.http.protocol.head import ResponseHead
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import CONDITION
from objstore.http.wsgi.hooks import BeforeCommit, OverwriteCondition, PassedCondition
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.proxy.server.consistency.promises import PROMISE_SPREAD_S, PROMISE_TIMEOUT_S, PromiseResults, PromiseRound
from objstore.proxy.server.policy_types.interface import ObjectReadResult
from objstore.proxy.server.services import RingLocation, Services
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green

_Calls = Mapping[ReplicaLocation, RecordCall]
_REFUSALS = frozenset({HTTPStatus.CONFLICT, HTTPStatus.PRECONDITION_FAILED})


class PromisedRead(NamedTuple):
    """The result of the round. The caller must pass `results` to PromiseRound.accept(), or release the promises.

    found: The state, as ObjectReader.head() would return it. The object does not expire.
    started_s: The monotonic time at which the promises were requested.
    """

    found: ObjectReadResult
    stamp: Timestamp
    started_s: float
    results: PromiseResults

    @property
    def given(self) -> list[ReplicaLocation]:
        """The members that have promised."""
        return [node for node, head in self.results.items() if is_success(head.status)]

    @property
    def is_settled(self) -> bool:
        """Whether no write is in doubt, so that a condition that fails for this state needs no second read."""
        return not any(UnresolvedPromise.all_in(head.headers) for head in self.results.values())


def can_promise_at_once(request: Request) -> bool:
    """Returns whether the conditions of a write can be evaluated after the promise.

    A filter's callback reads the object itself, and could then find a later state than the one that was promised.
    """
    check = request.environ.get(CONDITION)
    return check is None or isinstance(check, PassedCondition | OverwriteCondition)


def filter_refusal(request: Request, stored: Mapping[str, str] | None) -> Response | None:
    """Evaluates the condition of a filter, if any. `stored` has the object's headers, or is None if there is none."""
    check: BeforeCommit | None = request.environ.get(CONDITION)
    if check is None or (isinstance(check, PassedCondition) and is_unchanged(check.timestamps, stored)):
        return None
    return None if stored is None and isinstance(check, OverwriteCondition) else check()


def read_and_promise(
    services: Services, place: RingLocation, promises: PromiseRound, request: Request, stamp: Timestamp
) -> PromisedRead | None:
    """Runs the round if promises.reaches_all(). If it returns None, no write may have this timestamp."""
    headers, started_s = {READS: "yes", **conditions_of(request.header)}, green.monotonic()
    if isinstance(check := request.environ.get(CONDITION), PassedCondition):
        headers |= check.timestamps
    elif isinstance(check, OverwriteCondition):
        headers["if-none-match"] = "*"  # The callback must precede the promise for an existing object.
    calls = {node: call for node in place.members if (call := promises.submit(node, stamp, headers)) is not None}
    # As in a quorum read, a handoff may have an object of which no primary has a record. Only members decide for a key.
    needs_handoffs = not is_whole_key(place.path)
    may_be_new = request.method == "PUT" and "if-match" not in headers and CHANGED not in headers
    handoffs = _query_handoffs(services, place, promises) if needs_handoffs and may_be_new else None
    _wait(services, place, calls)
    # The promises expire in real time, and must have been given close together.
    state = _agreed_state(place, calls) if green.monotonic() <= started_s + PROMISE_SPREAD_S else None
    if needs_handoffs and state is not None and CHANGED not in state:
        handoffs = _query_handoffs(services, place, promises) if handoffs is None else handoffs
        state = state if _lack_object(services, place, handoffs) else None
    for exchange in handoffs or ():
        exchange.discard()
    if state is None:
        promises.withdraw(stamp, [node for node, call in calls.items() if call.status not in _REFUSALS])
        return None
    found = (
        ObjectReadResult(HTTPStatus.OK, state, b"")
        if WRITTEN in state
        else ObjectReadResult(HTTPStatus.NOT_FOUND, state)
    )
    return PromisedRead(found, stamp, started_s, {node: _head_of(call) for node, call in calls.items()})


def _wait(services: Services, place: RingLocation, calls: _Calls) -> None:
    """Waits for all results, but only briefly for those of a minority."""
    majority = replica_slots_of(place.members).majority
    wait_for_quorum(list(calls.values()), majority, PROMISE_TIMEOUT_S, place.settings.post_quorum_timeout)
    for node, call in calls.items():
        if call.status is None:
            services.faults.silent(node)


def _agreed_state(place: RingLocation, calls: _Calls) -> dict[str, str] | None:
    """Returns the state that all members have reported, if they include an in-sync majority."""
    members, statuses = place.members, {HTTPStatus.NO_CONTENT, *_REFUSALS}
    states = [state_in(call.headers) for call in calls.values() if call.status in statuses]
    if len(states) < len(members) or any(state != states[0] for state in states):
        return None
    slots = replica_slots_of(members)
    in_sync = InSyncReplicas(slots)
    for node, call in calls.items():
        if is_ring_outdated(len(place.primaries), call.headers):
            return None
        in_sync.record(node, call.headers)
    return states[0] if len(in_sync.slots) >= slots.majority else None


def _query_handoffs(services: Services, place: RingLocation, promises: PromiseRound) -> list[BackendExchange]:
    request, nodes = (
        BackendRequest(TIMES, place.path, promises.headers),
        place.order.lending(place.ring, place.partition),
    )
    return [services.caller.start(node, request, use_replication=promises.use_replication) for node in nodes.nodes]


def _lack_object(services: Services, place: RingLocation, handoffs: Sequence[BackendExchange]) -> bool:
    """Returns whether each handoff has promptly responded with 404, or has failed."""
    pending, deadline_s = list(handoffs), green.monotonic() + place.settings.post_quorum_timeout
    while pending and (completed := wait_for_completed(pending, deadline_s)):
        pending = [exchange for exchange in pending if exchange not in completed]
    for exchange in pending:
        services.faults.silent(exchange.node)
    for exchange in handoffs:
        if exchange.failure is not None:
            services.faults.failed(exchange.node, exchange.failure)
    statuses = [exchange.head.status for exchange in handoffs if exchange.head is not None]
    return not pending and all(status == HTTPStatus.NOT_FOUND for status in statuses)


def _head_of(call: RecordCall) -> ResponseHead:
    return ResponseHead(call.status or 0, "", call.headers, 0, False, True)
