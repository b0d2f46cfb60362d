"""Whether a cluster survives the loss of any one machine, and what it still needs for that. This module does no I/O.

A machine is an address in the rings, so the nodes of one directory count as one. The verdict comes from the rings'
tables, in which a moving replica depends on both of its machines.
"""

import math
import shlex
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from objstore.backend.consistency.fault_tolerance import FailureCounts, object_tolerance, slots_depending_on_node
from objstore.cluster.policies.layout import predicted_layout
from objstore.cluster.rebalance.spreading import REPLICAS
from objstore.core.policy import Policies, Policy
from objstore.ring.groups import group_of
from objstore.ring.model import Device, Ring


@dataclass(frozen=True)
class _RingSpread:
    """The placement of one ring. `policy` is None for the accounts and the containers."""

    ring: Ring
    policy: Policy | None
    is_strong: bool

    @cached_property
    def drives(self) -> list[Device]:
        return [device for device in self.ring.devices if device is not None and device.weight > 0]

    @cached_property
    def most_on_one(self) -> int:
        """The largest number of a partition's replicas that depend on one machine."""
        ring = self.ring
        if len({device.ip for device in ring.devices if device is not None}) == 1:
            return len(ring.rows)
        return slots_depending_on_node(ring, [each and replace(each, region=0, zone=0) for each in ring.devices])

    @property
    def is_erasure_coded(self) -> bool:
        return self.policy is not None and self.policy.erasure is not None

    @property
    def tolerance(self) -> FailureCounts:
        return self._tolerance_of(int(self.ring.replica_count))

    @property
    def goal(self) -> tuple[int, int]:
        """The replicas that the ring should have, and the most of them that one machine should hold."""
        slots = int(self.ring.replica_count)
        if not self.is_erasure_coded and self.tolerance.writes < 1:
            slots = REPLICAS
        return slots, max(1, self._tolerance_of(slots).writes)

    def _tolerance_of(self, slots: int) -> FailureCounts:
        return object_tolerance(slots, self.policy.erasure if self.policy else None, is_strong=self.is_strong)

    @property
    def missing_drives(self) -> int:
        """The further drives that the goal needs. Those beyond one machine's limit do not help."""
        slots, limit = self.goal
        return slots - sum(min(limit, count) for count in Counter(device.ip for device in self.drives).values())


def machine_loss(
    policies: Policies,
    rings: Mapping[str, Ring],
    strong: Collection[str],
    directory: str,
    *,
    is_complete: bool,
    is_growing: bool,
) -> dict[str, Any]:
    """Returns the field `machines` of a status report: `count`, `data_survives`, `requests_survive` and `needed`.

    strong: The names of the rings with strong consistency.
    is_complete: Whether every replica is known to be available and in sync.
    is_growing: Whether a higher replica count is scheduled.
    """
    by_ring = {policy.ring_name: policy for policy in policies}
    spreads = [_RingSpread(ring, by_ring.get(name), name in strong) for name, ring in rings.items()]
    short = [each for each in spreads if each.most_on_one > each.tolerance.writes and each.drives]
    needed = _needed(short, shlex.quote(directory), is_growing) if short else ""
    return {
        "count": len({device.ip for each in spreads for device in each.drives}),
        "data_survives": is_complete and all(each.most_on_one <= each.tolerance.data for each in spreads),
        "requests_survive": is_complete and not short,
        "needed": needed or ("" if is_complete else "all replicas must first be available and in sync"),
    }


def machine_lines(report: Mapping[str, Any]) -> list[str]:
    """Formats the field `machines`, or returns [] for a report without one."""
    if not (found := report.get("machines")):
        return []
    shared = ["          some of them run on one host, whose loss may not be survived"] * found["share_hosts"]
    if found["requests_survive"]:
        return [f"Machines: {found['count']}; data and requests survive the loss of any one", *shared]
    verdict = "its loss is not survived" if found["count"] == 1 else "the loss of one may not be survived"
    if found["data_survives"]:
        verdict = "data survives the loss of any one, but requests would fail"
    return [f"Machines: {found['count']}; {verdict}; {found['needed']}", *shared]


def _needed(short: Sequence[_RingSpread], directory: str, is_growing: bool) -> str:
    """Returns the next step for the rings in which requests depend on one machine."""
    if lacking := [each for each in short if each.missing_drives > 0]:
        return _hardware(max(lacking, key=_hardware_rank), directory)
    for each in short:
        slots, limit = each.goal
        if predicted_layout(each.drives, slots).slots_per_node > limit:
            command = f"objstore node token --cluster {directory}"
            return f"the machines are in too few zones; add one in a zone of its own: {command}"
    few = [each for each in short if each.goal[0] > each.ring.replica_count]
    if few and not is_growing:
        policy = few[0].policy
        only = f" --policy {shlex.quote(policy.name)}" if policy is not None else ""
        return f"raise the replica count: objstore ring replicas --cluster {directory} {REPLICAS}{only}"
    if few or any(each.most_on_one > each.goal[1] for each in short):
        return f"the data has yet to spread; see: objstore status --cluster {directory}"
    name = next(each.policy.name for each in short if each.policy is not None)
    return f"writes to the policy {name} need all its fragments; use a scheme with two parity fragments"


def _hardware_rank(spread: _RingSpread) -> tuple[bool, int, int]:
    """The common drives come first, because a policy can get drives of its own only on existing machines."""
    return not group_of(spread.drives), _missing_machines(spread), spread.missing_drives


def _missing_machines(spread: _RingSpread) -> int:
    slots, limit = spread.goal
    return max(0, math.ceil(slots / limit) - len({device.ip for device in spread.drives}))


def _hardware(spread: _RingSpread, directory: str) -> str:
    missing, limit = spread.missing_drives, spread.goal[1]
    where = "on machines that have none" if limit == 1 else f"on machines that have fewer than {limit}"
    if spread.policy is not None and group_of(spread.drives):
        return f"add {_counted(missing, 'drive')} of the policy {spread.policy.name} {where}"
    if not _missing_machines(spread):
        return f"add {_counted(missing, 'drive')} {where}"
    machines = math.ceil(missing / limit)
    each = math.ceil(missing / machines)
    drives = f" with {each} drives{' each' * (machines > 1)}" if each > 1 else ""
    return f"add {_counted(machines, 'machine')}{drives}: objstore node token --cluster {directory}"


def _counted(count: int, noun: str) -> str:
    return f"{count} {noun}{'s' * (count != 1)}"
