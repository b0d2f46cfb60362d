"""The client requests of the last 24 hours as JSON values, for the proxy of one directory or for all proxies."""

import time
from typing import Any

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.strict_json import BadFields, Fields
from objstore.http.telemetry.request_history import HistoryInterval, Minute, merge_histories, read
lazy from objstore.admin.fan_out import query_other_nodes

STEP = 5
"""The minutes per span in the reports that nodes exchange. Longer spans must be multiples of it."""
RECENT_MINUTES = 60
"""The most recent minutes, which nodes also exchange one by one."""
RESPONSE_TIMEOUT_S = 4.0
"""The deadline for all other nodes together."""
_SLOW = 0.99


def cluster_day(directory: ClusterDirectory, now_s: float, step: int) -> tuple[list[dict[str, Any]], dict[str, str]]:
    """Returns the combined spans of all nodes, and the reason for each node that is not included.

    Raises OSError, or DomainError if the other nodes cannot be determined.
    """
    others = query_other_nodes(
        directory, lambda client, node: _spans_of(client.report(node, "requests")), RESPONSE_TIMEOUT_S
    )
    days = [read(directory.request_history, now_s, STEP), *others.good.values()]
    return [_to_json(span) for span in merge_histories(days, now_s, step)], others.problems


def cluster_hour(directory: ClusterDirectory, now_s: float) -> tuple[list[dict[str, Any]], dict[str, str]]:
    """Returns the last RECENT_MINUTES in spans of one minute, as cluster_day() does for the day."""
    others = query_other_nodes(
        directory, lambda client, node: _minutes_of(client.report(node, "requests")), RESPONSE_TIMEOUT_S
    )
    hours = [read(directory.request_history, now_s)[-RECENT_MINUTES:], *others.good.values()]
    return [_to_json(span) for span in merge_histories(hours, now_s, 1)[-RECENT_MINUTES:]], others.problems


def day_report(directory: ClusterDirectory) -> dict[str, Any]:
    """Returns the report that this node sends to other nodes."""
    path, now_s = directory.request_history, time.time()
    return {"spans": _rows(read(path, now_s, STEP)), "minutes": _rows(read(path, now_s)[-RECENT_MINUTES:])}


def _rows(spans: list[HistoryInterval]) -> list[list[float]]:
    return [[span.began_s, span.minutes, *span.total.numbers] for span in spans if span.minutes]


def _minutes_of(response: Fields) -> list[HistoryInterval]:
    """Parses the single minutes in the result of day_report(). Raises BadFields."""
    return _spans_of(response, "minutes")


def _spans_of(response: Fields, name: str = "spans") -> list[HistoryInterval]:
    """Parses the result of day_report(). Raises BadFields."""
    spans = response.plain().get(name)
    try:
        return [
            # Adding to an empty Minute raises an error if the number of counters differs.
            HistoryInterval(int(began_s), int(minutes), Minute() + Minute.of([float(number) for number in numbers]))
            for began_s, minutes, *numbers in spans or ()
        ]
    except TypeError, ValueError:
        raise BadFields("requests: expected time spans with counters; the node may run a different release") from None


def _to_json(span: HistoryInterval) -> dict[str, Any]:
    """Returns a span as JSON values.

    minutes: The number of minutes for which there is data.
    median_s, slow_s: The p50 and p99 latencies, or None if there were no requests.
    """
    total = span.total
    return {
        "began_s": span.began_s,
        "minutes": span.minutes,
        "requests": int(total.requests),
        "refused": int(total.refused),
        "failed": int(total.failed),
        "received_bytes": int(total.received_bytes),
        "sent_bytes": int(total.sent_bytes),
        "median_s": total.duration_s(0.5),
        "slow_s": total.duration_s(_SLOW),
    }
