"""Compares the removal of versions by a lifecycle rule and by the trash with the expiry of plain objects.

    python -m benchmarks.version_removal [--policy 2+2] [--count 1000] [--runs 3] [--json]

A day of the rules lasts one second here. The figure is the CPU time of all servers and daemons for each removed object,
from setting the rule until the bucket's size shows the last removal. The target is a ratio of 1.5.
"""

import argparse
import shutil
import sys
import tempfile
from collections import defaultdict
from pathlib import Path
from statistics import median

from benchmarks.cpu import by_role
from benchmarks.report import show
from benchmarks.versions import Requests
from tests.support.cluster import Cluster, like_a_newcomers, until
from tests.support.lifecycle import configuration, expire, noncurrent, rule

_BODY = b"x" * 4096
_PLAIN, _RULE, _TRASH = "expiry", "rule", "trash"


def _set_trash(cluster: Cluster, bucket: str, days: int) -> None:
    assert cluster.request("POST", bucket, b"", {"X-Versions-Trash-Days": str(days)})[0] == 204


def removal_ms(cluster: Cluster, kind: str, run: int, count: int) -> float:
    requests, is_versioned = Requests(cluster), kind != _PLAIN
    bucket = requests.bucket(f"{kind}-{run}", is_versioned=is_versioned)
    if kind == _TRASH:  # The trash leaves earlier versions alone.
        _set_trash(cluster, bucket, 10_000)
    keys = [f"{bucket}/{number}" for number in range(count)]
    if is_versioned:
        requests.send("PUT", keys, 16, _BODY)
    kept = zip(keys, requests.send("PUT", keys, 16, _BODY).ids, strict=True)

    def has_size(object_count: int) -> bool:
        return int(cluster.request("HEAD", bucket)[1]["x-container-bytes-used"]) == object_count * len(_BODY)

    until(lambda: has_size(count * (1 + is_versioned)), "the bucket has all rows")
    before_s = sum(by_role(cluster.pids_by_role()).values())
    if kind == _TRASH:
        _set_trash(cluster, bucket, 1)
    else:
        requests.send(
            "PUT", [f"{bucket}?lifecycle"], body=configuration(rule(noncurrent(1) if is_versioned else expire(1)))
        )
    until(lambda: has_size(count * is_versioned), "the daemon has removed everything", count / 5, 0.5)
    used_s = sum(by_role(cluster.pids_by_role()).values()) - before_s
    # Otherwise the daemon would go on scanning this bucket every second.
    requests.send("DELETE", [f"{key}?versionId={each}" for key, each in kept if each] or keys[:1], 16)
    requests.send("DELETE", [bucket])
    return used_s * 1000 / count


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.version_removal")
    parser.add_argument("--policy", default="3", help="the number of replicas, or an erasure scheme such as 2+2")
    parser.add_argument("--count", type=int, default=1000, help="number of removals in a run")
    parser.add_argument("--runs", type=int, default=3, help="number of runs")
    parser.add_argument("--json", action="store_true")
    options = parser.parse_args()
    folder = Path(tempfile.mkdtemp(prefix="version-removal-"))
    cluster = like_a_newcomers(folder / "cluster", "--policy", f"default:{options.policy}")
    costs: defaultdict[str, list[float]] = defaultdict(list)
    try:
        for name in ("interval", "day_seconds"):
            cluster.configure("container-lifecycle", name, 1, kind="container")
        cluster.start()
        for run in range(options.runs):
            for kind in (_PLAIN, _RULE, _TRASH):
                costs[kind].append(removal_ms(cluster, kind, run, options.count))
    finally:
        cluster.close()
        shutil.rmtree(folder, ignore_errors=True)
    results = {
        kind: {"CPU ms": median(own), "ratio": median(it / base for it, base in zip(own, costs[_PLAIN], strict=True))}
        for kind, own in costs.items()
    }
    show(results, as_json=options.json, decimals=2)
    return 0


if __name__ == "__main__":
    sys.exit(main())
