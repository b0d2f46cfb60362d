"""Writes and removes container rows directly, without an object server.

These are the entries of the system's queues (.expiring_objects, .misplaced_objects), which have no objects, and the
rows of deleted objects. Rows are sent to all members of the container, several at a time in an UPDATE. The
source of a moving replica and its destination count as one replica, which has a row only if both have stored it.

See doc/formats/objects.md and doc/formats/databases.md.
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

from objstore.backend.consistency.quorum import majority, quorum_size
from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.node_client import NodeClient, Reply, Timeouts, Unresponsive
from objstore.core.hashing import HashSecrets
from objstore.core.http.headers import title
from objstore.core.names import quoted
from objstore.core.timestamp import Timestamp
from objstore.core.wire.container_update import ContainerUpdate, update_request
from objstore.core.wire.name_claim import CLAIM
from objstore.core.wire.request import DRIVE_FULL, OF_A_DAEMON
from objstore.http.client.peer_identity import ClusterIdentity
from objstore.http.client.pool import ConnectionPool
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.free_space import lacks_space
from objstore.ring.model import ReplicaLocation, Ring

ROWS_AT_ONCE = 500


@dataclass(frozen=True, slots=True)
class Removal:
    """A row to remove, with the timestamp of the removal. A newer row is kept."""

    name: str
    timestamp: Timestamp


def direct_client(
    identity: ClusterIdentity, agent: str = "direct-client", unresponsive: Unresponsive | None = None
) -> NodeClient:
    """Returns a client with timeouts for a daemon that sends few requests. Busier daemons pass `unresponsive`."""
    return NodeClient(
        agent, Timeouts(1.0, 10.0), ConnectionPool(identity), headers=OF_A_DAEMON, unresponsive=unresponsive
    )


class QueueRows:
    """The writer of rows. `ring` returns the current container ring and is called for every write."""

    def __init__(self, calls: NodeClient, ring: Callable[[], Ring], secrets: HashSecrets) -> None:
        self._calls = calls
        self._ring = ring
        self._secrets = secrets

    def remove(
        self,
        account: str,
        container: str,
        rows: Sequence[Removal],
        *,
        one_by_one: bool = False,
        policy_index: int = 0,
        by_quorum: bool = False,
    ) -> bool:
        """Removes rows of one container, and returns whether at least one replica has stored every removal.

        The other replicas get the removals by replication.

        one_by_one: Sends the rows singly, because the container is or may be sharded.
        policy_index: The storage policy of the rows.
        by_quorum: Requires half of the replicas, rounded up, instead of one.
        """
        updates = [ContainerUpdate("DELETE", account, container, row.name, policy_index, row.timestamp) for row in rows]
        is_taken = True
        for start in range(0, len(updates), ROWS_AT_ONCE):
            some = updates[start : start + ROWS_AT_ONCE]
            partition, nodes = self._place(account, container)
            needed = quorum_size(_replica_count(nodes, nodes)) if by_quorum else 1
            is_taken &= self._remove_some(some, partition, nodes, needed, one_by_one or len(some) == 1)
        return is_taken

    def add(self, row: ContainerUpdate) -> list[Reply | NodeFailure]:
        """Writes one row, creating the container if necessary. Returns the responses of its primaries."""
        partition, nodes = self._place(row.account, row.container)
        replies = self._send(partition, nodes, row)
        return [reply for node, reply in zip(nodes, replies, strict=True) if node.shares is None]

    def claim(self, row: ContainerUpdate) -> list[Reply | NodeFailure]:
        """Writes one row to each member that has no rival of it (core/wire/name_claim.py). Returns all responses."""
        partition, nodes = self._place(row.account, row.container)
        return self._request(nodes, CLAIM, f"/{partition}/{row.account}/{row.container}/{row.obj}", row.headers())

    def add_many(self, rows: Sequence[ContainerUpdate]) -> bool:
        """Writes rows of one container, creating it if necessary. Returns whether a majority has stored every row."""
        # Send the first row alone: a PUT creates the container, and UPDATE does not.
        if not self._add_by_majority(rows[0]):
            return False
        for start in range(1, len(rows), ROWS_AT_ONCE):
            some = rows[start : start + ROWS_AT_ONCE]
            partition, nodes = self._place(some[0].account, some[0].container)
            if not _is_majority(nodes, _accepted(self._send_several(partition, nodes, some))):
                # The container is sharded, or too many are down.
                if not all(map(self._add_by_majority, some)):
                    return False
        return True

    def _add_by_majority(self, row: ContainerUpdate) -> bool:
        partition, nodes = self._place(row.account, row.container)
        replies = self._send(partition, nodes, row)
        full = [reply.node for reply in replies if isinstance(reply, Reply) and DRIVE_FULL in reply.headers]
        if full and not _is_majority(nodes, [node for node in nodes if node not in full]):
            lacks_space.set(True)
        return _is_majority(nodes, _succeeded(replies))

    def _remove_some(
        self,
        updates: Sequence[ContainerUpdate],
        partition: int,
        nodes: Sequence[ReplicaLocation],
        needed: int,
        one_by_one: bool,
    ) -> bool:
        accepted: list[ReplicaLocation] = []
        others = nodes
        if not one_by_one:
            replies = self._send_several(partition, nodes, updates)
            accepted = _accepted(replies)
            # A server that has rejected one row accepts the others on their own.
            others = [it.node for it in replies if isinstance(it, Reply) and it.status == HTTPStatus.BAD_REQUEST]
        stored = [_succeeded(self._send(partition, others, update)) for update in updates] if others else [[]]
        return all(_replica_count(nodes, [*accepted, *each]) >= needed for each in stored)

    def _send(
        self, partition: int, nodes: Sequence[ReplicaLocation], update: ContainerUpdate
    ) -> list[Reply | NodeFailure]:
        path = f"/{partition}/{update.account}/{update.container}/{update.obj}"
        return self._request(nodes, update.op, path, update.headers())

    def _send_several(
        self, partition: int, nodes: Sequence[ReplicaLocation], updates: Sequence[ContainerUpdate]
    ) -> list[Reply | NodeFailure]:
        """Sends rows of one container in one UPDATE."""
        path = f"/{partition}/{updates[0].account}/{updates[0].container}"
        return self._request(nodes, "UPDATE", path, *update_request(updates))

    def _request(
        self, nodes: Sequence[ReplicaLocation], method: str, path: str, headers: Mapping[str, str], body: bytes = b""
    ) -> list[Reply | NodeFailure]:
        lines = [(title(name), value) for name, value in headers.items()]
        return self._calls.request_all(nodes, method, quoted(path), lines, body)

    def _place(self, account: str, container: str) -> tuple[int, Sequence[ReplicaLocation]]:
        ring = self._ring()
        partition = ring.partition(self._secrets.digest(account, container))
        return partition, ring.members(partition)


def _succeeded(replies: Iterable[Reply | NodeFailure]) -> list[ReplicaLocation]:
    return [reply.node for reply in replies if isinstance(reply, Reply) and reply.is_success]


def _accepted(replies: Iterable[Reply | NodeFailure]) -> list[ReplicaLocation]:
    return [reply.node for reply in replies if isinstance(reply, Reply) and reply.status == HTTPStatus.ACCEPTED]


def _replica_count(members: Sequence[ReplicaLocation], stored: Collection[ReplicaLocation]) -> int:
    """Returns the number of replicas whose members are all in `stored`."""
    slots = {node: node.index if node.shares is None else node.shares for node in members}
    return len(set(slots.values()) - {slot for node, slot in slots.items() if node not in stored})


def _is_majority(members: Sequence[ReplicaLocation], stored: Collection[ReplicaLocation]) -> bool:
    return _replica_count(members, stored) >= majority(_replica_count(members, members))
