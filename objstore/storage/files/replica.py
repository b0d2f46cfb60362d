"""One replica of a partition as replication sees it: hash directories and the names in them.

The functions here take paths and may block, so they must run in a native thread of the drive. See
doc/formats/objects.md and doc/formats/replication.md.
"""

import os
from collections.abc import Collection, Iterable

from objstore.runtime.disk.fs import Fs
from objstore.storage.address import is_hash, is_suffix
from objstore.storage.replicas import ObjectReplica, replica_of
from objstore.storage.resolve import overflow_owner, resolve


def inventory(partition_path: str, suffix: str) -> list[ObjectReplica]:
    """Returns every object of one suffix directory, sorted by hash, without opening a file. Raises OSError."""
    found = []
    for hash_hex in sorted(_listed(f"{partition_path}/{suffix}")):
        if is_hash(hash_hex) and hash_hex.endswith(suffix):
            names = _listed(f"{partition_path}/{suffix}/{hash_hex}")
            if (replica := replica_of(hash_hex, tuple(sorted(names)))) is not None:
                found.append(replica)
    return found


def suffixes(partition_path: str) -> list[str]:
    """Returns the sorted suffix directories of a partition."""
    return sorted(name for name in _listed(partition_path) if is_suffix(name))


def sync_files(fs: Fs, directory: str) -> None:
    """Syncs a hash directory and its files. Their writer may not have done so; rsync does not."""
    for name in _listed(directory):
        try:
            fd = fs.open_read(f"{directory}/{name}")
        except FileNotFoundError:
            continue
        try:
            fs.sync(fd)
        finally:
            os.close(fd)
    fs.sync_directory(directory)


def sync_parents(fs: Fs, partition_path: str, hashes: Iterable[str]) -> None:
    """Syncs the parent directories of confirmed objects, up to the top of the drive."""
    for suffix in sorted({hash_hex[-3:] for hash_hex in hashes}):
        fs.sync_directory(f"{partition_path}/{suffix}")
    fs.sync_directory(partition_path)
    fs.sync_directory(os.path.dirname(partition_path))
    fs.sync_directory(os.path.dirname(os.path.dirname(partition_path)))


def removal_order(names: Collection[str]) -> list[str]:
    """Returns the names of a directory in a safe order of removal.

    The data goes before the .meta files, so that a reader finds no object instead of an object without its POST.
    Overflow files go after their owners.
    """
    live = resolve(names)
    data = [file.name for file in live.fragments or filter(None, [live.data])]
    others = [name for name in live.names if name not in data]
    owned = [name for name in names if overflow_owner(name) in live.names]
    # Obsolete files go first. They are harmless only while the files that supersede them exist.
    return [*live.obsolete, *data, *others, *owned]


def _listed(directory: str) -> list[str]:
    try:
        return os.listdir(directory)
    except FileNotFoundError, NotADirectoryError:
        return []
