"""The paths of a node's partitions, and their replication locks.

See doc/formats/names.md and doc/formats/objects.md.
"""

import os
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import is_partition
from objstore.storage.files.hashes import partition_change_token
from objstore.storage.files.layout import DeviceLayout
from objstore.storage.files.removal import REPLICATION_LOCK


@dataclass(frozen=True, slots=True)
class PartitionDirectories:
    """The partition directories on a node's drives."""

    devices: Devices
    fs: Fs

    def root(self, device: str, policy_index: int) -> str:
        """Returns the directory of a policy's partitions, which need not exist. Raises DeviceUnavailable."""
        return DeviceLayout(self.devices.path(device)).data(policy_index)

    def path(self, device: str, policy_index: int, partition: str) -> str:
        """Returns the directory of a partition, which need not exist. Raises DeviceUnavailable."""
        return DeviceLayout(self.devices.path(device)).partition(policy_index, partition)

    def on_device(self, device: str, policy_index: int) -> list[str]:
        """Returns the partitions that have a directory on a drive, in any order. Raises DeviceUnavailable."""
        return list(filter(is_partition, self.numbered(device, policy_index)))

    def numbered(self, device: str, policy_index: int) -> list[str]:
        """Like on_device(), but includes numbers that no ring has, such as "007"."""
        try:
            with os.scandir(self.root(device, policy_index)) as entries:
                return [
                    entry.name for entry in entries if entry.name.isascii() and entry.name.isdigit() and entry.is_dir()
                ]
        except FileNotFoundError, NotADirectoryError:
            return []

    def stamps(self, device: str, policy_index: int, partitions: Iterable[int], now_s: float) -> list[bytes]:
        """Returns the change token of each partition, whether or not it exists. Raises DeviceUnavailable.

        now_s is the wall-clock time.
        """
        data = self.root(device, policy_index)
        return [partition_change_token(f"{data}/{partition}", now_s) for partition in partitions]

    @contextmanager
    def replicating(self, device: str, policy_index: int, partition: str, timeout_s: float) -> Iterator[str]:
        """Holds a partition's replication lock, and yields the partition's path.

        The lock has one owner at a time on this node. The replicator holds it while it asks the primaries to confirm a
        handoff, so a replica can never confirm itself. Raises DeviceUnavailable or LockTimeout.
        """
        path = self.path(device, policy_index, partition)
        self.fs.make_directories(path)
        with self.fs.lock(f"{path}/{REPLICATION_LOCK}", timeout_s):
            yield path
