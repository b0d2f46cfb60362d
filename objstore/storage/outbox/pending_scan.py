"""The scan of an async_pending directory, in batches of whole suffix directories.

For each hash, the scan reads the newest file and the older files that it does not supersede. The scan only reads, and
holds about READ_AT_ONCE files in memory however many are waiting. It runs in native threads. See
doc/formats/objects.md.
"""

import errno
import os
import re
from collections.abc import Iterator
from dataclasses import dataclass, field

from objstore.core.timestamp import InvalidTimestamp, Timestamp
from objstore.storage.outbox.pending import DeferredUpdate, decode

READ_AT_ONCE = 4096
FILE_BYTES_MAX = 1 << 20
# Nearly all files are smaller than this, and a large buffer would cost more than reading the file.
_USUAL_BYTES = 8192
_NO_FILE = frozenset({errno.ELOOP, errno.EISDIR, errno.ENXIO})
"""The errors from opening or reading a symbolic link, a directory or a socket."""
_SUFFIX = re.compile(r"[0-9a-f]{3}")
_HASH = re.compile(r"[0-9a-f]{32}")


@dataclass(frozen=True, slots=True)
class AsyncPending:
    """One update and the path of its file. `timestamp` comes from the file name, and orders the updates of one hash."""

    path: str
    timestamp: Timestamp
    update: DeferredUpdate


@dataclass(frozen=True, slots=True)
class BadPendingFile:
    path: str
    reason: str


@dataclass(slots=True)
class PendingWindow:
    """The contents of a batch of suffix directories.

    superseded: The files that a newer file of the same hash makes unnecessary.
    empty: The directories that contain nothing.
    unreadable: The files that the drive failed to read. They may be intact.
    """

    waiting: list[AsyncPending] = field(default_factory=list)
    superseded: list[str] = field(default_factory=list)
    corrupt: list[BadPendingFile] = field(default_factory=list)
    empty: list[str] = field(default_factory=list)
    unreadable: list[BadPendingFile] = field(default_factory=list)
    file_count: int = 0


def windows(directory: str) -> Iterator[PendingWindow]:
    """Yields the batches of an async_pending directory, which need not exist. Raises OSError if it cannot be read."""
    window = PendingWindow()
    for suffix in _entries(directory):
        if not _SUFFIX.fullmatch(suffix):
            continue
        _scan_suffix(f"{directory}/{suffix}", window)
        if window.file_count >= READ_AT_ONCE:
            yield window
            window = PendingWindow()
    if window.file_count or window.empty:
        yield window


def _entries(directory: str) -> list[str]:
    try:
        return sorted(os.listdir(directory))
    except FileNotFoundError, NotADirectoryError:
        return []


def _scan_suffix(directory: str, window: PendingWindow) -> None:
    names = _entries(directory)
    if not names:
        window.empty.append(directory)
        return
    by_hash: dict[str, list[tuple[Timestamp, str]]] = {}
    for name in names:
        parsed = _parsed(name)
        if parsed is not None:
            by_hash.setdefault(parsed[0], []).append((parsed[1], f"{directory}/{name}"))
            window.file_count += 1
    for files in by_hash.values():
        _read_newest(sorted(files, reverse=True), window)


def _read_newest(files: list[tuple[Timestamp, str]], window: PendingWindow) -> None:
    """Reads the files of one hash, newest first, and skips those that are superseded.

    An update supersedes everything up to the timestamp of its data. The data of a POST is older than the POST. A PUT
    with a timestamp between the two, which arrived after the POST, therefore still needs its own update. An unreadable
    file supersedes nothing.
    """
    reported_until: Timestamp | None = None
    for timestamp, path in files:
        if reported_until is not None and timestamp <= reported_until:
            window.superseded.append(path)
        else:
            reported_until = _read(path, timestamp, window) or reported_until


def _parsed(name: str) -> tuple[str, Timestamp] | None:
    """Returns the hash and timestamp in a file name, or None for an unrecognized file, which is left alone."""
    hash_hex, dash, text = name.partition("-")
    if not dash or "-" in text or not _HASH.fullmatch(hash_hex):
        return None
    try:
        return hash_hex, Timestamp.parse(text)
    except InvalidTimestamp:
        return None


def _read(path: str, timestamp: Timestamp, window: PendingWindow) -> Timestamp | None:
    """Adds a file to the window, and returns the data timestamp of its update, or None if it cannot be read."""
    try:
        content = _content(path)
    except FileNotFoundError:
        return None
    except OSError as error:
        found = window.corrupt if error.errno in _NO_FILE else window.unreadable
        found.append(BadPendingFile(path, error.strerror or str(error)))
        return None
    if len(content) > FILE_BYTES_MAX:
        window.corrupt.append(BadPendingFile(path, f"longer than {FILE_BYTES_MAX} bytes"))
        return None
    try:
        update = decode(content)
    except ValueError as error:
        window.corrupt.append(BadPendingFile(path, str(error)))
        return None
    window.waiting.append(AsyncPending(path, timestamp, update))
    return _data_timestamp(update, timestamp)


def _data_timestamp(update: DeferredUpdate, timestamp: Timestamp) -> Timestamp:
    try:
        return Timestamp.parse(update.headers["x-timestamp"])
    except KeyError, InvalidTimestamp:
        return timestamp


def _content(path: str) -> bytes:
    """Returns a file's content, which is cut somewhere beyond FILE_BYTES_MAX.

    Never blocks on a FIFO. Raises OSError.
    """
    fd = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC)
    try:
        content = os.read(fd, _USUAL_BYTES)
        if len(content) == _USUAL_BYTES:
            content += os.read(fd, FILE_BYTES_MAX)
        return content
    finally:
        os.close(fd)
