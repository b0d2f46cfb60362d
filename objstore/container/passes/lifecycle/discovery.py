"""Finds the buckets with lifecycle rules among the container databases for which this node's drives are primaries.

The local database only shows that a bucket may have rules. The rules themselves are read from a quorum later.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

from objstore.core.change_tokens import is_same
from objstore.core.errors import DeviceUnavailable
from objstore.daemon.pass_ import PassJob, PassScope
from objstore.db import on_disk
from objstore.db.account.reaper_queries import UnreadableDatabase
from objstore.db.container.lifecycle_query import names_if_has_rules
from objstore.db.location import CONTAINERS
from objstore.ring.local import local_devices
from objstore.ring.model import Ring
from objstore.runtime.clock import Clock
from objstore.runtime.disk.devices import Devices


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

    The databases of a partition are opened again only if its change token shows that one of them has changed.
    """

    devices: Devices
    ring: Callable[[], Ring]
    addresses: frozenset[str]
    port: int
    clock: Clock
    _known: dict[tuple[int, int], tuple[bytes, list[LifecycleJob]]] = field(default_factory=dict, init=False)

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
        tokens = on_disk.change_tokens(path, CONTAINERS, partitions, self.clock.now().seconds)
        for partition, token in zip(partitions, tokens, strict=True):
            known = self._known.get((device_id, partition))
            if known is not None and is_same(token, known[0]):
                yield from known[1]
                continue
            jobs = list(_jobs_of_partition(path, device, device_id, partition))
            if all(isinstance(job, ApplyLifecycle) for job in jobs):
                self._known[device_id, partition] = token, jobs
            yield from jobs


def _jobs_of_partition(path: str, device: str, device_id: int, partition: int) -> Iterator[LifecycleJob]:
    for location in on_disk.locations(path, CONTAINERS, partition):
        key = f"{device}/{partition}/{location.hash}"
        try:
            names = names_if_has_rules(location)
        except UnreadableDatabase as error:
            yield UnreadableContainerJob(key, device, str(error))
            continue
        if names is not None:
            yield ApplyLifecycle(key, device, *names, partition, device_id)
