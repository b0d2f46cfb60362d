"""The scrub of a partition, which finds out-of-band changes and tombstones that have reached the reclaim age.

Every writer invalidates an object's suffix first, and the hash that is computed afterwards is stored last (hashes.py).
A directory that is newer than hashes.pkl, but whose suffix is not invalidated, was therefore changed out of band: by a
file system check, a repair tool or an operator. Its suffix must be rehashed, so that the other replicas restore what is
missing.

The scrub opens no object file. A full scrub checks the directory of every object. A quick scrub is much cheaper and
checks only the suffix directories. It detects a missing object directory, but not a file that is missing from one.
"""

from __future__ import annotations

import os

from objstore.runtime.disk.fs import Fs
from objstore.storage.address import is_suffix
from objstore.storage.files.hashes import PICKLE, PartitionHashes
from objstore.storage.reclaim import CleaningRules
from objstore.storage.replicas import ScrubResult
from objstore.storage.resolve import TOMBSTONE, resolve


def scrub_partition(fs: Fs, partition_path: str, rules: CleaningRules, *, is_quick: bool = False) -> ScrubResult:
    """Scrubs a partition, which need not exist. Raises OSError."""
    try:
        hashed_ns = os.stat(f"{partition_path}/{PICKLE}").st_ctime_ns
        listed = PartitionHashes(fs, partition_path).changed()
        suffixes = [name for name in os.listdir(partition_path) if is_suffix(name) and name not in listed]
    except (FileNotFoundError, NotADirectoryError):
        return ScrubResult()  # Nothing has been hashed, so no hash can be stale.
    if is_quick:
        found = [suffix for suffix in suffixes if _changed_ns(f"{partition_path}/{suffix}") >= hashed_ns]
        return ScrubResult(tuple(found), len(suffixes))
    found, checked = [], 0
    for suffix in suffixes:
        directories = _listed(f"{partition_path}/{suffix}")
        checked += 1 + len(directories)
        if not directories or any(
            _needs_rehash(f"{partition_path}/{suffix}/{name}", hashed_ns, rules) for name in directories
        ):
            found.append(suffix)
    return ScrubResult(tuple(found), checked)


def _needs_rehash(directory: str, hashed_ns: int, rules: CleaningRules) -> bool:
    changed_ns = _changed_ns(directory)
    if changed_ns >= hashed_ns:  # File times are coarse, so a change in the same tick may be the later one.
        return True
    if rules.now.seconds - changed_ns / 1e9 <= rules.reclaim_age_s:
        return False  # Its tombstones are treated as no older than the directory's last change.
    tombstones = (resolve((name,)).tombstone for name in _listed(directory) if name.endswith(TOMBSTONE))
    return any(file is not None and rules.is_reclaimable(file) for file in tombstones)


def _changed_ns(path: str) -> int:
    """Returns the ctime of a path in nanoseconds, or 0 if it no longer exists."""
    try:
        return os.stat(path).st_ctime_ns
    except FileNotFoundError:
        return 0


def _listed(directory: str) -> list[str]:
    try:
        return os.listdir(directory)
    except (FileNotFoundError, NotADirectoryError):
        return []
