"""A proxy's access to one drive of its own node: the checks that the drive counts, and the reader of its objects.

The hub itself only checks whether a directory has changed, with calls that the kernel serves from memory or refuses.
Everything else runs in a native thread (reading_thread.py). See doc/decisions/0025-local-reads.md.
"""

import os
from collections.abc import Callable
from typing import NamedTuple

from objstore.backend.consistency.sync_state import DIRECTORY, NONE, SyncState, SyncStateStore
from objstore.backend.peers.local.reading_thread import DriveGate
from objstore.backend.peers.local.response_cache import DirectoryToken
from objstore.core.part_power import HASH_BITS
from objstore.runtime import green
from objstore.runtime.disk.cached_fs import CachedFs, is_local
from objstore.runtime.disk.damage_markers import DamageMarkers
from objstore.runtime.disk.devices import Devices
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import CachedReader

CHECKED_S = 1.0
"""How long a check of the drive and its sync state is valid, unless the sync state's directory changes."""


class _Checked(NamedTuple):
    """The result of a check.

    stamp: The change token of the sync state's directory; None if there is no such directory.
    until: The expiry, in monotonic seconds.
    """

    ballot: SyncState | None
    stamp: DirectoryToken | None
    until: float


class LocalDrive:
    """One drive, for one policy. is_settled tests whether any further change would alter a directory's token.

    While the drive has a damage marker, it does not count here, and its server gets all reads.
    """

    def __init__(
        self,
        devices: Devices,
        name: str,
        votes: SyncStateStore,
        is_settled: Callable[[DirectoryToken], bool],
        reader: CachedReader,
        markers: DamageMarkers | None,
    ) -> None:
        self._has_markers: Callable[[], bool] = (lambda: False) if markers is None else markers.exist
        self.reader = reader
        self.gate = DriveGate()
        self._path = f"{devices.root}/{name}"
        self._devices = devices
        self._name = name
        self._sync_state = votes
        self._is_settled = is_settled
        self._state_path = f"{self._path}/{DIRECTORY}"
        self._fs = CachedFs()
        self._checked: _Checked | None = None

    def change_token(self, directory: str) -> DirectoryToken:
        """Returns a directory's change token. Raises OSError, also if the directory is not cached in memory."""
        return _token_of(self._fs.directory_status(directory))

    def is_known_in_sync(self, address: ObjectAddress) -> bool:
        """Returns whether a still valid check found the partition in sync, so that the hub may call change_token().

        Raises OSError.
        """
        checked = self._checked
        if checked is None or green.monotonic() >= checked.until or checked.stamp != self._cached_state_token():
            return False
        return _counts(checked.ballot, address)

    def is_in_sync(self, address: ObjectAddress) -> bool:
        """Checks the drive and its sync state, which may wait for the drive. Raises DeviceUnavailable or OSError."""
        try:
            token: DirectoryToken | None = _token_of(os.stat(self._state_path))
        except FileNotFoundError:
            token = None
        checked = self._checked
        if checked is not None and checked.stamp == token and green.monotonic() < checked.until:
            state = checked.ballot
        else:
            may_keep = token is None or self._is_settled(token)
            self._checked = None
            self._devices.path(self._name)
            state = NONE if self._has_markers() else self._sync_state.ballot(self._name)
            self.gate.is_local = is_local(self._path)
            if may_keep and self.gate.is_local:
                self._checked = _Checked(state, token, green.monotonic() + CHECKED_S)
        return _counts(state, address)

    def still_counts(self, address: ObjectAddress, generation: int) -> bool:
        """Returns whether the drive has lost nothing during a read that began at this generation of the reader."""
        return not self._has_markers() and (self.reader.generation == generation or self.is_in_sync(address))

    def _cached_state_token(self) -> DirectoryToken | None:
        try:
            return self.change_token(self._state_path)
        except FileNotFoundError, BlockingIOError:
            # Some file systems do not cache missing names. A directory that was just created is always cached.
            return None


def _counts(state: SyncState | None, address: ObjectAddress) -> bool:
    """A proxy whose ring has another partition power than the sync state leaves the read to the server."""
    if state is None:
        return True
    partition = str(int(address.hash_hex[:8], 16) * state.count >> HASH_BITS)
    return partition == address.partition and partition in state.partitions


def _token_of(status: os.stat_result) -> DirectoryToken:
    return status.st_ino, status.st_mtime_ns, status.st_ctime_ns
