"""Brings one key of the destination into the state that it has in the source."""

import http.client
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from objstore.client.copying.errors import is_transient
from objstore.client.copying.recovery import owners_of
from objstore.client.copying.version import ListedObject
from objstore.client.errors import ClientError, Stopped
from objstore.core.timestamp import MAX_TICKS, Timestamp
from objstore.core.version_names import NULL
from objstore.migrate.importing.drives.quorum import UNKNOWN
from objstore.migrate.importing.journal import ImportJournal
from objstore.migrate.importing.model import BucketPair, ImportRecord, ImportWrite, MissingDependency, ObjectContent
from objstore.migrate.importing.plan import STAND_IN, KeyPlan, plan_key, stand_in
from objstore.migrate.importing.report import ImportCounts, ImportProblem

FOREIGN = "the destination has other data under this key, which the import did not write; delete or rename it there"
_PAUSES_S = (0.0, 0.5, 2.0, 8.0)
"""The pauses before each new listing of a key whose work has failed."""


class KeyImport:
    """The work on one key. After run(), `counts` and `problems` have the result.

    is_waiting: A version refers to an object that the destination does not have yet.
    has_given_up: All attempts have ended with a transient failure.
    may_wait: The key is visited again in this pass if it is waiting.
    hides_outdated: If the newest version cannot be copied, no earlier copy stays current. See _hide_outdated().
    new_plan: Reads both stores again, if the plan is not simply that of the pair's listings.
    """

    def __init__(
        self,
        pair: BucketPair,
        journal: ImportJournal,
        key: str,
        *,
        rechecks: bool,
        is_dry: bool,
        may_wait: bool = False,
        hides_outdated: bool = False,
        new_plan: Callable[[], KeyPlan] | None = None,
    ) -> None:
        self._new_plan = new_plan or self._listed_plan
        self._pair = pair
        self._journal = journal
        self.key = key
        self._rechecks, self._is_dry = rechecks, is_dry
        self._may_wait, self._hides_outdated = may_wait, hides_outdated and not is_dry
        self.counts = ImportCounts()
        self.problems: list[ImportProblem] = []
        self.is_waiting = False
        self.has_given_up = False

    def run(self, plan: KeyPlan, pause: Callable[[float], None]) -> None:
        """Executes the plan. After a transient failure, it lists the key in both stores and starts again.

        Raises Stopped.
        """
        for attempt in range(len(_PAUSES_S) + 1):
            self.problems, self.counts.failed = [], 0
            if self._is_dry:
                self.counts = ImportCounts()  # The new plan has the work of the failed attempt again.
            try:
                self._execute(self._new_plan() if attempt else plan)
                return
            except Stopped:
                raise
            except (ClientError, OSError, http.client.HTTPException) as error:
                self._fail("", _describe(error))
            if attempt < len(_PAUSES_S):
                pause(_PAUSES_S[attempt])
        self.has_given_up = True

    def _listed_plan(self) -> KeyPlan:
        pair, key = self._pair, self.key
        source, destination = list(pair.source_versions(key)), list(pair.destination_versions(key))
        return plan_key(source, destination, self._journal.records(pair.name, key))

    def _interrupted_write(self, plan: KeyPlan) -> ImportRecord | None:
        """Returns the record of an unacknowledged write that has stored the newest version, but not made it current."""
        for _, copy, record in plan.versions:
            if copy is not None and copy.id != NULL and copy.ticks == plan.newest_ticks and record in plan.recovered:
                # S3 lists a version as the latest even if the key has no current one.
                if not (copy.is_latest and (copy.is_marker or self._pair.has_object(self.key))):
                    return record
        return None

    def _execute(self, plan: KeyPlan) -> None:
        if not self._is_dry and (interrupted := self._interrupted_write(plan)) is not None:
            with self._reporting(interrupted.source_id):
                self._pair.remove(interrupted)
                self._journal.forget(interrupted)
                self.counts.removed += 1
                self._execute(self._new_plan())
            return
        for record in plan.recovered:
            self._journal.update(record, record.destination_id, record.content)
        for record in plan.void:
            # An unacknowledged write may still arrive, so its record stays until another write has succeeded.
            if record.destination_id:
                self._journal.forget(record)
        if plan.has_foreign and plan.missing:
            self._fail("", FOREIGN)
            return
        surplus, copied = list(plan.surplus), self.counts.copied
        settled, uncopied = self._copy_missing(plan, surplus)
        for record in plan.void:
            if not record.destination_id and self.counts.copied > copied:
                self._journal.forget(record)
        listed = {STAND_IN, *(each.version.id for each in plan.versions)}
        if uncopied is None:
            settled.add(STAND_IN)
        for record in surplus:
            with self._reporting(record.source_id):
                is_gone = record.source_id not in listed and not self._pair.is_in_source(record)
                if is_gone or record.source_id in settled:
                    self._pair.remove(record)
                    self._journal.forget(record)
                    self.counts.removed += 1
        if uncopied is not None and self._hides_outdated and not (self.is_waiting and self._may_wait):
            with self._reporting(uncopied.id):
                self._hide_outdated(uncopied)

    def _hide_outdated(self, newest: ListedObject) -> None:
        """Makes a key absent if its current object is the import's copy of what `newest` has superseded."""
        if newest.id == UNKNOWN:  # The copies may well be up to date.
            return
        while copies := list(self._pair.destination_versions(self.key)):
            record = owners_of(copies, self._journal.records(self._pair.name, self.key)).get(copies[0])
            if record is None or copies[0].is_marker or record.identity == newest.identity:
                return
            if record.source_id == newest.id:  # The source has replaced its null version.
                self._pair.remove(record)
                self._journal.forget(record)
            else:
                marker = stand_in(newest)
                self._copy(marker, Timestamp(max(marker.ticks, copies[0].ticks + 1)), [], [])
                return

    def _copy_missing(self, plan: KeyPlan, surplus: list[ImportRecord]) -> tuple[set[str], ListedObject | None]:
        """Copies and refreshes versions, and updates `surplus`.

        Returns the source's ids with a complete copy, and the newest version unless its copy follows all others.
        """
        settled, uncopied = set(), None
        newest_ticks, adopted, has_written = plan.newest_ticks, plan.adopted, False
        for version, copy, record in plan.versions:
            with self._reporting(version.id):
                # Versions can only be appended, so those that follow a newly copied one are copied again.
                if copy is None or has_written:
                    earlier, uncopied = record, version
                    newest_ticks = min(max(version.ticks, newest_ticks + 1), MAX_TICKS)
                    record = self._copy(version, Timestamp(newest_ticks), surplus, adopted)
                    surplus += [earlier] if earlier is not None else []
                    has_written = True
                    self.counts.copied += 1
                    self.counts.copied_bytes += version.size_bytes
                uncopied = None
                if record is not None:
                    self._refresh(version, record, is_due=self._rechecks and not has_written)
                # An earlier copy may be removed only now, when its replacement has the lock.
                settled.add(version.id)
        return settled, uncopied

    def _copy(
        self, version: ListedObject, time: Timestamp, surplus: list[ImportRecord], adopted: list[ListedObject]
    ) -> ImportRecord:
        """Copies a version. If that replaces an unversioned object, its record is removed from `surplus`."""
        replaces = next((record for record in surplus if record.destination_id == NULL), None)
        announced: list[ImportRecord] = []

        def announce(content: ObjectContent) -> None:
            twins = [each.id for each in adopted if each.etag == content.etag]
            announced.append(self._journal.announce(self._pair.name, version, content, twins))

        try:
            destination_id = self._pair.copy(version, ImportWrite(time, replaces, announce))
        except ClientError as error:
            if announced and not is_transient(error):
                self._journal.forget(announced[-1])
            raise
        record = self._journal.update(announced[-1], destination_id, announced[-1].content)
        if replaces is not None and destination_id == NULL:
            self._journal.forget(replaces)
            surplus.remove(replaces)
        return record

    def _refresh(self, version: ListedObject, record: ImportRecord, *, is_due: bool) -> None:
        saved = [record.content]

        def save(content: ObjectContent) -> None:
            self._journal.update(record, record.destination_id, content)
            saved.append(content)

        if not version.is_marker and (is_due or not record.content.is_complete):
            self._pair.refresh(version, record, save)
            self.counts.updated += record.content.is_complete and saved[-1].attributes != record.content.attributes
        if saved[-1].lost:
            self.problems.append(ImportProblem(self._pair.name, self.key, version.id, saved[-1].lost))

    @contextmanager
    def _reporting(self, version_id: str) -> Iterator[None]:
        """Reports a permanent failure of one version, so that the other versions of the key are still processed."""
        try:
            yield
        except Stopped:
            raise
        except ClientError as error:
            if is_transient(error):
                raise
            self.is_waiting |= isinstance(error, MissingDependency)
            self._fail(version_id, str(error))

    def _fail(self, version_id: str, reason: str) -> None:
        self.counts.failed += 1
        reason = reason.removeprefix(f"{self._pair.name}/{self.key}: ")
        self.problems.append(ImportProblem(self._pair.name, self.key, version_id, reason))


def _describe(error: Exception) -> str:
    return str(error) or type(error).__name__
