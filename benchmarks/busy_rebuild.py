"""Measures the rebuild of a drive with small objects while clients keep the machine busy.

    python -m benchmarks.busy_rebuild [--policy 2+2] [--objects 6000] [--prefer clients] [--seconds 150]

The cluster is as `objstore up` creates it, with one policy. The benchmark removes the objects from the first node's
drive, and reads objects on 16 connections until the drive is filled or the time is over. The rate counts from the
loss, so it includes the wait for the next pass. With few objects in each partition, it shows the fixed costs.
"""

import argparse
import os
import shutil
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import TextIO

from benchmarks import load
from benchmarks.cpu import cpu_s
from objstore.storage.inspection import estimated_bytes
from tests.support.cluster import TODAY, Cluster, like_a_newcomers

OBJECT_BYTES = 4096
_ROUND_S = 5.0
_FILLED = 0.97


def main(argv: Sequence[str], *, stdout: TextIO, stderr: TextIO) -> int:
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.busy_rebuild", description=(__doc__ or "").split("\n")[0]
    )
    parser.add_argument("--policy", default="2+2", help="a scheme, or a number of replicas")
    parser.add_argument("--objects", type=int, default=6000)
    parser.add_argument("--part-power", type=int, default=10)
    parser.add_argument("--prefer", choices=("clients", "repair"), default="clients")
    parser.add_argument("--seconds", type=float, default=150.0)
    parser.add_argument("--program", help="the objstore command of another release")
    options = parser.parse_args(argv)
    with tempfile.TemporaryDirectory(prefix="busy-rebuild-") as folder:
        program = [options.program] if options.program else TODAY
        flags = "--policy", f"main:{options.policy}", "--part-power", str(options.part_power)
        cluster = like_a_newcomers(Path(folder) / "cluster", *flags, program=program)
        if options.prefer == "repair":
            cluster.configure_cluster("objstore", "prefer", "repair")
        try:
            with cluster:
                print(_measure(cluster, options.objects, options.seconds), file=stdout)
        except load.LoadError as error:
            print(f"busy_rebuild: {error}", file=stderr)
            return 1
    return 0


def _measure(cluster: Cluster, count: int, limit_s: float) -> str:
    login = cluster.login()
    headers = (("Host", "localhost"), ("X-Auth-Token", login.token))
    paths = [f"{login.path}/c/object-{number}" for number in range(count)]
    assert cluster.request("PUT", "/c")[0] == 201
    load.run(load.Small(cluster.address, "PUT", paths, headers, os.urandom(OBJECT_BYTES), time_limit_s=3600))
    objects = cluster.device_path("n1") / "objects"
    full = _size(objects)
    shutil.rmtree(objects.rename(objects.parents[2] / "lost"))
    daemons = set(cluster.pids(role="daemons"))
    used_s, started_s, latencies = sum(map(cpu_s, daemons)), time.monotonic(), list[float]()
    while (done := _size(objects)) < _FILLED * full and time.monotonic() - started_s < limit_s:
        latencies += load.run(load.Small(cluster.address, "GET", paths * 4, headers, time_limit_s=_ROUND_S)).latencies_s
    used_s, elapsed_s = sum(map(cpu_s, daemons)) - used_s, time.monotonic() - started_s
    p99_s = sorted(latencies)[len(latencies) * 99 // 100]
    return (
        f"{done / full:.0%} of {full >> 10} KiB in {elapsed_s:.0f} s: {done / 1024 / elapsed_s:.0f} KiB/s; the daemons "
        f"used {used_s:.1f} s of CPU, {used_s / max(done, 1) * 2**20:.1f} s for each MiB; "
        f"{len(latencies) / elapsed_s:.0f} GETs per second, p99 {p99_s * 1000:.0f} ms"
    )


def _size(objects: Path) -> int:
    return estimated_bytes(objects, 64, 20_000) or 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout, stderr=sys.stderr))
