"""Rotation of the cluster key by the coordinator. All nodes learn the new key, then sign with it, then discard the old
one.

Each phase begins only after every member has durably confirmed the previous one. An unresponsive node delays the
rotation but nothing else. So does, for up to a minute, a joining node that has received the old key and is about to
request admission with it. Every round distributes the current phase and advances if it can, so a rotation completes
automatically even after an interruption or a change of coordinator.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping

from objstore.cluster.state.members import Members
from objstore.cluster.trust.cluster_key import OLDEST, ClusterKeyStore, KeyVersion, RotationPhase, new_key

_log = logging.getLogger("objstore.agent")


class KeyRotation:
    """The coordinator's side of a key rotation.

    on_replaced: Called before the old key is discarded.
    is_joining: Returns whether a joining node still needs the old key.

    In the methods, `reported` has the key version that each node last reported, by node id. Nodes that never responded
    are omitted.
    """

    def __init__(
        self,
        keys: ClusterKeyStore,
        own_id: str,
        on_replaced: Callable[[], None] = lambda: None,
        is_joining: Callable[[], bool] = lambda: False,
    ) -> None:
        self._keys = keys
        self._own_id = own_id
        self._on_replaced = on_replaced
        self._is_joining = is_joining

    @property
    def is_under_way(self) -> bool:
        return self._keys.current.phase is not RotationPhase.SETTLED

    def begin(self, reported: Mapping[str, KeyVersion]) -> None:
        """Starts a rotation to a new key, unless one is in progress. Raises OSError without changing anything."""
        if not self.is_under_way:
            # Choose a generation after any that a lost coordinator may have started.
            generation = max([self._keys.current.version, *reported.values(), OLDEST])[0] + 1
            self._keys.adopt(self._keys.current.announcing(new_key(), generation))
            _log.info("cluster key: generation=%d announced", generation)

    def go_on(self, members: Members, reported: Mapping[str, KeyVersion]) -> bool:
        """Enters the next phase if all nodes have confirmed the current one, and returns whether it did. Raises
        OSError."""
        if not self.is_under_way or self.lagging(members, reported):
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

    def lagging(self, members: Members, reported: Mapping[str, KeyVersion]) -> list[str]:
        """Returns the names of the nodes that have not confirmed the current phase."""
        stamp = self._keys.current.version
        others = [node for node in members.nodes if node.id != self._own_id]
        return [node.name for node in others if reported.get(node.id, (-1, 0)) < stamp]
