"""Compares requests in a bucket with versions with those in a plain bucket, in alternating runs on one cluster.

    python -m benchmarks.versions [--policy 2+2] [--count 400] [--runs 3] [--history 100000] [--json]

The figures are ratios to the plain bucket, for the CPU time of all servers and daemons and for the median latency. The
target is 1.2. With --history, one key gets that many versions, which are then removed from the newest. Its requests are
compared with those for a key with one version, and the target is 1.5.
"""

import argparse
import shutil
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection
from pathlib import Path
from statistics import median
from typing import NamedTuple

from benchmarks.cpu import by_role
from benchmarks.report import show
from benchmarks.s3 import KEY
from tests.s3.signing import Signer
from tests.support.cluster import Cluster, like_a_newcomers
from tests.support.object_lock import versioning
from tests.support.s3 import signed_headers

_BODY = b"x" * 4096
_CONNECTIONS = (1, 4, 16)
_BATCH = 5000


class Cost(NamedTuple):
    """cpu_ms, latency_ms: For one request. ids: The version id in each response."""

    cpu_ms: float
    latency_ms: float
    ids: list[str]


class Requests:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._host = "{}:{}".format(*cluster.address)
        self._signer = Signer(KEY, cluster.key(KEY))

    def send(self, method: str, targets: Sequence[str], connections: int = 1, body: bytes = b"") -> Cost:
        """Sends the requests. They are signed first, so that the client takes little of the processors."""
        signed = [(target, signed_headers(self._signer, self._host, method, target, body)) for target in targets]
        results = [(0.0, "")] * len(signed)

        def work(first: int) -> None:
            connection = HTTPConnection(self._host, timeout=60)
            for index in range(first, len(signed), connections):
                began_s = time.perf_counter()
                connection.request(method, signed[index][0], body, signed[index][1])
                response = connection.getresponse()
                text = response.read()
                if response.status >= 300:
                    raise SystemExit(f"{method} {signed[index][0]}: {response.status} {text[:200]!r}")
                results[index] = time.perf_counter() - began_s, response.headers.get("x-amz-version-id", "")
            connection.close()

        pids = self._cluster.pids_by_role()
        before_s = sum(by_role(pids).values())
        with ThreadPoolExecutor(connections) as pool:
            list(pool.map(work, range(connections)))
        cpu_ms = (sum(by_role(pids).values()) - before_s) * 1000 / len(signed)
        return Cost(cpu_ms, median(each for each, _ in results) * 1000, [each for _, each in results])

    def bucket(self, name: str, *, is_versioned: bool) -> str:
        self.send("PUT", [f"/{name}"])
        if is_versioned:
            self.send("PUT", [f"/{name}?versioning"], body=versioning("Enabled"))
        return f"/{name}"


def of_operations(requests: Requests, bucket: str, run: int, count: int, connections: int) -> dict[str, Cost]:
    keys, others = ([f"{bucket}/{run}-{connections}-{kind}-{n}" for n in range(count)] for kind in "ab")
    costs = {"PUT": requests.send("PUT", keys, connections, _BODY)}
    costs["GET"] = requests.send("GET", keys * 2, connections)
    named = [f"{key}?versionId={each}" if each else key for key, each in zip(keys, costs["PUT"].ids, strict=True)]
    costs["DELETE of a version"] = requests.send("DELETE", named, connections)
    requests.send("PUT", others, 16, _BODY)
    costs["DELETE"] = requests.send("DELETE", others, connections)
    return costs


def of_history(requests: Requests, bucket: str, count: int) -> dict[str, Cost]:
    """Measures the only key of a bucket, and leaves it with the versions that it had."""
    costs = {"GET": requests.send("GET", [f"{bucket}/k"] * count)}
    costs["ListObjects"] = requests.send("GET", [f"{bucket}?list-type=2"] * count)
    costs["PUT"] = requests.send("PUT", [f"{bucket}/k"] * (count // 4), 1, _BODY)
    requests.send("DELETE", [f"{bucket}/k?versionId={each}" for each in costs["PUT"].ids])
    return costs


def ratios(pairs: Sequence[tuple[Cost, Cost]]) -> dict[str, float]:
    """Summarizes the runs, each of which has the baseline and the measured cost."""
    return {
        "baseline CPU ms": median(base.cpu_ms for base, _ in pairs),
        "CPU": median(own.cpu_ms / base.cpu_ms for base, own in pairs),
        "latency": median(own.latency_ms / base.latency_ms for base, own in pairs),
    }


def measure(requests: Requests, options: argparse.Namespace) -> dict[str, dict[str, float]]:
    pairs: defaultdict[str, list[tuple[Cost, Cost]]] = defaultdict(list)
    buckets = [requests.bucket(name, is_versioned=name == "versioned") for name in ("plain", "versioned")]
    for run in range(0 if options.history else options.runs + 1):
        for connections in _CONNECTIONS if run else (4,):  # The first run warms the servers up.
            base, own = (of_operations(requests, each, run, options.count, connections) for each in buckets)
            for name in base if run else ():
                pairs[f"{name}, {connections} connections"].append((base[name], own[name]))
    if options.history:
        short, long = (requests.bucket(name, is_versioned=True) for name in ("short", "long"))
        for each in (short, long):
            requests.send("PUT", [f"{each}/k"], 1, _BODY)
        ids: list[str] = []
        while len(ids) < options.history:
            ids += requests.send("PUT", [f"{long}/k"] * min(_BATCH, options.history - len(ids)), 2, b"x").ids
        requests.send("PUT", [f"{long}/k"], 1, _BODY)
        for state in ("versions", "removed versions"):
            for _ in range(options.runs):
                base, own = (of_history(requests, each, options.count) for each in (short, long))
                for name in base:
                    pairs[f"{name}, {options.history} {state}"].append((base[name], own[name]))
            ids += requests.send("GET", [f"{long}/k"]).ids if ids else ()
            while ids:
                requests.send("DELETE", [f"{long}/k?versionId={each}" for each in ids[-_BATCH:]], 16)
                del ids[-_BATCH:]
    return {name: ratios(each) for name, each in pairs.items()}


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.versions")
    parser.add_argument("--policy", default="3", help="the number of replicas, or an erasure scheme such as 2+2")
    parser.add_argument("--count", type=int, default=400, help="number of requests in a run")
    parser.add_argument("--runs", type=int, default=3, help="number of runs")
    parser.add_argument("--history", type=int, default=0, help="measure a key with this many versions instead")
    parser.add_argument("--dir", type=Path, help="parent of the cluster's temporary directory")
    parser.add_argument("--json", action="store_true")
    options = parser.parse_args()
    folder = Path(tempfile.mkdtemp(prefix="versions-", dir=options.dir))
    cluster = like_a_newcomers(folder / "cluster", "--policy", f"default:{options.policy}")
    try:
        cluster.start()
        results = measure(Requests(cluster), options)
    finally:
        cluster.close()
        shutil.rmtree(folder, ignore_errors=True)
    show(results, as_json=options.json, decimals=2)
    return 0


if __name__ == "__main__":
    sys.exit(main())
