"""The unfinished work of the container-sharder, as it reports it in container.recon for metrics and status."""

from collections.abc import Mapping
from typing import Any, NamedTuple

SHARD_CHANGES = "shard_changes"
REPORT_AGE_MAX_S = 1800.0
"""An older report is that of a daemon that has stopped, whose work another node has taken over."""


class ShardingReport(NamedTuple):
    """The state of one root, which only the nodes that work on it report.

    bucket: The root as account/container.
    stalled_s: The time since its map last changed.
    problem: The reason why the last attempt made no progress, or "".
    """

    bucket: str
    shard_count: int
    change_count: int
    stalled_s: float
    problem: str
    reported_s: float


def sharding_reports(recon: Mapping[str, Any], now_s: float) -> list[ShardingReport]:
    """Returns the recent reports in the content of container.recon. Malformed content yields none."""
    try:
        found = [ShardingReport(**item) for item in recon.get(SHARD_CHANGES, ())]
        return [each for each in found if now_s - each.reported_s < REPORT_AGE_MAX_S]
    except TypeError:
        return []
