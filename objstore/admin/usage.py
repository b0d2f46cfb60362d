"""The usage of each user and bucket in the whole cluster, as JSON values for `objstore usage` and the console."""

import time
from collections.abc import Collection, Mapping
from typing import Any

import apsw

from objstore.admin.fan_out import query_other_nodes
from objstore.admin.reports.stored_buckets import cluster_buckets
from objstore.admin.reports.stored_totals import RESPONSE_TIMEOUT_S
from objstore.admin.users.present_users import present_users
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.state import members
from objstore.cluster.strict_json import BadFields, Fields
from objstore.core.policy import Policy
from objstore.core.rate_limits import BUCKET, USER
from objstore.core.usage import (
    CLASS,
    PERIODS,
    StoredSize,
    UsageCounts,
    bounded,
    date_of,
    day_of,
    days_of,
    split_counted,
    summed,
)
from objstore.runtime.config.cluster import load_cluster
from objstore.storage.db.connection import Busy
from objstore.storage.db.usage_ledger import UsageLedger, UsageRows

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
    by_node = {f"node {name}": report for name, report in others.good.items()}
    try:
        by_node["this node"] = _own(directory, period)
    except OSError as error:
        notes.append(f"The requests to this node are not included: {error}")
    first_day, last_day = days_of(period, day_of(time.time()))
    for node, (_, lost_day) in by_node.items():
        if lost_day >= first_day:
            notes.append(f"The requests to {node} until {date_of(lost_day)} are incomplete: it has lost counts.")
    removed_day = day_of(found.removed_s) if (found := members.read(directory.etc)) else 0
    if removed_day >= first_day:
        notes.append(f"The requests to removed nodes are not included. The last was removed on {date_of(removed_day)}.")
    reports, cluster = [rows for rows, _ in by_node.values()], load_cluster(directory.etc)
    if not cluster.usage_names_max:
        notes.append("Requests are not being counted, because the setting usage is off.")
    stored = cluster_buckets(directory)
    counts = {kind: summed(row for each in reports for row in each.get(kind, {}).items()) for kind in (USER, BUCKET)}
    shown = _shown_names(directory, {*counts[USER], *stored.sizes[USER]})
    users = (summed((shown[name], row) for name, row in each.items()) for each in (counts[USER], stored.sizes[USER]))
    creators = {bucket: shown[name] for bucket, name in stored.creators.items()}
    return {
        "period": period,
        "first_day": date_of(first_day).isoformat(),
        "last_day": date_of(last_day).isoformat(),
        "users": _rows(*users),
        "buckets": [
            row | {"creator": creators.get(row["name"]), "classes": stored.classes.get(row["name"], {})}
            for row in _rows(counts[BUCKET], stored.sizes[BUCKET])
        ],
        "classes": _classes(stored.sizes[CLASS], cluster.policies.by_class),
        "notes": [*notes, *stored.notes],
    }


def usage_report(directory: ClusterDirectory, period: str) -> dict[str, Any]:
    """Returns the report that this node sends to other nodes. Raises OSError."""
    rows, lost_day = _own(directory, period)
    return {**rows, "lost_day": lost_day}


def _own(directory: ClusterDirectory, period: str) -> tuple[UsageRows, int]:
    """Returns this node's counts, and the last day of those that it has lost. Raises OSError."""
    ledger = UsageLedger(directory.usage_ledger)
    try:
        rows = ledger.between(*days_of(period, day_of(time.time())))
    except (apsw.Error, Busy) as error:
        raise OSError(f"{directory.usage_ledger}: {error!r}") from None
    return {kind: bounded(own, _REPORTED_MAX) for kind, own in rows.items()}, ledger.lost_until()


def _parsed(report: Fields) -> tuple[UsageRows, int]:
    """Parses the result of usage_report(). Raises BadFields."""
    width = len(UsageCounts._fields)
    try:
        return {
            kind: {name: UsageCounts(*map(int, row[:width])) for name, row in report.object(kind).plain().items()}
            for kind in (USER, BUCKET)
            if kind in report
        }, report.number("lost_day")
    except TypeError, ValueError:
        raise BadFields("usage: expected counters for each name") from None


def _shown_names(directory: ClusterDirectory, counted: Collection[str]) -> dict[str, str]:
    """Returns the name of the row for each counted_name(). Only the present user of a name gets that name."""
    split = {name: split_counted(name) for name in counted}
    present, shown = present_users(directory, {user for user, _ in split.values()}), {}
    for name, (user, user_id) in split.items():
        if user in present:
            shown[name] = user if user_id == present[user].id else f"{user} (removed)"
        else:
            shown[name] = f"{user} ({user_id})" if user_id else user
    return shown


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
