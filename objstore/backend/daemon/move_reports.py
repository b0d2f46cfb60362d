"""The running moves of buckets, as the container-mover reports them in container.recon for status."""

from collections.abc import Mapping
from typing import Any, NamedTuple

BUCKET_MOVES = "bucket_moves"
REPORT_AGE_MAX_S = 600.0
"""An older report is that of a daemon that has stopped, whose moves another node has taken over."""


class MoveReport(NamedTuple):
    """The move of one container, which only the nodes that work on it report.

    source, target: The names of the policies.
    problem: The latest reason why an object could not be converted in this phase, or "".
    """

    account: str
    container: str
    source: str
    target: str
    phase: str
    objects_left: int
    bytes_left: int
    problem: str
    reported_s: float


def move_reports(recon: Mapping[str, Any], now_s: float) -> list[MoveReport]:
    """Returns the recent reports in the content of container.recon. Malformed content yields none."""
    try:
        found = [MoveReport(*(item[key] for key in MoveReport._fields)) for item in recon.get(BUCKET_MOVES, ())]
        return [each for each in found if now_s - each.reported_s < REPORT_AGE_MAX_S]
    except TypeError, KeyError:
        return []
