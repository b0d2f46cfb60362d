"""Finds the accounts for which this node's drives are primaries. Both reapers derive their jobs from them."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

from objstore.backend.daemon.pass_ import PassJob, PassScope
from objstore.core.errors import DeviceUnavailable
from objstore.ring.local import local_devices
from objstore.ring.model import Ring
from objstore.runtime.disk.devices import Devices
from objstore.storage.db import on_disk
from objstore.storage.db.location import ACCOUNTS, Location
from objstore.storage.db.scanner import UnreadableDatabase

type JobsIn[J: PassJob] = Callable[[Location, str, int, int], Iterator[J]]
"""Yields the jobs of one account, and may raise UnreadableDatabase.

The arguments are the database, the drive's name, its index among the primaries, and the number of primaries.
"""
Select = Callable[[str, str, int], Iterable[Location]]
"""Returns the databases of a partition that may have jobs. It takes the arguments of on_disk.locations()."""


@dataclass(frozen=True, slots=True)
class UnreadableAccountJob(PassJob):
    reason: str


def jobs_of_accounts[J: PassJob](
    devices: Devices,
    ring: Ring,
    addresses: frozenset[str],
    port: int,
    scope: PassScope,
    jobs_in: JobsIn[J],
    select: Select = on_disk.locations,
) -> Iterator[J | UnreadableAccountJob]:
    """Yields the jobs of all local accounts. `addresses` and `port` identify this node's drives in the ring."""
    for name, device in sorted(local_devices(ring, addresses, port).items()):
        if scope.has_device(name):
            try:
                yield from _jobs_of_device(devices, ring, name, device.id, scope, jobs_in, select)
            except (OSError, DeviceUnavailable) as error:
                yield UnreadableAccountJob(f"{name}/{ACCOUNTS}", name, str(error))


def _jobs_of_device[J: PassJob](
    devices: Devices, ring: Ring, device: str, device_id: int, scope: PassScope, jobs_in: JobsIn[J], select: Select
) -> Iterator[J | UnreadableAccountJob]:
    path = devices.path(device)
    for partition in on_disk.partitions(path, ACCOUNTS):
        if partition >= ring.partition_count or not scope.has_partition(partition):
            continue
        primaries = ring.primaries(partition)
        index = next((node.index for node in primaries if node.id == device_id), None)
        if index is None:
            continue
        for location in select(path, ACCOUNTS, partition):
            if location.is_of_other_power(ring.part_power):
                continue  # The replicator is about to move it.
            try:
                yield from jobs_in(location, device, index, len(primaries))
            except UnreadableDatabase as error:
                yield UnreadableAccountJob(f"{device}/{ACCOUNTS}/{partition}/{location.hash}", device, str(error))
