"""The paths of a node's partitions.

See doc/formats/names.md and doc/formats/objects.md.
"""

import os
from collections.abc import Iterable
from dataclasses import dataclass

from objstore.runtime.disk.devices import Devices
from objstore.storage.files.hashes import partition_change_token
from objstore.storage.files.layout import DeviceLayout


@dataclass(frozen=True, slots=True)
class PartitionDirectories:
    """The partition directories on a node's drives."""

    devices: Devices

    def root(self, device: str, policy_index: int) -> str:
        """Returns the directory of a policy's partitions, which need not exist. Raises DeviceUnavailable."""
        return DeviceLayout(self.devices.path(device)).data(policy_index)

    def path(self, device: str, policy_index: int, partition: str) -> str:
        """Returns the directory of a partition, which need not exist. Raises DeviceUnavailable."""
        return DeviceLayout(self.devices.path(device)).partition(policy_index, partition)

    def numbered(self, device: str, policy_index: int) -> list[str]:
        """Returns the numbered directories in any order, also those that no ring has, such as "007"."""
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
