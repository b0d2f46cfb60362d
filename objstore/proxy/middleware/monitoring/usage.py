"""Counts a proxy worker's requests by user and by bucket, and reports usage to Prometheus.

The worker sums the records of its requests (activity/feed.py) in memory, and adds the sums to the node's ledger every
few seconds. A client cannot make names: a user's name has been authenticated, and a bucket gets its row with its first
successful request.
"""

import logging
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress

import apsw

from objstore.core.activity.record import S3, RequestRecord
from objstore.core.errors import DomainError
from objstore.core.rate_limits import BUCKET, USER
from objstore.core.usage import ANONYMOUS, CLASS, bounded, day_of, split_counted, summed
from objstore.http.status import HTTPStatus
from objstore.runtime import green
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.telemetry.exposition import MetricDefinition, MetricFamily
from objstore.storage.db.connection import Busy
from objstore.storage.db.usage_ledger import UsageLedger, UsageRows

SAVE_DELAY_S = 2.0
STORED_AGE_S = 60.0
"""The time for which scrapes reuse the stored sizes, which come from the drives of all nodes."""
_STORED_WAIT_S = 3.0
_SCRAPE = "GetMetrics"
_UNCONFIRMED_MAX = 5000
"""The most buckets that are not known to exist for which counts are held until the next save."""
_LEDGER_ERRORS = (apsw.Error, Busy, OSError)
_log = logging.getLogger("objstore.usage")


def _definitions(kind: str) -> tuple[MetricDefinition, ...]:
    """Returns the metrics of a kind, in the order of UsageCounts and then the stored bytes."""
    name, labels = f"objstore_{kind}", (USER, "id") if kind == USER else (kind,)
    return (
        MetricDefinition(f"{name}_requests_total", "counter", "Requests.", labels),
        MetricDefinition(f"{name}_throttled_total", "counter", "Requests above a limit.", labels),
        MetricDefinition(f"{name}_received_bytes_total", "counter", "Bytes received.", labels),
        MetricDefinition(f"{name}_sent_bytes_total", "counter", "Bytes sent.", labels),
        MetricDefinition(f"{name}_stored_bytes", "gauge", "Bytes stored, cluster-wide.", labels),
    )


_BY_KIND = {kind: _definitions(kind) for kind in (BUCKET, USER)}
_OF_CLASS = MetricDefinition("objstore_class_stored_bytes", "gauge", "Bytes stored, cluster-wide.", (CLASS,))
DEFINITIONS = (*_BY_KIND[BUCKET], *_BY_KIND[USER], _OF_CLASS)
_COUNTERS, _GAUGES = slice(0, 4), slice(4, 5)


class UsageMeter:
    """The counts of one worker.

    stored: Returns the StoredSize by kind and name for the whole cluster. It blocks, and raises DomainError or OSError.
    """

    def __init__(
        self,
        ledger: UsageLedger,
        names_max: int,
        stored: Callable[[], UsageRows],
        now: Callable[[], float] = time.time,
        spawn: Callable[[Callable[[], None]], object] = green.spawn,
    ) -> None:
        self._ledger = ledger
        self._names_max = names_max
        self._read_stored = stored
        self._now = now
        self._spawn = spawn
        self._threads, self._stored_threads = green.ThreadPool(1), green.ThreadPool(1)
        self._counts: dict[tuple[str, str, str], list[int]] = {}
        """The unsaved counts by (user, account, bucket)."""
        self._existing: set[tuple[str, str]] = set()
        self._is_scheduled = False
        self._problem = ""
        self._stored: UsageRows = {}
        self._stored_until_s = float("-inf")

    def count(self, records: Sequence[RequestRecord]) -> None:
        """Counts finished requests, except for scrapes, which would keep a drive awake. It is a RecordConsumer."""
        counts, existing = self._counts, self._existing
        for record in records:
            account, bucket, status = record.account, record.bucket, record.status
            if record.action == _SCRAPE and status == HTTPStatus.OK:
                continue
            if (account, bucket) not in existing:
                if status < HTTPStatus.BAD_REQUEST and _proves_bucket(record):
                    existing.add((account, bucket))
                elif not (account and bucket) or len(counts) >= _UNCONFIRMED_MAX:
                    account = bucket = ""
            user = record.counts_as or record.user
            row = counts.get((user, account, bucket))
            if row is None:
                row = counts[user, account, bucket] = [0, 0, 0, 0]
            row[0] += 1
            if record.error == "SlowDown":
                row[1] += 1
            row[2] += record.received_bytes
            row[3] += record.sent_bytes
        if counts and not self._is_scheduled:
            self._is_scheduled = True
            self._spawn(self._save_later)

    def save(self) -> None:
        """Adds the counts to the ledger. If that fails, they are lost, so that a full disk cannot exhaust memory."""
        counts, existing, self._counts, self._existing = self._counts, self._existing, {}, set()
        try:
            # The call also waits for an earlier save, which a scrape and the end of the process rely on.
            self._threads.run(self._add, counts, existing)
            self._problem = ""
        except _LEDGER_ERRORS as error:
            self._report(f"cannot save the usage of the last seconds: {error!r}")

    def families(self) -> Iterator[MetricFamily]:
        """Yields the counters of this node, and the stored sizes of the cluster."""
        self.save()
        try:
            yield from self._families(self._threads.run(self._ledger.totals), _COUNTERS)
        except _LEDGER_ERRORS as error:
            self._report(f"cannot read the usage: {error!r}")
        if green.monotonic() >= self._stored_until_s:
            self._stored_until_s, done = float("inf"), green.Future()
            green.spawn(self._refresh_stored, done)
            with suppress(green.TimedOut):
                done.wait(_STORED_WAIT_S)
        yield from self._families(self._stored, _GAUGES)
        family = MetricFamily(_OF_CLASS)
        for name, (stored_bytes, *_) in sorted(self._stored.get(CLASS, {}).items()):
            family.add(stored_bytes, name)
        yield family

    def _save_later(self) -> None:
        green.sleep(SAVE_DELAY_S)
        try:
            self.save()
        finally:
            self._is_scheduled = bool(self._counts)
            if self._is_scheduled:
                self._spawn(self._save_later)

    def _add(self, counts: dict[tuple[str, str, str], list[int]], existing: set[tuple[str, str]]) -> None:
        if not counts:
            return
        users = summed((_storable(user or ANONYMOUS), row) for (user, _, _), row in counts.items())
        buckets = summed((_storable(f"{key[1]}/{key[2]}"), row) for key, row in counts.items() if key[2])
        confirmed = {*users, *(_storable(f"{account}/{bucket}") for account, bucket in existing)}
        self._ledger.add(day_of(self._now()), {USER: users, BUCKET: buckets}, confirmed, self._names_max)

    def _refresh_stored(self, done: green.Future) -> None:
        try:
            self._stored = self._stored_threads.run(self._read_stored)
        except (DomainError, ConfigError, OSError) as error:
            self._report(f"cannot determine the stored sizes: {error}")
        finally:
            self._stored_until_s = green.monotonic() + STORED_AGE_S
            done.set()

    def _families(self, rows: UsageRows, columns: slice) -> Iterator[MetricFamily]:
        for kind, definitions in _BY_KIND.items():
            own = sorted(bounded(rows.get(kind, {}), self._names_max).items())
            for index, definition in enumerate(definitions[columns]):
                family = MetricFamily(definition)
                for name, numbers in own:
                    family.add(numbers[index], *(split_counted(name) if kind == USER else [name]))
                yield family

    def _report(self, problem: str) -> None:
        if problem != self._problem:
            self._problem = problem
            _log.warning("%s", problem)


def _proves_bucket(record: RequestRecord) -> bool:
    """Returns whether a successful request needed its bucket to exist. A preflight or a bulk request does not."""
    is_about_bucket = record.api == S3 or (bool(record.rule) and not record.items)
    return bool(record.account and record.bucket) and record.method != "OPTIONS" and is_about_bucket


def _storable(name: str) -> str:
    return name.encode("utf-8", "replace").decode()


_of_this_process: UsageMeter | None = None


def begin(meter: UsageMeter) -> UsageMeter:
    """Makes a meter the one that of_this_process() returns. A proxy worker calls this before it builds its pipeline."""
    global _of_this_process
    _of_this_process = meter
    return meter


def of_this_process() -> UsageMeter | None:
    return _of_this_process
