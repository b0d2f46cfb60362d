"""The parts of a drive that are the same for every engine. See doc/formats/names.md.

    <device>/objects[-N]/                               the objects of a policy, in the format of its engine
    <device>/objects[-N]/packed/                        those of them that are packed (packed/)
    <device>/async_pending[-N]/<suffix>/<hash>-<ts>     container updates still to be sent (outbox/pending.py)
    <device>/tmp[-N]/                                   temporary files (temporaries.py)
    <device>/quarantined/objects[-N]/<hash>[-<uuid>]    corrupt objects (quarantine.py)
    <device>/damaged/objects[-N]/                       the writes that the drive has lost (losses.py)
    <device>/untold/<marker>                            intent markers (outbox/intent_markers.py)
    <device>/.lock[-N]                                  the slots for incoming replication

Paths are str, because they are passed directly to system calls thousands of times per second.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import NamedTuple

from objstore.core.errors import LockTimeout
from objstore.core.policy import policy_directory
from objstore.runtime.disk.damage_markers import DamageMarkers
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs

PACKED = "packed"
SYNC_STATES = "votes"
_SLOT = ".lock"


class DriveDirectories(NamedTuple):
    """The top-level directories of the drive that is mounted at `path`."""

    path: str

    def data(self, policy_index: int) -> str:
        """Returns the directory of a policy. Its engine creates it with the first partition."""
        return f"{self.path}/{policy_directory('objects', policy_index)}"

    def packed(self, policy_index: int) -> str:
        """Returns the directory of a policy's packed objects, which is created with the first of them."""
        return f"{self.data(policy_index)}/{PACKED}"

    def sync_state(self, policy_index: int) -> str:
        """Returns the file that backend/consistency/sync_state.py keeps. While it is empty, no partition is in sync."""
        return f"{self.path}/{SYNC_STATES}/{policy_directory('objects', policy_index)}"

    def temporary(self, policy_index: int) -> str:
        return f"{self.path}/{policy_directory('tmp', policy_index)}"

    def pending(self, policy_index: int) -> str:
        return f"{self.path}/{policy_directory('async_pending', policy_index)}"

    def quarantine(self, policy_index: int) -> str:
        return f"{self.path}/quarantined/{policy_directory('objects', policy_index)}"

    def markers(self, fs: Fs, policy_index: int) -> DamageMarkers:
        return DamageMarkers(fs, self.path, policy_directory("objects", policy_index))

    def unreported(self) -> str:
        return f"{self.path}/untold"


@dataclass(frozen=True, slots=True)
class ReplicationSlots:
    """The limit on incoming replication for each drive. All processes and policies of a node share it."""

    devices: Devices
    fs: Fs

    @contextmanager
    def receiving(self, device: str, slots: int, timeout_s: float) -> Iterator[None]:
        """Holds one of a drive's slots. Raises DeviceUnavailable or LockTimeout."""
        root = self.devices.path(device)
        for slot in range(1, slots):
            try:
                with self.fs.lock(f"{root}/{_SLOT}-{slot}", 0.0):
                    yield
                    return
            except LockTimeout:
                continue
        with self.fs.lock(f"{root}/{_SLOT}", timeout_s):
            yield
