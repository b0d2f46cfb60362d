"""The usage of each user and bucket in the whole cluster, as JSON values for `objstore usage` and the console."""

from __future__ import annotations

import sqlite3
import time
from collections.abc import Mapping
from typing import Any

from objstore.admin.fan_out import query_other_nodes
from objstore.admin.reports.stored_buckets import cluster_buckets
from objstore.admin.reports.stored_totals import RESPONSE_TIMEOUT_S
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.strict_json import BadFields, Fields
from objstore.config.cluster import load_cluster
from objstore.core.policy import Policy
from objstore.core.rate_limits import BUCKET, USER
from objstore.core.usage import CLASS, PERIODS, StoredSize, UsageCounts, bounded, date_of, day_of, days_of, summed
from objstore.db.connection import Busy
from objstore.db.usage_ledger import UsageLedger, UsageRows

_REPORTED_MAX = 10_000
"""The most names of each kind that a node reports. Over many days, names can have replaced each other."""


def cluster_usage(directory: ClusterDirectory, period: str) -> dict[str, Any]:
    """Returns the `users`, `buckets` and `classes`, largest first, and `notes` about what is not included.

    Raises BadFields for an unknown period, and DomainError, ConfigError or OSError if the nodes cannot be determined.
    """
    if period not in PERIODS:
        raise BadFields(f"period: expected one of {', '.join(PERIODS)}")
    others = query_other_nodes(
        directory, lambda client, node: _parsed(client.report(node, f"usage-{period}")), RESPONSE_TIMEOUT_S
    )
    notes = [f"The requests to node {name} are not included: {problem}" for name, problem in others.problems.items()]
    reports = list(others.good.values())
    try:
        reports.append(usage_report(directory, period))
    except OSError as error:
        notes.append(f"The requests to this node are not included: {error}")
    cluster = load_cluster(directory.etc)
    if not cluster.usage_names_max:
        notes.append("Requests are not being counted, because the setting usage is off.")
    stored = cluster_buckets(directory)
    counts = {kind: summed(row for each in reports for row in each.get(kind, {}).items()) for kind in (USER, BUCKET)}
    first_day, last_day = days_of(period, day_of(time.time()))
    return {
        "period": period,
        "first_day": date_of(first_day).isoformat(),
        "last_day": date_of(last_day).isoformat(),
        "users": _rows(counts[USER], stored.sizes[USER]),
        "buckets": [
            row | {"creator": stored.creators.get(row["name"]), "classes": stored.classes.get(row["name"], {})}
            for row in _rows(counts[BUCKET], stored.sizes[BUCKET])
        ],
        "classes": _classes(stored.sizes[CLASS], cluster.policies.by_class),
        "notes": [*notes, *stored.notes],
    }


def usage_report(directory: ClusterDirectory, period: str) -> UsageRows:
    """Returns the report that this node sends to other nodes. Raises OSError."""
    try:
        rows = UsageLedger(directory.usage_ledger).between(*days_of(period, day_of(time.time())))
    except (sqlite3.Error, Busy) as error:
        raise OSError(f"{directory.usage_ledger}: {error!r}") from None
    return {kind: bounded(own, _REPORTED_MAX) for kind, own in rows.items()}


def _parsed(report: Fields) -> UsageRows:
    """Parses the result of usage_report(). Raises BadFields."""
    width = len(UsageCounts._fields)
    try:
        return {
            kind: {name: UsageCounts(*map(int, row[:width])) for name, row in report.object(kind).plain().items()}
            for kind in (USER, BUCKET)
            if kind in report
        }
    except TypeError, ValueError:
        raise BadFields("usage: expected counters for each name") from None


def _classes(sizes: Mapping[str, tuple[int, ...]], mapped: Mapping[str, Policy]) -> list[dict[str, Any]]:
    """Returns a row for each storage class that has bytes or a policy. STANDARD has all other bytes."""
    stored = {**dict.fromkeys(mapped, 0), **{name: size[0] for name, size in sizes.items()}}
    return [
        {"name": name, "policy": mapped[name].name if name in mapped else None, "stored_bytes": stored[name]}
        for name in sorted(stored, key=lambda name: (-stored[name], name))
    ]


def _rows(counts: Mapping[str, tuple[int, ...]], sizes: Mapping[str, tuple[int, ...]]) -> list[dict[str, Any]]:
    rows: list[dict[str, Any]] = [
        {"name": name} | UsageCounts(*counts.get(name, ()))._asdict() | StoredSize(*sizes.get(name, ()))._asdict()
        for name in counts.keys() | sizes.keys()
    ]
    return sorted(rows, key=lambda row: (-row["stored_bytes"], -row["requests"], row["name"]))
