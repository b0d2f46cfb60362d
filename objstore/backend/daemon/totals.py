"""A daemon's cumulative counters, which continue from the values that earlier processes left in daemons.recon.

Each write adds the counts since the previous write to the file's current values. The totals therefore never decrease,
even while an old process and its successor run side by side.
"""

import threading
from collections import Counter

from objstore.backend.daemon.pass_ import Counts

JOBS = "jobs"


class Totals:
    """The counts that have not been written yet. The hub calls add(), and the thread that writes the file calls
    onto()."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._new: Counter[str] = Counter()

    def add(self, counts: Counts) -> None:
        """Adds the counters of a finished job."""
        with self._lock:
            self._new[JOBS] += 1
            self._new.update(counts)

    def onto(self, entry: object) -> dict[str, int]:
        """Returns the new totals for the daemon's entry, which may be missing or malformed, and resets the pending
        counts."""
        with self._lock:
            new, self._new = self._new, Counter()
        known = entry.get("totals") if isinstance(entry, dict) else None
        if isinstance(known, dict):
            new.update({name: count for name, count in known.items() if type(count) is int})
        return dict(new)
