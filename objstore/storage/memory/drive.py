"""The contents of drives in memory, which all engines of a process share.

The contents belong to a drive's directory. As on a real drive, they are gone if another directory takes its place, and
they return with it.
"""

import os
import threading
from dataclasses import dataclass, field

from objstore.core.change_tokens import TOKEN_BYTES
from objstore.core.timestamp import Timestamp
from objstore.storage.address import ObjectAddress
from objstore.storage.memory.records import MemoryObject
from objstore.storage.promises import Promise

PartitionKey = tuple[int, str]
"""A policy index and a partition."""
_NO_PARTITION = b"\xff" * TOKEN_BYTES


@dataclass(slots=True)
class PartitionContents:
    """The objects of one partition by hash, and its change token."""

    objects: dict[str, MemoryObject] = field(default_factory=dict)
    token: bytes = _NO_PARTITION

    def touch(self) -> None:
        self.token = os.urandom(TOKEN_BYTES)


@dataclass(slots=True)
class MemoryDrive:
    """One drive. The caller holds `lock` for every access, and does not wait for anything meanwhile.

    promises, earlier_promises: The two promises of each object (storage/promises.py), by policy index and hash.
    aborted: The policy index, hash and timestamp of each aborted version.
    """

    path: str
    partitions: dict[PartitionKey, PartitionContents] = field(default_factory=dict)
    quarantined: list[MemoryObject] = field(default_factory=list)
    promises: dict[tuple[int, str], Promise] = field(default_factory=dict)
    earlier_promises: dict[tuple[int, str], Promise] = field(default_factory=dict)
    aborted: set[tuple[int, str, Timestamp]] = field(default_factory=set)
    lock: threading.RLock = field(default_factory=threading.RLock)

    def contents(self, policy_index: int, partition: str) -> PartitionContents:
        """Returns a partition. One that does not exist is returned empty, and is not created."""
        return self.partitions.get((policy_index, partition)) or PartitionContents()

    def find(self, address: ObjectAddress) -> MemoryObject:
        """Returns an object. One that does not exist is returned empty, and is not created."""
        return self.contents(address.policy_index, address.partition).objects.get(address.hash_hex) or MemoryObject()

    def remove(self, address: ObjectAddress) -> MemoryObject:
        """Removes an existing object and returns it."""
        contents = self.partitions[address.policy_index, address.partition]
        contents.touch()
        return contents.objects.pop(address.hash_hex)

    def remove_files(self, address: ObjectAddress, names: list[str]) -> MemoryObject:
        """Removes some existing records of an object, and returns them."""
        found = self.find(address)
        removed = MemoryObject(found.name, {name: found.files.pop(name) for name in names})
        if names:
            self.contents(address.policy_index, address.partition).touch()
            if not found.files:
                self.remove(address)
        return removed


def memory_drive(path: str, inode: int | None = None) -> MemoryDrive:
    """Returns the contents of the drive whose directory is at `path`. Raises OSError.

    inode: Selects a directory that will be moved to the path, instead of the one that is there.
    """
    key = path, os.stat(path).st_ino if inode is None else inode
    return _DRIVES.get(key) or _DRIVES.setdefault(key, MemoryDrive(path))


_DRIVES: dict[tuple[str, int], MemoryDrive] = {}
