"""The lock that allows only one supervisor per directory. The kernel releases it however its process ends.

It is a POSIX record lock, which children do not inherit. A worker that is still exiting therefore cannot block the next
supervisor.
"""

import fcntl
import os
from pathlib import Path

_NAME = "supervisor.lock"


def take(directory: Path) -> int | None:
    """Locks the directory until the process ends, and returns the descriptor, or None if another process has the lock.

    The descriptor must stay open. The process must not open the file elsewhere, because closing any descriptor of the
    file releases the lock.
    """
    fd = os.open(directory / _NAME, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(fd)
        return None
    return fd


def is_held(directory: Path) -> bool:
    """Returns whether another process holds the lock."""
    try:
        fd = os.open(directory / _NAME, os.O_RDWR | os.O_CLOEXEC)
    except FileNotFoundError:
        return False
    try:
        fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    finally:
        os.close(fd)
    return False
