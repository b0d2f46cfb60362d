"""The container of a failed PUT that a daemon is about to complete or to roll back.

A proxy sends the row of its PUT, checks the container afterwards, and rolls the PUT back if the container is gone
(proxy/server/consistency/container_deletion.py). A daemon takes the place of that proxy, and has the same duties.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum

from objstore.backend.peers.deletion_proof import is_complete, is_majority, query_replicas, replicas_with_deletion
from objstore.backend.peers.fragment_calls import NamedObject
from objstore.backend.peers.node_client import Headers, NodeClient, Reply
from objstore.core.hashing import HashSecrets
from objstore.core.http.headers import title
from objstore.core.info import ADMITTED
from objstore.core.replicas import void_tombstone
from objstore.core.timestamp import Timestamp
from objstore.core.wire import container_info, update_targets
from objstore.core.wire.object_lock import CHECKED
from objstore.core.wire.request import of_policy
from objstore.http.status import HTTPStatus
from objstore.ring.model import ReplicaLocation, Ring
from objstore.ring.reload import ReloadingRing
from objstore.runtime import green

_NOTHING_TO_DELETE = (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT, HTTPStatus.GONE)
_PAUSES_S = (0.1, 0.4, 1.5, 2.0, 4.0)
"""The pauses while a container is closed. Their sum exceeds the time for which a working proxy keeps it closed."""


class ContainerFate(Enum):
    OPEN = "no replica knows of a deletion since the container's last PUT"
    CLOSED = "a proxy is about to delete the container"
    DELETED = "a majority has deleted the container, and no replica has objects"
    REVIVED = "a majority has deleted the container, but rows have arrived since"
    UNKNOWN = "too few replicas respond, or only a minority has the deletion"


@dataclass(frozen=True, slots=True)
class ContainerChecks:
    """Queries the containers of objects. `ring` is the container ring."""

    client: NodeClient
    ring: ReloadingRing
    secrets: HashSecrets

    def targets(self, subject: NamedObject) -> Headers:
        """Returns the headers with which an object server sends a row to all replicas of the container."""
        partition, members = self._locate(subject)
        return update_targets.encode(update_targets.CONTAINER, update_targets.targets_of(members, partition))

    def fate(self, subject: NamedObject) -> ContainerFate:
        """Waits for the outcome of a running deletion. A container that a failed proxy has left closed is OPEN."""
        for pause_s in (0.0, *_PAUSES_S):
            green.sleep(pause_s)
            if (found := _fate_in(*self.query(subject))) is not ContainerFate.CLOSED:
                return found
        return ContainerFate.OPEN

    def query(self, subject: NamedObject) -> tuple[list[Reply], Sequence[ReplicaLocation]]:
        """Returns the responses of the container's replicas to a HEAD, and its members."""
        partition, members = self._locate(subject)
        return query_replicas(self.client, members, partition, *_names(subject)), members

    def roll_back(
        self, ring: Ring, policy_index: int, name: str, written_at: Timestamp, admitted: str, *, with_row: bool
    ) -> bool:
        """Deletes what a failed PUT has stored, and returns whether a majority of its drives has the deletion.

        name: /account/container/object.
        admitted: The PUT's ADMITTED, by which the drives keep an object of a later container.
        """
        partition = ring.partition(self.secrets.digest(*name.split("/", 3)[1:]))
        subject, members = NamedObject(policy_index, str(partition), name), ring.members(partition)
        # This timestamp supersedes the object, and no later write. A write that has failed has no lock.
        headers = [("X-Timestamp", void_tombstone(written_at).internal), of_policy(policy_index), CHECKED]
        headers.append((title(ADMITTED), admitted))
        headers += self.targets(subject) if with_row else ()
        responses = self.client.request_all(members, "DELETE", subject.path, headers)
        replies = [each for each in responses if isinstance(each, Reply)]
        return is_majority([each for each in replies if each.is_success or each.status in _NOTHING_TO_DELETE], members)

    def _locate(self, subject: NamedObject) -> tuple[int, Sequence[ReplicaLocation]]:
        ring = self.ring.current
        partition = ring.partition(self.secrets.digest(*_names(subject)))
        return partition, ring.members(partition)


def _names(subject: NamedObject) -> list[str]:
    return subject.name.split("/", 3)[1:3]


def _fate_in(replies: Sequence[Reply], members: Sequence[ReplicaLocation]) -> ContainerFate:
    """Judges the responses to a HEAD. A missing database is no evidence of a deletion."""
    if not is_complete(replies, members):
        return ContainerFate.UNKNOWN
    deleting = replicas_with_deletion(replies)
    infos = [container_info.decode(each.status, each.headers) for each in replies]
    if is_majority(deleting, members):
        return ContainerFate.REVIVED if any(each.entry_count for each in infos) else ContainerFate.DELETED
    if any(each.is_closed for each in infos):
        return ContainerFate.CLOSED
    return ContainerFate.UNKNOWN if deleting else ContainerFate.OPEN
