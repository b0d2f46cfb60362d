"""Finds the partitions that a pass may skip, because they matched their other replicas and have not changed since.

The object replicator and the object reconstructor use it. It combines the in-sync cache of each drive
(replication/in_sync_cache.py) with the scrub, which finds what change tokens cannot reveal (replication/scrub.py).
"""

import random
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import NamedTuple

from objstore.backend.daemon.pass_ import PassJob, PassScope
from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.node_client import Reply
from objstore.backend.peers.object_replication import ReplicateCalls
from objstore.core.errors import DomainError
from objstore.object.passes.local_rings import LocalServer
from objstore.object.passes.replicate.timeouts import TimedOutServers
from objstore.replication.in_sync_cache import InSyncCache, TokenCheck
from objstore.replication.scrub import Scrubber
from objstore.ring.model import ReplicaLocation, Ring
from objstore.runtime.clock import Clock
from objstore.runtime.disk.change_tokens import STABLE_AFTER_S
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.disk.devices import Devices
from objstore.storage.address import is_partition
from objstore.storage.drive import DriveDirectories
from objstore.storage.engine import Engines


@dataclass(frozen=True, slots=True)
class ObjectTokenCheckJob(PassJob):
    """A check of change tokens with the peers, for partitions that are cached as in sync and have not changed
    locally."""

    policy_index: int
    partitions: tuple[int, ...]


class DrivePartitions(NamedTuple):
    """The partitions on a drive, in ascending order.

    unchanged: Those that are cached as in sync and have not changed locally.
    overlooked: For some of the others, the suffixes with out-of-band changes, whose cached hashes are invalid.
    """

    unchanged: list[int]
    others: list[int]
    overlooked: dict[int, tuple[str, ...]]


@dataclass
class UnchangedPartitions:
    """The in-sync caches and the scrub of one daemon.

    name: The daemon's name.
    memory: A directory for state that survives a restart, or None to keep none.
    """

    name: str
    engines: Engines
    devices: Devices
    here: LocalServer
    clock: Clock
    random: random.Random
    memory: Path | None

    def __post_init__(self) -> None:
        self._scrubber: Scrubber[tuple[str, ...]] = Scrubber(self.clock.monotonic)
        self._scrubbed_ns: dict[str, dict[int, int]] = {}
        self._caches: dict[tuple[str, int], InSyncCache] = {}
        self._cached_rings: dict[int, Ring] = {}

    def split(self, device: str, policy_index: int, ring: Ring, scope: PassScope) -> DrivePartitions:
        """Lists and scrubs the partitions of a drive. Blocks. Raises DeviceUnavailable or OSError."""
        engine = self.engines[policy_index]
        found = [int(name) for name in engine.partitions(device, policy_index) if is_partition(name)]
        partitions = sorted(filter(scope.has_partition, found))
        cache = self._cache_under(ring, device, policy_index)
        tokens = engine.change_tokens(device, policy_index, partitions, self.clock.now().seconds)
        same = {each for each, token in zip(partitions, tokens, strict=True) if cache.holds(each, token)}
        overlooked = self._scrub(device, policy_index, partitions, is_written=len(same) < len(partitions))
        same -= overlooked.keys()
        return DrivePartitions(sorted(same), [each for each in partitions if each not in same], overlooked)

    def cache(self, device: str, policy_index: int) -> InSyncCache | None:
        """Returns the drive's cache, or None if split() has not seen the drive under the current ring."""
        return self._caches.get((device, policy_index))

    def check(self, job: ObjectTokenCheckJob, calls: ReplicateCalls, absences: TimedOutServers) -> TokenCheck:
        """Checks the peers' change tokens, and forgets the partitions that have changed."""

        def ask(node: ReplicaLocation, partition: int, question: bytes) -> Reply | NodeFailure:
            return absences.call(node, partial(calls.stamps, node, job.policy_index, partition, question))

        return self._caches[job.device, job.policy_index].compare(job.partitions, ask)

    def save(self, threads: DeviceThreads) -> None:
        """Writes the caches that have changed. A failure only costs a full comparison after a restart."""
        if self.memory is None:
            return
        for (device, policy_index), cache in self._caches.items():
            with suppress(OSError):
                # The file is in the recon cache, not on the drive.
                threads.run("", cache.save, self._path(self.memory, device, policy_index))

    def _cache_under(self, ring: Ring, device: str, policy_index: int) -> InSyncCache:
        """Returns the drive's cache. A new ring clears it, because it may name different replicas."""
        if self._cached_rings.get(policy_index) is not ring:
            self._cached_rings[policy_index] = ring
            for key in [key for key in self._caches if key[1] == policy_index]:
                del self._caches[key]
        cache = self._caches.get((device, policy_index))
        if cache is None:
            cache = self._caches[device, policy_index] = InSyncCache(self.clock.monotonic, self.random.uniform)
            if self.memory is not None:
                cache.load(self._path(self.memory, device, policy_index), partial(self._primaries_with, device, ring))
        return cache

    def _primaries_with(self, device: str, ring: Ring, partition: int) -> Sequence[ReplicaLocation]:
        """Returns a partition's primaries if the drive is one of them, and nothing otherwise.

        A handoff must revert its data, even if the partition was in sync under the previous ring.
        """
        found = ring.members(partition)
        return found if any(self.here.is_device(node, device) for node in found) else ()

    def _path(self, directory: Path, device: str, policy_index: int) -> Path:
        return directory / f"{self.name}-{device}-{policy_index}.agreements"

    def _scrub(
        self, device: str, policy_index: int, partitions: list[int], is_written: bool
    ) -> dict[int, tuple[str, ...]]:
        if not partitions:
            return {}
        engine, place = self.engines[policy_index], DriveDirectories(self.devices.path(device)).data(policy_index)
        scrubbed_ns = self._scrubbed_ns.setdefault(place, {})
        # File times are coarse, so the next scrub overlaps this one.
        now_ns = int((self.clock.now().seconds - STABLE_AFTER_S) * 1e9)

        def look(partition: int, is_quick: bool) -> tuple[tuple[str, ...], int]:
            since_ns = scrubbed_ns.get(partition)
            try:
                found = engine.overlooked(device, policy_index, str(partition), is_quick=is_quick, since_ns=since_ns)
            except DomainError, OSError:
                return (), 1  # The partition then has no change token either, so its job reports the error.
            scrubbed_ns[partition] = now_ns
            return found.suffixes, found.looks

        for partition in partitions:
            scrubbed_ns.setdefault(partition, now_ns)
        packed = engine.packed(device, policy_index)
        listed = set(packed.partitions_with_files())
        with_files = [each for each in partitions if str(each) in listed]
        found = dict(self._scrubber.walk(place, with_files, look, is_written=is_written))
        expired = self._scrubber.rotate(f"{place}: packed", partitions, lambda each, _: packed.scrub(str(each)))
        return dict(expired) | found
