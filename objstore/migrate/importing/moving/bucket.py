"""Moves the keys of one bucket in batches, and leaves each key either moved, or with its files and a placeholder.

No failure of a key or of the bucket leaves this module, except one that prevents close() from covering its keys.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from itertools import batched
from typing import Protocol

from objstore.client.copying.errors import NotCopyable
from objstore.client.copying.version import ListedObject
from objstore.client.errors import Stopped
from objstore.client.transfer.workers import JobResult, JobStatus, TransferJob
from objstore.core.import_gaps import ImportGap
from objstore.core.sizes import describe_size
from objstore.migrate.importing.drives.listed_items import ALL_KEYS
from objstore.migrate.importing.drives.pair import DriveStores
from objstore.migrate.importing.drives.quorum import UNKNOWN
from objstore.migrate.importing.drives.volume import UNLISTABLE
from objstore.migrate.importing.free_space import MoveSpace
from objstore.migrate.importing.journal import SOURCE
from objstore.migrate.importing.keys import KeyImport
from objstore.migrate.importing.moving.key_files import data_directories, is_elsewhere
from objstore.migrate.importing.moving.key_states import KeyState, read_states, states_in_both
from objstore.migrate.importing.moving.pair import MovingPair
from objstore.migrate.importing.moving.placeholders import Placeholders
from objstore.migrate.importing.moving.proof import OTHER_VERSIONS, Proof
from objstore.migrate.importing.moving.removals import Removals
from objstore.migrate.importing.passes import ImportObserver, PlannedProgress
from objstore.migrate.importing.plan import KeyPlan
from objstore.migrate.importing.report import ImportCounts, ImportProblem
from objstore.migrate.importing.stored_keys import StoredKeys
from objstore.migrate.importing.takeover_errors import TakeoverError, described
from objstore.migrate.importing.takeover_files import Leftover

_BATCH_VERSIONS = 1000
"""A batch costs two syncs, and its keys are held in memory."""
_VERSION_BYTES = 8192
_FAILURES_MAX = 16
"""After this many keys in a row have used up their retries, the others wait for the next round."""
_PLACEHOLDERS_MAX = 5000
"""More keys that only wait for their turn become a gap, because each placeholder costs several syncs."""
_NO_ROOM = "its copy needs {}, which the drives do not have; enlarge them or free some space"
_NOT_TRIED = "it was not tried, because the keys before it have failed"
_WHOLE = ("",)


@dataclass(frozen=True, slots=True)
class MoveContext:
    """What the buckets of a move share.

    removals: None if MinIO's files are to stay.
    check_source: Raises TakeoverError if MinIO has used the drives.
    """

    stores: DriveStores
    stored: StoredKeys
    space: MoveSpace
    removals: Removals | None
    observer: ImportObserver
    check_source: Callable[[], None]


class Clients(Protocol):
    """Protects a bucket that has been served, and what its clients have done to it."""

    def untouched(self, states: Sequence[KeyState]) -> Sequence[KeyState]:
        """Returns the keys that may be worked on."""

    def note(self, keys: Sequence[str]) -> None:
        """Records durably that these keys are about to lose their placeholders."""


@dataclass(slots=True)
class Round:
    """The result of one visit of all keys.

    problems: Those of each key that was due. A key without any has been moved.
    postponed: The keys that another round may move.
    exposed: The keys that lack versions, and have no placeholders.
    marked: The keys whose newest versions have placeholders, so that a later start can move them.
    folders: The prefixes whose keys cannot be listed.
    needed_bytes: The sizes of the keys for which there was no space.
    failure: What has ended the round early, or ''.
    """

    problems: dict[str, list[ImportProblem]] = field(default_factory=dict)
    postponed: set[str] = field(default_factory=set)
    exposed: set[str] = field(default_factory=set)
    marked: set[str] = field(default_factory=set)
    folders: set[str] = field(default_factory=set)
    needed_bytes: list[int] = field(default_factory=list)
    moved_count: int = 0
    failures_in_a_row: int = 0
    failure: str = ""


class MovingBucket:
    """The steps are prepare() or reopen(), any number of move_keys(), finish() after prepare(), close() and report().

    clients: None if the bucket has never been served.
    """

    def __init__(self, context: MoveContext, name: str, clients: Clients | None = None) -> None:
        self.name, self._context, self._clients = name, context, clients
        self._pair = MovingPair(context.stores, (name, name))
        self._proof = Proof(self._pair, context.stores, context.stored)
        self.placeholders = Placeholders(context.stored, context.stores.destination.account.name, name)
        self.counts = ImportCounts()
        self.round = Round()
        self._reasons: list[str] = []
        self._is_open = self._lacks_settings = False
        self._batch: Sequence[str] = ()
        """The keys that may have neither all their copies nor their placeholders."""

    @property
    def has_work(self) -> bool:
        """Whether another round may move more."""
        return self._is_open and bool(self.round.postponed or self.round.failure)

    def prepare(self) -> None:
        """Creates the bucket, with the settings that must precede its objects."""
        self._lacks_settings = True
        with self._surviving():
            if self._clients is None:
                self.placeholders.set_gap(ImportGap())
                self._pair.adopt()
            self._reasons += [*self._pair.prepare(), *self._pair.restrict(has_foreign=False)]
            self._is_open = True

    def reopen(self) -> None:
        with self._surviving():
            self._pair.reopen()
            self._is_open = True

    def move_keys(self) -> int:
        """Runs one round, and returns the number of keys that it has moved."""
        if not self._is_open:
            return 0
        interrupted, self.round = self._batch, Round()
        with self._surviving():
            self._cover(interrupted)
            for keys in self._source_keys():
                for batch in self._batches(self._due(self._read(keys))):
                    self._move(batch)
            self._context.stores.journal.clear_listings()
        return self.round.moved_count

    def finish(self) -> None:
        """Copies the other settings, also if some keys are missing."""
        if self._is_open:
            with self._surviving():
                self._reasons += self._pair.finish(is_final=True, has_foreign=False)
                self._lacks_settings = False

    def close(self, earlier: ImportGap) -> Leftover:
        """Covers every key that is missing.

        earlier: The gap in which keys may have no placeholder, unless a round has visited them all.
        Raises ClientError, OSError or sqlite3.Error.
        """
        result, s3 = self.round, self._context.stores.destination
        if self.placeholders.gap() is None:
            s3.request("PUT", self.name)
        if not result.failure and len(result.exposed & result.postponed) <= _PLACEHOLDERS_MAX:
            with self._surviving():
                self._cover_if_room(self._read(sorted(result.exposed)))
        is_uncovered = result.exposed or (result.failure and any(self._pair.source_versions()))
        prefixes = earlier.prefixes if is_uncovered else tuple(sorted(result.folders))
        if self._clients is not None:
            self._cover(self._batch)
        elif prefixes == _WHOLE:  # A gap does not hide the older versions of a key.
            self.placeholders.cover(each for each in states_in_both(self._context.stores, self.name) if each.copies)
        gap = ImportGap(prefixes, self._lacks_settings)
        self.placeholders.set_gap(gap)
        if gap.text:
            return Leftover.GAP
        return Leftover.KEYS if result.failure or result.postponed or result.marked else Leftover.NOTHING

    def report(self, others: Sequence[ImportProblem] = (), *, lacks_more: bool = False) -> None:
        """Shows the problems and the result. The keys that only wait in a gap get one line together.

        others: The problems of keys that were not tried.
        lacks_more: Whether an earlier start has reported items that are still missing.
        """
        result = self.round
        waiting = result.exposed & result.postponed
        problems = [ImportProblem(self.name, "", "", reason) for reason in dict.fromkeys(self._reasons)]
        problems += [each for key, own in result.problems.items() if key not in waiting for each in own]
        if result.failure:
            problems.append(ImportProblem(self.name, ALL_KEYS, "", f"its move has stopped: {result.failure}"))
        elif waiting:
            first = result.problems[min(waiting)][-1]
            reason = f"{len(waiting)} key(s) have not been moved, such as {first.key}: {first.reason}"
            problems.append(ImportProblem(self.name, ALL_KEYS, "", reason))
        problems += others
        for problem in problems:
            self._context.observer.problem(problem)
        self.counts.problems = len(problems)
        self._context.observer.bucket_done(self.name, self.counts, is_finished=not (problems or lacks_more))

    # One round

    def _source_keys(self) -> Iterator[Sequence[str]]:
        """Yields the keys in order. They are listed first, because removals would disturb a walk of the drives."""
        stores, progress = self._context.stores, PlannedProgress(is_complete=True)
        stores.journal.clear_listings()
        stores.journal.add_listing(SOURCE, self._counted(progress))
        stores.workers.progress = progress
        keys = (key for key in stores.journal.keys(self.name) if stores.journal.has_listed(SOURCE, key))
        for some in batched(keys, _BATCH_VERSIONS, strict=False):
            yield list(self._pair.read_ahead(some))

    def _counted(self, progress: PlannedProgress) -> Iterator[ListedObject]:
        for count, version in enumerate(self._pair.source_versions()):
            if not count % 1000:
                self._context.observer.listing(self.name, count)
            progress.files += version.is_latest
            progress.size_bytes += version.size_bytes
            refusal = self._pair.refusal_of(version.key) if version.id == UNKNOWN else ""
            if refusal:  # A folder, or a name that is not UTF-8, cannot be looked up as a key later.
                self._fail(version.key, refusal)
            if refusal.startswith(UNLISTABLE):
                self.round.folders.add(version.key.removeprefix("/"))
            else:
                yield version

    def _read(self, keys: Sequence[str]) -> list[KeyState]:
        states = read_states(self._context.stores, self.name, keys)
        return states if self._clients is None else [each.without_pruned() for each in states]

    def _due(self, states: Sequence[KeyState]) -> Iterator[KeyState]:
        """Yields the keys that need work and may get it."""
        states = [each for each in states if each.original.versions]
        for whole in states if self._clients is None else self._clients.untouched(states):
            state = whole if self._clients is None else whole.appendable()
            if state.would_regress:
                self._fail(state.key, OTHER_VERSIONS)
            elif state.has_own_placeholders and (refusals := state.refusals):
                self.round.problems[state.key] = [ImportProblem(self.name, state.key, *each) for each in refusals]
                self.round.problems[state.key] += whole.buried_problems(self.name)
                self.round.marked.add(state.key)
                if self._clients is None:  # An interrupted start may have created only their rows.
                    self.placeholders.cover([state])
            else:
                yield state

    def _batches(self, states: Iterator[KeyState]) -> Iterator[Sequence[KeyState]]:
        """The space is measured again after each batch. A key for which there is none waits for the next round."""
        space, batch, count, size_bytes, room_bytes = self._context.space, list[KeyState](), 0, 0, 0
        for state in states:
            key_bytes = state.missing_bytes + _VERSION_BYTES * len(state.plan.versions)
            if batch and (count >= _BATCH_VERSIONS or size_bytes + key_bytes > room_bytes):
                yield batch
                batch, count, size_bytes = [], 0, 0
            if self.round.failures_in_a_row >= _FAILURES_MAX:
                self._skip(state, _NOT_TRIED)
            elif not batch and state.plan.missing and not space.has_room_for(key_bytes):
                self.round.needed_bytes.append(key_bytes)
                self._skip(state, _NO_ROOM.format(describe_size(space.stored_bytes(key_bytes))))
            else:
                room_bytes = room_bytes if batch else space.room_bytes()
                batch.append(state)
                count, size_bytes = count + len(state.plan.versions), size_bytes + key_bytes
        if batch:
            yield batch

    def _skip(self, state: KeyState, reason: str) -> None:
        self._fail(state.key, reason, may_pass=True)
        if self._clients is not None and state.placeholders:
            self.round.marked.add(state.key)
        elif state.needs_placeholders:
            self.round.exposed.add(state.key)

    # One batch

    def _move(self, batch: Sequence[KeyState]) -> None:
        keys = self._batch = [each.key for each in batch]
        if self._clients is not None:
            self._clients.note(keys)
        self.placeholders.withdraw(batch)
        self.round.problems |= {key: [] for key in keys}
        self._copy(batch)
        # Both stores are read again, so that the proof owes nothing to the earlier reads.
        wholes = self._read(keys)
        for whole in wholes:
            self.round.problems[whole.key] += whole.buried_problems(self.name)
        states = [whole.without(each.excluded) for whole, each in zip(wholes, batch, strict=True)]
        had_placeholders = {each.key for each in batch if each.placeholders}
        self.placeholders.cover(each for each in states if each.key in had_placeholders)
        self.round.marked |= {each.key for each in states if each.key in had_placeholders and each.unmoved}
        self._cover_if_room([each for each in states if each.key not in had_placeholders])
        self._batch = ()
        self._release([each for each in wholes if not self.round.problems[each.key]])

    def _copy(self, batch: Sequence[KeyState]) -> None:
        stores, is_served = self._context.stores, self._clients is not None

        def plan_of(state: KeyState) -> KeyPlan:
            return self._read([state.key])[0].without(state.excluded).plan

        work_on = partial(KeyImport, self._pair, stores.journal, rechecks=not is_served, is_dry=False)
        works = [work_on(each.key, new_plan=partial(plan_of, each) if is_served else None) for each in batch]

        def copy(state: KeyState, work: KeyImport) -> JobResult:
            with self._surviving_key(state.key):
                if self.round.failures_in_a_row >= _FAILURES_MAX:
                    self._fail(state.key, _NOT_TRIED, may_pass=True)
                else:
                    work.run(state.plan, stores.destination.account.session.pause)
                    self.round.failures_in_a_row = self.round.failures_in_a_row + 1 if work.has_given_up else 0
            return JobResult(JobStatus.COPIED, state.key)

        jobs = [
            TransferJob(state.key, state.key, state.missing_bytes, partial(copy, state, work))
            for state, work in zip(batch, works, strict=True)
        ]
        list(stores.workers.run(jobs, partial(self._context.observer.copying, self.name, stores.workers.progress)))
        stores.destination.account.session.check()
        for state, work in zip(batch, works, strict=True):
            self.counts.add(work.counts)
            self.counts.unchanged += len(state.plan.versions) - len(state.plan.missing)
            self.round.problems[work.key] += work.problems
            if work.has_given_up:
                self.round.postponed.add(work.key)

    def _release(self, states: Sequence[KeyState]) -> None:
        """Removes MinIO's files of the keys whose copies can be proven."""
        context, removals = self._context, self._context.removals
        keeps_files = removals is None or is_elsewhere(removals.drives, self.name)
        if states:
            context.stores.workers.pieces(states, partial(self._compare, keeps_files=keeps_files))
        equal = [each for each in states if not self.round.problems[each.key]]
        if removals is None or keeps_files or not equal:
            return
        shortfalls = self._proof.shortfalls(equal)
        for key, reason in shortfalls.items():
            self._fail(key, f"its copy lacks full redundancy ({reason}), so its files are kept", may_pass=True)
        context.check_source()
        proven = {each.key: data_directories(removals.drives, self.name, each.key) for each in equal}
        if proven := {key: directories for key, directories in proven.items() if key not in shortfalls}:
            kept = removals.remove(self.name, proven)
            self.round.moved_count += len(proven) - len(kept)
            for key, error in kept.items():
                self._fail(key, f"it has been moved, but its files cannot be removed: {described(error)}")

    def _compare(self, state: KeyState, *, keeps_files: bool) -> None:
        with self._surviving_key(state.key):
            self._proof.check_versions(state)
            if self._clients is None:
                self._proof.complete_adopted(state)
            if not keeps_files:
                self._proof.check_deletions(state)
                self._proof.check_contents(state)

    # What stays in MinIO's files

    def _cover(self, keys: Sequence[str]) -> None:
        self.placeholders.cover(self._read(keys))
        self._batch = ()

    def _cover_if_room(self, states: Sequence[KeyState]) -> None:
        """Without space for all placeholders, only the keys with copies get them. The others need a gap."""
        missing = [each for each in states if each.needs_placeholders]
        has_room = self._context.space.has_room_for_markers(sum(len(each.needs_placeholders) for each in missing))
        covered = [each for each in missing if has_room or each.copies]
        self.round.exposed |= {each.key for each in missing}
        self.placeholders.cover(covered)
        self.round.exposed -= {each.key for each in covered}
        self.round.marked |= {each.key for each in covered if each.unmoved}

    def _fail(self, key: str, reason: str, *, may_pass: bool = False) -> None:
        self.round.problems[key] = [ImportProblem(self.name, key, "", reason)]
        if may_pass:
            self.round.postponed.add(key)

    @contextmanager
    def _surviving_key(self, key: str) -> Iterator[None]:
        try:
            yield
        except Stopped:
            raise
        except Exception as error:  # The boundary of a key's work, whose files are then kept.
            self._fail(key, described(error), may_pass=not isinstance(error, NotCopyable))

    @contextmanager
    def _surviving(self) -> Iterator[None]:
        try:
            yield
        except Stopped, TakeoverError:
            raise
        except Exception as error:  # The boundary of a bucket's work, after which close() covers its keys.
            self.round.failure = described(error).removeprefix(f"{self.name}: ")


def move_in_rounds(buckets: Sequence[MovingBucket], context: MoveContext, *, patience_s: float) -> None:
    """Repeats the keys that have failed or found no space, as long as others make progress.

    patience_s: How long to wait for the space of aborted uploads, which the cluster frees in the background.
    """
    due = buckets
    while due:
        moved_count = sum(each.move_keys() for each in due)
        due = [each for each in due if each.has_work]
        needed_bytes = min((size for each in due for size in each.round.needed_bytes), default=0)
        if not moved_count:
            if not (needed_bytes and patience_s):
                return
            context.observer.notice(f"waiting up to {patience_s:.0f} s for space to become free")
            if not context.space.await_room(needed_bytes, patience_s):
                return
            patience_s = 0.0
