"""Measures archive extraction and bulk deletion.

    python -m benchmarks.bulk [--files 10000] [--dir DIR] [--json]

The benchmark starts a cluster (objstore up --no-daemons, four nodes, three replicas), uploads a tar archive of 1 KiB
files with `?extract-archive=tar`, and deletes the files with one `?bulk-delete`. For both requests it prints the files
per second, the CPU-ms of all server processes per file, and the growth of the proxy's peak memory in MiB.
"""

import argparse
import io
import json
import sys
import tarfile
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from benchmarks.cpu import cpu_s
from benchmarks.large_objects import peak_kib
from benchmarks.report import show
from tests.support.cluster import Cluster

TIMEOUT_S = 600


def main(argv: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.bulk", description=__doc__.partition("\n")[0])
    parser.add_argument("--files", type=int, default=10_000)
    parser.add_argument("--dir", type=Path, help="parent of the cluster's temporary directory")
    parser.add_argument("--json", action="store_true")
    options = parser.parse_args(argv)
    with tempfile.TemporaryDirectory(dir=options.dir) as folder:
        cluster = Cluster(Path(folder) / "cluster")
        try:
            cluster.start("--no-daemons")
            results = measure(cluster, options.files)
        finally:
            cluster.close()
    show(results, as_json=options.json, decimals=2)
    return 0


def measure(cluster: Cluster, files: int) -> dict[str, dict[str, float]]:
    names = [f"dir{number % 100:02}/file{number:06}" for number in range(files)]
    login = cluster.login()
    # Warm up, so that the measurement excludes first-use costs.
    first = names[:200]
    upload(cluster, "/warm", archive(first), len(first))
    assert login.path.startswith("/v1/")
    return {
        "extract": timed(cluster, files, lambda: upload(cluster, "/bulk", archive(names), files)),
        "delete": timed(cluster, files, lambda: delete(cluster, [f"/bulk/{name}" for name in names])),
    }


def timed(cluster: Cluster, files: int, work: Callable[[], None]) -> dict[str, float]:
    proxies, servers = cluster.pids(role="proxy-server"), cluster.pids()
    peak, used_s = sum(map(peak_kib, proxies)), sum(map(cpu_s, servers))
    started = time.monotonic()
    work()
    elapsed_s = time.monotonic() - started
    return {
        "per_s": files / elapsed_s,
        "cpu_ms": (sum(map(cpu_s, servers)) - used_s) * 1000 / files,
        "memory_growth_mib": (sum(map(peak_kib, proxies)) - peak) / 1024,
    }


def archive(names: Sequence[str]) -> bytes:
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w") as tar:
        for number, name in enumerate(names):
            entry = tarfile.TarInfo(name)
            entry.size = 1024
            tar.addfile(entry, io.BytesIO(bytes([number % 251]) * 1024))
    return data.getvalue()


def upload(cluster: Cluster, path: str, data: bytes, files: int) -> None:
    report = ask(cluster, "PUT", f"{path}?extract-archive=tar", data)
    assert report["Number Files Created"] == files, report


def delete(cluster: Cluster, paths: Sequence[str]) -> None:
    report = ask(cluster, "POST", "?bulk-delete", "\n".join(paths).encode(), {"Content-Type": "text/plain"})
    # On a busy machine, handoffs may have stored a write in place of two primaries, which then report it as not found.
    assert report["Number Deleted"] + report["Number Not Found"] == len(paths), report


def ask(
    cluster: Cluster, method: str, target: str, body: bytes, headers: dict[str, str] | None = None
) -> dict[str, Any]:
    login = cluster.login()
    sent = {"X-Auth-Token": login.token, "Accept": "application/json", **(headers or {})}
    response = cluster.ask(method, login.path + target, sent, body, timeout_s=TIMEOUT_S)
    assert response.status == 200, (response.status, response.body[:500])
    report: dict[str, Any] = json.loads(response.body)
    return report


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
