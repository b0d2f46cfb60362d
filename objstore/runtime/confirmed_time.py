"""The time that a jump of the wall clock does not affect. See doc/decisions/0090-confirmed-time.md.

A server or daemon follows an anchor (admin/node/time_keeper.py), and counts the time since then by the boot clock.
Whatever deletes data or ends a lock because of the time passes that time through confirmed_s(). In a process without an
anchor, such as a command, the functions here believe the wall clock.
"""

import time
from typing import NamedTuple

STEP_MAX_S = 60.0
"""The largest step of the wall clock that needs no confirmation while a node runs."""
GAP_MAX_S = 14 * 86_400.0
"""The same across a restart, which the boot clock cannot measure."""


class TimeAnchor(NamedTuple):
    """A confirmed Unix time, and the reading of the boot clock at that moment.

    lead_s: By how much the wall clock was ahead of that time, or 0 if they agreed. It is negative if it was behind.
    """

    time_s: float
    boot_s: float
    lead_s: float = 0.0

    @classmethod
    def of_wall_clock(cls) -> TimeAnchor:
        return cls(time.time(), time.clock_gettime(time.CLOCK_BOOTTIME))

    def now_s(self) -> float:
        return self.time_s + time.clock_gettime(time.CLOCK_BOOTTIME) - self.boot_s

    def advanced(self, wall: TimeAnchor) -> TimeAnchor:
        """Returns the anchor for the moment of a later reading of the same boot clock."""
        time_s = self.time_s + wall.boot_s - self.boot_s
        lead_s = wall.time_s - time_s
        return wall if abs(lead_s) <= STEP_MAX_S else TimeAnchor(time_s, wall.boot_s, lead_s)

    def restarted(self, wall: TimeAnchor) -> TimeAnchor:
        """Returns the anchor for a start after an unknown pause. A restart does not confirm an earlier jump."""
        gap_s = wall.time_s - self.time_s
        is_still_ahead = self.lead_s > 0 and gap_s >= max(self.lead_s - STEP_MAX_S, STEP_MAX_S)
        is_plausible = -STEP_MAX_S <= gap_s <= GAP_MAX_S and not is_still_ahead
        return wall if is_plausible else TimeAnchor(self.time_s, wall.boot_s, gap_s)

    def confirmed(self) -> TimeAnchor:
        return TimeAnchor(self.time_s + self.lead_s, self.boot_s)


_anchor: TimeAnchor | None = None
earliest_s = 0.0
"""A wall clock that shows less has been set back. It is a variable, because every request compares it."""
of_peers: TimeAnchor | None = None
"""The time of the other machines, while the wall clock differs from it (admin/node/peer_time.py)."""


def follow(anchor: TimeAnchor | None) -> None:
    """Sets this process's anchor. Repeat it every few seconds, to keep earliest_s current."""
    global _anchor, earliest_s
    _anchor = anchor
    now = present()
    earliest_s = 0.0 if now is None else now.time_s - STEP_MAX_S


def present() -> TimeAnchor | None:
    """Returns the confirmed time and the wall clock's lead, or None in a process without an anchor."""
    return None if _anchor is None else _anchor.advanced(TimeAnchor.of_wall_clock())


def is_suspended() -> bool:
    """Returns whether the wall clock has jumped, and nothing has confirmed its new time."""
    now = present()
    return now is not None and now.lead_s != 0


def deadline_refusal(what: str) -> str:
    """Returns why a deadline cannot be counted from now, or "". While the wall clock is ahead, neither time is safe.

    By a wrong clock, a lock would last too long. By the anchor of a machine that really was paused, it would end early.
    """
    if (now := present()) is None or now.lead_s <= 0:
        return ""
    return (
        f"The server's clock has jumped ahead, so {what} would end at a wrong time. "
        "Its operator must correct the clock, or run objstore confirm-time."
    )


def confirmed_s(time_s: float) -> float:
    """Returns a Unix time from the local clock or a peer's, or the confirmed time if that has not got so far."""
    now = present()
    if now is None:
        return time_s
    return min(time_s, now.time_s if now.lead_s else now.time_s + STEP_MAX_S)
