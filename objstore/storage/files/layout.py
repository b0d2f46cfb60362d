"""The directory layout of a drive. This module only maps names to paths. See doc/formats/names.md.

    <device>/objects[-N]/<partition>/<suffix>/<hash>/   the files of one object (resolve.py selects the live ones)
    <device>/objects[-N]/<partition>/hashes.pkl …       the suffix hashes that replication compares (hashes.py)
    <device>/async_pending[-N]/<suffix>/<hash>-<ts>     container updates still to be sent (outbox/pending.py)
    <device>/tmp[-N]/                                   temporary files, and promises (promises.py)
    <device>/quarantined/objects[-N]/<hash>[-<uuid>]    corrupt objects (quarantine.py)
    <device>/untold/<marker>                            intent markers (outbox/intent_markers.py)

Paths are str, because they are passed directly to system calls thousands of times per second.
"""

from __future__ import annotations

from typing import NamedTuple

from objstore.core.hashing import SUFFIX_LENGTH
from objstore.core.policy import policy_directory


class ObjectAddress(NamedTuple):
    """The address of one object on one drive. It does not imply that the drive is usable or that the object exists.

    device: The name of the drive.
    partition: The partition number, as the text in the request.
    hash_hex: The hash of the object's name.
    """

    device: str
    partition: str
    policy_index: int
    name: str
    hash_hex: str

    @property
    def suffix(self) -> str:
        return self.hash_hex[-SUFFIX_LENGTH:]


class DeviceLayout(NamedTuple):
    """The directories of the drive that is mounted at `path`."""

    path: str

    def data(self, policy_index: int) -> str:
        return f"{self.path}/{policy_directory('objects', policy_index)}"

    def partition(self, policy_index: int, partition: str) -> str:
        return f"{self.data(policy_index)}/{partition}"

    def object(self, address: ObjectAddress) -> str:
        """Returns the hash directory of an object."""
        return f"{self.partition(address.policy_index, address.partition)}/{address.suffix}/{address.hash_hex}"

    def temporary(self, policy_index: int) -> str:
        return f"{self.path}/{policy_directory('tmp', policy_index)}"

    def promise(self, address: ObjectAddress) -> str:
        return f"{self.temporary(address.policy_index)}/promise-{address.hash_hex}"

    def earlier_promise(self, address: ObjectAddress) -> str:
        return f"{self.promise(address)}-earlier"

    def pending(self, policy_index: int) -> str:
        return f"{self.path}/{policy_directory('async_pending', policy_index)}"

    def quarantine(self, policy_index: int) -> str:
        return f"{self.path}/quarantined/{policy_directory('objects', policy_index)}"

    def unreported(self) -> str:
        return f"{self.path}/untold"
