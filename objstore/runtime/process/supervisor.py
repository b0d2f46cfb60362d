"""The supervisor: a parent process that forks every Program, restarts those that die, and leaves no process behind.

The parent imports everything, collects and freezes the heap, and then forks, so that unmodified pages stay shared. It
owns the listening sockets and has no hub. One selector waits for signals, the control socket and the readiness message
of each child.

A child passes through these states:

    starting -> ready -> (draining) -> gone        the supervisor asked it to stop
    starting | ready -> waiting -> starting        it died, and is restarted with exponential backoff
    starting -> waiting -> starting                a service that it needs is not available yet, such as a key manager
    ready -> held                                  stop-node: it stays down, with its sockets closed, until start-node

A process that has guests from several nodes (combined.py) is never held. It is replaced whenever one of them is stopped
or started, and its successor leaves out the programs of the nodes that are held.

A stop has two phases within one deadline. The programs that serve clients finish their requests first, and the other
servers, which those requests need, follow.

In a reload, a server whose address is given up likewise keeps running until the replaced programs that serve clients
have ended.

However the parent ends, the kernel kills its children (PR_SET_PDEATHSIG).
"""

import logging
import os
import selectors
import signal
import socket
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from objstore import __version__
from objstore.runtime.disk.finalizers import note_event_loop
from objstore.runtime.disk.secret_modes import close_new_files
from objstore.runtime.net.listen import Address, CannotListen, listen
from objstore.runtime.process import current
from objstore.runtime.process.control import ControlServer, Message
from objstore.runtime.process.worker import (
    EX_CONFIG,
    EX_TEMPFAIL,
    POSTPONEMENT,
    REFUSAL,
    REFUSAL_BYTES,
    Program,
    Worker,
)

# A process that lived this long is restarted immediately. Otherwise the delay doubles with each restart.
_STEADY_S = 5.0
_PAUSE_FIRST_S = 0.1
_PAUSE_MAX_S = 5.0
_KILL_MARGIN_S = 0.2
_EXIT_S = 10.0
"""The time that systemd is asked to allow for killed processes to end."""
_ATTEMPT_S = 120.0
"""The time that systemd is asked to allow for the next attempt of a program that waits for a service."""
_PEEK = os.WSTOPPED | os.WEXITED | os.WNOHANG | os.WNOWAIT
_SIGNALS = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGCHLD)
_SIGNAL_NAMES = {each.value: each.name for each in signal.Signals}
"""Most real-time signals have no name."""
_log = logging.getLogger("objstore.supervisor")


class CannotStart(Exception):
    """The programs cannot be planned, or their addresses cannot be bound. `lines` has one message per problem.

    is_temporary: A program needs a service that is not available yet, so the supervisor keeps trying to start it.
    """

    def __init__(self, lines: Sequence[str], *, is_temporary: bool = False) -> None:
        super().__init__("\n".join(lines))
        self.is_temporary = is_temporary
        self.lines = tuple(lines)


class AddressNotUp(CannotStart):
    """The machine lacks the addresses that could not be bound. Unlike a wrong setting, that may pass."""


@dataclass(slots=True)
class _Child:
    """The state of one program's process. After a reload, the draining process and its successor each have one.

    left_out: The nodes whose guests the process does not run, because they were held when it started.
    obstacle: The temporary condition that prevented the last start, or "".
    """

    program: Program
    state: str = "starting"
    pid: int = 0
    started_at: float = 0.0
    restarts: int = 0
    pause_s: float = 0.0
    start_at: float = 0.0
    kill_at: float = float("inf")
    ready_fd: int = -1
    is_replaced: bool = False
    left_out: frozenset[str] = frozenset()
    obstacle: str = ""


@dataclass(frozen=True, slots=True)
class SupervisorOptions:
    """The options of a Supervisor.

    title: The text that ps shows after the role and the node.
    grace_s: The time from SIGTERM to SIGKILL when the supervisor or a node stops, unless the Program has a longer one.
    reload_grace_s: The same time for a process that a reload has replaced.
    run_directory: The directory of the control socket, or None for no socket.
    hangup_stops: Whether SIGHUP (a closed terminal) stops everything instead of reloading.
    user: The user to switch to after the sockets are bound, or '' to keep the current user.
    """

    title: str
    grace_s: float = 1.5
    reload_grace_s: float = 30.0
    run_directory: Path | None = None
    hangup_stops: bool = False
    user: str = ""


class Supervisor:
    """The parent process that runs programs until it is asked to stop.

    plan: Returns the programs, and is called again on every reload. It raises CannotStart if the configuration is
    invalid. During a reload, the old programs then keep running.
    say: Prints one line on the terminal.
    on_ready: Called once, when all programs are serving.
    on_fork: Called in every child before its program runs.
    """

    def __init__(
        self,
        plan: Callable[[], Sequence[Program]],
        options: SupervisorOptions,
        *,
        say: Callable[[str], None],
        on_ready: Callable[[], None] = lambda: None,
        on_fork: Callable[[Program], None] = lambda program: None,
    ) -> None:
        self._started_s = time.monotonic()
        self._plan = plan
        self._options = options
        self._say = say
        self._on_ready = on_ready
        self._on_fork = on_fork
        self._children: list[_Child] = []
        self._sockets: dict[Address, socket.socket] = {}
        self._selector = selectors.DefaultSelector()
        self._is_stopping = False
        self._stop_began_s = 0.0
        self._was_ready = False
        self._refusal: tuple[str, ...] = ()
        self._reload_refusal = ""
        self._signal_fds: tuple[int, ...] = ()
        directory = options.run_directory
        self._control = ControlServer(directory, self._respond) if directory is not None else None
        self._handlers: dict[str, Callable[[Message], Message]] = {
            "status": self._status,
            "stop": self._stop_by_message,
            "reload": self._reload_by_message,
            "stop-node": self._stop_node,
            "start-node": self._start_node,
        }

    def run(self) -> int:
        """Starts all programs, supervises them until they have stopped, and returns an exit code.

        Raises CannotStart if a program cannot be planned or bound, or rejects its configuration at the first start. No
        process is left running in that case.
        """
        current.raise_descriptor_limit()
        current.use_one_heap()
        current.keep_large_blocks()
        current.collect_garbage_less_often()
        programs = list(self._plan())
        self._bind(programs)
        if self._options.user:
            try:
                current.drop_privileges(self._options.user)
            except current.CannotDropPrivileges as error:
                raise CannotStart([str(error)]) from None
        self._catch_signals()
        try:
            if self._control is not None:
                self._control.open(self._selector)
            current.freeze_heap()
            self._children = [_Child(program) for program in programs]
            for child in list(self._children):
                self._start(child)
            self._loop()
        finally:
            self._close()
        if self._refusal:
            raise CannotStart(self._refusal)
        return 0

    def add_command(self, name: str, handler: Callable[[Message], Message]) -> None:
        """Adds a command to the control socket. Its handler runs in this process, and may call the methods below."""
        self._handlers[name] = handler

    def reserve(self, addresses: Sequence[Address]) -> None:
        """Listens on addresses that the next reload will serve. Connections wait until then.

        Raises CannotListen, in which case no new socket stays open.
        """
        with ExitStack() as on_error:
            opened = {each: on_error.enter_context(listen(each)) for each in set(addresses) - self._sockets.keys()}
            on_error.pop_all()
        self._sockets.update(opened)

    def kill_role(self, role: str) -> None:
        """Kills every process that runs a program of this role, which the next reload starts again.

        Servers that shared such a process are restarted at once.
        """
        for child in list(self._children):
            parts = child.program.parts or (child.program,)
            others = tuple(part for part in parts if part.role != role)
            if len(others) == len(parts):
                continue
            has_successor = child.program.addresses and child.state not in ("held", "draining")
            _signal(child, signal.SIGKILL)
            self._drain(child, self._options.grace_s)
            if has_successor:
                self._children.append(_Child(replace(child.program, parts=others), is_replaced=child.is_replaced))
                self._start(self._children[-1])

    def reload(self) -> Message:
        """Reloads all processes, and returns the response of the command "reload"."""
        return self._reload_by_message({})

    # The loop

    def _loop(self) -> None:
        while self._children or not self._is_stopping:
            for key, _ in self._selector.select(self._next_deadline_s()):
                key.data()
            self._reap()
            if self._is_stopping:
                self._drain_servers()
            now = time.monotonic()
            for child in list(self._children):
                if child.state == "waiting" and child.start_at <= now:
                    self._start(child)
                elif child.kill_at <= now:
                    _signal(child, signal.SIGKILL)
                    child.kill_at = float("inf")

    def _next_deadline_s(self) -> float | None:
        deadlines = [child.start_at for child in self._children if child.state == "waiting"]
        deadlines += [child.kill_at for child in self._children if child.kill_at != float("inf")]
        return max(0.0, min(deadlines) - time.monotonic()) if deadlines else None

    def _catch_signals(self) -> None:
        read_fd, write_fd = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        self._signal_fds = (read_fd, write_fd)
        signal.set_wakeup_fd(write_fd, warn_on_full_buffer=False)
        for number in _SIGNALS:
            signal.signal(number, lambda *_: None)
        self._selector.register(read_fd, selectors.EVENT_READ, self._read_signals)

    def _read_signals(self) -> None:
        received = set(os.read(self._signal_fds[0], 256))
        if signal.SIGINT in received and self._is_stopping:
            self._hurry()
        elif signal.SIGTERM in received or signal.SIGINT in received:
            self._stop()
        elif signal.SIGHUP in received:
            if self._options.hangup_stops:
                self._stop()
            else:
                self._reload()

    # Starting

    def _bind(self, programs: Sequence[Program]) -> None:
        """Listens on every address of the programs that is not bound yet. On CannotStart, no new socket stays open."""
        needed = {address for program in programs for address in program.addresses}
        opened: dict[Address, socket.socket] = {}
        lines, are_missing = [], True
        for address in sorted(needed - self._sockets.keys()):
            program = next(part for each in programs for part in each.parts or (each,) if address in part.addresses)
            try:
                opened[address] = listen(address, program.backlog, is_dual_stack=program.is_dual_stack)
            except CannotListen as error:
                origin, are_missing = program.origin, are_missing and error.is_missing
                lines.append(f"{origin}: cannot listen on {error}" if origin else f"cannot listen on {error}")
        if lines:
            for sock in opened.values():
                sock.close()
            raise AddressNotUp(lines) if are_missing else CannotStart(lines)
        self._sockets.update(opened)

    def _start(self, child: _Child) -> None:
        child.left_out = child.program.guest_nodes & self._held_nodes()
        parts = tuple(part for part in child.program.parts if part.node not in child.left_out)
        read_fd, write_fd = os.pipe2(os.O_CLOEXEC)
        parent_pid = os.getpid()
        current.flush_output()
        # Until the child has its own handlers, a signal to it would be written to the parent's wakeup pipe.
        signal.pthread_sigmask(signal.SIG_BLOCK, _SIGNALS)
        pid = current.fork()
        if pid == 0:
            os.close(read_fd)
            self._run_child(replace(child.program, parts=parts), parent_pid, write_fd)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, _SIGNALS)
        os.close(write_fd)
        child.pid, child.state, child.ready_fd = pid, "starting", read_fd
        child.started_at = time.monotonic()
        self._selector.register(read_fd, selectors.EVENT_READ, lambda: self._read_from(child))

    def _run_child(self, program: Program, parent_pid: int, ready_fd: int) -> None:
        """Runs the program in the child process. Never returns into the parent's code."""
        code, worker = 1, None
        try:
            current.die_with_parent(parent_pid)
            close_new_files()
            current.set_title(program.role, program.node, self._options.title)
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            sockets = self._close_inherited_descriptors(program)
            # The child gets the longer period. On a full stop, the parent's SIGKILL arrives earlier.
            grace_s = max(self._options.grace_s, self._options.reload_grace_s)
            worker = Worker(program, sockets, grace_s if program.grace_s is None else program.grace_s, ready_fd)
            worker.listen_for_stop()
            signal.pthread_sigmask(signal.SIG_UNBLOCK, _SIGNALS)
            note_event_loop()
            self._on_fork(program)
            program.run(worker)
            code = 0
        except CannotStart as error:
            code = EX_TEMPFAIL if error.is_temporary else EX_CONFIG
            for line in () if error.is_temporary else error.lines:
                _log.error("cannot start process=%s reason=%s", program, line)
            if worker is not None:
                worker.refuse(error.lines, is_temporary=error.is_temporary)
        except SystemExit as error:
            code = error.code if isinstance(error.code, int) else 1
        except BaseException:  # The process boundary: log the error and exit. The parent restarts the program.
            _log.exception("died process=%s", program)
        finally:
            current.flush_output()
            os._exit(code)

    def _close_inherited_descriptors(self, program: Program) -> dict[Address, socket.socket]:
        """Closes the descriptors inherited from the parent, so that a socket that the parent closes is fully closed."""
        self._selector.close()
        for fd in self._signal_fds:
            os.close(fd)
        if self._control is not None:
            self._control.close_descriptors()
        for child in self._children:
            if child.ready_fd >= 0:
                os.close(child.ready_fd)
        for address in self._sockets.keys() - set(program.addresses):
            self._sockets[address].close()
        return {address: self._sockets[address] for address in program.addresses}

    def _read_from(self, child: _Child) -> None:
        """Reads a child's readiness or refusal message, or the end of its pipe if it died before it sent one."""
        received = os.read(child.ready_fd, len(REFUSAL) + REFUSAL_BYTES)
        self._forget_ready_fd(child)
        if not received or child.state != "starting":
            return
        if received.startswith((REFUSAL, POSTPONEMENT)):
            lines = received[1:].decode("utf-8", "replace").split("\n")
            is_reloading = self._was_ready and any(other.is_replaced for other in self._children)
            if received.startswith(REFUSAL) or is_reloading:
                self._refused(lines)
            else:
                self._postponed(child, "; ".join(lines))
            return
        child.state, child.obstacle = "ready", ""
        if child.restarts:
            self._report(f"{child.program}: running again, pid {child.pid}")
        self._retire_replaced()
        if not self._was_ready and self._state() == "ready":
            self._was_ready = True
            current.notify_systemd("READY=1")
            self._on_ready()

    def _postponed(self, child: _Child, obstacle: str) -> None:
        """Handles a program that waits for a service. Each cause is reported once, and not at every attempt."""
        if all(other.obstacle != obstacle for other in self._children):
            self._report(f"{child.program} is waiting, and tries again until it can start: {obstacle}")
        child.obstacle = obstacle
        current.notify_systemd(f"EXTEND_TIMEOUT_USEC={int(_ATTEMPT_S * 1e6)}")

    def _refused(self, lines: list[str]) -> None:
        """Handles a program that has rejected its configuration.

        At the first start this stops the supervisor, and during a reload it cancels the reload. A program that was
        being restarted after it died is retried.
        """
        replaced = [child for child in self._children if child.is_replaced]
        if not self._was_ready and not self._is_stopping:
            self._refusal = tuple(lines)
            self._stop()
        elif replaced:
            self._reload_refusal = "; ".join(lines)
            for line in lines:
                self._report(f"reload refused: {line}")
            names = {child.program.name for child in replaced}
            for child in list(self._children):
                if child.is_replaced:
                    child.is_replaced = False
                elif child.program.name in names:
                    self._drain(child, self._options.grace_s)
            current.notify_systemd("READY=1")

    def _forget_ready_fd(self, child: _Child) -> None:
        if child.ready_fd >= 0:
            self._selector.unregister(child.ready_fd)
            os.close(child.ready_fd)
            child.ready_fd = -1

    # Exits

    def _reap(self) -> None:
        for child in list(self._children):
            if not child.pid:
                continue
            pid, status = os.waitpid(child.pid, os.WNOHANG)
            if pid:
                self._ended(child, os.waitstatus_to_exitcode(status))

    def _ended(self, child: _Child, code: int) -> None:
        pid, child.pid, child.kill_at = child.pid, 0, float("inf")
        is_done = child.program.runs_once and code == 0
        if is_done and child.ready_fd >= 0:
            self._read_from(child)
        self._forget_ready_fd(child)
        if is_done or child.state == "draining" or child.is_replaced or self._is_stopping:
            self._children.remove(child)
            if child.is_replaced and child.program.serves_clients:
                self._retire_replaced()
            return
        if child.state == "held":
            return
        lived_s = time.monotonic() - child.started_at
        child.pause_s = 0.0 if lived_s >= _STEADY_S else min(_PAUSE_MAX_S, max(_PAUSE_FIRST_S, child.pause_s * 2))
        child.state, child.start_at = "waiting", time.monotonic() + child.pause_s
        if code == EX_TEMPFAIL:
            return
        child.restarts += 1
        reason = f"killed by {_SIGNAL_NAMES.get(-code, f'signal {-code}')}" if code < 0 else f"exit code {code}"
        self._report(f"{child.program}: pid {pid} died ({reason}); starting it again in {child.pause_s:g} s")

    def _stop(self) -> None:
        if self._is_stopping:
            return
        self._is_stopping, self._stop_began_s = True, time.monotonic()
        current.notify_systemd("STOPPING=1")
        current.notify_systemd(f"EXTEND_TIMEOUT_USEC={int((self._stop_timeout_s() + _EXIT_S) * 1e6)}")
        _log.info("stopping processes=%d", len(self._children))
        for child in list(self._children):
            if child.program.serves_clients or not child.program.addresses or child.state != "ready":
                self._drain(child, self._grace_s(child))
        self._close_unused()

    def _drain_servers(self) -> None:
        """Begins the second phase of a stop, once no program serves clients."""
        if any(child.program.serves_clients for child in self._children):
            return
        elapsed_s = time.monotonic() - self._stop_began_s
        for child in [child for child in self._children if child.state != "draining"]:
            self._drain(child, max(self._options.grace_s, self._grace_s(child) - elapsed_s))
        self._close_unused()

    def _hurry(self) -> None:
        """Stops waiting for requests, after a second Ctrl-C."""
        for child in list(self._children):
            self._drain(child, self._options.grace_s)

    def _grace_s(self, child: _Child) -> float:
        """Returns the time that a process gets to stop. One that a signal has frozen cannot finish its requests."""
        is_frozen = child.pid and os.waitid(os.P_PID, child.pid, _PEEK) is not None
        return self._options.grace_s if is_frozen else max(self._options.grace_s, child.program.grace_s or 0.0)

    def _stop_timeout_s(self) -> float:
        """Returns the longest time from the start of a stop to the last SIGKILL."""
        return max(map(self._grace_s, self._children), default=0.0) + self._options.grace_s + 2 * _KILL_MARGIN_S

    def _drain(self, child: _Child, grace_s: float) -> None:
        """Asks a process to finish its current work. It is killed if that takes longer than grace_s."""
        if not child.pid:
            self._children.remove(child)
            return
        child.state = "draining"
        child.kill_at = min(child.kill_at, time.monotonic() + grace_s + _KILL_MARGIN_S)
        _signal(child, signal.SIGTERM)

    # Reload: new workers start from the new configuration, and the old ones drain once the new ones serve.

    def _reload(self, node: str | None = None) -> tuple[str, ...]:
        """Replaces all processes, or those of one node.

        If the configuration is invalid, changes nothing and returns the problems.
        """
        if self._is_stopping:
            return ("stopping",)
        self._reload_refusal = ""
        current.notify_systemd(f"RELOADING=1\nMONOTONIC_USEC={time.monotonic_ns() // 1000}")
        try:
            planned = self._plan()
            names = self._names_to_reload(planned, node)
            programs = [program for program in planned if program.name in names]
            held = self._held_nodes()
            self._bind([program for program in programs if program.node not in held])
        except CannotStart as error:
            for line in error.lines:
                self._report(f"reload refused: {line}")
            current.notify_systemd("READY=1")
            return error.lines
        for child in list(self._children):
            if child.program.name not in names:
                continue
            if child.state in ("held", "waiting"):
                self._children.remove(child)
            elif child.state != "draining":
                child.is_replaced = True
        current.freeze_heap()
        fresh = [_Child(program, "held" if program.node in held else "starting") for program in programs]
        self._children += fresh
        for child in fresh:
            if child.state != "held":
                self._start(child)
        self._report("reloading the configuration")
        self._retire_replaced()
        return ()

    def _names_to_reload(self, planned: Sequence[Program], node: str | None) -> set[tuple[str, str, int]]:
        """Returns the names of the old and new processes that run a program of the node, or all names for None."""
        running = [child.program for child in self._children if child.state != "draining"]
        if {each.name for each in planned if each.guest_nodes} != {each.name for each in running if each.guest_nodes}:
            node = None  # The programs of other nodes move to other processes too.
        return {each.name for each in (*planned, *running) if node in (None, each.node, *each.guest_nodes)}

    def _retire_replaced(self) -> None:
        """Drains the old processes as soon as every new one is ready, and closes unused sockets."""
        old = [child for child in self._children if child.is_replaced and child.state != "draining"]
        new = [child for child in self._children if not child.is_replaced and child.state not in ("draining", "held")]
        if not old or self._is_stopping or any(child.state != "ready" for child in new):
            return
        served = {address for child in new for address in child.program.addresses}
        has_clients = any(child.is_replaced and child.program.serves_clients for child in self._children)
        for child in old:
            if not has_clients or child.program.serves_clients or served.issuperset(child.program.addresses):
                self._drain(child, max(self._options.reload_grace_s, self._grace_s(child)))
        self._close_unused()
        if not any(child.is_replaced and child.state != "draining" for child in self._children):
            current.notify_systemd("READY=1")
            self._report("reloaded")

    def _close_unused(self) -> None:
        used = {
            address
            for child in self._children
            if child.state not in ("held", "draining")
            for address in child.program.addresses
        }
        for address in self._sockets.keys() - used:
            self._sockets.pop(address).close()

    # The control socket

    def _respond(self, message: Message) -> Message:
        handler = self._handlers.get(str(message.get("do")))
        if handler is None:
            return {"ok": False, "error": f"expected one of {', '.join(self._handlers)}"}
        return handler(message)

    def _status(self, message: Message) -> Message:
        rows: list[dict[str, Any]] = [
            {"pid": os.getpid(), "role": "supervisor", "node": "-", "device": "", "ports": [], "state": self._state()}
        ]
        rows += [
            {
                "pid": None if program.node in child.left_out else child.pid or None,
                "role": program.role,
                "node": program.node,
                "device": program.device,
                "ports": [port for _, port in program.addresses],
                "state": "held" if program.node in child.left_out else child.state,
                "worker": program.index,
                "restarts": child.restarts,
            }
            for child in self._children
            for program in child.program.parts or (child.program,)
            if not (program.node in child.left_out and child.state == "draining")
        ]
        status = {"ok": True, "directory": self._options.title, "state": self._state(), "processes": rows}
        status |= {"release": __version__, "started_s": time.time() - (time.monotonic() - self._started_s)}
        return status | ({"reload_refusal": self._reload_refusal} if self._reload_refusal else {})

    def _state(self) -> str:
        if self._is_stopping:
            return "stopping"
        running = [child for child in self._children if child.state not in ("held", "draining")]
        return "ready" if all(child.state == "ready" for child in running) else "starting"

    def _stop_by_message(self, message: Message) -> Message:
        self._stop()
        return {"ok": True, "pid": os.getpid(), "timeout_s": self._stop_timeout_s()}

    def _reload_by_message(self, message: Message) -> Message:
        """Reloads all processes, or only those of the message's "node". The proxy's node is "-"."""
        problems = self._reload(message.get("node"))
        return {"ok": False, "error": "; ".join(problems)} if problems else {"ok": True}

    def _stop_node(self, message: Message) -> Message:
        """Holds a node down. Its processes end, by SIGKILL if "kill" is set, and its ports refuse connections."""
        node = str(message.get("node"))
        children = [child for child in self._children if child.program.node == node and child.state != "draining"]
        if not children or node == "-":
            return {"ok": False, "error": f"no node {node!r}; there are {', '.join(self._nodes())}"}
        for child in children:
            child.state = "held"
            if child.pid and message.get("kill"):
                _signal(child, signal.SIGKILL)
            elif child.pid:
                _signal(child, signal.SIGTERM)
                child.kill_at = time.monotonic() + self._grace_s(child) + _KILL_MARGIN_S
        self._close_unused()
        children += self._replace_hosts_of(node, is_killed=bool(message.get("kill")))
        self._report(
            f"node {node}: {'killed' if message.get('kill') else 'stopped'}; it stays down until it is started"
        )
        return {"ok": True, "pids": [child.pid for child in children if child.pid]}

    def _start_node(self, message: Message) -> Message:
        node = str(message.get("node"))
        held = [child for child in self._children if child.program.node == node and child.state == "held"]
        if not held:
            return {"ok": False, "error": f"node {node!r} is not stopped"}
        if any(child.pid for child in held):
            return {"ok": False, "error": f"node {node!r} is still stopping"}
        try:
            self._bind([child.program for child in held])
        except CannotStart as error:
            return {"ok": False, "error": "; ".join(error.lines)}
        for child in held:
            self._start(child)
        self._replace_hosts_of(node)
        self._report(f"node {node}: started")
        return {"ok": True}

    def _replace_hosts_of(self, node: str, *, is_killed: bool = False) -> list[_Child]:
        """Restarts the processes in which a node has guests, and returns the old ones.

        The successor starts at once, because a process cannot exit while one of its threads waits for a hung drive.
        """
        hosts = [child for child in self._children if node in child.program.guest_nodes and child.state != "draining"]
        for host in hosts:
            if is_killed:
                _signal(host, signal.SIGKILL)
            self._drain(host, self._options.grace_s)
            successor = _Child(host.program, restarts=host.restarts, is_replaced=host.is_replaced)
            self._children.append(successor)
            self._start(successor)
        return hosts

    def _held_nodes(self) -> set[str]:
        return {child.program.node for child in self._children if child.state == "held"}

    def _nodes(self) -> list[str]:
        return sorted({child.program.node for child in self._children} - {"-"})

    def _report(self, text: str) -> None:
        _log.warning("%s", text)
        self._say(text)

    def _close(self) -> None:
        """Kills all children and closes all sockets, so that nothing is left even if the loop has failed."""
        for child in self._children:
            _signal(child, signal.SIGKILL)
        for child in self._children:
            if child.pid:
                os.waitpid(child.pid, 0)
        if self._control is not None:
            self._control.close()
        for sock in self._sockets.values():
            sock.close()
        signal.set_wakeup_fd(-1)
        self._selector.close()
        for fd in self._signal_fds:
            os.close(fd)


def _signal(child: _Child, number: signal.Signals) -> None:
    """Signals a child. Only a child that has not been reaped has a pid here, so the pid cannot have been reused."""
    if child.pid:
        os.kill(child.pid, number)
