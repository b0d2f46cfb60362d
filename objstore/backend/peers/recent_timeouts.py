"""Tracks servers that timed out recently, so that a daemon with a thousand requests does not wait for each.

Unlike unresponsive.py, this sends no probes. A server that responds to OPTIONS at once may still be slow with whole
databases, and the daemon's next pass will retry it anyway.
"""

from collections.abc import Callable

SKIP_S = 10.0

Address = tuple[str, int]


class RecentTimeouts:
    """An implementation of node_client.Unresponsive."""

    def __init__(self, monotonic: Callable[[], float]) -> None:
        self._monotonic = monotonic
        self._until: dict[Address, float] = {}

    def is_unresponsive(self, address: Address) -> bool:
        return self._until.get(address, 0.0) > self._monotonic()

    def note_timeout(self, address: Address) -> None:
        self._until[address] = self._monotonic() + SKIP_S
