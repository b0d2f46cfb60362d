"""The outcomes of a conflict between writes, which all retry loops of the proxy and the object layer share. Pure.

After each attempt, the first row that applies decides:

    finding          outcome      because
    stands           STANDS       A quorum has accepted the attempt, or no other write has opposed it.
    is_superseded    SUPERSEDED   Readers see a concurrent later write, so this one counts as stored and overwritten.
    may_be_read      IN_DOUBT     It cannot be withdrawn. A retry could make it reappear after a later write.
    has_fixed_time   REFUSED      Its caller has chosen the timestamp.
    no attempt left  GIVEN_UP     Nothing has been changed, so the client can repeat its request.
    otherwise        RETRIED      It gets a timestamp after all that it has met.

Each kind of write supplies its findings. They may send requests, so none is evaluated once an earlier row applies.

    kind of write                       limit                  loop
    without an order among proxies      ATTEMPTS               proxy/server/write/timestamps.py
    in the order of real time           CONTENTION_TIMEOUT_S   proxy/server/handlers/object_change.py
    under promises, also during a move  ATTEMPTS               proxy/server/consistency/conditional_write.py
    a new entry of a key                CONTENTION_TIMEOUT_S   the same, with proxy/server/handlers/entry_additions.py
    a mark on an upload's record        CONTENTION_TIMEOUT_S   proxy/object_layer/upload_marks.py
    a DELETE with legacy versioning     CONTENTION_TIMEOUT_S   proxy/object_layer/legacy.py

A write that is computed from a read, such as a promotion or a pin, has only the last two rows. If it loses, it has had
no effect, and its caller reads again.
"""

import math
from collections.abc import Callable
from enum import Enum, auto

ATTEMPTS = 5
"""How many timestamps a write tries, unless it has a time limit instead. Other clients may write continuously."""
CONTENTION_TIMEOUT_S = 20.0
"""How long a write waits for competing writes. This exceeds the life of a failed proxy's promises."""
REREADS = 10
"""How often a write is computed again while other requests change what it has read."""

Finding = Callable[[], bool]


class ConflictOutcome(Enum):
    STANDS = auto()
    SUPERSEDED = auto()
    IN_DOUBT = auto()
    REFUSED = auto()
    GIVEN_UP = auto()
    RETRIED = auto()


def _never() -> bool:
    return False


class WriteAttempts:
    """The attempts of one write. There are at most `most`, and none follows one that ends after `timeout_s`.

    count: The attempts that have been decided.
    """

    __slots__ = ("_most", "_monotonic", "_give_up_s", "count")

    def __init__(
        self, most: float = math.inf, timeout_s: float = math.inf, monotonic: Callable[[], float] = lambda: 0.0
    ) -> None:
        self._most, self._monotonic, self._give_up_s = most, monotonic, monotonic() + timeout_s
        self.count = 0

    @property
    def remaining_s(self) -> float:
        return self._give_up_s - self._monotonic()

    def decide(
        self,
        *,
        stands: Finding = _never,
        is_superseded: Finding = _never,
        may_be_read: Finding = _never,
        has_fixed_time: bool = False,
    ) -> ConflictOutcome:
        """Applies the table of this module to the latest attempt."""
        self.count += 1
        if stands():
            return ConflictOutcome.STANDS
        if is_superseded():
            return ConflictOutcome.SUPERSEDED
        if may_be_read():
            return ConflictOutcome.IN_DOUBT
        if has_fixed_time:
            return ConflictOutcome.REFUSED
        return ConflictOutcome.GIVEN_UP if self.count >= self._most or self.remaining_s < 0 else ConflictOutcome.RETRIED
