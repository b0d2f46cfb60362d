"""Measures the first page of each kind of listing in buckets with a million tombstones, delete markers or versions.

    python -m benchmarks.listing_pages [--rows 1000000]

The rows are written directly into the databases. The proxy, its filters and the servers of four nodes share this
process, so a page takes no longer in a real cluster.

Budget: one second for each page.
"""

from __future__ import annotations

import argparse
import math
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path
from typing import TextIO

from tests.support.both_apis import Site
from tests.support.database_replicas import Replicas
from tests.support.long_history import LongHistory
from tests.support.storage_nodes import StorageNodes

_BUDGET_S = 1.0


def main(argv: Sequence[str], *, stdout: TextIO) -> int:
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.listing_pages", description=(__doc__ or "").split("\n")[0]
    )
    parser.add_argument("--rows", type=int, default=1_000_000)
    count = parser.parse_args(argv).rows
    root = math.isqrt(count)
    shapes = {
        "deleted": (count, 1, count),
        "mostly deleted": (count, 1, root),
        "one key": (1, count, 1),
        "many keys": (root, root, 1),
    }
    took: dict[str, list[float]] = {}
    for shape in shapes.values():
        with tempfile.TemporaryDirectory(prefix="listing-pages-") as folder, StorageNodes(Path(folder)) as nodes:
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
    return int(max(map(max, took.values())) > _BUDGET_S)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout))
