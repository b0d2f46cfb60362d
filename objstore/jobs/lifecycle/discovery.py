"""Finds the buckets with lifecycle rules, and the containers of storage classes, of which this node has a primary.

The local database only shows that a bucket may have rules. The rules themselves are read from a quorum later.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

from objstore.backend.daemon.pass_ import PassJob, PassScope
from objstore.core.errors import DeviceUnavailable
from objstore.core.lifecycle.rules import STORED
from objstore.core.lifecycle.trash import TRASH_SYSMETA
from objstore.core.names import SHARDS_PREFIX
from objstore.core.snapshots import SNAPSHOTS_PREFIX
from objstore.core.stubs import BODIES_ACCOUNT
from objstore.ring.local import local_devices
from objstore.ring.model import Ring
from objstore.runtime.clock import Clock
from objstore.runtime.disk.devices import Devices
from objstore.storage.db import metadata, on_disk
from objstore.storage.db.container.stat import read_info
from objstore.storage.db.location import CONTAINERS, Location
from objstore.storage.db.replication.summary import committed_stat_of, unbuilt_stat_of
from objstore.storage.db.scanner import DatabaseScanner, UnreadableDatabase, read_file

RULES_HEADER = f"x-container-sysmeta-{STORED}"
TRASH_HEADER = f"x-container-sysmeta-{TRASH_SYSMETA}"


@dataclass(frozen=True, slots=True)
class ApplyLifecycle(PassJob):
    """A job that scans a part of one bucket. `device_id` is the drive's id in the container ring."""

    account: str
    bucket: str
    partition: int
    device_id: int


@dataclass(frozen=True, slots=True)
class UnreadableContainerJob(PassJob):
    reason: str


LifecycleJob = ApplyLifecycle | UnreadableContainerJob


@dataclass(slots=True)
class BucketDiscovery:
    """The search for jobs. It blocks, and runs in the runner's native thread.

    addresses, port: They identify this node's drives in the container ring.
    """

    devices: Devices
    ring: Callable[[], Ring]
    addresses: frozenset[str]
    port: int
    clock: Clock
    _scanner: DatabaseScanner[tuple[str, str] | None] = field(init=False)

    def __post_init__(self) -> None:
        self._scanner = DatabaseScanner(names_if_has_rules, self.clock)

    def jobs(self, scope: PassScope) -> Iterator[LifecycleJob]:
        ring = self.ring()
        for name, device in sorted(local_devices(ring, self.addresses, self.port).items()):
            if scope.has_device(name):
                try:
                    yield from self._jobs_of_device(ring, name, device.id, scope)
                except (OSError, DeviceUnavailable) as error:
                    yield UnreadableContainerJob(f"{name}/{CONTAINERS}", name, str(error))

    def _jobs_of_device(self, ring: Ring, device: str, device_id: int, scope: PassScope) -> Iterator[LifecycleJob]:
        path = self.devices.path(device)
        partitions = [
            number
            for number in on_disk.partitions(path, CONTAINERS)
            if number < ring.partition_count and scope.has_partition(number)
            if any(node.id == device_id for node in ring.primaries(number))
        ]
        for partition in partitions:
            for location in self._scanner.matches(path, CONTAINERS, partition):
                if location.is_of_other_power(ring.part_power):
                    continue  # The replicator is about to move it.
                key = f"{device}/{partition}/{location.hash}"
                try:
                    if (names := self._scanner.result(location)) is not None:
                        yield ApplyLifecycle(key, device, *names, partition, device_id)
                except UnreadableDatabase as error:
                    yield UnreadableContainerJob(key, device, str(error))


def names_if_has_rules(location: Location) -> tuple[str, str] | None:
    """Returns the account and the container if the database has lifecycle rules, snapshots or the bodies of stubs.

    Raises UnreadableDatabase.
    """
    if (info := unbuilt_stat_of(location)) is None:
        if (path := location.current()) is None:
            return None
        info = committed_stat_of(path) or read_file(path, read_info)
    if info.account.startswith(SHARDS_PREFIX):
        return None  # Its name begins with that of its root, which may be a container of snapshots.
    if info.account == BODIES_ACCOUNT and not info.is_deleted:
        return info.account, info.container
    names = {name.lower() for name, _ in metadata.live(metadata.parse(info.metadata))}
    of_snapshots = info.container.startswith(SNAPSHOTS_PREFIX) and info.put_timestamp > info.delete_timestamp
    return (info.account, info.container) if names & {RULES_HEADER, TRASH_HEADER} or of_snapshots else None
