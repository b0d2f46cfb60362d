"""The health of the targets of events. This module does no I/O."""

from __future__ import annotations

from objstore.cluster.health.rules import ClusterHealth, HealthProblem, duration
from objstore.daemon.event_backlogs import EventBacklog

EVENT_AGE_MAX_S = 300.0
"""A restart of a target, or the recovery of an interrupted write, takes less time than this."""


def event_problem(node: str, queue: EventBacklog, now_s: float) -> HealthProblem | None:
    age_s = 0.0 if queue.oldest_s is None else now_s - queue.oldest_s
    is_full = queue.backlog >= queue.limit
    if not is_full and age_s <= EVENT_AGE_MAX_S:
        return None
    text = f"the event target {queue.target} has a {'full ' if is_full else ''}backlog of {queue.backlog}"
    text += f"; the oldest event has waited {duration(age_s)}" + (f" ({queue.error})" if queue.error else "")
    return HealthProblem(ClusterHealth.DEGRADED, "events", node, text)
