"""Batch deletion of expired objects, directly on their object servers and with one container update per container.

Deleting one object through the proxy (jobs/expire/daemon.py) costs the daemon more than it costs the servers,
and a separate row for each object costs even more. The daemon therefore bypasses the proxy if the container is not
guarded (proxy/authz/removal.py) or sharded by Swift, and all primaries of an object respond consistently:

1. It checks the object on every primary, as the proxy would for X-Newest (jobs/expire/plan.py).
2. Every primary deletes the object, if its X-Delete-At still matches the entry or the entry is unconditional.
3. The rows go to the primaries of the container, or of each shard, in one UPDATE, which a quorum must accept.
4. Only then may the caller remove the entries.

Requests about many objects are combined into one (backend/peers/batch_client.py), because the HTTP overhead of each
exceeds its work on both sides. The DELETEs are records of write batches. Objects with any other response are left to
the proxy, which handles handoffs and deferred updates. A crash after step 2 leaves entries whose objects have that
step's tombstone, and the next pass sends their rows.

See doc/formats/objects.md and doc/formats/servers.md.
"""

from collections.abc import Callable, Container, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Protocol

from objstore.backend.peers.batch_client import BatchClient, ObjectQuery
from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.node_client import Reply
from objstore.backend.peers.queue_rows import Removal
from objstore.backend.peers.record_deletes import RecordDeletes, ReplicaDelete
from objstore.backend.peers.shard_lookup import KnownShards, ShardLookup, ShardsUnknown
from objstore.core.hashing import HashSecrets
from objstore.core.http.headers import title
from objstore.core.names import quoted
from objstore.core.stubs import STUB
from objstore.core.wire.expiry_queue import ExpiryTask
from objstore.core.wire.object_change import expiration
from objstore.core.wire.object_read import OPEN_EXPIRED
from objstore.core.wire.request import of_policy
from objstore.core.wire.write_batches import DECLINED
from objstore.http.status import HTTPStatus, is_success
from objstore.jobs.expire.plan import ExpiryResult, is_expirer_tombstone, result_of_head
from objstore.ring.model import ReplicaLocation, Ring
from objstore.runtime import green
from objstore.runtime.concurrency.bounded_map import bounded_map

TASKS_AT_ONCE = 40
"""The number of objects in one group. Each is checked on all of its primaries."""
GROUPS_AT_ONCE = 2
"""The number of groups that one process handles concurrently."""
CONTAINERS_AT_ONCE = 16
"""The number of containers whose rows one call removes concurrently."""


class RowRemover(Protocol):
    """The part of peers.queue_rows.QueueRows that this module uses."""

    def remove(
        self, account: str, container: str, rows: list[Removal], *, policy_index: int = 0, by_quorum: bool = False
    ) -> bool: ...


@dataclass(frozen=True, slots=True)
class BatchExpiryResult:
    """The result on which all primaries of a task's object agree.

    has_row: Whether the container may still list the object.
    """

    verdict: ExpiryResult
    has_row: bool = False


class BatchExpirer:
    """The batch expirer of one process.

    ring: Returns a policy's ring, or None for an unknown policy.
    reclaim_age_s: The expirer's reclaim_age.
    records: Sends the DELETEs in write batches.
    shards: Finds the shards of a container. Without it, their root gets the rows and forwards them.
    """

    def __init__(
        self,
        client: BatchClient,
        ring: Callable[[int], Ring | None],
        secrets: HashSecrets,
        rows: RowRemover,
        reclaim_age_s: float,
        records: RecordDeletes | None = None,
        shards: ShardLookup | None = None,
    ) -> None:
        self._shards = shards
        self._records = records
        self._client = client
        self._ring = ring
        self._secrets = secrets
        self._rows = rows
        self._reclaim_age_s = reclaim_age_s
        self._slots = green.Semaphore(GROUPS_AT_ONCE)

    def expire(
        self, tasks: Mapping[ExpiryTask, int], now_s: float, sharded: Container[tuple[str, str]] = ()
    ) -> dict[ExpiryTask, ExpiryResult]:
        """Runs the tasks and returns their results. Tasks without a result must go through the proxy.

        tasks: The tasks, each with its object's policy index. Their containers must not be guarded.
        sharded: The containers that have shards.
        """
        located = [
            _Located.of(task, policy_index, ring, self._secrets)
            for task, policy_index in tasks.items()
            if (ring := self._ring(policy_index)) is not None
        ]
        results: dict[_Located, BatchExpiryResult] = {}
        for start in range(0, len(located), TASKS_AT_ONCE):
            with self._slots:
                results |= self._group(located[start : start + TASKS_AT_ONCE], now_s)
        unreported = self._unreported([each for each, outcome in results.items() if outcome.has_row], sharded)
        return {
            each.task: ExpiryResult.FAILED if each in unreported else outcome.verdict
            for each, outcome in results.items()
        }

    def _unreported(self, gone: Sequence[_Located], sharded: Container[tuple[str, str]]) -> set[_Located]:
        """Removes the objects' rows, and returns the objects whose containers did not accept that."""
        shards: dict[tuple[str, str], KnownShards] = {}
        for names in {(each.task.account, each.task.container) for each in gone}:
            if names in sharded and self._shards is not None:
                with suppress(ShardsUnknown):
                    shards[names] = self._shards.of("/".join(names))
        groups: dict[tuple[str, int], list[_Located]] = {}
        for each in gone:
            names = each.task.account, each.task.container
            for database in shards.get(names, KnownShards([], False)).databases_for(each.task.obj, "/".join(names)):
                groups.setdefault((database, each.policy_index), []).append(each)

        def remove(group: tuple[str, int]) -> list[_Located]:
            (account, container), rows = (
                group[0].split("/"),
                [Removal(each.task.obj, each.task.at) for each in groups[group]],
            )
            is_removed = self._rows.remove(account, container, rows, policy_index=group[1], by_quorum=True)
            return [] if is_removed else groups[group]

        return {each for failed in bounded_map(CONTAINERS_AT_ONCE, remove, list(groups)) for each in failed}

    def _group(self, group: Sequence[_Located], now_s: float) -> dict[_Located, BatchExpiryResult]:
        """Checks a group of objects, deletes those that are due on all primaries, and returns the results."""
        heads = self._check(group)
        results = {
            each: found
            for each, responses in zip(group, heads, strict=True)
            if (found := self._agreed_result(each.task, responses, now_s)) is not None
        }
        due = [each for each, found in results.items() if found.verdict is ExpiryResult.DELETE]
        failed = self._delete(due)
        for each in due:
            if each in failed:
                del results[each]
            else:
                results[each] = BatchExpiryResult(ExpiryResult.DONE, has_row=True)
        return results

    def _delete(self, due: Sequence[_Located]) -> set[_Located]:
        """Deletes objects on their primaries, and returns those that any primary has not deleted."""
        replicas = [(each, node) for each in due for node in each.nodes]
        statuses = [DECLINED] * len(replicas)
        if self._records is not None:
            deletes = [ReplicaDelete(node, each.policy_index, each.path, each.deletion) for each, node in replicas]
            statuses = self._records.send(deletes)
        declined = [replica for replica, status in zip(replicas, statuses, strict=True) if status == DECLINED]
        responses = self._client.query([each.query(node, "DELETE", each.deletion) for each, node in declined])
        failed = {
            each for (each, _), status in zip(replicas, statuses, strict=True) if status and not is_success(status)
        }
        return failed | {
            each
            for (each, _), response in zip(declined, responses, strict=True)
            if not (isinstance(response, Reply) and response.is_success)
        }

    def _check(self, group: Sequence[_Located]) -> list[list[Reply | NodeFailure]]:
        """Sends a HEAD to the primaries of each object, and returns the responses per object."""
        queries = [each.query(node, "HEAD", {OPEN_EXPIRED: "true"}) for each in group for node in each.nodes]
        responses = iter(self._client.query(queries))
        return [[next(responses) for _ in each.nodes] for each in group]

    def _agreed_result(
        self, task: ExpiryTask, responses: Sequence[Reply | NodeFailure], now_s: float
    ) -> BatchExpiryResult | None:
        """Returns the result on which all primaries agree, or None if they differ or one has not responded."""
        replies = [response for response in responses if isinstance(response, Reply)]
        if len(replies) < len(responses) or not replies:
            return None
        if any(STUB in reply.headers for reply in replies):
            return None  # The proxy also deletes the body.
        age_s = now_s - task.at.seconds
        found = {result_of_head(task, reply.status, reply.headers, age_s, self._reclaim_age_s) for reply in replies}
        if found == {ExpiryResult.DELETE}:
            return BatchExpiryResult(ExpiryResult.DELETE)
        if found == {ExpiryResult.DONE} and all(reply.status == HTTPStatus.NOT_FOUND for reply in replies):
            return BatchExpiryResult(
                ExpiryResult.DONE, has_row=any(is_expirer_tombstone(task, reply.headers) for reply in replies)
            )
        return None


@dataclass(frozen=True, slots=True, eq=False)
class _Located:
    """A task and its object's location. `path` is the request path after the drive's name."""

    task: ExpiryTask
    policy_index: int
    nodes: Sequence[ReplicaLocation]
    path: str

    @classmethod
    def of(cls, task: ExpiryTask, policy_index: int, ring: Ring, secrets: HashSecrets) -> _Located:
        partition = ring.partition(secrets.digest(task.account, task.container, task.obj))
        path = quoted(f"/{partition}/{task.account}/{task.container}/{task.obj}")
        return cls(task, policy_index, ring.primaries(partition), path)

    @property
    def deletion(self) -> dict[str, str]:
        """The headers of the object's DELETE."""
        return expiration(self.task.at, is_unconditional=self.task.is_unconditional)

    def query(self, node: ReplicaLocation, method: str, headers: Mapping[str, str]) -> ObjectQuery:
        lines = [of_policy(self.policy_index), *[(title(name), value) for name, value in headers.items()]]
        return ObjectQuery(node, method, self.path, lines)
