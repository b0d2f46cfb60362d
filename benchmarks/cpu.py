"""User plus system CPU time of running processes."""

import os
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

from objstore.runtime.host.procfs import processor_ticks

_TICKS_PER_S = os.sysconf("SC_CLK_TCK")


def cpu_s(pid: int) -> float:
    """Returns the CPU seconds that all threads of a process have used. Raises OSError if the process has exited."""
    # This is the clock id that clock_getcpuclockid(3) returns on Linux. /proc counts in steps of 10 ms, which is too
    # coarse for a short run.
    return time.clock_gettime(~pid << 3 | 2)


def cpu_with_children_s(pid: int) -> float:
    """Like cpu_s, but includes the CPU time of children that have exited."""
    return sum(_times_s(pid))


def tree_cpu_s(pid: int) -> float:
    """Returns the CPU time of a process and of all its descendants, in steps of 10 ms. It is 0 after their exit."""
    try:
        children = [each for path in Path(f"/proc/{pid}/task").glob("*/children") for each in path.read_text().split()]
        return cpu_with_children_s(pid) + sum(tree_cpu_s(int(each)) for each in children)
    except OSError:
        return 0.0


def children_s(pid: int) -> float:
    """Returns the CPU time of the children of a process that have exited, in steps of 10 ms."""
    return sum(_times_s(pid)[2:])


def kernel_s(pid: int) -> float:
    """Returns the system time of a process, in steps of 10 ms."""
    return _times_s(pid)[1]


def _times_s(pid: int) -> list[float]:
    """Returns the user and system time of a process, followed by those of its children."""
    # The second field is the name in parentheses, which may contain spaces, so count from the last parenthesis.
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return [int(field) / _TICKS_PER_S for field in fields[11:15]]


def machine_cpu_s() -> float:
    """Returns the CPU seconds used on this machine since boot: user, nice, system, interrupt and steal time."""
    ticks = processor_ticks()
    return (sum(ticks) - ticks.idle - ticks.iowait) / _TICKS_PER_S


def stolen_s() -> float:
    """Returns the time for which a virtual machine's host has withheld each processor."""
    return processor_ticks().steal / _TICKS_PER_S / (os.cpu_count() or 1)


def by_role(pids: Mapping[str, Sequence[int]]) -> dict[str, float]:
    """Returns the CPU seconds of each role, given the process ids of each role."""
    return {role: sum(cpu_s(pid) for pid in each) for role, each in pids.items()}
