"""Keeps a version out of the listing while its proxy can still withdraw its id (server/handlers/entry_additions.py).

A write that a majority has is never withdrawn. Replication brings any other to a majority, or replaces it.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from objstore.backend.peers.deletion_proof import is_majority
from objstore.backend.peers.node_client import NodeClient, Reply
from objstore.core.hashing import HashSecrets
from objstore.core.names import quoted
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.times import TIMES, timestamp_in
from objstore.core.wire.object_read import CHANGED
from objstore.core.wire.request import RESERVED_TOO, of_policy
from objstore.object.passes.update.plan import is_new_version
from objstore.ring.model import Ring
from objstore.runtime.concurrency.bounded_map import bounded_map
from objstore.storage.outbox.pending_scan import AsyncPending

WITHDRAWN_WITHIN_S = 900.0
"""A proxy aborts no write after a minute. The rest allows for a wrong clock."""
_CONCURRENT_QUERIES = 8


@dataclass(frozen=True, slots=True)
class NewVersions:
    """object_ring: Returns the current ring of a policy index. It may raise RingFileError."""

    client: NodeClient
    secrets: HashSecrets
    object_ring: Callable[[int], Ring]

    def sendable(self, policy_index: int, rows: Sequence[AsyncPending], now_s: float) -> list[AsyncPending]:
        """Returns the rows without those that must wait for the next pass."""

        def is_sendable(row: AsyncPending) -> bool:
            return not is_new_version(row, now_s, WITHDRAWN_WITHIN_S) or self._is_decided(policy_index, row)

        verdicts = bounded_map(_CONCURRENT_QUERIES, is_sendable, rows)
        return [row for row, is_sent in zip(rows, verdicts, strict=True) if is_sent]

    def _is_decided(self, policy_index: int, row: AsyncPending) -> bool:
        """Returns whether a majority has the version or its tombstone."""
        update, ring = row.update, self.object_ring(policy_index)
        partition = ring.partition(self.secrets.digest(update.account, update.container, update.obj))
        path, members = (
            quoted(f"/{partition}/{update.account}/{update.container}/{update.obj}"),
            ring.members(partition),
        )
        responses = self.client.request_all(members, TIMES, path, [of_policy(policy_index), RESERVED_TOO])
        written = Timestamp.parse(update.headers["x-timestamp"])
        replies = [each for each in responses if isinstance(each, Reply)]
        return is_majority([each for each in replies if timestamp_in(each.headers, CHANGED) >= written], members)
