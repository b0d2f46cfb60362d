"""The saved progress of a drive's audit: the work that remains after a restart.

    <device>/objects[-N]/auditor_status_ALL.json      {"partitions": ["12", "731"]}
    <device>/objects[-N]/auditor_status_ZBF.json
    <device>/objects[-N]/auditor_status_packed.json   {"extent": 8192}, the next extent of packed objects

The file is written at most once a minute, and emptied at the end of the audit. It only saves work. If it is missing or
damaged, or names only partitions that do not exist, the audit restarts. See doc/formats/objects.md.
"""

import json
from collections.abc import Iterable
from dataclasses import dataclass

from objstore.runtime.disk.fs import Fs

WRITE_INTERVAL_S = 60.0
SIZE_LIMIT = 64 << 20


@dataclass(frozen=True, slots=True)
class SavedAuditState:
    """The content of a state file.

    partitions: The remaining partitions. It is empty if there is no audit to resume.
    problem: The error in the file, or "".
    """

    partitions: tuple[str, ...] = ()
    problem: str = ""


def state_path(data_directory: str, mode: str) -> str:
    return f"{data_directory}/auditor_status_{mode}.json"


def load(fs: Fs, path: str) -> SavedAuditState:
    """Loads a state file. I/O errors and invalid content are returned as a problem, never raised."""
    try:
        content = fs.content(path)
    except OSError as error:
        return SavedAuditState(problem=f"{path}: cannot be read ({error.strerror}); the audit restarts")
    return SavedAuditState() if content is None else parsed(content, path)


def parsed(content: bytes, path: str) -> SavedAuditState:
    """Parses the content of a state file. Pure."""
    problem = f'{path}: expected {{"partitions": [decimal names]}}; the audit restarts'
    try:
        found = json.loads(content[:SIZE_LIMIT])
    except ValueError, RecursionError:
        return SavedAuditState(problem=problem)
    partitions = found.get("partitions") if isinstance(found, dict) else None
    if not isinstance(partitions, list) or not all(_is_partition(name) for name in partitions):
        return SavedAuditState(problem=problem)
    return SavedAuditState(tuple(dict.fromkeys(partitions)))


class AuditProgress:
    """The remaining partitions of one drive, policy and mode. It is not thread-safe, and write() may block."""

    def __init__(self, fs: Fs, path: str, partitions: Iterable[str], now_s: float) -> None:
        """Starts tracking. `now_s` is monotonic time."""
        self._fs = fs
        self._path = path
        self._remaining = dict.fromkeys(partitions)
        self._written_s = now_s

    @property
    def is_finished(self) -> bool:
        return not self._remaining

    def done(self, partition: str, now_s: float) -> bool:
        """Marks a partition as done, and returns whether write() is due."""
        self._remaining.pop(partition, None)
        return not self._remaining or now_s - self._written_s >= WRITE_INTERVAL_S

    def write(self, now_s: float) -> None:
        """Saves the remaining partitions. Raises OSError."""
        self._written_s = now_s
        self._fs.replace_file(self._path, json.dumps({"partitions": list(self._remaining)}).encode())


class ExtentProgress:
    """The next extent of one drive and policy, or 0 between audits. It is not thread-safe, and write() may block."""

    def __init__(self, fs: Fs, data_directory: str, now_s: float) -> None:
        """Loads the saved extent, or 0 if the file is missing or invalid. Blocks. `now_s` is monotonic time."""
        self._fs = fs
        self._path = state_path(data_directory, "packed")
        self._written_s = now_s
        try:
            saved = json.loads(fs.content(self._path) or b"")["extent"]
        except OSError, ValueError, LookupError, TypeError, RecursionError:
            saved = 0
        self.extent = self._saved = saved if isinstance(saved, int) and saved > 0 else 0

    def advance(self, extent: int, now_s: float) -> bool:
        """Sets the next extent, and returns whether write() is due."""
        self.extent = extent
        return extent != self._saved and (not extent or now_s - self._written_s >= WRITE_INTERVAL_S)

    def write(self, now_s: float) -> None:
        """Saves the next extent. Raises OSError."""
        self._written_s, self._saved = now_s, self.extent
        self._fs.replace_file(self._path, json.dumps({"extent": self.extent}).encode())


def _is_partition(name: object) -> bool:
    return isinstance(name, str) and name.isascii() and name.isdigit()
