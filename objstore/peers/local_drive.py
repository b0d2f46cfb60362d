"""LocalDrive: a proxy's view of one drive of its machine, which never makes the proxy wait for that drive.

The hub itself only checks whether a directory has changed, with calls that the kernel serves from memory or refuses.
Everything else runs in the drive's one thread. The hub blocks for that thread, but for WAIT_S at most; after that the
proxy sends its requests to the object server until the thread has returned. See doc/decisions/0025-local-reads.md.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any, NamedTuple, TypeVar

from objstore.peers.recent_answers import Stamp
from objstore.runtime import green
from objstore.runtime.cached_fs import CachedFs, is_local
from objstore.runtime.devices import Devices
from objstore.runtime.votes import DIRECTORY, Ballot, Votes

T = TypeVar("T")

WAIT_S = 0.05
RETRY_S = 1.0
"""A drive that has missed WAIT_S is left alone for at least this long."""
CHECKED_S = 1.0
"""How long a check of the drive and its votes holds, unless the directory of the votes changes."""


class _Checked(NamedTuple):
    """stamp: of the directory of the votes; None if there is none. until: monotonic seconds."""

    ballot: Ballot | None
    stamp: Stamp | None
    until: float


class LocalDrive:
    """For one policy. is_settled: whether every further change gives a directory another stamp."""

    def __init__(self, devices: Devices, name: str, votes: Votes, is_settled: Callable[[Stamp], bool]) -> None:
        self.path = f"{devices.root}/{name}"
        self._devices = devices
        self._name = name
        self._votes = votes
        self._is_settled = is_settled
        self._votes_path = f"{self.path}/{DIRECTORY}"
        self._fs = CachedFs()
        self._thread = green.ThreadPool(1)
        self._late: green.Job[Any] | None = None
        self._retry_at = 0.0
        self._checked: _Checked | None = None

    def stamp(self, directory: str) -> Stamp:
        """Raises OSError, also for a directory that is not in memory."""
        return _stamp_of(self._fs.directory_status(directory))

    def is_known_to_vote(self, partition: str) -> bool:
        """Whether the last check still holds and found a vote. If so, the hub may call stamp(). Raises OSError."""
        checked = self._checked
        if checked is None or green.monotonic() >= checked.until or checked.stamp != self._votes_stamp():
            return False
        return checked.ballot is None or partition in checked.ballot.partitions

    def read(self, partition: str, function: Callable[[], T]) -> T | None:
        """Call a function in the drive's thread. Returns None if the drive has no vote for the partition or does not
        respond in time. Raises DeviceUnavailable, and what the function raises."""
        if self._late is not None and (not self._late.has_run or green.monotonic() < self._retry_at):
            return None
        job, is_in_time = self._thread.start_holding(lambda: function() if self._has_vote(partition) else None, WAIT_S)
        if not is_in_time:
            self._late, self._retry_at = job, green.monotonic() + RETRY_S
            return None
        return job.join()

    def _has_vote(self, partition: str) -> bool:
        """In the thread, before the object is read: a copy that has caught up in between must not vouch for it."""
        if self.is_known_to_vote(partition):
            return True
        try:
            stamp: Stamp | None = _stamp_of(os.stat(self._votes_path))
        except FileNotFoundError:
            stamp = None
        may_keep = stamp is None or self._is_settled(stamp)
        self._checked = None
        self._devices.path(self._name)
        ballot = self._votes.ballot(self._name)
        if may_keep and is_local(self.path):
            self._checked = _Checked(ballot, stamp, green.monotonic() + CHECKED_S)
        return ballot is None or partition in ballot.partitions

    def _votes_stamp(self) -> Stamp | None:
        try:
            return self.stamp(self._votes_path)
        except (FileNotFoundError, BlockingIOError):
            return None  # Some file systems do not cache that a name is missing. One that was just made is cached.


def _stamp_of(status: os.stat_result) -> Stamp:
    return status.st_ino, status.st_mtime_ns, status.st_ctime_ns
