"""One scan of one bucket, which lists the prefixes of its rules and removes or transitions what is due.

A scan advances in slices, so that a large bucket does not hold up the others. Its position is only in memory: a daemon
that is restarted scans the bucket from the beginning, and does not meet again what it has removed.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from objstore.backend.daemon.pass_ import FAILURES
from objstore.core.lifecycle.plan import DueRemoval, LifecycleAction, LifecyclePlanner
from objstore.core.lifecycle.rules import covering_prefixes
from objstore.core.timestamp import TICKS_PER_SECOND
from objstore.core.uploads import start_time_of
from objstore.jobs.lifecycle.bucket import LifecycleBucket
from objstore.jobs.lifecycle.listing import listed_keys, listed_uploads
from objstore.jobs.lifecycle.removal import LifecycleRemover
from objstore.jobs.lifecycle.transition import transition
from objstore.runtime import green
from objstore.runtime.concurrency.bounded_map import bounded_map

SCANNED = "scanned"
_BATCH_KEYS = 2000
"""The most keys between two checks of the time. Other daemons of the process run in between."""
_BATCH_REMOVALS = 128
_TRANSITIONS_MAX = 16
"""Concurrent removals share their syncs, whereas transitions compete for the drives."""

_Removals = Sequence[Callable[[], str]]
"""The removals of one key, in order. Each returns the name of its counter."""


class BucketScan:
    """The state of a scan. `counts` has the totals of all its slices.

    tags_checked_s: An earlier scan has read the tags of everything that was due and unchanged before this time.
    """

    def __init__(
        self, bucket: LifecycleBucket, planner: LifecyclePlanner, remover: LifecycleRemover, tags_checked_s: float = 0.0
    ) -> None:
        self.bucket = bucket
        self.planner = planner
        self.counts: Counter[str] = Counter()
        self.is_finished = False
        self._remover = remover
        self._tags_checked_s = tags_checked_s
        self._keys = self._removals_by_key()
        self._transitions = green.Semaphore(_TRANSITIONS_MAX)

    def advance(self, concurrency: int, has_time: Callable[[], bool], counts: Counter[str]) -> None:
        """Continues the scan until it ends or has_time() is false, and adds to `counts`. Raises ListingFailed."""
        while not self.is_finished:
            batch, done = self._next_batch()
            for outcomes in bounded_map(concurrency, _execute, batch):
                done.update(outcomes)
            counts.update(done)
            self.counts.update(done)
            green.sleep(0)
            if not has_time():
                return

    def _next_batch(self) -> tuple[list[_Removals], Counter[str]]:
        batch: list[_Removals] = []
        key_count = 0
        for removals in self._keys:
            key_count += 1
            if removals:
                batch.append(removals)
            if key_count == _BATCH_KEYS or len(batch) == _BATCH_REMOVALS:
                break
        else:
            self.is_finished = True
        return batch, Counter({SCANNED: key_count} if key_count else {})

    def _removals_by_key(self) -> Iterator[_Removals]:
        bucket, planner, remover = self.bucket, self.planner, self._remover
        rules = bucket.rules
        for_objects = [
            rule
            for rule in rules.enabled
            if rule.days is not None
            or rule.transitions
            or (rule.date_s is not None and rule.date_s <= planner.now_s)
            or (bucket.has_versions and (rule.removes_markers or rule.removes_versions or rule.noncurrent_transitions))
        ]
        plan_of = planner.plan
        if bucket.trash is not None:
            for_objects.append(bucket.trash.rule)
            plan_of = partial(bucket.trash.plan, planner, is_versioning_enabled=bucket.is_versioning_enabled)
        for prefix in covering_prefixes(for_objects):
            for key, current, versions in listed_keys(remover.listings, bucket, prefix):
                plan = plan_of(rules.for_key(key), key, current, versions)
                yield [partial(self._apply, due) for due in plan if not self._was_checked(due)]
        for prefix in covering_prefixes(rule for rule in rules.enabled if rule.abort_days is not None):
            for key, upload in listed_uploads(remover.listings, bucket, prefix):
                first = rules.first_abort(key, start_time_of(upload).seconds, planner.day_s)
                is_due = first is not None and first[0] <= planner.now_s
                yield [partial(remover.abort, bucket, key, upload, first[1])] if first and is_due else []

    def _apply(self, due: DueRemoval) -> str:
        if due.action is LifecycleAction.TRANSITION:
            with self._transitions:
                return transition(self._remover, self.bucket, due)
        return self._remover.remove(self.bucket, due)

    def _was_checked(self, due: DueRemoval) -> bool:
        """Returns whether an earlier scan has found that the candidate's tags match no rule."""
        if not due.needs_tags:
            return False
        changed = max(each.changed for each in (due.current, due.version, *due.newer[:1]) if each is not None)
        return max(due.due_s, changed / TICKS_PER_SECOND) < self._tags_checked_s


def _execute(removals: _Removals) -> list[str]:
    """Executes the removals of one key. It stops at a failure, so that no version outlives its successor."""
    outcomes = []
    for remove in removals:
        outcomes.append(remove())
        if outcomes[-1] == FAILURES:
            break
    return outcomes
