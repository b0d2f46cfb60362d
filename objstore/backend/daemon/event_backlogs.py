"""The backlogs of event targets, as the container-notifier reports them in container.recon for metrics and status."""

from collections.abc import Mapping
from typing import Any, NamedTuple

EVENT_TARGETS = "event_targets"
REPORT_AGE_MAX_S = 600.0
"""An older report is that of a daemon that has stopped, whose targets another node has taken over."""
IDLE_REPORT_AGE_MAX_S = 26 * 3600.0
"""Without a backlog, the daemon of an idle cluster reports once a day."""


class EventBacklog(NamedTuple):
    """The queue of one target, which only the node that delivers to the target reports.

    oldest_s: The time at which the oldest entry was queued, or None if there is none.
    error: The reason why deliveries fail, or "".
    """

    target: str
    backlog: int
    limit: int
    oldest_s: float | None
    error: str
    reported_s: float


def event_backlogs(recon: Mapping[str, Any], now_s: float) -> list[EventBacklog]:
    """Returns the recent reports in the content of container.recon. Malformed content yields none."""
    try:
        found = [EventBacklog(*(item[key] for key in EventBacklog._fields)) for item in recon.get(EVENT_TARGETS, ())]
        return [
            each
            for each in found
            if now_s - each.reported_s < (REPORT_AGE_MAX_S if each.backlog else IDLE_REPORT_AGE_MAX_S)
        ]
    except TypeError, KeyError:
        return []
