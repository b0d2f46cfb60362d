"""The cost of rings, agents, status and the reclaim horizon."""

import shutil
import time
import tracemalloc
from dataclasses import replace
from types import SimpleNamespace

from benchmarks.large_cluster.figures import Figures
from objstore.admin.configuration.replica import send_to_others
from objstore.admin.reports.moves import MoveRateEstimator
from objstore.cluster.agent.admission import address_of
from objstore.cluster.agent.distribution import ROUND_EVERY_S
from objstore.cluster.configuration.record import read_record
from objstore.cluster.local.peer_allowlist import rsync_allowlist
from objstore.cluster.rebalance.changes import RemoveNode
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.state.node_state import encode_cluster_view
from objstore.cluster.state.ring_pack import unpacked
from objstore.cluster.status.report import cluster_status
from objstore.console.api import cluster as console
from objstore.proxy.middleware.monitoring.node_metrics import NodeMetrics
from objstore.ring.formats.ring_file import load
from objstore.runtime.process import control
from tests.support.horizons import Horizons
from tests.support.large_cluster import LargeCluster, Traffic

_REPEATS = 5
_ROUNDS_MAX = 10
_HOUR_S = 3600
_UPDATE_S = 301
_UPDATES = 3


def rings(cluster: LargeCluster, figures: Figures) -> None:
    path = cluster.coordinator.etc / "object.ring.gz"
    figures["ring: file, kB"] = path.stat().st_size / 1e3
    with figures.cpu("ring: load"):
        load(path)
    tracemalloc.start()
    ring = load(path)
    figures["ring: memory in a process, MB"] = tracemalloc.get_traced_memory()[0] / 1e6
    tracemalloc.stop()
    del ring
    alone = cluster.agents.root / "one-ring"
    alone.mkdir()
    for name in ("object.ring.gz", "object.builder"):
        shutil.copy(path.parent / name, alone)
    planner, change = RingCoordinator(alone), RemoveNode(address_of(cluster.members.nodes[2]), is_lost=True)
    planner.version()
    with figures.cpu("ring: plan the removal of a lost node"):
        plan = planner.plan(change)
    assert plan.moves and not plan.refusals, plan.refusals
    with figures.cpu("three rings: plan and write the addition of a node"):
        cluster.add_node()
    with cluster.traffic() as traffic, figures.cpu("ring change: coordinator"):
        # On a busy machine, a round may end at its deadline.
        for _ in range(_ROUNDS_MAX):
            if traffic.requests["PUT /v1/rings"] < len(cluster.members.nodes) - 1:
                cluster.coordinator.round()
    assert traffic.requests["PUT /v1/rings"] >= len(cluster.members.nodes) - 1
    _note(figures, "ring change", cluster, traffic)
    with figures.cpu("ring change: a node checks the rings"):
        unpacked(cluster.node.agent.rings(b""))


def agents(cluster: LargeCluster, figures: Figures) -> None:
    run, node, name = cluster.agents.blocking, cluster.node, f"at rest, every {ROUND_EVERY_S:g} s"
    cluster.coordinator.round()
    with cluster.traffic() as traffic, figures.cpu(f"{name}: coordinator"):
        cluster.coordinator.round()
    _note(figures, name, cluster, traffic)
    body, allowlist = encode_cluster_view(node.agent._received[1]), rsync_allowlist(node.etc, ())
    allowlist.addresses()
    with figures.cpu(f"{name}: a node", _REPEATS):
        for _ in range(_REPEATS):
            run(node.agent.receive_round, body)
            allowlist.addresses()
    calls, peer = node.calls, node.peer
    with figures.cpu("a TLS request to an agent, both ends", _REPEATS):
        for _ in range(_REPEATS):
            run(lambda: calls.request(peer, "GET", "/healthcheck", timeout_s=60))
    config = replace(read_record(node.directory).config, nodes=frozenset(each.id for each in cluster.members.nodes))
    with cluster.traffic() as traffic, figures.cpu("configuration change: sender"):
        _, problems = run(send_to_others, cluster.coordinator.directory, config)
    assert not problems, problems
    _note(figures, "configuration change", cluster, traffic)


def status(cluster: LargeCluster, figures: Figures) -> None:
    run, directory = cluster.agents.blocking, cluster.node.directory
    with cluster.traffic() as traffic, figures.cpu("status: the local part, without loading the rings"):
        found = run(cluster_status, directory, control.send_command(directory.run, {"do": "status"}))
    figures["status: requests"] = traffic.requests.total()
    figures["status: other nodes known to respond"] = len(found.facts.others.digests)
    with cluster.traffic() as traffic, figures.cpu("overview: a node's report"):
        cluster.prepare_report("status")
    figures["overview: requests of each node"] = traffic.requests.total()
    asked = SimpleNamespace(directory=cluster.coordinator.directory, pace=MoveRateEstimator(time.monotonic))
    with cluster.traffic() as traffic, figures.cpu("overview: console"):
        found = run(console.status, asked)
    figures["overview: drives shown"] = found["totals"]["drives"]
    figures["overview: received by the console, kB"] = traffic.bytes.total() / 1e3
    metrics = NodeMetrics(cluster.node.etc)
    metrics.families()
    with figures.cpu("metrics of a node"):
        metrics.families()


def horizon(cluster: LargeCluster, figures: Figures) -> None:
    """Runs the trackers of all nodes, because they share their results."""
    nodes = Horizons(cluster.agents.root / "horizons", load(cluster.coordinator.etc / "object.ring.gz"))
    for _ in range(2):
        nodes.run(_HOUR_S + 1)
    nodes.run(_UPDATE_S)
    nodes.request_count = nodes.byte_count = 0
    name, count = "horizon, every 5 min for each kind of server", _UPDATES * len(nodes.trackers)
    with figures.cpu(f"{name}: a node", count):
        for _ in range(_UPDATES):
            nodes.run(_UPDATE_S)
    assert all(tracker.horizon() for tracker in nodes.trackers.values())
    figures[f"{name}: requests of a node"] = nodes.request_count / count
    figures[f"{name}: received by a node, kB"] = nodes.byte_count / count / 1e3


def _note(figures: Figures, name: str, cluster: LargeCluster, traffic: Traffic) -> None:
    figures[f"{name}: requests"] = traffic.requests.total()
    figures[f"{name}: in all, kB"] = traffic.bytes.total() / 1e3
    figures[f"{name}: for each node, kB"] = traffic.bytes.total() / 1e3 / (len(cluster.members.nodes) - 1)
