"""Control of the current process: its title, user and limits, forking, and notifications to systemd.

This is the only module that imports setproctitle.
"""

import ctypes
import gc
import os
import pwd
import resource
import signal
import socket
import sys
import warnings
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cache

from setproctitle import setproctitle

from objstore.runtime.process.heap_gaps import fill_gaps

_PR_SET_PDEATHSIG = 1
_PR_SET_DUMPABLE = 4
_M_ARENA_MAX = -8
_M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD = -1, -3
_HEAP_BLOCK_BYTES_MAX, _HEAP_FREE_BYTES_MAX = 8 << 20, 32 << 20
_libc = ctypes.CDLL(None, use_errno=True)


class CannotDropPrivileges(Exception):
    def __init__(self, user: str, reason: str) -> None:
        super().__init__(f"cannot switch to user {user!r} ({reason})")


@cache
def own_pid() -> int:
    """Works like os.getpid(), without a system call for each request."""
    return os.getpid()


os.register_at_fork(after_in_child=own_pid.cache_clear)


def set_title(role: str, node: str, directory: str) -> None:
    """Makes `ps` show this process as "objstore <role> <node> <DIR>"."""
    setproctitle(f"objstore {role} {node} {directory}")


@contextmanager
def acting_as(owner: os.stat_result | None) -> Iterator[None]:
    """Makes root act as the owner of a file, so that servers which run as that user can change what it creates."""
    if owner is None or os.geteuid() != 0 or owner.st_uid == 0:
        yield
        return
    group = os.getegid()
    os.setegid(owner.st_gid)
    os.seteuid(owner.st_uid)
    try:
        yield
    finally:
        os.seteuid(0)
        os.setegid(group)


def die_with_parent(parent_pid: int) -> None:
    """Makes the kernel kill this process when its parent ends for any reason. A child calls this right after fork."""
    if _libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0) != 0:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code))
    if os.getppid() != parent_pid:
        # The parent died between fork and prctl, so no signal will arrive.
        os._exit(1)


def fork() -> int:
    """Calls os.fork() without eventlet's warning, which does not apply because no hub exists yet.

    Python's own warning about forking a process with threads remains, because that would be a bug.
    """
    with warnings.catch_warnings():
        warnings.filterwarnings("ignore", "Using fork", DeprecationWarning)
        return os.fork()


def raise_descriptor_limit() -> int:
    """Raises the limit on open files to the hard limit, and returns that number."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft != hard:
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    return hard


def drop_privileges(user: str) -> None:
    """Permanently switches from root to a user and its groups, and sets HOME. Raises CannotDropPrivileges."""
    try:
        entry = pwd.getpwnam(user)
        os.initgroups(user, entry.pw_gid)
        os.setgid(entry.pw_gid)
        os.setuid(entry.pw_uid)
    except (KeyError, PermissionError) as error:
        raise CannotDropPrivileges(user, str(error)) from None
    os.environ["HOME"] = entry.pw_dir
    # The kernel clears this flag when the user changes, which would disable core dumps.
    _libc.prctl(_PR_SET_DUMPABLE, 1)


def release_memory() -> None:
    """Returns freed memory to the kernel. The C library retains it otherwise, and a burst of clients leaves a lot."""
    gc.collect()
    trim_heap()


def freeze_heap() -> None:
    """Prepares for a fork, so that a child copies few pages.

    The garbage collector would write to every object. The interpreter's method cache refers to thousands of scattered
    names, whose reference counts change when a child replaces the entries.
    """
    gc.collect()
    gc.freeze()
    sys._clear_internal_caches()
    fill_gaps()


def collect_garbage_less_often() -> None:
    """Keeps the collector from examining the objects of the requests in progress every few requests.

    The oldest generation is still collected after about as many allocations as by default.
    """
    gc.set_threshold(5000, 3, 3)


def use_one_heap() -> None:
    """Makes all threads allocate from one heap. glibc would keep free memory in up to eight heaps for each core."""
    configure = getattr(_libc, "mallopt", None)
    if configure is not None:
        configure(_M_ARENA_MAX, 1)


def keep_large_blocks() -> None:
    """Makes the C library reuse freed blocks of a few MiB, instead of returning them to the kernel at once.

    trim_heap() still returns them.
    """
    configure = getattr(_libc, "mallopt", None)
    if configure is not None:
        configure(_M_MMAP_THRESHOLD, _HEAP_BLOCK_BYTES_MAX)
        configure(_M_TRIM_THRESHOLD, _HEAP_FREE_BYTES_MAX)


def trim_heap() -> None:
    """Returns the free pages of the C library's heap to the kernel. Other threads keep running meanwhile."""
    trim = getattr(_libc, "malloc_trim", None)
    if trim is not None:
        trim(0)


def notify_systemd(state: str) -> None:
    """Sends READY=1, RELOADING=1 or STOPPING=1 to the service manager, if there is one. See sd_notify(3).

    Errors are ignored, because an unreachable service manager is no reason to stop serving.
    """
    path = os.environ.get("NOTIFY_SOCKET", "")
    if not path:
        return
    address = "\0" + path[1:] if path.startswith("@") else path
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC) as sock:
            sock.sendto(state.encode(), address)
    except OSError:
        return


def watchdog_interval_s() -> float | None:
    """Returns half of the service manager's watchdog timeout, or None if it does not expect WATCHDOG=1.

    See sd_watchdog_enabled(3). WATCHDOG_PID is ignored, because only the children know whether they are responsive.
    """
    text = os.environ.get("WATCHDOG_USEC", "")
    if not (text.isascii() and text.isdigit()) or not int(text) or not os.environ.get("NOTIFY_SOCKET"):
        return None
    return int(text) / 2_000_000


def flush_output() -> None:
    """Flushes standard output and standard error, unless they lead to a closed pipe or a full file system."""
    for stream in (sys.stdout, sys.stderr):
        with suppress(OSError):
            stream.flush()
