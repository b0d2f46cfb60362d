"""Measures the downtime of an upgrade, and compares it with the estimate of `objstore upgrade --dry-run`.

    python -m benchmarks.upgrade [--scheme 2+2] [--scale 2]

The last release fills four nodes on this machine, with versions as links. Each store has one kind of content, so its
time beyond that of the empty one gives a rate in migrate/upgrade/survey.py.
"""

import argparse
import json
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from benchmarks.report import show
from tests.promises import releases
from tests.support.cluster import TODAY, Cluster

_CLIENTS = 16


class Content(NamedTuple):
    buckets: int = 0
    objects: int = 0
    versions: int = 0
    version_bytes: int = 4096


def fill(cluster: Cluster, content: Content) -> None:
    def put(path: str, body: bytes | None = None, headers: dict[str, str] | None = None) -> None:
        assert cluster.request("PUT", path, body, headers or {})[0] == 201, path

    put("/plain")
    if content.versions:
        put("/versions", None, {"X-Versions-Enabled": "true"})
    body = bytes(content.version_bytes)
    with ThreadPoolExecutor(_CLIENTS) as pool:
        list(pool.map(put, (f"/bucket{number}" for number in range(content.buckets))))
        list(pool.map(lambda number: put(f"/plain/{number}", b"x"), range(content.objects)))
        keys = -(-content.versions // 2)
        list(pool.map(lambda number: put(f"/versions/{number % keys}", body), range(content.versions)))


def measure(earlier: Path, folder: Path, scheme: str, content: Content) -> dict[str, float]:
    cluster = Cluster(folder, program=(earlier,), policies=(f"default:{scheme}",))
    cluster.configure_cluster("objstore", "stored_format", 4)  # The earlier release then keeps versions as links.
    with cluster:
        fill(cluster, content)
        cluster.request("GET", "/plain")  # A listing merges the pending rows, which the estimate does not count.
        cluster.stop()
        command = [*TODAY, "upgrade", str(cluster.directory.root)]
        plan = json.loads(subprocess.run([*command, "--dry-run", "--json"], check=True, capture_output=True).stdout)
        began_s = time.monotonic()
        subprocess.run(command, check=True, capture_output=True)
        return {"downtime, s": time.monotonic() - began_s, "estimate, s": plan["downtime_s"]}


def main(argv: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--scheme", default="3", help="the replicas or the erasure coding scheme (default: 3)")
    parser.add_argument("--scale", type=int, default=1, help="multiply all counts by this")
    parser.add_argument("--json", action="store_true")
    arguments = parser.parse_args(argv)
    scale = arguments.scale
    contents = {
        "empty": Content(),
        f"{500 * scale} buckets": Content(buckets=500 * scale),
        "one version": Content(versions=1),
        f"and {20_000 * scale} objects": Content(objects=20_000 * scale, versions=1),
        f"{2000 * scale} versions of 4 KiB": Content(versions=2000 * scale),
        f"{32 * scale} versions of 16 MiB": Content(versions=32 * scale, version_bytes=16 << 20),
    }
    results = {}
    with tempfile.TemporaryDirectory() as work:
        earlier = releases.installed(list(releases.COMMITS.values())[-1], Path(work, "release"))
        for name, content in contents.items():
            with tempfile.TemporaryDirectory(dir=work) as folder:
                results[name] = measure(earlier, Path(folder), arguments.scheme, content)
    show(results, as_json=arguments.json, decimals=1)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
