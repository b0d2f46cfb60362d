"""The suspension after a jump of a node's clock, which its processes leave in their record (node/time_keeper.py)."""

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.health.rules import ClusterHealth, HealthProblem
from objstore.cluster.local.time_record import TimeRecord

_UNITS = ((86_400, "days"), (3600, "hours"), (60, "minutes"))


def describe_lead(lead_s: float) -> str:
    unit_s, unit = next((each for each in _UNITS if abs(lead_s) >= 2 * each[0]), (1, "seconds"))
    return f"{abs(lead_s) / unit_s:,.0f} {unit} {'ahead of' if lead_s > 0 else 'behind'} the last confirmed time"


def clock_lead_s(directory: ClusterDirectory) -> float:
    """Returns how far the clock is ahead of the last confirmed time."""
    try:
        anchor = TimeRecord.of(directory).read()
    except OSError:  # Other problems report a directory that cannot be read.
        return 0.0
    return 0.0 if anchor is None else anchor.lead_s


def clock_problems(lead_s: float, node: str) -> list[HealthProblem]:
    if not lead_s:
        return []
    text = (
        f"the clock{f' of {node}' if node else ''} is {describe_lead(lead_s)}, so lifecycle rules, the trash, "
        f"expiry and the end of locks are suspended{' there' if node else ''}"
    )
    return [HealthProblem(ClusterHealth.DEGRADED, "clock", node, text)]
