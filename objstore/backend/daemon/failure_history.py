"""Tells the failures that a daemon's next pass overcomes from those that need an operator. This module does no I/O.

A job fails now and then, for example while a peer loads new rings, and the next pass repeats it. A failure is lasting
only if it recurs, or if a peer has refused a request, which no repetition cures.
"""

import enum
from dataclasses import dataclass
from typing import NamedTuple

from objstore.runtime.clock import Clock

FORGET_AFTER_S = 3600.0
"""A job that backs off may skip passes. Its failures still belong together if they are at most this far apart."""
_JOBS_MAX = 1000


class _Threshold(NamedTuple):
    pass_count: int
    span_s: float


_RECURRING = _Threshold(2, 20.0)
"""Passes follow each other within seconds during a change of the rings, so two of them alone prove little."""


class PassFailure(enum.Enum):
    """The failures that belong to no single job, each with the threshold at which it is lasting."""

    REFUSED = _Threshold(1, 0.0)
    ABORTED = _RECURRING
    """The discovery of jobs has failed, or all jobs have."""
    INCOMPLETE = _Threshold(10, 600.0)
    """Any job has failed. This finds work that gets another key in each pass."""


class LastingFailures(NamedTuple):
    """first_s and last_s are the Unix times of the earliest and the latest of these failures."""

    first_s: float
    last_s: float
    is_refused: bool


@dataclass(slots=True)
class _Series:
    first_s: float
    last_s: float
    last_pass: int
    pass_count: int = 1


class FailureHistory:
    """The recent failures of one daemon. Its times are monotonic."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._pass = 0
        self._series: dict[str | PassFailure, _Series] = {}
        self._lasting: set[str | PassFailure] = set()

    @property
    def has_lasting(self) -> bool:
        return bool(self._lasting)

    def note(self, key: str | PassFailure, *, has_failed: bool) -> None:
        """Records the result of a job, or of the whole pass."""
        if not has_failed:
            self._series.pop(key, None)
            self._lasting.discard(key)
            return
        now_s = self._clock.monotonic()
        if (series := self._series.get(key)) is None:
            if isinstance(key, str) and len(self._series) >= _JOBS_MAX:
                return  # If so many jobs keep failing, the recorded ones show it.
            series = self._series[key] = _Series(now_s, now_s, self._pass)
        series.pass_count += series.last_pass != self._pass
        series.last_s, series.last_pass = now_s, self._pass
        threshold = key.value if isinstance(key, PassFailure) else _RECURRING
        if series.pass_count >= threshold.pass_count and now_s - series.first_s >= threshold.span_s:
            self._lasting.add(key)

    def end_pass(self) -> None:
        """A job that this pass has not run no longer counts, but is remembered for a while."""
        failed = {key: each for key, each in self._series.items() if each.last_pass == self._pass}
        since_s = self._clock.monotonic() - FORGET_AFTER_S
        recent = {key: each for key, each in self._series.items() if each.last_s > since_s}
        self._series = failed | recent if len(recent) < _JOBS_MAX // 2 else failed
        self._lasting &= failed.keys()
        self._pass += 1

    def lasting(self) -> LastingFailures | None:
        """Returns the lasting failures of the last pass and of the running one, if there are any."""
        if not (found := [self._series[key] for key in self._lasting]):
            return None
        epoch_s = self._clock.now().seconds - self._clock.monotonic()
        first_s, last_s = min(each.first_s for each in found), max(each.last_s for each in found)
        return LastingFailures(epoch_s + first_s, epoch_s + last_s, PassFailure.REFUSED in self._lasting)
