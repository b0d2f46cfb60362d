"""Measures the CPU time of a lifecycle pass over a bucket in which nothing is due.

    python -m benchmarks.lifecycle [--objects 1000000] [--versioned]

The rows are written directly into the container's database, and no object exists. A pass that read an object would
therefore count it as `changed`. CPU is the user and system time of the daemon, including its start, and of all
processes of the cluster while it runs. With --versioned, each key has one version. The budget is
20 CPU-seconds for 1,000,000 objects.
"""

import argparse
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import closing
from functools import partial
from itertools import batched
from pathlib import Path
from typing import TextIO

from benchmarks.cpu import by_role
from objstore.backend.daemon import recon
from objstore.core.entries import entry_name
from objstore.core.object_row import ObjectRow
from objstore.core.timestamp import Timestamp
from objstore.storage.db.rows import merge_object_rows
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import Cluster
from tests.support.databases import container_databases
from tests.support.lifecycle import configuration, expire, noncurrent, prefix, rule, tag
from tests.support.planting import Drives

BUDGET_S = 20.0
BUDGET_OBJECTS = 1_000_000
_RULES = (
    rule(expire(365) + noncurrent(30)),
    rule(expire(30), prefix("logs/")),
    rule(expire(7), tag("temporary", "yes")),
)
_ROWS_AT_ONCE = 10_000
_MD5, _SIZE_BYTES = "d41d8cd98f00b204e9800998ecf8427e", 4096
_VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


def main(argv: Sequence[str], *, stdout: TextIO, stderr: TextIO) -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.lifecycle", description=(__doc__ or "").split("\n")[0])
    parser.add_argument("--objects", type=int, default=BUDGET_OBJECTS)
    parser.add_argument("--versioned", action="store_true", help="give every object a version")
    arguments = parser.parse_args(argv)
    count = arguments.objects
    with tempfile.TemporaryDirectory(prefix="lifecycle-") as folder:
        cluster = Cluster(Path(folder) / "cluster", nodes=1, replicas=1)
        cluster.add_user("benchmark:user", "secret-0123456789", ".admin")
        cluster.configure("container-lifecycle", "interval", 1e9, kind="container")
        with cluster:
            client = Client(cluster.address, Signer("benchmark:user", "secret-0123456789"))
            assert client.put("/scanned").status == 200
            if arguments.versioned:
                assert client.put("/scanned?versioning", _VERSIONING).status == 200
            _fill(cluster, count, is_versioned=arguments.versioned)
            _wait_for_first_pass(Path(folder))
            assert client.put("/scanned?lifecycle", configuration(*_RULES)).status == 200
            daemon_s, servers_s = _run_pass(cluster, Path(folder))
            counts = _report(Path(folder))["counts"]
    print(f"counts: {counts}", file=stdout)
    print(f"CPU-seconds: {daemon_s + servers_s:.1f} (daemon {daemon_s:.1f}, cluster {servers_s:.1f})", file=stdout)
    if counts != {"buckets": 1, "scanned": count}:
        print(f"lifecycle: the pass should have scanned {count} keys and done nothing else", file=stderr)
        return 1
    return 0 if daemon_s + servers_s <= BUDGET_S * max(count / BUDGET_OBJECTS, 1) else 1


def _fill(cluster: Cluster, count: int, *, is_versioned: bool) -> None:
    def row(number: int) -> ObjectRow:
        key, at = f"logs/2026/{number:09d}.log", Timestamp.from_seconds(now - number / 100)
        return ObjectRow(
            entry_name(key, at) if is_versioned else key, at.internal, _SIZE_BYTES, "text/plain", _MD5, 0, 0
        )

    now = time.time()
    (path,) = Drives(cluster).databases("/AUTH_benchmark/scanned")
    with closing(container_databases()) as databases:
        database = databases.at(str(path.parents[4]), path.parts[-4], path.parts[-2])
        for numbers in batched(range(count), _ROWS_AT_ONCE, strict=False):
            database.write(partial(merge_object_rows, rows=list(map(row, numbers))))


def _report(folder: Path) -> dict[str, object]:
    found = [recon.read(path).get("container-lifecycle", {}) for path in folder.rglob("daemons.recon")]
    return next((each for each in found if each), {})


def _wait_for_first_pass(folder: Path) -> None:
    """Waits until the cluster's own daemon has found no rules, so that it does not scan the bucket too."""
    deadline = time.monotonic() + 120
    while not _report(folder).get("passes"):
        assert time.monotonic() < deadline, "the cluster's container-lifecycle daemon has not run"
        time.sleep(0.2)


def _run_pass(cluster: Cluster, folder: Path) -> tuple[float, float]:
    """Returns the CPU-seconds of one pass, and those of the cluster in the meantime."""
    conf = next(folder.rglob("container-server.conf"))
    before, started = sum(by_role(cluster.pids_by_role()).values()), os.times()
    subprocess.run([sys.executable, "-m", "objstore.cli.services", "container-lifecycle", conf, "--once"], check=True)
    ended = os.times()
    daemon_s = ended.children_user + ended.children_system - started.children_user - started.children_system
    return daemon_s, sum(by_role(cluster.pids_by_role()).values()) - before


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout, stderr=sys.stderr))
