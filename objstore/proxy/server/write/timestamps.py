"""The timestamps of writes. They order all writes, so they must not depend on accurate clocks.

A write gets its timestamp from the clock of the proxy that accepts it. If a later timestamp is already stored, one of
the two clocks is wrong. For a client that saw the stored write acknowledged, the new write came after it, so the proxy
retries with a later timestamp. A write may be ordered before a stored one only if the two were certainly concurrent.

write_after() is the one loop that does so, for small writes, uploads, containers and accounts. Its caller resolves
each conflict by the table in backend/consistency/conflicts.py.
"""

from collections.abc import Callable, Sequence
from functools import partial
from random import randrange
from typing import NamedTuple

from objstore.backend.consistency.conflicts import (
    ATTEMPTS,
    ConflictOutcome,
    WriteAttempts,
)
from objstore.backend.consistency.quorum import majority
from objstore.backend.consistency.write_quorum import is_done
from objstore.core.http.headers import LATER
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.object_read import CHANGED
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.proxy.server.write.replicated_write import ReplicatedWrite, WriteReply
from objstore.runtime.clock import Clock

JITTER_TICKS = 10_000
"""The most by which a retry's timestamp exceeds the stored one when the clock is behind: 0.1 s."""


class Sent(NamedTuple):
    """A write that has its final timestamp. The responses of the replicas decide its status."""

    stamp: Timestamp
    write: ReplicatedWrite


class Overwritten(NamedTuple):
    """A write that has taken effect without a quorum: reads and listings include it, or a concurrent later write.

    The status of `write` does not apply. `reply` is the response of a replica that has applied it, if there is one.
    """

    stamp: Timestamp
    write: ReplicatedWrite
    reply: WriteReply | None


WriteOutcome = Sent | Overwritten | Response
"""The result of a write. A Response is a refusal, or 503 if the write is in doubt."""


class WriteConflict(NamedTuple):
    """An attempt that has met a later timestamp. `attempt` counts from 1, and retry_at follows all that it met."""

    attempt: int
    stamp: Timestamp
    write: ReplicatedWrite
    retry_at: Timestamp


def write_after[Outcome](
    stamp: Timestamp,
    clock: Clock,
    send: Callable[[Timestamp], ReplicatedWrite],
    resolve: Callable[[WriteConflict], Outcome | None],
    replies_of: Callable[[ReplicatedWrite], Sequence[WriteReply]],
) -> Sent | Outcome:
    """Sends a write with this timestamp, and with later ones while it conflicts.

    resolve: Returns the outcome of a conflict, or None for another attempt. It must bound the number of attempts.
    replies_of: Returns the responses that show whether an attempt can stand.
    """
    attempt = 1
    while True:
        write = send(stamp)
        retry_at = timestamp_after_conflict(stamp, replies_of(write), clock.now(), write.quorum.quorum)
        if retry_at is None:
            return Sent(stamp, write)
        if (outcome := resolve(WriteConflict(attempt, stamp, write, retry_at))) is not None:
            return outcome
        attempt, stamp = attempt + 1, max(retry_at, clock.now())


def timestamp_of(request: Request, clock: Clock) -> Timestamp:
    """Returns the timestamp of a write: the current time, or the X-Timestamp of an internal client.

    The gatekeeper removes that header from the requests of other clients. Raises BadRequest.
    """
    return clock.now() if request.header("x-timestamp") is None else request.timestamp()


def timestamp_after(clock: Clock, *stored: Timestamp) -> Timestamp:
    """Returns the current time, or a timestamp shortly after the stored ones if the clock is behind them."""
    return jittered_timestamp_after(max(stored, default=ZERO), clock.now())


def timestamp_after_upload(began: Timestamp, clock: Clock, expires_s: int | None = None) -> Timestamp:
    """Returns the timestamp for a body that has just arrived. Servers would refuse one after the object's expiry."""
    now = clock.now()
    return began if expires_s is not None and now.seconds >= expires_s else max(began, now)


def write_with_retries(
    request: Request, clock: Clock, stamp: Timestamp, write: Callable[[Timestamp], ReplicatedWrite]
) -> Sent:
    """Runs write_after() for a write that needs no abort. The X-Timestamp of an internal client is never replaced."""

    attempts, is_fixed = WriteAttempts(ATTEMPTS), request.header("x-timestamp") is not None

    def was_concurrent(conflict: WriteConflict) -> bool:
        """If a majority had the write and now has a later one, the two were concurrent."""
        if is_fixed or not (conflict.write.quorum.is_strong and is_done_by_quorum(conflict.write, request.method)):
            return False
        return not is_done_by_quorum(write(conflict.stamp), request.method)

    def resolve(conflict: WriteConflict) -> Sent | None:
        """Unless the write is retried, the responses of the replicas decide its status."""
        outcome = attempts.decide(is_superseded=partial(was_concurrent, conflict), has_fixed_time=is_fixed)
        return None if outcome is ConflictOutcome.RETRIED else Sent(conflict.stamp, conflict.write)

    return write_after(stamp, clock, write, resolve, lambda written: written.replies)


def timestamp_after_conflict(
    stamp: Timestamp, replies: Sequence[WriteReply], now: Timestamp, quorum: int = 0
) -> Timestamp | None:
    """Returns the timestamp for retrying a write that met a later one, or None if the write can stand.

    A write can stand if a majority accepted it and it met only writes made while it was in flight. It cannot if it met
    its own timestamp: two proxies have then chosen the same one, and replicas would keep different bodies forever.

    quorum: The number of replicas that must have accepted it, if a majority of those that responded is not enough.
    """
    newest = max(map(_conflict_of, replies), default=ZERO)
    if newest < stamp:
        return None
    # Handoffs are left out: they report no conflict because they have no data.
    of_primaries = [_conflict_of(reply) for reply in replies if reply.is_primary]
    is_taken = sum(not each.is_set() for each in of_primaries) >= max(quorum, majority(len(of_primaries)))
    if is_taken and stamp < newest <= now:
        return None
    return jittered_timestamp_after(newest, now)


def is_done_by_quorum(written: ReplicatedWrite, method: str) -> bool:
    """Returns whether a quorum of in-sync primaries has applied the write without a conflict."""
    return len(applied_responses(written, method)) >= written.quorum.quorum


def applied_responses(written: ReplicatedWrite, method: str) -> list[WriteReply]:
    """Returns the responses of the in-sync primaries that have applied the write without a conflict."""
    done = [reply for reply in written.counted_replies if reply.is_primary and is_done(method, reply.status)]
    return [reply for reply in done if not _conflict_of(reply).is_set()]


def meets_every_majority(written: ReplicatedWrite, replies: Sequence[WriteReply]) -> bool:
    """Returns whether every acknowledged write is on one of the in-sync primaries that sent these responses."""
    slot_count = written.replicas.count
    return sum(reply.is_primary for reply in replies) > slot_count - majority(slot_count)


def has_tie(written: ReplicatedWrite, stamp: Timestamp) -> bool:
    """Returns whether a replica has another write with the same timestamp."""
    return any(_conflict_of(reply) == stamp for reply in written.replies)


def jittered_timestamp_after(newest: Timestamp, now: Timestamp) -> Timestamp:
    """Returns a timestamp after `newest`, with jitter so that writes with the same conflict choose different ones.

    Of two bodies with one timestamp, each replica would keep the first to arrive, and the difference would never be
    detected.
    """
    return now if newest < now else Timestamp(newest.ticks + randrange(1, JITTER_TICKS))


def _conflict_of(reply: WriteReply) -> Timestamp:
    """Returns the stored timestamp that is at least as new as the write, or ZERO if there is none."""
    if reply.status == HTTPStatus.CONFLICT:
        return max(timestamp_in(reply.headers, LATER), timestamp_in(reply.headers, CHANGED))
    return timestamp_in(reply.headers, LATER)
