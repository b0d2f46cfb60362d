"""The check, before a start, for drives that have lost their extended attributes or whose file system is unsuitable.

The cluster starts despite such drives if all data stays readable. A missing, hung or misplaced drive is not the concern
of this check, because it may return while the cluster runs.
"""

from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

from objstore.backend.consistency.fault_tolerance import database_tolerance, fewest_available, object_tolerance
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.health.preflight import DRIVES_S
from objstore.cluster.local.identity import drive_guard, drive_paths
from objstore.cluster.local.servers import ServerFile, scan_servers
from objstore.cluster.status.policies import unavailable_ids
from objstore.ring.formats.ring_file import RingFileError, load
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.config.cluster import Cluster, load_cluster
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.config.server import CLIENT_FACING_ROLES
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import is_mounted
from objstore.runtime.disk.features import ESSENTIAL, OF_PACKED_ENGINE, missing_feature
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import Address
from objstore.runtime.process import expendable


def unusable_drives(directory: ClusterDirectory) -> tuple[list[str], bool]:
    """Returns a line for each unusable drive, and whether too few others remain. It leaves those drives unchanged."""
    try:
        cluster = load_cluster(directory.etc)
        servers = [each for each in scan_servers(directory) if each.role not in CLIENT_FACING_ROLES]
        # The threads run in another process, because the supervisor must have none when it forks.
        problems: dict[str, str] = expendable.result_of(partial(_problems, cluster, servers))
        if not problems:
            return [], False
        lost = {(each.address, path.name) for each in servers for path in drive_paths(each) if str(path) in problems}
        return list(problems.values()), min(_tolerated_failures(cluster, lost)) < 0
    except ConfigError, RingFileError:  # The check of the configuration reports these.
        return [], False


def _problems(cluster: Cluster, servers: Sequence[ServerFile]) -> dict[str, str]:
    calls = {str(path): partial(_problem, cluster, server, path) for server in servers for path in drive_paths(server)}
    return {path: problem for path, problem in call_with_timeout(calls, DRIVES_S).items() if problem}


def _problem(cluster: Cluster, server: ServerFile, drive: Path) -> str:
    with suppress(OSError):  # A full or read-only drive serves reads, and status reports a failing one.
        if is_mounted(drive) if server.settings.mount_check else presence.is_usable_dir(drive):
            guard = drive_guard(server, cluster)
            if problem := guard.problem(drive.name):
                return problem if problem == guard.attribute_problem(drive.name) else ""
            return missing_feature(drive.resolve(), (*ESSENTIAL, *OF_PACKED_ENGINE), Fs())
    return ""


def _tolerated_failures(cluster: Cluster, lost: Collection[tuple[Address, str]]) -> Iterator[int]:
    """Yields the further failures that reads tolerate in each ring. The number is negative if some already fail."""
    schemes = {policy.ring_name: policy.erasure for policy in cluster.policies}
    for name in ("account", "container", *schemes):
        ring = load(cluster.swift_dir / f"{name}.ring.gz")
        slots, is_strong = fewest_available(ring, ()), cluster.is_strong
        if name in schemes:
            counts = object_tolerance(slots, schemes[name], is_strong=is_strong)
        else:
            counts = database_tolerance(
                slots, has_erasure_coding=cluster.policies.has_erasure_coding, is_strong=is_strong
            )
        yield counts.after(slots - fewest_available(ring, unavailable_ids(ring, lost))).reads
