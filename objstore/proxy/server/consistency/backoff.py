"""Randomized exponential backoff for writers that compete for the promises of one object.

Writers whose rounds overlap can split the promises, so that none of them gets a quorum. Their pauses must therefore be
long compared with a round. Pauses of a fixed length would end in a livelock as soon as the servers are slow.
"""

import random

from objstore.backend.consistency.conflicts import WriteAttempts
from objstore.runtime import green

_ROUND_S_MIN = 0.02
_DOUBLINGS_MAX = 4
PAUSE_S_MAX = 8.0
"""Leaves time for several attempts within the timeout of a conditional write."""


def backoff_s(retry_count: int, round_s: float) -> float:
    """Returns the pause after a round of promises that took round_s. retry_count is the number of earlier pauses."""
    window_s = max(round_s, _ROUND_S_MIN) * (1 << min(retry_count, _DOUBLINGS_MAX))
    return random.uniform(0, min(window_s, PAUSE_S_MAX))


def pause_before_retry(attempts: WriteAttempts, started_s: float) -> None:
    """Pauses after every second attempt. The next one may have an outdated timestamp, so its successor follows at once.

    started_s: The monotonic time at which the last attempt began.
    """
    pair_count, is_odd = divmod(attempts.count, 2)
    if not is_odd:
        pause_s = backoff_s(pair_count - 1, green.monotonic() - started_s)
        green.sleep(max(0.0, min(pause_s, attempts.remaining_s)))
