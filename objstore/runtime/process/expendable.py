"""Runs a function in a process that the command does not have to wait for.

A process cannot exit while one of its threads waits for a hung drive, not even on SIGKILL, and its shell waits with it.
A command therefore inspects drives in a grandchild, which holds none of the command's descriptors.
"""

import json
import os
import threading
from collections.abc import Callable
from typing import Any

from objstore.runtime.process import current


def result_of(function: Callable[[], Any]) -> Any:
    """Calls a function in a grandchild process and returns its result, which must be serializable as JSON.

    The function must have no side effects: if it raises, it is called again in this process so that the caller receives
    the error. A process that has other threads does not fork, and calls the function itself.

    The caller must have no database open that the function opens, because SQLite would reuse its lost descriptors.
    """
    if threading.active_count() > 1:
        return function()
    read_fd, write_fd = os.pipe2(os.O_CLOEXEC)
    pid = current.fork()
    if pid == 0:
        try:
            if current.fork() == 0:
                _run(function, write_fd)
        finally:
            os._exit(0)
    os.close(write_fd)
    os.waitpid(pid, 0)
    with open(read_fd, "rb") as pipe:
        text = pipe.read()
    return json.loads(text) if text else function()


def _run(function: Callable[[], Any], write_fd: int) -> None:
    null = os.open(os.devnull, os.O_RDWR)
    for fd in map(int, os.listdir("/proc/self/fd")):
        if fd not in (null, write_fd):
            os.dup2(null, fd)
    with open(write_fd, "wb") as pipe:
        pipe.write(json.dumps(function()).encode())
