"""One node's work on one flow: following the rows of its lanes, and working off their backlog.

The cursors pass a row only when its change is delivered, unwanted or in the backlog. The backlog takes what would hold
up other changes: failed ones, large objects, and keys that are being sent already. While the destination as a whole
fails, the cursors stay where they are, so an outage writes nothing.
"""

import logging
import math
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import islice
from typing import NamedTuple

from objstore.client.copying.stores import ChangeResult, Outcome
from objstore.client.errors import ClientError
from objstore.core.bucket_replication.progress import BacklogEntry, LaneProgress, Nomination, ReplicationFlow
from objstore.core.bucket_replication.rules import ReplicationRules
from objstore.core.errors import DomainError
from objstore.core.timestamp import ZERO
from objstore.core.version_names import versions_container
from objstore.core.wire.row_feed import ALL_LANES, LARGE_BYTES, lane_of
from objstore.http.wsgi.internal_client import ListingFailed
from objstore.jobs.copier.nominations import nominations_of
from objstore.jobs.copier.sender import POSTPONED, UNSEEN, CopierContext, FlowSender
from objstore.proxy.bucket_replication.service import replication_of
from objstore.proxy.bucket_replication.state import ReplicationUnavailable

PAGE_ROWS = 1000
BUSY_PAUSE_S = 0.25
"""The pause while changes keep arriving. It lets a batch build up."""
HINT_S = 0.5
"""The time between two looks at the local database, which shows a change without a request."""
SAVE_S, IDLE_SAVE_S = 1.0, 60.0
OUTAGE_RETRY_MAX_S = 10.0
RETRY_MIN_S, RETRY_MAX_S = 0.5, 300.0
QUIET_ATTEMPTS = 3
"""A change that is unavailable counts as failed from this attempt on."""
UNSEEN_ATTEMPTS = 10
"""A row whose change never appears belongs to a write that was not acknowledged. These attempts take four minutes."""
_BACKLOG_PAGE = 256
_SHARED_BACKLOG_S = 2.0
OUTAGES = (ClientError, DomainError, ListingFailed)
_log = logging.getLogger("objstore.container-copier")


class QuietRound(NamedTuple):
    """A round that has reached the end of every replica without finding a row.

    started_s, point_s: Its start in monotonic time, and its recovery point.
    paths: The databases that it has read, including shards.
    """

    started_s: float
    point_s: float
    paths: Sequence[str]


class FlowCopier:
    """follow() and work_off() each belong to one green thread.

    hint: Returns a value that changes with this node's replica of the bucket's database, if it has one.
    rules: The rules for the destination when follow() last read them, or None.
    progress: The statement about the lanes that follow() has adopted, or None.
    quiet: The last round if it was quiet, and no other has begun.
    has_backlog: The backlog may have entries.
    changed_s: The monotonic time at which there was last something to send.
    behind_s, working_off_s: The monotonic times since which follow() and work_off() have had more to do, or infinity.
    background_error: The reason why the backlog or the upkeep has last failed, or "".
    """

    def __init__(self, context: CopierContext, flow: ReplicationFlow, hint: Callable[[], object]) -> None:
        self.flow = flow
        self.context = context
        self.sender = FlowSender(context, flow)
        self.replication = replication_of(context.environ)
        self.rules: ReplicationRules | None = None
        self.databases: Sequence[str] = ()
        self.progress: LaneProgress | None = None
        self.quiet: QuietRound | None = None
        self.has_backlog = True
        self._state, self._clock, self.hint = self.replication.state, self.replication.state.clock, hint
        self.changed_s, self.behind_s, self.working_off_s = self._clock.monotonic(), math.inf, math.inf
        self.background_error = ""
        self._seen: object = None
        self._saved: LaneProgress | None = None
        self._saved_s = self._poll_s = self._backlog_s = -math.inf
        self._retry_s = 0.0

    @property
    def held_lanes(self) -> int:
        """The lanes that no other node may take yet."""
        lanes = self.sender.lanes | (self.progress.lanes if self.progress else 0)
        return lanes | sum({1 << lane_of(key) for key in self.sender.keys})

    def wake(self) -> None:
        """Makes the next calls of follow() and work_off() look for work."""
        self._poll_s = self._backlog_s = -math.inf

    def retire(self) -> None:
        """Takes the place of follow() for a flow that a later one has replaced."""
        self.rules, self.progress, self.quiet = ReplicationRules(()), None, None
        self.databases = [
            f"{self.flow.account}/{name}" for name in (self.flow.bucket, versions_container(self.flow.bucket))
        ]

    def note_unchanged(self, at_s: float) -> None:
        """Advances the recovery point, because no database has changed from the quiet round to a monotonic time."""
        if self.progress is not None and self.quiet is not None:
            point_s = self.quiet.point_s + max(at_s - self.quiet.started_s, 0.0)
            self.progress = replace(self.progress, point_s=min(point_s, self._clock.now().seconds))

    def next_statement(self) -> LaneProgress:
        """Returns the progress with a new serial number, for the caller to store. No round may be running."""
        assert self.progress is not None
        self.progress = replace(self.progress, serial=self._state.serial_after(self.progress.serial))
        return self.progress

    # Following the rows

    def follow(self) -> float:
        """Processes the next rows if that is due, and returns the seconds to pause."""
        now_s, seen = self._clock.monotonic(), self.hint()
        is_adopted = self.sender.lanes == (self.progress.lanes if self.progress else 0)
        if now_s >= self._poll_s or not is_adopted or (seen != self._seen and not self._retry_s):
            self._seen, self.quiet = seen, None
            try:
                pause_s, self._retry_s = self._round(), 0.0
            except OUTAGES as error:
                self._retry_s = pause_s = min(max(2 * self._retry_s, RETRY_MIN_S), OUTAGE_RETRY_MAX_S)
                self.behind_s = math.inf
                self._note_error(str(error))
                with suppress(ReplicationUnavailable):
                    self._save(is_urgent=False)
            self._poll_s = self._clock.monotonic() + pause_s
        return max(min(self._poll_s - self._clock.monotonic(), HINT_S), 0.0)

    def _round(self) -> float:
        flow, started_s, now_s = self.flow, self._clock.monotonic(), self._clock.now().seconds
        bucket = self.replication.followed_bucket(flow.account, flow.bucket)
        self.rules, self.databases = flow.rules_in(bucket.rules), bucket.databases
        progress, rules = self._adopt(self.rules), self.rules
        if progress is None or not (rules.enabled and flow.endpoint):
            return self._pause_s()
        page = self.replication.feed.page(self.databases, progress.cursors, progress.lanes, PAGE_ROWS)
        # A rule, a database or versioning that was added meanwhile may concern these rows.
        if self.replication.followed_bucket(flow.account, flow.bucket) != bucket:
            return 0.0
        nominations = nominations_of(page.rows, rules, has_versions=bucket.has_versions)
        self.deliver(rules, list(nominations), progress.point_s)
        # Only the end counts: a row that is overwritten before it is read moves there.
        point_s = min(now_s, page.now_s) if page.is_complete else progress.point_s
        sent, self.sender.sent = self.sender.sent, Counter()
        count, size_bytes = progress.sent_count + sent["count"], progress.sent_bytes + sent["bytes"]
        self.progress = replace(
            progress, cursors=page.cursors, point_s=point_s, sent_count=count, sent_bytes=size_bytes
        )
        self._note_error(self.background_error)
        self._save(is_urgent=not page.rows)
        if page.is_complete and page.has_all and not (page.rows or page.has_more):
            self.quiet = QuietRound(started_s, min(now_s, page.now_s), page.paths)
        self.changed_s = self._clock.monotonic() if page.rows else self.changed_s
        self.behind_s = min(self.behind_s, started_s) if page.has_more else math.inf
        return 0.0 if page.has_more else started_s + self._pause_s() - self._clock.monotonic()

    def _pause_s(self) -> float:
        idle_s = self._clock.monotonic() - self.changed_s
        return min(max(idle_s / 2, BUSY_PAUSE_S), self.context.settings.poll_interval)

    def _adopt(self, rules: ReplicationRules) -> LaneProgress | None:
        """Returns the progress of the lanes that this node has now."""
        lanes = self.sender.lanes
        if self.progress is not None and self.progress.lanes != lanes:
            if rules.rules and self.flow.endpoint:
                self._save(is_urgent=True)
            self.progress = None
        if self.progress is None and lanes:
            snapshot = self._state.snapshot(self.flow)
            serial = max((each.serial for each in snapshot.progress), default=0)
            self.progress = replace(snapshot.joined(rules, lanes), serial=serial)
            self._saved, self._backlog_s = None, -math.inf
        if self.progress is not None and rules.rules:
            self.progress = self.progress.under(rules)
        return self.progress

    def _save(self, *, is_urgent: bool) -> None:
        progress, saved, age_s = self.progress, self._saved, self._clock.monotonic() - self._saved_s
        if progress is None:
            return
        has_changed = saved is None or replace(saved, point_s=progress.point_s) != progress
        if (has_changed and (is_urgent or age_s >= SAVE_S)) or age_s >= IDLE_SAVE_S:
            self.progress = self._saved = self._state.save_progress(self.flow, progress)
            self._saved_s = self._clock.monotonic()

    def _note_error(self, error: str) -> None:
        """Records the state of the destination, and logs when it begins or ceases to fail."""
        if self.progress is None:
            return
        where = self.flow.bucket, str(self.flow.destination)
        if error and not self.progress.error:
            _log.warning("bucket=%r destination=%r problem=%r: not replicated; will retry", *where, error)
        elif self.progress.error and not error:
            _log.info("bucket=%r destination=%r: replication has resumed", *where)
        self.progress = replace(self.progress, error=error[:300])

    # The backlog

    def deliver(self, rules: ReplicationRules, nominations: Sequence[Nomination], point_s: float | None) -> None:
        """Sends nominations or adds them to the backlog. Raises one of OUTAGES."""
        large = {each.key for each in nominations if each.size_bytes > LARGE_BYTES}
        left = self.sender.send(rules, [each for each in nominations if each.key not in large])
        left |= {each: POSTPONED for each in nominations if each.key in large}
        if left:
            entries = [self._after(BacklogEntry(each, point_s), result) for each, result in left.items()]
            self._state.change_backlog(self.flow, entries)
            self.has_backlog, self._backlog_s = True, -math.inf

    def work_off(self) -> None:
        """Tries the entries of the backlog that are due. Raises one of OUTAGES."""
        rules, lanes, started_s = self.rules, self.sender.lanes, self._clock.monotonic()
        if started_s < self._backlog_s or not (lanes and rules and rules.enabled):
            return
        self.working_off_s = started_s
        self._backlog_s, wait_s = math.inf, IDLE_SAVE_S if lanes == ALL_LANES else _SHARED_BACKLOG_S
        try:
            entries, has_any = self._state.backlog(self.flow, lanes), False
            while (page := list(islice(entries, _BACKLOG_PAGE))) and rules == self.rules:
                has_any = True
                wait_s = min([wait_s, *map(self._wait_s, self._retry(rules, page))])
        except BaseException:
            self._backlog_s = -math.inf
            raise
        finally:
            self.working_off_s = math.inf
        self.has_backlog = has_any or self._backlog_s < 0
        self._backlog_s = min(self._backlog_s, self._clock.monotonic() + max(wait_s, BUSY_PAUSE_S))

    def _retry(self, rules: ReplicationRules, entries: Sequence[BacklogEntry]) -> list[BacklogEntry]:
        """Returns the entries that remain."""
        due = [each for each in entries if not (self._wait_s(each) or _may_be_paused(each.nomination.key, rules))]
        remaining = [each for each in entries if self._wait_s(each)]
        while due:
            count = self._batch_length(due)
            some, due = due[:count], due[count:]
            left = self.sender.send(rules, [each.nomination for each in some])
            failed = [self._after(each, left[each.nomination]) for each in some if each.nomination in left]
            kept = {each.nomination: each for entry in failed for each in _continued(entry)}
            self._state.change_backlog(self.flow, kept.values(), [each for each in some if each.nomination not in kept])
            remaining += kept.values()
            if len(left) < len(some):
                self.changed_s = self._clock.monotonic()
        return remaining

    def _batch_length(self, entries: Sequence[BacklogEntry]) -> int:
        """Returns how many entries to send before the result is stored, so that little is sent again after a crash."""
        large = [index for index, each in enumerate(entries) if each.nomination.size_bytes > LARGE_BYTES]
        return next(iter(large[2 * self.context.settings.concurrency :]), len(entries))

    def _after(self, entry: BacklogEntry, result: ChangeResult) -> BacklogEntry:
        """Returns an entry after an attempt with this result."""
        if result == POSTPONED:
            return entry
        attempts = entry.attempts + 1
        has_failed = result != UNSEEN and (result.outcome is Outcome.REFUSED or attempts >= QUIET_ATTEMPTS)
        reason = (result.reason[:300] or result.outcome.value) if has_failed else ""
        if reason and not entry.reason:
            where = self.flow.bucket, entry.nomination.key, str(self.flow.destination)
            _log.warning("bucket=%r key=%r destination=%r problem=%r: not replicated; will retry", *where, reason)
        due_s = self._clock.now().seconds + min(RETRY_MIN_S * 2 ** min(attempts - 1, 16), RETRY_MAX_S)
        return replace(entry, attempts=attempts, reason=reason, due_s=due_s)

    def _wait_s(self, entry: BacklogEntry) -> float:
        wait_s = entry.due_s - self._clock.now().seconds
        return wait_s if 0 < wait_s <= RETRY_MAX_S else 0.0  # A longer wait comes from a wrong clock.


def _may_be_paused(key: str, rules: ReplicationRules) -> bool:
    """Returns whether only a disabled rule may want a key, whose entries must then not be dropped as unwanted."""
    has_disabled = any(not rule.is_enabled and key.startswith(rule.prefix or "") for rule in rules.rules)
    return has_disabled and all(rule.tags for rule in rules.for_key(key))


def _continued(entry: BacklogEntry) -> list[BacklogEntry]:
    """Returns the entry, or its successors if its change has never appeared. Its row may have replaced another."""
    if entry.reason or entry.attempts < UNSEEN_ATTEMPTS:
        return [entry]
    whatever = entry.nomination._replace(written=ZERO.internal, changed=ZERO.internal)
    return [BacklogEntry(whatever._replace(is_deleted=each), entry.point_s) for each in (False, True)]
