"""Lists, plans and adds the storage policies of a cluster, which may be running and may span several machines.

A policy is added in three steps, each of which can be repeated after an interruption:

1. The ring coordinator builds the ring and distributes it (cluster/rebalance/new_policy.py).
2. Every machine reloads its processes with the policy as pending, so that all servers know it.
3. Every machine reloads again, and offers the policy to clients.
"""

import os
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property, partial
from pathlib import Path

from objstore.admin.drive_changes import ResolvedChange
from objstore.admin.fan_out import query_other_nodes
from objstore.admin.reloads import ClusterMachines, MachineRequest, refuse
from objstore.admin.reports.cluster_report import RESPONSE_TIMEOUT_S, validate_report
from objstore.admin.rings import RingAdmin
from objstore.backend.consistency.fault_tolerance import database_replicas_for, slots_per_disk
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.health.availability import DrivePlace
from objstore.cluster.ini_editor import read_text
from objstore.cluster.local import policy_settings
from objstore.cluster.local.consistency_settings import strong_rings
from objstore.cluster.local.policy_state import (
    CHECK,
    CLASSES,
    DEFAULT,
    INTRODUCE,
    OFFER,
    PolicyRefused,
    PolicyStep,
    take_step,
)
from objstore.cluster.policies.advice import suitable_schemes
from objstore.cluster.policies.definition import PolicyDefinition
from objstore.cluster.policies.guarantees import PolicyGuarantees, guarantees_of, predicted_guarantees, ring_replicas
from objstore.cluster.policies.layout import RingLayout, measured_layout, predicted_layout
from objstore.cluster.rebalance.changes import AddDrives
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.rebalance.new_policy import (
    checked_policy,
    create_policy,
    model_ring,
    policy_devices,
    weighted_devices,
)
from objstore.cluster.rebalance.node_addresses import name_of
from objstore.cluster.rebalance.plan import Place
from objstore.cluster.state.members import NODES_MAX
from objstore.cluster.status.disks import disks_by_id, disks_in
from objstore.cluster.strict_json import Fields
from objstore.core.disks import DriveDisks, disk_groups
from objstore.core.errors import DomainError
from objstore.core.policy import Policies, Policy
from objstore.ring.groups import group_of
from objstore.ring.local import devices_of_server
from objstore.ring.model import Device, Ring
from objstore.runtime.concurrency.timed_calls import call_on_drives
from objstore.runtime.config.cluster import FILE_NAME, load_cluster
from objstore.runtime.disk.disk_names import drive_disks
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import format_address
from objstore.runtime.process import lock

_PATH = "/v1/policies"
_DATABASES = ("account", "container")
_DRIVES_S = 2.0
_DRIVES_MAX = 10_000


@dataclass(frozen=True, slots=True)
class PolicyListing:
    """A policy with what objstore states about it.

    is_pending: Whether its addition has not finished on this machine.
    database_replicas: The replicas that the databases have, and those that they are gaining; or None if they have
    enough. They gain at most one for each of their drives.
    own_drives: The drives of the policy's group as NODE/DRIVE, or none if it uses the common drives.
    """

    policy: Policy
    guarantees: PolicyGuarantees
    is_pending: bool
    database_replicas: tuple[int, int] | None
    own_drives: tuple[str, ...]


@dataclass(frozen=True)
class PolicyAdmin:
    """The policies of a cluster, as of first use. Methods raise DomainError, ChangeRefused, ConfigError or OSError."""

    directory: ClusterDirectory

    @cached_property
    def policies(self) -> Policies:
        return load_cluster(self.directory.etc).policies

    def listings(self) -> list[PolicyListing]:
        """Returns every policy with the guarantees of its present placement."""
        rings, text = self._rings.rings, read_text(self.directory.etc / FILE_NAME)
        databases = [self._measured(rings[name]) for name in _DATABASES]
        found = []
        for policy in self.policies:
            if (ring := rings.get(policy.ring_name)) is None:
                raise PolicyRefused(
                    f"the policy {policy.name} has no ring; see: objstore doctor --cluster {self.directory.root}"
                )
            guarantees = guarantees_of(
                policy.erasure or ring.replica_count,
                self._measured(ring),
                databases,
                self._sizes_of(ring.devices),
                has_erasure_coding=self.policies.has_erasure_coding,
                is_strong=policy.ring_name in self._strong_rings,
            )
            is_pending = policy_settings.is_pending(text, policy.index)
            found.append(
                PolicyListing(
                    policy, guarantees, is_pending, self._database_growth(policy), self._own_drives(ring.devices)
                )
            )
        return found

    def recommendations(self) -> list[PolicyGuarantees]:
        """Returns the suitable schemes for the cluster's drives, the recommended one first."""
        devices = weighted_devices(model_ring(self.directory.etc, self.policies))
        sizes, sharing = self._sizes_of(devices), self._drives_per_disk(devices)
        return [predicted_guarantees(each.scheme, devices, sizes, sharing) for each in suitable_schemes(devices, sizes)]

    def plan(self, wanted: PolicyDefinition, own: Sequence[ResolvedChange] = ()) -> PolicyListing:
        """Returns a new policy as it would be once the databases have enough replicas. Raises PolicyRefused.

        own: The additions of the policy's own drives.
        """
        policy = checked_policy(self.directory.etc, self.policies, wanted, _additions(own))
        assert wanted.scheme is not None, "checked"
        devices = policy_devices(self.directory.etc, self.policies, wanted.name, _additions(own))
        free = {place: size for each in own for place, size in each.usage.room.items()}
        self._check_members(devices)
        guarantees = guarantees_of(
            wanted.scheme,
            self._predicted(devices, ring_replicas(wanted.scheme)),
            [self._grown_layout(name, policy) for name in _DATABASES],
            self._sizes_of(devices, free),
            has_erasure_coding=self.policies.has_erasure_coding or policy.erasure is not None,
            is_strong="container" in self._strong_rings,
        )
        return PolicyListing(policy, guarantees, False, self._database_growth(policy), self._own_drives(devices))

    def add(
        self,
        wanted: PolicyDefinition,
        on_step: Callable[[str], None],
        *,
        is_default: bool = False,
        own: Sequence[ResolvedChange] = (),
    ) -> Policy:
        """Adds a policy, or completes an earlier attempt. on_step() receives a description of each step."""
        policy = self.plan(wanted, own).policy
        self._check_machines(policy)
        for each in own if self.policies.by_index(policy.index) is None else ():
            assert each.prepare is not None, "an addition"
            each.prepare()
        on_step("creating the ring")
        client = self._rings.client
        if client is None:
            index = create_policy(
                self.directory.etc, RingCoordinator(self.directory.etc), wanted, Fs(), _additions(own)
            )
        else:
            index = client.create_policy(wanted, _additions(own))
            client.push(is_forced=False)
        policy = replace(policy, index=index)
        last = DEFAULT if is_default else OFFER
        for step, purpose in (INTRODUCE, "every server knows the policy"), (last, "clients can choose it"):
            if self._is_in_use:
                on_step(f"reloading the nodes, so that {purpose}")
            self._take_step(step, policy)
        return policy

    def make_default(self, name: str) -> Policy:
        """Makes a policy the one that new buckets get unless they request another."""
        policy = self._offered(name)
        self._take_step(DEFAULT, policy)
        return policy

    def set_classes(self, name: str, classes: Sequence[str]) -> Policy:
        """Makes a policy store the new objects of exactly these storage classes."""
        policy = replace(self._offered(name), storage_classes=tuple(classes))
        self._take_step(CLASSES, policy)
        return policy

    def _offered(self, name: str) -> Policy:
        """Returns a policy that all machines offer to clients."""
        policy = self.policies.by_name(name)
        if policy is None:
            raise PolicyRefused(
                f"there is no policy {name}; the policies are {', '.join(p.name for p in self.policies)}"
            )
        if policy.is_deprecated:
            raise PolicyRefused(f"the policy {policy.name} is deprecated, or `objstore policy add` has not finished")
        machines = ClusterMachines(self.directory)
        found = machines.settled() if self._is_in_use else machines.read()
        refuse(
            {
                name: f"it lacks the policy {policy.name}"
                for name, own in found.states.items()
                if policy.index not in own.policies
            }
        )
        return policy

    @cached_property
    def _rings(self) -> RingAdmin:
        return RingAdmin(self.directory)

    @cached_property
    def _strong_rings(self) -> set[str]:
        return strong_rings(self.directory)

    @property
    def _is_in_use(self) -> bool:
        """Whether there are processes to reload. Only a cluster in one directory can be changed while it is stopped."""
        return self._rings.client is not None or lock.is_held(self.directory.run)

    def _check_members(self, devices: Iterable[Device]) -> None:
        members = {(node.ip, node.object_port) for node in self._rings.nodes.values()}
        if foreign := sorted({(device.ip, device.port) for device in devices} - members):
            raise PolicyRefused(
                f"{format_address(foreign[0])} is in the rings but is no member of the cluster, so it would not learn "
                "of the policy; edit swift.conf and build the ring by hand"
            )

    def _check_machines(self, policy: Policy) -> None:
        machines = ClusterMachines(self.directory)
        if self._is_in_use:
            machines.settled()
        refuse(machines.send(lambda _: self._request(CHECK, policy)).problems)

    def _take_step(self, step: str, policy: Policy) -> None:
        if not self._is_in_use:
            take_step(self.directory, PolicyStep(step, policy), Fs())
            return
        machines, done = ClusterMachines(self.directory), set[str]()
        # The loop repeats for a node that has joined meanwhile, with a copy of the earlier file.
        while behind := machines.settled().states.keys() - done:
            machines.reload(dict.fromkeys(behind, self._request(step, policy)).get)
            done |= behind

    def _request(self, step: str, policy: Policy) -> MachineRequest:
        wanted = PolicyStep(step, policy)
        return MachineRequest(partial(take_step, self.directory, wanted, Fs()), "PUT", _PATH, wanted.to_json())

    def _database_growth(self, policy: Policy) -> tuple[int, int] | None:
        present = min(int(self._rings.rings[name].replica_count) for name in _DATABASES)
        needed = self._database_replicas(policy)
        return (present, needed) if present < needed else None

    def _database_replicas(self, policy: Policy) -> int:
        drives = min(len(weighted_devices(self._rings.rings[name])) for name in _DATABASES)
        return min(drives, database_replicas_for([policy.erasure]))

    def _own_drives(self, devices: Sequence[Device | None]) -> tuple[str, ...]:
        found = [device for device in devices if device is not None] if group_of(devices) else []
        return tuple(sorted(f"{name_of((each.ip, each.port), self._rings.nodes)}/{each.device}" for each in found))

    def _grown_layout(self, name: str, policy: Policy) -> RingLayout:
        ring, needed = self._rings.rings[name], self._database_replicas(policy)
        return self._measured(ring) if ring.replica_count >= needed else self._predicted(weighted_devices(ring), needed)

    def _measured(self, ring: Ring) -> RingLayout:
        most = slots_per_disk(ring, disks_by_id(ring.devices, self._disks))
        return replace(measured_layout(ring), slots_per_disk=most)

    def _predicted(self, devices: Sequence[Device], replicas: float) -> RingLayout:
        return predicted_layout(devices, replicas).with_shared_disks(self._drives_per_disk(devices))

    def _drives_per_disk(self, devices: Sequence[Device]) -> int:
        groups = disk_groups({each.id: each.ip for each in devices}, disks_by_id(devices, self._disks))
        return max(map(len, groups), default=1)

    @cached_property
    def _disks(self) -> Mapping[DrivePlace, DriveDisks]:
        """The hardware of every drive that responds."""
        paths = {
            (server.address, device.device): server.devices / device.device
            for server in self._rings.servers
            for ring in self._rings.rings.values()
            for device in devices_of_server(ring, server.address)
        }
        found = call_on_drives({str(path): partial(drive_disks, path) for path in paths.values()}, _DRIVES_S)
        remote = {each.place: each.disks for report in self._reports.values() for each in disks_in(report)}
        return remote | {place: found[str(path)] for place, path in paths.items() if str(path) in found}

    @cached_property
    def _reports(self) -> Mapping[str, Fields]:
        """The status of the other nodes that respond."""
        with suppress(DomainError):
            return query_other_nodes(
                self.directory, lambda client, node: validate_report(client.report(node, "status")), RESPONSE_TIMEOUT_S
            ).good
        return {}

    def _sizes_of(
        self, devices: Iterable[Device | None], free: Mapping[Place, float] | None = None
    ) -> dict[int, float]:
        """Returns the sizes by device ID. `free` has the free bytes of drives that are in no ring yet."""
        sizes = {**(free or {}), **self._sizes}
        places = {(device.ip, device.port, device.device): device.id for device in devices if device is not None}
        return {places[place]: size for place, size in sizes.items() if place in places}

    @cached_property
    def _sizes(self) -> Mapping[Place, float]:
        """The size of every drive that responds. Drives on the same file system divide its size among them."""
        paths = {
            (*server.address, device.device): server.devices / device.device
            for server in self._rings.servers
            for ring in self._rings.rings.values()
            for device in weighted_devices(ring)
            if server.role == "object-server" and (device.ip, device.port) == server.address
        }
        found = call_on_drives({str(path): partial(_file_system, path) for path in paths.values()}, _DRIVES_S)
        known = {place: result for place, path in paths.items() if (result := found.get(str(path))) is not None}
        sharing = Counter(system for system, _ in known.values())
        return {place: size / sharing[system] for place, (system, size) in known.items()} | self._remote_sizes()

    def _remote_sizes(self) -> dict[Place, float]:
        sizes: dict[Place, float] = {}
        with suppress(DomainError):
            for name, report in self._reports.items():
                address = self._rings.nodes[name]
                for drive in (
                    each for node in report.objects("nodes", NODES_MAX) for each in node.objects("drives", _DRIVES_MAX)
                ):
                    if not drive.text("problem", 4096):
                        sharing = drive.number("sharing", 1) if "sharing" in drive else 1
                        sizes[address.ip, address.object_port, drive.text("name")] = (
                            drive.number("size_bytes") / sharing
                        )
        return sizes


def _additions(own: Sequence[ResolvedChange]) -> list[AddDrives]:
    return [each.change for each in own if isinstance(each.change, AddDrives)]


def _file_system(path: Path) -> tuple[int, int] | None:
    """Returns the device number and the size of a drive's file system, or None if it cannot be inspected."""
    try:
        status = os.statvfs(path)
        return os.stat(path).st_dev, status.f_blocks * status.f_frsize
    except OSError:
        return None
