"""The work of a node in a small and in a large cluster, which must not grow with the number of nodes."""

import json

import pytest

from objstore.admin.configuration.replica import send_to_others
from objstore.admin.fan_out import query_other_nodes
from objstore.admin.reports.cluster_report import cluster_report
from objstore.cluster.configuration.document import ClusterConfig
from objstore.cluster.fan_out import SMALL_CLUSTER_NODES
from objstore.cluster.status import remote_nodes
from objstore.cluster.status.remote_nodes import remote_node_states
from tests.support.http import PATIENCE_S
from tests.support.large_cluster import LargeCluster, ip_of

SIZES = (70, pytest.param(280, marks=pytest.mark.long))


@pytest.fixture(scope="module", params=SIZES)
def shared(request, tmp_path_factory):
    with LargeCluster(tmp_path_factory.mktemp("large"), request.param, part_power=6) as cluster:
        yield cluster


@pytest.fixture
def cluster(shared, monkeypatch):
    monkeypatch.setattr(remote_nodes, "REQUEST_TIMEOUT_S", PATIENCE_S)
    monkeypatch.setattr(remote_nodes, "FETCH_TIMEOUT_S", PATIENCE_S)
    monkeypatch.setattr(remote_nodes, "UNRESPONSIVE_S", 10 * PATIENCE_S)
    states = json.dumps(shared.states)
    yield shared
    shared.down, shared.states = set(), json.loads(states)


def others_of(cluster):
    return len(cluster.members.nodes) - 1


@pytest.mark.long
def test_a_round_exchanges_less_than_two_kilobytes_with_each_node(cluster):
    with cluster.traffic() as traffic:
        cluster.coordinator.round()
    assert traffic.requests == {"POST /v1/round": others_of(cluster)}
    assert traffic.bytes.total() < 2000 * others_of(cluster)


def test_status_fetches_the_view_from_the_coordinator(cluster):
    cluster.down = {ip_of(5)}
    cluster.coordinator.round()
    found = cluster.agents.blocking(remote_node_states, cluster.node.directory, {"n2"})
    assert (found.silent, len(found.digests)) == (("n5",), others_of(cluster) - 1)
    cluster.down = {cluster.coordinator.ip}
    found = cluster.agents.blocking(remote_node_states, cluster.node.directory, {"n2"})
    assert (found.lost, found.count) == (None, others_of(cluster))
    assert "the ring coordinator, n1" in found.unknown[0][1]


def test_a_node_asks_no_other_for_its_part_of_the_overview(cluster, monkeypatch):
    monkeypatch.setattr("objstore.admin.reports.cluster_report.RESPONSE_TIMEOUT_S", PATIENCE_S)
    with cluster.traffic() as traffic:
        cluster.prepare_report("status")
    assert not traffic.requests
    cluster.down = {cluster.node.ip}
    totals = cluster.agents.blocking(cluster_report, cluster.coordinator.directory)["totals"]
    assert (totals["nodes"], totals["nodes_silent"]) == (others_of(cluster) + 1, 1)


def test_a_change_of_the_configuration_transfers_no_members_file(cluster):
    cluster.down = {cluster.node.ip}
    with cluster.traffic() as traffic:
        replies, _ = cluster.agents.blocking(send_to_others, cluster.coordinator.directory, ClusterConfig())
    assert len(replies) == others_of(cluster) - 1
    assert traffic.bytes.total() < 500 * others_of(cluster)


def test_a_sample_has_a_fixed_size(cluster):
    found = query_other_nodes(cluster.node.directory, lambda client, node: node.id, PATIENCE_S, is_sample=True)
    assert (len(found.good), found.problems) == (SMALL_CLUSTER_NODES, {})


def test_the_newest_rings_and_members_are_sought_on_a_few_nodes(cluster):
    cluster.states[ip_of(50)]["rings"] = {**cluster.states[ip_of(50)]["rings"], "version": 99}
    cluster.states[ip_of(60)]["members"] = [9, 9]

    names = [node.name for node in cluster.node.calls.most_recent(cluster.members.nodes[2:])]
    assert {"n50", "n60"} <= set(names)
    assert len(names) <= 16
