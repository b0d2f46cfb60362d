"""Looking for what no list of changes tells of: objects that vanished from a partition, and tombstones that are old.

Whoever changes an object lists its suffix first, and the digest that is made afterwards is stored last (hashes.py). So
a directory that was changed later than hashes.pkl, without its suffix being listed, was changed behind the servers'
backs: by a file system check, a repair, a person. Its suffix is to be hashed again; what is missing is then brought by
others.

No file is opened. A close look sees every object's directory; a quick one, much cheaper, only those of suffixes: it
finds an object whose directory has gone, not one that has lost a file from it.
"""

from __future__ import annotations

import os
from typing import NamedTuple

from objstore.runtime.fs import Fs
from objstore.storage.cleanup import CleaningRules
from objstore.storage.hashes import PICKLE, PartitionHashes, is_suffix
from objstore.storage.resolve import TOMBSTONE, resolve


class Overlooked(NamedTuple):
    """suffixes: to be hashed again. looks: directories that were looked at: what it cost."""

    suffixes: tuple[str, ...] = ()
    looks: int = 0


def overlooked(fs: Fs, partition_path: str, rules: CleaningRules, *, is_quick: bool = False) -> Overlooked:
    """Of a partition that may not be there. Raises OSError."""
    try:
        hashed_ns = os.stat(f"{partition_path}/{PICKLE}").st_ctime_ns
        listed = PartitionHashes(fs, partition_path).changed()
        suffixes = [name for name in os.listdir(partition_path) if is_suffix(name) and name not in listed]
    except (FileNotFoundError, NotADirectoryError):
        return Overlooked()  # Nothing was hashed, so no digest can be wrong.
    if is_quick:
        found = [suffix for suffix in suffixes if _changed_ns(f"{partition_path}/{suffix}") >= hashed_ns]
        return Overlooked(tuple(found), len(suffixes))
    found, looks = [], 0
    for suffix in suffixes:
        directories = _listed(f"{partition_path}/{suffix}")
        looks += 1 + len(directories)
        if not directories or any(
            _is_overlooked(f"{partition_path}/{suffix}/{name}", hashed_ns, rules) for name in directories
        ):
            found.append(suffix)
    return Overlooked(tuple(found), looks)


def _is_overlooked(directory: str, hashed_ns: int, rules: CleaningRules) -> bool:
    changed_ns = _changed_ns(directory)
    if changed_ns >= hashed_ns:  # Clocks of file systems tick: what changed in the same tick may have changed later.
        return True
    if rules.now.seconds - changed_ns / 1e9 <= rules.reclaim_age_s:
        return False  # A tombstone in it is not older than its directory's last change.
    tombstones = (resolve((name,)).tombstone for name in _listed(directory) if name.endswith(TOMBSTONE))
    return any(file is not None and rules.is_reclaimable(file) for file in tombstones)


def _changed_ns(path: str) -> int:
    """0: it is not there any more."""
    try:
        return os.stat(path).st_ctime_ns
    except FileNotFoundError:
        return 0


def _listed(directory: str) -> list[str]:
    try:
        return os.listdir(directory)
    except (FileNotFoundError, NotADirectoryError):
        return []
