"""The file system seam: the disk operations on which durability depends.

Engines and brokers write through these methods instead of calling `os`, so that a test can record each operation, fail
it with ENOSPC or EIO, or stop between two operations. Paths are str and descriptors are int. OSError is passed on
unchanged. There are exceptions: SQLite writes its own files, and storage/db/pending/ opens and creates its files with
os.open.

A method with `durable` in its name also syncs the directory, because a rename alone can be lost in a power failure.
"""

import ctypes
import errno
import fcntl
import os
import stat
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager

from objstore.core.errors import LockTimeout
from objstore.runtime.disk import presence
from objstore.runtime.disk.drive_folders import refuse_drive
from objstore.runtime.host.thread_speed import thread_speed
from objstore.runtime.host.writes import write_all

_LOCK_POLL_S = (0.001, 0.002, 0.005, 0.01, 0.02, 0.05)
_NO_ATTRIBUTE = frozenset({errno.ENODATA})
_libc = ctypes.CDLL(None, use_errno=True)
_KEEP_SIZE, _PUNCH_HOLE = 1, 2
_READ_BYTES = 1 << 14
_LOCK_ATTEMPTS = 10
"""The maximum number of attempts to take a lock whose file is removed concurrently."""
_MAKE_ATTEMPTS = 10
"""The maximum number of attempts to create a directory whose empty parent a cleaner removes concurrently."""


class Fs:
    """The real file system.

    sleep: The function that pauses between attempts to take a lock. Servers pass a green one, and commands a plain one.
    """

    def __init__(self, sleep: Callable[[float], None] = time.sleep) -> None:
        self._sleep = sleep

    # Directories

    def make_directories(self, path: str) -> None:
        """Creates a directory and its missing parents, and makes each new entry durable.

        A drive is never created as a parent (drive_folders.py).
        """
        missing = []
        while not presence.is_dir(path):
            missing.append(path)
            path = os.path.dirname(path)
        for parent in missing[1:]:
            refuse_drive(parent)
        for directory in reversed(missing):
            try:
                os.mkdir(directory)
            except FileExistsError:
                continue
            self.sync_directory(os.path.dirname(directory))

    def create_directories(self, path: str) -> list[str]:
        """Creates directories like make_directories(), but does not sync them.

        Returns the directories that received a new entry, innermost first. The caller syncs them once its other writes
        are in place.
        """
        changed: list[str] = []
        parent = path.rpartition("/")[0]
        for _ in range(_MAKE_ATTEMPTS):
            try:
                os.mkdir(path)
            except FileExistsError:
                return changed
            except FileNotFoundError:
                refuse_drive(parent)
                changed = [*self.create_directories(parent), *changed]
            else:
                return [parent, *changed]
        raise FileNotFoundError(errno.ENOENT, "the parent directory was removed repeatedly", path)

    def sync_directory(self, path: str) -> None:
        """Makes the entries of a directory durable."""
        fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            os.fsync(fd)
        finally:
            os.close(fd)

    def sync_directories(self, paths: Sequence[str]) -> None:
        """Syncs several directories, in any order or concurrently."""
        for path in paths:
            self.sync_directory(path)

    def remove_directory(self, path: str) -> bool:
        """Removes an empty directory. Returns False if it is not empty or does not exist."""
        try:
            os.rmdir(path)
        except OSError as error:
            if error.errno in (errno.ENOENT, errno.ENOTEMPTY, errno.EEXIST):
                return False
            raise
        return True

    def names(self, path: str) -> list[str]:
        """Returns the entries of a directory, in any order."""
        return os.listdir(path)

    # Files

    def open_unnamed(self, directory: str) -> int:
        """Opens an anonymous file in `directory`, which link() can name later.

        Raises OSError (EOPNOTSUPP or EISDIR) if the file system does not support O_TMPFILE.
        """
        return os.open(directory, os.O_TMPFILE | os.O_WRONLY, 0o644)

    def open_append(self, path: str) -> int:
        """Opens a file for appending, and creates it if it is missing."""
        return os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)

    def open_new(self, path: str, mode: int) -> int:
        """Creates a file and opens it for writing. Raises FileExistsError."""
        return os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)

    def open_update(self, path: str) -> int:
        """Opens an existing file for reading and for write_at()."""
        return os.open(path, os.O_RDWR)

    def open_list(self, path: str) -> tuple[int, bool]:
        """Opens or creates a file for reading and appending. Returns the descriptor and whether it was created."""
        try:
            return os.open(path, os.O_RDWR | os.O_APPEND | os.O_CLOEXEC), False
        except FileNotFoundError:
            return os.open(path, os.O_RDWR | os.O_APPEND | os.O_CLOEXEC | os.O_CREAT, 0o644), True

    def content(self, path: str) -> bytes | None:
        """Returns the whole content of a small file, or None if it does not exist."""
        try:
            fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        except FileNotFoundError:
            return None
        try:
            return self.rest(fd)
        finally:
            os.close(fd)

    def rest(self, fd: int) -> bytes:
        """Reads from the descriptor's position to the end of the file."""
        data = piece = os.read(fd, _READ_BYTES)
        # On a regular file, a short read means the end of the file.
        while len(piece) == _READ_BYTES:
            piece = os.read(fd, _READ_BYTES)
            data += piece
        return data

    def read_at(self, fd: int, count: int, offset: int) -> bytes:
        return os.pread(fd, count, offset)

    def open_read(self, path: str) -> int:
        return os.open(path, os.O_RDONLY | os.O_CLOEXEC)

    def open_temporary(self, directory: str, prefix: str = "", suffix: str = "") -> tuple[int, str]:
        """Creates a file with a unique name and mode 0600. Returns its descriptor and path."""
        return tempfile.mkstemp(dir=directory, prefix=prefix, suffix=suffix)

    def write(self, fd: int, data: bytes | bytearray | memoryview) -> None:
        """Writes all of the data at the descriptor's position."""
        write_all(fd, data)

    def write_at(self, fd: int, data: bytes, offset: int) -> None:
        """Writes all of the data at an offset. A concurrent reader may see a part of it."""
        write_all(fd, data, offset)

    def set_direct_io(self, fd: int, is_on: bool) -> bool:
        """Turns direct I/O (O_DIRECT) on or off. Returns False if the file system does not support it."""
        flags = fcntl.fcntl(fd, fcntl.F_GETFL)
        try:
            fcntl.fcntl(fd, fcntl.F_SETFL, flags | os.O_DIRECT if is_on else flags & ~os.O_DIRECT)
        except OSError as error:
            if error.errno != errno.EINVAL:
                raise
            return False
        return True

    def write_past_cache(self, fd: int, data: memoryview) -> int:
        """Makes one write with direct I/O and returns the number of bytes written.

        Returns 0 if the buffer's address, its size or the file position is not aligned as the drive requires.
        """
        try:
            return os.write(fd, data)
        except OSError as error:
            if error.errno == errno.EINVAL:
                return 0
            raise

    def sync(self, fd: int) -> None:
        os.fsync(fd)

    def sync_data(self, fd: int) -> None:
        os.fdatasync(fd)

    def sync_together(self, fds: Sequence[int]) -> None:
        """Syncs several files, in any order or concurrently."""
        for fd in fds:
            self.sync(fd)

    def sync_with_directory(self, fd: int, directory: str) -> None:
        """Makes a file and its directory entry durable, in any order or concurrently."""
        self.sync(fd)
        self.sync_directory(directory)

    def truncate(self, fd: int, size: int) -> None:
        os.ftruncate(fd, size)

    def preallocate(self, fd: int, size: int) -> None:
        """Reserves blocks without changing the file's size. Raises OSError (ENOSPC).

        Does nothing if the file system does not support preallocation.
        """
        if size <= 0:
            return
        if _libc.fallocate(fd, _KEEP_SIZE, ctypes.c_int64(0), ctypes.c_int64(size)) != 0:
            code = ctypes.get_errno()
            if code not in (errno.ENOSYS, errno.EOPNOTSUPP, errno.EINVAL):
                raise OSError(code, os.strerror(code))

    def punch_hole(self, fd: int, offset: int, size: int) -> bool:
        """Frees the blocks of a range, which then reads as zeros. Returns False if the file system cannot."""
        if _libc.fallocate(fd, _KEEP_SIZE | _PUNCH_HOLE, ctypes.c_int64(offset), ctypes.c_int64(size)) == 0:
            return True
        code = ctypes.get_errno()
        if code not in (errno.ENOSYS, errno.EOPNOTSUPP):
            raise OSError(code, os.strerror(code))
        return False

    def drop_cache(self, fd: int, offset: int, length: int) -> None:
        """Advises the kernel that these pages will not be read again soon."""
        os.posix_fadvise(fd, offset, length, os.POSIX_FADV_DONTNEED)

    def link(self, fd: int, path: str) -> None:
        """Gives an anonymous file a name. Raises FileExistsError."""
        # Without src_dir_fd (any descriptor will do) Python calls link(), which does not follow /proc/self/fd and
        # fails with EXDEV.
        os.link(f"/proc/self/fd/{fd}", path, src_dir_fd=fd, follow_symlinks=True)

    def link_name(self, source: str, target: str) -> None:
        """Creates a hard link to a named file. Raises FileExistsError."""
        os.link(source, target)

    def replace_symlink(self, target: str, path: str) -> None:
        """Atomically replaces `path` with a symbolic link, without syncing. The directory must exist."""
        temporary = f"{path}.{os.getpid()}-{threading.get_ident()}.tmp"
        self.unlink(temporary)
        os.symlink(target, temporary)
        try:
            self.rename(temporary, path)
        except BaseException:
            self.unlink(temporary)
            raise

    def rename(self, source: str, target: str) -> None:
        """Atomically replaces the target. The rename is not durable until the directory is synced."""
        os.rename(source, target)

    def rename_durable(self, source: str, target: str) -> None:
        os.rename(source, target)
        self.sync_directory(os.path.dirname(target))

    def unlink(self, path: str) -> bool:
        """Removes a file. Returns False if it does not exist."""
        try:
            os.unlink(path)
        except FileNotFoundError:
            return False
        return True

    def discard(self, path: str) -> None:
        """Works like unlink(), but the space of a large file may be freed only after this has returned."""
        self.unlink(path)

    def create_file(self, path: str, data: bytes, mode: int = 0o644) -> None:
        """Writes a new file durably, with one wait for the disk where replace_file() needs two.

        Before this returns, and after a crash, the file may be empty or truncated. Raises FileExistsError.
        """
        fd = self.open_new(path, mode)
        try:
            self.write(fd, data)
            self.sync_with_directory(fd, os.path.dirname(path))
        except OSError:
            self.unlink(path)
            raise
        finally:
            os.close(fd)

    def replace_file(self, path: str, data: bytes, mode: int = 0o644, suffix: str = "") -> None:
        """Writes a whole file so that a crash leaves either the old or the new content.

        The steps are: write a temporary file, fsync it, rename it, and fsync the directory.

        suffix: The end of the temporary file's name, by which a cleaner can recognize the leftovers of a crash.
        """
        self._replace(path, data, mode, suffix, self.sync)
        self.sync_directory(os.path.dirname(path) or ".")

    def replace_unsynced(self, path: str, data: bytes, mode: int = 0o644) -> None:
        """Works like replace_file() for readers, but a crash may leave any part of the new content."""
        self._replace(path, data, mode, "", lambda fd: None)

    def _replace(self, path: str, data: bytes, mode: int, suffix: str, sync: Callable[[int], None]) -> None:
        directory = os.path.dirname(path) or "."
        fd, temporary = self.open_temporary(directory, prefix="." + os.path.basename(path) + ".", suffix=suffix)
        try:
            try:
                os.fchmod(fd, mode)
                self.write(fd, data)
                sync(fd)
            finally:
                os.close(fd)
            self.rename(temporary, path)
        except BaseException:
            self.unlink(temporary)
            raise

    def update_file(self, path: str, data: bytes, mode: int = 0o644) -> None:
        """Works like replace_file(), but leaves an identical file alone, which also succeeds on a full file system."""
        try:
            is_identical = self.content(path) == data and stat.S_IMODE(os.stat(path).st_mode) == mode
        except OSError:  # A file that cannot be read can still be replaced.
            is_identical = False
        if not is_identical:
            self.replace_file(path, data, mode)

    # Extended attributes. Their names are given without the "user." prefix.

    def set_attributes(self, target: int | str, attributes: Mapping[str, bytes]) -> None:
        """Sets attributes. Raises OSError: ENOSPC or E2BIG if they do not fit, EOPNOTSUPP if they are unsupported."""
        for name, value in attributes.items():
            os.setxattr(target, f"user.{name}", value)

    def get_attribute(self, target: int | str, name: str) -> bytes | None:
        try:
            return os.getxattr(target, f"user.{name}")
        except OSError as error:
            if error.errno in _NO_ATTRIBUTE:
                return None
            raise

    def attribute_names(self, target: int | str) -> list[str]:
        return [name.removeprefix("user.") for name in os.listxattr(target) if name.startswith("user.")]

    def remove_attribute(self, target: int | str, name: str) -> None:
        try:
            os.removexattr(target, f"user.{name}")
        except OSError as error:
            if error.errno not in _NO_ATTRIBUTE:
                raise

    # Space and locks

    def free_space(self, path: str) -> tuple[int, int]:
        """Returns the bytes available to an unprivileged user and the total bytes of the file system of `path`."""
        status = os.statvfs(path)
        return status.f_bavail * status.f_frsize, status.f_blocks * status.f_frsize

    def lock(self, path: str, timeout_s: float) -> AbstractContextManager[None]:
        """Returns a context manager that holds flock(LOCK_EX) on a file. Entering it raises LockTimeout.

        The file is created if it is missing, but its directory must exist. All processes that share the drive must lock
        the same inode, so the file is never replaced. It may be removed together with its directory. A process that
        acquires the lock of an unlinked file tries again with the file that is now at the path.
        """
        return _Lock(self, path, timeout_s)

    @contextmanager
    def lock_directory(self, path: str, timeout_s: float) -> Iterator[None]:
        """Holds flock(LOCK_EX) on a directory itself, which needs no lock file. Raises LockTimeout."""
        fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            self.acquire(fd, path, timeout_s)
            yield
        finally:
            os.close(fd)

    def acquire(self, fd: int, path: str, timeout_s: float) -> None:
        """Takes flock(LOCK_EX) on an open file, until release() is called or the file is closed. Raises LockTimeout."""
        waited, attempt = 0.0, 0
        while True:
            try:
                fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
                return
            except BlockingIOError:
                if waited >= timeout_s:
                    raise LockTimeout(path, timeout_s) from None
            pause = _LOCK_POLL_S[min(attempt, len(_LOCK_POLL_S) - 1)]
            self._sleep(pause)
            waited, attempt = waited + pause * thread_speed(), attempt + 1

    def hold(self, fd: int) -> bool:
        """Tries to lock an open file without waiting, and returns whether that succeeded.

        The lock lasts until the file is closed or the process ends.
        """
        try:
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
        return True

    def release(self, fd: int) -> None:
        """Releases the lock that acquire() took."""
        fcntl.flock(fd, fcntl.LOCK_UN)


class _Lock:
    __slots__ = ("_fs", "_path", "_timeout_s", "_fd")

    def __init__(self, fs: Fs, path: str, timeout_s: float) -> None:
        self._fs = fs
        self._path = path
        self._timeout_s = timeout_s
        self._fd = -1

    def __enter__(self) -> None:
        for _ in range(_LOCK_ATTEMPTS):
            fd = os.open(self._path, os.O_RDWR | os.O_CREAT, 0o755)
            try:
                self._fs.acquire(fd, self._path, self._timeout_s)
                if os.fstat(fd).st_nlink:
                    self._fd = fd
                    return
            except BaseException:
                os.close(fd)
                raise
            os.close(fd)
        raise LockTimeout(self._path, self._timeout_s)

    def __exit__(self, *_: object) -> None:
        os.close(self._fd)
