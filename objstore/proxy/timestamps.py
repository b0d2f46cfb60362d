"""When a write happened: the order of everything hangs on it, and clocks do not.

A write is dated by the clock of the proxy that takes it. Where something later is stored already, that clock is behind
or the other one was ahead: the write came after it, for a client that saw the other one acknowledged, and gets a later
date than that. Only what was surely written at the same time may stand before it.

Where consistency is strong, what a majority has had may have been read. Such a write is not simply dated again: it
would come back after what has replaced it meanwhile (Changes in object_change.py).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from random import randrange

from objstore.core.headers import LATER
from objstore.core.timestamp import ZERO, Timestamp
from objstore.http.request import Request
from objstore.http.status import HTTPStatus
from objstore.proxy.quorum import is_done
from objstore.proxy.write import Write, WriteReply
from objstore.runtime.clock import Clock
from objstore.wire.object_read import CHANGED
from objstore.wire.times import timestamp_in

ATTEMPTS = 5
"""How often a write is dated. Others may write the same name all the time; the last one stands where it stands."""
SPREAD_TICKS = 10_000
"""By how much a write is dated after something later at most, where the clock is behind: 0.1 s."""


def timestamp_of(request: Request, clock: Clock) -> Timestamp:
    """The timestamp of a write: now, or what an internal client dictates in X-Timestamp (the gatekeeper takes it from
    a client's request). Raises BadRequest."""
    return clock.now() if request.header("x-timestamp") is None else request.timestamp()


def dated(
    request: Request, clock: Clock, stamp: Timestamp, write: Callable[[Timestamp], Write]
) -> tuple[Timestamp, Write]:
    """write() with this timestamp, and again with later ones as long as it meets something later; (the last, what came
    of it)."""
    written = write(stamp)
    for _ in range(ATTEMPTS - 1):
        raised = later(request, stamp, written.replies, clock.now())
        if raised is None:
            break
        was_taken = written.quorum.is_strong and is_done_by_quorum(written, request.method)
        if was_taken and not is_done_by_quorum(write(stamp), request.method):
            break  # A majority had it, and has something later now: it was one of several at once.
        stamp = raised
        written = write(stamp)
    return stamp, written


def later(request: Request, stamp: Timestamp, replies: Sequence[WriteReply], now: Timestamp) -> Timestamp | None:
    """The timestamp with which to write again what met something later; None when it may stay as it is.

    A write that a majority took, and that only met what was written within its own time, is one of several at once. One
    that met its own date is not: two proxies have chosen that, and replicas would keep different bodies for good."""
    newest = max(map(_met, replies), default=ZERO)
    if newest < stamp or request.header("x-timestamp") is not None:
        return None
    # A handoff has met nothing because it has nothing.
    of_primaries = [_met(reply) for reply in replies if reply.is_primary]
    is_taken = 2 * sum(not each.is_set() for each in of_primaries) > len(of_primaries)
    if is_taken and stamp < newest <= now:
        return None
    return after(newest, now)


def is_done_by_quorum(written: Write, method: str) -> bool:
    """Whether enough primaries with a vote have done a write, with nothing later there."""
    return len(done_by(written, method)) >= written.quorum.quorum


def done_by(written: Write, method: str) -> list[WriteReply]:
    """The answers of primaries with a vote that have done a write, with nothing later there."""
    done = [reply for reply in written.votes if reply.is_primary and is_done(method, reply.status)]
    return [reply for reply in done if not _met(reply).is_set()]


def after(newest: Timestamp, now: Timestamp) -> Timestamp:
    """A later date than this one, and not that of others who met the same: of two bodies with one date each replica
    keeps the one that came first, and nobody would ever find that they differ."""
    return now if newest < now else Timestamp(newest.ticks + randrange(1, SPREAD_TICKS))


def _met(reply: WriteReply) -> Timestamp:
    """What is there that is as new as the write, or newer; ZERO for nothing."""
    if reply.status == HTTPStatus.CONFLICT:
        return max(timestamp_in(reply.headers, LATER), timestamp_in(reply.headers, CHANGED))
    return timestamp_in(reply.headers, LATER)
