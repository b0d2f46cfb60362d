"""The health of a cluster of four replicas that has lost two, which depends on its consistency."""

import pytest

from objstore.admin.reports.cluster_report import _missing_copies
from objstore.cluster.health.rules import ClusterHealth, ClusterSnapshot, health_problems
from objstore.cluster.health.wording import ring_content
from objstore.cluster.local.servers import scan_servers
from objstore.cluster.status.collect import gather
from tests.support.cluster import Cluster

ALL = {"account", "container", "object"}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    return Cluster(tmp_path_factory.mktemp("four") / "c", nodes=4, replicas=4).init()


def rings_at_risk(problems):
    problems = [problem for problem in problems if problem.what == "copies"]
    assert len(problems) == 3 and all("2 of 4 replicas" in problem.text for problem in problems)
    texts = [problem.text for problem in problems if problem.severity is ClusterHealth.DATA_AT_RISK]
    return {ring for ring in ALL if any(ring_content(ring) in text for text in texts)}


@pytest.mark.parametrize(
    ("of_cluster", "of_policy", "at_risk"),
    [
        ("strong", "strong", ALL),
        ("available", "available", set()),
        ("available", "strong", {"object"}),
        ("strong", "available", ALL - {"object"}),
    ],
)
def test_half_of_the_replicas_are_no_quorum_under_strong_consistency(cluster, of_cluster, of_policy, at_risk):
    cluster.configure("app:proxy-server", "consistency", of_cluster)
    cluster.configure("proxy-server:policy:0", "consistency", of_policy)
    servers = scan_servers(cluster.directory)
    running = [
        {"role": each.role, "node": each.node, "state": "ready"} for each in servers if each.node in ("n1", "n2")
    ]
    assert rings_at_risk(health_problems(gather(cluster.directory, running, []), 0)) == at_risk

    stopped = [each.address for each in servers if each.node in ("n3", "n4")]
    merged = ClusterSnapshot(copies=_missing_copies(cluster.directory, {(address, "") for address in stopped}, ()))
    assert rings_at_risk(health_problems(merged, 0)) == at_risk
