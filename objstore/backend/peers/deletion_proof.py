"""Decides whether an account or a container has been deleted, for the daemons that then remove its data.

A 404 is no proof, because a database that was lost or quarantined causes the same status. Neither is one replica's
record of a deletion, because no checksum covers it. The table in doc/architecture.md lists the callers.
"""

from collections.abc import Collection, Sequence

from objstore.backend.consistency.in_sync_replicas import InSyncReplicas
from objstore.backend.consistency.joint_quorum import replica_slots_of
from objstore.backend.peers.fragment_calls import at_main_address
from objstore.backend.peers.node_client import NodeClient, Reply
from objstore.core.existence import ContainerProof, Existence
from objstore.core.http.headers import title
from objstore.core.names import quoted
from objstore.core.timestamp import Timestamp
from objstore.core.wire import account_info, container_info
from objstore.core.wire.consistency.times import WANTS_DIGEST
from objstore.http.status import HTTPStatus
from objstore.ring.model import ReplicaLocation

CLOCK_ERROR_S = 3600.0
"""A deletion further in the future does not count yet. A damaged digit usually moves it much further."""


def query_replicas(client: NodeClient, members: Sequence[ReplicaLocation], partition: int, *names: str) -> list[Reply]:
    """Sends a HEAD to the members (Ring.members) of an account or container, and returns the successes and 404s."""
    path = quoted("/".join((f"/{partition}", *names)))
    responses = client.request_all(map(at_main_address, members), "HEAD", path, [(title(WANTS_DIGEST), "yes")])
    replies = [each for each in responses if isinstance(each, Reply)]
    return [each for each in replies if each.is_success or each.status == HTTPStatus.NOT_FOUND]


def account_existence(replies: Sequence[Reply], members: Sequence[ReplicaLocation]) -> Existence:
    """Judges the result of query_replicas() for an account. A deletion is final, so a majority decides it alone."""
    deleting = [each for each in replies if account_info.is_deleted(each.headers)]
    if is_majority(deleting, members):
        return Existence.DELETED
    if deleting or not is_complete(replies, members):
        return Existence.UNKNOWN
    return Existence.PRESENT if any(each.is_success for each in replies) else Existence.ABSENT


def container_proof(replies: Sequence[Reply], members: Sequence[ReplicaLocation], now: Timestamp) -> ContainerProof:
    """Judges the result of query_replicas() for a container.

    Rows put a deletion in doubt, even a confirmed one. In a container that was created again, one damaged digit can put
    the earlier deletion behind the creation, and replication gives that time to every replica.
    """
    if not is_complete(replies, members):
        return ContainerProof(Existence.UNKNOWN)
    stored = [each for each in replies if container_info.known_policy(each.headers) is not None]
    if not stored:
        return ContainerProof(Existence.UNKNOWN if any(each.is_success for each in replies) else Existence.ABSENT)
    deleting = replicas_with_deletion(stored)
    due = [each for each in deleting if container_info.deleted_at(each.headers).seconds < now.seconds + CLOCK_ERROR_S]
    infos = [container_info.decode(each.status, each.headers) for each in stored]
    has_rows = any(container_info.HAS_ROWS in each.headers for each in stored)
    if is_majority(due, members) and not (has_rows or any(each.entry_count for each in infos)):
        existence = Existence.DELETED
    else:
        existence = Existence.PRESENT if not deleting and any(each.exists for each in infos) else Existence.UNKNOWN
    latest = max(stored, key=lambda each: container_info.put_at(each.headers))
    created = min(min(container_info.created_at(each.headers), container_info.put_at(each.headers)) for each in stored)
    return ContainerProof(existence, created, container_info.known_policy(latest.headers) or 0)


def is_complete(replies: Sequence[Reply], members: Sequence[ReplicaLocation]) -> bool:
    """Returns whether the replies include every acknowledged change that any replica still has."""
    slots = replica_slots_of(members)
    in_sync = InSyncReplicas(slots)
    for reply in replies:
        in_sync.record(reply.node, reply.headers)
    return len(in_sync.slots) >= slots.majority or len(replies) == len(members)


def replicas_with_deletion(replies: Sequence[Reply]) -> list[Reply]:
    """Returns the replies of a container's replicas whose deletion follows the latest PUT that any of them has."""
    put = max(container_info.put_at(each.headers) for each in replies)
    return [each for each in replies if put.is_set() and container_info.deleted_at(each.headers) > put]


def is_majority(replies: Collection[Reply], members: Sequence[ReplicaLocation]) -> bool:
    slots = replica_slots_of(members)
    return len(slots.touched(each.node.index or 0 for each in replies)) >= slots.majority
