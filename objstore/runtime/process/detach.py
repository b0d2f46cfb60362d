"""Daemonization: the command forks, the child becomes the supervisor, and the parent waits until it is ready.

The child sends lines for the terminal to its parent through a pipe. The last line carries an exit code. If the child
dies without sending one, the parent reports that.
"""

import os
from collections.abc import Callable
from pathlib import Path

from objstore.runtime.disk.errors import unless_full
from objstore.runtime.host.writes import write_all
from objstore.runtime.process import current

_EXIT = "\0exit "


class Reporter:
    """The child's end of the pipe to the waiting parent. It discards all output after done()."""

    def __init__(self, fd: int) -> None:
        self._fd = fd

    def say(self, text: str) -> None:
        if self._fd >= 0:
            write_all(self._fd, text.replace("\n", " ").encode("utf-8", "backslashreplace") + b"\n")

    def done(self, code: int) -> None:
        """Lets the parent exit with the given code."""
        if self._fd >= 0:
            write_all(self._fd, f"{_EXIT}{code}\n".encode())
            os.close(self._fd)
            self._fd = -1

    def hang_up(self) -> None:
        """Closes the copy of the pipe in a process that was forked from the background process."""
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1


def detach(run: Callable[[Reporter], int], hear: Callable[[str], None], stderr: Path) -> int:
    """Runs a function in the background. In the foreground, returns the code that was passed to Reporter.done().

    run: Called in the child with its Reporter, in a new session without a terminal. It returns the child's exit code.
    hear: Called in the parent for every line that the child reports.
    stderr: The file that receives the child's standard error, such as uncaught tracebacks.
    """
    read_fd, write_fd = os.pipe2(os.O_CLOEXEC)
    current.flush_output()
    if current.fork() == 0:
        os.close(read_fd)
        _run_detached(run, Reporter(write_fd), stderr)
    os.close(write_fd)
    with os.fdopen(read_fd, encoding="utf-8") as lines:
        for line in lines:
            text = line.rstrip("\n")
            if text.startswith(_EXIT):
                return int(text.removeprefix(_EXIT))
            hear(text)
    hear("the supervisor died before it was ready")
    return 1


def _run_detached(run: Callable[[Reporter], int], reporter: Reporter, stderr: Path) -> None:
    code = 1
    try:
        os.setsid()
        _redirect(os.devnull, (0, 1, 2), os.O_RDWR)
        with unless_full():
            _redirect(str(stderr), (2,), os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_APPEND)
        code = run(reporter)
        reporter.done(code)
    except BaseException as error:  # The process boundary: the parent prints the error.
        reporter.say(f"{type(error).__name__}: {error}")
        reporter.done(code)
    finally:
        os._exit(code)


def _redirect(path: str, descriptors: tuple[int, ...], flags: int) -> None:
    fd = os.open(path, flags, 0o640)
    for descriptor in descriptors:
        os.dup2(fd, descriptor)
    os.close(fd)
