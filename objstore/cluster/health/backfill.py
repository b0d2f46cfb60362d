"""The partitions that a node's drives have yet to backfill (consistency/sync_state.py), and its unusable drives.

The count compares the sync state on the drives with the current rings, and only reads. A ring that was just copied to
the node counts immediately, whether or not the replicators have loaded it.
"""

from collections import Counter
from collections.abc import Container, Iterable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from objstore.backend.consistency.sync_state import NONE, SyncStateStore
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.health.drive_state import layout_problem
from objstore.cluster.health.known_losses import read_losses
from objstore.cluster.local.identity import drive_problem, inspecting_guards
from objstore.cluster.local.servers import ServerFile, recon_directories, scan_servers
from objstore.cluster.state.ring_manifest import RING_SUFFIX
from objstore.core.errors import DeviceUnavailable
from objstore.ring.local import devices_of_server
from objstore.ring.lookup import partitions_of
from objstore.ring.model import Device, Ring
from objstore.ring.reload import ReloadingRing
from objstore.runtime.clock import Clock
from objstore.runtime.disk import failed_drives, presence
from objstore.runtime.disk.damage_census import marked_hashes
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.drive_layout import is_record_due


class PartitionStates(NamedTuple):
    """The partitions of one drive in one ring.

    in_sync: Those of which it has all data, including any that are moving away.
    stale: Those that it must backfill, and that are not moving.
    arriving: Those whose move to it has not ended. They may be in sync already.
    """

    ring: str
    in_sync: frozenset[str]
    stale: frozenset[str]
    arriving: frozenset[str]


class BackfillCounter:
    """The counter of one node's stale partitions. Repeated calls are cheap, because unchanged files are not read
    again."""

    def __init__(self, memory: Path, clock: Clock) -> None:
        """Stores the dependencies. `memory` is the node's recon cache directory."""
        self._cache = memory
        self._clock = clock
        self._stores: dict[tuple[Path, str], SyncStateStore] = {}
        self._assigned: dict[tuple[Path, str, int], tuple[Ring, frozenset[str]]] = {}

    def by_drive(
        self, servers: Iterable[ServerFile], rings: Mapping[Path, Mapping[str, Ring]], only: str = ""
    ) -> Counter[str]:
        """Returns the number of stale partitions by drive name.

        servers: The node's storage servers.
        rings: The rings, by swift_dir and then by name.
        only: The one drive to read, or "" for all drives that are in service.
        """
        found: Counter[str] = Counter()
        for _, device, partitions in self.stale_sets(servers, rings, only):
            found[device.device] += len(partitions)
        return found

    def stale_sets(
        self, servers: Iterable[ServerFile], rings: Mapping[Path, Mapping[str, Ring]], only: str
    ) -> Iterator[tuple[str, Device, frozenset[str]]]:
        """Yields the name of a ring, a drive and its stale partitions there. The arguments are those of by_drive()."""
        failed = failed_drives.read(self._cache)
        for name, ring, device, store, stationary in self._ring_drives(servers, rings, only):
            if device.device not in failed:
                sync_state = store.ballot(device.device)
                if sync_state is not None:
                    yield name, device, stationary - sync_state.under(ring.partition_count)

    def partitions(
        self, servers: Iterable[ServerFile], rings: Mapping[Path, Mapping[str, Ring]], drive: str
    ) -> Iterator[PartitionStates]:
        """Yields the state of one drive in each of its rings. The other arguments are those of by_drive()."""
        for name, ring, device, store, stationary in self._ring_drives(servers, rings, drive):
            state = store.ballot(drive)
            in_sync = stationary if state is None else state.under(ring.partition_count)
            arriving = frozenset(str(each) for each, move in ring.moves.items() if move.destination == device.id)
            arrived = (state or NONE).arrived_under(ring.version)
            yield PartitionStates(name, in_sync, stationary - in_sync, arriving - arrived)

    def is_backfilled(self, servers: Iterable[ServerFile], rings: Mapping[Path, Mapping[str, Ring]]) -> bool:
        """Returns whether the drives' own records show that each has every partition that these rings assign to it.

        A drive that is missing, or has no sync state, shows nothing. The arguments are those of by_drive().
        """
        for _, ring, device, store, stationary in self._ring_drives(servers, rings):
            state = store.ballot(device.device) or NONE
            arriving = {str(each) for each, move in ring.moves.items() if move.destination == device.id}
            if stationary - state.under(ring.partition_count) or arriving - state.arrived_under(ring.version):
                return False
        return True

    def _ring_drives(
        self, servers: Iterable[ServerFile], rings: Mapping[Path, Mapping[str, Ring]], only: str = ""
    ) -> Iterator[tuple[str, Ring, Device, SyncStateStore, frozenset[str]]]:
        """Yields each of the node's drives in each ring, with its sync state and its partitions that are not moving."""
        for server in servers:
            for name, ring, device in _server_drives(server, rings):
                if only in ("", device.device):  # Finding a drive's partitions takes a search of the whole ring.
                    store = self._store_of(server.devices, _datadir(name))
                    yield name, ring, device, store, self._assigned_to((server.swift_dir, name, device.id), ring)

    def _store_of(self, drives: Path, datadir: str) -> SyncStateStore:
        if (drives, datadir) not in self._stores:
            self._stores[drives, datadir] = SyncStateStore(drives, self._cache, datadir, self._clock)
        return self._stores[drives, datadir]

    def _assigned_to(self, place: tuple[Path, str, int], ring: Ring) -> frozenset[str]:
        known = self._assigned.get(place)
        if known is None or known[0] is not ring:
            # A replica that is moving here does not reduce redundancy, because its source is still in the quorum.
            stationary = (
                each for each in partitions_of(ring.rows, place[2]) if place[2] not in ring.moves.get(each, ())
            )
            known = self._assigned[place] = ring, frozenset(map(str, stationary))
        return known[1]


def _server_drives(server: ServerFile, rings: Mapping[Path, Mapping[str, Ring]]) -> Iterator[tuple[str, Ring, Device]]:
    """Yields each of a server's drives in each of its rings, after the ring's name and the ring."""
    for name, ring in rings[server.swift_dir].items():
        if name.partition("-")[0] == server.role.partition("-")[0]:
            for device in devices_of_server(ring, server.address):
                yield name, ring, device


def _datadir(ring_name: str) -> str:
    kind, dash, index = ring_name.partition("-")
    return f"{kind}s{dash}{index}"


class NodeDriveMonitor:
    """The state of a node's drives, which its agent polls every few seconds."""

    def __init__(self, directory: ClusterDirectory, clock: Clock) -> None:
        self._directory = directory
        self._clock = clock
        self._node = ""
        self._counter: BackfillCounter | None = None
        self._rings: dict[Path, ReloadingRing] = {}

    def count(self, node: str) -> int:
        """Returns the number of stale partitions on all the node's drives. Raises ConfigError, RingFileError or
        OSError."""
        counter, servers, rings = self._inputs(node)
        return counter.by_drive(servers, rings).total()

    def is_backfilled(self, node: str) -> bool:
        """Returns BackfillCounter.is_backfilled() for the ring files as they are now. Raises what count() raises."""
        counter, servers, rings = self._inputs(node)
        return counter.is_backfilled(servers, rings)

    def behind(self, node: str) -> tuple[str, ...]:
        """Returns the node's available drives that have not finished the state of a ring whose partition power is being
        raised (runtime/disk/drive_layout.py). Raises what count() raises."""
        _, servers, rings = self._inputs(node)
        found, unavailable = set(), self.unavailable(node)
        for server in servers:
            for name, ring, device in _server_drives(server, rings):
                if ring.wanted_part_power is not None and device.device not in unavailable:
                    if is_record_due(server.devices / device.device, _datadir(name), ring.power_state):
                        found.add(device.device)
        return tuple(sorted(found))

    def is_growing(self) -> bool:
        """Returns whether the partition power of any ring is being raised. Raises RingFileError."""
        return any(ring.wanted_part_power is not None for ring in self._rings_in(self._directory.etc).values())

    def _inputs(self, node: str) -> tuple[BackfillCounter, list[ServerFile], dict[Path, Mapping[str, Ring]]]:
        if self._counter is None or node != self._node:
            self._node = node
            self._counter = BackfillCounter(recon_directories(self._directory)[node], self._clock)
        servers = [server for server in scan_servers(self._directory) if server.node == node]
        rings = {swift_dir: self._rings_in(swift_dir) for swift_dir in {server.swift_dir for server in servers}}
        return self._counter, servers, rings

    def unavailable(self, node: str) -> tuple[str, ...]:
        """Returns the node's drives that are in a ring but are missing, unmounted, out of service or in the wrong
        place.

        Raises the same errors as count().
        """
        servers = [server for server in scan_servers(self._directory) if server.node == node]
        failed = failed_drives.read(recon_directories(self._directory)[node])
        return tuple(sorted({name for server in servers for name in self._unavailable_to(server, failed)}))

    def damaged(self, node: str) -> int:
        """Returns the number of the node's damage markers and known losses. Raises the same errors as count()."""
        _, servers, rings = self._inputs(node)
        failed = failed_drives.read(recon_directories(self._directory)[node])
        drives = {each.devices / device.device for each in servers for *_, device in _server_drives(each, rings)}
        count = sum(read_losses(self._directory).values())
        for drive in (each for each in drives if each.name not in failed):
            with suppress(OSError):  # One failing drive must not hide the markers of the others.
                count += len(marked_hashes(drive))
        return count

    def _unavailable_to(self, server: ServerFile, failed: Container[str]) -> Iterator[str]:
        devices, guards = Devices(server.devices, server.settings.mount_check), inspecting_guards([server])
        for ring in self._rings_in(server.swift_dir).values():
            for device in devices_of_server(ring, server.address):
                if device.device in failed:
                    yield device.device
                    continue
                try:
                    devices.path(device.device)
                except DeviceUnavailable:
                    yield device.device
                    continue
                if drive_problem(guards, device.device) or layout_problem(server.devices / device.device):
                    yield device.device

    def _rings_in(self, swift_dir: Path) -> Mapping[str, Ring]:
        paths = presence.matching(swift_dir, f"*{RING_SUFFIX}")
        return {
            path.name.removesuffix(RING_SUFFIX): self._rings.setdefault(path, ReloadingRing(path, interval_s=0)).current
            for path in paths
        }
