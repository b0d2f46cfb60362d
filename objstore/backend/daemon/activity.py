"""Tells the daemons of a node whether the cluster is in use, without any I/O on the node's drives.

A process with work for the cluster wakes all servers (backend/peers/waker.py), which leave a stamp in their recon
cache. A change of a ring, or a drive that is removed, replaced or emptied, counts as work too.
"""

import math
import os
from collections.abc import Callable, Sized
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple, Protocol

from objstore.runtime import green
from objstore.runtime.disk import presence, wake_stamps

ACTIVE_S = 120.0
"""The time after a stamp at which the daemons make their last passes.

Work continues without a new stamp for up to ROUND_EVERY_S, and a packed log is merged when it has been quiet for a
minute (storage/packed/compaction.py).
"""
POLL_S = 2.0
_WATCHED = ("", "identity", "votes", "objects", "containers", "accounts")


class Waker(Protocol):
    """The interface of backend/peers/waker.py."""

    def servers(self) -> Sized: ...

    def wake(self) -> None: ...

    def keep_awake(self) -> None: ...


class _Sight(NamedTuple):
    """The result of one poll: the stamp, and values that change with the rings and with the drives."""

    stamp: float | None
    rings: object
    drives: object


class NodeActivity:
    """The activity as one process sees it. Only the event loop may use it.

    devices: The directory that holds the node's drives.
    """

    def __init__(
        self,
        waker: Waker,
        recon_cache: Path,
        devices: str,
        swift_dir: Path,
        monotonic: Callable[[], float] = green.monotonic,
    ) -> None:
        self._waker = waker
        self._recon_cache = recon_cache
        self._devices = devices
        self._swift_dir = swift_dir
        self._monotonic = monotonic
        self._active_s = monotonic()
        self._is_informed = False
        """Whether stamps have been seen to arrive. Daemons that would miss them never rest."""
        self._listeners: list[Callable[[], None]] = []
        self._thread = green.ThreadPool(1)
        self._seen: _Sight | None = None
        self._ring_listeners: list[Callable[[], None]] = []

    @property
    def idle_from_s(self) -> float:
        """The monotonic time from which the cluster is idle, unless there is more work."""
        return self._active_s + ACTIVE_S if self._is_informed else math.inf

    @property
    def is_idle(self) -> bool:
        return self._monotonic() >= self.idle_from_s

    def subscribe(self, listener: Callable[[], None]) -> None:
        """Makes the end of each idle time call a function."""
        self._listeners.append(listener)

    def subscribe_to_rings(self, listener: Callable[[], None]) -> None:
        """Makes each change of a ring call a function, before the change ends the idle time."""
        self._ring_listeners.append(listener)

    def note_work(self) -> None:
        """Tells all nodes that this one has work."""
        self._note_activity()
        self._waker.keep_awake()

    def wake(self) -> None:
        """Works like note_work(), and waits for the drives."""
        self._waker.wake()
        self._note_activity()

    def watch(self) -> None:
        """Runs for the life of the process."""
        while True:
            self.poll()
            green.sleep(POLL_S)

    def poll(self) -> None:
        if not self._waker.servers():
            self._is_informed = False
            self._note_activity()
            return
        try:
            with green.deadline(POLL_S):
                now = None if self._thread.busy else self._thread.run(self._look)
        except green.TimedOut:
            now = None
        if now is None:  # A drive hangs.
            self.note_work()
            return
        before, self._seen = self._seen or now, now
        for listener in self._ring_listeners if now.rings != before.rings else ():
            listener()
        if now.stamp != before.stamp:
            self._is_informed = now.stamp is not None
            self._note_activity()
        if (now.rings, now.drives) != (before.rings, before.drives) or not self._is_informed:
            self.note_work()

    def _note_activity(self) -> None:
        was_idle = self._monotonic() >= self._active_s + ACTIVE_S
        self._active_s = self._monotonic()
        for listener in self._listeners if was_idle else ():
            listener()

    def _look(self) -> _Sight:
        is_writable = os.access(self._recon_cache, os.W_OK)
        rings: dict[str, tuple[int, int]] = {}
        drives: dict[str, tuple[int, int]] = {}
        with suppress(OSError):
            for path in presence.matching(self._swift_dir, "*.ring.gz"):
                rings[path.name] = (status := path.stat()).st_ino, status.st_mtime_ns
            for place in (f"{drive}/{name}" for drive in os.listdir(self._devices) for name in _WATCHED):
                with suppress(OSError):
                    drives[place] = (status := os.stat(f"{self._devices}/{place}")).st_dev, status.st_ino
        stamp = wake_stamps.time_s(self._recon_cache, wake_stamps.ACTIVITY) if is_writable else None
        return _Sight(stamp, rings, drives)
