"""The last 24 hours of clients' requests, as JSON values: to the proxy of a cluster's directory, or to all proxies."""

from __future__ import annotations

import time
from typing import Any

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.strict_json import BadFields, Fields
from objstore.http.request_history import MINUTES, Minute, Span, read, together

STEP = 5
"""Minutes together, as machines tell one another; longer times are multiples."""
ANSWER_S = 4.0
"""For the other machines together."""
_SLOW = 0.99


def request_day(directory: ClusterDirectory, now_s: float, step: int) -> list[dict[str, Any]]:
    """The oldest first; empty before the first minute is over. step: minutes together; a day can be divided by it.
    Raises OSError."""
    assert MINUTES % step == 0
    return [_shown(span) for span in read(directory.request_history, now_s, step)]


def cluster_day(directory: ClusterDirectory, now_s: float, step: int) -> tuple[list[dict[str, Any]], dict[str, str]]:
    """(the same of all machines of a cluster together, why some are missing, by node). Raises OSError; DomainError when
    nobody knows the others."""
    # Here, because it brings the whole conversation of agents along.
    from objstore.admin.machines import ask_others

    others = ask_others(directory, lambda client, node: _spans_of(client.report(node, "requests")), ANSWER_S)
    days = [read(directory.request_history, now_s, STEP), *others.good.values()]
    return [_shown(span) for span in together(days, now_s, step)], others.problems


def day_report(directory: ClusterDirectory) -> dict[str, Any]:
    """What this machine tells others."""
    spans = read(directory.request_history, time.time(), STEP)
    return {"spans": [[span.began_s, span.minutes, *span.total.numbers] for span in spans if span.minutes]}


def _spans_of(answer: Fields) -> list[Span]:
    """The inverse. Raises BadFields."""
    spans = answer.plain().get("spans")
    try:
        return [
            # Added to nothing: another number of numbers is an error.
            Span(int(began_s), int(minutes), Minute() + Minute.of([float(number) for number in numbers]))
            for began_s, minutes, *numbers in spans or ()
        ]
    except (TypeError, ValueError):
        raise BadFields("requests: expected time spans with counters; the node may run a different release") from None


def _shown(span: Span) -> dict[str, Any]:
    """minutes: of which there are numbers. median_s, slow_s: what half of the requests, and 99 of 100, took at most;
    None without requests."""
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
