"""Tracks each drive's open changes: writes from just before their commit until their container update is safe.

An intent marker on the drive records since when changes may have been open (storage/outbox/intent_markers.py). If
this process is killed, the object updater uses the marker to find the missing updates. A PUT usually does not touch the
marker. The first change after a pause writes it, without a sync. Every ADVANCE_S it is advanced to the oldest open
change, or cleared if there is none.

A change can fail halfway, for example on EIO or if its update can be neither sent nor stored. It may then have
committed an object whose update will never be sent. Shortly afterwards the marker is left to the updater as it is, and
a new one is created.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from types import TracebackType

from objstore.core.errors import DomainError, LostPromise, Promised
from objstore.runtime.clock import Clock
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.green import Future, call_after, spawn
from objstore.storage.outbox.store import IntentMarker, Outbox

CHECK_EVERY_NS = 10_000_000_000
"""The interval at which the marker's existence is checked. It disappears when a drive is replaced."""
LEAVE_AFTER_S = 5.0
"""The delay before a marker with a failed change is left to the updater, so that further failures share it."""
ADVANCE_S = 1.0
"""The time by which the marker may lag. After a kill, the updater inspects this much more, and writes this recent stay
on a handoff."""
_NS_PER_TICK = 10_000
_NOTHING_COMMITTED = (Promised, LostPromise)
"""The errors that end a change before anything is committed."""


@dataclass(slots=True)
class _Device:
    """The state of one drive's intent marker.

    said_ns: The time since which changes may be open according to the marker, or 0 if the marker is clear.
    looked_ns: The time at which the marker's existence was last checked.
    saying: Set while the marker is being written.
    began: The start time of each open change, oldest first.
    failed_ns: The start time of the oldest failed change, or 0.
    """

    mark: IntentMarker
    said_ns: int
    looked_ns: int
    saying: Future | None = None
    began: dict[OpenChange, int] = field(default_factory=dict)
    failed_ns: int = 0
    is_renewing: bool = False
    is_settling: bool = False
    is_closed: bool = False

    def oldest_ns(self) -> int:
        """Returns the start time of the oldest open or failed change, or 0 if there is none."""
        oldest = next(iter(self.began.values()), 0)
        return min(oldest, self.failed_ns) if oldest and self.failed_ns else oldest or self.failed_ns


class OpenChange:
    """A context manager around one write. Inside it, call begin(), commit the write, and send or store its update."""

    __slots__ = ("_changes", "_device", "_state")

    def __init__(self, changes: OpenChanges | None, device: str) -> None:
        """Creates a change. `changes` is None for a write that needs no container update."""
        self._changes = changes
        self._device = device
        self._state: _Device | None = None

    def __enter__(self) -> OpenChange:
        return self

    def begin(self) -> None:
        """Opens the change until the block is left.

        Raises DeviceUnavailable, InsufficientStorage or OSError, in which case the change is not open.
        """
        if self._changes is not None:
            self._state = self._changes.began(self, self._device)

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, _: TracebackType | None) -> None:
        self.end(has_failed=kind is not None and not issubclass(kind, _NOTHING_COMMITTED))

    def end(self, *, has_failed: bool = False) -> None:
        """Closes the change, for a caller that uses no `with` block. The marker continues to cover a failed one."""
        if self._changes is not None and self._state is not None:
            self._changes.ended(self, self._device, self._state, has_failed=has_failed)


class OpenChanges:
    """The open changes of one process. Only the hub's thread may use it.

    later: Calls a function after a delay in seconds.
    """

    def __init__(
        self,
        outbox: Outbox,
        threads: DeviceThreads,
        clock: Clock,
        later: Callable[[float, Callable[[], object]], object] = call_after,
    ) -> None:
        self._outbox = outbox
        self._threads = threads
        self._clock = clock
        self._later = later
        self._devices: dict[str, _Device] = {}

    def change(self, device: str) -> OpenChange:
        """Returns a change that is not open yet."""
        return OpenChange(self, device)

    def began(self, change: OpenChange, device: str) -> _Device:
        """Implements OpenChange.begin(), and returns the state that ended() needs."""
        began_ns = self._now_ns()
        state = self._device(device, began_ns)
        # Register before any wait. A concurrent update of the marker then either sees this change or is awaited below.
        state.began[change] = began_ns
        try:
            while state.saying is not None:
                state.saying.wait()
            if not state.said_ns:
                self._write_marker(device, state, state.oldest_ns())
        except BaseException:
            del state.began[change]
            raise
        if not state.is_settling:
            self._advance_later(device, state)
        return state

    def ended(self, change: OpenChange, device: str, state: _Device, *, has_failed: bool) -> None:
        """Closes a change. If it has failed, the marker continues to cover it."""
        began_ns = state.began.pop(change)
        if has_failed:
            if not state.failed_ns:
                self._leave_later(device, state)
            state.failed_ns = min(began_ns, state.failed_ns or began_ns)

    def advance_markers(self) -> None:
        """Brings all markers up to date, so that the updater need not search the drives after a clean stop."""
        for device, state in list(self._devices.items()):
            self._advance_marker(device, state)

    def close(self) -> None:
        """Leaves the markers that are not in use to the updater, as the end of the process would."""
        for device, state in list(self._devices.items()):
            if not state.began and state.saying is None and not state.is_renewing:
                del self._devices[device]
                state.is_closed = True
                self._threads.release_later(device, state.mark.abandon)

    def _advance_later(self, device: str, state: _Device) -> None:
        state.is_settling = True
        self._later(ADVANCE_S, lambda: spawn(self._advance, device, state))

    def _advance(self, device: str, state: _Device) -> None:
        if state.is_closed:
            return
        self._advance_marker(device, state)
        state.is_settling = False
        if state.said_ns:
            self._advance_later(device, state)

    def _advance_marker(self, device: str, state: _Device) -> None:
        """Advances the marker to the oldest change that is open now."""
        while state.saying is not None:
            state.saying.wait()
        with suppress(OSError, DomainError):
            # A marker that cannot be written covers too much, which is harmless.
            oldest_ns = state.oldest_ns()
            if oldest_ns != state.said_ns and not state.is_closed:
                self._write_marker(device, state, oldest_ns)

    def _write_marker(self, device: str, state: _Device, since_ns: int) -> None:
        """Writes the marker, or clears it if `since_ns` is 0.

        Writes are serialized, because two native threads could finish in the wrong order.
        """
        while state.saying is not None:
            state.saying.wait()
        state.saying = Future()
        try:
            self._threads.run_short(device, state.mark.set, since_ns or self._now_ns(), not since_ns)
            state.said_ns = since_ns
        finally:
            said, state.saying = state.saying, None
            said.set()

    def _leave_later(self, device: str, state: _Device) -> None:
        self._later(LEAVE_AFTER_S, lambda: spawn(self._leave, device, state))

    def _leave(self, device: str, state: _Device) -> None:
        """Leaves the marker with the failed changes to the updater. Retries later if a new marker cannot be created."""
        try:
            self._renew(device, state)
        except OSError, DomainError:
            self._leave_later(device, state)

    def _device(self, device: str, now_ns: int) -> _Device:
        state = self._devices.get(device)
        if state is None:
            mark = self._threads.run(device, self._outbox.mark, device, now_ns)
            state = self._devices.setdefault(device, _Device(mark, now_ns, now_ns))
            if state.mark is not mark:  # Another green thread has created one first.
                self._threads.release(device, partial(_retire, mark, now_ns))
        elif abs(now_ns - state.looked_ns) >= CHECK_EVERY_NS:
            state.looked_ns = now_ns
            if not self._threads.read_short(device, state.mark.is_in_place):
                self._renew(device, state)
        return state

    def _renew(self, device: str, state: _Device) -> None:
        """Replaces the marker. Failed changes stay in the old one, and the new one covers the open changes before the
        old is released."""
        if state.is_renewing or state.is_closed:
            return
        state.is_renewing = True
        try:
            since_ns = next(iter(state.began.values()), self._now_ns())
            mark = self._threads.run(device, self._outbox.mark, device, since_ns)
            while state.saying is not None:
                state.saying.wait()
        finally:
            state.is_renewing = False
        old, state.mark, state.said_ns, state.failed_ns = state.mark, mark, since_ns, 0
        if not state.is_settling:
            self._advance_later(device, state)
        self._threads.release(device, old.abandon)

    def _now_ns(self) -> int:
        return self._clock.now().ticks * _NS_PER_TICK


def _retire(mark: IntentMarker, now_ns: int) -> None:
    """Closes a marker that never covered a change."""
    try:
        mark.set(now_ns, True)
    finally:
        mark.abandon()
