"""Makes a process date its writes by the other machines while its own clock differs. See doc/operations/clocks.md.

The servers are queried at a start, after a step of the clock, and after midnight UTC, so an idle cluster stays idle.
The queries are repeated until enough of them respond and agree with the local clock.
"""

import logging
from collections.abc import Callable
from dataclasses import dataclass, field

from objstore.backend.peers.clocks import TOLERANCE_S
from objstore.core.usage import day_of
from objstore.runtime import confirmed_time, green
from objstore.runtime.confirmed_time import TimeAnchor
from objstore.runtime.host.clock_sync import synchronized_time_s

_POLL_S, _SLOW_POLL_S = 2.0, 10.0
_QUICK_POLLS = 150
"""The machines of a cluster that starts as a whole are usually up by then."""
_log = logging.getLogger("objstore.clock")


@dataclass(slots=True)
class PeerTime:
    """lead_s: Returns the wall clock's lead over the cluster's time, or None if too few machines respond.
    compared: Is set once the first comparison has ended.
    """

    lead_s: Callable[[], float | None]
    compared: green.Future = field(default_factory=green.Future)
    _agreed: TimeAnchor | None = None

    def check(self) -> bool:
        """Compares the clocks if that is due. Returns whether they are known to agree."""
        wall, agreed = TimeAnchor.of_wall_clock(), self._agreed
        if agreed is not None and _is_near(agreed, wall) and day_of(agreed.time_s) == day_of(wall.time_s):
            return True
        kernel_s, followed = synchronized_time_s(), confirmed_time.of_peers
        is_synchronized = kernel_s is not None and abs(kernel_s - wall.time_s) <= TOLERANCE_S
        lead_s = 0.0 if is_synchronized else self.lead_s()
        self._agreed = None
        if lead_s is None or not _is_near(wall, TimeAnchor.of_wall_clock()):
            return False
        if not lead_s:
            self._agreed, confirmed_time.of_peers = wall, None
            return True
        theirs = TimeAnchor(wall.time_s - lead_s, wall.boot_s)
        if followed is None or not _is_near(followed, theirs):
            _log.error("the clock is %+.0f s from those of the other machines; writes get their time", lead_s)
            confirmed_time.of_peers = theirs
        return False

    def run_forever(self) -> None:
        open_count = 0 if self.check() else 1
        self.compared.set()
        while True:
            green.sleep(_POLL_S if open_count < _QUICK_POLLS else _SLOW_POLL_S)
            open_count = 0 if self.check() else open_count + 1


def _is_near(one: TimeAnchor, other: TimeAnchor) -> bool:
    """Returns whether two anchors give the same time."""
    return abs(one.time_s - one.boot_s - other.time_s + other.boot_s) <= TOLERANCE_S
