"""The partitions and size of one ring's data on a drive, whether that data is databases or objects.

`top` is the ring's directory on the drive: accounts, containers or objects[-N].
"""

from pathlib import Path

from objstore.runtime.disk import partition_tree
from objstore.storage import inspection


def partitions_in(top: Path) -> list[str]:
    """Returns the partitions, in any order. Raises OSError, also if the directory is missing."""
    return inspection.partitions(top) if _holds_objects(top) else partition_tree.partition_names(top)


def partition_count(top: Path, *, may_estimate: bool = False) -> int:
    """Counts partitions_in(). An estimate must not decide whether a drive may be removed."""
    return (
        inspection.estimated_partition_count(top) if may_estimate and _holds_objects(top) else len(partitions_in(top))
    )


def bytes_in(top: Path, sampled: int, entries_max: int) -> int | None:
    """Estimates the size from `sampled` partitions and at most entries_max files. Returns None on an error."""
    estimate = inspection.estimated_bytes if _holds_objects(top) else partition_tree.estimated_bytes
    return estimate(top, sampled, entries_max)


def _holds_objects(top: Path) -> bool:
    return top.name.partition("-")[0] == "objects"
