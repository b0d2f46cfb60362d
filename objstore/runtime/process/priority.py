"""CPU and I/O priorities of a process.

Both priorities belong to a thread, and are inherited by the threads and child processes (rsync) that it starts. They
must therefore be set before any of those exist. See setpriority(2) and ioprio_set(2).
"""

import ctypes
import os
import platform
from collections.abc import Sequence
from dataclasses import dataclass

BEST_EFFORT, IDLE = 2, 3
NORMAL_LEVEL = 4
_IOPRIO_SET = {"x86_64": 251, "aarch64": 30}
_WHO_PROCESS = 1
_CLASS_SHIFT = 13
_libc = ctypes.CDLL(None, use_errno=True)


@dataclass(frozen=True, slots=True)
class Priority:
    """A CPU and I/O priority. A field that is None is not configured.

    niceness: From -20 to 19.
    io_class: 1 for real time, 2 for best effort, 3 for idle.
    io_level: From 0 (highest) to 7 (lowest) within the class.
    """

    niceness: int | None = None
    io_class: int | None = None
    io_level: int | None = None


BACKGROUND = Priority(5, BEST_EFFORT, 6)
"""The default for daemons. On a busy CPU, servers get three times as much time as daemons (the kernel's weights are
1024 and 335). The systemd units of the daemons use the same values (runtime/config/units.py)."""


def background(configured: Sequence[Priority], niceness: int) -> Priority:
    """Returns the priority of a process that runs several daemons.

    The most urgent of the daemons' priorities applies. Values that a daemon does not configure come from BACKGROUND.

    configured: The priority of each daemon.
    niceness: The niceness that the process started with. It is lowered only if a daemon configures a niceness.
    """
    least, io_class, io_level = BACKGROUND.niceness, BACKGROUND.io_class, BACKGROUND.io_level
    assert least is not None and io_class is not None and io_level is not None
    default = max(least, niceness)
    niceness = min((default if each.niceness is None else each.niceness for each in configured), default=default)
    ios = [(each.io_class or io_class, io_level if each.io_level is None else each.io_level) for each in configured]
    return Priority(niceness, *min(ios, default=(io_class, io_level)))


def like_servers(configured: Priority) -> Priority:
    """Returns the priority for a daemon that does not yield to the servers, except as far as it is configured to."""
    niceness, io_class, io_level = configured.niceness, configured.io_class, configured.io_level
    return Priority(
        os.getpriority(os.PRIO_PROCESS, 0) if niceness is None else niceness,
        io_class,
        NORMAL_LEVEL if io_level is None else io_level,
    )


def lower_priority(configured: Sequence[Priority] = ()) -> list[str]:
    """Lowers this process's priority below the servers', unless configured otherwise.

    Returns as set_priority() does.
    """
    return set_priority(background(configured, os.getpriority(os.PRIO_PROCESS, 0)))


def set_priority(wanted: Priority) -> list[str]:
    """Sets the priority of this thread and of everything that it starts from now on.

    Returns a message for the log for each setting that the kernel refused. A refusal is not fatal.
    """
    problems = []
    if wanted.niceness is not None:
        try:
            os.setpriority(os.PRIO_PROCESS, 0, wanted.niceness)
        except OSError as error:
            problems.append(
                f"nice_priority = {wanted.niceness}: {error.strerror}; only root may lower the niceness that a process "
                "started with; set Nice= in its systemd unit instead"
            )
    if wanted.io_class is not None or wanted.io_level is not None:
        problem = _set_io(wanted.io_class or BEST_EFFORT, NORMAL_LEVEL if wanted.io_level is None else wanted.io_level)
        problems += [problem] if problem else []
    return problems


def _set_io(io_class: int, level: int) -> str:
    """Sets the I/O priority, and returns an error message, or "" on success.

    Does nothing on an architecture whose system call number is unknown.
    """
    number = _IOPRIO_SET.get(platform.machine())
    value = io_class << _CLASS_SHIFT | (0 if io_class == IDLE else level)
    if number is None or _libc.syscall(number, _WHO_PROCESS, 0, value) == 0:
        return ""
    return f"ionice_class {io_class}, ionice_priority {level}: {os.strerror(ctypes.get_errno())}"
