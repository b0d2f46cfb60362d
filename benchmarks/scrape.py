"""Measures the effect of Prometheus scrapes on the latency of GETs.

    python -m benchmarks.scrape [--objects 100000] [--seconds 20]

The cluster has one node with the given number of objects, and its daemons are running. One client reads small objects
sequentially. During every odd second, another process continuously requests /metrics from the proxy and the storage
servers, which is far more often than Prometheus would. Budget: p99 grows by at most 5 ms.
"""

import argparse
import http.client
import multiprocessing
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import TextIO

from benchmarks.fill import Contents, fill
from objstore.proxy.middleware.monitoring.metrics import metrics_token
from objstore.runtime.config.cluster import load_cluster
from tests.support.cluster import Cluster

BUDGET_MS = 5.0
_READ = 20


def main(argv: Sequence[str], *, stdout: TextIO, stderr: TextIO) -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.scrape", description=(__doc__ or "").split("\n")[0])
    parser.add_argument("--objects", type=int, default=100_000)
    parser.add_argument("--seconds", type=float, default=20.0)
    options = parser.parse_args(argv)
    with tempfile.TemporaryDirectory(prefix="scrape-") as folder:
        cluster = Cluster(Path(folder) / "cluster", nodes=1, replicas=1).init()
        fill(cluster.directory, Contents(objects=options.objects))
        with cluster:
            servers = [("127.0.0.1", port) for process in cluster.processes() for port in process.ports]
            token = metrics_token(load_cluster(cluster.directory.etc).secrets)
            scraper = multiprocessing.get_context("spawn").Process(target=_scrape, args=(servers, token), daemon=True)
            scraper.start()
            quiet, scraped = _read(cluster, options.seconds)
            scraper.kill()
            scraper.join()
    for name, found in (("without", quiet), ("with", scraped)):
        p50, p99 = _percentile_ms(found, 50), _percentile_ms(found, 99)
        print(f"{name} scrapes: {len(found)} GETs, p50 {p50:.1f} ms, p99 {p99:.1f} ms", file=stdout)
    return 0 if _percentile_ms(scraped, 99) - _percentile_ms(quiet, 99) <= BUDGET_MS else 1


def _is_scraped(now: float) -> bool:
    return int(now) % 2 == 1


def _scrape(servers: Sequence[tuple[str, int]], token: str) -> None:
    """Scrapes the servers during odd seconds. Runs in its own process until it is killed."""
    while True:
        for server in servers:
            while not _is_scraped(time.time()):
                time.sleep(0.005)
            connection = http.client.HTTPConnection(*server, timeout=60)
            connection.request("GET", "/metrics", headers={"Authorization": f"Bearer {token}"})
            response = connection.getresponse()
            assert response.read() and response.status == 200, (server, response.status)
            connection.close()


def _read(cluster: Cluster, seconds: float) -> tuple[list[float], list[float]]:
    """Returns the latencies in seconds of the GETs without scrapes and of those with scrapes."""
    assert cluster.request("PUT", "/read")[0] in (201, 202)
    for number in range(_READ):
        assert cluster.request("PUT", f"/read/{number}", b"x" * 4096)[0] == 201
    login = cluster.login()
    found: tuple[list[float], list[float]] = ([], [])
    connection = http.client.HTTPConnection(*cluster.address, timeout=60)
    end = time.time() + seconds
    number = 0
    while (began := time.time()) < end:
        number += 1
        connection.request("GET", f"{login.path}/read/{number % _READ}", headers={"X-Auth-Token": login.token})
        response = connection.getresponse()
        response.read()
        assert response.status == 200, response.status
        found[_is_scraped(began)].append(time.time() - began)
    connection.close()
    return found


def _percentile_ms(seconds: Sequence[float], percent: int) -> float:
    return sorted(seconds)[len(seconds) * percent // 100] * 1000


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout, stderr=sys.stderr))
