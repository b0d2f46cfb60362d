"""The memory, load, sockets and mounts of this host, read from /proc. See proc(5)."""

import os
from pathlib import Path
from typing import NamedTuple

PROC = Path("/proc")


def memory(proc: Path = PROC) -> dict[str, str]:
    """Returns /proc/meminfo as a mapping of names to values with units, such as {"MemTotal": "8048 kB"}."""
    found = {}
    for line in (proc / "meminfo").read_text().splitlines():
        name, _, value = line.partition(":")
        found[name] = value.strip()
    return found


def load(proc: Path = PROC) -> dict[str, object]:
    """Returns /proc/loadavg: "1m", "5m" and "15m" (floats), "tasks" ("running/all") and "processes" (the last pid)."""
    one, five, fifteen, tasks, last = (proc / "loadavg").read_text().split()[:5]
    return {"1m": float(one), "5m": float(five), "15m": float(fifteen), "tasks": tasks, "processes": int(last)}


class ProcessorTicks(NamedTuple):
    """The time that all processors have spent in each state, in units of 1 / SC_CLK_TCK seconds."""

    user: int = 0
    nice: int = 0
    system: int = 0
    idle: int = 0
    iowait: int = 0
    irq: int = 0
    softirq: int = 0
    steal: int = 0


def processor_ticks(proc: Path = PROC) -> ProcessorTicks:
    """Returns the first line of /proc/stat, or zeros if it cannot be read."""
    try:
        with open(proc / "stat", "rb") as file:
            return ProcessorTicks(*map(int, file.readline().split()[1:9]))
    except OSError:
        return ProcessorTicks()


def sockets(proc: Path = PROC) -> dict[str, int]:
    """Returns the numbers of TCP sockets in use, orphaned and in TIME_WAIT, and the bytes of their buffers.

    The values come from /proc/net/sockstat and /proc/net/sockstat6.
    """
    found: dict[str, int] = {}
    for file in ("sockstat", "sockstat6"):
        try:
            lines = (proc / "net" / file).read_text().splitlines()
        except FileNotFoundError:  # No IPv6 in this kernel.
            continue
        for line in lines:
            kind, _, rest = line.partition(":")
            words = rest.split()
            values = dict(zip(words[::2], map(int, words[1::2]), strict=True))
            if kind == "TCP":
                found["tcp_in_use"] = values["inuse"]
                found["orphan"] = values["orphan"]
                found["time_wait"] = values["tw"]
                found["tcp_mem_allocated_bytes"] = values["mem"] * os.sysconf("SC_PAGE_SIZE")
            elif kind == "TCP6":
                found["tcp6_in_use"] = values["inuse"]
    return found


def uptime_s(proc: Path = PROC) -> float:
    return float((proc / "uptime").read_text().split()[0])


def mounts(proc: Path = PROC) -> list[tuple[str, str]]:
    """Returns the (source, mount point) pairs of /proc/mounts, in the order in which they were mounted."""
    found = []
    for line in (proc / "mounts").read_text(errors="surrogateescape").splitlines():
        device, where = line.split(" ", 2)[:2]
        found.append((_unescaped(device), _unescaped(where)))
    return found


def _unescaped(text: str) -> str:
    """Decodes the octal escapes that the kernel uses for whitespace and backslashes in a path."""
    for code, plain in (("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")):
        text = text.replace(code, plain)
    return text
