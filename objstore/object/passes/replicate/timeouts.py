"""Tracks servers that have timed out recently, so that the replicator skips them.

Otherwise, a pass over a thousand partitions would wait a thousand times for the same frozen server.
"""

from collections.abc import Callable
from dataclasses import dataclass, field

from objstore.backend.peers.failure import NodeFailure, name_of
from objstore.ring.model import ReplicaLocation
from objstore.runtime.clock import Clock

PAUSE_S = 30.0
"""The time after which a server that timed out is tried again."""


@dataclass
class TimedOutServers:
    clock: Clock
    _until: dict[tuple[str, int], float] = field(default_factory=dict)

    def note(self, node: ReplicaLocation, failure: NodeFailure | None) -> None:
        """Records the result of a request to a server."""
        if failure is not None and failure.is_timeout:
            self._until[node.replication_address] = self.clock.monotonic() + PAUSE_S
        else:
            self._until.pop(node.replication_address, None)

    def call[T](self, node: ReplicaLocation, request: Callable[[], T | NodeFailure]) -> T | NodeFailure:
        """Makes a request unless the server is being skipped, and records its result."""
        if (absent := self.of(node)) is not None:
            return absent
        response = request()
        self.note(node, response if isinstance(response, NodeFailure) else None)
        return response

    def of(self, node: ReplicaLocation) -> NodeFailure | None:
        """Returns the reason to skip a server, or None if it may be used."""
        if self.clock.monotonic() < self._until.get(node.replication_address, 0.0):
            return NodeFailure(f"{name_of(node)}: skipped because it timed out less than {PAUSE_S:g} s ago")
        return None
