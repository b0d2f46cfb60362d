"""The actions of objstore-init: starting detached processes, and signalling the processes that its pid files name.

A start is complete when the process sends READY=1 to the service manager's socket, which this command provides during
the start. The process's standard error goes to <run dir>/<server>.err and is shown if the start fails. For later
output, set log_file, which is rotated.
"""

import contextlib
import fcntl
import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from objstore.cli.terminal import FAILED, CommandError, Terminal
from objstore.runtime.config.server import ROLE_PORTS
from objstore.runtime.polling import polls
from objstore.runtime.process.pid_files import PidFile, command_of

READY_WITHIN_S = 60.0
_POLL_S = 0.05
_ERROR_LINES = 20
_SERVICE_MANAGER_VARIABLES = ("NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID")


@dataclass(frozen=True, slots=True)
class StartOptions:
    """The options for starting processes.

    is_once: Run one pass of a daemon.
    is_foreground: Stay attached to the terminal until the process exits.
    waits: Wait until the process is ready, or until its pass has finished.
    """

    is_once: bool
    is_foreground: bool
    waits: bool

    @property
    def is_attached(self) -> bool:
        """Whether this command runs for as long as the processes that it starts."""
        return self.is_foreground or (self.is_once and self.waits)


def start(files: Sequence[PidFile], how: StartOptions, run_dir: Path, terminal: Terminal) -> bool:
    """Starts the processes and returns whether all of them are running or, with is_once, have succeeded."""
    if how.is_once:
        servers = [file.server for file in files if file.server in ROLE_PORTS]
        for server in servers:
            terminal.say(f"{server}: skipped, because only daemons can run a single pass")
        files = [file for file in files if file.server not in ROLE_PORTS]
    if how.is_attached:
        with _run_dir_lock(run_dir):
            children = [_spawn(file, how, None, terminal) for file in files]
        # Wait outside the lock, because this may take hours.
        return all([child is not None and _wait_for_end(child, terminal) for child in children])
    with _run_dir_lock(run_dir):
        # Start all processes before waiting for any, because most of the start time is spent loading code.
        starts = [_begin(file, how, terminal) for file in files]
        return all([_finish_start(pending, terminal) for pending in starts])


def _begin(file: PidFile, how: StartOptions, terminal: Terminal) -> _PendingStart:
    manager = _Manager() if how.waits else None
    child = _spawn(file, how, manager, terminal)
    if child is not None and manager is None:
        terminal.say(f"{file.server}: started, pid {child.process.pid} ({file.conf})")
    return _PendingStart(file, child, manager)


def _finish_start(pending: _PendingStart, terminal: Terminal) -> bool:
    """Waits for a start and returns whether the process is running, even if it was running before."""
    try:
        if pending.child is None:
            return pending.file.process() is not None
        return pending.manager is None or pending.manager.wait(pending.child, terminal)
    finally:
        if pending.manager is not None:
            pending.manager.close()


def stop(files: Sequence[PidFile], wait_s: float, kills_then: bool, terminal: Terminal) -> bool:
    """Sends SIGTERM to the processes, waits up to wait_s seconds, and returns whether all have exited.

    A wait_s of 0 does not wait. With kills_then, the remaining processes are killed.
    """
    signalled = _signal_all(files, signal.SIGTERM, terminal)
    left = _wait_until_gone(signalled, wait_s) if wait_s else []
    if left and kills_then:
        for file in left:
            terminal.report_problem(f"{file.server}: still running after {wait_s:g} s; killed")
        return kill(left, wait_s, terminal)
    for file in left:
        terminal.report_problem(
            f"{file.server}: still running after {wait_s:g} s ({file.conf}); use --kill-after-timeout to kill it"
        )
    return not left


def kill(files: Sequence[PidFile], wait_s: float, terminal: Terminal) -> bool:
    """Sends SIGKILL and returns whether all processes have exited. The kernel then terminates their workers too."""
    left = _wait_until_gone(_signal_all(files, signal.SIGKILL, terminal), max(wait_s, 1.0))
    return not left


def reload(files: Sequence[PidFile], terminal: Terminal) -> bool:
    """Sends SIGHUP and returns whether all processes were running and received it."""
    return len(_signal_all(files, signal.SIGHUP, terminal)) == len(files)


def _signal_all(files: Sequence[PidFile], number: signal.Signals, terminal: Terminal) -> list[PidFile]:
    """Returns the pid files of the processes that received the signal. Stale pid files are removed."""
    signalled = []
    for file in files:
        try:
            is_signalled = file.send(number)
        except PermissionError:
            raise CommandError(
                f"{file.server}: the process belongs to another user; try as root", code=FAILED
            ) from None
        if is_signalled:
            terminal.say(f"{file.server}: {number.name} sent ({file.conf})")
            signalled.append(file)
        else:
            terminal.say(f"{file.server}: not running ({file.conf})")
            file.remove()
    return signalled


def _wait_until_gone(files: Sequence[PidFile], wait_s: float) -> list[PidFile]:
    """Returns the pid files of the processes that still run after wait_s, and removes the others."""
    left = list(files)
    for _ in polls(wait_s, _POLL_S):
        for file in list(left):
            if file.process() is None:
                file.remove()
                left.remove(file)
        if not left:
            break
    return left


@dataclass(frozen=True, slots=True)
class _Child:
    file: PidFile
    process: subprocess.Popen[bytes]
    errors: Path


def _spawn(file: PidFile, how: StartOptions, manager: _Manager | None, terminal: Terminal) -> _Child | None:
    """Starts one process. Prints the reason and returns None if it is already running or cannot be started."""
    running = file.process()
    if running is not None:
        terminal.say(f"{file.server}: already running, pid {running.pid} ({file.conf})")
        return None
    errors = file.path.with_suffix(".err")
    environ = {name: value for name, value in os.environ.items() if name not in _SERVICE_MANAGER_VARIABLES}
    if manager is not None:
        environ[_SERVICE_MANAGER_VARIABLES[0]] = manager.address
    try:
        errors.parent.mkdir(parents=True, exist_ok=True)
        with open(os.devnull, "rb") as nothing, open(errors, "wb") as sink:
            process = subprocess.Popen(
                [sys.executable, "-P", *command_of(file.server), str(file.conf), *(["--once"] * how.is_once)],
                env=environ,
                stdin=nothing,
                stdout=None if how.is_attached else sink,
                stderr=None if how.is_attached else sink,
                start_new_session=not how.is_attached,
                cwd="/",
            )
        file.write(process.pid)
    except OSError as error:
        terminal.report_problem(f"{file.server}: cannot be started ({error})")
        return None
    return _Child(file, process, errors)


@dataclass(frozen=True, slots=True)
class _PendingStart:
    """A start in progress.

    child: None if the process was already running or could not be started.
    manager: None if the command does not wait.
    """

    file: PidFile
    child: _Child | None
    manager: _Manager | None


class _Manager:
    """A service manager's notification socket for one start. It must not be used again after wait() has returned."""

    def __init__(self) -> None:
        self._directory = tempfile.TemporaryDirectory(prefix="objstore-init-")
        self.address = f"{self._directory.name}/notify"
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC)
        self._socket.bind(self.address)
        self._socket.settimeout(_POLL_S)
        # A server that has switched to another user must still be able to send READY.
        os.chmod(self._directory.name, 0o711)
        os.chmod(self.address, 0o622)

    def close(self) -> None:
        self._socket.close()
        self._directory.cleanup()

    def wait(self, child: _Child, terminal: Terminal) -> bool:
        """Waits for READY=1 and returns whether it arrived in time."""
        file = child.file
        deadline = time.monotonic() + READY_WITHIN_S
        while time.monotonic() < deadline:
            with contextlib.suppress(TimeoutError):
                if self._socket.recv(4096).startswith(b"READY=1"):
                    terminal.say(f"{file.server}: running, pid {child.process.pid} ({file.conf})")
                    return True
            if child.process.poll() is not None:
                return _not_started(child, terminal)
        terminal.report_problem(
            f"{file.server}: not ready after {READY_WITHIN_S:g} s; it may still be starting, see {child.errors}"
        )
        return False


def _not_started(child: _Child, terminal: Terminal) -> bool:
    child.file.remove()
    terminal.report_problem(f"{child.file.server}: exited with code {child.process.returncode} ({child.file.conf})")
    for line in child.errors.read_text(errors="replace").splitlines()[-_ERROR_LINES:]:
        terminal.report_problem(f"  {line.removeprefix('objstore: ')}")
    return False


def _wait_for_end(child: _Child, terminal: Terminal) -> bool:
    try:
        code = child.process.wait()
    except KeyboardInterrupt:  # The child has received the interrupt too.
        child.process.terminate()
        code = child.process.wait()
    child.file.remove()
    if code:
        terminal.report_problem(f"{child.file.server}: exited with code {code} ({child.file.conf})")
    return code == 0


@contextlib.contextmanager
def _run_dir_lock(run_dir: Path) -> Iterator[None]:
    """Locks the run directory, so that concurrent commands cannot start the same server twice."""
    try:
        run_dir.mkdir(parents=True, exist_ok=True)
        fd = os.open(run_dir, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    except OSError as error:
        raise CommandError(f"{run_dir}: cannot be used for pid files ({error.strerror})") from None
    try:
        fcntl.flock(fd, fcntl.LOCK_EX)
        yield
    finally:
        os.close(fd)
