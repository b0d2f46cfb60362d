"""Measures the time to set up three nodes and store a first object on a quorum: `python -m benchmarks.join`.

Each node is a directory with its own loopback address. The clock starts before the first `objstore init` and stops when
a PUT through the last node's proxy is acknowledged. The time includes the start of every process.
"""

import tempfile
import time
from pathlib import Path

from tests.support.cluster import until
from tests.support.machines import Machines


def main() -> None:
    with tempfile.TemporaryDirectory(prefix="objstore-join-") as directory, Machines(Path(directory)) as machines:
        started_s = time.monotonic()
        for number in (1, 2, 3):
            machines.add()
            print(f"node {number} is ready after {time.monotonic() - started_s:5.1f} s", flush=True)
        last = machines.all[-1]
        until(lambda: last.request("PUT", "/c")[0] in (201, 202), "a container is created")
        until(lambda: last.request("PUT", "/c/o", b"x")[0] == 201, "an object is stored")
        print(f"first PUT acknowledged after {time.monotonic() - started_s:5.1f} s (target: at most 60 s)")


if __name__ == "__main__":
    main()
