"""What clients notice of Prometheus: latency of GETs while all servers are scraped, and while they are not.

    python -m benchmarks.scrape [--objects 100000] [--seconds 20]

A cluster of one node with so many objects, its daemons at work. One client reads small objects one after the other; in
every odd second another process asks the proxy and the storage servers for /metrics again and again, which no
Prometheus does. Budget: p99 grows by at most 5 ms.
"""

from __future__ import annotations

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
from objstore.config.cluster import load_cluster
from objstore.middleware.monitoring.metrics import metrics_token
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
    """In a process of its own, until it is killed."""
    while True:
        for server in servers:
            while not _is_scraped(time.time()):
                time.sleep(0.005)
            connection = http.client.HTTPConnection(*server, timeout=60)
            connection.request("GET", "/metrics", headers={"Authorization": f"Bearer {token}"})
            answer = connection.getresponse()
            assert answer.read() and answer.status == 200, (server, answer.status)
            connection.close()


def _read(cluster: Cluster, seconds: float) -> tuple[list[float], list[float]]:
    """Seconds that each GET took, without scrapes and with them."""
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
        answer = connection.getresponse()
        answer.read()
        assert answer.status == 200, answer.status
        found[_is_scraped(began)].append(time.time() - began)
    connection.close()
    return found


def _percentile_ms(seconds: Sequence[float], percent: int) -> float:
    return sorted(seconds)[len(seconds) * percent // 100] * 1000


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout, stderr=sys.stderr))
