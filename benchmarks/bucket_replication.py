"""Measures bucket replication between two new clusters: its lag, its rate, and its cost for clients and at rest.

    python -m benchmarks.bucket_replication [--minio PROGRAM --mc PROGRAM] [--only lag,drain,put,rest]
                                            [--seconds 15] [--objects 2000] [--runs 2]

lag     Small writes arrive at a fixed rate. The lag of every fifth is the time from its response until a HEAD finds it.
drain   Existing objects are copied, by objstore and by a pair of MinIO servers with four drives each, in turns. MinIO
        gets a resync, because it would otherwise wait for its scanner. The time runs from the first arrival.
put     One client writes to a replicated and to a plain bucket in turns, while the daemon is copying.
rest    The CPU time of idle sources with 0, 10 and 100 replicated buckets, side by side, after five minutes.

The lag is measured with and without versioning; all other buckets have it. Both sides and the clients share this
machine.
"""

import argparse
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from functools import cache
from itertools import count
from pathlib import Path
from typing import TextIO

from benchmarks.cpu import by_role
from tests.s3.client import Client
from tests.s3.minio import running_minio
from tests.s3.signing import Signer
from tests.support.cluster import like_a_newcomers, until
from tests.support.cluster_pair import KEYS, ClusterPair, listed_keys, new_bucket

BODY = bytes(range(256)) * 16
WRITES_PER_S = 100
_PATIENCE_S = 600
_IDLE_BUCKETS = (0, 10, 100)
_SETTLING_S, _MEASURED_S = 300, 240
"""The daemon stores the progress of idle buckets twice during the measurement. Their hourly read is not included."""
_names = (f"measured-{number}" for number in count())


@dataclass(frozen=True)
class Stores:
    """Two stores, and the function that makes the first one copy a bucket to the second."""

    source: Client
    target: Client
    replicate: Callable[[str], object]

    def bucket(self, object_count: int = 0, *, is_versioned: bool = True) -> str:
        name = next(_names)
        for client in (self.source, self.target):
            new_bucket(client, name, is_versioned=is_versioned)
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda number: self.put(name, f"{number:07}"), range(object_count)))
        return name

    def running_bucket(self, *, is_versioned: bool = True) -> str:
        """Returns a bucket whose first object has been replicated."""
        name = self.bucket(is_versioned=is_versioned)
        self.replicate(name)
        self.put(name, "first")
        until(lambda: listed_keys(self.target, name), "the first object arrives", _PATIENCE_S)
        return name

    def put(self, bucket: str, key: str) -> float:
        """Returns the duration."""
        started_s, response = time.monotonic(), self.source.put(f"/{bucket}/{key}", BODY)
        assert response.status == 200, response
        return time.monotonic() - started_s


def lag(stores: Stores, seconds: float, wanted_rate: int, *, is_versioned: bool) -> str:
    bucket, total = stores.running_bucket(is_versioned=is_versioned), int(seconds * wanted_rate)
    written: deque[tuple[str, float]] = deque()
    started_s, ended_s, lags = time.monotonic(), list[float](), list[float]()

    def write(number: int) -> None:
        time.sleep(max(started_s + number / wanted_rate - time.monotonic(), 0))
        stores.put(bucket, str(number))
        ended_s.append(time.monotonic())
        if number % 5 == 0:
            written.append((str(number), time.monotonic()))

    with ThreadPoolExecutor(16) as pool:
        writes = pool.map(write, range(total))
        for _ in range(0, total, 5):
            key, acknowledged_s = until(lambda: written and [written.popleft()], "a write ends", _PATIENCE_S, 0.02)[0]
            path = f"/{bucket}/{key}"
            until(lambda: stores.target.head(path).status == 200, f"{path} arrives", _PATIENCE_S, 0.05)  # noqa: B023
            lags.append(time.monotonic() - acknowledged_s)
        list(writes)
    p99_s = sorted(lags)[int(0.99 * len(lags))]
    rate = total / (max(ended_s) - started_s)
    kind = "versioned" if is_versioned else "plain"
    return f"lag at {rate:.0f} {kind} writes/s: median {statistics.median(lags):.2f} s, p99 {p99_s:.2f} s (target: 2 s)"


def drain_rate(stores: Stores, object_count: int) -> float:
    bucket = stores.bucket(object_count)
    stores.replicate(bucket)
    first = len(until(lambda: listed_keys(stores.target, bucket), "the first object arrives", _PATIENCE_S, 0.05))
    started_s, last = time.monotonic(), f"/{bucket}/{object_count - 1:07}"
    # Listings would take CPU time from the copying.
    until(lambda: stores.target.head(last).status == 200, "the last object arrives", _PATIENCE_S, 0.05)
    until(lambda: len(listed_keys(stores.target, bucket)) == object_count, "all objects arrive", _PATIENCE_S, 0.2)
    return (object_count - first) / (time.monotonic() - started_s)


def drain(ours: Stores, minio: Stores | None, object_count: int, runs: int) -> Iterator[str]:
    rates = [[drain_rate(each, object_count) for each in (ours, minio) if each] for _ in range(runs)]
    own, *other = map(statistics.median, zip(*rates, strict=True))
    compared = f", MinIO {other[0]:.0f}, ratio {own / max(other[0], 1):.2f} (target: at least 1)" if other else ""
    yield f"drain: {own:.0f} objects/s{compared}"


def put(stores: Stores, seconds: float) -> Iterator[str]:
    durations: dict[str, list[float]] = {stores.bucket(): [], stores.running_bucket(): []}
    for _ in range(max(int(seconds / 5), 1)):
        for bucket, found in durations.items():
            for _ in range(WRITES_PER_S):
                found.append(stores.put(bucket, str(len(found))))
                time.sleep(1 / WRITES_PER_S)
            time.sleep(1)  # The other bucket must not pay for the copying.
    plain, replicated = (1000 * statistics.median(found) for found in durations.values())
    yield f"PUT: {plain:.2f} ms, replicated {replicated:.2f} ms, ratio {replicated / plain:.2f} (target: at most 1.2)"


def new_pair(stack: ExitStack, folder: Path) -> tuple[ClusterPair, Stores]:
    pair = stack.enter_context(ClusterPair(*(like_a_newcomers(folder / name) for name in ("source", "target"))))
    return pair, Stores(pair.s3(pair.source), pair.s3(pair.target), pair.replicate)


def rest(folder: Path) -> Iterator[str]:
    with ExitStack() as stack:
        sources = []
        for buckets in _IDLE_BUCKETS:
            pair, stores = new_pair(stack, folder / f"rest-{buckets}")
            sources.append(pair.source)
            for _ in range(buckets):
                stores.replicate(stores.bucket())
        time.sleep(_SETTLING_S)
        before = [by_role(each.pids_by_role()) for each in sources]
        time.sleep(_MEASURED_S)
        for buckets, source, old in zip(_IDLE_BUCKETS, sources, before, strict=True):
            used_s = sum(by_role(source.pids_by_role()).values()) - sum(old.values())
            yield f"at rest with {buckets} replicated buckets: {100 * used_s / _MEASURED_S:.1f} % of a core"


def minio_pair(stack: ExitStack, program: str, mc: str, folder: Path) -> Stores:
    addresses = []
    for name in ("minio-source", "minio-target"):
        (folder / name).mkdir()
        server = running_minio(program, folder / name, KEYS, "localhost", drive="drive{1...4}")
        addresses.append(stack.enter_context(server))
    source, target = ("http://{}:{}@{}:{}".format(*KEYS, *address) for address in addresses)

    def run(*arguments: str) -> str:
        environ = {"MC_HOST_s": source, "MC_UPDATE": "off", "HOME": str(folder), "PATH": os.defpath}
        return subprocess.run([mc, *arguments], env=environ, capture_output=True, text=True, check=True).stdout

    def replicate(bucket: str) -> None:
        run("replicate", "add", f"s/{bucket}", "--remote-bucket", f"{target}/{bucket}", "--priority", "1")
        arn = next(part for part in run("replicate", "export", f"s/{bucket}").split('"') if part.startswith("arn:"))
        run("replicate", "resync", "start", f"s/{bucket}", "--remote-bucket", arn)

    return Stores(Client(addresses[0], Signer(*KEYS)), Client(addresses[1], Signer(*KEYS)), replicate)


def main(argv: Sequence[str], *, stdout: TextIO, stderr: TextIO) -> int:
    description = (__doc__ or "").split("\n")[0]
    parser = argparse.ArgumentParser(prog="python -m benchmarks.bucket_replication", description=description)
    parser.add_argument("--minio", metavar="PROGRAM")
    parser.add_argument("--mc", metavar="PROGRAM", default="mc")
    parser.add_argument("--only", default="rest,lag,put,drain")
    parser.add_argument("--seconds", type=float, default=15)
    parser.add_argument("--objects", type=int, default=2000)
    parser.add_argument("--runs", type=int, default=2)
    arguments = parser.parse_args(argv)
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="replication-")))

        @cache
        def ours() -> Stores:
            return new_pair(stack, folder)[1]

        def minio() -> Stores | None:
            return minio_pair(stack, arguments.minio, arguments.mc, folder) if arguments.minio else None

        measurements = {
            "rest": lambda: rest(folder),
            "lag": lambda: (
                lag(ours(), arguments.seconds, rate, is_versioned=is_versioned)
                for is_versioned in (False, True)
                for rate in (WRITES_PER_S // 2, WRITES_PER_S)
            ),
            "put": lambda: put(ours(), arguments.seconds),
            "drain": lambda: drain(ours(), minio(), arguments.objects, arguments.runs),
        }
        for name, measure in measurements.items():
            for line in measure() if name in arguments.only.split(",") else ():
                print(line, file=stdout, flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout, stderr=sys.stderr))
