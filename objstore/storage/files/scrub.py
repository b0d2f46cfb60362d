"""The scrub of a partition, which finds out-of-band changes and tombstones that have reached the reclaim age.

Every writer invalidates an object's suffix first, and the hash that is computed afterwards is stored last (hashes.py).
A directory that is newer than hashes.pkl, but whose suffix is not invalidated, was therefore changed out of band: by a
file system check, a repair tool or an operator. Its suffix must be rehashed, so that the other replicas restore what is
missing.

A write to another suffix makes hashes.pkl newer than such a directory. The scrub therefore also compares stored hashes
with the names that are present: all of them in a full scrub, and those of recently changed suffixes in a quick one.

The scrub opens no object file. A full scrub checks the directory of every object. A quick scrub is much cheaper and
checks only the suffix directories. It detects a missing object directory, but not a file that is missing from one.
"""

import os

from objstore.runtime.disk.fs import Fs
from objstore.storage.address import is_hash, is_suffix
from objstore.storage.files.hashes import EMPTY_HASH, PICKLE, PartitionHashes
from objstore.storage.reclaim import CleaningRules
from objstore.storage.replicas import ScrubResult
from objstore.storage.resolve import TOMBSTONE, resolve, suffix_hash


def scrub_partition(
    fs: Fs, partition_path: str, rules: CleaningRules, *, is_quick: bool = False, since_ns: int | None = None
) -> ScrubResult:
    """Scrubs a partition, which need not exist. Raises OSError.

    since_ns: The wall-clock time of the previous scrub. A quick one verifies the suffixes that have changed since.
    """
    hashes = PartitionHashes(fs, partition_path)
    try:
        hashed_ns = os.stat(f"{partition_path}/{PICKLE}").st_ctime_ns
        listed = hashes.changed()
        suffixes = [name for name in os.listdir(partition_path) if is_suffix(name) and name not in listed]
    except FileNotFoundError, NotADirectoryError:
        return ScrubResult()  # Nothing has been hashed, so no hash can be stale.
    found, checked = [], len(suffixes)
    doubtful: dict[str, list[str]] = {}
    for suffix in suffixes:
        path = f"{partition_path}/{suffix}"
        if not is_quick:
            directories = _listed(path)
            checked += len(directories)
            if not directories or any(_needs_rehash(f"{path}/{name}", hashed_ns, rules) for name in directories):
                found.append(suffix)
            else:
                doubtful[suffix] = directories
        elif (changed_ns := _changed_ns(path)) >= hashed_ns:
            found.append(suffix)
        elif since_ns is not None and changed_ns >= since_ns:
            doubtful[suffix] = _listed(path)
    stored = hashes.stored() if doubtful else {}
    for suffix, directories in doubtful.items():
        if (digest := stored.get(suffix)) is not None and digest != _hash_of(f"{partition_path}/{suffix}", directories):
            found.append(suffix)
    # A write during the scrub is not an out-of-band change.
    written = hashes.changed() if found else ()
    return ScrubResult(tuple(suffix for suffix in found if suffix not in written), checked)


def _hash_of(suffix_path: str, directories: list[str]) -> str:
    """Works like hashes.hash_suffix(), but changes nothing."""
    live_sets = (resolve(_listed(f"{suffix_path}/{name}")) for name in sorted(filter(is_hash, directories)))
    return suffix_hash(live_sets) or EMPTY_HASH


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
    except FileNotFoundError, NotADirectoryError:
        return []
