"""Performs the steps of a root's changes. Any number of nodes may do that at once.

A step first has its effect on the container servers, which is idempotent and cannot undo a later step. It then records
the result by compare-and-set. A node that has fallen behind, even by hours, therefore achieves nothing and gets
MapChanged.
"""

import logging
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from objstore.backend.peers.deletion_proof import container_proof, is_complete, query_replicas
from objstore.backend.peers.seals import DatabaseSeals
from objstore.backend.peers.shards import RangeTable, ShardPeers
from objstore.container.passes.shard.shard_map import ShardChange, ShardMap, ShardStep, StepKind
from objstore.core.errors import DomainError
from objstore.core.existence import Existence
from objstore.core.timestamp import Timestamp
from objstore.core.wire import container_info, sharding
from objstore.core.wire.consistency.lease import LEASE_S
from objstore.core.wire.container_change import is_confirmed
from objstore.core.wire.shard_range import ShardRange, ShardState, may_hold_rows
from objstore.http.wsgi.shard_maps import ShardMapService
from objstore.runtime import green
from objstore.runtime.clock import Clock

_log = logging.getLogger("objstore.container-sharder")


class MapChanged(DomainError):
    def __init__(self) -> None:
        super().__init__("another node has changed the map")


class ShardingRefused(DomainError):
    """A change that is due cannot begin. The message is the reason."""


class RootState(NamedTuple):
    """A map with the ETag of its register, and the root as it was when the register had just been read.

    deleted_at: The time of the root's deletion, or None if it exists.
    """

    map: ShardMap
    etag: str
    policy_index: int
    deleted_at: Timestamp | None


@dataclass(frozen=True, slots=True)
class ShardSteps:
    """Every method raises DomainError, and can then be repeated after load().

    retention_s: Returns the age at which deletions are reclaimed.
    """

    peers: ShardPeers
    registers: ShardMapService
    clock: Clock
    retention_s: Callable[[], float]
    lease_s: float = LEASE_S

    def load(self, root: str) -> RootState | None:
        """Returns the current map with current counts, or None if the root is missing or belongs to Swift's sharder.

        A missing or outdated register is rebuilt from the root's table. The table is then read again, because a first
        write of a register cannot tell whether another one has existed in the meantime.
        """
        data, etag = self.registers.read(root)
        for may_rebuild in (True, False):
            table = self.peers.table(root)
            if table is None or (shown := self._map_in(root, table)) is None:
                return None
            stored = ShardMap.parse(data) if etag else None
            if stored is not None and stored.generation >= shown.generation:
                info = container_info.decode(0, table.headers)
                counts = {each.name: each.object_count for each in shown.listed} | {root: info.entry_count}
                return RootState(stored.reconciled(shown).counted(counts), etag, info.policy_index, _deleted_at(table))
            if may_rebuild:
                data, etag = shown.dump(), self._stored(shown, etag)
        raise MapChanged

    def begin(self, state: RootState, sources: Sequence[ShardRange], bounds: Sequence[str]) -> RootState:
        """Records a new change."""
        begun = state.map.begun(sources, bounds, self.clock.now())
        state = self._store(state, begun)
        _log.info("container=%r sources=%d destinations=%d: change begun", begun.root, len(sources), len(bounds) + 1)
        return state

    def close(self, state: RootState) -> RootState:
        """Begins to remove the shards of a deleted root."""
        return self._store(state, state.map.closed(self.clock.now()))

    def perform(self, state: RootState, step: ShardStep) -> RootState:
        """Returns the new state, or `state` itself while a copy has made no progress."""
        shard_map = state.map
        match step.kind:
            case StepKind.PUBLISH:
                return self._publish(state)
            case StepKind.COPY:
                counts = self._copy(step.change)
                return state if shard_map.copied.issuperset(counts) else self._store(state, shard_map.with_copy(counts))
            case StepKind.ACTIVATE:
                return self._store(state, shard_map.activated(step.change, self.clock.now()))
            case StepKind.RETIRE:
                for shard in shard_map.retired:
                    self.peers.retire(shard, shard_map.generation.normal)
                return self._store(state, shard_map.without_retired(self.clock.now()))
            case StepKind.DISSOLVE:
                # A quorum has closed the root, so a creation that this read misses can no longer succeed.
                table, now = self.peers.table(shard_map.root), self.clock.now()
                is_gone = table is not None and self.is_reclaimable(_deleted_at(table)) and self.is_gone(shard_map)
                return self._store(
                    state, shard_map.dissolved(now) if is_gone else shard_map.closed(now, is_closed=False)
                )

    def is_reclaimable(self, deleted_at: Timestamp | None) -> bool:
        return deleted_at is not None and self.clock.now().seconds - deleted_at.seconds > self.retention_s()

    def is_gone(self, shard_map: ShardMap) -> bool:
        """Returns whether a majority has the root's deletion, and no replica of a listed shard has a live row.

        The shards are asked too, because replication spreads a damaged time of deletion.
        """
        partition, members = self.peers.place(shard_map.root)
        replies = query_replicas(self.peers.calls, members, partition, *shard_map.root.split("/"))
        if container_proof(replies, members, self.clock.now()).existence is not Existence.DELETED:
            return False
        return all(self._is_empty(each.name) for each in shard_map.listed)

    def _is_empty(self, shard: str) -> bool:
        partition, members = self.peers.place(shard)
        replies = query_replicas(self.peers.calls, members, partition, *shard.split("/"))
        has_rows = any(container_info.decode(each.status, each.headers).entry_count for each in replies)
        return is_complete(replies, members) and not has_rows

    def _publish(self, state: RootState) -> RootState:
        shard_map = state.map
        for shard in shard_map.unannounced:
            self.peers.create(shard, shard_map.root, state.policy_index)
        if shard_map.shards and not self._passes_on_seals(shard_map):
            return state
        # The register goes first, because only the table leads a daemon back to this root after a crash.
        if not shard_map.shards and not self.registers.remove(shard_map.root, state.etag):
            raise MapChanged
        self.peers.publish(shard_map.root, shard_map.generation.normal, shard_map.ranges)
        if shard_map.unannounced or shard_map.retired:
            green.sleep(self.lease_s)
            # Servers ignore a generation if they have a later one, which a register that was lost may have issued.
            if (table := self.peers.table(shard_map.root)) is None or table.generation != shard_map.generation.normal:
                raise MapChanged
        published = replace(shard_map, published=shard_map.generation)
        return self._store(state, published) if shard_map.shards else state._replace(map=published, etag="")

    def _passes_on_seals(self, shard_map: ShardMap) -> bool:
        """Lets the destinations that a generation activates list the snapshots of their sources.

        A source is copied once more if a snapshot has followed its copy. Returns False while that is running.
        """
        seals, table = DatabaseSeals(self.peers), self.peers.table(shard_map.root)
        if table is None or not table.generation or table.generation >= shard_map.generation.normal:
            return True
        if not container_info.decode(0, table.headers).has_versions:
            return True
        shown = ShardMap.of_table(shard_map.root, table.ranges, Timestamp.parse(table.generation))
        listed = {each.name for each in shard_map.listed}
        for change in shown.changes if shown else ():
            if all(each.name in listed for each in change.destinations):
                seal = min([seals.close(each.name, shard_map.generation.normal) for each in change.sources])
                if seal and min([seals.spread(each.name) for each in change.destinations]) < seal:
                    for source in change.sources:
                        if self.peers.copy(source.name, change.destinations, seal).state == sharding.RUNNING:
                            return False
        return True

    def _copy(self, change: ShardChange) -> dict[str, Sequence[int]]:
        """Returns the counts of the destinations that are complete. The last one is so only when all copies have ended.

        The sources of a merge are copied one after the other.
        """
        counts: dict[str, Sequence[int]] = {each.name: (0, 0) for each in change.destinations}
        for source in change.sources:
            status = self.peers.copy(source.name, change.destinations)
            if status.state == sharding.RETIRED:
                raise MapChanged
            if status.state != sharding.DONE:
                return {name: found for name, found in status.counts.items() if name != change.destinations[-1].name}
            counts.update(status.counts)
        return counts

    def _map_in(self, root: str, table: RangeTable) -> ShardMap | None:
        if table.generation:
            return ShardMap.of_table(root, table.ranges, Timestamp.parse(table.generation))
        found = ShardMap.of_table(root, table.ranges)
        if found is None or not found.shards:
            return found
        is_finished = container_info.sharding_state(table.headers) == "sharded"
        return found if is_finished and all(self._is_idle(root, each.name) for each in found.shards) else None

    def _is_idle(self, root: str, shard: str) -> bool:
        """Returns whether Swift's sharder has begun nothing in a shard, which its root would learn only later."""
        table = self.peers.table(shard) if may_hold_rows(shard, root) else None
        return table is not None and all(
            each.name == shard and each.state == ShardState.ACTIVE for each in table.ranges
        )

    def _store(self, state: RootState, changed: ShardMap) -> RootState:
        return state._replace(map=changed, etag=self._stored(changed, state.etag))

    def _stored(self, shard_map: ShardMap, etag: str) -> str:
        new_etag = self.registers.replace(shard_map.root, shard_map.dump(), etag)
        if new_etag is None:
            raise MapChanged
        return new_etag


def _deleted_at(table: RangeTable) -> Timestamp | None:
    """A deletion that is not confirmed counts only while the root has no objects."""
    deleted_at = container_info.deleted_at(table.headers)
    is_empty = is_confirmed(deleted_at.internal) or not container_info.decode(0, table.headers).entry_count
    return deleted_at if is_empty and container_info.was_deleted(table.headers) else None
