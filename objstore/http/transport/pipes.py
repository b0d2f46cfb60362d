"""A pool of kernel pipes for splice. Creating a pipe costs two descriptors and the pages of its buffer."""

import contextlib
import fcntl
import os
from collections.abc import Iterator

PIPE_BYTES = 1 << 20
"""The capacity that is requested for each pipe. A quarter of this costs up to 50% more CPU. The kernel may grant less
(its limit is 64 MiB per user), which only reduces speed."""

_KEPT_AT_MOST = 16
_idle: list[tuple[int, int]] = []
_idle_pid = 0


@contextlib.contextmanager
def pipe() -> Iterator[tuple[int, int]]:
    """Yields the non-blocking read and write ends of a pipe. The block must leave it empty; an error discards it."""
    global _idle_pid
    if _idle_pid != os.getpid():
        _idle.clear()
        _idle_pid = os.getpid()
    ends = _idle.pop() if _idle else _new()
    try:
        yield ends
    except BaseException:
        _discard(ends)
        raise
    if len(_idle) < _KEPT_AT_MOST:
        _idle.append(ends)
    else:
        _discard(ends)


def _new() -> tuple[int, int]:
    ends = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
    with contextlib.suppress(PermissionError):
        fcntl.fcntl(ends[1], fcntl.F_SETPIPE_SZ, PIPE_BYTES)
    return ends


def _discard(ends: tuple[int, int]) -> None:
    for end in ends:
        os.close(end)
