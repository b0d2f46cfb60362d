"""The number of cores that this process may use, for the settings whose default depends on it.

The affinity mask names the cores, and includes the effect of a cpuset. A CPU quota, such as `docker run --cpus`, a
Kubernetes limit or systemd's CPUQuota, is set on the process's cgroup or on one above it. See cgroups(7).
"""

import math
import os
import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

_OWN_PROC = Path("/proc/self")


def usable_cores(proc: Path = _OWN_PROC) -> int:
    """Returns the allowed cores, or the lowest quota if that is less. A quota is rounded up to whole cores."""
    return min([len(os.sched_getaffinity(0)), *filter(None, map(_quota_cores, _cgroup_folders(proc)))])


def _cgroup_folders(proc: Path) -> Iterator[Path]:
    """Yields the folder of the process's cgroup and those of its visible ancestors, in both versions of cgroups."""
    with suppress(OSError, ValueError):  # Without /proc, no quota is known.
        groups: dict[str, Path] = {}
        for line in _lines(proc / "cgroup"):
            _, controllers, path = line.split(":", 2)
            groups |= dict.fromkeys(controllers.split(","), Path(path))
        for line in _lines(proc / "mountinfo"):
            _, _, _, root, mount_point, *_, kind, _, options = map(_unescaped, line.split(" "))
            has_cpu = kind == "cgroup" and "cpu" in options.split(",")
            group = groups.get("") if kind == "cgroup2" else groups.get("cpu") if has_cpu else None
            # A container may have mounted only a part of the hierarchy, which begins at `root`.
            if group is not None and group.is_relative_to(root) and ".." not in group.parts:
                below = group.relative_to(root)
                yield from (mount_point / each for each in (below, *below.parents))


def _quota_cores(folder: Path) -> int:
    """Returns the quota of one cgroup, or 0 if it has none."""
    for names in (("cpu.max",), ("cpu.cfs_quota_us", "cpu.cfs_period_us")):
        with suppress(OSError, ValueError):  # Version 2 writes "max" for no quota, and version 1 writes -1.
            quota_us, period_us = (int(word) for name in names for word in (folder / name).read_bytes().split())
            if quota_us > 0 and period_us > 0:
                return math.ceil(quota_us / period_us)
    return 0


def _lines(path: Path) -> list[str]:
    return os.fsdecode(path.read_bytes()).split("\n")[:-1]


def _unescaped(field: str) -> str:
    """The kernel writes white space and backslashes in octal."""
    return re.sub(r"\\([0-7]{3})", lambda found: chr(int(found[1], 8)), field)
