"""One pass of the import over a bucket: list both stores, plan, copy in parallel, and copy the settings."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import takewhile
from queue import SimpleQueue
from typing import Protocol

from objstore.client.copying.errors import NotCopyable
from objstore.client.copying.version import ListedObject
from objstore.client.errors import ClientError, Stopped
from objstore.client.transfer.workers import JobResult, JobStatus, TransferJob, TransferProgress, Workers
from objstore.migrate.importing.journal import DESTINATION, SOURCE, ImportJournal
from objstore.migrate.importing.keys import KeyImport
from objstore.migrate.importing.model import BucketPair
from objstore.migrate.importing.plan import KeyPlan, plan_key
from objstore.migrate.importing.report import ImportCounts, ImportProblem

_FINAL_ROUNDS = 3
"""How often the final pass lists a bucket until it finds no change."""
_DEPENDENCY_ROUNDS = 12
"""Manifests can be nested ten deep, and each round copies at least one level."""
_FAILURES_MAX = 16
"""After this many keys in a row have used up their retries, a store is considered to be down."""
_FINISHED, _HAS_FOREIGN, _SOURCE_NAME = "finished", "has foreign", "source"
_STILL_CHANGING = "the source is still changing; stop its clients and repeat the final pass"


class ImportObserver(Protocol):
    """Receives the events of a pass, all in the thread that runs it."""

    def listing(self, bucket: str, count: int) -> None: ...

    def copying(self, bucket: str, progress: TransferProgress) -> None: ...

    def problem(self, problem: ImportProblem) -> None: ...

    def notice(self, text: str) -> None:
        """Receives something that the operator should know, and that does not make the import incomplete."""

    def identity_changed(self, kind: str, name: str, *, is_removed: bool) -> None: ...

    def identities_done(self, counts: ImportCounts, *, is_finished: bool) -> None: ...

    def bucket_done(self, bucket: str, counts: ImportCounts, *, is_finished: bool) -> None: ...


def reopen_buckets(journal: ImportJournal, names: Iterable[str]) -> None:
    """Makes the next pass visit buckets whose import has ended. No client may have used them."""
    for name in names:
        journal.set_fact(name, _FINISHED, "")


class PlannedProgress(TransferProgress):
    """Progress whose totals are set before the first job starts."""

    def expect(self, size_bytes: int) -> None:
        pass


@dataclass(frozen=True, slots=True)
class ImportPass:
    """A pass over all selected buckets.

    pause: Waits for a number of seconds, or until the import is interrupted.
    rechecks: Also compares the attributes that listings do not show, with a request for each version.
    is_final: Verifies that the source no longer changes, and copies the settings that act on objects.
    is_dry: The pairs only rehearse their writes, and the journal is a copy. The pass includes the final settings.
    ends_with_losses: A bucket's import ends although a copy lacks something, which no later pass then reports.
    hides_outdated: As in KeyImport.
    id_loss: Returns why the copy of a version will not respond to this id of the source, or ''.
    """

    journal: ImportJournal
    workers: Workers
    observer: ImportObserver
    pause: Callable[[float], None]
    rechecks: bool = False
    is_final: bool = False
    is_dry: bool = False
    ends_with_losses: bool = True
    id_loss: Callable[[str], str] = lambda version_id: ""
    hides_outdated: bool = True
    _reported: set[ImportProblem] = field(default_factory=set, init=False, repr=False, compare=False)

    def run(self, pairs: Sequence[BucketPair]) -> ImportCounts:
        """Returns the total counts. Raises Stopped or sqlite3.Error."""
        total = ImportCounts()
        self._reported.clear()
        waiting = [(pair, ImportCounts()) for pair in pairs]
        may_wait = True
        for rounds_left in reversed(range(_DEPENDENCY_ROUNDS)):
            current, waiting, copied = waiting, [], 0
            for pair, counts in current:
                copied -= counts.copied
                if self._bucket(pair, counts, may_wait=may_wait and rounds_left > 0):
                    total.add(counts)
                else:
                    waiting.append((pair, counts))
                copied += counts.copied
            may_wait = copied > 0
        return total

    def _bucket(self, pair: BucketPair, counts: ImportCounts, *, may_wait: bool) -> bool:
        """Adds to `counts`. Returns False if the bucket must be visited again after the other buckets."""
        is_finished = bool(self.journal.fact(pair.name, _FINISHED))
        try:
            self._check_source(pair)
            reasons: list[str] = []
            if not is_finished:
                reasons = pair.prepare()
                if not self._objects(pair, counts, reasons, rechecks=self.rechecks or self.is_final, may_wait=may_wait):
                    return False
                is_finished = self._finish(pair, counts, reasons)
            elif self.is_final or self.is_dry:
                reasons = pair.finish(is_final=True, has_foreign=bool(self.journal.fact(pair.name, _HAS_FOREIGN)))
            for reason in dict.fromkeys(reasons):
                self._report(ImportProblem(pair.name, "", "", reason), counts)
        except Stopped:
            raise
        except ClientError as error:
            self._report(ImportProblem(pair.name, "", "", str(error).removeprefix(f"{pair.name}: ")), counts)
        self.journal.clear_listings()
        self.observer.bucket_done(pair.name, counts, is_finished=is_finished)
        return True

    def _check_source(self, pair: BucketPair) -> None:
        """Refuses a second source for a bucket, because the copies of the first would count as deleted."""
        known = self.journal.fact(pair.name, _SOURCE_NAME)
        if known not in ("", pair.source_name):
            raise NotCopyable(f"this bucket is the copy of {known}; choose another name for {pair.source_name}")

    def _finish(self, pair: BucketPair, counts: ImportCounts, reasons: list[str]) -> bool:
        """Copies the remaining settings, and adds to `reasons`. Returns whether the bucket's import has ended."""
        if self.is_dry:
            reasons += pair.finish(is_final=True, has_foreign=counts.foreign_keys > 0)
            return False
        is_stable = self.is_final and self._settle(pair, counts, reasons)
        if self.is_final and not is_stable:
            reasons.append(_STILL_CHANGING)
        reasons += pair.finish(is_final=is_stable, has_foreign=counts.foreign_keys > 0)
        is_finished = is_stable and not counts.failed and (self.ends_with_losses or not counts.problems)
        if is_finished:
            self.journal.set_fact(pair.name, _HAS_FOREIGN, "true" if counts.foreign_keys else "")
            self.journal.set_fact(pair.name, _FINISHED, "true")
        return is_finished

    def _settle(self, pair: BucketPair, counts: ImportCounts, reasons: list[str]) -> bool:
        """Repeats the comparison of the listings, and returns whether it has found no change."""
        for _ in range(_FINAL_ROUNDS):
            again = ImportCounts()
            # Known problems recur in each round, and are not reported again.
            self._objects(pair, again, reasons, rechecks=False, may_wait=False, is_silent=True)
            counts.add(ImportCounts(again.copied, again.copied_bytes, updated=again.updated, removed=again.removed))
            if not again.changes and again.failed <= counts.failed:
                return True
        return False

    def _objects(
        self,
        pair: BucketPair,
        counts: ImportCounts,
        reasons: list[str],
        *,
        rechecks: bool,
        may_wait: bool,
        is_silent: bool = False,
    ) -> bool:
        """Copies the changes of all keys, and adds the settings that it cannot copy to `reasons`.

        Returns False if some keys wait for objects of other buckets.
        """
        journal, earlier_copies = self.journal, counts.copied
        journal.clear_listings()
        journal.add_listing(SOURCE, self._counted(pair, pair.source_versions()))
        journal.add_listing(DESTINATION, self._counted(pair, pair.destination_versions()))
        for key in pair.hidden_keys(reasons):
            journal.add_listing(SOURCE, pair.source_versions(key))
        progress = self.workers.progress = PlannedProgress(is_complete=True)
        counts.unchanged = counts.foreign_keys = counts.failed = 0  # Each visit of a bucket finds them again.
        journal.add_work(self._keys_with_work(pair, counts, progress, rechecks=rechecks))
        counts.unchanged = max(counts.unchanged - earlier_copies, 0)
        journal.set_fact(pair.name, _SOURCE_NAME, pair.source_name)
        reasons += pair.restrict(has_foreign=counts.foreign_keys > 0)
        is_waiting, failures = False, 0
        due = pair.read_ahead(journal.work())
        keys = takewhile(lambda _: failures < _FAILURES_MAX, due)
        for work in self._copied(pair, keys, rechecks=rechecks, may_wait=may_wait):
            failures = failures + 1 if work.has_given_up or failures >= _FAILURES_MAX else 0
            if work.is_waiting and may_wait:
                is_waiting, work.problems, work.counts.failed = True, [], 0
            counts.add(work.counts)
            for problem in work.problems if not is_silent else ():
                self._report(problem, counts)
        if failures >= _FAILURES_MAX:
            raise ClientError(f"{_FAILURES_MAX} keys in a row have failed, so the rest was skipped; check both stores")
        return not is_waiting

    def _copied(self, pair: BucketPair, keys: Iterable[str], *, rechecks: bool, may_wait: bool) -> Iterator[KeyImport]:
        """Yields the work on each key when it has ended."""
        done: SimpleQueue[KeyImport] = SimpleQueue()
        jobs = (self._job(pair, key, done, rechecks=rechecks, may_wait=may_wait) for key in keys)
        for _ in self.workers.run(jobs, partial(self.observer.copying, pair.name, self.workers.progress)):
            while not done.empty():
                yield done.get()

    def _counted(self, pair: BucketPair, versions: Iterable[ListedObject]) -> Iterator[ListedObject]:
        for count, version in enumerate(versions):
            if not count % 1000:
                self.observer.listing(pair.name, count)
            yield version

    def _keys_with_work(
        self, pair: BucketPair, counts: ImportCounts, progress: TransferProgress, *, rechecks: bool
    ) -> Iterator[str]:
        for key in self.journal.keys(pair.name):
            plan = self._plan(pair, key)
            missing = plan.missing
            for reason in filter(None, (self.id_loss(version.id) for version in missing)):
                self.observer.notice(f"{pair.name}: the source's version ids are not kept, because {reason}")
            counts.unchanged += len(plan.versions) - len(missing)
            counts.foreign_keys += plan.has_foreign
            if plan.has_work(rechecks=rechecks or plan.has_grants):
                progress.files += 1
                progress.size_bytes += sum(version.size_bytes for version in missing)
                yield key

    def _plan(self, pair: BucketPair, key: str) -> KeyPlan:
        return plan_key(*self.journal.listed(key), self.journal.records(pair.name, key))

    def _job(
        self, pair: BucketPair, key: str, done: SimpleQueue[KeyImport], *, rechecks: bool, may_wait: bool
    ) -> TransferJob:
        plan = self._plan(pair, key)
        work = KeyImport(
            pair, self.journal, key, rechecks=rechecks or plan.has_grants, is_dry=self.is_dry,
            may_wait=may_wait, hides_outdated=self.hides_outdated,
        )  # fmt: skip

        def run() -> JobResult:
            work.run(plan, self.pause)
            done.put(work)
            return JobResult(JobStatus.COPIED, key)

        return TransferJob(key, key, sum(version.size_bytes for version in plan.missing), run)

    def _report(self, problem: ImportProblem, counts: ImportCounts) -> None:
        """Reports a problem once in a pass, although a bucket that waits for others is visited several times."""
        if problem not in self._reported:
            self._reported.add(problem)
            counts.problems += 1
            self.observer.problem(problem)
