"""Measures the overhead of metrics for a GET of 4 KiB.

    python -m benchmarks.metrics [--turns N] [--gets N]

A proxy, three object servers and their client run in one process and communicate over loopback. Batches of GETs with
and without metrics alternate, so that other load affects both equally. The output is the CPU time of a GET without
metrics, and the time that metrics add, with a 95 % confidence interval.
"""

import argparse
import gc
import logging
import statistics
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any, TextIO

from objstore.http.server.listener import Server
from objstore.http.telemetry.request_counts import RequestCounts
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp
from objstore.object.app import app_factory
from objstore.proxy.middleware.monitoring.proxy_logging import ProxyLogging, ProxyLoggingSettings
from tests.support import identities
from tests.support.http import RawClient, running_server
from tests.support.storage_nodes import StorageNodes

BODY = b"x" * 4096
NODES = 3


class Switch:
    """Turns request metrics on and off in a proxy and its storage servers."""

    def __init__(self, proxy: WSGIApp, storage: Sequence[Server]) -> None:
        # Access logging is off, as under `objstore up`. With logging on, half of the work would be done anyway.
        logger, settings = logging.Logger("access", logging.WARNING), ProxyLoggingSettings()
        self.counts = [RequestCounts("proxy"), *(RequestCounts("object") for _ in storage)]
        self._storage = storage
        self._apps = (
            ProxyLogging(proxy, settings, logger=logger),
            ProxyLogging(proxy, settings, logger=logger, counts=self.counts[0]),
        )
        self.turn(is_measured=False)

    def turn(self, *, is_measured: bool) -> None:
        self._app = self._apps[is_measured]
        for server, counts in zip(self._storage, self.counts[1:], strict=True):
            server.note = counts.note if is_measured else None

    def __call__(self, environ: Environ, start_response: StartResponse) -> Any:
        return self._app(environ, start_response)


def main(argv: Sequence[str], *, stdout: TextIO) -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.metrics", description=(__doc__ or "").split("\n")[0])
    parser.add_argument("--turns", type=int, default=400)
    parser.add_argument("--gets", type=int, default=10, help="number of GETs per batch")
    options = parser.parse_args(argv)
    with tempfile.TemporaryDirectory(prefix="metrics-") as folder, StorageNodes(Path(folder), nodes=NODES) as nodes:
        for node in range(NODES):
            conf = {"devices": str(nodes.device_root(node)), "mount_check": "no", "fallocate_reserve": "0"}
            nodes.replace(node, "object", app_factory({"swift_dir": folder}, **conf))
        proxy = nodes.proxy(consistency="strong")
        path = f"{proxy.new_container()}/o"
        assert proxy.put(path, body=BODY).status == 201
        switch = Switch(proxy.app, [nodes.server(node, "object") for node in range(NODES)])
        gc.collect()
        gc.freeze()  # The supervisor does the same before it forks servers.
        plain, added = _measured(switch, path, options.turns, options.gets)
    # The interval is rank-based, so batches that another process has disturbed do not move the median.
    ranked, half, margin = sorted(added), len(added) / 2, 0.98 * len(added) ** 0.5
    median, least, most = (ranked[int(rank)] for rank in (half, half - margin, half + margin))
    print(f"a GET without metrics  {plain:7.0f} us", file=stdout)
    print(f"with metrics           {median:+7.1f} us  ({least:+.1f} to {most:+.1f})", file=stdout)
    print(f"                       {100 * median / plain:+7.2f} %", file=stdout)
    return 0


def _measured(switch: Switch, path: str, turns: int, gets: int) -> tuple[float, list[float]]:
    """Returns the CPU time of a GET without metrics, and the overhead in each pair of batches, in microseconds."""
    plain, added = [], []
    with running_server(switch) as server, server.connect() as client:
        request = f"GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode()
        for turn in range(turns + 1):
            found = {}
            # The second batch of a pair finds warm caches, so the order alternates.
            for is_measured in (False, True) if turn % 2 else (True, False):
                switch.turn(is_measured=is_measured)
                found[is_measured] = _turn(client, request, gets)
            if turn:  # The first pair is a warm-up.
                plain.append(found[False])
                added.append(found[True] - found[False])
    # Servers aggregate the recorded requests every few seconds. That cost is included.
    began = time.process_time()
    for counts in switch.counts:
        counts.count()
    counting = (time.process_time() - began) / ((turns + 1) * gets) * 1e6
    return statistics.median(plain), [each + counting for each in added]


def _turn(client: RawClient, request: bytes, gets: int) -> float:
    began = time.process_time()
    for _ in range(gets):
        client.send(request)
        response = client.read_until(BODY)
        assert response.startswith(b"HTTP/1.1 200"), response[:200]
    return (time.process_time() - began) / gets * 1e6


if __name__ == "__main__":
    identities.use_in_all_threads(identities.KEYED)
    sys.exit(main(sys.argv[1:], stdout=sys.stdout))
