"""Estimates of the data size and free space on this machine's drives, for planning a change.

Names are spread evenly over partitions, so a few partitions of a drive are representative. The sizes of their files are
added up, and the other partitions are only counted. The functions only read, and skip a drive that cannot be read.
"""

import os
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from itertools import chain
from pathlib import Path

from objstore.cluster.directory import STORAGE_KINDS
from objstore.cluster.local.drive_contents import bytes_in
from objstore.cluster.local.servers import ServerFile
from objstore.cluster.rebalance.plan import DriveUsage, Place
from objstore.ring.model import Ring
from objstore.runtime.concurrency.timed_calls import call_on_drives

PARTITIONS_SAMPLED = 8
"""Number of partitions sampled for each drive and ring."""
DRIVE_S = 10.0
"""How long a plan waits for the sizes of a drive."""
ENTRIES_MAX = 20_000
"""Maximum number of files and directories visited for each drive and ring. That takes about a second if the inodes are
not cached."""


def measure_usage(
    servers: Sequence[ServerFile], rings: Mapping[str, Ring], new_drives: Mapping[Path, Path] | None = None
) -> DriveUsage:
    """Measures the local drives. A drive that does not respond within DRIVE_S is left out.

    servers: The storage servers of this machine.
    rings: The rings by name: account, container, object, object-1 and so on.
    new_drives: The directories of drives that are to be added, by the paths at which the servers will reach them.
    """
    used, assigned = Counter[str](), Counter[str]()
    paths: dict[Place, Path] = {}
    held: dict[Path, list[tuple[str, int]]] = {}
    for server in servers:
        kind = server.role.removesuffix("-server")
        for name, ring in rings.items():
            if name.partition("-")[0] != kind:
                continue
            for device, count in _held_here(ring, server):
                path = server.devices / device
                paths[(*server.address, device)] = path
                held.setdefault(path, []).append((name, count))
        for path, directory in (new_drives or {}).items():
            if path.parent == server.devices:
                paths[(*server.address, path.name)] = directory
    found = call_on_drives({str(path): partial(_sizes, path, held.get(path, [])) for path in paths.values()}, DRIVE_S)
    for name, size, count in chain.from_iterable(found.values()):
        used[name] += size
        assigned[name] += count
    paths = {place: path for place, path in paths.items() if str(path) in found}
    sizes = {name: used[name] // assigned[name] for name in assigned if assigned[name]}
    return DriveUsage(sizes, _free_bytes(paths))


def ring_directory(ring: str) -> str:
    """Returns the name of the directory that holds a ring's partitions: account → accounts, object-1 → objects-1."""
    kind, dash, index = ring.partition("-")
    assert kind in STORAGE_KINDS
    return f"{kind}s{dash}{index}"


def _sizes(drive: Path, held: Sequence[tuple[str, int]]) -> list[tuple[str, int, int]]:
    """Returns (ring, bytes, partition replicas) for each (ring, partition replicas) in `held` whose directory can be
    read."""
    sizes = [
        (name, bytes_in(drive / ring_directory(name), PARTITIONS_SAMPLED, ENTRIES_MAX), count) for name, count in held
    ]
    return [(name, size, count) for name, size, count in sizes if size is not None]


def _held_here(ring: Ring, server: ServerFile) -> Iterator[tuple[str, int]]:
    """Yields (device, number of partition replicas) for each of a server's devices."""
    counts: Counter[int] = Counter()
    for row in ring.rows:
        counts.update(row)
    for device in ring.devices:
        if device is not None and (device.ip, device.port) == server.address and counts[device.id]:
            yield device.device, counts[device.id]


def _free_bytes(paths: Mapping[Place, Path]) -> dict[Place, int]:
    """Returns the free bytes of each drive. Drives on the same file system divide its free space among them."""
    free: dict[Path, tuple[int, int]] = {}
    for path in set(paths.values()):
        try:
            status = os.statvfs(path)
            free[path] = os.stat(path).st_dev, status.f_bavail * status.f_frsize
        except OSError:
            continue
    sharing = Counter(device for device, _ in free.values())
    return {place: free[path][1] // sharing[free[path][0]] for place, path in paths.items() if path in free}
