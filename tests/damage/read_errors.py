"""Makes a block of a file unreadable, for Python's system calls and for SQLite's, until it is written again."""

import _sqlite3
import builtins
import ctypes
import errno
import io
import os
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

import apsw

_pread, _open = os.pread, io.open
_PREAD = ctypes.CFUNCTYPE(
    ctypes.c_ssize_t, ctypes.c_int, ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int64, use_errno=True
)


class _BadBlock(NamedTuple):
    """fd: Keeps the inode's number from being reused."""

    fd: int
    start: int
    content: bytes


class _Vfs(ctypes.Structure):
    """The beginning of SQLite's sqlite3_vfs, up to xSetSystemCall."""

    _fields_ = [
        ("numbers", ctypes.c_int * 3),
        ("pointers", ctypes.c_void_p * 16),
        ("set_system_call", ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_char_p, _PREAD)),
    ]


_blocks: dict[int, _BadBlock] = {}
"""By inode number."""


def make_unreadable(path: Path, start: int, size: int) -> None:
    if not _blocks:
        _install()
    fd = os.open(path, os.O_RDONLY)
    _blocks[os.fstat(fd).st_ino] = _BadBlock(fd, start, _pread(fd, size, start))


def readable_bytes(path: Path) -> bytes:
    """Returns a file's content, with zeros in place of an unreadable block."""
    data, block = path.read_bytes(), _blocks.get(path.stat().st_ino)
    if block is None or not data.startswith(block.content, block.start):
        return data
    return data[: block.start] + bytes(len(block.content)) + data[block.start + len(block.content) :]


def _is_unreadable(fd: int, count: int, offset: int | None) -> bool:
    from tests.sim.host import current_process  # Other users of this module do not run in the simulator.

    if current_process() is None or (block := _blocks.get(os.fstat(fd).st_ino)) is None:
        return False
    offset = os.lseek(fd, 0, os.SEEK_CUR) if offset is None else offset
    overlaps = offset < block.start + len(block.content) and offset + count > block.start
    return overlaps and _pread(block.fd, len(block.content), block.start) == block.content


def _failing(function: Callable[..., Any], extent: Callable[..., tuple[int, int, int | None]]) -> Callable[..., Any]:
    def read(*arguments: Any) -> Any:
        if _is_unreadable(*extent(*arguments)):
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        return function(*arguments)

    return read


def _open_or_fail(file: Any, mode: str = "r", *arguments: Any, **options: Any) -> Any:
    """A file object's reads cannot be replaced, so its opening fails. The simulator's own reads are spared."""
    opened = _open(file, mode, *arguments, **options)
    if "r" in mode and _is_unreadable(opened.fileno(), sys.maxsize, 0):
        frame = sys._getframe(1)
        while not frame.f_globals["__name__"].startswith(("objstore.", "tests.")):
            frame = frame.f_back
        if frame.f_globals["__name__"].startswith("objstore."):
            opened.close()
            raise OSError(errno.EIO, os.strerror(errno.EIO), str(file))
    return opened


@_PREAD
def _sqlite_pread(fd: int, buffer: int, count: int, offset: int) -> int:
    if _is_unreadable(fd, count, offset):
        ctypes.set_errno(errno.EIO)
        return -1
    data = _pread(fd, count, offset)
    ctypes.memmove(buffer, data, len(data))
    return len(data)


def _install() -> None:
    os.read = _failing(os.read, lambda fd, count: (fd, count, None))
    os.pread = _failing(os.pread, lambda fd, count, offset: (fd, count, offset))
    os.preadv = _failing(os.preadv, lambda fd, buffers, offset, flags=0: (fd, sum(map(len, buffers)), offset))
    os.sendfile = _failing(os.sendfile, lambda target, fd, offset, count: (fd, count, offset))
    builtins.open = io.open = _open_or_fail
    library = ctypes.CDLL(getattr(_sqlite3, "__file__", None))
    library.sqlite3_vfs_find.restype = ctypes.POINTER(_Vfs)
    vfs = library.sqlite3_vfs_find(None)
    results = [vfs.contents.set_system_call(vfs, name, _sqlite_pread) for name in (b"pread", b"pread64")]
    assert 0 in results, "this SQLite does not let a test replace its reads"
    # The databases of accounts and containers use the copy of SQLite in APSW.
    shim = apsw.VFS("read errors", "unix")
    address = ctypes.cast(_sqlite_pread, ctypes.c_void_p).value
    replaced = [shim.xSetSystemCall(name, address) for name in ("pread", "pread64")]
    shim.unregister()
    assert any(replaced), "APSW does not let a test replace its reads"
