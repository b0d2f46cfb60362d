"""Inspection of a directory that has one subdirectory for each partition, as databases and object files do."""

import os
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path

from objstore.runtime.disk import presence

_BLOCK_BYTES = 512
_SUFFIXES = tuple(f"{number:03x}" for number in range(4096))
_SUFFIXES_PROBED_MAX = 16
"""Up to this many suffixes are opened by name, which is cheaper than listing a full partition."""
_PARTITIONS_SAMPLED = 2048


def partition_names(top: Path) -> list[str]:
    """Returns the partitions under a directory, in any order. Raises OSError, also if the directory is missing."""
    return [name for name in os.listdir(top) if name.isdecimal()]


def estimated_bytes(top: Path, sampled: int, entries_max: int) -> int | None:
    """Estimates the size of all partitions under a directory from a sample. Returns None if it cannot be read.

    sampled: The number of partitions to measure.
    entries_max: The maximum number of files and directories to visit.
    """
    try:
        names = sorted(partition_names(top), key=int)
        if not names:
            return 0
        step = max(1, len(names) // sampled)
        budget = [entries_max]
        sizes = [_tree_bytes(str(top / name), budget) for name in names[::step]]
    except FileNotFoundError:
        return 0 if presence.is_usable_dir(top.parent) else None
    except OSError:
        return None
    whole = [size for size in sizes if size is not None]
    return sum(whole) * len(names) // len(whole) if whole else None


def bytes_of_partitions(top: Path, partitions: Collection[str], entries_max: int) -> int:
    """Returns the size of some partitions, which need not exist. Raises OSError.

    If they have more than entries_max files and directories, the size is extrapolated from a share of their suffixes.
    That share covers the partitions evenly, so it is representative even if only some of them have been filled.
    """
    sampled = sorted(partitions, key=int)[:: 1 + len(partitions) // _PARTITIONS_SAMPLED]
    stride = 1
    while sampled:
        suffixes, budget, total = frozenset(_SUFFIXES[::stride]), [entries_max], 0
        visited = 0
        while visited < len(sampled) and budget[0] >= 0:
            total += _suffix_bytes(f"{top}/{sampled[visited]}", suffixes, budget)
            visited += 1
        if budget[0] >= 0 or len(suffixes) == 1:
            return total * stride * len(partitions) // visited
        stride = min(len(_SUFFIXES), stride << (len(sampled) // visited).bit_length())
    return 0


def _suffix_bytes(partition: str, suffixes: frozenset[str], budget: list[int]) -> int:
    total = 0
    with suppress(FileNotFoundError, NotADirectoryError):
        for name in suffixes if len(suffixes) <= _SUFFIXES_PROBED_MAX else suffixes.intersection(os.listdir(partition)):
            with suppress(FileNotFoundError, NotADirectoryError):
                total += _tree_bytes(f"{partition}/{name}", budget) or 0
    return total


def _tree_bytes(directory: str, budget: list[int]) -> int | None:
    """Returns the size of a directory tree, or None if the budget of entries runs out."""
    total = 0
    with os.scandir(directory) as entries:
        for entry in entries:
            budget[0] -= 1
            if budget[0] < 0:
                return None
            try:
                if entry.is_dir(follow_symlinks=False):
                    below = _tree_bytes(entry.path, budget)
                    if below is None:
                        return None
                    total += below
                else:
                    total += entry.stat(follow_symlinks=False).st_blocks * _BLOCK_BYTES
            except FileNotFoundError:
                continue  # The entry was replaced or deleted in the meantime.
    return total
