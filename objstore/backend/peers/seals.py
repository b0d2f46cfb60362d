"""Seals the replicas of a bucket's database or shard (core/wire/seals.py). See doc/decisions/0074-version-entries.md.

A replica is fenced only after it has received all rows of the snapshot. It is sealed only after its own rows have
passed the other fences, and their marks have returned. Every change names the replica's ID, so that it cannot apply to
a file that has replaced the replica meanwhile.
"""

import json
import random
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, NamedTuple

from objstore.backend.peers.node_client import Reply
from objstore.backend.peers.shards import LONG_TIMEOUT_S, ShardingFailed, ShardPeers
from objstore.core.wire import sharding
from objstore.core.wire.consistency.times import EXHAUSTIVE, SPREAD, STALE, TO, URGENT, devices_in
from objstore.core.wire.seals import ReplicaSeal
from objstore.http.status import HTTPStatus
from objstore.ring.model import ReplicaLocation

_MISSING = ReplicaSeal("", "", 0)


class _Replica(NamedTuple):
    reply: Reply
    state: ReplicaSeal

    @property
    def node(self) -> ReplicaLocation:
        return self.reply.node


@dataclass(frozen=True, slots=True)
class DatabaseSeals:
    """Databases are named as account/container. The methods raise ShardingFailed."""

    peers: ShardPeers

    def create(self, path: str, number: int, earlier: int) -> None:
        """Seals a quorum with a new number. After a failure, no snapshot may use that number.

        earlier: The seal of the bucket's latest snapshot, or 0.
        """
        # A fence of 0 changes nothing, but leaves out the replicas that cannot write.
        found = self._call(path, None, "fence", "", 0, True)
        replicas = self._with_all_rows(path, found, is_urgent=True) or self._with_all_rows(path, found, is_urgent=False)
        if not replicas:
            raise ShardingFailed(path, "too few replicas have exchanged their rows")
        if max(each.state.seal for each in replicas) < earlier and not self._are_all(path, replicas):
            raise ShardingFailed(path, "no replica has responded that can list the earlier snapshots")
        # Each replica that may have the fence must take part to the end, or it could mark a row of the snapshot.
        hub, *others = replicas = [self._advance(path, each, "fence", number, is_new=True) for each in replicas]
        if len({each.state.hash for each in replicas}) > 1:
            for _ in range(2):  # The second round returns the marks of the first.
                for source, target in [*((each, hub) for each in others), *((hub, each) for each in others)]:
                    self._require_push(path, source, target)
            for each in replicas:
                self._require_same(path, each)
        sealed = [self._advance(path, each, "seal", number, is_new=True) for each in replicas]
        if not self._is_quorum(path, sealed):
            raise ShardingFailed(path, "no quorum for its seal")

    def spread(self, path: str, wanted: int = 0) -> int:
        """Gives all replicas that respond the greatest seal among them, and returns the seal that a quorum has.

        wanted: The seal of the bucket's latest snapshot. It is created again if all replicas have lost it.
        """
        found = self._call(path, None, "seals")
        best = max(found, key=lambda each: each.state.seal, default=None)
        if best is None or best.state.seal < wanted:
            if self._are_all(path, found):
                self.create(path, wanted, 0)
                return wanted
            raise ShardingFailed(path, "no replica has responded that can list the snapshots")
        for index, each in enumerate(found):
            with suppress(ShardingFailed):
                found[index] = self._caught_up(path, each, best, is_urgent=True)
        seals = sorted({each.state.seal for each in found}, reverse=True)
        return next((n for n in seals if self._is_quorum(path, [each for each in found if each.state.seal >= n])), 0)

    def catch_up(self, path: str, drive_id: int) -> None:
        """Gives one replica the greatest seal of those that respond."""
        found = self._call(path, None, "seals")
        for own in (each for each in found if each.node.id == drive_id):
            self._caught_up(path, own, max(found, key=lambda each: each.state.seal), is_urgent=False)

    def close(self, path: str, generation: str) -> int:
        """Lets a database that a generation will retire accept no new seal. Returns its last one."""
        found = self._call(path, None, "close", generation)
        if not self._is_quorum(path, [each for each in found if each.state.id]):
            raise ShardingFailed(path, "no quorum for closing it to snapshots")
        return max(each.state.seal for each in found)

    def _with_all_rows(self, path: str, found: Sequence[_Replica], *, is_urgent: bool) -> list[_Replica]:
        """Returns a quorum of which each replica has all acknowledged rows, or else []."""
        if not self._is_quorum(path, found) or not any(each.state.id for each in found):
            return []
        if len({each.state.hash for each in found}) == 1:
            return list(found)
        hub, *others = sorted(found, key=lambda each: (not each.state.id, STALE in each.reply.headers, random.random()))
        others = [each for each in others if not each.state.id or self._push(path, each, hub, is_urgent=is_urgent)]
        others = [each for each in others if self._push(path, hub, each, is_urgent=is_urgent)]
        # A push may create a replica, or replace it with a whole file. Only the next round can rely on such a replica.
        now = {each.node: each for each in self._call(path, [each.node for each in (hub, *others)], "seals")}
        kept = [each for each in (hub, *others) if each.node in now and each.state.id == now[each.node].state.id != ""]
        return kept if hub in kept and self._is_quorum(path, kept) else []

    def _caught_up(self, path: str, own: _Replica, sealed: _Replica, *, is_urgent: bool) -> _Replica:
        number = sealed.state.seal
        if own.state.seal >= number:
            return own
        if not own.state.id or not self._push(path, sealed, own, is_urgent=is_urgent):
            raise ShardingFailed(path, f"{own.node.name} is too far behind for a seal")
        self._require_same(path, sealed)
        self._advance(path, own, "fence", number, is_new=False)
        self._require_push(path, own, sealed)
        self._require_push(path, sealed, own)
        self._require_same(path, sealed)
        return self._advance(path, own, "seal", number, is_new=False)

    def _require_same(self, path: str, replica: _Replica) -> None:
        if [each.state.id for each in self._call(path, [replica.node], "seals")] != [replica.state.id]:
            raise ShardingFailed(path, f"{replica.node.name} has been replaced")

    def _advance(self, path: str, replica: _Replica, operation: str, number: int, *, is_new: bool) -> _Replica:
        for found in self._call(path, [replica.node], operation, replica.state.id, number, is_new):
            if found.state.id:
                return found
        raise ShardingFailed(path, f"{replica.node.name} has not accepted its {operation}")

    def _require_push(self, path: str, source: _Replica, target: _Replica) -> None:
        if not self._push(path, source, target, is_urgent=False):
            raise ShardingFailed(path, f"{source.node.name} has not pushed its rows to {target.node.name}")

    def _push(self, path: str, source: _Replica, target: _Replica, *, is_urgent: bool) -> bool:
        headers = [(TO, str(target.node.id)), (EXHAUSTIVE, "yes"), *([(URGENT, "yes")] if is_urgent else [])]
        answer_s = None if is_urgent else LONG_TIMEOUT_S
        (reply,) = self.peers.request(path, SPREAD, headers, nodes=[source.node], answer_s=answer_s)
        return isinstance(reply, Reply) and target.node.id in devices_in(reply.headers.get(TO))

    def _call(self, path: str, nodes: Sequence[ReplicaLocation] | None, *call: Any) -> list[_Replica]:
        """Returns the replicas that have executed a call, and those that have no database."""
        found = []
        for reply in self.peers.request(path, sharding.SHARD, (), sharding.encode(*call), nodes=nodes):
            if isinstance(reply, Reply) and reply.status == HTTPStatus.NOT_FOUND:
                found.append(_Replica(reply, _MISSING))
            elif isinstance(reply, Reply) and reply.is_success:
                with suppress(ValueError, TypeError):
                    replica_id, digest, seal = json.loads(reply.body)
                    found.append(_Replica(reply, ReplicaSeal(str(replica_id), str(digest), int(seal))))
        return found

    def _is_quorum(self, path: str, replicas: Sequence[_Replica]) -> bool:
        return self.peers.is_quorum(path, [each.reply for each in replicas])

    def _are_all(self, path: str, replicas: Sequence[_Replica]) -> bool:
        return len(replicas) == len(self.peers.place(path)[1])
