"""Moves the lines of a node's spool into the queues of its audit targets, from which container-notifier delivers them.

A cursor in a locked file marks what has been queued, so any proxy worker can continue where another has stopped. It
advances after a quorum has the rows, so a crash causes duplicates and no gap. While a queue is full or unavailable the
lines wait in the spool, and those that the spool deletes meanwhile are counted as lost.
"""

import fcntl
import logging
import os
from collections import Counter
from pathlib import Path

from objstore.cluster.activity.node_records import NodeRecords
from objstore.core.activity.json_lines import json_lines
from objstore.core.activity.record import loss_record
from objstore.core.wire.audit_batch import audit_rows, packed_batches
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.events import EVENTS, EventQueueError, EventService
from objstore.http.wsgi.internal_client import InternalClient
from objstore.proxy.middleware.monitoring.activity import losses
from objstore.runtime import green
from objstore.runtime.clock import Clock
from objstore.runtime.host.writes import write_all
from objstore.runtime.telemetry.line_spool import SpoolCursor, SpoolPage

INTERVAL_S = 2.0
BACKLOG_MAX = 100_000
"""The most batches in a queue. Half of its limit is also left to bucket events, whose writes fail if it is full."""
CLOSING_S = 10.0
"""The time for which a target that was taken out of the settings is still served, so that it learns of that change."""
_PAGE_BYTES = 1 << 20
_CHECK_INTERVAL_S = 10.0
_WARNING_INTERVAL_S = 60.0
_log = logging.getLogger("objstore.activity")


class AuditShipper:
    """`client` sends requests to the proxy's own pipeline."""

    def __init__(self, records: NodeRecords, client: InternalClient, clock: Clock) -> None:
        self._records = records
        self._client = client
        self._clock = clock
        self._node = records.node_name()
        self._thread = green.ThreadPool(1)
        self._warned_until_s: dict[str, float] = {}
        self._space: Counter[str] = Counter()
        self._checked_s: dict[str, float] = {}

    def run(self, stop: green.Future) -> None:
        """Queues lines until `stop` is set, or until there is no target."""
        current = self._records.settings.audit_targets
        closing = [path.stem for path in self._records.spool.directory.glob("*.cursor") if path.stem not in current]
        closing_until_s = self._clock.monotonic() + CLOSING_S
        while (current or closing) and not stop.is_set:
            is_closed = self._clock.monotonic() >= closing_until_s
            for target in (*current, *closing):
                self.ship(target)
            while is_closed and closing:
                self._thread.run(self._records.cursor_file(closing.pop()).unlink, True)
            green.sleep(INTERVAL_S)

    def ship(self, target: str) -> None:
        """Queues all waiting lines for a target, unless another process is doing so. A failure is logged."""
        try:
            lock = self._thread.run(_locked, self._records.cursor_file(target))
            if lock is None:
                return
            try:
                while self._ship_page(target, lock):
                    pass
            finally:
                os.close(lock)
        except (EventQueueError, OSError) as error:
            if self._clock.monotonic() >= self._warned_until_s.get(target, 0.0):
                self._warned_until_s[target] = self._clock.monotonic() + _WARNING_INTERVAL_S
                _log.warning("target=%s problem=%r: audit records wait on this node; will retry", target, str(error))

    def _ship_page(self, target: str, lock: int) -> bool:
        """Returns whether more lines may be waiting. Raises EventQueueError or OSError."""
        page, lost_count, is_last = self._thread.run(self._next_page, lock)
        if page.missed_count:
            # The loss is counted now, and is reported to the target once that works again.
            self._thread.run(_save, lock, page.cursor, lost_count + page.missed_count)
            losses.count_loss(losses.AUDIT_TARGET, page.missed_count, f"the spool overflowed before {target} took them")
            return True
        if not page.data:
            return False
        environ = self._client.services()
        queues: EventService = environ[EVENTS]
        self._check_space(queues, environ, target)
        notice = json_lines([loss_record(self._clock.now().seconds, lost_count)], self._node) if lost_count else b""
        batches = self._thread.run(packed_batches, notice + page.data)
        queues.store(environ, audit_rows(target, batches, self._clock.now(), os.urandom(6).hex()))
        self._space[target] -= len(batches)
        self._thread.run(_save, lock, page.cursor, 0)
        return not is_last

    def _check_space(self, queues: EventService, environ: Environ, target: str) -> None:
        """Raises EventQueueError unless the target exists and its queue has space. That is believed for a while."""
        if self._space[target] > 0 and self._clock.monotonic() < self._checked_s[target] + _CHECK_INTERVAL_S:
            return
        self._space[target], known = 0, queues.registry(environ).live.get(target)
        if known is None:
            raise EventQueueError(f"There is no event target {target}. Add it with: objstore events add")
        limit = max(1, min(BACKLOG_MAX, known.backlog_limit // 2))
        self._space[target] = limit - queues.entries(environ, target, "", 1)[1]
        self._checked_s[target] = self._clock.monotonic()
        if self._space[target] <= 0:
            raise EventQueueError(f"The backlog of the event target {target} is full.")

    def _next_page(self, lock: int) -> tuple[SpoolPage, int, bool]:
        """Returns the next lines, the number of unreported losses, and whether the spool ends soon after the lines.

        After a new loss, the page has no lines, and its cursor is that of the oldest line.
        """
        text, _, lost = os.pread(lock, 128, 0).decode("ascii", "replace").strip().partition(" ")
        cursor = SpoolCursor.parse(text) or SpoolCursor()  # After a power loss, the file may be empty.
        page = self._records.spool.read(cursor, _PAGE_BYTES)
        is_last = len(page.data) < _PAGE_BYTES // 2 and page.cursor.segment == cursor.segment
        if page.missed_count:
            segment = page.cursor.segment
            page = SpoolPage(b"", SpoolCursor(segment, 0, segment), page.missed_count)
        return page, int(lost) if lost.isdigit() else 0, is_last


def _locked(path: Path) -> int | None:
    """Returns the locked descriptor of a cursor's file, or None if the file is missing or another process has it."""
    try:
        fd = os.open(path, os.O_RDWR)
    except FileNotFoundError:
        return None
    try:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(fd)
        return None
    return fd


def _save(lock: int, cursor: SpoolCursor, lost_count: int) -> None:
    """Overwrites the file in one write of a fixed size, so that it is never partly old."""
    write_all(lock, f"{cursor} {lost_count}".ljust(100).encode(), 0)
