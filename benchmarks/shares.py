"""Where a cluster's CPU time goes: into which processes, into the kernel, and by py-spy into which packages."""

from __future__ import annotations

import signal
import subprocess
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from benchmarks.cpu import by_role, kernel_s

KERNEL = "kernel"
NATIVE = ("--native", "--rate", "200")
"""With the frames of C, for which a process is stopped at each sample."""
RUNNING = ("--nonblocking", "--nolineno", "--rate", "50")
PYTHON = (*RUNNING, "--gil")
"""Without the kernel, SQLite and digests. Where many processes wait for a core, RUNNING counts that wait as the time of
the system call that woke another one."""
_GIVES_WAY = ("runtime", "runtime/disk/sync._Context._begin")
"""It wakes a thread of the kernel, which takes the core: samples there are of waiting, with the interpreter's lock."""
_SHOWN = 0.02
_WORKERS_AT_MOST = 4


def used_s(pids: Mapping[str, Sequence[int]]) -> Counter[str]:
    """CPU seconds so far by role, and under KERNEL how many of them all were the kernel's."""
    found: Counter[str] = Counter(by_role(pids))
    found[KERNEL] = sum(kernel_s(pid) for each in pids.values() for pid in each)
    return found


def shown(amounts: Mapping[str, float], total: float, most: int | None = None) -> str:
    """The largest, as per cent."""
    largest = Counter(amounts).most_common(most)
    return ", ".join(f"{name} {100 * amount / total:.0f}" for name, amount in largest if amount >= _SHOWN * total)


class Profile:
    """py-spy on the processes of some roles until stop(); needs py-spy in PATH and the right to trace. It writes a file
    of stacks for each. manner: NATIVE, RUNNING or PYTHON."""

    def __init__(
        self, folder: Path, pids: Mapping[str, Sequence[int]], roles: Iterable[str], manner: Sequence[str]
    ) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self._files = {
            pid: folder / f"{role}-{pid}.txt" for role in roles for pid in pids.get(role, ())[:_WORKERS_AT_MOST]
        }
        self._children = [
            subprocess.Popen(
                ["py-spy", "record", "--pid", str(pid), "--format", "raw", *manner, "--full-filenames",
                 "--output", str(file), "--duration", "3600"],
                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
            )
            for pid, file in self._files.items()
        ]  # fmt: skip

    def stop(self) -> None:
        for child in self._children:
            child.send_signal(signal.SIGINT)  # Then py-spy writes its file.
        for child in self._children:
            child.wait(30)

    def samples(self) -> Counter[tuple[str, str]]:
        """After stop(): by package and function of ours. What that calls of libraries and the kernel is its own."""
        found: Counter[tuple[str, str]] = Counter()
        for file in filter(Path.exists, self._files.values()):
            for line in file.read_text().splitlines():
                stack, _, count = line.rpartition(" ")
                found[_innermost(stack.split(";"))] += int(count)
        del found[_GIVES_WAY]
        return found


def _innermost(frames: Sequence[str]) -> tuple[str, str]:
    """frames: `function (file)`. The event loop lies at the bottom of a process, and has no function of ours inside."""
    for frame in reversed(frames):
        function, _, file = frame.removesuffix(")").partition(" (")
        if "/eventlet/hubs/" in file:
            break
        _, is_ours, path = file.rpartition("/objstore/")
        if is_ours and "site-packages" not in path:
            return path.partition("/")[0], f"{path.removesuffix('.py')}.{function}"
    return "eventlet", "eventlet"
