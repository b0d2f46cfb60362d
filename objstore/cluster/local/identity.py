"""Construction of a server's or daemon's cluster and drive identity checks from its settings (decision 28)."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from objstore.backend.consistency.sync_state import SyncStateStore
from objstore.cluster.local.drive_data import foreign_file
from objstore.cluster.local.servers import ServerFile
from objstore.cluster.local.upgrade_record import read_record
from objstore.cluster.state import members
from objstore.cluster.state.node_ids import ADDRESSES_FILE, NodeIds
from objstore.cluster.strict_json import BadFields
from objstore.cluster.trust.live_traffic import LiveTraffic
from objstore.core.upgrade_steps import UpgradeStep
from objstore.core.wire.identity import cluster_id
from objstore.http.client.peer_identity import ClusterIdentity, calling_as
from objstore.ring.identity import format_mark
from objstore.ring.identity.drive_guard import DriveGuard
from objstore.ring.identity.drive_label import node_of_copy
from objstore.ring.identity.places import LivePlaces
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import Cluster, load_cluster
from objstore.runtime.config.errors import ConfigError, ConfigProblem
from objstore.runtime.disk import presence
from objstore.runtime.disk.drive_guards import guarding
from objstore.runtime.disk.fs import Fs
from objstore.storage.lost_attributes import stripped_file


def places_of(server: ServerFile) -> LivePlaces:
    """Returns the devices that the rings place at a storage server."""
    return LivePlaces(server.swift_dir, server.role.removesuffix("-server"), server.address)


def drive_guard(server: ServerFile, cluster: Cluster, fs: Fs | None = None, *, accepts_old: bool = False) -> DriveGuard:
    """Returns the guard of a storage server's drives. It writes labels through `fs`, and only reads if `fs` is None.

    accepts_old: It accepts a drive that has yet to be converted.
    """
    return DriveGuard(
        server.devices,
        cluster_id(cluster.secrets),
        places_of(server),
        foreign_file=partial(foreign_file, secrets=cluster.secrets),
        stripped_file=stripped_file,
        fs=fs,
        other_node=partial(_other_node, server),
        old_copy=partial(_old_copy, server, cluster, accepts_old),
    )


def sync_states(server: ServerFile, cluster: Cluster, cache: Path) -> list[SyncStateStore]:
    """Returns the sync state of each data directory of a server, which has none unless it is a storage server."""
    of_objects = [policy.directory("objects") for policy in cluster.policies]
    datadirs = {"account-server": ["accounts"], "container-server": ["containers"], "object-server": of_objects}
    return [SyncStateStore(server.devices, cache, each, SystemClock()) for each in datadirs.get(server.role, ())]


def _old_copy(server: ServerFile, cluster: Cluster, accepts_old: bool, drive: Path) -> str:
    """Raises OSError."""
    if _has_missed_upgrade(server, drive, cluster):
        return (
            f"the drive at {drive} is not used and is left unchanged, because it has missed the upgrade and could "
            "bring back versions in their old form"
        )
    if not accepts_old and format_mark.is_old(drive):
        return (
            f"the drive at {drive} is not used, because it has not been converted from the format of Swift or of an "
            "earlier release; run: objstore upgrade"
        )
    if not any(states.is_old_copy(drive.name) for states in sync_states(server, cluster, server.recon_cache)):
        return ""
    return (
        f"the drive at {drive} is not used, because it is a copy from over a week ago and could bring back deleted "
        f"objects; empty it, or if you are restoring all drives, remove {server.recon_cache}/votes-{drive.name}-*"
    )


def _has_missed_upgrade(server: ServerFile, drive: Path, cluster: Cluster) -> bool:
    """A drive that was excluded after it got its mark has missed the conversion of the versions too."""
    is_old = format_mark.is_old(drive)
    if UpgradeStep.DRIVES not in cluster.upgrade_steps or not (is_old or format_mark.is_upgraded(drive)):
        return False
    with suppress(BadFields):
        record = read_record(cluster.swift_dir)
        return record.converts and (
            is_old or not {server.node, f"{server.node}/{drive.name}"}.isdisjoint(record.without)
        )
    return is_old


def _other_node(server: ServerFile, drive: Path) -> str:
    """Returns the name of the other member whose configuration a drive carries, or "". Raises OSError."""
    with suppress(members.MembersError):
        known = members.read(server.swift_dir)
        owner = known.by_id(node_of_copy(drive)) if known else None
        if owner is not None and NodeIds(server.swift_dir).at(server.address) not in ("", owner.id):
            return owner.name
    return ""


def drive_paths(server: ServerFile) -> list[Path]:
    """Returns the drives that the rings place at a storage server, whether or not they are present.

    If the rings do not name the server, every folder under its `devices` may be a drive.
    """
    names = places_of(server).current.own_names
    if names:
        return [server.devices / name for name in sorted(names)]
    return sorted(path for path in server.devices.glob("*") if presence.is_usable_dir(path))


def inspecting_guards(servers: Iterable[ServerFile], *, accepts_old: bool = False) -> list[DriveGuard]:
    """Returns read-only guards, for status and doctor. A server whose swift.conf cannot be read is skipped."""
    guards = []
    for server in servers:
        with suppress(ConfigError):  # The checks of the configuration report this.
            guards.append(drive_guard(server, load_cluster(server.swift_dir), accepts_old=accepts_old))
    return guards


def drive_problem(guards: Iterable[DriveGuard], name: str) -> str:
    """Returns why a guard refuses the drive of this name, as "cause; next step", or "" if none does."""
    return next((problem for guard in guards if (problem := guard.problem(name))), "")


def identity_of(cluster: Cluster) -> ClusterIdentity:
    """Raises ConfigError if the cluster's traffic needs a key that cannot be read, or if addresses are changing."""
    if presence.exists(pending := cluster.swift_dir / ADDRESSES_FILE):
        hint = "it was interrupted; repeat objstore node address"
        raise ConfigError([ConfigProblem(str(pending), "", "", "", "the change of addresses to be complete", hint)])
    identity = ClusterIdentity.of(cluster.secrets, LiveTraffic(cluster.swift_dir).open())
    return replace(identity, node_at=NodeIds(cluster.swift_dir).at)


@contextmanager
def storage_identity(server: ServerFile, cluster: Cluster) -> Iterator[DriveGuard]:
    """Makes the components that are built inside the block identify their cluster to peers, and check and label the
    server's drives."""
    guard = drive_guard(server, cluster, Fs())
    with calling_as(identity_of(cluster)), guarding(server.devices, guard):
        yield guard
