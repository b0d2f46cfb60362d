"""Identifies this node's drives in the rings, and loads the rings of all policies for a pass."""

import logging
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from objstore.core.part_power import PowerState
from objstore.core.policy import Policy, policy_directory
from objstore.ring.formats.ring_file import RingFileError
from objstore.ring.model import Device, ReplicaLocation, Ring
from objstore.ring.policy_rings import policy_ring
from objstore.ring.reload import ReloadingRing

_log = logging.getLogger("objstore.object-replicator")


@dataclass(frozen=True, slots=True)
class LocalServer:
    """The identity of the server to which this daemon belongs.

    addresses: The addresses of this node that the rings may use.
    port: The server's port.
    """

    addresses: frozenset[str]
    port: int

    def is_device(self, node: ReplicaLocation, device: str) -> bool:
        """Returns whether a ring entry is this node's drive of that name."""
        return node.name == device and self._is_mine(node.device)

    def id_of(self, ring: Ring, device: str) -> int | None:
        """Returns the ring ID of this node's drive of that name, or None if the ring does not have it."""
        found = (each for each in ring.devices if each is not None and each.device == device and self._is_mine(each))
        return next((each.id for each in found), None)

    def has_any_of(self, ring: Ring) -> bool:
        """Returns whether the ring names this node at all.

        If it does not, the ring may belong to other nodes, or this node's address may be unrecognized. No partition can
        then be classified as a handoff.
        """
        return any(device is not None and self._is_mine(device) for device in ring.devices)

    def region(self, rings: Iterable[Ring]) -> int | None:
        """Returns the region of this node's drives, or None if no ring names the node."""
        for ring in rings:
            for device in ring.devices:
                if device is not None and self._is_mine(device):
                    return device.region
        return None

    def _is_mine(self, device: Device) -> bool:
        return device.replication_port == self.port and device.replication_ip in self.addresses

    def __str__(self) -> str:
        return f"{', '.join(sorted(self.addresses))} port {self.port}"


@dataclass
class ObjectRings:
    """The object rings.

    seen: The last loaded ring of each policy index.
    """

    swift_dir: Path
    policies: Iterable[Policy]
    seen: dict[int, Ring] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self._files: Mapping[int, ReloadingRing] = {
            policy.index: policy_ring(self.swift_dir, policy) for policy in self.policies
        }
        self._states: dict[int, PowerState] = {}
        self.reload()

    def reload(self) -> Mapping[int, Ring]:
        """Returns the rings that are in the files now, by policy index.

        A pass must begin with this. It would otherwise miss a new drive, or hand back what that drive has received.
        """
        for policy in self.policies:
            self._files[policy.index].expire()
            if (ring := self._newest(policy.index)) is not None:
                self.seen[policy.index], self._states[policy.index] = ring, ring.power_state
        return dict(self.seen)

    def by_directory(self) -> dict[str, Ring]:
        """Returns the last loaded rings by the names of their data directories, or none if a policy lacks its ring."""
        if self.seen.keys() != self._files.keys():
            return {}
        return {policy_directory("objects", index): ring for index, ring in self.seen.items()}

    def current(self, policy_index: int) -> Ring | None:
        """Returns the current ring, or None if the policy is unknown or has never had a usable ring.

        A ring with another partition power waits for reload(), because the jobs of a pass name partitions by number.
        """
        ring = self._newest(policy_index)
        if ring is not None and self.part_power(policy_index) in (None, ring.part_power):
            self.seen[policy_index] = ring
        return None if ring is None else self.seen[policy_index]

    def part_power(self, policy_index: int) -> int | None:
        """Returns the power by which the current pass numbers partitions."""
        ring = self.seen.get(policy_index)
        return None if ring is None else ring.part_power

    def file_age_s(self, policy_index: int) -> float:
        """Returns the time since the policy's ring file was put in place, or 0 if that is unknown."""
        return self._files[policy_index].file_age_s()

    def is_outdated(self, policy_index: int) -> bool:
        """Returns whether the partition power has changed since reload()."""
        ring = self._newest(policy_index)
        return ring is not None and ring.part_power != self.part_power(policy_index)

    def has_new_state(self, policy_index: int) -> bool:
        """Returns whether an increase of the partition power has taken any step since reload()."""
        ring = self._newest(policy_index)
        return ring is not None and ring.power_state != self._states.get(policy_index)

    def _newest(self, policy_index: int) -> Ring | None:
        file = self._files.get(policy_index)
        try:
            return None if file is None else file.current
        except RingFileError as error:
            _log.error("policy=%d: %s", policy_index, error)
            return None
