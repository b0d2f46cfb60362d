"""The child's side of supervision: its sockets, its readiness message and its stop signal.

A Program's run() is called in a new child, before a hub exists there. It builds its application, calls worker.ready(),
and serves until worker.wait_for_stop() returns. It then drains its requests and returns.
"""

import os
import signal
import socket
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from objstore.runtime import green
from objstore.runtime.host.writes import write_all
from objstore.runtime.net.listen import BACKLOG, Address
from objstore.runtime.process import current
from objstore.runtime.process.idle import IDLE_RESOURCES

EX_TEMPFAIL = 75
EX_CONFIG = 78
READY = b"r"
REFUSAL = b"x"
POSTPONEMENT = b"t"
# A pipe buffers this much without a reader.
REFUSAL_BYTES = 32 << 10
TRIM_INTERVAL_S = 5.0


@dataclass(frozen=True, slots=True)
class Program:
    """One process to keep running, identified by (role, node, index).

    run: The function that the child runs.
    index: Distinguishes workers that do the same job.
    addresses: The addresses that the child listens on.
    origin: The setting that the addresses came from, for error messages.
    backlog: The number of connections that may wait to be accepted on each address.
    is_dual_stack: Whether a wildcard address accepts both IPv4 and IPv6.
    runs_once: The program is a task, which is not restarted after it has succeeded.
    parts: The programs that share this process (combined.py), if there are several. They may belong to other nodes.
    grace_s: How long its requests may take to finish when it is stopped, or None for the supervisor's default.
    serves_clients: Its requests need the other servers, so it is stopped before them.
    """

    role: str
    node: str
    run: Callable[[Worker], None]
    index: int = 0
    device: str = ""
    addresses: tuple[Address, ...] = ()
    origin: str = ""
    backlog: int = BACKLOG
    runs_once: bool = False
    parts: tuple[Program, ...] = ()
    grace_s: float | None = None
    serves_clients: bool = False
    is_dual_stack: bool = False

    @property
    def name(self) -> tuple[str, str, int]:
        return self.role, self.node, self.index

    @property
    def guest_nodes(self) -> frozenset[str]:
        """The other nodes that have a program in this process."""
        return frozenset(part.node for part in self.parts) - {self.node}

    def __str__(self) -> str:
        return f"{self.role} {self.node}" + (f" #{self.index}" if self.index else "")


@dataclass(slots=True)
class Worker:
    """A child's view of its supervisor.

    grace_s: How long the child may drain after it is asked to stop.
    is_guest: The program runs in another program's process, and must not change its log file or its priority.
    """

    program: Program
    sockets: Mapping[Address, socket.socket]
    grace_s: float
    _ready_fd: int
    _stop_fd: int = -1
    is_guest: bool = False
    _is_stopping: bool = field(default=False, init=False)

    def ready(self) -> None:
        """Notifies the supervisor that the program is serving requests."""
        if self._ready_fd >= 0:
            write_all(self._ready_fd, READY)
            os.close(self._ready_fd)
            self._ready_fd = -1

    def refuse(self, lines: Sequence[str], *, is_temporary: bool = False) -> None:
        """Reports why the program cannot start. Called instead of ready()."""
        if self._ready_fd >= 0:
            text = "\n".join(line.replace("\n", " ") for line in lines)
            kind = POSTPONEMENT if is_temporary else REFUSAL
            write_all(self._ready_fd, kind + text.encode("utf-8", "backslashreplace")[:REFUSAL_BYTES])
            os.close(self._ready_fd)
            self._ready_fd = -1

    def listen_for_stop(self) -> None:
        """Routes SIGTERM to a descriptor.

        Ctrl-C reaches all processes of a terminal, but only the supervisor reacts.
        """
        self._stop_fd, write_fd = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        signal.set_wakeup_fd(write_fd, warn_on_full_buffer=False)
        signal.signal(signal.SIGTERM, lambda *_: None)
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        signal.signal(signal.SIGHUP, signal.SIG_IGN)

    def wait_for_stop(self) -> None:
        """Suspends the green thread until the supervisor asks this process to stop.

        Meanwhile it releases the threads and the memory that a process would otherwise keep from its busiest moment.
        """
        while not self._is_stopping:
            try:
                green.wait_readable(self._stop_fd, TRIM_INTERVAL_S)
                self._is_stopping = signal.SIGTERM in os.read(self._stop_fd, 64)
            except green.TimedOut:
                for resources in IDLE_RESOURCES.live():
                    resources.release_idle()
                green.ThreadPool.end_idle_threads()
                current.trim_heap()
            except BlockingIOError:
                continue
