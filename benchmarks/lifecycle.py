"""Measures the CPU time of a lifecycle pass over a bucket in which nothing is due.

    python -m benchmarks.lifecycle [--objects 1000000] [--versioned]

The rows are written directly into the container's database, and no object exists. A pass that read an object would
therefore count it as `changed`. CPU is the user and system time of the daemon, including its start, and of all
processes of the cluster while it runs. With --versioned, each object is a link to its only version, so the
scan merges two listings. The budget is 20 CPU-seconds for 1,000,000 objects.
"""

import argparse
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path
from typing import TextIO

from benchmarks.cpu import by_role
from objstore.core.names import quoted
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import follow_up_timestamp, version_name, versions_container
from objstore.daemon import recon
from objstore.db.connection import chexor
from objstore.runtime.disk.sql import Connection
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import Cluster
from tests.support.lifecycle import configuration, expire, noncurrent, prefix, rule, tag

BUDGET_S = 20.0
BUDGET_OBJECTS = 1_000_000
_RULES = (
    rule(expire(365) + noncurrent(30)),
    rule(expire(30), prefix("logs/")),
    rule(expire(7), tag("temporary", "yes")),
)
_INSERT = (
    "INSERT INTO object (name, created_at, size, content_type, etag, deleted, storage_policy_index) "
    "VALUES (?, ?, ?, 'text/plain', ?, 0, 0)"
)
_MD5, _SIZE_BYTES = "d41d8cd98f00b204e9800998ecf8427e", 4096
_VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


def main(argv: Sequence[str], *, stdout: TextIO, stderr: TextIO) -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.lifecycle", description=(__doc__ or "").split("\n")[0])
    parser.add_argument("--objects", type=int, default=BUDGET_OBJECTS)
    parser.add_argument("--versioned", action="store_true", help="give every object a version")
    arguments = parser.parse_args(argv)
    count = arguments.objects
    with tempfile.TemporaryDirectory(prefix="lifecycle-") as folder:
        # _fill() writes the rows of Swift's format.
        cluster = Cluster(Path(folder) / "cluster", nodes=1, replicas=1, stored_format=4)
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
    now, hidden = time.time(), versions_container("scanned")
    objects = [(f"logs/2026/{number:09d}.log", Timestamp.from_seconds(now - number / 100)) for number in range(count)]
    rows = {"scanned": ((name, at.internal, _SIZE_BYTES, _MD5) for name, at in objects)}
    if is_versioned:
        rows = {
            "scanned": ((name, follow_up_timestamp(at).internal, 0, _link(hidden, name, at)) for name, at in objects),
            hidden: ((version_name(name, at), at.internal, _SIZE_BYTES, _MD5) for name, at in objects),
        }
    for path in cluster.device_path(cluster.nodes[0]).glob("containers/*/*/*/*.db"):
        with closing(Connection(path, timeout_s=60)) as connection:
            connection.execute("BEGIN IMMEDIATE")
            connection.create_scalar_function("chexor", chexor, 3)  # The auditor verifies this hash.
            container = connection.execute("SELECT container FROM container_info").fetchone()[0]
            connection.executemany(_INSERT, rows.pop(container, ()))
            connection.execute("COMMIT")
    assert not rows, f"no database was found for {list(rows)}"


def _link(container: str, name: str, at: Timestamp) -> str:
    """Returns the etag column of the link to a version."""
    target = quoted(f"{container}/{version_name(name, at)}")
    return f"{_MD5}; symlink_target={target}; symlink_target_etag={_MD5}; symlink_target_bytes={_SIZE_BYTES}"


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
