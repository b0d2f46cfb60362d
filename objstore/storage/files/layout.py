"""The paths of object files, below the directories of storage/drive.py. See doc/formats/names.md.

objects[-N]/<partition>/<suffix>/<hash>/   the files of one object (storage/resolve.py selects the live ones)
objects[-N]/<partition>/hashes.pkl …       the suffix hashes that replication compares (hashes.py)
tmp[-N]/promise-<hash>                     the promise to a conditional write (storage/promises.py)
tmp[-N]/promise-<hash>-earlier             the newest unresolved promise that a later promise has replaced
tmp[-N]/abort-<hash>-<timestamp>           forbids to prepare or commit the fragments of a version (fragments.py)
tmp[-N]/staged-<hash>-<token>[.blocks]     a body that waits for its write, and its checksums (staging.py)
"""

from objstore.core.timestamp import Timestamp
from objstore.storage.address import ObjectAddress
from objstore.storage.drive import DriveDirectories
from objstore.storage.temporaries import STAGED_PREFIX

ABORT_PREFIX = "abort-"


class DeviceLayout(DriveDirectories):
    """The paths of object files on the drive that is mounted at `path`."""

    __slots__ = ()

    def partition(self, policy_index: int, partition: str) -> str:
        return f"{self.data(policy_index)}/{partition}"

    def object(self, address: ObjectAddress) -> str:
        """Returns the hash directory of an object."""
        return f"{self.partition(address.policy_index, address.partition)}/{address.suffix}/{address.hash_hex}"

    def promise(self, address: ObjectAddress) -> str:
        return f"{self.temporary(address.policy_index)}/promise-{address.hash_hex}"

    def earlier_promise(self, address: ObjectAddress) -> str:
        return f"{self.promise(address)}-earlier"

    def abort(self, address: ObjectAddress, timestamp: Timestamp) -> str:
        return f"{self.temporary(address.policy_index)}/{ABORT_PREFIX}{address.hash_hex}-{timestamp.internal}"

    def staged(self, address: ObjectAddress, token: str) -> str:
        """A body is staged before its id is chosen, so the name has only the digits that a key's entries share."""
        return f"{self.temporary(address.policy_index)}/{STAGED_PREFIX}{address.hash_hex[:16]}-{token}"
