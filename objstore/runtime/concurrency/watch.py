"""Cheap readiness waits for long-lived sockets, with one epoll registration per socket and no timer per wait.

eventlet's trampoline costs a listener, two epoll_ctl calls and a timer for every wait. A Watch registers its socket
once, edge-triggered, with the hub's own epoll (hub.py). A wait only records the waiter and its deadline. One sweep per
hub, scheduled for the earliest deadline, wakes the waiters that have timed out. The deadline of a wait for a server is
postponed by the time that is lost during the wait (running_time.py).

Because of edge triggering, the caller must try the operation first, wait only if it would block, and then try again. A
wakeup may be spurious: an edge that arrives without a waiter is remembered, and ends the next wait immediately.
"""

import logging
import math
import os
import select
import threading
from collections.abc import Callable, Iterable, Sequence
from select import poll
from typing import Protocol

from objstore.runtime import green
from objstore.runtime.concurrency.running_time import LOST
from objstore.runtime.green import TimedOut

SWEEP_S = 0.1
"""The resolution of deadlines."""

_WATCHED_EVENTS = select.EPOLLIN | select.EPOLLOUT | select.EPOLLRDHUP | select.EPOLLET
_HANG_UP_EVENTS = select.EPOLLRDHUP | select.EPOLLHUP | select.EPOLLERR
_READ_EVENTS = select.EPOLLIN | select.EPOLLRDHUP | select.EPOLLHUP | select.EPOLLERR
_WRITE_EVENTS = select.EPOLLOUT | select.EPOLLHUP | select.EPOLLERR
_NEVER = math.inf
_log = logging.getLogger("objstore.watch")


class Waiter(Protocol):
    """A green thread, or an object that the hub can wake like one. Neither method may block."""

    def switch(self) -> object: ...

    def throw(self, error: BaseException) -> object: ...


class Watch:
    """The readiness of one socket or pipe, with at most one waiter per direction. Close it before the descriptor.

    is_readable, is_writable: An edge arrived while there was no waiter.
    has_hung_up: The peer will send no more data.
    is_outgoing: This process has opened the connection, so a green thread that waits here waits for a server.
    read_lost_s, write_lost_s: The lost time that the deadline already allows for, or infinity if it is never postponed.
    """

    __slots__ = (
        "fd",
        "reader",
        "read_deadline",
        "is_readable",
        "writer",
        "write_deadline",
        "is_writable",
        "has_hung_up",
        "is_outgoing",
        "read_lost_s",
        "write_lost_s",
        "_reactor",
    )

    def __init__(self, fd: int) -> None:
        self.fd = fd
        self.reader: Waiter | None = None
        self.read_deadline = _NEVER
        self.is_readable = False
        self.writer: Waiter | None = None
        self.write_deadline = _NEVER
        self.is_writable = False
        self.has_hung_up = self.is_outgoing = False
        self.read_lost_s = self.write_lost_s = _NEVER
        self._reactor = _Reactor.of_this_hub()
        self._reactor.add(self)

    def wait_readable(self, deadline: float = _NEVER) -> None:
        """Waits after a read that would have blocked. Raises TimedOut at `deadline`, in monotonic seconds."""
        if self.is_readable:
            self.is_readable = False
            return
        assert self.reader is None, "two green threads read one socket"
        self.reader = green.current()
        self._expect_read(deadline)
        try:
            self._park(is_read=True) if self.is_outgoing else green.park()
        finally:
            self.reader = None
            self.read_deadline = _NEVER

    def wait_writable(self, deadline: float = _NEVER) -> None:
        """Waits after a write that would have blocked. Raises TimedOut at `deadline`, in monotonic seconds."""
        if self.is_writable:
            self.is_writable = False
            return
        assert self.writer is None, "two green threads write one socket"
        self.writer = green.current()
        self.write_deadline = deadline
        if deadline < self._reactor.next_sweep:
            self._reactor.sweep_at(deadline)
        try:
            self._park(is_read=False) if self.is_outgoing else green.park()
        finally:
            self.writer = None
            self.write_deadline = _NEVER

    def _park(self, *, is_read: bool) -> None:
        """Parks until a deadline that counts running time."""
        name = "read_lost_s" if is_read else "write_lost_s"
        setattr(self, name, LOST.total_s())
        LOST.waiter_count += 1
        try:
            green.park()
        finally:
            LOST.waiter_count -= 1
            setattr(self, name, _NEVER)

    def _postpone(self) -> None:
        """Adds the newly lost time to the deadlines."""
        lost_s = LOST.total_s()
        if self.read_lost_s < lost_s:
            self.read_deadline, self.read_lost_s = self.read_deadline + lost_s - self.read_lost_s, lost_s
        if self.write_lost_s < lost_s:
            self.write_deadline, self.write_lost_s = self.write_deadline + lost_s - self.write_lost_s, lost_s

    @property
    def is_quiet(self) -> bool:
        """Whether no data and no hangup have arrived since the last wait, so that the next event produces an edge."""
        return not self.is_readable and not self.has_hung_up

    def when_readable(self, waiter: Waiter, deadline: float = _NEVER) -> None:
        """Makes the hub call a waiter's switch() once at the next edge, or its throw() at the deadline.

        A remembered edge is discarded. The caller has either just tried to read, or accepts a late notification.
        """
        self.is_readable = False
        self.reader = waiter
        self._expect_read(deadline)

    def _expect_read(self, deadline: float) -> None:
        self.read_deadline = deadline
        if deadline < self._reactor.next_sweep:
            self._reactor.sweep_at(deadline)

    def _handle(self, events: int) -> None:
        """Wakes the waiters for the events that the hub has received."""
        if events & _HANG_UP_EVENTS:
            self.has_hung_up = True
        if events & _READ_EVENTS:
            reader = self.reader
            if reader is None:
                self.is_readable = True
            else:
                self.reader = None
                self.read_deadline = _NEVER
                self._reactor.wake(reader)
        if events & _WRITE_EVENTS:
            writer = self.writer
            if writer is None:
                self.is_writable = True
            else:
                self.writer = None
                self.write_deadline = _NEVER
                self._reactor.wake(writer)

    def forget_reader(self) -> None:
        """Cancels when_readable()."""
        self.reader = None
        self.read_deadline = _NEVER

    def close(self) -> None:
        """Stops watching. Any remaining waiter is woken, and finds the descriptor closed."""
        self._reactor.remove(self)
        for waiter in (self.reader, self.writer):
            if waiter is not None:
                green.call_after(0, waiter.switch)
        self.reader = self.writer = None


class ManualWatch(Watch):
    """A Watch for an event that has no descriptor. The code that detects the event calls notify()."""

    __slots__ = ()

    def __init__(self) -> None:
        self.fd = -1
        self.reader = self.writer = None
        self.read_deadline = self.write_deadline = self.read_lost_s = self.write_lost_s = _NEVER
        self.is_readable = self.is_writable = self.has_hung_up = self.is_outgoing = False
        self._reactor = _Reactor.of_this_hub()

    def notify(self) -> None:
        """Wakes the current waiter, or ends the next wait immediately if there is none. Must be called in the hub."""
        reader = self.reader
        if reader is None:
            self.is_readable = True
            return
        self.reader = None
        self.read_deadline = _NEVER
        self._reactor.wake(reader)

    def _expect_read(self, deadline: float) -> None:
        self._reactor.signals.add(self)
        super()._expect_read(deadline)

    def close(self) -> None:
        """Does nothing, because no descriptor is registered."""


def wait_any_readable(watches: Sequence[Watch], deadline: float) -> bool:
    """Waits until any of the watches is readable, and sets its is_readable.

    Returns False at the deadline, which is postponed by the time that is lost meanwhile.
    """
    for watch in watches:
        if watch.is_readable:
            return True
    current = green.current()
    for watch in watches:
        assert watch.reader is None, "two green threads read one socket"
        watch.reader = current
    watches[0]._expect_read(deadline)
    try:
        watches[0]._park(is_read=True)
        return True
    except TimedOut:
        return False
    finally:
        for watch in watches:
            if watch.reader is current:
                watch.reader = None
            else:
                watch.is_readable = True
            watch.read_deadline = _NEVER


def compact() -> None:
    """Shrinks the table of watches after a burst of connections has ended. A timer calls this in the hub."""
    _Reactor.of_this_hub().compact()


class _ThreadState(threading.local):
    """The reactor of each native thread.

    eventlet has one hub per native thread. A server waits in only one, but a command that is run in another thread
    waits in that thread's hub.
    """

    reactor: _Reactor | None = None


_thread_state = _ThreadState()
os.register_at_fork(after_in_child=lambda: setattr(_thread_state, "reactor", None))


class _Reactor:
    """The watches of one hub, and the single sweep over all deadlines."""

    def __init__(self) -> None:
        self.next_sweep = _NEVER
        self._cancel_sweep: Callable[[], None] | None = None
        self._watches: dict[int, Watch] = {}
        self.signals: set[ManualWatch] = set()
        """The manual watches that have had a waiter since the last sweep."""
        self._sources = green.event_sources()

    @classmethod
    def of_this_hub(cls) -> _Reactor:
        instance = _thread_state.reactor
        if instance is None:
            instance = _thread_state.reactor = cls()
        return instance

    def add(self, watch: Watch) -> None:
        self._sources.add(watch.fd, _WATCHED_EVENTS, watch._handle)
        self._watches[watch.fd] = watch

    def remove(self, watch: Watch) -> None:
        if self._watches.get(watch.fd) is watch:
            del self._watches[watch.fd]
            self._sources.remove(watch.fd)

    def compact(self) -> None:
        self._watches, self._sources.handlers = dict(self._watches), dict(self._sources.handlers)

    def wake(self, waiter: Waiter) -> None:
        # An exception that ends a green thread is raised here, in the hub. It must not escape, because other waiters
        # would miss their edges. GreenletExit and eventlet's Timeout are not subclasses of Exception.
        try:
            waiter.switch()
        except KeyboardInterrupt, SystemExit:
            raise
        except BaseException:
            _log.exception("a green thread failed")

    def sweep_at(self, deadline: float) -> None:
        """Reschedules the sweep for an earlier time."""
        if self._cancel_sweep is not None:
            self._cancel_sweep()
        self.next_sweep = deadline
        self._cancel_sweep = green.call_after(max(0.0, deadline - green.monotonic()), self._sweep)

    def _sweep(self) -> None:
        now = green.monotonic()
        self._cancel_sweep = None
        self.next_sweep = earliest = _NEVER
        late: list[tuple[Watch, bool]] = []
        self.signals = {signal for signal in self.signals if signal.reader is not None}
        for watch in (*self._watches.values(), *self.signals) if self.signals else self._watches.values():
            if watch.read_lost_s < _NEVER or watch.write_lost_s < _NEVER:
                watch._postpone()
            if watch.read_deadline <= now:
                late.append((watch, True))
            elif watch.read_deadline < earliest:
                earliest = watch.read_deadline
            if watch.write_deadline <= now:
                late.append((watch, False))
            elif watch.write_deadline < earliest:
                earliest = watch.write_deadline
        if earliest < _NEVER:
            self.sweep_at(max(earliest, now + SWEEP_S))
        for watch, is_read in late:
            self._expire(watch, is_read, now)

    def _expire(self, watch: Watch, is_read: bool, now: float) -> None:
        # A waiter that was woken just before may have ended this wait, or started another with a new deadline.
        waiter = watch.reader if is_read else watch.writer
        if waiter is None or (watch.read_deadline if is_read else watch.write_deadline) > now:
            return
        if is_read:
            watch.reader = None
            watch.read_deadline = _NEVER
        else:
            watch.writer = None
            watch.write_deadline = _NEVER
        try:
            waiter.throw(TimedOut())
        except KeyboardInterrupt, SystemExit:
            raise
        except BaseException:
            _log.exception("a green thread failed")

    def wait_any(self, readable: tuple[int, ...], writable: tuple[int, ...], timeout_s: float | None) -> bool | None:
        """Implements green.wait_any without new registrations. Returns None if a descriptor is not watched."""
        watches = self._watches
        try:
            readers = [watches[fd] for fd in readable]
            writers = [watches[fd] for fd in writable]
        except KeyError:
            return None
        if not readers and not writers:
            return None
        if _are_ready(readable, writable):
            _mark_readable(readers)
            return True
        current = green.current()
        for reader in readers:
            assert reader.reader is None, "two green threads read one socket"
        for writer in writers:
            assert writer.writer is None, "two green threads write one socket"
        for reader in readers:
            reader.reader = current
        for writer in writers:
            writer.writer = current
        first = (readers or writers)[0]
        if timeout_s is not None:
            self._expect(first, bool(readers), green.monotonic() + timeout_s)
        try:
            first._park(is_read=bool(readers)) if first.is_outgoing else green.park()
            _mark_readable(readers)
            return True
        except TimedOut:
            return False
        finally:
            for reader in readers:
                if reader.reader is current:
                    reader.reader = None
                reader.read_deadline = _NEVER
            for writer in writers:
                if writer.writer is current:
                    writer.writer = None
                writer.write_deadline = _NEVER

    def _expect(self, watch: Watch, is_read: bool, deadline: float) -> None:
        if is_read:
            watch.read_deadline = deadline
        else:
            watch.write_deadline = deadline
        if deadline < self.next_sweep:
            self.sweep_at(deadline)


def _mark_readable(watches: Iterable[Watch]) -> None:
    """Marks all watches as readable. It is unknown which one has data, so every reader has to try."""
    for watch in watches:
        watch.is_readable = True


def _are_ready(readable: tuple[int, ...], writable: tuple[int, ...]) -> bool:
    """Polls the descriptors before a wait, because a descriptor that is already ready produces no edge."""
    events = dict.fromkeys(readable, select.POLLIN)
    for fd in writable:
        events[fd] = events.get(fd, 0) | select.POLLOUT
    probe = poll()
    for fd, mask in events.items():
        probe.register(fd, mask)
    return bool(probe.poll(0))


def _wait_watched(readable: tuple[int, ...], writable: tuple[int, ...], timeout_s: float | None) -> bool | None:
    if timeout_s is not None and timeout_s < 2 * SWEEP_S:
        # A short wait needs a finer resolution than the sweep has.
        return None
    return _Reactor.of_this_hub().wait_any(readable, writable, timeout_s)


green.set_watched_wait(_wait_watched)
