"""Several fsyncs at once from one thread, through Linux's asynchronous I/O.

Files and directories that are synced at the same time share one commit of the journal and one flush of the disk's
cache. One after the other, each needs its own. Where the kernel does not offer this (before 4.18, or forbidden), they
are synced in turn.
"""

from __future__ import annotations

import ctypes
import errno
import os
import platform
import struct
from collections.abc import Sequence

__all__ = ["sync_all"]

_CALLS = {"x86_64": (206, 209, 208), "aarch64": (0, 2, 4)}
"""Numbers of io_setup, io_submit and io_getevents."""
_AT_ONCE = 8
"""Syncs in one call. The kernel counts them against fs.aio-max-nr for each context."""
_FSYNC = 2
_BLOCK = struct.Struct("<QIiHhIQQqQII")
"""struct iocb: data, key, rw_flags, opcode, priority, fd, buf, nbytes, offset, reserved, flags, eventfd."""
_EVENT = struct.Struct("<QQqq")
"""struct io_event: data, iocb, result, second result."""
# io_submit only queues the syncs: giving the interpreter's lock away for it would cost more than the call.
_quick = ctypes.PyDLL(None).syscall
_blocking = ctypes.CDLL(None, use_errno=True).syscall
_COUNTS = [ctypes.c_long(count) for count in range(_AT_ONCE + 1)]
_idle: list[_Context] = []
"""Contexts that no thread uses now. There are never more than threads have synced at one time."""


def sync_all(fds: Sequence[int], *, data_only: bool = False) -> None:
    """Make open files and directories durable. Blocks. Raises OSError.

    data_only: Has no effect, because fsync includes fdatasync. Callers of earlier releases pass it.
    """
    left = list(fds)
    if len(left) > 1:
        try:
            context = _idle.pop()
        except IndexError:
            context = _Context()
        try:
            while len(left) > 1 and (count := context.sync(left[:_AT_ONCE])):
                del left[:count]
        finally:
            if not context.under_way:
                _idle.append(context)
    for fd in left:
        os.fsync(fd)


class _Context:
    """An AIO context, used by one thread at a time. under_way: syncs whose completion has not been collected."""

    def __init__(self) -> None:
        self._id = ctypes.c_ulong(0)
        setup, self._submit, self._get = (ctypes.c_long(call) for call in _CALLS.get(platform.machine(), (0,) * 3))
        self._blocks = ctypes.create_string_buffer(_BLOCK.size * _AT_ONCE)
        base = ctypes.addressof(self._blocks)
        self._pointers = (ctypes.c_void_p * _AT_ONCE)(*(base + _BLOCK.size * index for index in range(_AT_ONCE)))
        self._events = ctypes.create_string_buffer(_EVENT.size * _AT_ONCE)
        self._is_usable = platform.machine() in _CALLS and _quick(setup, _COUNTS[_AT_ONCE], ctypes.byref(self._id)) == 0
        self.under_way = 0

    def sync(self, fds: Sequence[int]) -> int:
        """How many of the descriptors the kernel has taken, from the first on; these are durable. Raises OSError."""
        taken = self.under_way = self._begin(fds) if self._is_usable else 0
        code = 0
        while self.under_way:
            wanted = _COUNTS[self.under_way]
            count = _blocking(self._get, self._id, wanted, wanted, self._events, None)
            if count < 0:
                if (number := ctypes.get_errno()) != errno.EINTR:
                    raise OSError(number, os.strerror(number))
                continue
            self.under_way -= count
            for index in range(count):
                code = max(code, -_EVENT.unpack_from(self._events, index * _EVENT.size)[2])
        if code:
            raise OSError(code, os.strerror(code))
        return taken

    def _begin(self, fds: Sequence[int]) -> int:
        for index, fd in enumerate(fds):
            _BLOCK.pack_into(self._blocks, index * _BLOCK.size, 0, 0, 0, _FSYNC, 0, fd, 0, 0, 0, 0, 0, 0)
        return max(0, int(_quick(self._submit, self._id, _COUNTS[len(fds)], self._pointers)))


# A child has no part in its parent's contexts.
os.register_at_fork(after_in_child=_idle.clear)
