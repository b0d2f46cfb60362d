"""Ring changes that also change the members. A node that is removed from the rings is removed from the members too.

The rings change first. A crash in between leaves a member without drives, and repeating the removal completes it.

A lost node may be stolen, so it leaves the members even if the rings cannot do without its drives. The members file
then lists it as departed, and the coordinator tries again whenever the rings have changed.
"""

import logging
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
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
from objstore.ring.builder.state import RingBuilder
from objstore.ring.formats.ring_file import load
from objstore.ring.heirs import as_heir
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
        self._tried = 0, 0
        """The versions of the members and of the rings at the last attempt of finish_removals()."""

    def plan(self, change: Change, usage: DriveUsage) -> ChangePlan:
        leaving = _leaving(change, self._membership.require_coordinator())
        notes = () if leaving is None else (_ACCESS_NOTE.format(name=leaving.name),)
        if leaving is not None and self._is_without_drives(change):
            note = "the node has no drives in the rings, and will be removed from the members"
            return ChangePlan(self._coordinator.version(), (), notes=(note, *notes))
        plan = self._coordinator.plan(change, usage)
        if plan.refusals and leaving is not None and _is_lost(change) and not self._coordinator.foreign():
            note = f"the drives of {leaving.name} stay in the rings for now: {plan.refusals[0]}"
            return ChangePlan(plan.version, (), notes=(note, *notes))
        return plan if plan.refusals else replace(plan, notes=(*plan.notes, *notes))

    def apply(self, change: Change, expected_version: int, usage: DriveUsage, key_generation: int) -> RingSet:
        """key_generation: A generation of the cluster key that no node has yet."""
        if (leaving := _leaving(change, self._membership.require_coordinator())) is None:
            return self._coordinator.apply(change, expected_version, usage)
        obstacle = ""
        if not self._is_without_drives(change):
            try:
                self._coordinator.apply(change, expected_version, usage)
            except ChangeRefused as error:
                if not _is_lost(change) or self._coordinator.foreign():
                    raise
                obstacle = error.reasons[0]
        self._remove(leaving, obstacle, key_generation)
        return self._coordinator.rings()

    def repeat_removals(self, node_ids: Sequence[str], key_generation: int) -> None:
        """Removes nodes that an earlier coordinator has removed without this one's knowledge."""
        for node_id in node_ids:
            if (node := self._membership.members.by_id(node_id)) is None:
                self._membership.change(partial(_without, node_id, key_generation))
            else:
                _log.warning("repeating the removal by an earlier coordinator node=%s", node.name)
                self._remove(node, self._remove_drives(node), key_generation)

    def finish_removals(self) -> bool:
        """Takes the drives of departed nodes out of the rings if they can. Returns whether anything changed."""
        before = self._membership.require_coordinator()
        if not before.departed or (state := (before.version, self._coordinator.version())) == self._tried:
            return False
        for each in before.departed:
            if (obstacle := self._remove_drives(each.node)) != each.obstacle:
                self._membership.change(partial(Members.with_obstacle, node=each.node, obstacle=obstacle))
        self._tried = state
        return self._membership.members.departed != before.departed

    def _remove_drives(self, node: ClusterMember) -> str:
        """Returns why a lost node's drives cannot leave the rings, or "" if they have."""
        try:
            change = RemoveNode(address_of(node), is_lost=True)
            self._coordinator.apply(change, self._coordinator.version(), DriveUsage())
        except ChangeRefused as error:
            return error.reasons[0]
        except DomainError as error:
            return str(error)
        return ""

    def _remove(self, node: ClusterMember, obstacle: str, key_generation: int) -> None:
        def without(members: Members) -> Members:
            later = _without(node.id, key_generation, members)
            return later.with_obstacle(node, obstacle) if obstacle else later

        if obstacle:
            _log.warning("the drives of the removed node=%s stay in the rings: %s", node.name, obstacle)
            with suppress(ChangeRefused, DomainError):  # The node must lose its access in any case.
                self._coordinator.edit_devices(partial(_mark_heirs, node))
        self._membership.change(without)

    def _is_without_drives(self, change: Change) -> bool:
        node: NodeAddress | None = getattr(change, "node", None)
        rings = {
            path.name.removesuffix(RING_SUFFIX): load(path) for path in presence.matching(self._etc, f"*{RING_SUFFIX}")
        }
        return node is not None and not any(
            devices_of(ring, name.partition("-")[0], node) for name, ring in rings.items()
        )


def _mark_heirs(node: ClusterMember, builders: Mapping[str, RingBuilder]) -> None:
    """A new machine at the node's address would take over its drives' places, without their data."""
    for builder in builders.values():
        for device in list(builder.live_devices()):
            if (device.ip, device.port) in node.server_addresses:
                builder.devices[device.id] = as_heir(device)


def _is_lost(change: Change) -> bool:
    return isinstance(change, RemoveNode) and change.is_lost


def _without(node_id: str, key_generation: int, members: Members) -> Members:
    return members.without_node(node_id, key_generation, time.time())


def _leaving(change: Change, members: Members) -> ClusterMember | None:
    """Returns the node that a change removes, if any. Raises MembersError if that node cannot be removed."""
    if not isinstance(change, RemoveNode):
        return None
    node = members.named(change.node.name)
    members.without_node(node.id)
    return node
