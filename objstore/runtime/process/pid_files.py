"""Pid files, and the check that a pid still belongs to the process that was started.

    <run dir>/<server>.pid             for the only configuration of a server
    <run dir>/<server>/<number>.pid    for the configuration <server's directory>/<number>.conf

A file holds the pid of the process that supervises the others. After a reboot, another process may have that pid. A
process is therefore accepted only if its command line names the server and its configuration.
"""

import os
import signal
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from objstore.runtime.process.table import ONCE, TITLE, ProcessInfo, read_process, signal_if


@dataclass(frozen=True, slots=True)
class PidFile:
    """The pid file of one server.

    server: The server's name as it appears in process titles, such as object-server.
    conf: The configuration file or directory that the server was started with.
    """

    path: Path
    server: str
    conf: Path

    def process(self) -> ProcessInfo | None:
        """Returns the running process, or None if there is no file or its pid does not belong to this server."""
        pid = _pid_in(self.path)
        found = read_process(pid) if pid else None
        return found if found is not None and self._is_ours(found) else None

    def write(self, pid: int) -> None:
        """Writes the file atomically. Raises OSError."""
        self.path.parent.mkdir(parents=True, exist_ok=True)
        temporary = self.path.with_name(f".{self.path.name}.new")
        temporary.write_text(f"{pid}\n")
        os.replace(temporary, self.path)

    def remove(self) -> None:
        self.path.unlink(missing_ok=True)

    def send(self, number: signal.Signals) -> bool:
        """Signals the process if the pid still belongs to this server. Raises PermissionError."""
        pid = _pid_in(self.path)
        return pid > 0 and signal_if(pid, number, self._is_ours)

    def _is_ours(self, process: ProcessInfo) -> bool:
        if process.role:
            return process.title.removesuffix(ONCE) == f"{TITLE} {self.server} - {self.conf}"
        # The process has not set its title yet, so it still has its original command line.
        arguments = set(process.arguments)
        return arguments.issuperset(command_of(self.server)) and str(self.conf) in arguments


def command_of(server: str) -> tuple[str, ...]:
    """Returns the arguments that make Python run a server or daemon."""
    return "-m", "objstore.cli.services", server


def pids_in(directory: Path) -> Iterator[int]:
    """Yields the pids in all pid files below a run directory."""
    for path in (*directory.glob("*.pid"), *directory.glob("*/*.pid")):
        pid = _pid_in(path)
        if pid:
            yield pid


def _pid_in(path: Path) -> int:
    """Returns the pid in a file, or 0 if the file is missing or holds no pid."""
    try:
        text = path.read_text(encoding="ascii").strip()
    except OSError, UnicodeError:
        return 0
    return int(text) if text.isdigit() and len(text) <= 10 else 0
