"""The default weight of a drive, which is 1 for each gigabyte of its file system.

Clusters that were created before drives were weighted by size keep a weight of 100 for every drive. The members file
records which rule a cluster uses (cluster/state/members.py). A weight that the operator gives overrides both.
"""

import os
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

from objstore.cluster.setup.new_rings import WEIGHT

GIGABYTE = 10**9
WEIGHT_MAX = 1_000_000
"""Maximum weight of one drive, which corresponds to a petabyte."""


def weights_of(paths: Sequence[Path], weight: int | None, *, is_by_size: bool = True) -> dict[str, float]:
    """Returns the weights of a new node's drives, by name. Raises OSError.

    weight: The weight that the operator gave for each drive, if any.
    is_by_size: Whether the cluster weights drives by size.
    """
    if weight is None and is_by_size:
        return {name: float(found) for name, found in by_size(paths).items()}
    return {path.name: float(weight or WEIGHT) for path in paths}


def by_size(paths: Sequence[Path]) -> dict[str, int]:
    """Returns weights by drive name. Drives on the same file system divide its size among them. Raises OSError."""
    return {path.name: weight for path, weight in zip(paths, in_order(paths), strict=True)}


def in_order(paths: Sequence[Path]) -> list[int]:
    """Returns the same weights as by_size(), in the order of the paths."""
    sharing = Counter(os.stat(path).st_dev for path in paths)
    return [_weight(_size(path) // sharing[os.stat(path).st_dev]) for path in paths]


def dedicated_drive_weight(path: Path) -> int | None:
    """Returns the weight of a drive that has its own file system.

    Returns None if the drive shares the file system of its parent directory or cannot be inspected.
    """
    try:
        return None if os.stat(path).st_dev == os.stat(path.parent).st_dev else _weight(_size(path))
    except OSError:
        return None


def _size(path: Path) -> int:
    status = os.statvfs(path)
    return status.f_blocks * status.f_frsize


def _weight(size_bytes: int) -> int:
    return min(WEIGHT_MAX, max(1, round(size_bytes / GIGABYTE)))
