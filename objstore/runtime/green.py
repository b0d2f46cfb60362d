"""Green threads and native thread pools. Only this module and its hub import eventlet, so it can be replaced.

Each process has one hub (event loop), which the first wait starts. A process must not fork after that. Sockets are
plain non-blocking sockets: the caller waits for a descriptor here and then calls recv or send itself.

Disk work that can stall runs in a ThreadPool of native threads. A function that runs there returns a value. It must not
log or use green primitives, because native and green threads would deadlock on each other's locks.

Every wait either has a deadline or runs in a green thread that its owner kills.
"""

import collections
import logging
import os
import select
import ssl
import threading
import time
import warnings
import weakref
from collections.abc import Callable, Iterable
from typing import Any, ClassVar

from objstore.runtime.concurrency.instances import Instances
from objstore.runtime.concurrency.thread_wakeup import Mailbox, WakeupEvent

# runtime/net/resolver.py resolves names in native threads. Without eventlet's own resolver, a process is 9 MB smaller.
os.environ.setdefault("EVENTLET_NO_GREENDNS", "yes")
with warnings.catch_warnings():
    # eventlet warns of its retirement on every import. doc/decisions/ explains why it is still used.
    warnings.simplefilter("ignore")
    import eventlet
    import eventlet.green.select
    import eventlet.green.selectors  # Importing it after a fork would copy a page for every loaded module.
    import eventlet.green.ssl
    import eventlet.hubs
    import eventlet.patcher
    from eventlet.event import Event as _Event
    from eventlet.hubs.hub import READ, WRITE
    from eventlet.queue import Empty, LightQueue
    from eventlet.semaphore import Semaphore
    from greenlet import GreenletExit, getcurrent

    from objstore.runtime.concurrency.hub import EventSources, Hub

__all__ = [
    "Empty",
    "Future",
    "GreenletExit",
    "Hub",
    "ThreadJob",
    "Queue",
    "Semaphore",
    "Task",
    "ThreadPool",
    "TimedOut",
    "call_after",
    "call_soon",
    "current",
    "deadline",
    "event_sources",
    "is_in_pool",
    "label",
    "may_wait",
    "on_readable",
    "own_hub",
    "park",
    "patch_sockets",
    "release_hub",
    "set_label",
    "sleep",
    "spawn",
    "wait_any",
    "wait_readable",
    "wait_writable",
]

Queue = LightQueue
_log = logging.getLogger("objstore.green")
_get_hub = eventlet.hubs.get_hub
# A program that imports objstore may already have a hub. It keeps that one, and other threads get eventlet's.
if not hasattr(eventlet.hubs._threadlocal, "Hub"):
    eventlet.hubs.use_hub(Hub)


class TimedOut(Exception):
    """A wait exceeded its deadline."""


def patch_sockets() -> None:
    """Makes sockets, select.select() and the default selector green, for libraries that do their own I/O.

    Call this once, at startup. Threads stay native, because patched locks and native threads deadlock in logging.
    """
    if eventlet.patcher.is_monkey_patched("socket"):
        return
    # eventlet would delete poll and epoll, of which it has no green versions. Popen.wait() needs poll for its timeout.
    eventlet.green.select.__deleted__.clear()
    eventlet.green.selectors.__deleted__.clear()
    # eventlet would replace the classes of ssl, which breaks existing contexts. It also swaps the originals back in
    # whenever it wraps a socket, so two native threads that do so at once would leave them there.
    eventlet.green.ssl.__patched__.clear()
    ssl.SSLContext.wrap_socket = eventlet.green.ssl.GreenSSLContext.wrap_socket  # type: ignore[method-assign]
    eventlet.monkey_patch(all=False, socket=True, select=True)


def sleep(seconds: float = 0) -> None:
    """Lets other green threads run for `seconds`. With 0, every green thread that is ready runs once."""
    eventlet.sleep(seconds)


class Task:
    """A spawned green thread. Its owner must join or kill it. An unexpected exception is logged, so it is not lost."""

    __slots__ = ("_thread",)

    def __init__(self, thread: Any) -> None:
        self._thread = thread

    def join(self) -> Any:
        """Waits for the green thread to end, and returns the function's result or raises its exception."""
        return self._thread.wait()

    def kill(self) -> None:
        self._thread.kill()

    @property
    def is_done(self) -> bool:
        return bool(self._thread.dead)


def spawn[**P](function: Callable[P, Any], *args: P.args, **kwargs: P.kwargs) -> Task:
    """Runs a function in a new green thread, which inherits the caller's label."""
    thread = eventlet.spawn(function, *args, **kwargs)
    thread.label = label()
    return Task(thread)


def label() -> str:
    """Returns the label of the running green thread, or "" if it has none."""
    return getattr(getcurrent(), "label", "")


def set_label(text: str) -> None:
    """Labels the running green thread and those that it spawns from now on."""
    getcurrent().label = text


def call_after(seconds: float, function: Callable[[], Any]) -> Callable[[], None]:
    """Calls a non-blocking function from the hub after a delay. Returns a function that cancels the call."""
    timer = _get_hub().schedule_call_global(seconds, function)
    cancel: Callable[[], None] = timer.cancel
    return cancel


def call_soon(function: Callable[[], Any]) -> None:
    """Works like call_after(0, function), but is cheaper because it cannot be cancelled."""
    hub = _get_hub()
    if type(hub) is Hub:
        hub.soon.append(function)
    else:
        hub.schedule_call_global(0, function)


def own_hub() -> Hub | None:
    """Returns this thread's hub, or None if it is another kind."""
    hub = _get_hub()
    return hub if type(hub) is Hub else None


class _Waiters(dict[Any, None]):
    """A replacement for eventlet's set of waiters, which is ordered by memory address.

    Waiters are woken in the order of their arrival, which makes simulated runs reproducible.
    """

    def add(self, who: Any) -> None:
        self[who] = None

    def discard(self, who: Any) -> None:
        self.pop(who, None)


class Future:
    """A value that one green thread sets, once, and that other green threads wait for."""

    __slots__ = ("_event",)

    def __init__(self) -> None:
        self._event = _Event()
        self._event._waiters = _Waiters()

    def set(self, value: Any = None) -> None:
        self._event.send(value)

    def fail(self, error: BaseException) -> None:
        self._event.send_exception(error)

    @property
    def is_set(self) -> bool:
        return bool(self._event.ready())

    def wait(self, timeout_s: float | None = None) -> Any:
        """Returns the value, or raises the error that was passed to fail(). Raises TimedOut after timeout_s."""
        if timeout_s is None or self._event.ready():
            return self._event.wait()
        with deadline(timeout_s):
            return self._event.wait()


class deadline:
    """A context manager that raises TimedOut inside its block after the given number of seconds. None disables it.

    Each use costs a timer, so omit it where a watchdog already bounds the wait.
    """

    __slots__ = ("_seconds", "_cancel", "_owner")

    def __init__(self, seconds: float | None) -> None:
        self._seconds = seconds
        self._cancel: Callable[[], None] | None = None

    def __enter__(self) -> deadline:
        if self._seconds is not None:
            owner = getcurrent()
            self._cancel = call_after(self._seconds, lambda: owner.throw(TimedOut()))
        return self

    def __exit__(self, *_: object) -> None:
        if self._cancel is not None:
            self._cancel()


def wait_readable(fd: int, timeout_s: float | None = None) -> None:
    """Waits until a descriptor has data to read or is closed by its peer. Raises TimedOut."""
    eventlet.hubs.trampoline(fd, read=True, timeout=timeout_s, timeout_exc=TimedOut)


def wait_writable(fd: int, timeout_s: float | None = None) -> None:
    """Waits until a descriptor accepts more data. Raises TimedOut."""
    eventlet.hubs.trampoline(fd, write=True, timeout=timeout_s, timeout_exc=TimedOut)


WatchedWait = Callable[[tuple[int, ...], tuple[int, ...], float | None], bool | None]
_wait_watched: WatchedWait | None = None


def set_watched_wait(wait: WatchedWait) -> None:
    """Installs a cheaper wait_any for watched descriptors. runtime/concurrency/watch.py calls this.

    The installed function returns None if any of the descriptors is not watched.
    """
    global _wait_watched
    _wait_watched = wait


def wait_any(readable: Iterable[int], writable: Iterable[int] = (), timeout_s: float | None = None) -> bool:
    """Waits until one of several descriptors is ready. Returns False if timeout_s passes first.

    This lets one green thread serve many peers. The caller finds the ready descriptor by trying each of its
    non-blocking sockets.
    """
    readable, writable = tuple(readable), tuple(writable)
    if _wait_watched is not None:
        is_ready = _wait_watched(readable, writable, timeout_s)
        if is_ready is not None:
            return is_ready
    hub = _get_hub()
    current = getcurrent()
    assert hub.greenlet is not current, "the hub may not wait"

    is_waiting = True

    def wake(_: object = None) -> None:
        # The hub calls every listener of a poll, even removed ones, so this green thread may have stopped waiting.
        if is_waiting:
            current.switch(True)

    listeners: list[Any] = []
    timer = None
    try:
        for kind, descriptors in ((READ, readable), (WRITE, writable)):
            for fd in descriptors:
                listeners.append(hub.add(kind, fd, wake, current.throw, lambda: None))
        if timeout_s is not None:
            timer = hub.schedule_call_global(timeout_s, current.switch, False)
        return bool(hub.switch())
    finally:
        is_waiting = False
        for listener in listeners:
            hub.remove(listener)
        if timer is not None:
            timer.cancel()


current: Callable[[], Any] = getcurrent
"""Returns the running green thread. The hub switches to it to end a park()."""


def park() -> Any:
    """Suspends this green thread until the hub switches back to it, and returns the value passed to the switch.

    The caller must first register itself as a waiter (runtime/concurrency/watch.py), or it is never woken.
    """
    hub = _get_hub()
    loop = hub.greenlet
    if getcurrent().parent is loop and not loop.dead:
        # These checks equal those of the hub's switch() at a fifth of the cost. A write parks about 20 times.
        return loop.switch()
    return hub.switch()


def on_readable(fd: int, callback: Callable[[], None]) -> Callable[[], None]:
    """Calls a non-blocking function from the hub whenever a descriptor is readable (level-triggered).

    Returns a function that unregisters the callback. It must be called before the descriptor is closed.
    """

    def call(_: object) -> None:
        # eventlet collects the listeners of all events first, and still calls one that an earlier listener has removed.
        if hub.listeners[READ].get(fd) is not listener:
            return
        # The hub drops a listener that raises, after which events on this descriptor would be lost.
        try:
            callback()
        except KeyboardInterrupt, SystemExit:
            raise
        except BaseException:
            _log.exception("fd=%d: a callback failed", fd)

    hub = _get_hub()
    listener = hub.add(READ, fd, call, lambda *_: None, lambda: None)
    return lambda: hub.remove(listener)


def event_sources() -> EventSources:
    """Returns the long-lived descriptors of this thread's hub."""
    hub = _get_hub()
    if not hasattr(hub, "sources"):
        nested = hub.sources = EventSources()
        on_readable(nested.epoll.fileno(), lambda: nested.dispatch(nested.poll(0)))
    sources: EventSources = hub.sources
    return sources


def may_wait() -> bool:
    """Returns False in a callback of the hub, and in a finalizer that the garbage collector runs there."""
    return getcurrent() is not _get_hub().greenlet


class ThreadJob[T]:
    """A function call that runs in a native thread. It runs to completion even if its owner never joins it.

    error: The exception that the function raised.
    when_done: Called in the hub's thread when the job ends.
    holding: The event on which the hub is blocked for this job, if any.
    is_handed_back: Whether the job ended while the hub was blocked for it.
    """

    __slots__ = (
        "_function", "_args", "_pool", "_waiter", "_value", "_abandoned", "_discard", "_unclaimed", "holding",
        "is_handed_back", "has_run", "error", "is_done", "when_done",
    )  # fmt: skip

    def __init__(self, pool: ThreadPool, function: Callable[..., T], args: tuple[Any, ...]) -> None:
        self._pool = pool
        self._function = function
        self._args = args
        self._waiter: Any = None
        self._value: Any = None
        self._abandoned: Exception | None = None
        self._discard: Callable[[T], object] | None = None
        # Two threads race for the single item of each of these lists. list.pop() is atomic.
        self._unclaimed = [True]
        self.holding: list[WakeupEvent] = []
        self.is_handed_back = False
        self.has_run = False
        self.error: BaseException | None = None
        self.is_done = False
        self.when_done: Callable[[ThreadJob[T]], None] | None = None

    def join(self) -> T:
        """Suspends the green thread until the job ends, and returns the function's result or raises its exception.

        If the job is abandoned, raises the error that was passed to abandon().
        """
        if not self.is_done and self._abandoned is None:
            self._waiter = getcurrent()
            try:
                park()
            finally:
                self._waiter = None
        if self._abandoned is not None:
            raise self._abandoned
        if self.error is not None:
            raise self.error
        value: T = self._value
        return value

    def cancel(self) -> bool:
        """Prevents the function from starting, or returns False if it has started. The caller then calls abandon()."""
        return _take(self._unclaimed) is not None

    def abandon(self, error: Exception) -> None:
        """Makes join() raise an error now. A function that has already started keeps running."""
        self._abandoned = error
        call_after(0, self._wake)

    def discard(self, function: Callable[[T], object]) -> None:
        """Passes the result, now or when it arrives, to a non-blocking function, because the owner will not use it."""
        self._discard = function
        if self.is_done and self.has_run and self.error is None:
            function(self._value)

    def run(self) -> None:
        """Runs in the native thread."""
        if _take(self._unclaimed) is None:
            return
        try:
            self._value = self._function(*self._args)
        except BaseException as error:  # join() raises it, whatever its type.
            self.error = error
        self.has_run = True

    def ended(self) -> None:
        """Runs in the hub's thread."""
        self.is_done = True
        self._pool.busy -= 1
        if self.when_done is not None:
            self.when_done(self)
        if self._discard is not None:
            self.discard(self._discard)
        if self._waiter is not None:
            self._waiter.switch()

    def _wake(self) -> None:
        if self._waiter is not None:
            self._waiter.switch()


def _take[T](items: list[T]) -> T | None:
    try:
        return items.pop() if items else None
    except IndexError:
        return None


class ThreadPool:
    """A bounded pool of native threads for disk work that can stall.

    Each drive has its own pools, so a slow drive delays only its own requests. Threads start on first use, and
    therefore after any fork. They end when the pool is closed or garbage collected, or through end_idle_threads().

    busy: The number of jobs that have not ended.
    """

    _all: ClassVar[Instances[ThreadPool]] = Instances()

    def __init__(self, size: int) -> None:
        assert size > 0
        self._size = size
        self._jobs: Mailbox[ThreadJob[Any] | None] = Mailbox()
        weakref.finalize(self, _end_threads, self._jobs, size).atexit = False
        self._started = self._busiest = 0
        self._hub_thread = 0
        self.busy = 0
        self._all.add(self)

    def run[**P, T](self, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Calls a function in a native thread, and returns its result or raises its exception.

        Only the calling green thread waits. If it is killed, the function keeps running and its result is dropped.
        """
        return self.start(function, *args, **kwargs).join()

    def start[**P, T](self, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> ThreadJob[T]:
        """Starts a function like run(), but returns without waiting for it."""
        assert not kwargs, "positional arguments only"
        job = ThreadJob(self, function, args)
        self._submit(job)
        return job

    def start_holding[T](self, function: Callable[[], T], hold_s: float) -> tuple[ThreadJob[T], bool]:
        """Starts a function and blocks the hub until it ends or calls release_hub(), for at most hold_s.

        While the hub is blocked, the thread does not have to compete with it for the GIL. Returns the job and a flag
        that is False if the time ran out.
        """
        job = ThreadJob(self, function, ())
        bell = _Waker.of_this_process().bell
        job.holding.append(bell)
        self._submit(job)
        while job.holding and bell.wait(hold_s):
            continue  # The wakeup may belong to an earlier job, whose end the hub noticed without waiting.
        if _take(job.holding) is not None:
            return job, False
        if job.is_handed_back:
            job.ended()
        return job, True

    def close(self) -> None:
        """Ends the threads after the jobs that are queued now. A later job starts a new thread."""
        _end_threads(self._jobs, self._started)
        self._started = 0

    def _submit(self, job: ThreadJob[Any]) -> None:
        if self.busy >= self._started and self._started < self._size:
            waker = _Waker.of_this_process()
            self._started, self._hub_thread = self._started + 1, threading.get_ident()
            threading.Thread(target=_work, args=(self._jobs, waker), daemon=True).start()
        self.busy += 1
        if self.busy > self._busiest:
            self._busiest = self.busy
        self._jobs.put(job)

    @classmethod
    def end_idle_threads(cls) -> None:
        """Ends the threads that no pool of this hub has needed since the previous call. Each keeps a stack in use."""
        for pool in cls._all.live():
            if pool._hub_thread == threading.get_ident():
                idle = max(0, pool._started - pool._busiest)
                _end_threads(pool._jobs, idle)
                pool._started, pool._busiest = pool._started - idle, pool.busy

    @classmethod
    def load(cls) -> tuple[int, int]:
        """Returns the numbers of threads and of unfinished jobs in all pools of this process."""
        pools = cls._all.live()
        return sum(pool._started for pool in pools), sum(pool.busy for pool in pools)


class _ThreadState(threading.local):
    job: ThreadJob[Any] | None = None


_thread_state = _ThreadState()


def is_in_pool() -> bool:
    """Returns whether the caller runs in a thread of a ThreadPool."""
    return _thread_state.job is not None


def in_hub[T](function: Callable[[], T]) -> T:
    """Calls a function that uses green primitives, and returns its result or raises its exception.

    From a thread of a ThreadPool, the function runs in a green thread of the hub while the native thread waits.
    """
    if not is_in_pool():
        return function()
    call = _HubCall(function)
    _Waker.of_this_process().finished(call)
    return call.result()


class _HubCall[T]:
    def __init__(self, function: Callable[[], T]) -> None:
        self._function = function
        self._outcome: Mailbox[tuple[T] | BaseException] = Mailbox()

    def ended(self) -> None:
        """Is called in the hub, like the method of a finished ThreadJob."""
        spawn(self._run)

    def result(self) -> T:
        outcome = self._outcome.get()
        if isinstance(outcome, BaseException):
            raise outcome
        return outcome[0]

    def _run(self) -> None:
        try:
            self._outcome.put((self._function(),))
        except BaseException as error:  # The native thread raises it.
            self._outcome.put(error)


def release_hub() -> None:
    """Unblocks the hub if it is blocked for this thread (ThreadPool.start_holding). Call this before a long wait."""
    job = _thread_state.job
    if job is not None and job.holding and (bell := _take(job.holding)) is not None:
        bell.ring()


def _work(jobs: Mailbox[ThreadJob[Any] | None], waker: _Waker) -> None:
    """Runs jobs in a native thread. The thread holds no reference to the pool, so that the pool can be collected."""
    while (job := jobs.get()) is not None:
        _thread_state.job = job
        job.run()
        _thread_state.job = None
        job.is_handed_back = bool(job.holding)  # Set first: the hub reads it as soon as the list is empty.
        bell = _take(job.holding)
        if bell is None:
            waker.finished(job)
        else:
            bell.ring()
        del job


def _end_threads(jobs: Mailbox[ThreadJob[Any] | None], count: int) -> None:
    for _ in range(count):
        jobs.put(None)


class _Waker:
    """The channel that returns finished jobs to the hub's thread, through one eventfd per process."""

    _instance: _Waker | None = None

    def __init__(self) -> None:
        self._fd = os.eventfd(0, os.EFD_NONBLOCK | os.EFD_CLOEXEC)
        self._done: collections.deque[ThreadJob[Any] | _HubCall[Any]] = collections.deque()
        self.bell = WakeupEvent()
        # Every write is an edge, so the counter is never read. It would take millennia to overflow.
        event_sources().add(self._fd, select.EPOLLIN | select.EPOLLET, self._wake)

    @classmethod
    def of_this_process(cls) -> _Waker:
        if cls._instance is None:
            cls._instance = cls()
        return cls._instance

    def finished(self, job: ThreadJob[Any] | _HubCall[Any]) -> None:
        self._done.append(job)
        os.eventfd_write(self._fd, 1)

    def _wake(self, _: object) -> None:
        while self._done:
            try:
                self._done.popleft().ended()
            except KeyboardInterrupt, SystemExit:
                raise
            except BaseException as error:
                # If a spawned waiter ends with an error, the error is raised here, in its parent. Its Task keeps the
                # error for join().
                _log.debug("a task ended with %r", error)


def _forget_parent() -> None:
    """Runs after a fork. A plug-in may have created the hub, and processes that share an epoll lose edges."""
    _Waker._instance, hub = None, getattr(eventlet.hubs._threadlocal, "hub", None)
    if type(hub) is Hub:
        hub.renew_sources()
    elif hub is not None:
        vars(hub).pop("sources", None)


os.register_at_fork(after_in_child=_forget_parent)
monotonic = time.monotonic
