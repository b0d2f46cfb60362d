"""Runs a command and leaves none of its processes behind: python -m tests.support.no_orphans COMMAND...

bin/runtests runs pytest through this module. Tests start servers, some in their own sessions, which would survive if
pytest died. This process adopts every descendant whose parent exits (PR_SET_CHILD_SUBREAPER, prctl(2)), so it can find
and kill all that remain after the command. It touches no other process.

SIGINT, SIGTERM and SIGHUP are forwarded to the command's process group as one SIGINT, like Ctrl-C in a terminal, so
that pytest tears down its fixtures. The command is killed if that takes longer than PATIENCE_S, or at the second
SIGINT. The exit code is the command's.
"""

import ctypes
import os
import signal
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from types import FrameType

PATIENCE_S = 30
_PR_SET_CHILD_SUBREAPER = 36
_POLL_S = 0.01


def main(argv: Sequence[str]) -> int:
    if ctypes.CDLL(None, use_errno=True).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) != 0:
        raise OSError(ctypes.get_errno(), "prctl(PR_SET_CHILD_SUBREAPER)")
    command = _Command(argv)
    code = command.wait()
    for line in _end_all():
        print(f"left behind, and ended: {line}", file=sys.stderr)
    return code


class _Command:
    """The command, in its own process group so that a terminal's signals do not reach it twice."""

    def __init__(self, argv: Sequence[str]) -> None:
        self._is_interrupted = False
        self._waiting: list[signal.Signals] = []
        self._pid = 0
        # Handle SIGINT even if it is ignored, as in a script's background job. Leave SIGHUP ignored under nohup.
        is_deaf = signal.getsignal(signal.SIGHUP) == signal.SIG_IGN
        for number in (signal.SIGINT, signal.SIGTERM, *(() if is_deaf else (signal.SIGHUP,))):
            signal.signal(number, self._pass_on)
        signal.signal(signal.SIGALRM, lambda number, frame: self._send(signal.SIGKILL))
        self._pid = os.posix_spawnp(argv[0], argv, os.environ, setpgroup=0)
        for number in self._waiting:
            self._pass_on(number, None)

    def wait(self) -> int:
        """Returns the exit code, or 128 plus the number of the fatal signal. Reaps adopted processes meanwhile."""
        pid, status = 0, 0
        while pid != self._pid:
            pid, status = os.waitpid(-1, 0)
        self._pid = 0
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGALRM):
            signal.signal(number, signal.SIG_IGN)  # The remaining work is bounded, and the exit code is known.
        code = os.waitstatus_to_exitcode(status)
        return code if code >= 0 else 128 - code

    def _pass_on(self, number: int, frame: FrameType | None) -> None:
        if not self._pid:
            self._waiting.append(signal.Signals(number))
        elif not self._is_interrupted:
            self._is_interrupted = True
            signal.alarm(PATIENCE_S)
            self._send(signal.SIGINT)
        elif number == signal.SIGINT:
            self._send(signal.SIGKILL)

    def _send(self, number: signal.Signals) -> None:
        """Signals the process group. Only wait() reaps the process, so its id cannot have been reused."""
        if self._pid:
            os.killpg(self._pid, number)


def _end_all() -> list[str]:
    """Kills all descendants repeatedly until none is left. Returns a line that describes each."""
    lines: dict[int, str] = {}
    give_up_s = time.monotonic() + PATIENCE_S
    while found := _descendants(os.getpid()):
        for pid in found:
            lines.setdefault(pid, f"pid {pid}: {_command_line(pid)}")
            try:
                os.kill(pid, signal.SIGKILL)
            except ProcessLookupError:
                pass
        if time.monotonic() > give_up_s:
            return [*lines.values(), f"which does not die: {found}"]
        time.sleep(_POLL_S)
        reap()
    return list(lines.values())


def reap() -> None:
    """Reaps all children that have exited."""
    try:
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass
    except ChildProcessError:
        pass


def _descendants(ancestor: int) -> list[int]:
    """Returns the living descendants of a process."""
    children: dict[int, list[int]] = {}
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit():
            try:
                state, parent = (entry / "stat").read_text().rpartition(")")[2].split()[:2]
            except OSError:
                continue  # The process has exited in the meantime.
            if state != "Z":
                children.setdefault(int(parent), []).append(int(entry.name))
    found, waiting = [], [ancestor]
    while waiting:
        below = children.get(waiting.pop(), [])
        found += below
        waiting += below
    return found


def _command_line(pid: int) -> str:
    try:
        return Path(f"/proc/{pid}/cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace")[:200]
    except OSError:
        return "gone"


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
