"""The simulated host: virtual time, a single thread, seeded randomness and processes.

install() must run before any objstore module is imported, in a dedicated process. It replaces the clocks of the `time`
module, eventlet's hub, the sources of randomness, native threads and the servers' file system. objstore itself runs
unmodified.

    time        advances only when all threads wait. Wall time is EPOCH_S + hub seconds + the process's clock skew
    threads     a ThreadPool job is a green thread that starts slightly later, so only one runs at a time
    randomness  random, os.urandom and uuid4 use one generator; equal timers fire in the order they were set
    processes   each green thread belongs to the Process that spawned it, and ends with that process
"""

import gc
import hashlib
import io
import os
import random
import sys
import tempfile
import time
import traceback
import uuid
import warnings
import weakref
import zlib
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from heapq import heappop, heappush
from typing import Any

with warnings.catch_warnings():
    warnings.simplefilter("ignore")  # eventlet announces its retirement (objstore/runtime/green.py).
    import eventlet
    import eventlet.event
    import eventlet.hubs
    from eventlet.hubs import epolls
    from greenlet import GreenletExit, getcurrent, greenlet

EPOCH_S = 1_600_000_000
"""Earlier than any real modification time, so that no file appears old."""
SECONDS_AT_MOST = 200_000.0
"""The limit of simulated time, which is far more than any run needs."""


class Stuck(BaseException):
    """All threads are blocked forever, or time ran out. This is a bug in objstore or in the simulation."""


class Ended(BaseException):
    """Raised at the next effect of a killed process. No handler may catch it and clean up as if the process were
    alive."""


class Process:
    """One process of the simulated cluster. node: The node that it runs on, or None."""

    def __init__(self, name: str, node: Any = None, skew_s: float = 0.0) -> None:
        self.name = name
        self.node = node
        self.skew_s = skew_s
        self.is_alive = True
        self.journals: dict[tuple[str, str], Any] = {}
        self._threads: list[weakref.ref[Any]] = []
        self._callers: dict[Any, None] = {}

    def adopt(self, thread: Any) -> None:
        if len(self._threads) > 512:
            self._threads = [each for each in self._threads if (found := each()) is not None and not found.dead]
        thread.process = self
        self._threads.append(weakref.ref(thread))

    def run(self, function: Callable[..., Any], *args: Any) -> Any:
        """Calls a function in a new green thread of this process, and returns its result or raises its exception.

        Raises Ended if the process is killed during the call.
        """
        done = eventlet.event.Event()

        def work() -> None:
            try:
                value = function(*args)
            except BaseException as error:  # Every exception is passed to the caller.
                if self.is_alive:
                    done.send_exception(error)
            else:
                if self.is_alive:
                    done.send(value)

        self._callers[done] = None
        self.spawn(work)
        try:
            return done.wait()
        finally:
            del self._callers[done]

    def spawn(self, function: Callable[..., Any], *args: Any) -> Any:
        thread = _spawn(function, *args)
        self.adopt(thread)
        return thread

    def kill(self) -> None:
        """Kills the process like SIGKILL, so that it has no further effect on disk, and waits for its threads to
        end."""
        self.is_alive = False
        own = getcurrent()
        for each in self._threads:
            thread = each()
            if thread is not None and not thread.dead and thread is not own:
                HOST.hub.schedule_plainly(0, _throw, thread)
        self._threads = []
        for _ in range(3):
            eventlet.sleep(0)
        for done in self._callers:
            if not done.ready():
                done.send_exception(Ended(self.name))


def _throw(thread: Any) -> None:
    try:
        thread.throw(GreenletExit)
    except BaseException:  # Errors of a killed process are irrelevant.
        return


class _Timer:
    """A scheduled call. process: Its owner. pending: Whether it has neither run nor been cancelled."""

    __slots__ = ("process", "function", "args", "pending")

    def __init__(self, process: Process | None, function: Callable[..., Any], args: tuple[Any, ...]) -> None:
        self.process = process
        self.function = function
        self.args = args
        self.pending = True

    def cancel(self) -> None:
        self.pending = False


class SimHub(epolls.Hub):
    """An eventlet hub that runs on simulated time.

    It has its own timers and loop, because a run has thousands of timers and eventlet's would take a tenth of its time.

    process: The owner of the callback that the hub is running.
    """

    def __init__(self, clock: Any = None) -> None:
        super().__init__(time.monotonic)
        self.process: Process | None = None
        self._heap: list[tuple[float, int, _Timer]] = []
        self._order = 0

    def schedule_plainly(self, seconds: float, function: Callable[..., Any], *args: Any) -> _Timer:
        """Schedules a call that belongs to no process."""
        self._order += 1
        added = _Timer(None, function, args)
        heappush(self._heap, (HOST.now_s + seconds, self._order, added))
        return added

    def schedule_call_global(self, seconds: float, function: Callable[..., Any], *args: Any) -> _Timer:
        self._order += 1
        thread = getcurrent()
        added = _Timer(self.process if thread is self.greenlet else thread.__dict__.get("process"), function, args)
        heappush(self._heap, (HOST.now_s + seconds, self._order, added))
        return added

    def run(self) -> None:
        """Runs due timers and then ready descriptors. Time advances to the next timer only if neither exists."""
        heap, poll = self._heap, self.poll.poll
        while True:
            now_s, last = HOST.now_s, self._order
            while heap and heap[0][0] <= now_s and heap[0][1] <= last:  # New timers wait for the next round.
                due = heappop(heap)[2]
                if due.pending:
                    self._fire(due)
            if ready := poll(0):
                self._deliver(ready)
                continue
            while heap and not heap[0][2].pending:
                heappop(heap)
            if not heap:
                raise Stuck("everybody waits, and no timer is set")
            if heap[0][0] > SECONDS_AT_MOST:
                raise Stuck(f"{SECONDS_AT_MOST:.0f} simulated seconds have passed")
            HOST.now_s = max(now_s, heap[0][0])

    def _fire(self, due: _Timer) -> None:
        due.pending = False
        if due.process is not None and not due.process.is_alive:
            return
        self.process = due.process
        try:
            due.function(*due.args)
        except self.SYSTEM_EXCEPTIONS:
            raise
        except BaseException:
            self.squelch_timer_exception(due, sys.exc_info())
        finally:
            self.process = None

    def _deliver(self, ready: list[tuple[int, int]]) -> None:
        listeners = [
            self.listeners[kind].get(fd)
            for fd, events in ready
            for kind, mask in ((self.READ, self.READ_MASK), (self.WRITE, self.WRITE_MASK))
            if events & (mask | self.EXC_MASK)
        ]
        for listener in filter(None, listeners):
            try:
                listener.cb(listener.fileno)
            except Exception:  # As in eventlet's hub, the error is printed and the listener is dropped.
                self.squelch_exception(listener.fileno, sys.exc_info())


class _Host:
    """now_s: Simulated monotonic time in seconds. random: The source of all randomness in a run."""

    hub: SimHub

    def __init__(self) -> None:
        self.now_s = 1000.0
        self.random = random.Random(0)
        self.trace: Callable[[str], None] = lambda text: None
        self.threads_latency_s = (0.0, 0.0, 0.0004, 0.003)

    def begin(self, seed: int) -> None:
        """Resets the host. Call it once in each forked process."""
        self.now_s = 1000.0
        self.random = _Random(seed)
        random.seed(self.random.getrandbits(64))
        eventlet.hubs.use_hub(SimHub)
        self.hub = eventlet.hubs.get_hub()


HOST = _Host()
_Random, _spawn = random.Random, eventlet.spawn


def where_everybody_waits() -> str:
    """The stacks of all green threads."""
    found = [each for each in gc.get_objects() if isinstance(each, greenlet) and each.gr_frame is not None]
    return "\n".join(
        f"{getattr(each.__dict__.get('process'), 'name', each)}\n{''.join(traceback.format_stack(each.gr_frame)[-7:])}"
        for each in found
    )


def out_of_time(_: int, frame: Any) -> None:
    """A signal handler for a run that exceeds its limit of real time."""
    stack = "".join(traceback.format_stack(frame)[-12:])
    raise Stuck(f"too long at {HOST.now_s:.5f}: this loops, or does too much:\n{stack}")


def current_process() -> Process | None:
    """Returns the process that is currently running."""
    thread = getcurrent()
    process = thread.__dict__.get("process")
    if process is not None:
        return process
    hub = HOST.hub
    return hub.process if thread is hub.greenlet else None


def acting() -> Process | None:
    """Like current_process, for code that is about to have an effect. Raises Ended if the process was killed."""
    process = current_process()
    if process is not None and not process.is_alive:
        raise Ended(process.name)
    return process


def _spawned(function: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
    process = acting()
    thread = _spawn(function, *args, **kwargs)
    if process is not None:
        process.adopt(thread)
    return thread


def _wall_s() -> float:
    process = current_process()
    return EPOCH_S + HOST.now_s + (process.skew_s if process is not None else 0.0)


class _SeededRandom(random.Random):
    """A generator that takes its seed from the host unless one is given."""

    def __init__(self, seed: Any = None) -> None:
        super().__init__(HOST.random.getrandbits(64) if seed is None else seed)


def install() -> None:
    """Installs the simulation. Call it once, before objstore is imported."""
    assert not any(name.startswith("objstore") for name in sys.modules), "objstore has seen the real machine"
    time.monotonic = partial(getattr, HOST, "now_s")
    time.monotonic_ns = lambda: int(HOST.now_s * 1e9)
    time.time = _wall_s
    time.time_ns = lambda: int(_wall_s() * 1e9)
    time.gmtime = lambda seconds=None, gmtime=time.gmtime: gmtime(_wall_s() if seconds is None else seconds)
    time.sleep = eventlet.sleep
    os.urandom = lambda count: HOST.random.randbytes(count)
    random._urandom = os.urandom
    random.Random = _SeededRandom
    tempfile._Random = _SeededRandom
    uuid.uuid4 = lambda: uuid.UUID(bytes=HOST.random.randbytes(16), version=4)
    os.getpid = lambda: 4711
    eventlet.spawn = _spawned
    _install_stamps()
    _install_unreported()
    _install_threads()
    _install_sweeps()
    _install_addresses()
    _install_files()
    _install_looks()
    _install_journals()
    _install_load()
    _install_identity()


def _install_identity() -> None:
    from tests.support import identities

    identities.use_in_all_threads(identities.OPEN)


def _install_load() -> None:
    """Background work and timeouts must not depend on the load of the real machine. The simulated one is idle."""
    from objstore.runtime.concurrency import background_steps, running_time
    from objstore.runtime.host import thread_speed
    from objstore.runtime.host.procfs import ProcessorTicks

    background_steps.processor_ticks = lambda: ProcessorTicks(idle=int(HOST.now_s * 100))
    thread_speed.scheduler_counters = lambda: None
    running_time.LostTime.total_s = lambda lost: 0.0


def _install_unreported() -> None:
    """Intent markers record simulated times, so the change times of names must be simulated too."""
    from objstore.storage.outbox import intent_markers

    def boot_id() -> str:
        process = current_process()
        return f"{process.node.name}#{process.node.boots}" if process is not None else ""

    def changed_ns(path: str) -> int:
        from tests.sim.disk import SimFs

        return SimFs.named_ns.get(path, time.time_ns()) if os.path.exists(path) else 0

    intent_markers.boot_id = boot_id
    intent_markers.changed_ns = changed_ns


def _install_threads() -> None:
    from objstore.runtime import green

    def start(pool: Any, function: Callable[..., Any], *args: Any) -> Any:
        job = green.ThreadJob(pool, function, args)
        pool.busy += 1

        def work() -> None:
            job.run()
            HOST.hub.schedule_call_global(0, job.ended)

        def begin() -> None:
            _spawned(work)

        HOST.hub.schedule_call_global(HOST.random.choice(HOST.threads_latency_s), begin)
        return job

    def start_holding(pool: Any, function: Callable[[], Any], hold_s: float) -> Any:
        """Runs short work in the caller's green thread, which the simulated drive blocks during syncs."""
        job = green.ThreadJob(pool, function, ())
        job.run()
        if job.error is not None and not isinstance(job.error, Exception):
            raise job.error
        job.is_done = True
        return job, True

    green.ThreadPool.start = start
    green.ThreadPool.start_holding = start_holding

    from objstore.runtime.disk import drive_health, idle_files

    idle_files.start_watch = partial(_spawned, idle_files.watch)

    # Circuit breakers belong to a process, and here all processes would share them.
    drive_health.DriveBreakers.find = lambda drives, path: None


def _install_sweeps() -> None:
    """All processes share one reactor here, so its sweep must outlive the process that scheduled it."""
    from objstore.runtime.concurrency import watch

    def sweep_at(reactor: Any, deadline: float) -> None:
        if reactor._cancel_sweep is not None:
            reactor._cancel_sweep()
        reactor.next_sweep = deadline
        set_for = HOST.hub.schedule_plainly(max(0.0, deadline - HOST.now_s), reactor._sweep)
        reactor._cancel_sweep = set_for.cancel

    watch._Reactor.sweep_at = sweep_at


def _install_addresses() -> None:
    from objstore.runtime.net import interfaces

    def addresses() -> list[str]:
        process = current_process()
        return [process.node.ip] if process is not None and process.node is not None else []

    interfaces.netifaces = None
    interfaces._from_kernel = addresses


def _install_files() -> None:
    from objstore.runtime.disk import fs
    from tests.sim.disk import SimFs

    class Anywhere(SimFs):
        def __init__(self, sleep: Any = None) -> None:
            super().__init__()

    fs.Fs = Anywhere
    from objstore.runtime.disk import green_fs

    green_fs.GreenFs = Anywhere


def _crc_of(path: str) -> int:
    with io.FileIO(path) as file:
        return zlib.crc32(file.readall())


def _install_looks() -> None:
    """Files have real modification times, so a signature has a database's contents and first-seen time instead."""
    from objstore.storage.db import losses, on_disk
    from objstore.storage.db.pending import journal

    plain = on_disk.file_signature
    first_seen_ns: dict[tuple[str, Any], int] = {}

    def look(location: Any) -> Any:
        found = plain(location)
        if found is None:
            return None
        files = tuple((path, 0, _crc_of(path)) for path in location.files() if os.path.exists(path))
        if rows := journal.journal_of(location).read_unrepaired(location):
            files += (("journal", 0, zlib.crc32(rows)),)
        newest_ns = first_seen_ns.setdefault((location.directory, files), int(_wall_s() * 1e9))
        return on_disk.FileSignature(files, newest_ns)

    def of_file(path: str) -> tuple[str, int, int, int] | None:
        return (path, 0, 0, _crc_of(path)) if os.path.exists(path) else None

    on_disk.file_signature = look
    losses._signature = of_file


def _install_journals() -> None:
    """What a process has read of a row journal ends with that process."""
    from objstore.storage.db.pending import journal

    def journal_at(device_path: str, datadir: str) -> Any:
        known = {} if (process := current_process()) is None else process.journals
        if (device_path, datadir) not in known:
            known[device_path, datadir] = journal.RowJournal(device_path, datadir)
        return known[device_path, datadir]

    journal.journal_at = journal_at


def _install_stamps() -> None:
    """For the same reason, a change token is derived from a directory's contents. The real file count is
    meaningless."""
    from objstore.core.change_tokens import TOKEN_BYTES
    from objstore.runtime.disk import change_tokens
    from objstore.storage.db import location
    from objstore.storage.db.pending import journal

    def stamp_of(directory: str, now_s: float, more_ns: int = 0) -> bytes:
        found = contents_of(directory), journal_rows_of(*directory.rsplit("/", 2))
        return hashlib.blake2b(repr(found).encode(), digest_size=TOKEN_BYTES).digest()

    def journal_rows_of(drive: str, datadir: str, partition: str) -> list[int]:
        if datadir not in (location.ACCOUNTS, location.CONTAINERS) or not partition.isdigit():
            return []
        found = location.locations(drive, datadir, int(partition))
        return [zlib.crc32(journal.journal_of(each).read_unrepaired(each)) for each in found]

    def contents_of(directory: str) -> list[tuple[str, object]]:
        found: list[tuple[str, object]] = []
        with suppress(OSError), os.scandir(directory) as entries:
            for each in entries:
                with suppress(FileNotFoundError):
                    found.append((each.name, contents_of(each.path) if each.is_dir() else _crc_of(each.path)))
        return sorted(found)

    change_tokens.change_token_of = stamp_of
    from objstore.replication import scrub

    scrub.file_count = lambda path: 0
