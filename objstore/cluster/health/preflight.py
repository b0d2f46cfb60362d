"""Checks that run before a cluster directory is started. Each problem is one line for the user.

The rings must be readable and belong to this cluster, and the hash secrets must be those with which the data was
written. With other secrets every path would be wrong, and the cluster would appear empty.
"""

from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path

from objstore.cluster.directory import MEMBERS_FILE
from objstore.cluster.local.drive_data import sample_files
from objstore.cluster.local.identity import drive_paths
from objstore.cluster.local.servers import ServerFile
from objstore.core.wire.identity import cluster_id
from objstore.ring.formats.ring_file import RingFileError, load
from objstore.ring.groups import group_of
from objstore.ring.identity.drive_label import DIRECTORY as LABELS
from objstore.ring.identity.drive_label import read_labels
from objstore.ring.policy_rings import ring_mismatch
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.config.cluster import Cluster
from objstore.runtime.config.server import CLIENT_FACING_ROLES
from objstore.runtime.disk import presence
from objstore.runtime.net.listen import format_address
from objstore.runtime.process import expendable
from objstore.storage.erasure.library import unavailable_reason

DRIVES_S = 3.0
"""The deadline for all drives together, and so the time by which a hung drive delays a start or a reload."""


def ring_problems(cluster: Cluster, servers: list[ServerFile]) -> Iterator[str]:
    """Yields a problem for each ring that is missing, damaged, of a newer format, does not suit its policy, or names
    none of the local servers."""
    policies = {policy.ring_name: policy for policy in cluster.policies}
    for name, role in _rings(cluster):
        path = cluster.swift_dir / f"{name}.ring.gz"
        try:
            ring = load(path)
        except RingFileError as error:
            yield f"{error}; write it with: objstore-ring-builder {path.with_name(name + '.builder')} write_ring"
            continue
        if name in policies and (mismatch := ring_mismatch(policies[name], ring)):
            yield f"{path}: {mismatch}"
        known = {(device.ip, device.port) for device in ring.devices if device is not None}
        mine = {server.address for server in servers if server.role == role}
        # A policy with drives of its own need not have any on this node.
        if mine and not mine & known and not group_of(ring.devices):
            is_member = presence.exists(cluster.swift_dir / MEMBERS_FILE)
            yield (
                f"{path}: this is the ring of another cluster: none of its devices has the address of a local {role} "
                f"({_some(mine)}); its addresses are {_some(known)}"
                + "; if this node has a new address, see: objstore node address --help"
                * is_member
            )


def erasure_problems(cluster: Cluster) -> Iterator[str]:
    """Yields a problem for each erasure-coded policy whose code is not available on this machine."""
    for policy in cluster.policies:
        if policy.erasure is not None and (reason := unavailable_reason(policy.erasure)):
            yield f"{cluster.swift_dir / 'swift.conf'}: policy {policy.name}: {reason}"


def secret_problems(cluster: Cluster, servers: list[ServerFile]) -> Iterator[str]:
    """Yields a problem if some drive was written with other hash secrets and none with these.

    One matching drive shows that swift.conf is right. A foreign drive beside it does not prevent the start, because its
    servers refuse it and status reports it. A drive that does not respond within DRIVES_S is skipped.
    """
    drives = sorted(
        {path for server in servers if server.role not in CLIENT_FACING_ROLES for path in drive_paths(server)}
    )
    # The threads run in another process, because the supervisor must have none when it forks.
    mismatch = expendable.result_of(partial(_mismatch, drives, cluster))
    if mismatch:
        yield (
            f"{cluster.swift_dir / 'swift.conf'}: [swift-hash]: these secrets do not match the data in {mismatch} was "
            "written with other secrets; restore the old swift.conf, or mount the right drive there; if the drives "
            "are right and their directory was lost, run objstore up with --drives and another, empty DIR"
        )


def _mismatch(drives: list[Path], cluster: Cluster) -> str:
    """Returns "drive: file" for a file that was written with other secrets, or "" if none was or a drive matches."""
    found = call_with_timeout({drive: partial(_inspect, drive, cluster) for drive in drives}, DRIVES_S).values()
    if any(is_ours for is_ours, _ in found):
        return ""
    return next((foreign for _, foreign in found if foreign), "")


def _inspect(drive: Path, cluster: Cluster) -> tuple[bool, str]:
    """Returns whether any evidence on a drive matches the secrets, and the first file that does not, or ""."""
    foreign = ""
    with suppress(OSError):  # Status and doctor report a drive that cannot be read.
        for file, is_ours in _evidence(drive, cluster):
            if is_ours:
                return True, foreign
            foreign = foreign or f"{drive}: {file.relative_to(drive)}"
    return False, foreign


def _evidence(drive: Path, cluster: Cluster) -> Iterator[tuple[Path, bool]]:
    """Yields a drive's labels and sampled files, each with whether it was written with this cluster's secrets."""
    for ring_name, label in read_labels(drive).items():
        yield drive / LABELS / ring_name, label.cluster == cluster_id(cluster.secrets)
    yield from sample_files(drive, cluster.secrets)


def _rings(cluster: Cluster) -> Iterator[tuple[str, str]]:
    yield "account", "account-server"
    yield "container", "container-server"
    for policy in cluster.policies:
        yield policy.ring_name, "object-server"


def _some(addresses: set[tuple[str, int]]) -> str:
    texts = [format_address(address) for address in sorted(addresses)]
    return ", ".join(texts[:3]) + (", …" if len(texts) > 3 else "")
