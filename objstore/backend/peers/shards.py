"""The typed calls to the replicas of roots and shards (wire/sharding.py). Containers are named as account/container."""

import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from objstore.backend.consistency.in_sync_replicas import InSyncReplicas, is_ring_outdated
from objstore.backend.consistency.joint_quorum import replica_slots_of
from objstore.backend.peers.database_replication import RANGES_BYTES_MAX
from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.node_client import Headers, NodeClient, Reply
from objstore.core.errors import BadRequest, DomainError
from objstore.core.hashing import HashSecrets
from objstore.core.http.headers import title
from objstore.core.names import quoted
from objstore.core.wire import container_info, shard_range, sharding
from objstore.core.wire.consistency.times import STALE, WANTS_DIGEST
from objstore.core.wire.request import RESERVED_TOO
from objstore.core.wire.shard_range import ShardRange
from objstore.core.wire.sharding import SHARD, CopyReceipt, CopyStatus, NameSurvey
from objstore.http.status import HTTPStatus
from objstore.ring.model import ReplicaLocation, Ring

LONG_TIMEOUT_S = 300.0
"""The timeout for a server that reads a whole index, or sends a whole database."""
_ATTEMPTS_PER_REPLICA = 2
_HEADERS = ((title(WANTS_DIGEST), "no"), RESERVED_TOO, ("Content-Type", "application/json"))
_ALL_RANGES = (shard_range.OF_RANGES, ("X-Backend-Override-Deleted", "true"))
_EVERY_STATE = "?format=json&states=auditing,found"

Results = Sequence[Reply | NodeFailure]


class ShardingFailed(DomainError):
    """A step of sharding has not reached enough replicas. It can be repeated."""

    def __init__(self, path: str, step: str, results: Results = ()) -> None:
        problems = [
            each.reason if isinstance(each, NodeFailure) else f"{each.node.name}: {each.status} {each.body[:200]!r}"
            for each in results
            if isinstance(each, NodeFailure) or not each.is_success
        ]
        super().__init__("; ".join([f"{path!r}: {step}", *problems]))


class RangeTable(NamedTuple):
    """The ranges of one replica of a root, including its own, and the headers of that replica's response."""

    generation: str
    ranges: Sequence[ShardRange]
    headers: dict[str, str]


@dataclass(frozen=True, slots=True)
class ShardPeers:
    """Every call is idempotent, and raises ShardingFailed. `ring` returns the current container ring."""

    calls: NodeClient
    ring: Callable[[], Ring]
    secrets: HashSecrets

    def table(self, root: str) -> RangeTable | None:
        """Returns the newest generation that a quorum knows, even if the root is deleted. None means no database."""
        results = self.request(root, "GET", _ALL_RANGES, query=_EVERY_STATE)
        replies = self._require(root, "reading its ranges", results, may_be_missing=True)
        tables = [
            RangeTable(each.headers.get(container_info.SHARD_GENERATION, ""), ranges, each.headers)
            for each in replies
            if each.is_success
            for ranges in [_parsed(root, each, lambda *items: [shard_range.shard_range_of(item) for item in items])]
        ]
        return max(tables, key=lambda each: (each.generation, len(each.ranges)), default=None)

    def publish(self, root: str, generation: str, ranges: Sequence[ShardRange]) -> None:
        """Stores a generation on a quorum. `ranges` is the whole map, including the root's own range."""
        self._require(root, "publishing", self._call(root, "publish", generation, _items(ranges)))

    def create(self, shard: ShardRange, root: str, policy_index: int) -> None:
        """Creates an empty shard on a quorum. Its timestamp must be a generation whose map has it."""
        self._require(shard.name, "creating", self._call(shard.name, "create", shard._asdict(), policy_index, root))

    def retire(self, shard: ShardRange, generation: str) -> None:
        """Retires a shard on a quorum, after a generation that no longer lists it has been published."""
        state = max(shard.state, shard_range.ShardState.SHARDED)
        results = self._call(shard.name, "publish", generation, _items([shard._replace(state=state, deleted=1)]))
        self._require(shard.name, "retiring", results, may_be_missing=True)

    def survey(self, path: str, step: int) -> NameSurvey:
        """Surveys the replica that has the most names."""
        heads = [each for each in self.request(path, "HEAD") if isinstance(each, Reply) and each.is_success]
        results: list[Reply | NodeFailure] = []
        for head in sorted(heads, key=lambda each: -container_info.decode(each.status, each.headers).entry_count):
            results += self._call(path, "survey", step, nodes=[head.node], answer_s=LONG_TIMEOUT_S)
            if isinstance(reply := results[-1], Reply) and reply.is_success:
                return _parsed(path, reply, NameSurvey)
        raise ShardingFailed(path, "no replica was surveyed", results)

    def copy(self, source: str, destinations: Sequence[ShardRange], seal: int = 0) -> CopyStatus:
        """Starts or polls the copy of a source's rows to all its destinations. Returns RUNNING, DONE or RETIRED.

        Every writer must know the destinations before the first call. After a failure, a call resumes the copy.

        seal: Repeats the copy, because the source has received this seal since.
        """
        again = [seal] if seal else []
        results = self._call(source, "copy", _items(destinations), None, *again)
        replies = [each for each in results if isinstance(each, Reply) and each.is_success]
        found = [(each, _parsed(source, each, CopyStatus)) for each in replies]
        for state in (sharding.DONE, sharding.RETIRED, sharding.RUNNING):
            if status := next((status for _, status in found if status.state == state), None):
                return status
        if not found:
            raise ShardingFailed(source, "no replica can copy it", results)
        node = min(found, key=lambda each: _rank(*each))[0].node
        (reply,) = results = self._call(source, "copy", _items(destinations), node.id, *again, nodes=[node])
        if not isinstance(reply, Reply) or not reply.is_success:
            raise ShardingFailed(source, "starting its copy", results)
        status = _parsed(source, reply, CopyStatus)
        if status.state == sharding.FAILED:
            raise ShardingFailed(source, f"copying: {status.problem}")
        return status

    def confirm(self, shard: str, nodes: Sequence[ReplicaLocation]) -> list[CopyReceipt]:
        """Returns the receipts of the replicas that have merged a file, which must be a quorum."""
        replies = self._require(shard, "delivering its rows", self._call(shard, "confirm", nodes=nodes))
        return [_parsed(shard, each, CopyReceipt) for each in replies]

    def place(self, path: str) -> tuple[int, Sequence[ReplicaLocation]]:
        """Returns the partition of a container and its members."""
        ring = self.ring()
        partition = ring.partition(self.secrets.digest(*path.split("/")))
        return partition, ring.members(partition)

    def request(
        self,
        path: str,
        method: str,
        headers: Headers = (),
        body: bytes = b"",
        *,
        query: str = "",
        nodes: Sequence[ReplicaLocation] | None = None,
        answer_s: float | None = None,
    ) -> Results:
        """Sends a request to some replicas of a container, by default to all."""
        partition, members = self.place(path)
        target, nodes = quoted(f"/{partition}/{path}") + query, members if nodes is None else nodes
        return self.calls.request_all(
            nodes, method, target, [*_HEADERS, *headers], body, answer_s=answer_s, answer_bytes_max=RANGES_BYTES_MAX
        )

    def is_quorum(self, path: str, replies: Sequence[Reply]) -> bool:
        """Returns whether these replicas are a majority that is in sync, or all members."""
        _, members = self.place(path)
        slots = replica_slots_of(members)
        voters = InSyncReplicas(slots)
        replies = [each for each in replies if each.node in members and not is_ring_outdated(slots.count, each.headers)]
        for each in replies:
            voters.record(each.node, each.headers)
        are_all = len(replies) == len(members) and (voters.named is None or {n.id for n in members} & voters.named)
        return bool(are_all) or slots.is_majority(voters.indexes, voters.indexes)

    def _call(self, path: str, *call: Any, **options: Any) -> Results:
        return self.request(path, SHARD, (), sharding.encode(*call), **options)

    def _require(self, path: str, step: str, results: Results, *, may_be_missing: bool = False) -> list[Reply]:
        replies = [each for each in results if isinstance(each, Reply)]
        replies = [
            each for each in replies if each.is_success or may_be_missing and each.status == HTTPStatus.NOT_FOUND
        ]
        if not self.is_quorum(path, replies):
            raise ShardingFailed(path, f"no quorum for {step}", results)
        return replies


def _items(ranges: Sequence[ShardRange]) -> list[dict[str, Any]]:
    return [each._asdict() for each in ranges]


def _rank(reply: Reply, status: CopyStatus) -> tuple[int, bool, int]:
    """Prefers the replica that has come farthest, until it has failed several times without any progress."""
    return status.attempts // _ATTEMPTS_PER_REPLICA, STALE in reply.headers, -len(status.counts)


def _parsed[T](path: str, reply: Reply, build: Callable[..., T]) -> T:
    try:
        return build(*json.loads(reply.body))
    except (BadRequest, ValueError, TypeError, RecursionError) as error:
        raise ShardingFailed(path, f"invalid response from {reply.node.name}: {error!r}") from None
