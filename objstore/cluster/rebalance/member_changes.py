"""Ring changes that also change the members. A node that is removed from the rings is removed from the members too.

The rings change first. A crash in between leaves a member without drives, and repeating the removal completes it.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from objstore.cluster.rebalance.changes import Change, NodeAddress, RemoveNode
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.rebalance.device_changes import ChangeRefused
from objstore.cluster.rebalance.node_addresses import address_of, devices_of
from objstore.cluster.rebalance.plan import ChangePlan, DriveUsage
from objstore.cluster.state.members import ClusterMember, Members
from objstore.cluster.state.membership import Membership
from objstore.cluster.state.ring_manifest import RING_SUFFIX, RingSet
from objstore.core.errors import DomainError
from objstore.ring.formats.ring_file import load
from objstore.runtime.disk import presence

_ACCESS_NOTE = (
    "{name} loses its access, because the cluster key is replaced; it can return only with a new token, but keeps the "
    "secrets that it has seen, such as users' keys; a node that is down or cut off accepts it until it reaches another"
)
_log = logging.getLogger("objstore.agent")


class MemberChanges:
    """Changes on the coordinator's agent. The methods raise NotCoordinator, MembersError and the errors of
    RingCoordinator."""

    def __init__(self, etc: Path, membership: Membership, holder: RingCoordinator) -> None:
        self._etc = etc
        self._membership = membership
        self._coordinator = holder

    def plan(self, change: Change, usage: DriveUsage) -> ChangePlan:
        leaving = _leaving(change, self._membership.require_coordinator())
        notes = () if leaving is None else (_ACCESS_NOTE.format(name=leaving.name),)
        if leaving is not None and self._is_without_drives(change):
            note = "the node has no drives in the rings, and will be removed from the members"
            return ChangePlan(self._coordinator.version(), (), notes=(note, *notes))
        plan = self._coordinator.plan(change, usage)
        return plan if plan.refusals else replace(plan, notes=(*plan.notes, *notes))

    def apply(self, change: Change, expected_version: int, usage: DriveUsage, key_generation: int) -> RingSet:
        """key_generation: A generation of the cluster key that no node has yet."""
        leaving = _leaving(change, self._membership.require_coordinator())
        if leaving is not None and self._is_without_drives(change):
            rings = self._coordinator.rings()
        else:
            rings = self._coordinator.apply(change, expected_version, usage)
        if leaving is not None:
            self._membership.change(partial(_without, leaving.id, key_generation))
        return rings

    def repeat_removals(self, node_ids: Sequence[str], key_generation: int) -> None:
        """Removes nodes that an earlier coordinator has removed without this one's knowledge."""
        for node_id in node_ids:
            if (node := self._membership.members.by_id(node_id)) is not None:
                _log.warning("repeating the removal by an earlier coordinator node=%s", node.name)
                try:
                    change = RemoveNode(address_of(node), is_lost=True)
                    self._coordinator.apply(change, self._coordinator.version(), DriveUsage())
                except (ChangeRefused, DomainError) as error:  # It must lose its access in any case.
                    _log.error("the drives of the removed node=%s stay in the rings: %s", node.name, error)
            self._membership.change(partial(_without, node_id, key_generation))

    def _is_without_drives(self, change: Change) -> bool:
        node: NodeAddress | None = getattr(change, "node", None)
        rings = {
            path.name.removesuffix(RING_SUFFIX): load(path) for path in presence.matching(self._etc, f"*{RING_SUFFIX}")
        }
        return node is not None and not any(
            devices_of(ring, name.partition("-")[0], node) for name, ring in rings.items()
        )


def _without(node_id: str, key_generation: int, members: Members) -> Members:
    return members.without_node(node_id, key_generation, time.time())


def _leaving(change: Change, members: Members) -> ClusterMember | None:
    """Returns the node that a change removes, if any. Raises MembersError if that node cannot be removed."""
    if not isinstance(change, RemoveNode):
        return None
    node = members.named(change.node.name)
    members.without_node(node.id)
    return node
