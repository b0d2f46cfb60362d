"""The state machine of a write: the states of each slot, and the progress of the whole. Pure.

             ┌────────── FAILED ──────────┬──────────────────┐
             ▼                            │                  │
    start ▶ VACANT ── REACHED ─────────▶ ASKED ─ REACHED ─▶ SHARED
                                          │                  │
              ┌──────────────┬────────────┴──┬───────────────┘
              ▼              ▼               ▼
            STORED        DECLINED         READY ── BODY ─▶ PINNED ─▶ STORED, DECLINED or LOST

A VACANT slot gets the next handoff at once. An ASKED slot gets one as well if its server is unresponsive; two servers
then have the request, and the first to respond fills the slot. READY and PINNED occur only in writes whose body follows
the head later (upload.py). replicated_write.py drives the machine.
"""

from collections.abc import Iterable
from enum import Enum, auto

from objstore.backend.consistency.write_quorum import WriteQuorum
from objstore.http.status import HTTPStatus


class SlotState(Enum):
    """The state of one slot."""

    __hash__ = object.__hash__  # Members are singletons, and Enum's own hash is slow.

    VACANT = "no server has the request, except perhaps an unresponsive one"
    ASKED = "a server has the request"
    SHARED = "that server is unresponsive, and a handoff has the request as well"
    READY = "a server has sent 100 Continue"
    PINNED = "a server has some or all of the body, and cannot be replaced"
    STORED = "a server has applied the write"
    DECLINED = "a server has rejected the write"
    LOST = "no server has the whole body"


class SlotEvent(Enum):
    """An event of a server that is meant to fill a slot."""

    __hash__ = object.__hash__

    REACHED = auto()
    CONTINUED = auto()
    BODY = auto()
    """The body is being sent, to all replicas at once."""
    STORED = auto()
    DECLINED = auto()
    FAILED = auto()
    """The connection failed, or the server returned 5xx."""
    GIVEN_UP = auto()
    """The proxy has stopped waiting for the server, which may still apply the write."""


_RESPONDED = {SlotEvent.STORED: SlotState.STORED, SlotEvent.DECLINED: SlotState.DECLINED}
_WITHOUT_BODY = {**_RESPONDED, SlotEvent.CONTINUED: SlotState.READY, SlotEvent.BODY: SlotState.LOST}
TABLE: dict[SlotState, dict[SlotEvent, SlotState]] = {
    SlotState.VACANT: {**_WITHOUT_BODY, SlotEvent.REACHED: SlotState.ASKED},
    SlotState.ASKED: {**_WITHOUT_BODY, SlotEvent.REACHED: SlotState.SHARED, SlotEvent.FAILED: SlotState.VACANT},
    SlotState.SHARED: {**_WITHOUT_BODY, SlotEvent.FAILED: SlotState.VACANT},
    SlotState.READY: {SlotEvent.BODY: SlotState.PINNED},
    SlotState.PINNED: {**_RESPONDED, SlotEvent.FAILED: SlotState.LOST, SlotEvent.GIVEN_UP: SlotState.LOST},
    SlotState.STORED: {},
    SlotState.DECLINED: {
        SlotEvent.STORED: SlotState.STORED,
        SlotEvent.CONTINUED: SlotState.READY,
        SlotEvent.REACHED: SlotState.ASKED,
    },
    SlotState.LOST: {},
}
"""Any other event leaves the state unchanged: it comes from one of two servers, and the other one fills the slot."""
SERVED = (SlotState.READY, SlotState.STORED)
"""The states in which the slot needs no other server."""
WITH_NODE = tuple(state for state in SlotState if state not in (SlotState.VACANT, SlotState.LOST))
"""The states in which a server has applied the write or may still do so, and then sends the rows of its request."""


class WriteProgress(Enum):
    """The progress of a write until every server has responded or timed out."""

    OPEN = "there is no quorum yet: unresponsive servers get a handoff and the full timeout"
    DONE = "a quorum has the write: the others get a short wait, and then so do their handoffs"
    REFUSED = "a quorum has rejected the write for good: the others get a short wait"


DECIDED = (WriteProgress.DONE, WriteProgress.REFUSED)
USES_HANDOFFS = (WriteProgress.OPEN, WriteProgress.DONE)
"""The stages in which unresponsive servers get a handoff."""
REFUSALS = frozenset({HTTPStatus.CONFLICT, HTTPStatus.PRECONDITION_FAILED})


def progress_of(quorum: WriteQuorum, awaited: Iterable[int]) -> WriteProgress:
    """Returns the progress of a write. `awaited` are the slots whose responses are outstanding and would count."""
    if quorum.has_success or quorum.counts_as_success:
        return WriteProgress.DONE
    awaited = list(awaited)
    if quorum.verdict() is None or quorum.can_succeed(awaited) or (awaited and quorum.needs_all):
        return WriteProgress.OPEN
    return WriteProgress.REFUSED
