"""Measures pages of listings that cross a million tombstones, delete markers or versions, and pages of shards.

    python -m benchmarks.listing_pages [--rows 1000000] [--shards 5000]

The rows are written directly into the databases. The proxy, its filters and the servers of four nodes share this
process, so a page takes no longer in a real cluster.

Budget: one second for each page. A page of 1,000 names of one shard takes 1.5 times as long as an unsharded one. With
the default shard size, less than 1 % of the pages read two shards, so those have no budget.
"""

import argparse
import math
import statistics
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import closing
from itertools import pairwise, product
from pathlib import Path
from typing import TextIO

from objstore.runtime.clock import SystemClock
from tests.support import identities
from tests.support.both_apis import Site
from tests.support.database_replicas import Replicas
from tests.support.iam import OWNER
from tests.support.long_history import ACCOUNT, LongHistory, insert_rows
from tests.support.sharder import ShardWorld
from tests.support.storage_nodes import StorageNodes

_BUDGET_S, _BUDGET_RATIO = 1.0, 1.5
_REPEATS = 100


def _shards(nodes: StorageNodes, shard_count: int, stdout: TextIO) -> bool:
    """Prints median times, and returns whether they are in the budget. The unread shards are only in the map."""
    proxy, root, names = nodes.proxy(), f"{ACCOUNT}/sharded", [f"photos/{number:012}.jpg" for number in range(3000)]
    site = Site(proxy)
    with closing(Replicas(nodes, "container")) as databases, closing(ShardWorld(nodes, proxies=[proxy])) as world:
        for bucket in ("plain", "sharded"):
            site.s3(OWNER, "PUT", f"/{bucket}")
            insert_rows(
                databases, (ACCOUNT, bucket), ((name, "1700000000.00000", "a/b", "0" * 32, 0) for name in names)
            )
        world.split(root, [names[1500], names[-1]])
        ranges, last = world.peers.table(root).ranges, world.map(root).listed[-1]
        bounds = pairwise([last.lower, *(f"z{number:06}" for number in range(shard_count - 3)), ""])
        others = [last._replace(name=f"{last.name}-{lower[-6:]}", lower=lower, upper=upper) for lower, upper in bounds]
        world.peers.publish(root, SystemClock().now().normal, [*(it for it in ranges if it.name != last.name), *others])
    requests = {
        "Swift": lambda bucket, after: site.swift(
            OWNER, "GET", f"/{bucket}", query=f"format=json&limit=1000&marker={after}"
        ),
        "S3": lambda bucket, after: site.s3(OWNER, "GET", f"/{bucket}?list-type=2&start-after={after}"),
    }
    ratios = []
    for (api, request), (title, after) in product(requests.items(), (("one shard", ""), ("two shards", names[1000]))):
        took: dict[str, list[float]] = {"plain": [], "sharded": []}
        for _, bucket in product(range(_REPEATS), took):
            started = time.perf_counter()
            assert request(bucket, after).body.count(b"photos/") >= 1000
            took[bucket].append(time.perf_counter() - started)
        plain, sharded = (statistics.median(times) * 1000 for times in took.values())
        ratios += [] if after else [sharded / plain]
        print(
            f"{api}, {title} of {shard_count}: {sharded:.1f} ms, {sharded / plain:.2f} of {plain:.1f} ms", file=stdout
        )
    return max(ratios) <= _BUDGET_RATIO


def _histories(count: int, stdout: TextIO) -> bool:
    root = math.isqrt(count)
    shapes = {
        "deleted": (count, 1, count),
        "mostly deleted": (count, 1, root),
        "one key": (1, count, 1),
        "many keys": (root, root, 1),
    }
    took: dict[str, list[float]] = {}
    for shape in shapes.values():
        with (
            tempfile.TemporaryDirectory(prefix="listing-pages-") as folder,
            StorageNodes(Path(folder)) as nodes,
        ):
            with closing(Replicas(nodes, "container")) as databases:
                bucket = LongHistory(Site(nodes.proxy()), databases, *shape)
            for title, request in bucket.requests().items():
                started = time.perf_counter()
                status = request().status
                took.setdefault(title, []).append(time.perf_counter() - started)
                assert status == (409 if title == "DeleteBucket" else 200), (title, status)
    print(f"{'ms':46}", *(f"{name:>14}" for name in shapes), file=stdout)
    for title, times in took.items():
        print(f"{title:46}", *(f"{each * 1000:14.0f}" for each in times), file=stdout)
    return max(map(max, took.values())) <= _BUDGET_S


def main(argv: Sequence[str], *, stdout: TextIO) -> int:
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.listing_pages", description=(__doc__ or "").split("\n")[0]
    )
    parser.add_argument("--rows", type=int, default=1_000_000, help="0 skips these pages")
    parser.add_argument("--shards", type=int, default=5000)
    options = parser.parse_args(argv)
    with tempfile.TemporaryDirectory(prefix="listing-pages-") as folder, StorageNodes(Path(folder)) as nodes:
        is_cheap = _shards(nodes, options.shards, stdout)
    is_bounded = not options.rows or _histories(options.rows, stdout)
    return 0 if is_cheap and is_bounded else 1


if __name__ == "__main__":
    identities.use_in_all_threads(identities.KEYED)
    sys.exit(main(sys.argv[1:], stdout=sys.stdout))
