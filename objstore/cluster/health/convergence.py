"""The evidence that a node's data has converged on its rings, which lets the next step of a change start early.

A node has converged at a ring version if its drives have proof for every partition that these rings assign to them:
the sync state on the drive lists the partition as in sync, and a moving one also as arrived (replication/backfill.py).

That proof does not cover what the node owes to others. The last pass of each of its replicators, and of its
reconstructor if a policy is erasure-coded, must therefore also have:

- begun after all the node's servers had loaded these rings, by the node's own clock;
- covered all drives;
- left no partition out of sync;
- had no failures. A peer that is down, full or unmounted counts as a failure.

The exception is data that another drive did not store. That drive's own sync state shows whether it counts. A full
drive would otherwise block the very move that frees its space, as soon as it has missed one write.

A record or a report that is missing or unreadable is not evidence.
"""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from objstore.backend.consistency.sync_state import STALE_PARTITIONS
from objstore.backend.daemon import recon
from objstore.backend.daemon.pass_ import UNDELIVERED
from objstore.cluster.directory import STORAGE_KINDS, ClusterDirectory
from objstore.cluster.health.backfill import NodeDriveMonitor
from objstore.cluster.local.drive_contents import partitions_in
from objstore.cluster.local.identity import drive_paths
from objstore.cluster.local.servers import RECON_KEY, scan_servers
from objstore.cluster.state import members
from objstore.cluster.state.node_state import LayoutReport
from objstore.cluster.state.ring_manifest import FILE_NAME, InvalidManifest, read_manifest
from objstore.core.errors import DomainError
from objstore.core.policy import Policies
from objstore.ring.formats.ring_file import RingFileError
from objstore.ring.reload import CHECK_INTERVAL_S
from objstore.runtime.clock import Clock
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.config.inifile import DEFAULT
from objstore.runtime.disk.fs import Fs

_WORKERS_MAX = 1000


@dataclass(frozen=True, slots=True)
class Convergence:
    """The convergence check of one node in a directory.

    drives: A monitor that the caller keeps between checks, so that unchanged rings are not read again.
    """

    directory: ClusterDirectory
    node: str
    fs: Fs
    clock: Clock
    drives: NodeDriveMonitor | None = None

    def version(self) -> int:
        """Returns the ring version at which the node has converged, or 0 if it has not or if that is unknown."""
        path = self.directory.etc / FILE_NAME
        try:
            installed_s = path.stat().st_mtime
            manifest = read_manifest(self.directory.etc, self.fs)
            if manifest is None or not self._is_since(installed_s + CHECK_INTERVAL_S):
                return 0
            is_backfilled = (self.drives or NodeDriveMonitor(self.directory, self.clock)).is_backfilled(self.node)
            return manifest.version if is_backfilled and path.stat().st_mtime == installed_s else 0
        except OSError, InvalidManifest, ConfigError, RingFileError, members.MembersError:
            return 0

    def layout(self) -> LayoutReport:
        """Returns the node's progress in raising a partition power."""
        path, drives = self.directory.etc / FILE_NAME, self.drives or NodeDriveMonitor(self.directory, self.clock)
        try:
            installed_s = path.stat().st_mtime
            manifest = read_manifest(self.directory.etc, self.fs)
            if manifest is None or not drives.is_growing():
                return LayoutReport()
            behind, is_loaded = (
                drives.behind(self.node),
                abs(self.clock.now().seconds - installed_s) >= CHECK_INTERVAL_S,
            )
            return LayoutReport(manifest.version if is_loaded and path.stat().st_mtime == installed_s else 0, behind)
        except OSError, DomainError, ConfigError:
            return LayoutReport()

    def _is_since(self, since_s: float) -> bool:
        servers = {server.role: server for server in scan_servers(self.directory) if server.node == self.node}
        now_s, policies = self.clock.now().seconds, load_cluster(self.directory.etc).policies
        for kind in STORAGE_KINDS:
            server = servers.get(f"{kind}-server")
            # If the servers read their rings from another directory, it is unknown when they received them.
            if server is None or not server.swift_dir.samefile(self.directory.etc):
                return False
            cache = server.ini.pairs(DEFAULT).get(RECON_KEY, str(self.directory.cache(self.node)))
            found = recon.read(recon.recon_file(Path(cache), recon.DAEMONS))
            for daemon, directories in _repair_daemons(kind, policies).items():
                jobs = clean_jobs(found, daemon, since_s, now_s)
                if jobs is None or (not jobs and _has_partitions(drive_paths(server), directories)):
                    return False
        return True


def _repair_daemons(kind: str, policies: Policies) -> dict[str, list[str]]:
    """Returns the daemons that move one kind of data, each with the directories of a drive that it is in charge of."""
    if kind != "object":
        return {f"{kind}-replicator": [f"{kind}s"]}
    daemons: dict[str, list[str]] = {"object-replicator": []}
    for policy in policies:
        daemon = "object-replicator" if policy.erasure is None else "object-reconstructor"
        daemons.setdefault(daemon, []).append(policy.directory("objects"))
    return daemons


def clean_jobs(entries: Mapping[str, Any], name: str, since_s: float, now_s: float) -> int | None:
    """Returns the number of jobs in the last passes of all of a daemon's processes, or None if any pass is not
    evidence.

    `entries` is the unvalidated content of daemons.recon. This function does no I/O.
    """
    parts: list[object] = [entries.get(name)]
    if name not in entries:
        first = entries.get(f"{name} #0")
        count = _number(first, "workers") if isinstance(first, Mapping) else None
        if count is None or not 1 <= count <= _WORKERS_MAX:
            return None
        parts = [entries.get(f"{name} #{index}") for index in range(int(count))]
    if not all(_is_good(part, since_s, now_s) for part in parts):
        return None
    return sum(int(_number(part, "jobs") or 0) for part in parts if isinstance(part, Mapping))


def _is_good(entry: object, since_s: float, now_s: float) -> bool:
    if not isinstance(entry, Mapping):
        return False
    started_s, counts = _number(entry, "started"), entry.get("counts")
    if isinstance(counts, Mapping) and counts.get(STALE_PARTITIONS):
        return False
    allowed = (_number(counts, UNDELIVERED) or 0) if isinstance(counts, Mapping) else 0
    return (
        (entry.get("is_complete") is True or (allowed > 0 and "is_interrupted" not in entry))
        and entry.get("is_everything") is True
        and _number(entry, "failures") == allowed
        and started_s is not None
        # After the clock has been set back, earlier passes would appear to be later ones.
        and since_s <= started_s <= now_s
    )


def _number(entry: Mapping[str, Any], name: str) -> float | None:
    value = entry.get(name)
    return value if isinstance(value, int | float) and not isinstance(value, bool) else None


def _has_partitions(drives: list[Path], directories: list[str]) -> bool:
    """Returns whether any drive has a partition. This distinguishes an idle replicator from one that did not find its
    drives in the rings, which also has no jobs."""
    for drive in drives:
        for name in directories:
            with suppress(FileNotFoundError, NotADirectoryError, PermissionError):
                if partitions_in(drive / name):
                    return True
    return False
