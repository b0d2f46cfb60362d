"""Measures the CPU time of one container server per object row: in process, without sockets, with real files and fsync.

    python -m benchmarks.container_rows [--dir DIR] [--rows N] [--only NAME] [--profile]
    python -m benchmarks.container_rows --arriving 200000 [--whole] [--dir DIR]

The output is the user plus system time of this process and its native threads, per row. It includes merging pending
rows into the database. The first column is the mean of the whole run. The second is the mean of the cheapest twentieth
of the run, which is least affected by other load. --profile prints where the time goes.

--arriving measures the latency of a row PUT on an idle server and while another replica sends the given number of rows
for the same container, and the number of those rows that are merged per second. Everything runs in one process, and the
names cycle through 1,000 folders. With --whole, the benchmark instead measures the latency that a client sees when it
uploads objects to a complete cluster while one replica of the container receives the rows.
"""

import argparse
import cProfile
import io
import json
import pstats
import shutil
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from pathlib import Path

from objstore.container.app import make_app
from objstore.container.settings import ContainerServerSettings
from objstore.core.hashing import HashSecrets
from objstore.core.limits import Limits
from objstore.core.policy import Policies
from objstore.core.timestamp import Timestamp
from objstore.ring.formats.ring_file import load
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import Cluster, load_cluster
from tests.support import identities
from tests.support.cluster import like_a_newcomers
from tests.support.tracing import prepare_for_tracing

CONTAINER = "/sda/17/AUTH_test/c"
SENT = {
    "HTTP_X_BACKEND_STORAGE_POLICY_INDEX": "0",
    "HTTP_X_TRANS_ID": "tx0123456789abcdef01234-0065a0b1c2",
    "HTTP_REFERER": "PUT http://127.0.0.1:8080/v1/AUTH_test/c/o",
    "HTTP_USER_AGENT": "object-server 4711",
    "HTTP_HOST": "127.0.0.1:6201",
}
ROW = {
    "HTTP_X_SIZE": "4096",
    "HTTP_X_CONTENT_TYPE": "application/octet-stream",
    "HTTP_X_ETAG": "7ac66c0f148de9519b8bd264312c4d64",
}
PARTS = 20
PUTS = 200
PER_CALL = 8000
"""Rows per merge_items call, as a replicator sends them to a fast server."""
FOLDERS = 1000
PAUSE_S = 0.005


class Bench:
    def __init__(self, root: Path) -> None:
        (root / "sda").mkdir(parents=True)
        pairs = {"devices": str(root), "mount_check": "no", "fallocate_reserve": "1%"}
        settings, problems = ContainerServerSettings.from_pairs(pairs)
        assert not problems, problems
        self.secrets = HashSecrets(b"", b"bench")
        cluster = Cluster(root, self.secrets, Policies.single(), Limits())
        self.app = make_app(settings, cluster, SystemClock(), send=lambda *_: 201)
        self.count = 0
        self.call("PUT", CONTAINER)

    def call(self, method: str, path: str, body: bytes = b"", **environ: str) -> bytes:
        statuses: list[str] = []
        request: dict[str, object] = {
            "REQUEST_METHOD": method,
            "PATH_INFO": path,
            "QUERY_STRING": "",
            "wsgi.input": io.BytesIO(body),
            "CONTENT_LENGTH": str(len(body)),
            "HTTP_X_TIMESTAMP": Timestamp(time.time_ns() // 10_000).internal,
            **SENT,
            **environ,
        }
        response = b"".join(self.app(request, lambda status, headers: statuses.append(status)))
        assert statuses[0][0] == "2", (statuses, response)
        return response

    def fresh(self) -> str:
        self.count += 1
        return f"bench/object-{self.count:08d}"

    def put(self) -> None:
        self.call("PUT", f"{CONTAINER}/{self.fresh()}", **ROW)

    def delete(self) -> None:
        self.call("DELETE", f"{CONTAINER}/{self.fresh()}")

    def update(self, rows: int) -> None:
        now = Timestamp(time.time_ns() // 10_000).internal
        items = [
            {
                "name": self.fresh(),
                "created_at": now,
                "size": 4096,
                "content_type": ROW["HTTP_X_CONTENT_TYPE"],
                "etag": ROW["HTTP_X_ETAG"],
                "deleted": 0,
                "storage_policy_index": 0,
            }
            for _ in range(rows)
        ]
        self.call("UPDATE", CONTAINER, json.dumps(items).encode())

    def listing(self) -> None:
        environ = {"QUERY_STRING": "format=json&limit=10000"}
        self.call("GET", CONTAINER, **environ)


def arriving(bench: Bench, rows: int) -> None:
    """Measures sequential row PUTs before and while the rows of another replica are merged."""
    place = f"/sda/17/{bench.secrets.hash_path('AUTH_test', 'c')}"
    calls = _merges(rows)
    print(f"PUT row, idle           {_spread([_timed(bench.put) for _ in range(PUTS)])}", flush=True)
    started = time.perf_counter()
    replica = green.spawn(lambda: [bench.call("REPLICATE", place, call) for call in calls])
    took = []
    while not replica.is_done:
        took.append(_timed(bench.put))
        green.sleep(PAUSE_S)
    replica.join()
    elapsed_s = time.perf_counter() - started
    print(f"PUT row, rows arriving  {_spread(took)}")
    print(f"{rows / elapsed_s:.0f} rows merged per second")


def notice(root: Path, rows: int) -> None:
    """Measures sequential object PUTs of 4 KiB before and while a replica of their container receives rows."""
    with like_a_newcomers(root) as cluster:
        own = load_cluster(cluster.directory.etc)
        account = cluster.login().path.rpartition("/")[2]
        assert cluster.request("PUT", "/c")[0] == 201
        ring = load(cluster.directory.etc / "container.ring.gz")
        partition = ring.partition(own.secrets.digest(account, "c"))
        names = map("/c/bench/{:06d}".format, count())

        def put() -> None:
            assert cluster.request("PUT", next(names), bytes(4096))[0] == 201

        def send(node: ReplicaLocation) -> None:
            target = f"/{node.name}/{partition}/{own.secrets.hash_path(account, 'c')}"
            for call in _merges(rows):
                response = cluster.ask("REPLICATE", target, {}, call, address=node.replication_address)
                assert response.status == 202, response

        put()
        print(f"PUT, idle               {_spread([_timed(put) for _ in range(PUTS)])}", flush=True)
        with ThreadPoolExecutor(1) as pool:
            sending = pool.submit(send, ring.primaries(partition)[0])
            took = []
            while not sending.done():
                took.append(_timed(put))
        sending.result()
        print(f"PUT, rows arriving      {_spread(took)}")


def _merges(rows: int) -> list[bytes]:
    """Returns the bodies of the REPLICATE requests that send this many rows."""
    now = Timestamp(time.time_ns() // 10_000).internal
    return [
        json.dumps(
            ["merge_items", [_replicated(number, now) for number in range(start, start + PER_CALL)], "a replica"]
        ).encode()
        for start in range(1, rows, PER_CALL)
    ]


def _replicated(number: int, now: str) -> dict[str, object]:
    name = f"{number % FOLDERS:04d}/{number:08d}"
    fixed = {"size": 4096, "content_type": "image/jpeg", "etag": ROW["HTTP_X_ETAG"], "deleted": 0}
    return {"ROWID": number, "name": name, "created_at": now, **fixed, "storage_policy_index": 0}


def _timed(action: Callable[[], None]) -> float:
    started = time.perf_counter()
    action()
    return time.perf_counter() - started


def _spread(took: Sequence[float]) -> str:
    took = sorted(took)
    p50, p95 = took[len(took) // 2], took[int(len(took) * 0.95)]
    return f"p50 {p50 * 1000:6.1f} ms, p95 {p95 * 1000:6.1f} ms, {len(took)} requests"


def operations(bench: Bench, rows: int) -> Sequence[tuple[str, int, int, Callable[[], None]]]:
    """Returns (name, concurrent callers, rows per call, action) for each operation."""
    return (
        ("PUT row, alone", 1, 1, bench.put),
        ("PUT row, 5 at once", 5, 1, bench.put),
        ("DELETE row, 5 at once", 5, 1, bench.delete),
        ("UPDATE of 3 rows", 1, 3, lambda: bench.update(3)),
        ("UPDATE of 30 rows", 1, 30, lambda: bench.update(30)),
        ("JSON listing", 1, max(1, rows // 20), bench.listing),
    )


def measure(action: Callable[[], None], calls: int, at_once: int) -> tuple[float, float]:
    """Returns the CPU seconds per call: the overall mean, and the mean of the cheapest part of the run."""

    def some(count: int) -> None:
        for _ in range(count):
            action()

    action()
    per_part = max(calls // PARTS // at_once, 1)
    spent = []
    for _ in range(PARTS):
        started = time.process_time()
        for task in [green.spawn(some, per_part) for _ in range(at_once)]:
            task.join()
        spent.append(time.process_time() - started)
    return sum(spent) / PARTS / per_part / at_once, min(spent) / per_part / at_once


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--dir", default=None, help="parent of the temporary drive directory")
    parser.add_argument("--rows", type=int, default=3000)
    parser.add_argument("--only", default="", help="measure only operations whose name contains this text")
    parser.add_argument("--profile", action="store_true")
    parser.add_argument("--arriving", type=int, default=0, help="number of rows that another replica sends")
    parser.add_argument(
        "--whole", action="store_true", help="with --arriving: measure object PUTs to a complete cluster"
    )
    options = parser.parse_args()
    if options.profile:
        prepare_for_tracing()
    root = Path(tempfile.mkdtemp(dir=options.dir))
    try:
        if options.whole:
            notice(root / "cluster", options.arriving)
            return
        bench = Bench(root / "node")
        if options.arriving:
            arriving(bench, options.arriving)
            return
        for name, at_once, per_call, action in operations(bench, options.rows):
            if options.only not in name:
                continue
            calls = max(options.rows // per_call, 1)
            profile = cProfile.Profile() if options.profile else None
            if profile is not None:
                profile.enable()
            mean_s, best_s = measure(action, calls, at_once)
            rows = 1 if "listing" in name else per_call
            print(f"{name:22} {mean_s / rows * 1000:9.4f} {best_s / rows * 1000:9.4f} CPU-ms", flush=True)
            if profile is not None:
                profile.disable()
                pstats.Stats(profile, stream=sys.stdout).sort_stats("tottime").print_stats(35)
    finally:
        shutil.rmtree(root)


if __name__ == "__main__":
    identities.use_in_all_threads(identities.OPEN)
    main()
