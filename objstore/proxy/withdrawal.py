"""Withdrawal: whether a write that has met something later may be dated again (wire/promise.py).

It may not where a majority has had it: a reader may have found it, and would find it again after what has replaced it.
Answers to the write do not settle that, because a read brings what one primary has to others. So the primaries are told
to pass it on no more, and say where it has got to. By the answers of three:

    refused  refused  refused     nobody is asked, unless a handoff has it, whose replicator may bring it
    stored   stored   refused     a majority has it, and so it may be with one that is silent: nobody is asked
    stored   refused  refused     two of them have to say that it went no further
    stored   refused  not asked   the first two: one was not brought it, and the other has not given it to the third

Whom a server names as a primary, and this proxy's ring does not, counts as one that is silent. It may have been sent
the write as a handoff.

Of a moving replica (seats.py), both members have to respond for their seat, and the seat may have the write if either
of them may.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence, Set

from objstore.core.timestamp import Timestamp
from objstore.http.status import HTTPStatus, is_success
from objstore.peers.exchange import BackendRequest
from objstore.proxy.quorum import majority
from objstore.proxy.services import Place, Services
from objstore.wire.promise import PROMISE, Passage, plain_headers, withdrawal_of_write
from objstore.wire.times import PRIMARIES, devices_in


def reach(primaries: Set[int], holders: Set[int], answers: Mapping[int, Passage]) -> Set[int]:
    """Who may have a write, or get it yet; ids of devices. holders: who has stored it for its proxy, or may have.
    answers: to its withdrawal."""
    silent = primaries - answers.keys()
    brought = {device for device, passage in answers.items() if passage.was_brought}
    if brought or holders & silent:
        return holders | brought | silent  # Nobody has said where else it went from there.
    return holders | {device for passage in answers.values() for device in passage.given & silent}


def is_withdrawn(
    services: Services,
    place: Place,
    headers: Sequence[tuple[str, str]],
    stamp: Timestamp,
    holders: Set[int],
    handoffs: Set[int],
    *,
    use_replication: bool,
) -> bool:
    """Whether no majority has had the write, or will. headers: of any request about the object.

    holders: see reach. handoffs: those that have stored it, or may have."""
    primaries, needed = {node.id for node in place.members}, majority(len(place.primaries))
    move = place.ring.moves.get(place.partition)

    def seat_count(devices: Set[int]) -> int:
        return len(devices) - (move is not None and move.source in devices and move.destination in devices)

    if seat_count(holders) >= needed:
        return False
    asked = [*plain_headers(headers), *withdrawal_of_write(stamp, sorted(primaries))]
    calls = services.primary_calls(place, BackendRequest(PROMISE, place.path, asked), use_replication)
    answers: dict[int, Passage] = {}
    answered: set[int] = set()
    try:
        calls.ask_all(calls.request)
        while calls.active:
            for node, head in calls.wait_for_heads():
                # Who does not know the question brings nothing to others for a read, either.
                if is_success(head.status) or head.status == HTTPStatus.METHOD_NOT_ALLOWED:
                    answers[node.id] = Passage.of(head.headers)
                    answered.add(node.index or 0)
                    primaries.update(devices_in(head.headers.get(PRIMARIES)))
            reached = reach(primaries, holders | (handoffs & primaries), answers)
            if calls.seats.is_majority(answered) and seat_count(reached) < needed:
                return True
        return False
    finally:
        calls.close()
