"""Compares the rebuild of a dead drive of an erasure-coded policy with the copying of the same drive.

    python -m benchmarks.reconstruction [--scheme 4+2] [--objects 32] [--bytes 67108864]

A local cluster with one node for each fragment is filled through its proxy, and `objstore drive replace` gives the
first node a new drive. Each measurement empties that drive, and runs one pass of all reconstructors without a limit:

copy: The old drive is present, so its node copies the fragments.
rebuild: The old drive is gone, so the other nodes rebuild them.

The rate of `cp -r` and `sync` of the same files is shown for comparison. All nodes share this machine's cores and disk.

Budget: a rebuild of large objects runs at half the rate of copying, or faster.
"""

import argparse
import os
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import TextIO

from benchmarks.cpu import cpu_s
from tests.support.cluster import Cluster, objstore, until
from tests.support.healing import OneDirectory
from tests.support.rounds import Rounds

RATIO_BUDGET = 0.5
DAEMON = ("object-reconstructor",)


def main(argv: Sequence[str], *, stdout: TextIO, stderr: TextIO) -> int:
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.reconstruction", description=(__doc__ or "").split("\n")[0]
    )
    parser.add_argument("--scheme", default="2+2", metavar="K+M")
    parser.add_argument("--objects", type=int, default=32)
    parser.add_argument("--bytes", type=int, default=64 << 20)
    parser.add_argument("--rounds", type=int, default=3, help="turns of both measurements; the medians are reported")
    options = parser.parse_args(argv)
    nodes = sum(map(int, re.findall(r"\d+", options.scheme)))

    with tempfile.TemporaryDirectory(prefix="reconstruction-") as folder:
        policies = (f"cold:{options.scheme}",)
        cluster = Cluster(Path(folder) / "cluster", nodes=nodes, part_power=4, policies=policies)
        cluster.configure("object-reconstructor", "kb_per_second", 0, kind="object")
        cluster.wait_for_slow_nodes()
        try:
            cluster.start("--no-daemons")
            _fill(cluster, options.objects, options.bytes)
            return _compare(cluster, options.rounds, options.objects, stdout)
        finally:
            cluster.close()


def _fill(cluster: Cluster, count: int, size: int) -> None:
    body = bytearray(os.urandom(size))
    assert cluster.request("PUT", "/c")[0] == 201
    for number in range(count):
        body[:8] = number.to_bytes(8)
        assert cluster.request("PUT", f"/c/{number}", bytes(body))[0] == 201
    disks = OneDirectory(cluster).disks()
    until(
        lambda: all(each.is_at_home for each in disks.objects(reads_bodies=False)), "the last fragments are committed"
    )


def _compare(cluster: Cluster, round_count: int, object_count: int, stdout: TextIO) -> int:
    site, drive = OneDirectory(cluster), cluster.device_path("n1")
    size = sum(
        body.stored_size for each in site.disks().objects() for at, body in each.bodies.items() if at.node == "n1"
    )
    found: dict[str, list[tuple[float, float]]] = {"copy": [], "rebuild": []}
    plain_s = _plain_copy(drive)
    code, output, error = objstore("drive", "replace", cluster.directory.root, "n1", "d1", "d2", "--yes")
    assert code == 0, output + error
    new, away = cluster.device_path("n1", "d2"), cluster.directory.root / "away"
    with site.rounds() as rounds:
        rounds.run(DAEMON)  # The processes have then started, and the partitions are hashed.
        for _ in range(round_count):
            _empty(new)
            found["copy"].append(_timed(cluster, rounds, "copied", object_count))
            _empty(new)
            drive.rename(away)
            found["rebuild"].append(_timed(cluster, rounds, "rebuilt", object_count))
            away.rename(drive)
    for each in site.disks().objects():
        assert all(home in each.bodies and not each.bodies[home].problem for home in each.homes), str(each)
    print(
        f"{object_count} fragments on the drive, {size / 1e6:.0f} MB; cp -r: {size / 1e6 / plain_s:.0f} MB/s",
        file=stdout,
    )
    medians = {name: statistics.median(each[0] for each in turns) for name, turns in found.items()}
    for name, turns in found.items():
        rates = ", ".join(f"{size / 1e6 / elapsed_s:.0f}" for elapsed_s, _ in turns)
        used_s = statistics.median(each[1] for each in turns)
        rate = f"{size / 1e6 / medians[name]:.0f} MB/s ({rates}), {object_count / medians[name]:.0f} fragments/s"
        print(f"{name}: {rate}; the servers used {used_s:.2f} s of CPU", file=stdout)
    ratio = medians["copy"] / medians["rebuild"]
    print(f"the rebuild runs at {ratio:.0%} of the rate of copying", file=stdout)
    return 0 if ratio >= RATIO_BUDGET else 1


def _empty(drive: Path) -> None:
    removed = drive.parents[2] / "removed"
    (drive / "objects").rename(removed)
    shutil.rmtree(removed)


def _timed(cluster: Cluster, rounds: Rounds, counter: str, expected: int) -> tuple[float, float]:
    """Returns the seconds of one pass, and the CPU seconds of the servers."""
    os.sync()
    pids = cluster.pids()
    used_s, started_s = sum(map(cpu_s, pids)), time.monotonic()
    reports = rounds.run(DAEMON)
    elapsed_s, used_s = time.monotonic() - started_s, sum(map(cpu_s, pids)) - used_s
    done = sum(each[DAEMON[0]].counts.get(counter, 0) for each in reports.values())
    assert done == expected, f"{done} fragments were {counter}; expected {expected}: {reports}"
    return elapsed_s, used_s


def _plain_copy(drive: Path) -> float:
    """Returns the seconds that cp and sync need for the drive's objects."""
    target = drive.parents[2] / "copy"
    os.sync()
    started_s = time.monotonic()
    subprocess.run(["cp", "-r", "--reflink=never", drive / "objects", target], check=True)
    os.sync()
    elapsed_s = time.monotonic() - started_s
    shutil.rmtree(target)
    return elapsed_s


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout, stderr=sys.stderr))
