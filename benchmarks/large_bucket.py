"""Measures listings and small PUTs of a large bucket during its split, afterwards, in an audit and in a rebuild.

    python -m benchmarks.large_bucket [--names 10000000] [--baseline 100000] [--seconds 30] [--split-seconds 3600]

The cluster has four nodes, as `objstore up` creates it, and its daemons run. The rows are written directly into the
databases, without objects. Four clients write 4 KiB objects at random names, and four list pages of 1,000 names, at a
steady rate. The latency of a delayed request counts from its scheduled time. After the split, the two buckets are
measured in turns, so the background work for the large one delays both.

Budget: p99 is at most 1.5 times that of the small bucket at rest, and 3 times during maintenance, and no request fails.
A rebuild is at least half as fast as a copy of the files. CPU and memory at rest grow by at most a fifth.
"""

import argparse
import http.client
import math
import os
import random
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import TextIO

from benchmarks.cpu import cpu_with_children_s, stolen_s
from benchmarks.footprint import memory_bytes
from objstore.backend.daemon.database_auditor import key_if_large, note_pass
from objstore.storage.db.connection import chexor_all, connect
from objstore.storage.db.live_copy import LARGE_BYTES
from objstore.storage.db.maintenance.check import names_in
from objstore.storage.db.replication.inbound import assign_new_id
from objstore.storage.db.sync_points import raise_sync_points
from tests.support.cluster import Cluster, like_a_newcomers, until
from tests.support.databases import merge_pending_rows

_RATES = {"PUT": 40.0, "GET": 8.0}
_CLIENTS = 4
_TIMEOUT_S = 7200.0
_POLL_S = 0.2
_STARTING_S = 15.0
"""The time in which the daemons make their first passes."""
_SETTLING_S = 70.0
"""The time in which the daemons finish the work that writes have left, which takes two passes."""
_FILLED_AT_ONCE = 50_000
_TURN_S = 5.0
_BODY = bytes(4096)


def name_of(number: int) -> str:
    return f"photos/{number:012}.jpg"


def replicas_of(cluster: Cluster, bucket: str) -> list[Path]:
    found = cluster.directory.root.glob("nodes/*/*/containers/*/*/*/*.db")
    return sorted(path for path in found if names_in(path)[1] == bucket)


def fill(paths: Sequence[Path], count: int) -> None:
    """Gives the replicas of an empty container these rows, while the cluster is stopped."""
    stamp = f"{time.time() - 30 * 86400:016.5f}"
    with closing(connect(str(paths[0]))) as connection:
        connection.execute("PRAGMA journal_mode = OFF")
        connection.execute("BEGIN")
        (trigger,) = connection.execute("SELECT sql FROM sqlite_master WHERE name LIKE 'object_insert%'").fetchone()
        connection.execute("DROP TRIGGER object_insert_policy_stat")
        for start in range(0, count, _FILLED_AT_ONCE):
            connection.execute(
                "WITH RECURSIVE n(i) AS (SELECT ? UNION ALL SELECT i + 1 FROM n WHERE i + 1 < ?) "
                "INSERT INTO object (name, created_at, size, content_type, etag) "
                "SELECT printf('photos/%012d.jpg', i), ?, 1, 'image/jpeg', printf('%032x', i) FROM n",
                (start, min(start + _FILLED_AT_ONCE, count), stamp),
            )
        connection.execute(trigger)
        connection.execute("INSERT OR REPLACE INTO policy_stat VALUES (0, ?, ?)", (count, count))
        digest = chexor_all("0", ((name_of(number), stamp) for number in range(count)))
        connection.execute("UPDATE container_info SET hash = ?", (digest,))
        connection.execute("COMMIT")
    ids = []
    for path in paths[1:]:
        shutil.copyfile(paths[0], path)
    for path in paths:
        with closing(connect(str(path))) as connection:
            assign_new_id(connection, "containers", "d1")
            ids.append(connection.execute("SELECT id FROM container_info").fetchone()[0])
    for path in paths:
        with closing(connect(str(path))) as connection:
            raise_sync_points(connection, [(each, count) for each in ids])


def _send(cluster: Cluster, method: str, bucket: str, count: int, done: threading.Event) -> tuple[list[float], int]:
    """Returns the latencies and the number of failures."""
    login, took, failures = cluster.login(), [], 0
    with closing(http.client.HTTPConnection(*cluster.address, timeout=120)) as connection:
        due = time.perf_counter() + random.uniform(0, _CLIENTS / _RATES[method])
        while not done.wait(max(0.0, due - time.perf_counter())):
            name = name_of(random.randrange(count))
            path = f"/{name}.new" if method == "PUT" else f"?format=json&limit=1000&marker={name}"
            body = _BODY if method == "PUT" else None
            connection.request(method, f"{login.path}/{bucket}{path}", body, {"X-Auth-Token": login.token})
            response = connection.getresponse()
            response.read()
            failures += response.status >= http.HTTPStatus.BAD_REQUEST
            took.append(time.perf_counter() - due)
            due += _CLIENTS / _RATES[method]
    return took, failures


@dataclass(slots=True)
class _Load:
    """The requests to one bucket in one phase, which may consist of several turns."""

    cluster: Cluster
    bucket: str
    count: int
    took: dict[str, list[float]] = field(default_factory=lambda: {method: [] for method in _RATES})
    failures: int = 0
    elapsed_s: float = 0.0
    stolen_s: float = 0.0

    def during(self, work: Callable[[], object]) -> _Load:
        done, started, stolen_before_s = threading.Event(), time.perf_counter(), stolen_s()
        send = partial(_send, self.cluster, bucket=self.bucket, count=self.count, done=done)
        with ThreadPoolExecutor(_CLIENTS * len(_RATES)) as pool:
            clients = [(method, pool.submit(send, method)) for method in _RATES for _ in range(_CLIENTS)]
            try:
                work()
            finally:
                done.set()
        for method, client in clients:
            self.took[method] += client.result()[0]
            self.failures += client.result()[1]
        self.elapsed_s += time.perf_counter() - started
        self.stolen_s += stolen_s() - stolen_before_s
        return self

    def report(self, title: str, stdout: TextIO) -> int:
        """Prints the latencies, and returns the number of failed requests."""
        stolen = self.stolen_s / self.elapsed_s
        print(f"{title}: {self.elapsed_s:.0f} s, {self.failures} failed, {stolen:.0%} stolen by the host", file=stdout)
        for method, took in self.took.items():
            p50, p99, most = (sorted(took)[int((len(took) - 1) * share)] * 1000 for share in (0.5, 0.99, 1))
            print(f"  {len(took)} {method}: p50 {p50:.0f}, p99 {p99:.0f}, max {most:.0f} ms", file=stdout, flush=True)
        return self.failures


def _databases(drive: Path) -> dict[str, int]:
    """Returns the size of each container database on a drive."""
    sizes = {}
    for path in drive.glob("containers/*/*/*/*.db"):
        with suppress(FileNotFoundError):
            sizes[path.name] = path.stat().st_size
    return sizes


def _wait_for_split(roots: Sequence[Path], seconds: float = math.inf) -> None:
    """Waits until every replica of the root has dropped its rows, or for this time."""
    end_s = time.monotonic() + seconds
    until(lambda: time.monotonic() > end_s or not any(map(Path.exists, roots)), "the split", _TIMEOUT_S, _POLL_S)


def _restart_as_audited(cluster: Cluster) -> None:
    """Records the daily audit of every large file as done, because audits are measured on their own."""
    cluster.stop()
    for path in map(str, cluster.directory.root.glob("nodes/*/*/containers/*/*/*/*.db")):
        note_pass(path, key_if_large(path))
    os.sync()
    cluster.start()
    time.sleep(_STARTING_S)


def _audit(cluster: Cluster, drive: Path, seconds: float) -> None:
    conf = cluster.directory.etc / drive.parent.name / "container-server.conf"
    command = [str(Path(sys.executable).with_name("objstore-container-auditor")), str(conf), "--once"]
    with suppress(subprocess.TimeoutExpired):
        subprocess.run(command, check=True, capture_output=True, timeout=seconds)


def _copy_rate(drive: Path) -> float:
    """Returns the MiB per second of a durable copy of the drive's listings."""
    started, copy = time.perf_counter(), drive / "copy"
    copy.mkdir()
    for path in drive.glob("containers/*/*/*/*.db"):
        with open(shutil.copyfile(path, copy / path.name), "rb") as file:
            os.fsync(file.fileno())
    elapsed_s = time.perf_counter() - started
    shutil.rmtree(copy)
    os.sync()
    return (sum(_databases(drive).values()) >> 20) / elapsed_s


def _rebuild(drive: Path, stdout: TextIO) -> None:
    """Takes the listings from a drive, and waits until the large ones are back. The rate counts from the first."""
    large = {name: size for name, size in _databases(drive).items() if size > LARGE_BYTES}
    (drive / "containers").rename(tempfile.mkdtemp(dir=drive))

    def restored() -> set[str]:
        """A replica can exist as an empty file before its rows arrive."""
        return {name for name, size in _databases(drive).items() if name in large and size > LARGE_BYTES}

    first = until(restored, "the first file", _TIMEOUT_S, _POLL_S)
    started = time.perf_counter()
    until(lambda: restored() == large.keys(), "the rebuild", _TIMEOUT_S, _POLL_S)
    rate = (sum(large[name] for name in large.keys() - first) >> 20) / (time.perf_counter() - started)
    print(f"{len(large)} databases of {sum(large.values()) >> 20} MiB were rebuilt at {rate:.0f} MiB/s", file=stdout)


def _rest(cluster: Cluster, title: str, seconds: float, stdout: TextIO) -> None:
    """Prints the cost of a cluster without clients."""
    time.sleep(_SETTLING_S)
    pids = cluster.pids()
    before = sum(map(cpu_with_children_s, pids))
    time.sleep(seconds)
    share = (sum(map(cpu_with_children_s, pids)) - before) / seconds
    print(f"at rest with {title}: {share:.1%} of a core, {memory_bytes(pids) >> 20} MiB", file=stdout, flush=True)


def _start_with(cluster: Cluster, bucket: str, count: int) -> list[Path]:
    """Adds a bucket of this many names to the running cluster, and returns its replicas."""
    cluster.request("PUT", f"/{bucket}")
    cluster.stop()
    merge_pending_rows(cluster.directory.nodes.glob("*/*"))
    fill(replicas := replicas_of(cluster, bucket), count)
    os.sync()
    cluster.start()
    return replicas


def main(argv: Sequence[str], *, stdout: TextIO) -> int:
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.large_bucket", description=(__doc__ or "").split("\n")[0]
    )
    parser.add_argument("--names", type=int, default=10_000_000, help="more than the shard size")
    parser.add_argument("--baseline", type=int, default=100_000)
    parser.add_argument("--seconds", type=float, default=30.0)
    parser.add_argument("--split-seconds", type=float, default=3600.0, help="the clients' time during the first split")
    options = parser.parse_args(argv)
    with tempfile.TemporaryDirectory(prefix="large-bucket-") as folder:
        cluster = like_a_newcomers(Path(folder) / "cluster")
        small = partial(_Load, cluster, "small", options.baseline)
        large = partial(_Load, cluster, "large", options.names)
        try:
            cluster.start()
            _start_with(cluster, "small", options.baseline)
            time.sleep(_STARTING_S)
            failures = small().during(partial(time.sleep, options.seconds)).report("small bucket alone", stdout)
            _rest(cluster, "the small bucket", options.seconds, stdout)
            roots, started = _start_with(cluster, "large", options.names), time.perf_counter()
            split = large().during(partial(_wait_for_split, roots, options.split_seconds))
            failures += split.report("first split", stdout)
            _wait_for_split(roots)
            print(f"the split took {time.perf_counter() - started:.0f} s", file=stdout, flush=True)
            _restart_as_audited(cluster)
            loads = small(), large()
            for load in loads * max(1, round(options.seconds / _TURN_S)):
                load.during(partial(time.sleep, _TURN_S))
            failures += sum(load.report(f"{load.bucket} bucket", stdout) for load in loads)
            _rest(cluster, "both buckets", options.seconds, stdout)
            drive = max(map(cluster.device_path, cluster.nodes), key=lambda each: sum(_databases(each).values()))
            failures += large().during(partial(_audit, cluster, drive, options.seconds)).report("audit", stdout)
            failures += large().during(partial(_rebuild, drive, stdout)).report("rebuild", stdout)
            time.sleep(_STARTING_S)
            print(f"without clients, the listings are copied at {_copy_rate(drive):.0f} MiB/s", file=stdout)
            _rebuild(drive, stdout)
            cluster.assert_no_traceback()
            return 1 if failures else 0
        finally:
            cluster.close()


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout))
