"""Measures the growth of a store from one machine to several: the time and the CPU time of each automatic step.

    python -m benchmarks.growth [--policy 1|3|2+2] [--objects 512]

Each machine has a network namespace, which needs root. The store has the default partition power and objects of 64 KiB,
so most partitions are empty and the result shows the fixed costs. The clock starts when the new machines have started.
"""

import argparse
import os
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TextIO

from benchmarks.cpu import tree_cpu_s
from tests.support.cluster import until
from tests.support.namespaces import why_not
from tests.support.opened import Host, growing_store

POLICIES = {"1": (1, 3), "3": (3, 3), "2+2": (4, 4)}
"""The drives of the first machine, and the number of machines in the end."""
OBJECT_BYTES = 64 << 10
_STEP_S = 3600.0


def main(argv: Sequence[str], *, stdout: TextIO, stderr: TextIO) -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.growth", description=__doc__.partition("\n")[0])
    parser.add_argument("--policy", choices=POLICIES, default="1", help="a scheme, or a number of replicas")
    parser.add_argument("--objects", type=int, default=512)
    parser.add_argument("--dir", type=Path, help="parent directory of the machines' files")
    options = parser.parse_args(argv)
    if reason := why_not():
        print(f"growth: {reason}", file=stderr)
        return 1
    drive_count, machine_count = POLICIES[options.policy]
    with (
        tempfile.TemporaryDirectory(prefix="growth-", dir=options.dir) as folder,
        growing_store(Path(folder), machine_count) as hosts,
    ):
        first = hosts[0]
        first.start("--policy", f"main:{options.policy}", "--drives", *first.drives(drive_count))
        assert first.request("PUT", "/c")[0] == 201
        for number in range(options.objects):
            assert first.request("PUT", f"/c/{number}", os.urandom(OBJECT_BYTES))[0] == 201
        for host in hosts[1:]:
            host.join(first)
        for host in hosts[1:]:
            host.start()
        for line in _steps(hosts):
            print(line, file=stdout, flush=True)
    return 0


def _steps(hosts: Sequence[Host]) -> Iterator[str]:
    first, began_s, used_s = hosts[0], time.monotonic(), _cpu_s(hosts)

    def line(event: str) -> str:
        return f"{event} after {time.monotonic() - began_s:.0f} s and {_cpu_s(hosts) - used_s:.1f} s of CPU time"

    while first.has_steps:
        version = first.manifest.version
        until(lambda: first.manifest.version != version, "the step has ended", _STEP_S, 0.5)  # noqa: B023
        yield line(f"the step of ring version {version} has ended")
    first.wait_until_spread()
    yield line("the store survives the loss of any machine")


def _cpu_s(hosts: Sequence[Host]) -> float:
    return sum(tree_cpu_s(host.supervisor_pid) for host in hosts)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout, stderr=sys.stderr))
