"""The runner, which executes a Pass once or repeatedly. It does all looping, pacing, back-off and reporting.

A native thread discovers jobs in batches, so that walking a drive does not block the event loop. `concurrency` green
threads run them. Between two passes the runner sleeps for the rest of the interval, with a jitter of 10 %. The first
interval is shortened at random, so that daemons which have started together do not run at the same time ever after. A
pass that failed entirely is retried with exponential back-off, up to BACK_OFF_MAX_S. While the cluster is idle, a
pass with a RestRule is suspended (rest.py).

A step of a ring change needs several passes of the daemons that move data, with fixed waits between them
(doc/decisions/0027-joint-quorums.md). A new ring therefore starts their next pass, and shortens their pauses for a
while. So does each change in the number of stale partitions, because only a pass can find that a drive is in sync.

A drive that is out of service (runtime/disk/drive_health.py) does not hold up the others. A job that waits for that
drive is left running and counts as a failure. If job discovery waits for it, the pass is aborted and restarted without
the drive.

After every pass, the runner writes the pass's own report to the recon file of the daemon's server type. It also writes
an entry under the daemon's name to daemons.recon, which `objstore status` reads:

    {"state": "waiting", "started": 1795238410.2, "elapsed": 0.5, "jobs": 12, "failures": 0, "is_complete": true,
     "counts": {"success": 12}, "passes": 7, "failed_passes": 0, "interval": 30.0, "pid": 4711,
     "totals": {"jobs": 84, "success": 84}}

`state` is "running" during the first pass and during any pass that takes longer than BRIEF_S, and "waiting" otherwise.
While it is "running", `done` counts the jobs so far and the other values describe the previous pass. `totals` covers
all passes, including those of earlier processes. If several processes share the pass, each has its own entry, named
"NAME #0" and so on. A daemon that is suspended adds `resting_until`. `lasting` has the LastingFailures
(failure_history.py), if there are any.
"""

import logging
import math
import os
import random
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cache, partial
from pathlib import Path
from typing import Any

from objstore.backend.consistency.sync_state import STALE_PARTITIONS
from objstore.backend.daemon import recon
from objstore.backend.daemon.activity import NodeActivity
from objstore.backend.daemon.backlog import Backlog
from objstore.backend.daemon.discovery import lazily, next_batch
from objstore.backend.daemon.failure_history import FailureHistory, PassFailure
from objstore.backend.daemon.metric_names import job_metrics
from objstore.backend.daemon.pace import DueTime, Pacer
from objstore.backend.daemon.pass_ import EVERYTHING, FAILURES, Counts, Pass, PassJob, PassReport, PassScope
from objstore.backend.daemon.rest import HURRIED_INTERVAL_MAX_S, PassRest
from objstore.backend.daemon.settings import Rate, kind_of
from objstore.backend.daemon.tally import PassTally
from objstore.backend.daemon.totals import Totals
from objstore.backend.daemon.worker_share import WorkerShare, cleared_entries, merged_report
from objstore.core.errors import DeviceUnavailable, PowerMismatch
from objstore.runtime import green
from objstore.runtime.clock import Clock
from objstore.runtime.concurrency.stalls import unless_stalled
from objstore.runtime.disk.drive_health import DRIVES, DriveBreaker
from objstore.runtime.disk.errors import disk_errors
from objstore.runtime.telemetry.statsd import Statsd

BACKLOG = 512
BACK_OFF_MAX_S = 600.0
FIRST_PASS_MAX_S = 10.0
"""The first pass starts after a random delay of at most this time, or of the interval if that is shorter."""
_FIRST_JITTER, _JITTER = (0.1, 1.1), (0.9, 1.1)
HURRY_S = 75.0
"""The time for which pauses are short. After a new ring, it covers the grace period and both rounds of backfill."""
_HURRIED_INTERVAL_S, _HURRIED_SHARE = 5.0, 0.25
"""The interval during that time, and the largest share of the time that the additional passes may take."""
BRIEF_S = 1.0
PAUSE_MIN_S = 0.05
REPORT_RETRY_S = 5.0
"""The time after which a failed write to a recon file is retried, for example if the file was locked or the disk
full."""
CPU_SAVED_S = 900.0
"""The time for which unused CPU allowance is saved. A small node's pass thus runs at full speed, and a large node's is
spread out."""
_THREADS_MAX = 4096
STOP_GRACE_S = 0.8
"""The time that running jobs get to finish when the daemon stops. They are then killed (rule 1 in pass_.py)."""

_EntriesOf = Callable[[Mapping[str, Any]], Mapping[str, object]]
_log = logging.getLogger("objstore.daemon")


@dataclass(frozen=True, slots=True)
class Schedule:
    """The timing and rate limits of a daemon.

    recon_directory: The directory for reports, or None to write none.
    cpu_percent: The percentage of a core that the passes of run_forever() may use. 0 means no limit.
    is_cpu_limit_strict: Whether that limit also delays the jobs that are due.
    moves_data: Whether ring changes wait for this daemon.
    """

    interval_s: float
    concurrency: int = 1
    rate: Rate = Rate()
    recon_directory: Path | None = None
    cpu_percent: float = 0.0
    is_cpu_limit_strict: bool = True
    moves_data: bool = False


class Runner[J: PassJob]:
    """The runner of one Pass in one process.

    uniform: The source of jitter, called as uniform(low, high).
    statsd: The receiver of each job's metrics.
    share: This process's drives, if several processes share the pass. None means all drives.
    cpu_s: Returns the CPU time that this process has used.
    drives_root: The directory that holds the node's drives, or None if their health is not monitored.
    refusal_count: Returns how often peers have refused the pass's clients. A rise counts as a failure of the pass.
    """

    def __init__(
        self,
        the_pass: Pass[J],
        schedule: Schedule,
        clock: Clock,
        *,
        uniform: Callable[[float, float], float] = random.uniform,
        statsd: Statsd | None = None,
        share: WorkerShare | None = None,
        cpu_s: Callable[[], float] = time.process_time,
        drives_root: str | None = None,
        refusal_count: Callable[[], int] = lambda: 0,
    ) -> None:
        self._pass = the_pass
        self._schedule = schedule
        self._clock = clock
        self._uniform = uniform
        self._statsd = statsd
        self._share = share
        self._cpu_s = cpu_s
        self._drives_root = drives_root
        self._refusal_count = refusal_count
        self._refusals_seen = 0
        self._outages = 0
        self._has_lost_drive = False
        self._cpu_pace = Pacer(0.0)
        self._workers: list[green.Task] = []
        self._busy = 0
        self._is_stopping = False
        self._wake: green.Future | None = None
        self._pass_count = 0
        self.failed_in_a_row = 0
        self._failed_count = 0
        self._failures = FailureHistory(clock)
        self._last: PassReport | None = None
        self._is_last_everything = False
        self._totals = Totals()
        self._entry: Mapping[str, object] = {}
        self._unreported: dict[str, _EntriesOf] = {}
        self._rest: PassRest | None = None
        self._hurry_until_s = -math.inf
        self._stale_count = 0
        self._is_pass_due = False

    @property
    def name(self) -> str:
        return self._pass.name

    def run_forever(self, scope: PassScope = EVERYTHING, activity: NodeActivity | None = None) -> None:
        """Runs passes until stop() is called. Without `activity`, the daemon never rests."""
        if activity is not None:
            self._rest = PassRest(self._pass, activity, self._schedule.interval_s, self._clock)
            activity.subscribe(self._end_pause)
        if activity is not None and self._may_hurry:
            activity.subscribe_to_rings(self._note_new_ring)
        self._cpu_pace = Pacer(self._schedule.cpu_percent / 100, CPU_SAVED_S)
        self._pause(self._uniform(0.0, min(self._schedule.interval_s, FIRST_PASS_MAX_S)))
        jitter = self._uniform(*_FIRST_JITTER)
        while not self._is_stopping:
            started, self._is_pass_due = self._clock.monotonic(), False
            report = self.run_once(scope)
            if self._has_lost_drive:
                continue
            elapsed_s = self._clock.monotonic() - started
            seconds = pause_s(self._schedule.interval_s, elapsed_s, self.failed_in_a_row, jitter)
            self._note_stale(report.counts.get(STALE_PARTITIONS, 0))
            if started < self._hurry_until_s and not self.failed_in_a_row:
                seconds = min(seconds, max(_HURRIED_INTERVAL_S, elapsed_s / _HURRIED_SHARE) - elapsed_s)
            if self._rest is not None and report.is_complete:
                announce = partial(self._report_progress, "waiting", None)
                self._rest.await_next_pass(report, seconds, self._pause_until_activity, announce)
            else:
                self._note_for_rest({FAILURES: 1})
                self._pause(seconds)
                if self._rest is not None and self._is_idle and not self._is_stopping:
                    self._rest.activity.wake()  # An audit would otherwise leave its next attempt to the daily stretch.
            jitter = self._uniform(*_JITTER)

    def run_once(self, scope: PassScope = EVERYTHING) -> PassReport:
        """Runs one pass over the scope and returns its report. Errors of the pass and its jobs are logged, not
        raised."""
        tally = PassTally(self._clock)
        self._outages, self._has_lost_drive = sum(drive.outages for drive in self._drives()), False
        announcing = green.spawn(self._announce, tally)
        try:
            scope = self._narrowed(scope)
            is_discovered = self._run_jobs(scope, tally)
        finally:
            announcing.kill()
        # Work that continues between two passes, such as the copier's, counts for the next one.
        count = self._refusal_count()
        self._failures.note(PassFailure.REFUSED, has_failed=count > self._refusals_seen)
        if count > self._refusals_seen:
            _log.error("daemon=%s refusals=%d: peers have refused requests", self.name, count - self._refusals_seen)
            self._refusals_seen = count
            tally.failed()
        report = tally.report(is_discovered and not self._is_stopping)
        self._ended(
            report, scope, has_failed_wholly=(not is_discovered or tally.has_failed_wholly) and not self._lacks_drive
        )
        return report

    def stop(self) -> None:
        """Starts no further jobs, waits up to STOP_GRACE_S for the running ones, and then kills them."""
        self._is_stopping = True
        self._end_pause()
        deadline = self._clock.monotonic() + STOP_GRACE_S
        while self._busy and self._clock.monotonic() < deadline:
            green.sleep(0.01)
        for task in self._workers:
            task.kill()

    # One pass

    def _announce(self, tally: PassTally) -> None:
        """Reports that a pass is running, unless it ends quickly.

        On an idle node most passes end at once, and a second report would cost as much as the pass itself.
        """
        green.sleep(0.0 if self._last is None else BRIEF_S)
        self._report_progress("running", tally)

    def _narrowed(self, scope: PassScope) -> PassScope:
        """Returns this process's share of the scope, which is empty if the drives cannot be listed."""
        if self._share is None:
            return scope
        try:
            return self._search(partial(self._share.of, scope))
        except (OSError, DeviceUnavailable) as error:
            _log.error("daemon=%s error=%s: cannot list the drives", self.name, error)
            return replace(scope, devices=frozenset())

    def _run_jobs(self, scope: PassScope, tally: PassTally) -> bool:
        """Runs all jobs, unless the runner is stopping. Returns whether job discovery was complete."""
        pace = Pacer(self._schedule.rate.per_second)
        is_discovered = self._run_discovered(lambda: self._pass.jobs(scope), pace, tally)
        while is_discovered:
            before = tally.job_count
            is_discovered = self._run_discovered(self._pass.further_jobs, pace, tally)
            if tally.job_count == before:
                break
        return is_discovered

    def _run_discovered(self, jobs: Callable[[], Iterator[J]], pace: Pacer, tally: PassTally) -> bool:
        backlog: Backlog[J] = Backlog(BACKLOG)
        self._workers = []

        def submit(job: J) -> None:
            if len(self._workers) < self._schedule.concurrency:  # Most passes of an idle node need no worker.
                self._workers.append(green.spawn(self._work, backlog, pace, tally))
            backlog.put(job)

        try:
            is_discovered = self._discover(lazily(jobs), submit, tally)
            backlog.close()
            for task in self._workers:
                _join(task)
        finally:
            for task in self._workers:
                task.kill()
        return is_discovered

    def _discover(self, found: Iterator[J], submit: Callable[[J], None], tally: PassTally) -> bool:
        try:
            while not self._is_stopping:
                batch, end = self._search(partial(next_batch, found, self._clock.monotonic))
                for job in batch:
                    submit(job)
                if isinstance(end, StopIteration):
                    return True
                if end is not None:
                    raise end
                if tally.is_progress_due():
                    self._report_progress("running", tally)
        except DeviceUnavailable as error:
            _log.warning("daemon=%s problem=%r: pass aborted", self.name, str(error))
            tally.failed()
        except Exception:  # The job boundary: the pass counts as incomplete and is retried.
            _log.exception("daemon=%s: pass aborted during job discovery", self.name)
            tally.failed()
        return False

    def _search[T](self, step: Callable[[], T]) -> T:
        """Runs one step of job discovery in a native thread.

        Raises DeviceUnavailable if the step stalls and a drive has gone out of service during this pass.
        """
        return self._unless_stalled(partial(_threads().run, step), self._check_drives)

    def _check_drives(self) -> None:
        """Probes all drives, because job discovery walks all of them and may be waiting for any one."""
        drives = self._drives()
        for drive in drives:
            drive.suspect()
        if sum(drive.outages for drive in drives) > self._outages and self._lacks_drive:
            self._has_lost_drive = True
            for drive in drives:
                drive.check()

    def _check_drive_of(self, job: J) -> None:
        for drive in self._drives():
            if drive.name == job.device:
                drive.check()

    def _unless_stalled[T](self, function: Callable[[], T], check: Callable[[], None]) -> T:
        """Calls a function, and calls check() periodically while it runs.

        If check() raises, the function keeps running, because a write that has started must keep its locks and
        descriptors.
        """
        if self._drives_root is None:
            return function()
        return unless_stalled(function, check)

    def _drives(self) -> list[DriveBreaker]:
        return [] if self._drives_root is None else DRIVES.under(self._drives_root)

    @property
    def _lacks_drive(self) -> bool:
        return any(drive.problem for drive in self._drives())

    def _work(self, backlog: Backlog[J], pace: Pacer, tally: PassTally) -> None:
        while (job := backlog.take()) is not None:
            is_allowed = self._throttle(self._cpu_pace, None if self._schedule.is_cpu_limit_strict else job.due)
            self._throttle(pace)
            admitted = job if self._rest is None else self._rest.await_turn(job, self._sleep)
            if not self._is_stopping:
                used_s = self._cpu_s()
                counts = self._run_one(admitted)
                self._note_for_rest(counts)
                if is_allowed:  # Otherwise a large store would run up a debt that outlasts its data.
                    # This measures the whole process, including concurrent work, and so errs on the slow side.
                    self._cpu_pace.charge(self._clock.monotonic(), self._cpu_s() - used_s)
                self._count(job, counts, tally)
                self._totals.add(counts)
                pace.charge(self._clock.monotonic(), self._units(counts))
            backlog.done(job)

    def _count(self, job: J, counts: Counts, tally: PassTally) -> None:
        """Adds a job to the pass. A pass can take days, so status learns at once whether failures last."""
        had_lasting = self._failures.has_lasting
        self._failures.note(job.key, has_failed=bool(counts.get(FAILURES)))
        tally.add(counts)
        if had_lasting != self._failures.has_lasting or (had_lasting and tally.is_progress_due()):
            self._report_progress("running", tally)

    def _run_one(self, job: J) -> Counts:
        if self._statsd is None:
            return self._run_safely(job)
        started = self._clock.monotonic()
        counts = self._run_safely(job)
        self._statsd.event(*job_metrics(self.name, job.device, counts, self._clock.monotonic() - started))
        return counts

    def _run_safely(self, job: J) -> Counts:
        self._busy += 1
        try:
            if not job.device:
                return self._pass.run(job)
            with disk_errors(job.device):
                return self._unless_stalled(partial(self._pass.run, job), partial(self._check_drive_of, job))
        except (DeviceUnavailable, PowerMismatch) as error:
            _log.warning("daemon=%s job=%r problem=%r: job not completed", self.name, job.key, str(error))
            return {FAILURES: 1}
        except Exception:  # The job boundary: a bug in one job must not prevent the others from running.
            _log.exception("daemon=%s job=%r: failed", self.name, job.key)
            return {FAILURES: 1}
        finally:
            self._busy -= 1

    def _throttle(self, pace: Pacer, due: DueTime | None = None) -> bool:
        """Waits until a limit allows the next job. Returns False if the job is due or the cluster idle before that."""
        while not self._is_stopping and (seconds := pace.wait_s(self._clock.monotonic())) > 0:
            if due is not None and ((seconds := min(seconds, due.wait_s(self._clock))) == 0 or self._is_idle):
                return False
            green.sleep(min(seconds, 1.0))
        return True

    @property
    def _is_idle(self) -> bool:
        return self._rest is not None and self._rest.activity.is_idle

    def _note_for_rest(self, counts: Counts) -> None:
        if self._rest is not None and not self._is_stopping:
            self._rest.note(counts)

    def _sleep(self, seconds: float) -> bool:
        green.sleep(seconds)
        return not self._is_stopping

    def _units(self, counts: Counts) -> float:
        name = self._schedule.rate.of
        return counts.get(name, 0) if name else 1

    # Between passes

    def _pause(self, seconds: float, *, ends_with_activity: bool = False) -> None:
        until_s = green.monotonic() + seconds
        while not (self._is_stopping or self._is_pass_due) and seconds > 0:
            step_s = min(seconds, REPORT_RETRY_S) if self._unreported else seconds
            self._wake = green.Future()
            try:
                self._wake.wait(step_s)
                seconds = 0.0 if ends_with_activity else until_s - green.monotonic()
            except green.TimedOut:
                seconds -= step_s
            for kind, entries_of in list(self._unreported.items()):
                self._change(kind, entries_of)

    def _pause_until_activity(self, seconds: float) -> bool:
        self._pause(seconds, ends_with_activity=True)
        return not (self._is_stopping or self._is_pass_due)

    @property
    def _may_hurry(self) -> bool:
        return self._schedule.moves_data and self._schedule.interval_s <= HURRIED_INTERVAL_MAX_S

    def _note_stale(self, count: int) -> None:
        """A number that stays the same, as while a peer is down, lets the pauses return to the interval."""
        if count and count != self._stale_count and self._may_hurry:
            self._hurry_until_s = self._clock.monotonic() + HURRY_S
        self._stale_count = count

    def _note_new_ring(self) -> None:
        self._hurry_until_s = self._clock.monotonic() + HURRY_S
        if not self._is_idle:  # A resting daemon starts its pass by itself, once the drives have spun up.
            self._is_pass_due = True
            self._end_pause()

    def _end_pause(self) -> None:
        if self._wake is not None and not self._wake.is_set:
            self._wake.set()

    def _ended(self, report: PassReport, scope: PassScope, has_failed_wholly: bool) -> None:
        self._pass_count += 1
        self._last = report
        self._is_last_everything = scope.is_everything
        self.failed_in_a_row = self.failed_in_a_row + 1 if has_failed_wholly else 0
        self._failed_count += not report.is_complete
        self._failures.note(PassFailure.ABORTED, has_failed=has_failed_wholly)
        self._failures.note(PassFailure.INCOMPLETE, has_failed=not report.is_complete)
        self._failures.end_pass()
        level = logging.DEBUG if not report.job_count and report.is_complete else logging.INFO
        _log.log(
            level if report.is_complete else logging.WARNING,
            "pass ended daemon=%s jobs=%d elapsed_s=%.3f complete=%s%s",
            self.name,
            report.job_count,
            report.elapsed_s,
            "yes" if report.is_complete else "no",
            "".join(f" {name}={count}" for name, count in sorted(report.counts.items())),
        )
        try:
            entries = self._pass.finished(report)
        except Exception:  # The job boundary, as in _run_safely().
            _log.exception("daemon=%s: cannot build the report of the pass", self.name)
            entries = {}
        if entries and scope.is_everything:
            self._change(kind_of(self.name), lambda known: self._reported(known, scope, entries))
        self._report_progress("waiting", None)

    def _reported(
        self, known: Mapping[str, Any], scope: PassScope, entries: Mapping[str, object]
    ) -> Mapping[str, object]:
        """Returns the entries to merge into the server type's recon file, whose current content is `known`."""
        if self._share is None:
            return {**entries, **cleared_entries(self.name)}
        return merged_report(known, self.name, self._share, scope.devices or (), entries)

    def _report_progress(self, state: str, tally: PassTally | None, resting_until_s: float | None = None) -> None:
        entry: dict[str, Any] = {
            "state": state,
            "passes": self._pass_count,
            "failed_passes": self._failed_count,
            "interval": self._schedule.interval_s,
            "pid": os.getpid(),
        }
        if self._share is not None:
            entry["workers"] = self._share.count
        if resting_until_s is not None:
            entry["resting_until"] = resting_until_s
        if tally is not None:
            entry |= {"done": tally.job_count}
        if (lasting := self._failures.lasting()) is not None:
            entry["lasting"] = lasting._asdict()
        if self._last is not None:
            last = self._last
            entry |= {
                "started": last.started_s,
                "elapsed": round(last.elapsed_s, 3),
                "jobs": last.job_count,
                "failures": last.counts.get(FAILURES, 0),
                "is_complete": last.is_complete,
                "is_everything": self._is_last_everything,
                "counts": dict(last.counts),
            }
            entry |= {"is_interrupted": True} if last.is_interrupted else {}
        self._entry = entry
        self._change(recon.DAEMONS, self._entries)

    def _entries(self, known: Mapping[str, Any]) -> dict[str, object]:
        """Returns the latest report. The thread of an earlier one outlives a killed task, and may get the lock last."""
        name = self._entry_name
        return {**self._outdated(known), name: {**self._entry, "totals": self._totals.onto(known.get(name))}}

    @property
    def _entry_name(self) -> str:
        return self.name if self._share is None else f"{self.name} #{self._share.index}"

    def _outdated(self, known: Mapping[str, Any]) -> dict[str, object]:
        """Returns the entries to remove: those left from a time when this daemon had a different number of
        processes."""
        if self._share is not None and self._share.index:
            return {}
        count = 0 if self._share is None else self._share.count
        wanted = {f"{self.name} #{index}" for index in range(count)} or {self.name}
        ours = (key for key in known if key == self.name or key.startswith(f"{self.name} #"))
        return {key: {} for key in ours if key not in wanted}

    def _change(self, kind: str, entries_of: _EntriesOf) -> None:
        directory = self._schedule.recon_directory
        if directory is None:
            return
        try:
            _threads().run(recon.change, recon.recon_file(directory, kind), entries_of)
            self._unreported.pop(kind, None)
        except OSError as error:
            # A failed report must not stop the daemon's work.
            if kind not in self._unreported:
                _log.warning(
                    "daemon=%s recon=%s/%s.recon error=%s: cannot write the report", self.name, directory, kind, error
                )
            self._unreported[kind] = entries_of


def pause_s(interval_s: float, elapsed_s: float, failed_in_a_row: int, jitter: float) -> float:
    """Returns the seconds from the end of a pass to the start of the next.

    failed_in_a_row: The number of consecutive passes that failed entirely, including this one. Each doubles the
    interval, up to BACK_OFF_MAX_S or the configured interval, whichever is longer.
    jitter: A factor for the interval.
    """
    if failed_in_a_row:
        longest = max(interval_s, BACK_OFF_MAX_S)
        interval_s = min(longest, max(interval_s, 1.0) * 2.0 ** min(failed_in_a_row, 16))
    return max(PAUSE_MIN_S, interval_s * jitter - elapsed_s)


@cache
def _threads() -> green.ThreadPool:
    """Returns the pool in which all runners of a process discover jobs and write reports.

    A thread of one runner would end between two passes, and starting it again costs as much as an idle pass. The pool
    grows as needed, so a call that hangs on a drive holds up no other.
    """
    return green.ThreadPool(_THREADS_MAX)


os.register_at_fork(after_in_child=_threads.cache_clear)


def _join(task: green.Task) -> None:
    """Waits for a worker to end or to be killed by stop()."""
    try:
        task.join()
    except green.GreenletExit:
        return
