"""Undoes what stored_format = 6 has added to the drives, after the setting has been lowered.

The functions raise DomainError, ConfigError or OSError. The auditors do the same work in the background.
"""

import logging
import time
from collections.abc import Iterable
from contextlib import closing
from functools import partial
from pathlib import Path

from objstore.admin.check.drives import ACCOUNT_RING, CONTAINER_RING, UNSUPPORTED, ClusterDrives, RingDrive
from objstore.admin.configuration.upload_lowering import mark_replacements
from objstore.admin.reloads import POLL_S, RELOAD_S, THIS_MACHINE, ClusterMachines
from objstore.admin.reports.stored_totals import local_drives
from objstore.cluster.agent.client import is_multi_node
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.engine_state import EngineState
from objstore.cluster.local.identity import identity_of
from objstore.config.cluster import Cluster, load_cluster
from objstore.core.errors import DomainError
from objstore.core.stored_formats import CHECKSUMS_FORMAT
from objstore.db.account import broker as accounts
from objstore.db.container import broker as containers
from objstore.db.database import Databases
from objstore.db.maintenance.lowering import LoweredDrive, lower_drive
from objstore.http.client.peer_identity import calling_as
from objstore.ring.formats.ring_file import load
from objstore.runtime import green
from objstore.runtime.disk import presence
from objstore.runtime.process import lock
from objstore.wire.check import CheckOperation

_PASSES_MAX = 5
"""Passes are repeated until one finds nothing, because replication may move a database to a finished drive."""
_KINDS = {ACCOUNT_RING: accounts.KIND, CONTAINER_RING: containers.KIND}


class LoweringUnfinished(DomainError):
    """The setting has been lowered, but some drives may still have data in the higher format."""

    def __init__(self, problems: dict[str, str]) -> None:
        listed = "; ".join(f"{name}: {problem}" for name, problem in sorted(problems.items()))
        super().__init__(
            f"the setting is stored, but some drives may still have data of format {CHECKSUMS_FORMAT} ({listed}); "
            "do not start Swift yet; resolve that, and repeat the command"
        )


class DrivesNotLowered(LoweringUnfinished):
    """Everything has been lowered except for some drives, which did not respond."""


def lower_cluster(directory: ClusterDirectory) -> int:
    """Returns the number of databases that have been changed, once no drive of any node has the higher format."""
    if is_multi_node(directory) or lock.is_held(directory.run):
        _await_old_processes(ClusterMachines(directory))
        return lower_through_servers(load_cluster(directory.etc))
    drives = {ring: local_drives(directory, ring) for ring in _KINDS}
    results = [each for ring, own in drives.items() for each in lower_local_drives(directory.etc, ring, own)]
    problems = {
        str(drive): "it is missing" for own in drives.values() for drive in own if not presence.is_usable_dir(drive)
    }
    if any(each.uploads for each in results):
        problems[THIS_MACHINE] = "it has open multipart uploads, for which it must be running"
    if problems:
        raise LoweringUnfinished(problems)
    return sum(each.changed for each in results)


def lower_through_servers(cluster: Cluster) -> int:
    """Works like lower_cluster(), if no process with the higher format is running any more."""
    return green.in_hub(partial(_through_servers, cluster))


def lower_local_drives(etc: Path, ring: str, drives: Iterable[Path]) -> list[LoweredDrive]:
    """Lowers the accounts or the containers on drives of this machine, without their servers."""
    power = load(etc / f"{ring}.ring.gz").part_power

    def lower() -> list[LoweredDrive]:
        with closing(Databases(_KINDS[ring], logging.getLogger("objstore.format"))) as databases:
            return [lower_drive(databases, str(drive), power) for drive in drives if presence.is_usable_dir(drive)]

    return green.in_hub(lower)


def lowered_text(count: int) -> str:
    return f"no drive has data of format {CHECKSUMS_FORMAT} any more; databases changed: {count:,}"


def _await_old_processes(machines: ClusterMachines) -> None:
    """After a reload, they finish their work in the higher format. The drives of a stopped node will not respond."""
    until_s = time.monotonic() + RELOAD_S
    while busy := {name: state.obstacle for name, state in machines.read().states.items() if _is_busy(state)}:
        if time.monotonic() > until_s:
            raise LoweringUnfinished(busy)
        time.sleep(POLL_S)


def _is_busy(state: EngineState) -> bool:
    return bool(state.obstacle) and not state.is_stopped


def _through_servers(cluster: Cluster) -> int:
    total, uploads = 0, set[str]()
    with calling_as(identity_of(cluster)):
        drives = ClusterDrives(cluster, {}, {})
        with closing(drives.client):
            every = [drive for ring in _KINDS for drive in drives.of_ring(ring)]
            current = [drive for drive, can in drives.each(every, partial(_can_lower, drives)).items() if can]
            for _ in range(_PASSES_MAX):
                counts = drives.each(current, partial(_lower, drives, uploads))
                total += sum(counts.values())
                if not any(counts.values()):
                    break
        problems = mark_replacements(cluster, sorted(uploads)) if uploads else {}
    problems |= {drive.label: "it keeps getting more" for drive, count in counts.items() if count}
    silent = {label: reason for label, reason in drives.silent.items() if reason != UNSUPPORTED}
    if problems:
        raise LoweringUnfinished(problems | silent)
    if silent:
        raise DrivesNotLowered(silent)
    return total


def _can_lower(drives: ClusterDrives, drive: RingDrive) -> bool:
    """The server of an earlier release names no format, and has nothing to lower."""
    stored_format = (drives.call(drive, CheckOperation.PING) or {}).get("stored_format")
    if stored_format is not None and stored_format >= CHECKSUMS_FORMAT:
        drives.silent[drive.label] = f"its server still has stored_format = {stored_format}"
    return stored_format is not None


def _lower(drives: ClusterDrives, uploads: set[str], drive: RingDrive) -> int:
    total, after = 0, list[object]()
    while (result := drives.call(drive, CheckOperation.LOWER, after=after)) is not None:
        total, after = total + result[0], result[1]
        uploads.update(result[2])
        if after is None:
            break
    return total
