"""The objstore processes on this host, recognized by their titles: objstore <role> <node> <file or directory>.

The table is read from /proc. A pid can be reused before the caller acts on it. To send a signal, signal_if() therefore
opens a pidfd first, then verifies the process, and then signals through the pidfd.
"""

import os
import signal
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

from objstore.runtime.host import kernel

TITLE = "objstore"
ONCE = " once"
"""The end of the title of a daemon that runs a single pass."""
_PROC = Path("/proc")
_TICKS = os.sysconf("SC_CLK_TCK")


@dataclass(frozen=True, slots=True)
class ProcessInfo:
    """One process, as /proc describes it.

    age_s: The time since the process started.
    arguments: Its command line, as ps shows it. If the process has set its title, the title is the only argument.
    unit: The systemd service that it runs in, or "" for none.
    """

    pid: int
    parent_pid: int
    age_s: float
    arguments: tuple[str, ...]
    unit: str = ""

    @property
    def title(self) -> str:
        return " ".join(self.arguments)

    @property
    def role(self) -> str:
        """The role, such as object-server or supervisor, or "" if the process has not set its title yet."""
        words = self.title.split(" ")
        return words[1] if words[0] == TITLE and len(words) > 1 else ""


def read_process(pid: int, proc: Path = _PROC) -> ProcessInfo | None:
    """Returns the current state of any process, or None if it does not exist or is a zombie."""
    try:
        fields = (proc / str(pid) / "stat").read_text(errors="replace").rpartition(")")[2].split()
        words = (proc / str(pid) / "cmdline").read_bytes().decode("utf-8", "replace").rstrip("\0 ").split("\0")
        uptime_s = float((proc / "uptime").read_text().split()[0])
    except OSError, ValueError, IndexError:
        return None
    if fields[0] in ("Z", "X"):
        return None
    return ProcessInfo(pid, int(fields[1]), uptime_s - int(fields[19]) / _TICKS, tuple(words), _unit_of(pid, proc))


def _unit_of(pid: int, proc: Path) -> str:
    """Returns the systemd service of a process, or "" if it has none or its cgroup cannot be read."""
    try:
        lines = (proc / str(pid) / "cgroup").read_text(errors="replace").split()
    except OSError:
        return ""
    return next((part for line in lines for part in line.split("/") if part.endswith(".service")), "")


def objstore_processes(proc: Path = _PROC) -> list[ProcessInfo]:
    """Returns all processes that have an objstore title, oldest first."""
    found = [read_process(int(entry.name), proc) for entry in proc.iterdir() if entry.name.isdecimal()]
    return sorted((each for each in found if each is not None and each.role), key=lambda each: -each.age_s)


def root_of(one: ProcessInfo, by_pid: Mapping[int, ProcessInfo]) -> ProcessInfo:
    """Returns the topmost objstore ancestor of a process, which may be the process itself."""
    seen: set[int] = set()
    while one.parent_pid in by_pid and one.pid not in seen:
        seen.add(one.pid)
        one = by_pid[one.parent_pid]
    return one


def signal_if(pid: int, number: signal.Signals, is_meant: Callable[[ProcessInfo], bool]) -> bool:
    """Sends a signal to a process if is_meant() accepts it. Raises PermissionError.

    Returns False if the process has exited, or if the pid now belongs to another process.
    """
    try:
        fd = kernel.pidfd_open(pid)
    except ProcessLookupError:
        return False
    try:
        found = read_process(pid)
        if found is None or not is_meant(found):
            return False
        kernel.pidfd_send_signal(fd, number)
        return True
    except ProcessLookupError:
        return False
    finally:
        os.close(fd)


def indexed(processes: Iterable[ProcessInfo]) -> dict[int, ProcessInfo]:
    return {each.pid: each for each in processes}
