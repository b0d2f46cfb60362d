"""Measures how the cost of a cluster grows with its size, by running the real code against simulated peers.

    python -m benchmarks.large_cluster [--nodes 10 100 1000] [--only rings agents status horizon servers] [--json]

Every node has 10 drives, there are 10 zones and 3 replicas, and the partition power gives a drive 100 to 200 partition
replicas. The coordinator and one other node are real, and the other agents respond from memory. For the proxy and the
replicator, one process listens at every node's loopback address with real servers, which share ten drives.

The figures are CPU times and counts, which depend little on the machine's load. Bytes are those of the bodies. CPU
times leave out the TLS connections to simulated agents, and the cluster's handshake between servers. Status and the
overview have deadlines, so on a busy machine they show fewer nodes and drives.
"""

import argparse
import json
import logging
import math
import resource
import sys
import tempfile
from pathlib import Path

from benchmarks.large_cluster import control_plane, data_plane
from benchmarks.large_cluster.figures import Figures
from objstore.cluster.state.members import NODES_MAX
from tests.support import identities
from tests.support.large_cluster import DRIVES, LargeCluster, build_ring

PARTS = {
    "rings": control_plane.rings,
    "agents": control_plane.agents,
    "status": control_plane.status,
    "horizon": control_plane.horizon,
    "servers": data_plane.servers,
}
REPLICAS_PER_DRIVE = 100
NODES_MIN = 5


def measure(nodes: int, parts: list[str]) -> Figures:
    power = math.ceil(math.log2(nodes * len(DRIVES) * REPLICAS_PER_DRIVE / 3))
    figures = Figures({"drives": nodes * len(DRIVES), "partition power": power})
    with figures.cpu("ring: first build"):
        builder = build_ring(nodes, power)
    with (
        tempfile.TemporaryDirectory(prefix="large-") as root,
        LargeCluster(Path(root), nodes, power, builder) as cluster,
    ):
        for name in parts:
            known = set(figures)
            PARTS[name](cluster, figures)
            # A long run shows each part's figures at once, so that an interruption does not lose them.
            new = {key: round(value, 1) for key, value in figures.items() if key not in known or name == parts[0]}
            print(f"{nodes} nodes, {name}: {new}", file=sys.stderr)
    return figures


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.large_cluster", description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("--nodes", type=int, nargs="+", default=[10, 100, 1000])
    parser.add_argument("--only", choices=PARTS, nargs="+", default=list(PARTS))
    parser.add_argument("--json", action="store_true")
    options = parser.parse_args()
    if not all(NODES_MIN <= count <= NODES_MAX for count in options.nodes):
        parser.error(f"--nodes: expected {NODES_MIN} to {NODES_MAX}")
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    logging.disable(logging.WARNING)
    results = {count: measure(count, options.only) for count in options.nodes}
    if options.json:
        print(json.dumps(results))
        return 0
    rows = {"nodes": list(results)} | {
        name: [each[name] for each in results.values()] for name in results[options.nodes[0]]
    }
    for name, values in rows.items():
        print(
            f"{name:{max(map(len, rows))}}",
            *(f"{value:>11,.{0 if value >= 100 or value % 1 == 0 else 1}f}" for value in values),
        )
    return 0


if __name__ == "__main__":
    identities.use_in_all_threads(identities.OPEN)
    sys.exit(main())
