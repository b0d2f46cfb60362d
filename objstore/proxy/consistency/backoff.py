"""Randomized exponential backoff for writers that compete for the promises of one object.

Writers whose rounds overlap can split the promises, so that none of them gets a quorum. Their pauses must therefore be
long compared with a round. Pauses of a fixed length would end in a livelock as soon as the servers are slow.
"""

from __future__ import annotations

import random

_ROUND_S_MIN = 0.02
_DOUBLINGS_MAX = 4
PAUSE_S_MAX = 8.0
"""Leaves time for several attempts within the timeout of a conditional write."""


def backoff_s(retry_count: int, round_s: float) -> float:
    """Returns the pause after a round of promises that took round_s. retry_count is the number of earlier pauses."""
    window_s = max(round_s, _ROUND_S_MIN) * (1 << min(retry_count, _DOUBLINGS_MAX))
    return random.uniform(0, min(window_s, PAUSE_S_MAX))
