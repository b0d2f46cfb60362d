"""Aborts a write that conflicts with a newer timestamp, so that it can be retried with a new one.

A write that has reached a majority cannot be aborted: a reader may have seen it, and would see it again after the write
that replaced it. The responses to the write do not settle the matter, because read repair copies a write from one
primary to others. The proxy therefore tells the primaries to stop propagating the write and to report where it has gone
(core/wire/consistency/promise.py). With three primaries:

    rejected  rejected  rejected    No request is needed, unless a handoff has the write and may replicate it.
    stored    stored    rejected    A majority has the write, so it cannot be aborted. The same holds if the second
                                    primary has not responded.
    stored    rejected  rejected    Two primaries must confirm that the write went no further.
    stored    rejected  not sent    The first two must confirm: one has not received the write by repair, and the
                                    other has not pushed it to the third.

A replicator leaves no note of what it has pushed, so only the receiver knows of it. A primary that could complete a
majority must therefore respond too, unless its server refuses connections or its drive is unusable. If it is merely
silent, other proxies may reach it.

A drive that a server lists as a primary, but this proxy's ring does not, counts as a primary that has not responded. It
may have received the write as a handoff.

For a moving replica (backend/consistency/joint_quorum.py), both members must respond for their slot, and the slot may
have the write if either of them may.
"""

from collections.abc import Mapping, Sequence, Set

from objstore.backend.consistency.quorum import fragment_read_quorum, majority
from objstore.backend.peers.exchange import BackendRequest
from objstore.core.policy import ERASURE_CODING
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.promise import PROMISE, WritePropagation, abort_headers, plain_headers
from objstore.core.wire.consistency.times import PRIMARIES, devices_in
from objstore.http.status import is_success
from objstore.proxy.server.services import RingLocation, Services


def possible_replicas(primaries: Set[int], holders: Set[int], answers: Mapping[int, WritePropagation]) -> Set[int]:
    """Returns the IDs of the drives that may have a write or may still receive it.

    holders: The drives that have stored the write for its proxy, or may have.
    answers: The responses to the abort, by drive.
    """
    unresponsive = primaries - answers.keys()
    repaired = {device for device, propagation in answers.items() if propagation.was_brought}
    if repaired or holders & unresponsive:
        return (
            holders | repaired | unresponsive
        )  # The write may have spread from there to any drive that has not responded.
    return holders | {device for propagation in answers.values() for device in propagation.given & unresponsive}


def abort_write(
    services: Services,
    place: RingLocation,
    headers: Sequence[tuple[str, str]],
    stamp: Timestamp,
    holders: Set[int],
    handoffs: Set[int],
    *,
    use_replication: bool,
    quorum: int = 0,
) -> bool:
    """Aborts a write, and returns whether it is certain that no majority has had it or will have it.

    headers: The headers of any request for the object.
    holders: The primaries that have stored the write for its proxy, or may have.
    handoffs: The handoffs that have stored it, or may have.
    quorum: The number of slots without which no read returns the write, if it stores fragments.
    """
    primaries, needed = {node.id for node in place.members}, quorum or _visible_from(place)
    move = place.ring.moves.get(place.partition)

    def seat_count(devices: Set[int]) -> int:
        return len(devices) - (move is not None and move.source in devices and move.destination in devices)

    if seat_count(holders) >= needed:
        return False
    request_headers = [*plain_headers(headers), *abort_headers(stamp, sorted(primaries))]
    calls = services.primary_calls(place, BackendRequest(PROMISE, place.path, request_headers), use_replication)
    responses: dict[int, WritePropagation] = {}
    responded: set[int] = set()
    try:
        calls.send_all(calls.request)
        while calls.active:
            for node, head in calls.wait_for_heads():
                if is_success(head.status):
                    responses[node.id] = WritePropagation.of(head.headers)
                    responded.add(node.index or 0)
                    primaries.update(devices_in(head.headers.get(PRIMARIES)))
            reached = possible_replicas(primaries, holders | (handoffs & primaries), responses)
            if calls.seats.is_majority(responded) and seat_count(reached) < needed:
                unknown = primaries - responses.keys() - {*calls.out_of_service} if holders or handoffs else set()
                if seat_count(reached | unknown) < needed:
                    return True
                if all(services.faults.is_silent(each.node) for each in calls.active):
                    break
        return False
    finally:
        calls.close()


def _visible_from(place: RingLocation) -> int:
    """Returns the fewest slots from which a read returns a write that is the same on every drive.

    That is a majority, except that a read of the last resort settles for half of the slots of a scheme with k = m.
    """
    needed = majority(len(place.primaries))
    return min(needed, fragment_read_quorum(place.erasure)) if place.policy_type == ERASURE_CODING else needed
