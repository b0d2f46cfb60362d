"""Finds the logs of a directory, and reads their files in blocks of whole lines while other processes write them.

A log consists of NAME.log and the rotated files NAME.log.1, NAME.log.2 and so on. A file is identified by a checksum of
its first line, which stays the same when it is renamed, and also when logrotate copies it. All functions block, and
raise OSError.
"""

import errno
import os
import re
import stat
import zlib
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path

from objstore.cluster.directory import ClusterDirectory

BLOCK_BYTES = 64 << 10
"""The size of one read. A longer line is read as several lines."""
_FILES_MAX = 32
"""The most files of one log that are read. All of them are open at once."""
_HEAD_BYTES = 256
_FILE_NAME = re.compile(r"(.+)\.log(?:\.[0-9]+)?")


@dataclass(frozen=True, slots=True)
class LogFile:
    """An open file. `end` is the offset after the last line that was complete when the file was opened."""

    fd: int
    identity: int
    end: int
    modified_s: float

    def blocks_backwards(self) -> Iterator[bytes]:
        end = self.end
        while end > 0:
            start = max(0, end - BLOCK_BYTES)
            data = os.pread(self.fd, end - start, start)
            skipped = data.find(b"\n", 0, -1) + 1 if start else 0
            yield data[skipped:]
            end = start + skipped

    def block_at(self, offset: int) -> bytes:
        """Returns the lines that begin at an offset before `end`, or b"" if the file has been truncated."""
        data = os.pread(self.fd, min(BLOCK_BYTES, self.end - offset), offset)
        return data[: data.rfind(b"\n") + 1] or data


@dataclass(frozen=True, slots=True)
class NamedLog:
    """One log. `path` is that of its newest file, and the other fields are as in LogLine."""

    path: Path
    node: str
    process: str

    def open_files(self, resources: ExitStack) -> list[LogFile]:
        """Returns the files that have lines, the newest first.

        A concurrent rotation moves files in the direction in which they are opened, so none is missed. It can leave a
        gap of one number, and can show a file twice.
        """
        found: dict[int, LogFile] = {}
        missing_count = 0
        for number in range(_FILES_MAX):
            try:
                file = _opened(Path(f"{self.path}.{number}") if number else self.path, self.path.name, resources)
            except FileNotFoundError:
                if (missing_count := missing_count + 1) == 2:
                    break
                continue
            missing_count = 0
            if file is not None:
                found.setdefault(file.identity, file)
        return list(found.values())


def logs_in(directory: ClusterDirectory, own_node: str) -> list[NamedLog]:
    """Lists the logs. `own_node` is the node of those whose name has none."""
    nodes = sorted(directory.node_names(), key=len, reverse=True)
    found = []
    for folder in (directory.log, directory.recent_logs):
        with suppress(FileNotFoundError):
            for name in sorted({match[1] for each in os.listdir(folder) if (match := _FILE_NAME.fullmatch(each))}):
                node = next((each for each in nodes if name.endswith(f"-{each}")), "")
                process = name.removesuffix(f"-{node}") if node else name
                found.append(NamedLog(folder / f"{name}.log", node or own_node, process))
    return found


def _opened(path: Path, log_name: str, resources: ExitStack) -> LogFile | None:
    """Returns None for a file without lines, for an audit log, and for anything but a regular file."""
    try:
        # A link could lead a command of root to any file, and opening a named pipe would block.
        fd = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC)
    except OSError as error:
        if error.errno in (errno.ELOOP, errno.ENXIO):
            return None
        raise
    resources.callback(os.close, fd)
    status = os.fstat(fd)
    if not stat.S_ISREG(status.st_mode):
        return None
    head, line_feed, _ = os.pread(fd, _HEAD_BYTES, 0).partition(b"\n")
    is_audit_log = head.startswith(b'{"') and b'"logger":' not in head
    if is_audit_log or not (line_feed or len(head) == _HEAD_BYTES):
        return None
    start = max(0, status.st_size - BLOCK_BYTES)
    end = start + os.pread(fd, status.st_size - start, start).rfind(b"\n") + 1
    return LogFile(fd, zlib.crc32(os.fsencode(log_name) + head), end, status.st_mtime)
