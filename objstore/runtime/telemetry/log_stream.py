"""Logs of many processes on one standard output.

A write to a pipe is atomic only up to PIPE_BUF, and it blocks when the reader stalls. Servers therefore never write to
standard output. They send their lines through a non-blocking pipe to a collector process, which is the only writer:

    servers, daemons ── frames ──────────────────────▶ collector ──▶ standard output
    print(), rsync ──── descriptor 1 ──▶ a thread of the collector, which logs each line

A frame is `<pid> <flags><part of a line>\\n` and fits into PIPE_BUF. The flags digit marks the first and the last part.

If the pipe is full or closed, a process appends its lines to its usual log file instead, and reports that in the file
and on standard error. It returns to the pipe when the collector has caught up.
"""

import fcntl
import logging
import os
import select
import signal
import sys
import termios
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from pathlib import Path

from objstore.runtime.host.writes import write_all
from objstore.runtime.process import current
from objstore.runtime.telemetry import logs
from objstore.runtime.telemetry.recent_logs import copying_to

_PIPE_BYTES = 1 << 20
"""The largest pipe that Linux grants without privileges. It holds several thousand lines."""
_PART_BYTES = select.PIPE_BUF - 16
_FIRST, _LAST = 1, 2
_OUTPUT_LINE_BYTES_MAX = 1 << 16
_FLUSH_S = 2.0
_STDOUT, _STDERR = 1, 2
_NAME = "objstore.logs"
_CAUGHT_UP_BYTES = 32 << 10
_native_select = select.select
"""Servers later replace select.select with a green version, which would yield inside the handler's lock."""


class CollectorHandler(logging.Handler):
    """A handler that sends lines to the collector and never blocks. `path` is the file for lines that do not fit."""

    def __init__(self, pipe_fd: int, path: Path) -> None:
        super().__init__()
        self._pipe_fd = pipe_fd
        self._path = path
        self._file = logs.RotatedFile(path)
        self._diverted_count = 0

    def emit(self, record: logging.LogRecord) -> None:
        try:
            self._send_or_divert(record)
        except Exception:  # A log must not fail a request. This is the logging module's rule for handlers.
            self.handleError(record)

    def close(self) -> None:
        self._file.close()
        super().close()

    def _send_or_divert(self, record: logging.LogRecord) -> None:
        try:
            if self._diverted_count:
                if _unread_bytes(self._pipe_fd) > _CAUGHT_UP_BYTES:
                    raise BlockingIOError
                self._send(_warning(f"standard output was blocked; {self._diverted_count} lines are in {self._path}"))
                self._diverted_count = 0
            self._send(record)
        except OSError as error:
            self._file.setFormatter(self.formatter)
            if not self._diverted_count:
                self._report("blocked" if isinstance(error, BlockingIOError) else "closed")
            self._diverted_count += 1
            self._file.emit(record)

    def _send(self, record: logging.LogRecord) -> None:
        for frame in frames(os.getpid(), self._encoded(record)):
            write_all(self._pipe_fd, frame)

    def _report(self, state: str) -> None:
        notice = _warning(f"standard output is {state}; logging to {self._path} instead")
        self._file.emit(notice)
        # Standard error may be the same blocked pipe.
        with suppress(OSError):
            if _native_select([], [_STDERR], [], 0)[1]:
                write_all(_STDERR, self._encoded(notice) + b"\n")

    def _encoded(self, record: logging.LogRecord) -> bytes:
        return self.format(record).encode("utf-8", "backslashreplace")


def frames(pid: int, line: bytes) -> Iterator[bytes]:
    """Yields the frames of a line, which must not be empty or contain a line feed."""
    for start in range(0, len(line), _PART_BYTES):
        flags = (_FIRST if start == 0 else 0) | (_LAST if start + _PART_BYTES >= len(line) else 0)
        yield b"%d %d%b\n" % (pid, flags, line[start : start + _PART_BYTES])


def whole_lines(received: Iterable[bytes]) -> Iterator[bytes]:
    """Joins the interleaved frames of several processes. A line whose sender gave up halfway is omitted."""
    unfinished: dict[bytes, list[bytes]] = {}
    for frame in received:
        pid, _, rest = frame.partition(b" ")
        flags = int(rest[:1])
        if flags & _FIRST:
            unfinished[pid] = []
        unfinished[pid].append(rest[1:-1])
        if flags & _LAST:
            yield b"".join(unfinished.pop(pid)) + b"\n"


@contextmanager
def collected_on_stdout(log_directory: Path, *, is_json: bool, copies: Path | None) -> Iterator[None]:
    """Sends the logs and the printed output of this process and its future children through a collector.

    copies: The directory for the latest lines of each log (recent_logs.py), or None to keep none.

    The caller must not have started a thread or a hub.
    """
    frames_read, frames_write = os.pipe2(os.O_CLOEXEC)
    output_read, output_write = os.pipe2(os.O_CLOEXEC)
    with suppress(OSError):  # The user may have exhausted the quota for pipes. The default size also works.
        fcntl.fcntl(frames_write, fcntl.F_SETPIPE_SZ, _PIPE_BYTES)
    os.set_blocking(frames_write, False)
    with logs.using(logs.LogOutput(is_json, lambda path: CollectorHandler(frames_write, path))):
        sys.stdout.flush()
        parent_pid = os.getpid()
        # The collector holds the only write end, so the read end becomes readable when the collector exits.
        exited_read, exited_write = os.pipe2(os.O_CLOEXEC)
        collector_pid = current.fork()
        if collector_pid == 0:
            try:
                os.close(output_write)
                _become_collector(parent_pid, log_directory)
                with nullcontext(lambda _: None) if copies is None else copying_to(copies) as copy:
                    _collect(frames_read, frames_write, output_read, copy)
            finally:
                os._exit(0)
        original = os.dup(_STDOUT)
        os.dup2(output_write, _STDOUT)
        for fd in (frames_read, output_read, output_write, exited_write):
            os.close(fd)
        try:
            yield
        finally:
            with suppress(OSError):
                sys.stdout.flush()
            os.dup2(original, _STDOUT)
            logs.log_to_stderr()
            os.close(frames_write)
            if not select.select([exited_read], [], [], _FLUSH_S)[0]:
                os.kill(collector_pid, signal.SIGKILL)
            os.waitpid(collector_pid, 0)
            os.close(original)
            os.close(exited_read)


def _become_collector(parent_pid: int, log_directory: Path) -> None:
    current.die_with_parent(parent_pid)
    current.set_title("log-collector", "-", str(log_directory.parent))
    # A signal to the whole process group must not end the collector before the others have logged their last lines.
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    logs.log_to_file(log_directory / "output.log")


def _collect(frames_read: int, frames_write: int, output_read: int, copy: Callable[[bytes], None]) -> None:
    """Copies lines to standard output until all senders have closed their pipes."""
    thread = threading.Thread(target=_log_output, args=(output_read, frames_write))
    thread.start()
    # If standard output is closed, closing the pipe makes every sender switch to its file.
    with suppress(OSError), open(frames_read, "rb") as received:
        for line in whole_lines(received):
            copy(line)
            _write_all(line)
    thread.join()


def _log_output(output_read: int, frames_write: int) -> None:
    with open(output_read, "rb") as output:
        while line := output.readline(_OUTPUT_LINE_BYTES_MAX):
            if text := line.decode("utf-8", "backslashreplace").strip():
                logging.getLogger("objstore.output").info("%s", text)
    os.close(frames_write)


def _write_all(data: bytes) -> None:
    while data:
        try:
            data = data[os.write(_STDOUT, data) :]
        except BlockingIOError:  # The parent of objstore may have made the descriptor non-blocking.
            select.select([], [_STDOUT], [])


def _unread_bytes(pipe_fd: int) -> int:
    return int.from_bytes(fcntl.ioctl(pipe_fd, termios.FIONREAD, bytes(4)), sys.byteorder)


def _warning(text: str) -> logging.LogRecord:
    return logs.LineRecord(_NAME, logging.WARNING, text)
