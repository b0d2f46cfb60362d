"""Linux system calls that `os` and `signal` lack, or provide only if Python was built on a recent system.

conda's Python is built for old kernels and C libraries, and lacks these functions wherever it runs.
"""

import ctypes
import mmap
import os

from objstore.runtime.host.writes import write_all

_RWF_NOWAIT = 8
_MFD_CLOEXEC = 1
_MAP_FIXED, _MADV_COLLAPSE, _HUGE_PAGE_BYTES = 16, 25, 2 << 20
_PIDFD_SEND_SIGNAL, _PIDFD_OPEN = ctypes.c_long(424), ctypes.c_long(434)
"""These system call numbers are the same on every architecture. glibc has wrappers for them only since 2.36."""
_NONE = ctypes.c_long(0)
_PID_MAX = 2**31 - 1
_libc = ctypes.CDLL(None, use_errno=True)
_libc.mmap.restype = ctypes.c_ssize_t


class _Iovec(ctypes.Structure):
    _fields_ = [("base", ctypes.c_void_p), ("length", ctypes.c_size_t)]


def read_cached(fd: int, buffer: memoryview, offset: int) -> int:
    """Reads like os.preadv, but only from the page cache. Raises BlockingIOError instead of waiting for the disk."""
    target = (ctypes.c_char * len(buffer)).from_buffer(buffer)
    vector = _Iovec(ctypes.addressof(target), len(buffer))
    return _checked(_libc.preadv2(fd, ctypes.byref(vector), 1, ctypes.c_int64(offset), _RWF_NOWAIT))


def memfd_create(name: str) -> int:
    """Creates an anonymous file in memory, and returns a descriptor that is closed on exec."""
    return _checked(_libc.memfd_create(name.encode(), _MFD_CLOEXEC))


def use_huge_pages(fd: int, size_bytes: int) -> None:
    """Moves an empty file in memory into huge pages. Raises OSError if the kernel has none, or is older than 6.1.

    This takes a mapping at an aligned address, which the mmap module cannot request. It may wait for the kernel
    to reclaim memory.
    """
    size_bytes -= size_bytes % _HUGE_PAGE_BYTES
    for offset in range(0, size_bytes, _HUGE_PAGE_BYTES):
        write_all(fd, b"\0", offset)  # The kernel skips a range without any page.
    with mmap.mmap(-1, size_bytes + _HUGE_PAGE_BYTES, mmap.MAP_PRIVATE) as reserved:
        start = ctypes.addressof(ctypes.c_char.from_buffer(reserved))
        aligned, size = ctypes.c_void_p(start + -start % _HUGE_PAGE_BYTES), ctypes.c_size_t(size_bytes)
        _checked(_libc.mmap(aligned, size, mmap.PROT_READ, mmap.MAP_SHARED | _MAP_FIXED, fd, _NONE))
        _checked(_libc.madvise(aligned, size, _MADV_COLLAPSE))


def replace_mapping(region: mmap.mmap, fd: int | None) -> None:
    """Makes an anonymous mapping show a file, or zeros if fd is None.

    Unlike mmap.close(), this can let go of a file while views of it exist. Raises OSError.
    """
    start = ctypes.c_void_p(ctypes.addressof(ctypes.c_char.from_buffer(region)))
    flags, source = (mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS, -1) if fd is None else (mmap.MAP_SHARED, fd)
    size, access = ctypes.c_size_t(len(region)), mmap.PROT_READ | mmap.PROT_WRITE
    _checked(_libc.mmap(start, size, access, flags | _MAP_FIXED, source, _NONE))


def pidfd_open(pid: int) -> int:
    """Returns a descriptor that refers to a process even if its pid is reused. Raises ProcessLookupError."""
    if not 0 < pid <= _PID_MAX:  # The kernel would use only the lower bits.
        raise ProcessLookupError(pid)
    return _checked(_libc.syscall(_PIDFD_OPEN, ctypes.c_long(pid), _NONE))


def pidfd_send_signal(fd: int, number: int) -> None:
    """Signals the process of a pidfd. Raises ProcessLookupError or PermissionError."""
    _checked(_libc.syscall(_PIDFD_SEND_SIGNAL, ctypes.c_long(fd), ctypes.c_long(number), _NONE, _NONE))


def _checked(result: int) -> int:
    if result < 0:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code))
    return result
