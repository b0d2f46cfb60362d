"""Formatting of the plan of a ring change as human-readable lines. This module does no I/O."""

from collections.abc import Iterator, Mapping

from objstore.admin.drive_changes import drives_of
from objstore.cli.cluster.status import table
from objstore.cli.recon.numbers import format_bytes
from objstore.cluster.rebalance.changes import NodeAddress
from objstore.cluster.rebalance.plan import ChangePlan, RingMoves

DRIVES_SHOWN = 40


def plan_lines(plan: ChangePlan, nodes: Mapping[str, NodeAddress], rate: float) -> Iterator[str]:
    """Yields the lines that describe a plan.

    nodes: The address of each node, by name.
    rate: The bytes per second that one drive copies.
    """
    for reason in plan.refusals:
        yield f"refused: {reason}"
    if plan.refusals:
        return
    if not plan.rings:
        yield from (f"note: {note}" for note in plan.notes)
        return
    yield f"plan for rings at version {plan.version}:"
    yield from (f"  {line}" for line in table([_ring_row(ring) for ring in plan.rings], _RING_COLUMNS))
    drives = _drive_rows(plan, nodes)
    if drives:
        yield ""
        yield from (f"  {line}" for line in table(drives[:DRIVES_SHOWN], _DRIVE_COLUMNS))
        if len(drives) > DRIVES_SHOWN:
            yield f"  … and {len(drives) - DRIVES_SHOWN} more; --json lists them all"
    yield ""
    yield f"{_totals(plan)}{_copying(plan, rate)}"
    yield _steps(plan)
    for note in plan.notes:
        yield f"note: {note}"


_RING_COLUMNS = ("ring", "partitions", "bytes", "now", "later")
_DRIVE_COLUMNS = ("drive", "gains", "loses", "bytes")


def _ring_row(ring: RingMoves) -> dict[str, object]:
    return {
        "ring": ring.ring,
        "partitions": str(ring.moves),
        "bytes": "unknown" if ring.partition_bytes is None else format_bytes(ring.bytes, True),
        "now": str(ring.steps[0].moves),
        "later": str(ring.moves - ring.steps[0].moves) + (" or more" if ring.is_more else ""),
    }


def _drive_rows(plan: ChangePlan, nodes: Mapping[str, NodeAddress]) -> list[dict[str, object]]:
    return [
        {
            "drive": drive.name,
            "gains": str(drive.gains),
            "loses": str(drive.gives),
            "bytes": format_bytes(drive.bytes, True),
        }
        for drive in drives_of(plan, nodes)
    ]


def _totals(plan: ChangePlan) -> str:
    more = " or more" if plan.is_more else ""
    return f"total: {plan.moves} partition replicas{more}, {format_bytes(plan.bytes, True)}"


def _copying(plan: ChangePlan, rate: float) -> str:
    return f"; about {format_wait(round(plan.copying_s(rate)))} of copying at {rate / 1e6:g} MB/s per drive"


def _steps(plan: ChangePlan) -> str:
    text = "one replica of a partition moves at a time: "
    if plan.next_s is None:
        return text + "one step"
    more = " or more" if plan.is_more else ""
    by_hand = f"can be started manually in {format_wait(plan.next_s)}"
    if not any(ring.steps[0].moves for ring in plan.rings):
        later = f"{plan.step_count - 1}{more} later step{'s' * (plan.step_count > 2)}"
        return text + f"{later}; a step starts when replication has finished ({by_hand})"
    return text + f"step 1 of {plan.step_count}{more}; the next starts when replication has finished ({by_hand})"


def format_wait(seconds: int) -> str:
    """Formats a duration, as in "2 h 5 min", "5 min" or "30 s"."""
    hours, minutes = seconds // 3600, seconds // 60 % 60
    if hours:
        return f"{hours} h {minutes} min"
    return f"{minutes} min" if minutes else f"{seconds} s"
