"""User plus system CPU time of running processes."""

from __future__ import annotations

import os
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

_TICKS_PER_S = os.sysconf("SC_CLK_TCK")


def cpu_s(pid: int) -> float:
    """CPU seconds a process has used so far, all its threads together. OSError when it is gone."""
    # The clock that clock_getcpuclockid(3) gives on Linux. /proc counts in steps of 10 ms, too coarse for a short run.
    return time.clock_gettime(~pid << 3 | 2)


def cpu_with_children_s(pid: int) -> float:
    """As cpu_s, with what its children used that have ended."""
    return sum(_times_s(pid))


def kernel_s(pid: int) -> float:
    """The part of cpu_s that was the kernel's, in steps of 10 ms."""
    return _times_s(pid)[1]


def _times_s(pid: int) -> list[float]:
    """User and system time, and those of children."""
    # The second field is the name in parentheses, which may hold blanks: count from the last parenthesis.
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return [int(field) / _TICKS_PER_S for field in fields[11:15]]


def machine_cpu_s() -> float:
    """CPU seconds that everybody on this machine has used since it started: user, nice, system, interrupts, stolen."""
    fields = Path("/proc/stat").read_text().split("\n", 1)[0].split()
    user, nice, system, _, _, *interrupts = map(int, fields[1:9])
    return (user + nice + system + sum(interrupts)) / _TICKS_PER_S


def by_role(pids: Mapping[str, Sequence[int]]) -> dict[str, float]:
    """CPU seconds by role, for pids by role."""
    return {role: sum(cpu_s(pid) for pid in each) for role, each in pids.items()}
