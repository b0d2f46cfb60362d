"""Measures the cost of the default pipeline for a plain request, compared with the mandatory filters alone.

    python -m benchmarks.filters [--rounds 4] [--scale 1] [--dir DIR] [--json]

The benchmark starts one cluster (objstore up --no-daemons, four nodes, three replicas) and alternates the pipeline of
its proxy, so that drift affects all pipelines equally. For GET and PUT of 4 KiB it prints the CPU-ms per operation of
all server processes with each pipeline, as the median of the rounds, and the percentage that the default pipeline adds
(`dearer_percent`).

The mandatory pipeline also contains tempauth, which issues the token, and the cache, which every deployment has.
`concerned` is the default pipeline without the filters that only pass such a request on. It shows the most that
bypassing them could save.
"""

import argparse
import statistics
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from benchmarks.report import show
from benchmarks.speed import Site, once
from tests.support.cluster import Cluster

PIPELINES = {
    "mandatory": "catch_errors gatekeeper cache listing_formats tempauth copy slo dlo versioned_writes symlink "
    "proxy-server",
    "default": "",
}
PASSED_THROUGH = "healthcheck container_sync bulk tempurl formpost ratelimit staticweb container-quotas account-quotas"


def main(argv: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.filters", description=__doc__.partition("\n")[0])
    parser.add_argument("--rounds", type=int, default=4)
    parser.add_argument("--scale", type=float, default=1.0, help="fraction of 10,000 GETs and 2,500 PUTs per round")
    parser.add_argument("--dir", type=Path, help="parent of the cluster's temporary directory")
    parser.add_argument("--json", action="store_true")
    options = parser.parse_args(argv)
    with tempfile.TemporaryDirectory(dir=options.dir) as folder:
        cluster = Cluster(Path(folder) / "cluster")
        try:
            cluster.init()
            results = measure(cluster, options.rounds, options.scale)
        finally:
            cluster.close()
    show(results, as_json=options.json, decimals=3)
    return 0


def measure(cluster: Cluster, rounds: int, scale: float) -> dict[str, dict[str, float]]:
    default = cluster.setting("pipeline:main", "pipeline").split()
    concerned = [name for name in default if name not in PASSED_THROUGH.split()]
    pipelines = PIPELINES | {"default": " ".join(default), "concerned": " ".join(concerned)}
    cluster.start("--no-daemons")
    site = Site(cluster, cluster.login(), scale, 1)
    benches = [bench for bench in site.benches() if bench.name in ("get-4k", "put-4k")]
    found: dict[str, dict[str, list[float]]] = {bench.name: {name: [] for name in pipelines} for bench in benches}
    for number in range(rounds + 1):
        # The first round is a warm-up. The order alternates, so that no pipeline always runs last.
        for name in sorted(pipelines, reverse=bool(number % 2)):
            cluster.configure("pipeline:main", "pipeline", pipelines[name])
            cluster.reload()
            for bench in benches:
                cost = once(bench, site, number * len(pipelines) + list(pipelines).index(name)).total_cpu_ms
                if number:
                    found[bench.name][name].append(cost)
    return {operation: _compared(costs) for operation, costs in found.items()}


def _compared(costs: dict[str, list[float]]) -> dict[str, float]:
    medians = {name: statistics.median(values) for name, values in costs.items()}
    return {**medians, "dearer_percent": 100 * (medians["default"] / medians["mandatory"] - 1)}


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
