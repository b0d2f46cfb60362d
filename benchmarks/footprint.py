"""The memory of running processes and the disk space of directories."""

import os
import subprocess
from collections.abc import Iterable
from pathlib import Path


def memory_bytes(pids: Iterable[int]) -> int:
    """Returns the proportional set size of these processes, in which a shared page counts once."""
    lines = (line for pid in pids for line in Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines())
    return sum(int(line.split()[1]) * 1024 for line in lines if line.startswith("Pss:"))


def disk_bytes(folders: Iterable[Path]) -> int:
    """Returns the size of the blocks that are allocated below these directories."""
    os.sync()
    # du fails if a file disappears while it runs, but still prints the total.
    done = subprocess.run(["du", "-skc", *folders], capture_output=True, text=True, check=False)
    return int(done.stdout.splitlines()[-1].split()[0]) * 1024
