"""Concurrent fsyncs from one thread, through Linux asynchronous I/O (AIO).

Files and directories that are synced at the same time share one journal commit and one flush of the drive's cache.
Synced one after the other, each needs its own. If the kernel is older than 4.18 or forbids AIO, they are synced
sequentially.
"""

import ctypes
import errno
import os
import platform
import struct
from collections.abc import Sequence

_CALLS = {"x86_64": (206, 209, 208), "aarch64": (0, 2, 4)}
"""The system call numbers of io_setup, io_submit and io_getevents."""
_AT_ONCE = 8
"""The maximum number of syncs in one call. Each context counts this many against fs.aio-max-nr."""
_FSYNC = 2
_BLOCK = struct.Struct("<QIiHhIQQqQII")
"""struct iocb: data, key, rw_flags, opcode, priority, fd, buf, nbytes, offset, reserved, flags, eventfd."""
_EVENT = struct.Struct("<QQqq")
"""struct io_event: data, iocb, result, second result."""
# io_submit only queues the syncs, so releasing the GIL would cost more than the call itself.
_quick = ctypes.PyDLL(None).syscall
_blocking = ctypes.CDLL(None, use_errno=True).syscall
_COUNTS = [ctypes.c_long(count) for count in range(_AT_ONCE + 1)]
_idle: list[_Context] = []
"""The contexts that are not in use. Their number never exceeds the peak number of threads that synced at once."""


def sync_all(fds: Sequence[int]) -> None:
    """Makes open files and directories durable. Blocks until they are. Raises OSError."""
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
    """An AIO context, used by one thread at a time.

    under_way: The number of syncs whose completion has not been collected.
    """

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
        """Syncs the leading descriptors that the kernel accepts, and returns their number. Raises OSError."""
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


# A child process does not inherit its parent's AIO contexts.
os.register_at_fork(after_in_child=_idle.clear)
