"""Division of a node's drives among the processes of one daemon, and the merging of their reports.

Each process takes every n-th of the drives that exist at the start of its pass, in name order. The processes do not
communicate. When a drive is added or removed, their shares change at different times, so for one pass a drive may be
handled twice or not at all. That is harmless (rule 1 in backend/daemon/pass_.py), and the next pass corrects it.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from objstore.backend.daemon.pass_ import PassScope

PER_DISK = {"object-replicator": "object_replication_per_disk"}
"""The keys under which recon tools expect the report for each drive."""
_OLDEST = ("_last", "_since", "start", "start_time", "_timestamp")
_LONGEST = ("_time", "_sweep", "_completed", "_pass", "_age", "elapsed")


@dataclass(frozen=True, slots=True)
class WorkerShare:
    """The share of process `index`, counted from 0, out of `count`.

    names: Lists the drives that currently exist.
    """

    index: int
    count: int
    names: Callable[[], Collection[str]]

    def of(self, scope: PassScope) -> PassScope:
        """Returns this process's part of a scope. Blocks, and raises OSError if the drives cannot be listed."""
        mine = devices_of(scope, self.names())[self.index :: self.count]
        return replace(scope, devices=frozenset(mine), is_share=scope.devices is None)


def devices_of(scope: PassScope, names: Collection[str]) -> list[str]:
    """Returns the drives of a scope, in the order in which they are assigned to processes."""
    return sorted(name for name in names if scope.has_device(name))


def combined(reports: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """Combines the recon entries of a daemon's processes into one. Pure.

    Points in time take the oldest value, durations the longest, and other numbers the sum. Lists are concatenated, and
    any other value comes from the first report that has it. A daemon thus appears as late as its slowest process:
    replication_last is that of the drive that was replicated longest ago.
    """
    keys = {key: None for report in reports for key in report}
    return {key: _combined(key, [report[key] for report in reports if report.get(key) is not None]) for key in keys}


def _combined(key: str, values: list[Any]) -> Any:
    if not values:
        return None
    if all(isinstance(value, Mapping) for value in values):
        return combined(values)
    if all(isinstance(value, list) for value in values):
        return [item for value in values for item in value]
    if not all(isinstance(value, int | float) for value in values):
        return values[0]
    # Check points in time first, because start_time has the same suffix as the duration replication_time.
    if key.endswith(_OLDEST):
        return min(values)
    return max(values) if key.endswith(_LONGEST) else sum(values)


def merged_report(
    known: Mapping[str, Any], daemon: str, share: WorkerShare, devices: Collection[str], entries: Mapping[str, Any]
) -> dict[str, Any]:
    """Returns the entries for a recon file with the content `known`, after one process has finished a pass over
    `devices`. Pure.

    Each process's report is kept under a key of objstore's own. The standard keys change only after every process has
    reported, so that a drive that was never handled does not appear to be done.
    """
    key = workers_key(daemon)
    kept = known.get(key)
    reports = {
        str(index): report
        for index, report in (kept.items() if isinstance(kept, dict) else ())
        if index.isdigit() and int(index) < share.count and isinstance(report, dict)
    }
    reports[str(share.index)] = {**entries, "devices": sorted(devices)}
    found: dict[str, Any] = {key: reports}
    if len(reports) == share.count:
        every = [{name: value for name, value in report.items() if name != "devices"} for report in reports.values()]
        found |= combined(every)
        if daemon in PER_DISK:
            found[PER_DISK[daemon]] = {
                device: every[place] for place, report in enumerate(reports.values()) for device in _devices(report)
            }
    return found


def cleared_entries(daemon: str) -> dict[str, object]:
    """Returns the entries that remove the per-process reports from a recon file, for a daemon that runs as one process
    again."""
    keys = [workers_key(daemon), *([PER_DISK[daemon]] if daemon in PER_DISK else [])]
    return {key: {} for key in keys}


def workers_key(daemon: str) -> str:
    return f"{daemon.replace('-', '_')}_workers"


def _devices(report: Mapping[str, Any]) -> list[str]:
    devices = report.get("devices")
    return [str(device) for device in devices] if isinstance(devices, list) else []
