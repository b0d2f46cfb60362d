"""Rotation of the cluster key by the coordinator. All nodes learn the new key, then sign with it, then discard the old
one.

Each phase begins after every responsive member has durably confirmed the previous one. A member that does not respond
is awaited for ABSENCE_S, and then fetches the key when it returns (key_catch_up.py). A joining node that has received
the old key is awaited for up to a minute. Every round distributes the current phase and advances if it can, so a
rotation completes automatically even after an interruption or a change of coordinator.

The removal of a node sets `key_generation` in the members file, and rotations follow until the key has reached it.
"""

import logging
import time
from collections.abc import Callable, Collection, Mapping

from objstore.cluster.state.members import Members
from objstore.cluster.trust.cluster_key import ClusterKeyStore, KeyVersion, RotationPhase, new_key

ABSENCE_S = 20.0
"""How long a rotation waits for an unresponsive node. Its proxy may be serving clients, and fetches the key in this
time. All servers also load the rings of a removal, so that they need no replica of the removed node any longer."""
_GENERATIONS_PER_TERM = 1000
"""A coordinator's keys supersede those of its predecessors, which may have rotated without its knowledge."""
_log = logging.getLogger("objstore.agent")


class KeyRotation:
    """The coordinator's side of a key rotation.

    on_replaced: Called before the old key is discarded.
    is_joining: Returns whether a joining node still needs the old key.

    In the methods, `reported` has the key version that each node last reported, by node id. Nodes that never responded
    are omitted. `silent` has the ids of the nodes that did not respond in the last round.
    """

    def __init__(
        self,
        keys: ClusterKeyStore,
        own_id: str,
        on_replaced: Callable[[], None] = lambda: None,
        is_joining: Callable[[], bool] = lambda: False,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        self._keys = keys
        self._own_id = own_id
        self._on_replaced = on_replaced
        self._is_joining = is_joining
        self._monotonic = monotonic
        self._noticed_s: dict[int, float] = {}
        """The time at which this process began to distribute a generation."""

    @property
    def is_under_way(self) -> bool:
        return self._keys.current.phase is not RotationPhase.SETTLED

    def admits_removed_node(self, members: Members) -> bool:
        """Returns whether the coordinator still accepts a key that a removed node has."""
        return self._keys.current.version < (members.key_generation, RotationPhase.SETTLED)

    def next_generation(self, members: Members, reported: Mapping[str, KeyVersion]) -> int:
        """Returns a generation that no node has yet."""
        known = [generation for generation, _ in (self._keys.current.version, *reported.values())]
        return max(max(*known, (members.term - 1) * _GENERATIONS_PER_TERM) + 1, members.key_generation)

    def begin(self, members: Members, reported: Mapping[str, KeyVersion]) -> None:
        """Starts a rotation to a new key, unless one is in progress. Raises OSError without changing anything."""
        if not self.is_under_way:
            generation = self.next_generation(members, reported)
            self._keys.adopt(self._keys.current.announcing(new_key(), generation))
            _log.info("cluster key: generation=%d announced", generation)

    def go_on(self, members: Members, reported: Mapping[str, KeyVersion], silent: Collection[str] = ()) -> bool:
        """Enters the next phase if no node is awaited, and returns whether it did. Raises OSError."""
        if not self.is_under_way:
            if is_due := self.admits_removed_node(members):
                self.begin(members, reported)
            return is_due
        if self.awaited(members, reported, silent):
            return False
        following = self._keys.current.following()
        if following.phase is RotationPhase.SETTLED:
            if self._is_joining():
                return False
            self._on_replaced()
        self._keys.adopt(following)
        current = self._keys.current
        _log.info("cluster key: generation=%d %s", current.generation, current.phase.name.lower())
        return True

    def awaited(self, members: Members, reported: Mapping[str, KeyVersion], silent: Collection[str]) -> list[str]:
        """Returns the names of the nodes for whose confirmation the current phase waits."""
        generation, now_s = self._keys.current.generation, self._monotonic()
        is_overdue = now_s - self._noticed_s.setdefault(generation, now_s) >= ABSENCE_S
        took_part = {node for node in silent if reported.get(node, (-1, 0))[0] >= generation}
        # Such a node has the new key, with which its servers reach all others, so it delays no phase. But it may only
        # be slow, and then accepts the old key until it has confirmed the last one.
        excused = (set(silent) if is_overdue else took_part) if self.is_under_way else set(silent) - took_part
        return [name for name in self.lagging(members, reported) if members.named(name).id not in excused]

    def lagging(self, members: Members, reported: Mapping[str, KeyVersion]) -> list[str]:
        """Returns the names of the nodes that have not confirmed the current phase."""
        stamp = self._keys.current.version
        others = [node for node in members.nodes if node.id != self._own_id]
        return [node.name for node in others if reported.get(node.id, (-1, 0)) < stamp]
