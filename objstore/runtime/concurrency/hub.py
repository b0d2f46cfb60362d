"""eventlet's hub with a shorter event loop. Only runtime/green.py uses it.

Nearly all events of a server concern watched descriptors (watch.py). The loop therefore waits on their epoll, in which
eventlet's own epoll is one more descriptor. An event costs one system call, and eventlet's listeners cost nothing until
one of them is ready.
"""

import logging
from collections import deque
from collections.abc import Callable
from select import EPOLLIN, epoll
from typing import Any

from eventlet.hubs import epolls

_EVENTS_AT_ONCE = 512
_IDLE_S = 60.0
_log = logging.getLogger("objstore.green")


class EventSources:
    """An epoll, and for each of its descriptors a function that takes the event mask and must not block."""

    __slots__ = ("epoll", "handlers")

    def __init__(self) -> None:
        self.epoll = epoll()
        self.handlers: dict[int, Callable[[int], object]] = {}

    def add(self, fd: int, mask: int, handler: Callable[[int], object]) -> None:
        self.epoll.register(fd, mask)
        self.handlers[fd] = handler

    def remove(self, fd: int) -> None:
        del self.handlers[fd]
        self.epoll.unregister(fd)

    def poll(self, timeout_s: float) -> list[tuple[int, int]]:
        return self.epoll.poll(timeout_s, _EVENTS_AT_ONCE)

    def dispatch(self, events: list[tuple[int, int]]) -> None:
        for fd, mask in events:
            # An earlier handler may have removed the descriptor.
            if (handler := self.handlers.get(fd)) is not None:
                try:
                    handler(mask)
                except KeyboardInterrupt, SystemExit:
                    raise
                except BaseException:  # An exception that ends a green thread is raised in the hub, its parent.
                    _log.exception("fd=%d: a callback failed", fd)


class Hub(epolls.Hub):  # type: ignore[misc]  # eventlet has no type annotations.
    """The event loop of one native thread."""

    is_available = staticmethod(lambda: True)

    def __init__(self) -> None:
        super().__init__()
        self.soon: list[Callable[[], object]] = []
        self.forming: deque[Any] | None = None
        """The cohort that green threads can still join (cohorts.py)."""
        self.renew_sources()

    def renew_sources(self) -> None:
        self.sources = EventSources()
        self.sources.add(self.poll.fileno(), EPOLLIN, lambda _: self.wait(0))
        self.poll_sources = self.sources.poll

    def run(self, *_: object, **__: object) -> None:
        """Alternates between due calls and events. The arguments are the result of a green thread that has ended."""
        self.running, self.stopping = True, False
        clock = self.clock
        try:
            while not self.stopping:
                while self.closed:
                    self.close_one()
                if self.next_timers:
                    self.prepare_timers()
                if self.soon:
                    self._call_soon()
                timeout_s = self.timers[0][0] - clock() if self.timers else _IDLE_S
                if timeout_s <= 0 or self.next_timers:
                    self.fire_timers(clock())
                    self.prepare_timers()
                    timeout_s = max(0.0, self.timers[0][0] - clock()) if self.timers else _IDLE_S
                self.sources.dispatch(self.poll_sources(0.0 if self.soon else timeout_s))
        finally:
            self.running = self.stopping = False

    def _call_soon(self) -> None:
        due, self.soon = self.soon, []
        for function in due:
            try:
                function()
            except KeyboardInterrupt, SystemExit:
                raise
            except BaseException:  # As in EventSources.dispatch().
                _log.exception("a callback failed")
