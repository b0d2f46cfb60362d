"""A proxy's access to one drive of its own node, which never makes the proxy wait long for that drive.

The hub itself only checks whether a directory has changed, with calls that the kernel serves from memory or refuses.
Everything else runs in the drive's one thread. The hub blocks for that thread, but for WAIT_S at most; after that the
proxy sends its requests to the object server until the thread has returned. See doc/decisions/0025-local-reads.md.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any, NamedTuple, TypeVar

from objstore.consistency.sync_state import DIRECTORY, SyncState, SyncStateStore
from objstore.peers.local.response_cache import DirectoryToken
from objstore.runtime import green
from objstore.runtime.disk.cached_fs import CachedFs, is_local
from objstore.runtime.disk.devices import Devices

T = TypeVar("T")

WAIT_S = 0.05
RETRY_S = 1.0
"""A drive that has exceeded WAIT_S is skipped for at least this long."""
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
    """One drive, for one policy. is_settled tests whether any further change would alter a directory's token."""

    def __init__(
        self, devices: Devices, name: str, votes: SyncStateStore, is_settled: Callable[[DirectoryToken], bool]
    ) -> None:
        self.path = f"{devices.root}/{name}"
        self._devices = devices
        self._name = name
        self._sync_state = votes
        self._is_settled = is_settled
        self._state_path = f"{self.path}/{DIRECTORY}"
        self._fs = CachedFs()
        self._thread = green.ThreadPool(1)
        self._late: green.ThreadJob[Any] | None = None
        self._retry_at = 0.0
        self._checked: _Checked | None = None

    def change_token(self, directory: str) -> DirectoryToken:
        """Returns a directory's change token. Raises OSError, also if the directory is not cached in memory."""
        return _token_of(self._fs.directory_status(directory))

    def is_known_in_sync(self, partition: str) -> bool:
        """Returns whether a still valid check found the partition in sync, so that the hub may call change_token().

        Raises OSError.
        """
        checked = self._checked
        if checked is None or green.monotonic() >= checked.until or checked.stamp != self._state_token():
            return False
        return checked.ballot is None or partition in checked.ballot.partitions

    def read(self, partition: str, function: Callable[[], T]) -> T | None:
        """Calls a function in the drive's thread and returns its result.

        Returns None if the drive is stale for the partition or does not respond in time. Raises DeviceUnavailable, and
        any error of the function.
        """
        if self._late is not None and (not self._late.has_run or green.monotonic() < self._retry_at):
            return None
        job, is_in_time = self._thread.start_holding(
            lambda: function() if self._is_in_sync(partition) else None, WAIT_S
        )
        if not is_in_time:
            self._late, self._retry_at = job, green.monotonic() + RETRY_S
            return None
        return job.join()

    def _is_in_sync(self, partition: str) -> bool:
        """Runs in the thread before the object is read, so that a backfill in between cannot validate older data."""
        if self.is_known_in_sync(partition):
            return True
        try:
            token: DirectoryToken | None = _token_of(os.stat(self._state_path))
        except FileNotFoundError:
            token = None
        may_keep = token is None or self._is_settled(token)
        self._checked = None
        self._devices.path(self._name)
        state = self._sync_state.ballot(self._name)
        if may_keep and is_local(self.path):
            self._checked = _Checked(state, token, green.monotonic() + CHECKED_S)
        return state is None or partition in state.partitions

    def _state_token(self) -> DirectoryToken | None:
        try:
            return self.change_token(self._state_path)
        except (FileNotFoundError, BlockingIOError):
            # Some file systems do not cache missing names. A directory that was just created is always cached.
            return None


def _token_of(status: os.stat_result) -> DirectoryToken:
    return status.st_ino, status.st_mtime_ns, status.st_ctime_ns
