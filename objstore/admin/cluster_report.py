"""How a whole cluster is, as JSON values: node_report() of every machine, put together, with one verdict."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from objstore.admin.machines import Answers, ask_others
from objstore.admin.node_report import node_report, shown_reason
from objstore.admin.rings import Rings
from objstore.cluster.consistency import consistency
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.members import NODES_MAX
from objstore.cluster.status_facts import copies_left
from objstore.cluster.strict_json import BadFields, Fields
from objstore.cluster.verdict import Facts, Reason, Verdict, reasons, verdict
from objstore.config.errors import ConfigError
from objstore.core.errors import DomainError

ANSWER_S = 4.0
"""For the other machines together; a report takes up to three where a disk stalls."""
_LIST_MAX = 10_000
_TEXT_MAX = 4096
_OF_ALL = ("copies", "ring")
"""Reasons about all machines: every one has them."""


@dataclass(frozen=True, slots=True)
class _Finding:
    """A reason with the step that helps. machine: whose shell the step is for, "" for this one."""

    reason: Reason
    step: str
    machine: str = ""


def cluster_report(directory: ClusterDirectory) -> dict[str, Any]:
    """`verdict`, `reasons`, `consistency`, `nodes`. A node that does not answer has the state "silent" and says why in
    `problem`. Blocks for ANSWER_S longer than node_report() at most. Raises control.NotRunning."""
    here = node_report(directory)
    others: Answers[Fields] = Answers()
    with contextlib.suppress(DomainError):  # Why nobody knows the others is among the reasons.
        others = ask_others(directory, lambda client, node: checked(client.report(node, "status")), ANSWER_S)
    return put_together(directory, here, others)


def put_together(directory: ClusterDirectory, mine: Mapping[str, Any], others: Answers[Fields]) -> dict[str, Any]:
    """As cluster_report(). mine: of this machine. others: checked() reports."""
    here = Fields(mine, "status")
    found = list(_reasons(here))
    if others.good:
        found = [finding for finding in found if finding.reason.what != "copies"]
        found += _missing_copies(directory, [here, *others.good.values()])
    for machine, report in others.good.items():
        found += [finding for finding in _reasons(report, machine) if _is_its_own(finding.reason, report)]
    found += [
        _finding_here(
            Reason(Verdict.DEGRADED, "unknown", name, f"node {name} did not report its status: {problem}"), directory
        )
        for name, problem in others.problems.items()
        if not any(finding.reason.what == "unknown" and finding.reason.node == name for finding in found)
    ]
    found.sort(key=lambda finding: finding.reason.severity is not Verdict.DATA_AT_RISK)
    silent = [
        {"name": name, "state": "silent", "problem": problem, "drives": [], "daemons": []}
        for name, problem in others.problems.items()
    ]
    nodes = [node.plain() for report in (here, *others.good.values()) for node in report.objects("nodes", NODES_MAX)]
    return {
        "verdict": verdict(finding.reason for finding in found).value,
        "reasons": [_shown(finding) for finding in found],
        "consistency": consistency(directory, [finding.reason for finding in found]),
        "nodes": sorted([*nodes, *silent], key=lambda node: (len(node["name"]), node["name"])),
    }


def checked(report: Fields) -> Fields:
    """Of another machine, which may run another release. Raises BadFields."""
    list(_reasons(report))
    for node in report.objects("nodes", NODES_MAX):
        node.text("name")
        node.text("state")
        for drive in node.objects("drives", _LIST_MAX):
            drive.text("name")
            drive.text("problem", _TEXT_MAX)
            drive.number("size_bytes")
            drive.number("free_bytes")
            drive.number("leaving")
        node.objects("daemons", _LIST_MAX)
    list(_lost(report))
    return report


def _reasons(report: Fields, machine: str = "") -> Iterator[_Finding]:
    for each in report.objects("reasons", _LIST_MAX):
        try:
            severity = Verdict(each.text("severity"))
        except ValueError:
            raise BadFields(f"reasons: severity: expected one of {', '.join(Verdict)}") from None
        reason = Reason(severity, each.text("what"), each.text("node"), each.text("text", _TEXT_MAX))
        yield _Finding(reason, each.text("step", _TEXT_MAX), machine)


def _is_its_own(reason: Reason, report: Fields) -> bool:
    """Whether a machine speaks of itself, and not of what it has heard of others."""
    if reason.what == "unknown":
        return reason.node in {node.text("name") for node in report.objects("nodes", NODES_MAX)}
    return reason.what not in _OF_ALL


def _missing_copies(directory: ClusterDirectory, reports: Sequence[Fields]) -> Iterator[_Finding]:
    """Of partitions that miss copies on several machines, none of those knows it."""
    lost = {each for report in reports for each in _lost(report)}
    with contextlib.suppress(DomainError, ConfigError, OSError):  # What is wrong with rings is a reason already.
        copies = tuple(copies_left(Rings(directory).rings, lost))
        yield from (_finding_here(reason, directory) for reason in reasons(Facts(copies=copies), 0))


def _lost(report: Fields) -> Iterator[tuple[tuple[str, int], str]]:
    for each in report.objects("lost", _LIST_MAX):
        yield (each.text("ip"), each.number("port")), each.text("drive")


def _finding_here(reason: Reason, directory: ClusterDirectory) -> _Finding:
    return _Finding(reason, shown_reason(reason, str(directory.root))["step"])


def _shown(finding: _Finding) -> dict[str, str]:
    reason = finding.reason
    return {
        "severity": reason.severity.value,
        "what": reason.what,
        "node": reason.node,
        "text": reason.text,
        "step": finding.step,
        "machine": finding.machine,
    }
