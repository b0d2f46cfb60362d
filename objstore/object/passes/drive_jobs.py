"""The jobs for a whole drive that the object replicator and the object reconstructor share."""

import logging
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from objstore.backend.consistency.sync_state import STALE_PARTITIONS
from objstore.backend.daemon.pass_ import FAILURES, Counts, PassJob, PassScope
from objstore.core.errors import DeviceUnavailable, PowerMismatch
from objstore.core.policy import policy_directory
from objstore.object.passes.local_rings import LocalServer
from objstore.replication.backfill import Backfill, StalePartitions
from objstore.ring.model import Ring
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.storage.engine import Engine

_log = logging.getLogger("objstore.replication")


@dataclass(frozen=True, slots=True)
class ObjectBackfillJob(PassJob):
    """The backfill of a drive that may lack data that it has acknowledged."""

    policy_index: int
    lacking: StalePartitions

    def run(self, backfill: Backfill, threads: DeviceThreads) -> Counts:
        try:
            return {STALE_PARTITIONS: backfill.catch_up(self.device, self.lacking, partial(threads.run, self.device))}
        except OSError as error:
            _log.warning("job=%s: %s", self.key, error)
            return {STALE_PARTITIONS: len(self.lacking.partitions), FAILURES: 1}


@dataclass(frozen=True, slots=True)
class UnavailableDriveJob(PassJob):
    """A job that reports a drive that the pass cannot read, so that the pass counts as incomplete."""

    reason: str


def backfill_jobs(
    backfill: Backfill | None, here: LocalServer, device: str, policy_index: int, ring: Ring
) -> Iterator[ObjectBackfillJob]:
    """Brings the drive's sync state up to date with the ring, and yields a job if any partition is stale. Blocks."""
    own = here.id_of(ring, device)
    if own is None or backfill is None:
        return
    try:
        lacking = backfill.lacking(device, ring, own)
    except OSError as error:
        _log.warning("device=%s: cannot store the sync state: %s", device, error)
        return
    if lacking is not None:
        yield ObjectBackfillJob(f"{place(device, policy_index)}: backfill", device, policy_index, lacking)


def out_of_service(
    threads: DeviceThreads, here: LocalServer, scope: PassScope, rings: Collection[Ring], among: Sequence[str]
) -> Iterator[UnavailableDriveJob]:
    """Yields a job for each of these drives that is in a ring and out of service."""
    for device in filter(scope.has_device, among):
        try:
            threads.check(device)
        except DeviceUnavailable as error:
            if any(here.id_of(ring, device) is not None for ring in rings):
                yield UnavailableDriveJob(device, device, str(error))


def groups(partitions: Sequence[int], size: int) -> Iterator[tuple[int, ...]]:
    for first in range(0, len(partitions), size):
        yield tuple(partitions[first : first + size])


def place(device: str, policy_index: int) -> str:
    """Returns the beginning of the keys of a drive's jobs, such as "sdb1/objects-1"."""
    return f"{device}/{policy_directory('objects', policy_index)}"


def is_ahead(threads: DeviceThreads, engine: Engine, device: str, policy_index: int, ring: Ring | None) -> bool:
    """Returns whether another process has already raised the drive to the power that `ring` only prepares."""
    if ring is None or ring.power_state.name != "prepared":
        return False
    try:
        found = threads.read(device, engine.placement, device, policy_index)
    except PowerMismatch:
        return True
    return found is not None and found.power > ring.part_power


def is_settled(engine: Engine, device: str, policy_index: int, ring: Ring) -> bool:
    """Returns whether a pass over the drive may advance the reclaim horizon. Blocks.

    During an increase of the partition power, an object may have an old second link, which its tombstone must outlive.
    """
    found = engine.placement(device, policy_index)
    return ring.next_part_power is None and (found is None or found.is_settled)
