"""The sync of one container in one pass: first the rows that should be there by now, then this replica's new rows.

Each primary of a container has its own database with its own two sync points (storage/db/container/sync_rows.py). In
each pass it performs two steps:

1. It syncs all unconfirmed rows between point 2 and point 1, which it has tried or left to other primaries in earlier
   passes. The remote cluster is queried first, so a row that another primary has sent costs one HEAD. Point 2 advances
   as far as all rows are confirmed.
2. It syncs its own share of the rows above point 1. The primaries divide these rows by a hash of the name. Point 1
   advances as far as the rows were tried.

No primary waits for another, most objects are sent once, and a row that no primary could send holds point 2 back until
it succeeds.

Failures are bounded. A step ends if the remote cluster is unreachable or refuses several consecutive rows, or after
many rows have failed individually. The same rows never end a step twice: step 1 resumes after them in the next pass,
and point 1 advances past the rows that were tried.
"""

import hashlib
import logging
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field

from objstore.backend.daemon.pass_ import FAILURES
from objstore.jobs.sync.peer import RowSyncResult, RowSyncStatus
from objstore.jobs.sync.progress import ContainerSyncProgress
from objstore.runtime.concurrency.bounded_map import bounded_map
from objstore.storage.db.container.broker import ContainerBroker
from objstore.storage.db.container.sync_rows import ContainerSyncState, SyncRow, raise_points, rows_after

BATCH = 64
"""The number of rows between two checks of the clock, and between two updates of the sync points."""
FAILED_ROWS_MAX = 100
"""The number of individually failed rows that ends a step."""
UNAVAILABLE_ROWS_MAX = 3
"""The number of rows, without a success between them, for which the remote cluster may be unreachable or refuse.

The step then ends. Rows that are already in flight still complete.
"""
_LOGGED_AT_MOST = 5
_log = logging.getLogger("objstore.container-sync")


@dataclass(frozen=True, slots=True)
class SyncShare:
    """This replica's index among the container's primaries, and the number of primaries."""

    index: int
    count: int

    def owns(self, name: str) -> bool:
        digest = hashlib.md5(name.encode("utf-8", "surrogateescape"), usedforsecurity=False).digest()
        return int.from_bytes(digest[:8], "big") % self.count == self.index


@dataclass(slots=True)
class ContainerSyncRun:
    """The work on one container in one pass.

    bring: Syncs one row.
    concurrency: The number of rows that are synced concurrently.
    has_time: Is called with the step's number before each batch, and returns whether the step may continue.
    """

    broker: ContainerBroker
    state: ContainerSyncState
    share: SyncShare
    progress: ContainerSyncProgress
    bring: Callable[[SyncRow], RowSyncResult]
    concurrency: int
    has_time: Callable[[int], bool]
    counts: Counter[str] = field(default_factory=Counter)
    ended_by: RowSyncResult | None = None
    """The result that ended the most recent step early, if the remote cluster was the cause."""
    _tried: int = field(init=False, default=-1)
    _done: int = field(init=False, default=-1)
    _unavailable: int = field(init=False, default=0)
    _failed: int = field(init=False, default=0)

    def run(self) -> Counter[str]:
        """Runs both steps, and returns the counts for the pass."""
        self._tried, self._done = self.state.tried, self.state.done
        for step in (self._check_others, self._do_own):
            self._unavailable = self._failed = 0
            self.ended_by = None
            if not step():
                _log.info("container=%r: the target or database changed; sync restarts", self.state.info.path)
                break
        return self.counts

    # Step 1. Both steps return False if their progress could not be recorded.

    def _check_others(self) -> bool:
        begin = max(self.progress.resume, self._done)
        for after, through in ((begin, self._tried), (self._done, begin)):
            position = after
            while rows := self._rows(position, through):
                if not (self.has_time(1) and self._may_continue()):
                    self.progress.resume = position
                    return True
                self._sync_batch([row for row in rows if row.row_id not in self.progress.confirmed])
                position = rows[-1].row_id
                if not self._note_done():
                    return False
        self.progress.resume = -1
        return True

    def _note_done(self) -> bool:
        """Raises point 2 as far as all rows are confirmed. Returns False if the container's target has changed."""
        reached = self._done
        for rows in self._batches(self._done, self._tried):
            now = self.progress.reached(reached, [row.row_id for row in rows])
            if now == reached:
                break
            reached = now
            if reached != rows[-1].row_id:
                break
        if reached == self._done:
            return True
        self._done = reached
        self.progress.forget_through(reached)
        return self._save_points()

    # Step 2

    def _do_own(self) -> bool:
        while self.has_time(2) and self._may_continue():
            rows = self._rows(self._tried, None)
            if not rows:
                break
            untried = self._sync_batch([row for row in rows if self.share.owns(row.name)])
            self._tried = min(untried, default=rows[-1].row_id + 1) - 1
            if not self._save_points():
                return False
        return True

    # Both steps

    def _sync_batch(self, rows: Sequence[SyncRow]) -> list[int]:
        """Syncs rows, and returns the ROWIDs that were not tried because the step ended.

        Manifests are sent last, because the other rows may be their segments.
        """
        untried = []
        for is_manifest in (False, True):
            batch = [row for row in rows if row.is_manifest == is_manifest]
            for row, result in zip(batch, bounded_map(self.concurrency, self._sync_row, batch), strict=True):
                if result is None:
                    untried.append(row.row_id)
                else:
                    self._count(row, result)
        return untried

    def _sync_row(self, row: SyncRow) -> RowSyncResult | None:
        if not self._may_continue():
            return None
        result = self.bring(row)
        if result.verdict is RowSyncStatus.DONE:
            self._unavailable = 0
        elif result.verdict is RowSyncStatus.FAILED:
            self._failed += 1
        else:
            self._unavailable += 1
            if self._unavailable >= UNAVAILABLE_ROWS_MAX:
                self.ended_by = result
        return result

    def _count(self, row: SyncRow, result: RowSyncResult) -> None:
        if result.verdict is RowSyncStatus.DONE:
            self.progress.confirmed.add(row.row_id)
            self.counts["deletes" if row.is_deleted else "confirmed" if result.is_known else "puts"] += 1
            return
        self.counts[FAILURES] += 1
        if self.counts[FAILURES] <= _LOGGED_AT_MOST:
            _log.warning(
                "container=%r object=%r reason=%r: not synced; will retry", self.state.info.path, row.name, result.why
            )

    def _may_continue(self) -> bool:
        return self.ended_by is None and self._failed < FAILED_ROWS_MAX

    def _rows(self, after: int, through: int | None) -> list[SyncRow]:
        return self.broker.database.read(lambda connection: rows_after(connection, after, through, BATCH))

    def _batches(self, after: int, through: int) -> Iterator[list[SyncRow]]:
        while rows := self._rows(after, through):
            yield rows
            after = rows[-1].row_id

    def _save_points(self) -> bool:
        tried, done = self._tried, self._done
        return self.broker.database.write(lambda connection: raise_points(connection, self.state, tried, done))
