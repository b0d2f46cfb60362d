"""Measures how long the auditors take to verify a store, and their CPU time, with a shortened verify_days.

    python -m benchmarks.audit [--objects 30000] [--verify-seconds 300]

The cluster is as `objstore up` creates it, with the CPU limit of one machine, and is filled directly on its drives. It
is restarted once on the way. The daemons' CPU time includes that of all other daemons.

Budget: all data is verified within 45 % of the period, apart from the time of the restart.
"""

import argparse
import json
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import TextIO

from benchmarks.cpu import cpu_s
from benchmarks.fill import Contents, fill
from objstore.backend.daemon import recon
from objstore.backend.daemon.audit_cycle import CYCLE_SHARE
from objstore.backend.daemon.audit_record import DAY_S, verification_of
from tests.support.cluster import Cluster, like_a_newcomers, objstore

_POLL_S = 1.0


def main(argv: Sequence[str], *, stdout: TextIO, stderr: TextIO) -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.audit", description=(__doc__ or "").split("\n")[0])
    parser.add_argument("--objects", type=int, default=30_000)
    parser.add_argument("--verify-seconds", type=float, default=300.0)
    options = parser.parse_args(argv)
    with tempfile.TemporaryDirectory(prefix="audit-") as folder:
        cluster = like_a_newcomers(Path(folder) / "cluster").init()
        fill(cluster.directory, Contents(objects=options.objects, deleted=0, containers=10))
        for kind in ("account", "container", "object"):
            cluster.configure(f"{kind}-auditor", "verify_days", options.verify_seconds / DAY_S, kind=kind)
        with cluster:
            used_s = _run(cluster, options.verify_seconds * CYCLE_SHARE / 3)
        with cluster:
            used_s += _run(cluster, options.verify_seconds)
            age_s = json.loads(objstore("status", cluster.directory.root, "--json")[1])["verification"]["age_s"]
        reports = (recon.recon_file(cluster.directory.cache(node), recon.DAEMONS) for node in cluster.nodes)
        count = sum(recon.read(path)["object-auditor"]["totals"].get("passes", 0) for path in reports)
    print(f"{count} replicas were read; the oldest verification is {age_s} s old", file=stdout)
    print(f"the daemons used {used_s:.1f} s of CPU, {used_s / max(count, 1) * 1e6:.0f} µs for each", file=stdout)
    return 0 if age_s is not None and age_s <= options.verify_seconds * CYCLE_SHARE else 1


def _run(cluster: Cluster, limit_s: float) -> float:
    """Waits until all drives are verified, or the time is over. Returns the daemons' CPU time."""
    until_s = time.monotonic() + limit_s
    while time.monotonic() < until_s:
        found = [verification_of(cluster.device_path(node), time.time()) for node in cluster.nodes]
        if all(each is not None and each.age_s is not None for each in found):
            break
        time.sleep(_POLL_S)
    return sum(map(cpu_s, set(cluster.pids(role="daemons"))))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout, stderr=sys.stderr))
