"""The partitions that still have to move between drives, and an estimate of the remaining time.

A partition leaves a drive to which the rings do not assign it as soon as its replicas are confirmed on the assigned
drives. All partitions leave a drained drive, in steps.
"""

from collections.abc import Callable, Iterable, Mapping
from pathlib import Path

from objstore.cluster.local.drive_contents import partitions_in
from objstore.cluster.local.servers import ServerFile
from objstore.cluster.rebalance.usage import ring_directory
from objstore.ring.local import devices_of_server
from objstore.ring.model import Device, Ring

Drive = tuple[str, str]
"""The node name and the drive name."""


def left_to_move(servers: Iterable[ServerFile], rings: Mapping[str, Ring]) -> dict[Drive, int]:
    """Returns the number of partitions that must leave each local drive.

    The call blocks for as long as the drives do. An unreadable drive counts as having none.
    """
    found: dict[Drive, int] = {}
    for server in servers:
        for name, ring in rings.items():
            if name.partition("-")[0] != server.role.removesuffix("-server"):
                continue
            for device in devices_of_server(ring, server.address):
                left = _misplaced(server.devices / device.device / ring_directory(name), ring, device)
                drive = server.node, device.device
                found[drive] = found.get(drive, 0) + left
    return found


def _misplaced(directory: Path, ring: Ring, device: Device) -> int:
    """Counts the partitions in a directory that the ring assigns elsewhere. On a drained drive, all of them count."""
    try:
        held = [int(name) for name in partitions_in(directory)]
    except OSError:
        return 0
    if not device.weight:
        return len(held)
    # With a fractional replica count, the last row of the ring is shorter.
    return sum(not any(part < len(row) and row[part] == device.id for row in ring.rows) for part in held)


class MoveRateEstimator:
    """An estimator of the rate at which partitions move, based on successive observations.

    It keeps its state in memory.
    """

    def __init__(self, now: Callable[[], float]) -> None:
        """Takes a monotonic clock that returns seconds."""
        self._now = now
        self._began: tuple[float, int] | None = None
        self._last = 0

    def left_s(self, moving: Mapping[Drive, int]) -> int | None:
        """Returns the seconds until all partitions have moved, at the rate since the first observation, or None if
        unknown."""
        total, now = sum(moving.values()), self._now()
        if self._began is None or total > self._last:
            self._began = now, total
        self._last = total
        began, first = self._began
        moved = first - total
        return round(total * (now - began) / moved) if moved else (0 if not total else None)
