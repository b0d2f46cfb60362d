"""Measures what many small buckets cost: the requests, the background work that follows them, and a restart.

    python -m benchmarks.buckets [--buckets 1000] [--period 30] [--periods 5] [--no-restart] [--json]

The benchmark creates the buckets through the S3 API on a default cluster, and puts one object of 4 KiB into each. It
then measures the CPU time of all processes in periods without requests, and again after a restart. The targets are 28
CPU-ms for CreateBucket, and 5 % of one core a minute after the last write. The total of the requests and the first
periods shows whether work was saved or only postponed. "object" stands for all three servers of each node, which share
a process.
"""

import argparse
import json
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from benchmarks.cpu import by_role
from benchmarks.load import Small, run
from tests.s3.signing import Signer
from tests.support.cluster import Cluster, like_a_newcomers
from tests.support.s3 import signed_headers

_USER = "admin:admin"
_CONNECTIONS = 8
_BODY = bytes(range(256)) * 16


def put_all(cluster: Cluster, targets: Sequence[str], body: bytes = b"") -> None:
    signer, host = Signer(_USER, cluster.key(_USER)), "{}:{}".format(*cluster.address)
    signed = [signed_headers(signer, host, "PUT", target, body) for target in targets]
    lines = ["".join(f"{name}: {value}\r\n" for name, value in headers.items()) for headers in signed]
    run(Small(cluster.address, "PUT", targets, (), body, _CONNECTIONS, 900.0, lines=lines))


def cpu_of(cluster: Cluster, action: Callable[[], object]) -> dict[str, float]:
    """Returns the CPU seconds that the processes of each role use while the action runs."""
    pids = cluster.pids_by_role()
    before = by_role(pids)
    action()
    return {role: used_s - before[role] for role, used_s in by_role(pids).items()}


def main(argv: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.buckets")
    parser.add_argument("--buckets", type=int, default=1000, help="number of buckets (default: %(default)s)")
    parser.add_argument("--period", type=int, default=30, help="seconds in each period (default: %(default)s)")
    parser.add_argument("--periods", type=int, default=5, help="periods after the writes, and after the restart")
    parser.add_argument("--no-restart", action="store_true", help="omit the restart and its periods")
    parser.add_argument("--json", action="store_true")
    options = parser.parse_args(argv)
    buckets = [f"/bucket-{number:06d}" for number in range(options.buckets)]
    results: dict[str, dict[str, float]] = {}

    def record(name: str, used_s: dict[str, float], factor: float) -> None:
        row = {"all": sum(used_s.values()), **used_s}
        results[name] = {role: round(each * factor, 2) for role, each in row.items()}
        if not options.json:
            print(f"{name:44}", *(f"{role}={each}" for role, each in results[name].items()), flush=True)

    def rest(cluster: Cluster, event: str) -> None:
        for number in range(options.periods):
            name = f"{number * options.period}-{(number + 1) * options.period} s after {event}, % of a core"
            record(name, cpu_of(cluster, lambda: time.sleep(options.period)), 100 / options.period)

    def fill(cluster: Cluster) -> None:
        record("CreateBucket, CPU-ms", cpu_of(cluster, lambda: put_all(cluster, buckets)), 1000 / len(buckets))
        keys = [f"{bucket}/key" for bucket in buckets]
        record("first PutObject, CPU-ms", cpu_of(cluster, lambda: put_all(cluster, keys, _BODY)), 1000 / len(keys))
        rest(cluster, "the last write")

    with tempfile.TemporaryDirectory() as root, like_a_newcomers(Path(root) / "cluster") as cluster:
        put_all(cluster, ["/first"])  # This creates the account.
        record("all of the above, CPU-ms for each bucket", cpu_of(cluster, lambda: fill(cluster)), 1000 / len(buckets))
        if not options.no_restart:
            cluster.stop()
            cluster.start()
            rest(cluster, "a restart")
    if options.json:
        print(json.dumps(results, indent=2))
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
