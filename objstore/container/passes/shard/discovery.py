"""Finds the roots that may need work, among the databases of which this node has a primary. It sends no request.

A root's table has the counts of its shards, so the shards themselves are not examined.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple

from objstore.backend.daemon.pass_ import PassJob, PassScope
from objstore.container.passes.shard import planning
from objstore.container.passes.shard.shard_map import ShardMap
from objstore.core.errors import DeviceUnavailable
from objstore.core.names import SYSTEM_ACCOUNT
from objstore.core.stubs import BODIES_ACCOUNT
from objstore.core.timestamp import ZERO, Timestamp
from objstore.ring.local import local_devices
from objstore.ring.model import Ring
from objstore.runtime.clock import Clock
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import on_disk
from objstore.storage.db.container import shards
from objstore.storage.db.container.stat import read_totals
from objstore.storage.db.location import CONTAINERS, Location
from objstore.storage.db.replication.summary import committed_stat_of
from objstore.storage.db.scanner import RESULTS_MAX, DatabaseScanner, UnreadableDatabase, read_file


class LocalRoot(NamedTuple):
    """A root as one replica has it. `deleted_at` is None if it exists."""

    map: ShardMap
    deleted_at: Timestamp | None


@dataclass(frozen=True, slots=True)
class ShardJob(PassJob):
    """`position` is the number of the root's primaries that precede this replica."""

    root: LocalRoot
    position: int


@dataclass(slots=True)
class RootDiscovery:
    """The search for jobs. It blocks, and runs in the runner's native thread.

    addresses, port: They identify this node's drives in the container ring.
    """

    devices: Devices
    ring: Callable[[], Ring]
    addresses: frozenset[str]
    port: int
    shard_size: int
    clock: Clock
    _scanner: DatabaseScanner[LocalRoot | None] = field(init=False)
    _never_roots: set[str] = field(default_factory=set, init=False)
    """The hashes of shards and the like. They are not opened again, however often they change."""

    def __post_init__(self) -> None:
        self._scanner = DatabaseScanner(self._examine, self.clock)

    def jobs(self, scope: PassScope) -> Iterator[ShardJob]:
        """Skips what it cannot read, because the auditor reports that and other primaries do the work."""
        ring = self.ring()
        for name, device in sorted(local_devices(ring, self.addresses, self.port).items()):
            if scope.has_device(name):
                with suppress(OSError, DeviceUnavailable):
                    yield from self._jobs_of_device(ring, name, device.id, scope)

    def _jobs_of_device(self, ring: Ring, device: str, device_id: int, scope: PassScope) -> Iterator[ShardJob]:
        path = self.devices.path(device)
        for partition in filter(scope.has_partition, on_disk.partitions(path, CONTAINERS)):
            for location in self._scanner.matches(path, CONTAINERS, partition):
                primaries = [node.id for node in ring.primaries(ring.partition(bytes.fromhex(location.hash)))]
                with suppress(UnreadableDatabase):
                    if device_id in primaries and (root := self._scanner.result(location)) is not None:
                        # The job has no drive, because it works through the servers and must outlast this replica.
                        yield ShardJob(f"{device}/{partition}/{location.hash}", "", root, primaries.index(device_id))

    def _examine(self, location: Location) -> LocalRoot | None:
        if location.hash in self._never_roots:
            return None
        path = location.current()
        stat = None if path is None else committed_stat_of(path)
        if path is None or (stat is not None and not 0 < self.shard_size < stat.object_count):
            return None
        return read_file(path, partial(self._read, location.hash))

    def _read(self, hash_hex: str, connection: Connection) -> LocalRoot | None:
        info = read_totals(connection)
        # The other system accounts have shards, registers, and queues whose rows do not come from object writes.
        if info.account.startswith(SYSTEM_ACCOUNT) and info.account != BODIES_ACCOUNT:
            if len(self._never_roots) < RESULTS_MAX:
                self._never_roots.add(hash_hex)
            return None
        generation = shards.map_state(connection).generation
        ranges = shards.read_ranges(connection, with_deleted=True, with_own=True)
        found = ShardMap.of_table(info.path, ranges, Timestamp.parse(generation) if generation else ZERO)
        if found is None or not (generation or self.shard_size):
            return None
        found = found.counted({info.path: info.object_count})
        if info.is_deleted:
            return LocalRoot(found, Timestamp.parse(info.delete_timestamp)) if found.shards else None
        return (
            None if found.is_settled and not planning.candidates(found, self.shard_size, {}) else LocalRoot(found, None)
        )
