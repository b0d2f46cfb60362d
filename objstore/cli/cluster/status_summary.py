"""The summary that `objstore status` prints first. Its length does not depend on the size of the cluster."""

from collections.abc import Mapping, Sequence
from typing import Any

from objstore.cluster.health.diagnosis import OUTAGE, cause_indexes, step_for
from objstore.cluster.health.rules import ClusterHealth, HealthProblem
from objstore.core.sizes import describe_size

CAUSES_SHOWN = 5
_WITH_ADVICE = ("node", "process", "full", "near-full", "ring")
"""The kinds of problem whose text ends with general advice, which the suggested step replaces."""


def is_outage(report: Mapping[str, Any]) -> bool:
    """Returns whether requests are failing. A report of an earlier release says so only in `requests`."""
    return bool(report.get("requests", {}).get("state") == "failing")


def headline(report: Mapping[str, Any]) -> str:
    """Returns the first line of status."""
    if is_outage(report):
        return f"Health: {OUTAGE}. {report['requests']['text']}"
    has_spare = all(row["drive_failures"]["data"] > 0 for row in report.get("policies", ()))
    assurance = ". No data is known to be at risk." if report["verdict"] == ClusterHealth.DEGRADED and has_spare else ""
    return f"Health: {report['verdict']}{assurance}"


def diagnosis_lines(report: Mapping[str, Any], problems: Sequence[HealthProblem]) -> list[str]:
    """Returns the health, its causes with the steps that help, and the effect on requests.

    report: The result of cluster_report().
    problems: Its parsed reasons.
    """
    lines = [headline(report)]
    shown = cause_indexes(problems)[:CAUSES_SHOWN]
    steps = [_step(report, report["reasons"][index], problems[index]) for index in shown]
    for place, index in enumerate(shown):
        problem = problems[index]
        lines.append(f"  Cause: {problem.text.rsplit('; ', 1)[0] if problem.what in _WITH_ADVICE else problem.text}")
        if steps[place] and steps[place] not in steps[place + 1 : place + 2]:
            lines.append(f"    Fix: {steps[place]}")
    if "requests" in report and not is_outage(report) and (problems or report["requests"]["state"] != "served"):
        lines.append(f"  {report['requests']['text']}")
    if len(problems) > len(shown):
        lines.append(f"  --verbose lists {len(problems) - len(shown)} more, including the consequences.")
    return lines


def _step(report: Mapping[str, Any], reason: Mapping[str, str], problem: HealthProblem) -> str:
    if "step" in reason:
        return reason["step"] + (f" (on node {reason['machine']})" if reason.get("machine") else "")
    return step_for(problem, report["directory"])


def inventory_lines(report: Mapping[str, Any]) -> list[str]:
    """Returns the lines about capacity, nodes and drives."""
    totals = report["totals"]
    size, free = totals["size_bytes"], totals["free_bytes"]
    known = " on the responding nodes" if totals["nodes_silent"] else ""
    capacity = f"{describe_size(size - free)} of {describe_size(size)} used ({(size - free) / max(size, 1):.0%})"
    lines = [
        f"Capacity: {capacity}, {describe_size(free)} free{known}, before replication",
        f"Nodes:    {totals['nodes_running']} of {totals['nodes']} running",
        f"Drives:   {totals['drives_available']} of {totals['drives']} available{known}",
    ]
    if not size:
        lines[0] = "Capacity: unknown, because no drive has reported its size"
    if totals.get("nodes_unknown"):
        lines[1] += f"; {totals['nodes_unknown']} in an unknown state"
    if not totals["drives"]:
        lines[2] = "Drives:   none has responded"
    if silent := totals.get("drives_silent"):
        lines[2] += f"; the totals leave out {silent} that may be spinning up"
    return lines


def release_lines(report: Mapping[str, Any]) -> list[str]:
    """Returns the line with the release of each node, or [] for a report of an earlier release."""
    nodes: dict[str, list[str]] = {}
    for node, release in sorted(report.get("releases", {}).items()):
        nodes.setdefault(release or "unknown", []).append(node)
    listed = nodes if len(nodes) == 1 else (f"{release} on {', '.join(names)}" for release, names in nodes.items())
    return [f"Release:  {'; '.join(listed)}"] if nodes else []
