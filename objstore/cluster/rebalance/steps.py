"""The automatic steps of a change, each of which moves at most one replica of a partition.

The coordinator's agent calls this module after every round, and local_steps.py calls it if all nodes are on one
machine. The next step starts only when every member has the current rings and has since reported convergence
(cluster/health/convergence.py). A replica therefore never starts to move while another replica of its partition is
moving, however long that takes. A member that does not report, or a server in the rings that belongs to no member,
blocks the step and is named in the status. `objstore ring continue` then continues manually.

Only a requested change has automatic steps. A manual change to the rings or builders ends them.

The old replicas of a step stay in their quorums until the same evidence is present (ring/moves.py). The next step
releases them. If there is no next step, or steps are paused, a ring that changes nothing else releases them. The same
happens after a step that relieves full drives (full_drives.py), so that its space is free before the rest is copied.

The steps that raise a partition power (power_growth.py) move no replica, and have their own evidence: every available
drive has finished the rings' state. They do not wait for a minority of nodes that are down, whose drives catch up by
themselves. A doubling begins only when no other steps remain, and no other step runs until it has ended.
"""

import logging
from collections.abc import Iterator
from collections.abc import Set as AbstractSet

from objstore.backend.consistency.quorum import majority
from objstore.cluster.rebalance.coordinator import RingCoordinator, VersionConflict
from objstore.cluster.rebalance.device_changes import ChangeRefused
from objstore.cluster.state.node_state import ClusterView, ObservedNode
from objstore.cluster.state.ring_manifest import RingManifest
from objstore.ring.model import Ring
from objstore.runtime.net.listen import Address, format_address

NAMED_MAX = 5
RELEASING = "the old replicas leave the quorum"
"""The beginning of the status text when only the release of old replicas remains, and no step follows automatically."""
UNRESPONSIVE_S = 30.0
"""A node that has not responded for this long, which is several rounds, is reported as unavailable."""
_log = logging.getLogger("objstore.steps")


class StepScheduler:
    """The scheduler of automatic steps. Every method can raise OSError or DomainError for errors in the local files.

    In the methods, `known` has the addresses of the storage servers whose nodes report their state in `facts`.
    """

    def __init__(self, holder: RingCoordinator) -> None:
        self._coordinator = holder
        self._refused: tuple[int, str] = (0, "")

    def text(self, facts: ClusterView, known: AbstractSet[Address]) -> str:
        """Describes what the next step is waiting for, or returns "" if there is no next step."""
        manifest = self._coordinator.following()
        if rings := self._growing_rings(manifest):
            return self._power_text(rings, manifest, facts, known)
        text = self._move_text(manifest, facts, known)
        return f"{text}; the partition power rises afterwards" if manifest.is_growing else text

    def _growing_rings(self, manifest: RingManifest) -> list[Ring]:
        """Returns the rings whose power is being raised, if the next step is theirs."""
        rings = self._coordinator.growing_rings() if manifest.is_growing else []
        is_doubling = any(ring.next_part_power is not None for ring in rings)
        return rings if is_doubling or not (manifest.has_more or manifest.is_moving) else []

    def _power_text(
        self, rings: list[Ring], manifest: RingManifest, facts: ClusterView, known: AbstractSet[Address]
    ) -> str:
        slowest = min(rings, key=lambda ring: (ring.part_power, ring.next_part_power is None))
        wanted = max(ring.wanted_part_power or 0 for ring in rings)
        head = f"the partition power is {slowest.part_power} ({slowest.power_state.name}) and rises to {wanted}"
        if manifest.is_paused:
            return f"{head}; paused; to continue, run: objstore ring resume --cluster DIR"
        if self._refused[0] == manifest.version:
            return f"{head}; stopped: {self._refused[1]}"
        waiting, down = self._power_waits(manifest, facts, known), _unavailable(facts)
        when = f"when the drives have finished this one; waiting for: {_named(waiting)}" if waiting else "now"
        later = f"; unavailable, and converted on return: {_named(down)}" if down else ""
        return f"{head}; the next step follows {when}{later}"

    def _power_waits(self, manifest: RingManifest, facts: ClusterView, known: AbstractSet[Address]) -> list[str]:
        """Returns the nodes and drives for which the next step of a growing power waits."""
        waiting = self._non_members(known)
        running = [node for node in facts.nodes if not _is_down(node)]
        if len(running) < majority(len(facts.nodes)):
            waiting.append("a majority of the nodes")
        for node in running:
            if node.layout is not None and node.layout.behind:
                waiting += [f"{node.name}/{drive}" for drive in node.layout.behind]
            elif node.layout is None or node.layout.version != manifest.version or node.problem:
                waiting.append(node.name)
        return waiting

    def _power_step(
        self, manifest: RingManifest, facts: ClusterView, known: AbstractSet[Address], *, is_trial: bool = False
    ) -> bool:
        """Takes the growing rings to their next state if that is due, and returns whether it was."""
        is_held = manifest.is_paused or self._refused[0] == manifest.version or facts.version != manifest.version
        if is_held or self._power_waits(manifest, facts, known):
            return False
        try:
            return self._coordinator.advance_power(manifest.version, is_trial=is_trial)
        except ChangeRefused as error:
            self._refused = manifest.version, str(error)
        except VersionConflict:
            pass  # The rings have just changed. The next round checks again.
        return False

    def _move_text(self, manifest: RingManifest, facts: ClusterView, known: AbstractSet[Address]) -> str:
        if self._is_step_due(manifest):
            goal = f" towards {max(manifest.replicas.values())} replicas" if manifest.replicas else ""
            return self._waiting_text(f"the next step{goal} follows", manifest, facts, known)
        texts = []
        if manifest.has_more and manifest.is_paused:
            texts.append("paused; to continue, run: objstore ring resume --cluster DIR")
        elif manifest.has_more:
            texts.append(f"stopped: {self._refused[1]}; to continue by hand, run: objstore ring continue --cluster DIR")
        if manifest.is_moving:
            texts.append(self._waiting_text(RELEASING, manifest, facts, known))
        return "; ".join(texts)

    def _waiting_text(
        self, subject: str, manifest: RingManifest, facts: ClusterView, known: AbstractSet[Address]
    ) -> str:
        waiting = [*_waiting_for(facts, manifest.version), *self._non_members(known)]
        if waiting:
            return f"{subject} when replication has finished; waiting for: {_named(waiting)}{_cause(facts)}"
        return f"{subject} now"

    def foreseen(self, facts: ClusterView, known: AbstractSet[Address]) -> str:
        """Returns the same as text(), for a caller that does not apply steps. It first checks whether a step that is
        due would be refused."""
        manifest = self._coordinator.following()
        if self._growing_rings(manifest):
            self._power_step(manifest, facts, known, is_trial=True)
        elif self._is_step_due(manifest) and self._has_converged(manifest, facts, known):
            try:
                self._coordinator.check_next_step(manifest.version)
            except ChangeRefused as error:
                self._refused = manifest.version, str(error)
        return self.text(facts, known)

    def go_on(self, facts: ClusterView, known: AbstractSet[Address]) -> bool:
        """Applies the next step if it is due, and returns whether the rings changed. `facts` is from the round that
        just ended."""
        manifest = self._coordinator.following()
        if self._growing_rings(manifest):
            if has_advanced := self._power_step(manifest, facts, known):
                _log.info("the drives have finished a state; applied the next step of raising the partition power")
            return has_advanced
        is_due = self._is_step_due(manifest)
        is_copying = manifest.is_moving or manifest.steps.added_replicas > 0
        if not (is_due or is_copying) or not self._has_converged(manifest, facts, known):
            return False
        try:
            if is_due and not (manifest.frees_space and manifest.is_moving) and self._step(manifest):
                return True
            if not is_copying or not self._coordinator.end_moves(manifest.version):
                return False
        except VersionConflict:  # The rings have just changed. The next round checks again.
            return False
        if self._refused[0] == manifest.version:
            self._refused = manifest.version + 1, self._refused[1]  # The same step would be refused again.
        _log.info("every new replica is in sync, so any old ones leave their quorums")
        return True

    def _step(self, manifest: RingManifest) -> bool:
        """Applies the next step and returns whether the rings changed. Raises VersionConflict."""
        try:
            moves = self._coordinator.go_on(manifest.version)
        except ChangeRefused as error:
            self._refused = manifest.version, str(error)
            _log.warning("the next step of the change was refused: %s", error)
            return False
        _log.info("replication has finished; applied the next step moves=%d", moves)
        return moves > 0

    def _is_step_due(self, manifest: RingManifest) -> bool:
        """Returns whether a further step follows once the last one is complete."""
        return manifest.has_more and not manifest.is_paused and self._refused[0] != manifest.version

    def _has_converged(self, manifest: RingManifest, facts: ClusterView, known: AbstractSet[Address]) -> bool:
        version = manifest.version
        if facts.version != version:
            return False
        return not any(_waiting_for(facts, version)) and not self._non_members(known)

    def _non_members(self, known: AbstractSet[Address]) -> list[str]:
        return [f"{format_address(each)} (not a member)" for each in sorted(self._coordinator.servers() - known)]


def _waiting_for(facts: ClusterView, version: int) -> Iterator[str]:
    """Yields the names of the nodes that have not reported convergence at this version."""
    for node in facts.nodes:
        if node.rings.version != version or node.settled != version or node.problem:
            yield node.name


def _cause(facts: ClusterView) -> str:
    """Names the nodes and drives that are down. Any one of them keeps the replicators of all its peers from
    finishing."""
    down = _unavailable(facts)
    return f"; unavailable: {_named(down)} (bring it back, or remove it with --lost)" if down else ""


def _unavailable(facts: ClusterView) -> list[str]:
    down = [node.name for node in facts.nodes if _is_down(node)]
    return down + [f"{node.name}/{drive}" for node in facts.nodes if not _is_down(node) for drive in node.unavailable]


def _is_down(node: ObservedNode) -> bool:
    return node.age_s is None or node.age_s > UNRESPONSIVE_S


def _named(names: list[str]) -> str:
    more = f" and {len(names) - NAMED_MAX} more" if len(names) > NAMED_MAX else ""
    return f"{', '.join(names[:NAMED_MAX])}{more}"
