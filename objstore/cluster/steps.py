"""The further steps of a change: one replica of a partition moves at a time, and the next follows by itself.

Of the holder's agent with every round, and of cluster/local_steps.py where all nodes are on one machine. It goes on
only when every node that can tell has these rings and has said since that it has brought everything to its place
(settled.py): so a replica never begins to move while another of its partition is on its way, however long that takes.
Who should say something and does not stops it, is named, and `objstore ring continue` goes on by hand then.

Drives in the rings of which nobody here can tell (nodes of Swift, say) cannot stop it for ever. Where their servers say
that they have other rings (foreign_nodes.py) it waits; else, for them, the rule is the one that operators of such
clusters go by: min_part_hours, an hour at least, besides what the others say.
Only steps of what was asked for follow: rings or builders changed by hand since then end it.

The old replicas of a step stay in their quorums until the same evidence is there (ring/moves.py). The next step
releases them; where none follows, or steps are paused, a ring that changes nothing else does.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator
from collections.abc import Set as AbstractSet

from objstore.cluster.device_changes import ChangeRefused
from objstore.cluster.foreign_nodes import ForeignNodes
from objstore.cluster.holder import Holder, VersionConflict
from objstore.cluster.node_state import ClusterFacts
from objstore.cluster.ring_manifest import Manifest
from objstore.runtime.clock import Clock
from objstore.runtime.listen import Address, shown

NAMED_MAX = 5
RELEASING = "the old replicas leave the quorum"
"""How the text begins when only that remains, and no further step follows by itself."""
SILENT_S = 30.0
"""A node that has not responded for this long, several rounds of the holder, is reported as unavailable."""
_log = logging.getLogger("objstore.steps")


class Steps:
    """known: addresses of the storage servers whose nodes say how they are, in facts. Everything raises OSError and
    DomainError of its own files."""

    def __init__(self, holder: Holder, clock: Clock, foreign: ForeignNodes) -> None:
        self._holder = holder
        self._clock = clock
        self._foreign = foreign
        self._refused: tuple[int, str] = (0, "")
        self._due: tuple[int, float] = (-1, 0.0)

    def text(self, facts: ClusterFacts, known: AbstractSet[Address]) -> str:
        """What the next step waits for, in words for people; "" when there is none."""
        manifest = self._holder.following()
        if self._is_step_due(manifest):
            return self._waiting_text("the next step follows", manifest, facts, known)
        texts = []
        if manifest.has_more and manifest.is_paused:
            texts.append("paused: to have the next step follow: objstore ring resume DIR")
        elif manifest.has_more:
            texts.append(f"stopped: {self._refused[1]}; by hand: objstore ring continue DIR")
        if manifest.is_moving:
            texts.append(self._waiting_text(RELEASING, manifest, facts, known))
        return "; ".join(texts)

    def _waiting_text(self, subject: str, manifest: Manifest, facts: ClusterFacts, known: AbstractSet[Address]) -> str:
        behind = [f"{shown(each)} (has other rings)" for each in self._foreign.behind(known, manifest.version)]
        waiting = [*_waiting_for(facts, manifest.version), *behind]
        if waiting:
            return f"{subject} when everything is in its place; not yet: {_named(waiting)}{_cause(facts)}"
        wait_s = self._wait_s(known, manifest.version)
        if wait_s > 0:
            foreign = _named(list(map(shown, self._foreign.among(known, manifest.version))))
            return (
                f"{subject} in {-(-wait_s // 60):.0f} min, when min_part_hours have passed, an hour at "
                f"least: nobody can tell whether everything is in its place at {foreign} (no member)"
            )
        return f"{subject} now"

    def foreseen(self, facts: ClusterFacts, known: AbstractSet[Address]) -> str:
        """As text(), by somebody who does not go on: whether the step that may follow would be refused is found out."""
        manifest = self._holder.following()
        if self._is_step_due(manifest) and self._has_arrived(manifest, facts, known):
            try:
                self._holder.foresee(manifest.version)
            except ChangeRefused as error:
                self._refused = manifest.version, str(error)
        return self.text(facts, known)

    def go_on(self, facts: ClusterFacts, known: AbstractSet[Address]) -> bool:
        """Do the next step if it may follow; whether the rings have changed. facts: of a round that has just ended."""
        manifest = self._holder.following()
        is_due = self._is_step_due(manifest)
        if not (is_due or manifest.is_moving) or not self._has_arrived(manifest, facts, known):
            return False
        try:
            if is_due and self._step(manifest):
                return True
            if not manifest.is_moving or not self._holder.end_moves(manifest.version):
                return False
        except VersionConflict:  # Somebody has just changed something: look again with the next round.
            return False
        if self._refused[0] == manifest.version:
            self._refused = manifest.version + 1, self._refused[1]  # The same step would be refused again.
        _log.info("every moved replica is in sync: the old replicas leave their quorums")
        return True

    def _step(self, manifest: Manifest) -> bool:
        """Whether the rings have changed. Raises VersionConflict."""
        try:
            moves = self._holder.go_on(manifest.version)
        except ChangeRefused as error:
            self._refused = manifest.version, str(error)
            _log.warning("no further step of the change: %s", error)
            return False
        _log.info("everything is in its place: next step moves=%d", moves)
        return moves > 0

    def _is_step_due(self, manifest: Manifest) -> bool:
        """Whether a further step follows once the last one is complete."""
        return manifest.has_more and not manifest.is_paused and self._refused[0] != manifest.version

    def _has_arrived(self, manifest: Manifest, facts: ClusterFacts, known: AbstractSet[Address]) -> bool:
        version = manifest.version
        if facts.version != version:
            return False
        return not any(_waiting_for(facts, version)) and self._wait_s(known, version) <= 0

    def _wait_s(self, known: AbstractSet[Address], version: int) -> float:
        """How long yet, for want of anybody's word; 0 when all have theirs."""
        if not self._foreign.among(known, version):
            return 0.0
        now_s = self._clock.now().seconds
        if self._foreign.behind(known, version):
            # What it has then begins to move when it has the rings.
            self._due = version, now_s + self._holder.unproven_wait_s(is_from_now=True)
        elif self._due[0] != version:
            self._due = version, now_s + self._holder.unproven_wait_s()
        return self._due[1] - now_s


def _waiting_for(facts: ClusterFacts, version: int) -> Iterator[str]:
    """Names of nodes that have not said yet that all is in its place at that version."""
    for node in facts.nodes:
        if node.rings.version != version or node.settled != version or node.problem:
            yield node.name


def _cause(facts: ClusterFacts) -> str:
    """Names the nodes and drives that are down. One of them keeps the replicators of all its peers from finishing."""
    down = [node.name for node in facts.nodes if node.age_s is None or node.age_s > SILENT_S]
    down += [f"{node.name}/{drive}" for node in facts.nodes if node.name not in down for drive in node.unavailable]
    return f"; unavailable: {_named(down)} (bring it back, or remove it with --lost)" if down else ""


def _named(names: list[str]) -> str:
    more = f" and {len(names) - NAMED_MAX} more" if len(names) > NAMED_MAX else ""
    return f"{', '.join(names[:NAMED_MAX])}{more}"
