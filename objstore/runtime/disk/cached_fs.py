"""A file system that opens only paths that the kernel has cached, for threads that must not block.

It uses openat2 with RESOLVE_CACHED, which requires Linux 5.12. On other kernels, no path is ever found in the cache.
"""

import ctypes
import errno
import os

from objstore.runtime.disk.fs import Fs

_OPENAT2 = 437
"""This number is the same on every architecture that Python runs on (Linux, scripts/syscall.tbl)."""
_AT_FDCWD = -100
_RESOLVE_CACHED = 0x20
_READ = os.O_RDONLY | os.O_CLOEXEC

_LOCAL_TYPES = frozenset({0xEF53, 0x58465342, 0x9123683E, 0xF2F52010, 0x2FC12FC1, 0x01021994, 0x794C7630})
"""f_type of ext4, XFS, Btrfs, F2FS, ZFS, tmpfs and overlayfs (statfs(2))."""

_libc = ctypes.CDLL(None, use_errno=True)
_syscall = _libc.syscall


class _OpenHow(ctypes.Structure):
    _fields_ = [("flags", ctypes.c_uint64), ("mode", ctypes.c_uint64), ("resolve", ctypes.c_uint64)]


_FILE = ctypes.byref(_OpenHow(_READ, 0, _RESOLVE_CACHED))
_DIRECTORY = ctypes.byref(_OpenHow(_READ | os.O_DIRECTORY, 0, _RESOLVE_CACHED))
_PATH_ONLY = ctypes.byref(_OpenHow(os.O_PATH | os.O_CLOEXEC | os.O_DIRECTORY, 0, _RESOLVE_CACHED))
_HOW_BYTES = ctypes.c_size_t(ctypes.sizeof(_OpenHow))


class CachedFs(Fs):
    """An Fs that raises BlockingIOError instead of reading from disk. A missing name usually raises it too."""

    def names(self, path: str) -> list[str]:
        fd = _open(path, _DIRECTORY)
        try:
            return os.listdir(fd)
        finally:
            os.close(fd)

    def directory_status(self, path: str) -> os.stat_result:
        fd = _open(path, _PATH_ONLY)
        try:
            return os.fstat(fd)
        finally:
            os.close(fd)

    def open_read(self, path: str) -> int:
        return _open(path, _FILE)

    @staticmethod
    def is_possible() -> bool:
        """Returns whether the kernel supports and permits cached lookups."""
        try:
            os.close(_open("/", _DIRECTORY))
        except OSError as error:
            return error.errno == errno.EAGAIN
        return True


def is_local(path: str) -> bool:
    """Returns whether a path is on a file system that serves stat() of a cached name from memory.

    FUSE and network file systems may send a request instead. This function can block.
    """
    status = (ctypes.c_ulong * 32)()  # struct statfs, which begins with f_type.
    return _libc.statfs(os.fsencode(path), status) == 0 and status[0] in _LOCAL_TYPES


def _open(path: str, how: object) -> int:
    fd: int = _syscall(_OPENAT2, _AT_FDCWD, os.fsencode(path), how, _HOW_BYTES)
    if fd < 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number), path)
    return fd
