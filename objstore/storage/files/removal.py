"""Removal of replicas that no longer belong on this drive. No other code deletes an object's live data.

The replicator calls this for a handoff, after every primary has confirmed exactly the files to be removed. The rules
are:

1. Each hash directory is listed again under the partition's lock. If it does not hold exactly the confirmed names,
   because a PUT, POST or DELETE has arrived since, it is left untouched.
2. The suffix is invalidated before anything is removed, as for every change.
3. A crash may leave some of the files. The next pass confirms them again and then removes them.
4. An object stays if it was written so recently that its container update may not be safe yet
   (outbox/intent_markers.py). If the server is killed, the update is rebuilt from this replica.
5. The partition directory is removed, under its lock, when only hash files and locks remain. A process that waits for
   that lock notices the removal (runtime/disk/fs.py), recreates the directory, and locks the new file.
"""

import os
from collections.abc import Collection, Iterable
from contextlib import AbstractContextManager, suppress

from objstore.runtime.disk.fs import Fs
from objstore.storage.files.hashes import INVALID, LOCK, LOCK_TIMEOUT_S, PICKLE, PartitionHashes
from objstore.storage.files.replica import removal_order
from objstore.storage.outbox.intent_markers import changed_ns
from objstore.storage.replicas import ObjectReplica

REPLICATION_LOCK = ".lock-replication"
_UNFINISHED_PICKLE = f".{PICKLE}."
"""The prefix of a file that Fs.replace_file() leaves in a crash. Its writer holds the partition's lock."""


def remove_confirmed(
    fs: Fs, partition_path: str, suffix: str, confirmed: Iterable[ObjectReplica], unsafe_since_ns: int | None = None
) -> int:
    """Removes the objects of one suffix that are unchanged since they were confirmed, and returns their number.

    Objects that were written at or after unsafe_since_ns stay. Raises LockTimeout or OSError.
    """
    removed = 0
    try:
        with PartitionHashes(fs, partition_path).changing(suffix):
            for replica in confirmed:
                directory = f"{partition_path}/{suffix}/{replica.hash_hex}"
                if (
                    replica.is_understood
                    and _holds_exactly(directory, replica.names)
                    and (unsafe_since_ns is None or changed_ns(directory) < unsafe_since_ns)
                ):
                    for name in removal_order(replica.names):
                        fs.unlink(f"{directory}/{name}")
                    fs.remove_directory(directory)
                    removed += 1
            fs.remove_directory(f"{partition_path}/{suffix}")
    except FileNotFoundError:
        return removed  # Another process has removed the whole partition.
    return removed


def remove_superseded(fs: Fs, partition_path: str, hash_hex: str, names: Collection[str]) -> None:
    """Removes files that a durable packed record has superseded or replaced. Raises LockTimeout or OSError."""
    suffix = hash_hex[-3:]
    directory = f"{partition_path}/{suffix}/{hash_hex}"
    with suppress(FileNotFoundError), PartitionHashes(fs, partition_path).changing(suffix):
        _discard_files(fs, directory, names)
        fs.sync_directory(directory)  # The record may be removed later, and these files must not be back then.
        if fs.remove_directory(directory):
            fs.remove_directory(f"{partition_path}/{suffix}")


def remove_packed(
    fs: Fs, partition_path: str, hash_hex: str, names: Collection[str], records: AbstractContextManager[bool]
) -> None:
    """Removes files whose copies are durable records. It does no harm if a power failure brings them back.

    records: Holds the log's lock, and tells whether the copies are still there. Otherwise the files stay.

    Raises LockTimeout or OSError.
    """
    suffix = hash_hex[-3:]
    directory = f"{partition_path}/{suffix}/{hash_hex}"
    with suppress(FileNotFoundError), PartitionHashes(fs, partition_path).changing(suffix):
        with records as has_copies:
            if not has_copies:
                return
            _discard_files(fs, directory, names)
        if fs.remove_directory(directory):
            fs.remove_directory(f"{partition_path}/{suffix}")


def _discard_files(fs: Fs, directory: str, names: Collection[str]) -> None:
    for name in sorted(names, reverse=True):  # Overflow files begin with a dot, and go after their owners.
        fs.discard(f"{directory}/{name}")


def remove_partition(fs: Fs, partition_path: str) -> bool:
    """Removes a partition directory that holds no object. Returns False if it holds an object or an unknown file.

    Raises LockTimeout or OSError.
    """
    own = (PICKLE, INVALID, REPLICATION_LOCK, LOCK)
    if not all(name in own or name.startswith(_UNFINISHED_PICKLE) for name in _listed(partition_path)):
        return False
    try:
        with fs.lock(f"{partition_path}/{LOCK}", LOCK_TIMEOUT_S):
            others = set(_listed(partition_path)) - set(own)
            if not all(name.startswith(_UNFINISHED_PICKLE) for name in others):
                return False
            # Remove the hashes first, durably. Without them, everything that remains is rehashed. If they outlived
            # hashes.invalid, the hashes of removed objects would be trusted.
            fs.unlink(f"{partition_path}/{PICKLE}")
            fs.sync_directory(partition_path)
            for name in (*others, *own[1:]):
                fs.unlink(f"{partition_path}/{name}")
            return fs.remove_directory(partition_path)
    except FileNotFoundError:
        return False


def _holds_exactly(directory: str, names: tuple[str, ...]) -> bool:
    return tuple(sorted(_listed(directory))) == names


def _listed(directory: str) -> list[str]:
    try:
        return os.listdir(directory)
    except FileNotFoundError, NotADirectoryError:
        return []
