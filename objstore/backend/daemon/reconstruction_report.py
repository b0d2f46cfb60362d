"""The findings and the progress that reconstructors publish in object.recon, as status and metrics read them. Pure.

object/passes/reconstruct/report.py describes the entries. They may come from another release or a damaged file, so
anything unexpected is ignored.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

STATS, PROGRESS = "reconstruction_stats", "reconstruction_progress"


class FragmentHealth(NamedTuple):
    """The state of one policy's objects.

    tolerance: The number of further fragments that the worst object can lose. It is negative if that is unreadable.
    degraded: The objects that lack a fragment.
    lost: The objects that have too few fragments although all their drives respond.
    """

    tolerance: int
    degraded: int = 0
    lost: int = 0


@dataclass(frozen=True, slots=True)
class ReconstructionReport:
    """The report of one or more nodes.

    policies: The state of each erasure-coded policy, by index.
    total, done: The fragments that the current passes have found missing, and those that they have restored.
    """

    policies: Mapping[int, FragmentHealth] = field(default_factory=dict)
    done: int = 0
    total: int = 0

    @classmethod
    def of(cls, entries: object) -> ReconstructionReport:
        """Parses the content of object.recon, or the output of to_json()."""
        progress = _member(entries, PROGRESS)
        policies = {
            int(index): FragmentHealth(each["tolerance"], _count(each, "degraded"), _count(each, "lost"))
            for index, each in _member(_member(entries, STATS), "policies").items()
            if index.isdecimal() and len(index) < 10 and isinstance(each, dict) and type(each.get("tolerance")) is int
        }
        total = _count(progress, "total")
        return cls(policies, min(total, _count(progress, "done")), total)

    def to_json(self) -> dict[str, Any]:
        policies = {str(index): health._asdict() for index, health in self.policies.items()}
        return {STATS: {"policies": policies}, PROGRESS: {"done": self.done, "total": self.total}}


def combined_report(reports: Iterable[ReconstructionReport]) -> ReconstructionReport:
    """Combines the reports of different nodes, each of which counts only its own share of the objects."""
    policies: dict[int, FragmentHealth] = {}
    done = total = 0
    for report in reports:
        done, total = done + report.done, total + report.total
        for index, new in report.policies.items():
            old = policies.get(index, FragmentHealth(new.tolerance))
            tolerance = min(old.tolerance, new.tolerance)
            policies[index] = FragmentHealth(tolerance, old.degraded + new.degraded, old.lost + new.lost)
    return ReconstructionReport(policies, done, total)


def _member(value: object, name: str) -> dict[str, Any]:
    found = value.get(name) if isinstance(value, dict) else None
    return found if isinstance(found, dict) else {}


def _count(value: Mapping[str, Any], name: str) -> int:
    found = value.get(name)
    return found if type(found) is int and found > 0 else 0
