"""Breaks down a cluster's CPU time by process, by kernel time and, with py-spy, by package."""

import signal
import subprocess
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from benchmarks.cpu import by_role, kernel_s

KERNEL = "kernel"
NATIVE = ("--native", "--rate", "200")
"""Includes C frames, which requires stopping the process for each sample."""
RUNNING = ("--nonblocking", "--nolineno", "--rate", "50")
PYTHON = (*RUNNING, "--gil")
"""Excludes the kernel, SQLite and digests. When many processes wait for a core, RUNNING attributes that wait to the
system call that woke another process."""
_GIVES_WAY = ("runtime", "runtime/disk/sync._Context._begin")
"""This function wakes a kernel thread that preempts the caller, so its samples show waiting with the GIL held."""
_SHOWN = 0.02
_WORKERS_AT_MOST = 4


def used_s(pids: Mapping[str, Sequence[int]]) -> Counter[str]:
    """Returns the CPU seconds used so far by each role. The key KERNEL has the system time of all roles together."""
    found: Counter[str] = Counter(by_role(pids))
    found[KERNEL] = sum(kernel_s(pid) for each in pids.values() for pid in each)
    return found


def shown(amounts: Mapping[str, float], total: float, most: int | None = None) -> str:
    """Formats the largest amounts as percentages of the total."""
    largest = Counter(amounts).most_common(most)
    return ", ".join(f"{name} {100 * amount / total:.0f}" for name, amount in largest if amount >= _SHOWN * total)


class Profile:
    """Runs py-spy on the processes of some roles until stop(), and writes one file of stacks per process.

    py-spy must be in PATH and have permission to trace the processes.

    manner: NATIVE, RUNNING or PYTHON.
    """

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
            child.send_signal(signal.SIGINT)  # py-spy writes its file on SIGINT.
        for child in self._children:
            child.wait(30)

    def samples(self) -> Counter[tuple[str, str]]:
        """Returns the sample counts by objstore package and function. Call it after stop().

        Time in libraries and in the kernel is attributed to the calling function.
        """
        found: Counter[tuple[str, str]] = Counter()
        for file in filter(Path.exists, self._files.values()):
            for line in file.read_text().splitlines():
                stack, _, count = line.rpartition(" ")
                found[_innermost(stack.split(";"))] += int(count)
        del found[_GIVES_WAY]
        return found


def _innermost(frames: Sequence[str]) -> tuple[str, str]:
    """Returns the innermost objstore package and function of a stack whose frames have the form `function (file)`.

    Samples inside the event loop are attributed to eventlet, not to the function that started the loop.
    """
    for frame in reversed(frames):
        function, _, file = frame.removesuffix(")").partition(" (")
        if "/eventlet/hubs/" in file:
            break
        _, is_ours, path = file.rpartition("/objstore/")
        if is_ours and "site-packages" not in path:
            return path.partition("/")[0], f"{path.removesuffix('.py')}.{function}"
    return "eventlet", "eventlet"
