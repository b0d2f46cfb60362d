"""The counts of a pass that is running, from which the runner (runner.py) makes its reports."""

from collections import Counter

from objstore.backend.daemon.pass_ import FAILURES, Counts, PassReport
from objstore.runtime.clock import Clock

PROGRESS_INTERVAL_S = 10.0


class PassTally:
    """The counts of the current pass."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._started_s = clock.now().seconds
        self._started = self._reported_s = clock.monotonic()
        self._counts: Counter[str] = Counter()
        self._failed_jobs = 0
        self.job_count = 0

    def add(self, counts: Counts) -> None:
        self.job_count += 1
        self._counts.update(counts)
        self._failed_jobs += bool(counts.get(FAILURES)) and not any(
            count for name, count in counts.items() if name != FAILURES
        )

    def failed(self) -> None:
        self._counts[FAILURES] += 1

    @property
    def has_failed_wholly(self) -> bool:
        """Whether there were jobs and all of them reported only failures."""
        return 0 < self.job_count == self._failed_jobs

    def is_progress_due(self) -> bool:
        now = self._clock.monotonic()
        if now - self._reported_s < PROGRESS_INTERVAL_S:
            return False
        self._reported_s = now
        return True

    def report(self, is_whole: bool) -> PassReport:
        return PassReport(
            self._started_s,
            self._clock.monotonic() - self._started,
            self.job_count,
            dict(self._counts),
            is_whole and not self._counts[FAILURES],
            not is_whole,
        )
