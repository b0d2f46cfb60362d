"""Measures the latency of GETs at a steady rate before, during and after the rebuild of a drive.

    python -m benchmarks.rebuild_latency [--objects 4000] [--bytes 65536] [--large 40] [--rate 50] [--seconds 20]

The cluster has four nodes, as `objstore up` creates it, and its replicators start a pass every few seconds. The
benchmark empties the drive of one node and lets the daemons rebuild it. --large adds objects of 16 MiB that are never
read. A client reads the other objects sequentially on one connection, at --rate requests per second. The latency of a
delayed request counts from its scheduled time, as a client would experience it.

Budget: p99 during the rebuild is less than twice the mean of the p99 before and after.

Each output line also shows the share of a core that unrelated processes used. Their load inflates the p99, so runs in
which they used a quarter of a core or more are not comparable.
"""

import argparse
import http.client
import multiprocessing
import os
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TextIO

from benchmarks.cpu import cpu_with_children_s, machine_cpu_s
from tests.support.cluster import Cluster, Login, like_a_newcomers
from tests.support.drive_objects import DriveObjects

P99_BUDGET = 2.0
LARGE_BYTES = 16 << 20
INTERVAL_S = 5
_TIMEOUT_S = 300.0
_POLL_S = 1.0


@dataclass(frozen=True, slots=True)
class Latencies:
    """The latencies of one phase.

    sorted_s: The latencies of all requests, sorted.
    elapsed_s: The duration of the phase.
    others_s: The CPU time of unrelated processes.
    """

    sorted_s: Sequence[float]
    elapsed_s: float
    others_s: float

    def percentile(self, percent: float) -> float:
        return self.sorted_s[min(len(self.sorted_s) - 1, int(len(self.sorted_s) * percent / 100))]

    def line(self, name: str) -> str:
        p50, p99 = self.percentile(50) * 1000, self.percentile(99) * 1000
        return (
            f"{name}: {len(self.sorted_s)} GETs in {self.elapsed_s:.1f} s, p50 {p50:.1f} ms, p99 {p99:.1f} ms"
            f" (other processes: {self.others_s / self.elapsed_s:.0%} of a core)"
        )


class Reader:
    """A client that reads the small objects round-robin."""

    def __init__(self, cluster: Cluster, login: Login, count: int, rate: float) -> None:
        self._cluster = cluster
        self._address = cluster.address
        self._headers = {"X-Auth-Token": login.token}
        self._paths = [f"{login.path}/c/object-{number}" for number in range(count)]
        self._rate = rate
        self._next = 0

    def read_while(self, goes_on: Callable[[], bool]) -> Latencies:
        """Reads objects while `goes_on` returns True. Raises AssertionError if a GET fails."""
        connection = http.client.HTTPConnection(*self._address, timeout=60)
        took = []
        others_s = self._others_s()
        started = due = time.perf_counter()
        while goes_on():
            if (early_s := due - time.perf_counter()) > 0:
                time.sleep(early_s)
            path = self._paths[self._next % len(self._paths)]
            connection.request("GET", path, headers=self._headers)
            response = connection.getresponse()
            response.read()
            assert response.status == 200, f"GET {path}: {response.status}"
            took.append(time.perf_counter() - due)
            due += 1 / self._rate
            self._next += 1
        connection.close()
        return Latencies(sorted(took), time.perf_counter() - started, max(0.0, self._others_s() - others_s))

    def _others_s(self) -> float:
        """Returns the CPU time used outside the benchmark and the cluster. rsync is subtracted once it has exited."""
        ours = [os.getpid(), self._cluster.supervisor_pid, *self._cluster.pids()]
        return machine_cpu_s() - sum(map(cpu_with_children_s, ours))

    def read_for(self, seconds: float) -> Latencies:
        end = time.perf_counter() + seconds
        return self.read_while(lambda: time.perf_counter() < end)


def main(argv: Sequence[str], *, stdout: TextIO, stderr: TextIO) -> int:
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.rebuild_latency", description=(__doc__ or "").split("\n")[0]
    )
    parser.add_argument("--objects", type=int, default=4000)
    parser.add_argument("--bytes", type=int, default=65536)
    parser.add_argument("--large", type=int, default=40)
    parser.add_argument("--rate", type=float, default=50.0)
    parser.add_argument("--seconds", type=float, default=20.0)
    parser.add_argument("--method", choices=("rsync", "ssync"), default="rsync")
    options = parser.parse_args(argv)
    with tempfile.TemporaryDirectory(prefix="rebuild-latency-") as folder:
        cluster = like_a_newcomers(Path(folder) / "cluster")
        cluster.configure("object-replicator", "sync_method", options.method, kind="object")
        cluster.configure("object-replicator", "interval", INTERVAL_S, kind="object")
        try:
            with cluster:
                assert cluster.request("PUT", "/c")[0] == 201
                for number, size in enumerate([options.bytes] * options.objects + [LARGE_BYTES] * options.large):
                    assert cluster.request("PUT", f"/c/object-{number}", os.urandom(size))[0] == 201
                reader = Reader(cluster, cluster.login(), options.objects, options.rate)
                return _measure(cluster.device_path("n1"), reader, options.seconds, stdout)
        except AssertionError as error:
            print(f"rebuild_latency: {error}", file=stderr)
            return 1


def _measure(drive: Path, reader: Reader, seconds: float, stdout: TextIO) -> int:
    # The replicators must hash the new objects first.
    reader.read_for(max(seconds, 3 * INTERVAL_S))
    before = reader.read_for(seconds)
    print(before.line("before"), file=stdout, flush=True)
    expected = _count(drive)
    # A rename is atomic although daemons keep writing there, and it keeps the deletion out of the measurement.
    (drive / "objects").rename(drive / "lost")
    during = reader.read_while(_until_whole(drive, expected))
    print(during.line("during the rebuild"), file=stdout, flush=True)
    after = reader.read_for(seconds)
    print(after.line("after"), file=stdout, flush=True)
    ratio = during.percentile(99) * 2 / (before.percentile(99) + after.percentile(99))
    print(f"{expected} objects restored; p99 is {ratio:.2f} times the baseline", file=stdout)
    return 0 if ratio < P99_BUDGET else 1


def _until_whole(drive: Path, expected: int) -> Callable[[], bool]:
    """Returns a predicate that is true until the rebuild is complete, and raises AssertionError if it times out.

    A separate process counts the objects once per second at the lowest priority. Counting them in the client would
    delay its next requests and distort their latency.
    """
    watcher = multiprocessing.get_context("fork").Process(target=_watch, args=(drive, expected), daemon=True)
    watcher.start()

    def goes_on() -> bool:
        if watcher.is_alive():
            return True
        assert watcher.exitcode == 0, f"not rebuilt after {_TIMEOUT_S:.0f} s: {_count(drive)} of {expected}"
        return False

    return goes_on


def _watch(drive: Path, expected: int) -> None:
    """Exits when all objects are restored, or with status 1 after the timeout."""
    os.setpriority(os.PRIO_PROCESS, 0, 19)
    deadline = time.monotonic() + _TIMEOUT_S
    while _count(drive) < expected:
        if time.monotonic() > deadline:
            sys.exit(1)
        time.sleep(_POLL_S)


def _count(drive: Path) -> int:
    return len(DriveObjects(drive).all())


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout, stderr=sys.stderr))
