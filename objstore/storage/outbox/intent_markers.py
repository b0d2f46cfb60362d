"""Intent markers, which record since when the objects on a drive may lack their container rows if a process dies.

    <device>/untold/<32 hex digits>     one file for each process that changes objects on the drive:
        8 bytes      2 × wall-clock nanoseconds, + 1 if no change was open at that time; little-endian, signed
        the rest     the boot id of the node, in ASCII

An object is durable shortly before its container update is safe. A process that is killed in between leaves an object
that no listing shows. The row cannot be written first, because the listing would then show objects that do not exist.

Each process therefore keeps a marker, and holds a lock on it for as long as it lives. The marker records when the
oldest open change began, or when the last change was closed. Only its initial content is synced. After a kill, the
marker is exact. After a power failure it may hold an older time, which covers more objects than necessary but never
fewer.

object/updates/intent_markers.py maintains a server's marker. object/passes/update/unreported.py finds the markers of
dead processes and sends the missing rows. In the meantime, no replica whose row may be unsafe is removed
(StoredPartition.remove_confirmed).
"""

import os
import uuid
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from objstore.runtime.disk.fs import Fs
from objstore.storage.drive import DriveDirectories

MARGIN_NS = 2_000_000_000
"""The margin allows for file times, which lag the clock by a few milliseconds, and for small clock adjustments."""
_VALUE_BYTES = 8
_NAME_CHARS = 32


class IntentMarkerFile:
    """The intent marker of this process on one drive."""

    def __init__(self, fs: Fs, fd: int, path: str) -> None:
        self._fs = fs
        self._fd = fd
        self._path = path

    def set(self, since_ns: int, is_idle: bool) -> None:
        """Updates the marker.

        since_ns is the start of the oldest open change, or now if none is open. Raises OSError.
        """
        self._fs.write_at(self._fd, _encoded(since_ns, is_idle), 0)

    def is_in_place(self) -> bool:
        """Returns whether the file is still at its path. It is not if the drive has been replaced."""
        with suppress(OSError):
            return os.path.samestat(os.stat(self._path), os.fstat(self._fd))
        return False

    def abandon(self) -> None:
        """Releases the marker unchanged, so that the updater handles it as if this process had ended."""
        os.close(self._fd)


@dataclass(frozen=True, slots=True)
class AbandonedMarker:
    """The marker of a dead process, locked by the process that found it.

    fd: The descriptor that holds the lock. abandoned() closes it.
    since_ns: Objects written since this time may lack their rows. None means that no row is missing.
    """

    path: str
    fd: int
    since_ns: int | None


def boot_id() -> str:
    """Returns the id of the current boot of this node."""
    return Path("/proc/sys/kernel/random/boot_id").read_text().strip()


def create_marker(fs: Fs, layout: DriveDirectories, since_ns: int, boot: str) -> IntentMarkerFile:
    """Creates a durable, locked marker that records an open change. Raises OSError."""
    directory = layout.unreported()
    fs.make_directories(directory)
    path = f"{directory}/{uuid.uuid4().hex}"
    fs.make_directories(layout.temporary(0))
    fd, temporary = fs.open_temporary(layout.temporary(0))
    try:
        fs.write(fd, _encoded(since_ns, False) + boot.encode())
        fs.sync(fd)
        # Lock the file before it is renamed, so that no other process finds it unlocked.
        fs.hold(fd)
        fs.rename(temporary, path)
        fs.sync_directory(directory)
    except BaseException:
        os.close(fd)
        fs.unlink(temporary)
        raise
    return IntentMarkerFile(fs, fd, path)


def abandoned(fs: Fs, layout: DriveDirectories, boot: str) -> Iterator[AbandonedMarker]:
    """Yields the markers of dead processes. Each stays locked until the next one is requested. Raises OSError."""
    for path in _paths(layout):
        try:
            fd = os.open(path, os.O_RDWR | os.O_CLOEXEC)
        except FileNotFoundError:
            continue
        try:
            if fs.hold(fd):
                yield AbandonedMarker(path, fd, _since(fd, boot, is_alive=False))
        finally:
            os.close(fd)


def has_abandoned(fs: Fs, layout: DriveDirectories, boot: str) -> bool:
    """Returns whether a drive has the marker of a dead process. Raises OSError."""
    return any(True for _ in abandoned(fs, layout, boot))


def unsafe_since(fs: Fs, layout: DriveDirectories, boot: str) -> int | None:
    """Returns the time in nanoseconds since which objects on a drive may lack their rows, or None. Raises OSError."""
    found = []
    for path in _paths(layout):
        try:
            fd = os.open(path, os.O_RDWR | os.O_CLOEXEC)
        except FileNotFoundError:
            continue
        try:
            found.append(_since(fd, boot, is_alive=not fs.hold(fd)))
        finally:
            os.close(fd)
    return min((since for since in found if since is not None), default=None)


def changed_ns(path: str) -> int:
    """Returns the ctime of a file or directory, or 0 if it does not exist.

    Unlike mtime, a copying tool cannot set it.
    """
    try:
        return os.stat(path).st_ctime_ns
    except FileNotFoundError, NotADirectoryError:
        return 0


def _paths(layout: DriveDirectories) -> list[str]:
    directory = layout.unreported()
    try:
        return sorted(f"{directory}/{name}" for name in os.listdir(directory) if len(name) == _NAME_CHARS)
    except FileNotFoundError:
        return []


def _since(fd: int, boot: str, *, is_alive: bool) -> int | None:
    """Returns the time since which one marker's objects may lack their rows, or None if it is idle.

    A marker from an earlier boot may have lost its last updates, so its idle flag is ignored. For a truncated marker,
    the file's ctime is used, because it has not been updated since then.
    """
    content = os.pread(fd, 256, 0)
    if len(content) <= _VALUE_BYTES:
        return os.fstat(fd).st_ctime_ns - MARGIN_NS
    value = int.from_bytes(content[:_VALUE_BYTES], "little", signed=True)
    is_of_this_boot = is_alive or content[_VALUE_BYTES:] == boot.encode()
    return None if value & 1 and is_of_this_boot else (value >> 1) - MARGIN_NS


def _encoded(since_ns: int, is_idle: bool) -> bytes:
    return (since_ns << 1 | is_idle).to_bytes(_VALUE_BYTES, "little", signed=True)
