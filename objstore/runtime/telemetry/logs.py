"""Log files: one line per event, `time level logger pid text key=value …`, rotated by size.

Several processes may append to one file (the workers of a proxy): each write() appends whole lines. The process that
finds the file too long rotates it under a lock, and the others then open the new file. A line has reached the kernel
when the call returns, except that the access log lines of one cohort of requests share a write(). A line break in a
message is written as \\n, so that a client cannot forge a line.

A supervisor can select JSON, or standard output (log_stream.py), for itself and all its children with using().
"""

import fcntl
import json
import logging
import os
import re
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cache, lru_cache
from pathlib import Path

from objstore.runtime.concurrency import cohorts
from objstore.runtime.disk import presence
from objstore.runtime.disk.errors import NO_SPACE
from objstore.runtime.host.writes import write_all
from objstore.runtime.process.current import own_pid

SIZE_LIMIT = 32 << 20
KEPT = 4
_CHECK_INTERVAL_S = 0.25
_CONTROL = re.compile(r"[\x00-\x1f\x7f-\x9f\u2028\u2029]")
LEVELS = {name: getattr(logging, name) for name in ("DEBUG", "INFO", "WARNING", "ERROR", "CRITICAL")}


class LineRecord(logging.LogRecord):
    """A log record that holds a finished line.

    The standard LogRecord also looks up the thread, the process name and the caller. That costs more than writing the
    line, and those fields are never printed.
    """

    def __init__(self, name: str, level: int, line: str) -> None:
        now = time.time()
        self.name = name
        self.msg = line
        self.args = None
        self.levelno = level
        self.levelname = logging.getLevelName(level)
        self.created = now
        self.msecs = int(now % 1 * 1000) + 0.0
        self.process = own_pid()
        self.exc_info = self.exc_text = self.stack_info = None
        self.pathname = self.filename = self.module = self.funcName = ""
        self.lineno = 0
        self.thread = self.threadName = self.processName = None
        self.relativeCreated = 0.0

    def getMessage(self) -> str:
        return str(self.msg)


class LineFormatter(logging.Formatter):
    """A formatter for lines such as `2026-11-21T09:10:11.123Z info objstore.proxy 4711 worker started index=0`.

    process: A name that is appended as `process=NAME`, for a destination that several kinds of processes share.
    """

    def __init__(self, process: str = "") -> None:
        super().__init__()
        self._suffix = f" process={process}" if process else ""

    def format(self, record: logging.LogRecord) -> str:
        line = f"{_time_of(record)} {record.levelname.lower()} {record.name} {record.process} {record.getMessage()}"
        if record.exc_info and record.exc_info[0] is not None:
            line += f' traceback="{self.formatException(record.exc_info)}"'
        line += self._suffix
        # Every character that needs escaping is unprintable, so this check is enough for most lines.
        return line if line.isprintable() else _CONTROL.sub(_escaped, line)


class JsonFormatter(logging.Formatter):
    """A formatter for one JSON object per line, in ASCII. `process` is a name such as object-server-n1."""

    def __init__(self, process: str) -> None:
        super().__init__()
        self._process = process

    def format(self, record: logging.LogRecord) -> str:
        fields = {
            "time": _time_of(record),
            "level": record.levelname.lower(),
            "logger": record.name,
            "process": self._process,
            "pid": record.process,
            "message": _without_surrogates(record.getMessage()),
        }
        if record.exc_info and record.exc_info[0] is not None:
            fields["traceback"] = _without_surrogates(self.formatException(record.exc_info))
        return json.dumps(fields, separators=(",", ":"))


class RotatedFile(logging.Handler):
    """A handler that appends to a file to which other processes also append."""

    def __init__(self, path: Path, size_limit: int = SIZE_LIMIT, kept: int = KEPT) -> None:
        super().__init__()
        self._path = path
        self._size_limit = size_limit
        self._kept = kept
        self._fd = -1
        self._checked_at = 0.0
        self._dropped = 0
        self._waiting: list[logging.LogRecord] = []
        self.setFormatter(LineFormatter())

    def handle(self, record: logging.LogRecord) -> bool:
        """Saves the calls of the general method, because every request logs a line."""
        if self.filters:
            return bool(super().handle(record))
        assert self.lock is not None
        with self.lock:
            self.emit(record)
        return True

    def emit(self, record: logging.LogRecord) -> None:
        if type(record) is not LineRecord:
            self.flush()
            self._write([record])
            return
        self._waiting.append(record)
        if len(self._waiting) == 1:
            cohorts.after_others(self.flush)

    def flush(self) -> None:
        assert self.lock is not None
        with self.lock:
            records, self._waiting = self._waiting, []
            if records:
                self._write(records)

    def close(self) -> None:
        self.flush()
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1
        super().close()

    def _write(self, records: list[logging.LogRecord]) -> None:
        try:
            text = "\n".join(map(self.format, records)) + "\n"
            self.append(text, len(records))
        except Exception:  # Logging must not fail a request. This is the logging module's rule for handlers.
            self.handleError(records[0])

    def append(self, text: str, line_count: int) -> None:
        """Writes lines. On a full file system it drops them, and reports their number once there is space."""
        if self._dropped:
            message = f"lines={self._dropped}: log lines were dropped, because the file system was full"
            notice = logging.LogRecord("objstore.logs", logging.WARNING, "", 0, message, None, None)
            text = f"\n{self.format(notice)}\n{text}"  # The last line in the file may be incomplete.
        try:
            write_all(self._current(), text.encode("utf-8", "backslashreplace"))
            self._dropped = 0
        except OSError as error:
            if error.errno not in NO_SPACE:
                raise
            self._dropped += line_count

    def _current(self) -> int:
        """Returns a descriptor of the file that is now at the path. The path is checked at most four times a second."""
        now = time.monotonic()
        if self._fd >= 0 and now - self._checked_at < _CHECK_INTERVAL_S:
            return self._fd
        self._checked_at = now
        if self._fd < 0 or not self._is_current():
            self._reopen()
        if os.fstat(self._fd).st_size >= self._size_limit:
            self._rotate()
        return self._fd

    def _is_current(self) -> bool:
        try:
            on_disk = os.stat(self._path)
        except FileNotFoundError:
            return False
        opened = os.fstat(self._fd)
        return (on_disk.st_ino, on_disk.st_dev) == (opened.st_ino, opened.st_dev)

    def _reopen(self) -> None:
        fd = os.open(self._path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o640)
        if self._fd >= 0:
            os.close(self._fd)
        self._fd = fd

    def _rotate(self) -> None:
        """Renames file to file.1, file.1 to file.2 and so on, which overwrites the old file.<kept>.

        A lock on the directory ensures that only one process rotates the file.
        """
        lock = os.open(self._path.parent, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if self._is_current():
                for number in range(self._kept - 1, 0, -1):
                    if presence.exists(self._numbered(number)):
                        os.replace(self._numbered(number), self._numbered(number + 1))
                os.replace(self._path, self._numbered(1))
            self._reopen()
        finally:
            os.close(lock)

    def _numbered(self, number: int) -> Path:
        return self._path.with_name(f"{self._path.name}.{number}")


@dataclass(frozen=True, slots=True)
class LogOutput:
    """The format and the destination of the logs that log_to_file() opens.

    stream: Returns the handler that replaces the file at a path. If it is None, the file is used.
    """

    is_json: bool = False
    stream: Callable[[Path], logging.Handler] | None = None


_output = LogOutput()


@contextmanager
def using(output: LogOutput) -> Iterator[None]:
    """Selects the output of this process and of the processes that it forks within the block."""
    global _output
    previous, _output = _output, output
    try:
        yield
    finally:
        _output = previous


def is_streamed() -> bool:
    """Returns whether the logs go to standard output instead of files."""
    return _output.stream is not None


def log_to_file(path: Path, level: str = "INFO") -> None:
    """Sends all further logs of this process to a file, or to the stream that using() has selected in its place.

    It is called once per process, after the fork. The stem of the file's name identifies the process in a stream.
    """
    _replace_handlers(_handler_of(path), level)


def log_by_name(directory: Path, name: Callable[[], str], level: str) -> None:
    """Works like log_to_file() for a process with several logs. Each record goes to `directory`/NAME.log.

    name: Returns the name of the log that the calling code uses.
    """
    _replace_handlers(_FileByName(directory, name), level)


class _FileByName(logging.Handler):
    def __init__(self, directory: Path, name: Callable[[], str]) -> None:
        super().__init__()
        self._current_name = name
        self._handler = cache(lambda name: _handler_of(directory / f"{name}.log"))

    def emit(self, record: logging.LogRecord) -> None:
        self._handler(self._current_name()).emit(record)


def _handler_of(path: Path) -> logging.Handler:
    handler = (_output.stream or RotatedFile)(path)
    text = LineFormatter(path.stem if is_streamed() else "")
    handler.setFormatter(JsonFormatter(path.stem) if _output.is_json else text)
    return handler


def log_to_stderr(level: str = "INFO") -> None:
    """Sends all further logs of this process to its standard error, which a service manager collects."""
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(LineFormatter())
    _replace_handlers(handler, level)


def _replace_handlers(handler: logging.Handler, level: str) -> None:
    root = logging.getLogger()
    for old in list(root.handlers):
        root.removeHandler(old)
        old.close()
    root.addHandler(handler)
    if root.level != LEVELS[level.upper()]:  # setLevel() writes to every logger, whose pages a child must then copy.
        root.setLevel(LEVELS[level.upper()])
    logging.captureWarnings(True)
    # Reporting a handler's failure on stderr is useful only during development.
    logging.raiseExceptions = False


def _time_of(record: logging.LogRecord) -> str:
    return f"{_second_text(int(record.created))}.{int(record.msecs):03d}Z"


@lru_cache(maxsize=1)
def _second_text(second: int) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(second))


def _without_surrogates(text: str) -> str:
    """Spells out the lone surrogates of a name that is not UTF-8, because strict JSON parsers reject them."""
    return text if text.isascii() else text.encode("utf-8", "backslashreplace").decode()


def _escaped(match: re.Match[str]) -> str:
    return match[0].encode("unicode_escape").decode("ascii")
