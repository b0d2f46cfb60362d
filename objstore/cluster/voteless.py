"""How many partitions a node's drives have no vote for yet (runtime/votes.py), by what lies on them and the rings now.

It also finds the node's drives that cannot be used at all.

Only reads. A ring that was copied there a moment ago counts at once, whether or not the replicators know it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Iterable, Iterator, Mapping
from pathlib import Path

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.identity import drive_problem, inspecting_guards
from objstore.cluster.ring_manifest import RING_SUFFIX
from objstore.cluster.servers import ServerFile, glance, recon_directories
from objstore.core.errors import DeviceUnavailable
from objstore.ring.lookup import partitions_of
from objstore.ring.model import Ring
from objstore.ring.reload import ReloadingRing
from objstore.runtime import failed_drives
from objstore.runtime.clock import Clock
from objstore.runtime.devices import Devices
from objstore.runtime.votes import Votes


class Voteless:
    """Of one node. Asked again it costs little: files that have not changed are not read twice."""

    def __init__(self, memory: Path, clock: Clock) -> None:
        """memory: the node's recon cache."""
        self._memory = memory
        self._clock = clock
        self._votes: dict[tuple[Path, str], Votes] = {}
        self._assigned: dict[tuple[Path, str, int], tuple[Ring, frozenset[str]]] = {}

    def by_drive(
        self, servers: Iterable[ServerFile], rings: Mapping[Path, Mapping[str, Ring]], only: str = ""
    ) -> Counter[str]:
        """servers: of the node. rings: by swift_dir and name. only: the one drive to read; "" for all that are in
        service."""
        failed = failed_drives.read(self._memory)
        found: Counter[str] = Counter()
        for server in servers:
            kind = server.role.partition("-")[0]
            for name, ring in rings[server.swift_dir].items():
                if name.partition("-")[0] != kind:
                    continue
                votes = self._votes_of(server.devices, f"{kind}s{name.removeprefix(kind)}")
                for device in ring.devices:
                    if device is None or (device.ip, device.port) != server.address:
                        continue
                    if device.device in failed or only not in ("", device.device):
                        continue
                    ballot = votes.ballot(device.device)
                    if ballot is not None:
                        assigned = self._assigned_to((server.swift_dir, name, device.id), ring)
                        found[device.device] += len(assigned - ballot.under(ring.partition_count))
        return found

    def _votes_of(self, drives: Path, datadir: str) -> Votes:
        if (drives, datadir) not in self._votes:
            self._votes[drives, datadir] = Votes(drives, self._memory, datadir, self._clock)
        return self._votes[drives, datadir]

    def _assigned_to(self, place: tuple[Path, str, int], ring: Ring) -> frozenset[str]:
        known = self._assigned.get(place)
        if known is None or known[0] is not ring:
            # A replica that is moving here is no loss of redundancy: its source is still in the quorum.
            settled = (each for each in partitions_of(ring.rows, place[2]) if place[2] not in ring.moves.get(each, ()))
            known = self._assigned[place] = ring, frozenset(map(str, settled))
        return known[1]


class VotelessHere:
    """Of the node of an agent, asked every few seconds."""

    def __init__(self, directory: ClusterDirectory, clock: Clock) -> None:
        self._directory = directory
        self._clock = clock
        self._node = ""
        self._voteless: Voteless | None = None
        self._rings: dict[Path, ReloadingRing] = {}

    def count(self, node: str) -> int:
        """Of all its drives together. Raises ConfigError, RingFileError, OSError."""
        if self._voteless is None or node != self._node:
            self._node = node
            self._voteless = Voteless(recon_directories(self._directory)[node], self._clock)
        servers = [server for server in glance(self._directory) if server.node == node]
        rings = {swift_dir: self._rings_in(swift_dir) for swift_dir in {server.swift_dir for server in servers}}
        return self._voteless.by_drive(servers, rings).total()

    def unavailable(self, node: str) -> tuple[str, ...]:
        """Names of the node's drives that are in a ring but missing, not mounted, out of service or in the wrong
        place. Raises as count() does."""
        servers = [server for server in glance(self._directory) if server.node == node]
        failed = failed_drives.read(recon_directories(self._directory)[node])
        return tuple(sorted({name for server in servers for name in self._unavailable_to(server, failed)}))

    def _unavailable_to(self, server: ServerFile, failed: Container[str]) -> Iterator[str]:
        devices, guards = Devices(server.devices, server.settings.mount_check), inspecting_guards([server])
        for ring in self._rings_in(server.swift_dir).values():
            for device in ring.devices:
                if device is not None and (device.ip, device.port) == server.address:
                    if device.device in failed:
                        yield device.device
                        continue
                    try:
                        devices.path(device.device)
                    except DeviceUnavailable:
                        yield device.device
                        continue
                    if drive_problem(guards, device.device):
                        yield device.device

    def _rings_in(self, swift_dir: Path) -> Mapping[str, Ring]:
        paths = sorted(swift_dir.glob(f"*{RING_SUFFIX}"))
        return {
            path.name.removesuffix(RING_SUFFIX): self._rings.setdefault(path, ReloadingRing(path)).current
            for path in paths
        }
