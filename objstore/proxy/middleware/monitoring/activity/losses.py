"""Counts the records that did not reach their destination, for Prometheus and in the log."""

import logging
import os
from collections import Counter
from functools import cache

from objstore.runtime import green
from objstore.runtime.shared_memory.rows import Row, SharedRows
from objstore.runtime.telemetry.exposition import MetricDefinition, MetricFamily

AUDIT_FILE, AUDIT_TARGET, BUCKET_LOG, TRACE = DESTINATIONS = ("audit_file", "audit_target", "bucket_log", "trace")
LOST_RECORDS = MetricDefinition(
    "objstore_lost_records_total",
    "counter",
    "Records of requests that did not reach the audit log, a bucket's access log or a trace.",
    ("destination",),
)
_REPORT_INTERVAL_S = 10.0
_log = logging.getLogger("objstore.activity")
_unreported: Counter[str] = Counter()
_quiet_until_s: dict[str, float] = {}


@cache
def shared_rows() -> SharedRows:
    """Returns the counters. The supervisor calls this before it forks, so that all its processes share them."""
    return SharedRows(len(DESTINATIONS))


@cache
def _row_of(pid: int) -> Row:
    return shared_rows().take()


def count_loss(destination: str, count: int, problem: str) -> None:
    """Counts lost records. A destination is logged at most every _REPORT_INTERVAL_S, with its losses since then."""
    _row_of(os.getpid())[DESTINATIONS.index(destination)] += count
    _unreported[destination] += count
    if green.monotonic() >= _quiet_until_s.get(destination, 0.0):
        _quiet_until_s[destination] = green.monotonic() + _REPORT_INTERVAL_S
        _log.error(
            "destination=%s count=%d problem=%r: records were lost", destination, _unreported.pop(destination), problem
        )


def loss_family() -> MetricFamily:
    family = MetricFamily(LOST_RECORDS)
    for index, destination in enumerate(DESTINATIONS):
        family.add(sum(row[index] for row in shared_rows().rows()), destination)
    return family
