"""Measures the progress of a directory's drives that receive data, and writes it for status (status/progress.py).

The monitor measures the receiving drive instead of counting transfers, so one mechanism covers replicas, fragments,
databases and rsync, whichever node or release sends them. Names are spread evenly over partitions, so drives that are
in sync show how large the awaited partitions will be. A node without such a drive asks the other nodes.

While no drive awaits a partition, a poll only compares the sync states with the rings, and writes nothing.
"""

import logging
import math
import time
from collections import deque
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Any, NamedTuple

from objstore.admin.fan_out import query_other_nodes
from objstore.backend.daemon import recon
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.health.backfill import BackfillCounter, PartitionStates
from objstore.cluster.local.servers import ServerFile, recon_directories, scan_servers
from objstore.cluster.rebalance.usage import ring_directory
from objstore.cluster.recovery.etc_files import EtcSignature, signature_of
from objstore.cluster.status.collect import Rings, load_rings
from objstore.cluster.status.progress import REBALANCE, REBUILD, RECON_KIND, FillProgress
from objstore.cluster.strict_json import Fields
from objstore.core.errors import DomainError
from objstore.runtime.clock import Clock, SystemClock
from objstore.runtime.concurrency.timed_calls import call_on_drives
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk import failed_drives, presence
from objstore.runtime.disk.devices import is_mounted
from objstore.storage.inspection import OccupiedSpace, occupied_space

POLL_S = 3.0
RATE_WINDOW_S = 300.0
"""The rate is the average over this time, because data arrives in bursts."""
_FIRST_BYTES = 16 << 20
"""The rate is unknown until this much has arrived, or 1% of the total. The small databases come long before objects."""
_SIZES_KEPT_S = 60.0
_PAUSE_FACTOR = 20
"""A pause lasts at least this many times the CPU time of the last poll."""
_STATE_S, _MEASURE_S = 5.0, 60.0
_REFERENCE_DRIVES = 4
_RINGS_MAX = 1000
_log = logging.getLogger("objstore.drives")


class _Drive(NamedTuple):
    node: str
    path: Path


@dataclass
class DriveTransfer:
    """The observations of one drive since it began to await partitions. This class does no I/O.

    partitions: All partitions that it has awaited, by ring.
    """

    partitions: dict[str, frozenset[str]] = field(default_factory=dict)
    _log_before: dict[str, int] = field(default_factory=dict)
    _samples: deque[tuple[float, int]] = field(default_factory=deque)
    _first_bytes: int | None = None

    def include(self, states: Iterable[PartitionStates]) -> None:
        for state in states:
            if awaited := state.stale | state.arriving:
                self.partitions[state.ring] = self.partitions.get(state.ring, frozenset()) | awaited

    def observe(
        self,
        states: Collection[PartitionStates],
        spaces: Mapping[str, OccupiedSpace],
        partition_bytes: Mapping[str, int],
        now_s: float,
    ) -> FillProgress:
        """Returns the progress, given the space of `partitions` and the average size of a partition in each ring."""
        done, total, is_known = 0, 0, True
        for state in (each for each in states if each.ring in spaces):
            space, awaited = spaces[state.ring], self.partitions[state.ring]
            # What the log had at first belongs to the other partitions, if there are any.
            before = self._log_before.setdefault(state.ring, space.log_bytes if state.in_sync - awaited else 0)
            present = space.file_bytes + max(0, space.log_bytes - before)
            done += present
            if (state.stale | state.arriving) <= state.in_sync:
                total += present
            else:
                total += max(present, len(awaited) * partition_bytes.get(state.ring, 0))
                is_known &= state.ring in partition_bytes
        rate = self._rate(done, min(_FIRST_BYTES, total // 100), now_s)
        left_s = 0 if done >= total else math.ceil((total - done) / rate) if rate else None
        kind = REBUILD if any(state.stale for state in states) else REBALANCE
        return FillProgress(kind, done, total if is_known else None, rate, left_s if is_known else None)

    def _rate(self, done: int, least_bytes: int, now_s: float) -> int | None:
        samples = self._samples
        self._first_bytes = done if self._first_bytes is None else min(done, self._first_bytes)
        if done - self._first_bytes <= least_bytes:
            samples.clear()  # The wait for the first data is no part of the rate.
        samples.append((now_s, done))
        while len(samples) > 2 and now_s - samples[1][0] >= RATE_WINDOW_S:
            samples.popleft()
        first_s, first = samples[0]
        return round((done - first) / (now_s - first_s)) if now_s > first_s and done > first else None


def partition_sizes_report(directory: ClusterDirectory) -> dict[str, Any]:
    """Returns the report that this node sends to other nodes: the average bytes of a partition, by ring."""
    return {"partition_bytes": _partition_sizes(ProgressMonitor(directory, SystemClock()).drive_states())}


class ProgressMonitor:
    """The monitor of one directory. One thread uses it."""

    def __init__(self, directory: ClusterDirectory, clock: Clock) -> None:
        self._directory = directory
        self._clock = clock
        self._signature: EtcSignature | None = None
        self._servers: dict[_Drive, list[ServerFile]] = {}
        self._rings: Rings = {}
        self._caches: Mapping[str, Path] = {}
        self._counters: dict[str, BackfillCounter] = {}
        self._transfers: dict[_Drive, DriveTransfer] = {}
        self._sizes: dict[str, int] = {}
        self._sized_s = -math.inf
        self._reporting: set[str] = set()

    def run_forever(self) -> None:
        pause_s = POLL_S
        while True:
            time.sleep(pause_s)
            began_s = time.process_time()
            try:
                self.poll(pause_s)
            except DomainError, ConfigError, OSError:
                continue  # Status reports the problems with these files.
            except Exception:  # The loop must survive a failed poll.
                _log.exception("unexpected error")
            pause_s = max(POLL_S, _PAUSE_FACTOR * (time.process_time() - began_s))

    def poll(self, pause_s: float = POLL_S) -> None:
        """Updates the reports. `pause_s` is the time between polls. Raises DomainError, ConfigError or OSError."""
        states = self.drive_states()
        self._transfers = {
            drive: self._transfers.get(drive) or DriveTransfer()
            for drive, own in states.items()
            if any(map(_awaits, own))
        }
        reports: dict[str, dict[str, Any]] = {node: {} for node in self._reporting}
        for drive, progress in self._measure(states).items():
            reports.setdefault(drive.node, {})[drive.path.name] = progress._asdict()
        expires_s = round(self._clock.now().seconds + _MEASURE_S + 2 * pause_s)
        for node in reports.keys() & self._caches.keys():
            path = recon.recon_file(self._caches[node], RECON_KIND)
            recon.merge(path, {"drives": reports[node], "expires": expires_s})
        self._reporting = {node for node, drives in reports.items() if drives}

    def drive_states(self) -> dict[_Drive, list[PartitionStates]]:
        """Returns the partitions of each usable drive. Raises what poll() raises."""
        self._reload()
        failed = {node: failed_drives.read(cache) for node, cache in self._caches.items()}
        drives = {str(each.path): each for each in self._servers if each.path.name not in failed[each.node]}
        found = call_on_drives({path: partial(self._state, drive) for path, drive in drives.items()}, _STATE_S)
        return {drives[path]: states for path, states in found.items() if states}

    def _state(self, drive: _Drive) -> list[PartitionStates]:
        servers = self._servers[drive]
        with suppress(OSError):
            if is_mounted(drive.path) if servers[0].settings.mount_check else presence.is_usable_dir(drive.path):
                return list(self._counters[drive.node].partitions(servers, self._rings, drive.path.name))
        return []

    def _reload(self) -> None:
        signature = signature_of(self._directory.etc)
        if signature == self._signature:
            return
        servers = [server for server in scan_servers(self._directory) if server.node != "-"]
        self._rings, self._caches, self._servers = load_rings(servers), recon_directories(self._directory), {}
        self._counters = {node: BackfillCounter(cache, self._clock) for node, cache in self._caches.items()}
        for server in servers:
            devices = (device for ring in self._rings[server.swift_dir].values() for device in ring.devices if device)
            for name in {device.device for device in devices if (device.ip, device.port) == server.address}:
                self._servers.setdefault(_Drive(server.node, server.devices / name), []).append(server)
        self._signature = signature

    def _measure(self, states: Mapping[_Drive, list[PartitionStates]]) -> dict[_Drive, FillProgress]:
        if not self._transfers:
            self._sizes, self._sized_s = {}, -math.inf
            return {}
        for drive, transfer in self._transfers.items():
            transfer.include(states[drive])
        if self._clock.monotonic() - self._sized_s > _SIZES_KEPT_S:
            self._sizes |= self._cluster_sizes(states)
            self._sized_s = self._clock.monotonic()
        spaces = _spaces({drive: transfer.partitions for drive, transfer in self._transfers.items()})
        now_s = self._clock.monotonic()
        return {each: self._transfers[each].observe(states[each], spaces[each], self._sizes, now_s) for each in spaces}

    def _cluster_sizes(self, states: Mapping[_Drive, list[PartitionStates]]) -> dict[str, int]:
        found = _partition_sizes(states)
        missing = {ring for transfer in self._transfers.values() for ring in transfer.partitions} - found.keys()
        if missing:
            with suppress(DomainError):
                others = query_other_nodes(
                    self._directory,
                    lambda client, node: _parsed(client.report(node, "sizes")),
                    _MEASURE_S,
                    is_sample=True,
                )
                for ring in missing:
                    if sizes := [each[ring] for each in others.good.values() if ring in each]:
                        found[ring] = sum(sizes) // len(sizes)
        return found


def _awaits(state: PartitionStates) -> bool:
    return bool(state.stale or state.arriving)


def _partition_sizes(states: Mapping[_Drive, list[PartitionStates]]) -> dict[str, int]:
    """Returns the average bytes of a partition in each ring that has a local drive with all its data."""
    complete: dict[str, dict[_Drive, frozenset[str]]] = {}
    for drive, own in states.items():
        for state in own:
            if state.in_sync and not _awaits(state):
                complete.setdefault(state.ring, {})[drive] = state.in_sync
    wanted: dict[_Drive, dict[str, frozenset[str]]] = {}
    for ring, drives in complete.items():
        for drive, partitions in islice(drives.items(), _REFERENCE_DRIVES):
            wanted.setdefault(drive, {})[ring] = partitions
    spaces, found = _spaces(wanted), {}
    for ring in complete:
        if measured := [drive for drive in spaces if ring in spaces[drive]]:
            size_bytes = sum(sum(spaces[drive][ring]) for drive in measured)
            found[ring] = size_bytes // sum(len(wanted[drive][ring]) for drive in measured)
    return found


def _spaces(wanted: Mapping[_Drive, Mapping[str, frozenset[str]]]) -> dict[_Drive, dict[str, OccupiedSpace]]:
    """Measures partitions by drive and ring. A drive that stalls or cannot be read is left out."""

    def measure(drive: _Drive) -> dict[str, OccupiedSpace]:
        with suppress(OSError):
            return {ring: occupied_space(drive.path / ring_directory(ring), own) for ring, own in wanted[drive].items()}
        return {}

    found = call_on_drives({str(drive.path): partial(measure, drive) for drive in wanted}, _MEASURE_S)
    return {drive: found[str(drive.path)] for drive in wanted if found.get(str(drive.path))}


def _parsed(report: Fields) -> dict[str, int]:
    """Parses the result of partition_sizes_report(). Raises BadFields."""
    sizes = report.object("partition_bytes")
    return {ring: sizes.number(ring) for ring in sizes.names(_RINGS_MAX)}
