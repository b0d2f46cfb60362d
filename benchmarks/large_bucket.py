"""Measures listings and small PUTs of a large bucket at rest, during an audit, and while a replica is rebuilt.

    python -m benchmarks.large_bucket [--names 10000000] [--baseline 100000] [--seconds 15]

The cluster has four nodes, as `objstore up` creates it, and its daemons run. The rows are written directly into the
databases, without objects. One client writes 4 KiB objects at random names, and one lists pages of 1,000 names, each at
a steady rate. The latency of a delayed request counts from its scheduled time.

Budget: p99 is at most 1.5 times that of the small bucket at rest, and 3 times during maintenance, and no request fails.
"""

from __future__ import annotations

import argparse
import http.client
import os
import random
import shutil
import sqlite3
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import TextIO

from objstore.db.connection import chexor_all, connect
from objstore.db.maintenance.check import names_in
from objstore.db.replication.inbound import assign_new_id
from objstore.db.sync_points import raise_sync_points
from tests.support.cluster import Cluster, like_a_newcomers

_RATES = {"PUT": 40.0, "GET": 8.0}
_TIMEOUT_S = 300.0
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
        connection.execute("BEGIN")
        (trigger,) = connection.execute("SELECT sql FROM sqlite_master WHERE name LIKE 'object_insert%'").fetchone()
        connection.execute("DROP TRIGGER object_insert_policy_stat")
        connection.execute(
            "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i + 1 < ?) "
            "INSERT INTO object (name, created_at, size, content_type, etag) "
            "SELECT printf('photos/%012d.jpg', i), ?, 1, 'image/jpeg', lower(hex(randomblob(16))) FROM n",
            (count, stamp),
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


def row_count(path: Path) -> int:
    """Returns the objects of a replica, or 0 while it is missing."""
    try:
        with closing(connect(str(path))) as connection:
            connection.execute("PRAGMA busy_timeout = 10000")
            return int(connection.execute("SELECT object_count FROM container_stat").fetchone()[0])
    except sqlite3.Error:
        return 0


def _send(cluster: Cluster, method: str, bucket: str, count: int, done: threading.Event) -> tuple[list[float], int]:
    """Returns the sorted latencies and the number of failures."""
    login, took, failures = cluster.login(), [], 0
    with closing(http.client.HTTPConnection(*cluster.address, timeout=120)) as connection:
        due = time.perf_counter()
        while not done.wait(max(0.0, due - time.perf_counter())):
            name = name_of(random.randrange(count))
            path = f"/{name}.new" if method == "PUT" else f"?format=json&limit=1000&marker={name}"
            body = _BODY if method == "PUT" else None
            connection.request(method, f"{login.path}/{bucket}{path}", body, {"X-Auth-Token": login.token})
            response = connection.getresponse()
            response.read()
            failures += response.status >= http.HTTPStatus.BAD_REQUEST
            took.append(time.perf_counter() - due)
            due += 1 / _RATES[method]
    return sorted(took), failures


def _phase(cluster: Cluster, title: str, bucket: str, count: int, work: Callable[[], object], stdout: TextIO) -> int:
    """Prints the latencies during `work`, and returns the number of failed requests."""
    done, started = threading.Event(), time.perf_counter()
    with ThreadPoolExecutor() as pool:
        clients = {method: pool.submit(_send, cluster, method, bucket, count, done) for method in _RATES}
        try:
            work()
        finally:
            done.set()
    print(f"{title}, {time.perf_counter() - started:.1f} s", file=stdout)
    for method, client in clients.items():
        took, failures = client.result()
        p50, p99, most = (took[min(len(took) - 1, int(len(took) * share))] * 1000 for share in (0.5, 0.99, 1))
        line = f"  {method}: {len(took)} requests, {failures} failed; p50 {p50:.0f}, p99 {p99:.0f}, max {most:.0f} ms"
        print(line, file=stdout, flush=True)
    return sum(client.result()[1] for client in clients.values())


def _audit(cluster: Cluster, replica: Path) -> None:
    conf = cluster.directory.etc / replica.parents[5].name / "container-server.conf"
    command = [str(Path(sys.executable).with_name("objstore-container-auditor")), str(conf), "--once"]
    subprocess.run(command, check=True, capture_output=True)


def _rebuild(replica: Path, count: int) -> None:
    replica.parent.rename(replica.parents[4] / "lost")
    deadline = time.monotonic() + _TIMEOUT_S
    while row_count(replica) < count and time.monotonic() < deadline:
        time.sleep(0.2)
    time.sleep(2)


def _copy_s(replica: Path) -> float:
    started, copy = time.perf_counter(), replica.parents[4] / "copy"
    shutil.copyfile(replica, copy)
    with open(copy, "rb") as file:
        os.fsync(file.fileno())
    elapsed_s = time.perf_counter() - started
    copy.unlink()
    return elapsed_s


def main(argv: Sequence[str], *, stdout: TextIO) -> int:
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.large_bucket", description=(__doc__ or "").split("\n")[0]
    )
    parser.add_argument("--names", type=int, default=10_000_000)
    parser.add_argument("--baseline", type=int, default=100_000)
    parser.add_argument("--seconds", type=float, default=15.0)
    options = parser.parse_args(argv)
    sizes = {"small": options.baseline, "large": options.names}
    with tempfile.TemporaryDirectory(prefix="large-bucket-") as folder:
        cluster = like_a_newcomers(Path(folder) / "cluster")
        try:
            cluster.start("--no-daemons")
            for bucket in sizes:
                cluster.request("PUT", f"/{bucket}")
            cluster.stop()
            for bucket, count in sizes.items():
                fill(replicas_of(cluster, bucket), count)
            replica = replicas_of(cluster, "large")[0]
            os.sync()
            print(f"one replica: {replica.stat().st_size >> 20} MiB, copied in {_copy_s(replica):.1f} s", file=stdout)
            cluster.start()
            phases: list[tuple[str, str, Callable[[], object]]] = [
                ("small bucket", "small", lambda: time.sleep(options.seconds)),
                ("large bucket", "large", lambda: time.sleep(options.seconds)),
                ("audit", "large", lambda: _audit(cluster, replica)),
                ("rebuild, and 2 s more", "large", lambda: _rebuild(replica, options.names)),
            ]
            failures = sum(_phase(cluster, title, each, sizes[each], work, stdout) for title, each, work in phases)
            print(f"the rebuilt replica has {row_count(replica)} objects", file=stdout)
            return 1 if failures or row_count(replica) < options.names else 0
        finally:
            cluster.close()


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout))
