"""Suspends a daemon while its cluster is idle, so that the drives can sleep. See doc/decisions/0086-idle-drives.md.

A daemon makes a last pass when the cluster has become idle, and rests until
there is activity (activity.py), until a time that it names, or until the next midnight UTC. All periodic work thus runs
in one stretch each day. A job that finds work counts as activity, so repairs keep all daemons of the cluster running.
"""

import math
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from objstore.backend.daemon.activity import NodeActivity
from objstore.backend.daemon.audit_record import DAY_S
from objstore.backend.daemon.pace import DueTime
from objstore.backend.daemon.pass_ import Counts, Pass, PassJob, PassReport
from objstore.runtime.clock import Clock

HURRIED_INTERVAL_MAX_S = 300.0
"""The last pass of a daemon with a longer interval waits for its turn."""
_STILL_AWAKE_S = 30.0
_CLOCK_CHECK_S = 60.0
"""A resting daemon looks at the wall clock this often, because the monotonic one stops while a machine sleeps."""


class PassRest:
    """The rest of one runner."""

    def __init__(self, the_pass: Pass[Any], activity: NodeActivity, interval_s: float, clock: Clock) -> None:
        self.activity = activity
        self._pass = the_pass
        self._interval_s = interval_s
        self._clock = clock
        self._stretch_s = next_midnight_s(clock.now().seconds)
        self._ahead_until_s = -math.inf
        """The Unix time up to which due jobs run although the cluster is idle."""

    def note(self, counts: Counts) -> None:
        if self._pass.rest_rule.is_work(counts):
            self.activity.note_work()

    def await_next_pass(
        self, report: PassReport, pause_s: float, pause: Callable[[float], bool], announce: Callable[[float], None]
    ) -> None:
        """Waits after a complete pass.

        pause_s: The pause of a cluster that is in use.
        pause: Sleeps for at most so many seconds, and returns False if the daemon is stopping or a pass is due.
        announce: Receives the Unix time until which the daemon rests.
        """
        ended_s = self._clock.monotonic()
        while True:
            now_s, idle_s = self._clock.monotonic(), self.activity.idle_from_s
            if now_s >= idle_s and (self._pass.rest_rule.is_periodic or ended_s - report.elapsed_s >= idle_s):
                if self._rest(report, ended_s + pause_s - now_s, pause, announce):
                    return
                continue
            is_hurried = self._interval_s <= HURRIED_INTERVAL_MAX_S or now_s < idle_s
            until_s = min(ended_s + pause_s, idle_s if is_hurried else math.inf)
            if now_s >= until_s or not pause(until_s - now_s):
                return

    def await_turn[J: PassJob](self, job: J, pause: Callable[[float], bool]) -> J:
        """Holds back a job with a due time while the cluster is idle, and returns the job to run.

        Each stretch runs the jobs that would become due before the next one. They are overdue, so no limit that yields
        to a due time keeps the drives awake.
        """
        while job.due is not None and self.activity.is_idle:
            now = DueTime.now(self._clock)
            if job.due.wall_s < self._ahead_until_s:
                return replace(job, due=now.plus(-DAY_S))
            is_urgent = not job.due.plus(job.due.slack_s).wait_s(self._clock)
            if is_urgent or not self._stretch_s - DAY_S <= now.wall_s < self._stretch_s:
                self._stretch_s = next_midnight_s(now.wall_s)
                self._ahead_until_s = max(self._stretch_s, job.due.wall_s + 1 if is_urgent else 0.0)
                self._wake()
            elif not pause(1.0):
                break
            elif not self.activity.is_idle:
                self.activity.wake()
        return job

    def _rest(
        self, report: PassReport, pause_s: float, pause: Callable[[float], bool], announce: Callable[[float], None]
    ) -> bool:
        """Returns False if activity has ended the rest."""
        now = DueTime.now(self._clock)
        due_s = self._pass.next_due_s(report)
        left_s = min(next_midnight_s(report.started_s) - now.wall_s, DAY_S, max(due_s - now.wall_s, pause_s))
        end = now.plus(max(left_s, pause_s if self._interval_s > DAY_S else 0.0))
        announce(end.wall_s)
        while self.activity.is_idle:
            if not (wait_s := end.wait_s(self._clock)):
                self._wake()
                return True
            if not pause(min(wait_s, _CLOCK_CHECK_S)):
                return True
        self.activity.wake()  # The drives may still be spinning up, and a pass would time out.
        return False

    def _wake(self) -> None:
        if self._clock.monotonic() > self.activity.idle_from_s + _STILL_AWAKE_S:
            self.activity.wake()


def next_midnight_s(now_s: float) -> float:
    return (now_s // DAY_S + 1) * DAY_S
