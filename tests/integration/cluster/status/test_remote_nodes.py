"""The state of other nodes, which `objstore status` gets from the local agent."""

import pytest

from objstore.cluster.agent.client import CoordinatorClient
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.health.rules import ClusterSnapshot, health_problems
from objstore.cluster.state.node_state import cluster_view_of
from objstore.cluster.status import remote_nodes
from objstore.cluster.status.remote_nodes import remote_node_states
from objstore.cluster.strict_json import Fields
from tests.support.agents import Agents
from tests.support.cluster import objstore


@pytest.fixture
def agents(tmp_path, monkeypatch):
    # The machine of the test may be busy; on an operator's, two seconds are promised.
    monkeypatch.setattr(remote_nodes, "REQUEST_TIMEOUT_S", 20.0)
    with Agents(tmp_path) as agents:
        yield agents


def asked(agents, node):
    (name,) = node.directory.node_names()
    return agents.blocking(remote_node_states, node.directory, [name])


@pytest.mark.long
def test_a_directory_of_one_machine_has_no_others(tmp_path):
    objstore("init", tmp_path / "c", "--port", 0, "--nodes", 1)
    assert remote_node_states(ClusterDirectory(tmp_path / "c"), ["n1"]) == remote_nodes.OtherNodes()


@pytest.mark.long
def test_nodes_with_the_same_rings_are_nothing_to_say(agents):
    first, second = agents.first(), agents.join("z2")
    first.round()
    first.round()
    for node, other in ((first, "n2"), (second, "n1")):
        found = asked(agents, node)
        assert found.unknown == ()
        assert found.digests[other]["object.ring.gz"]


@pytest.mark.long
def test_a_node_whose_ring_differs_is_a_reason(agents):
    first, second = agents.first(), agents.join("z2")
    (second.etc / "object.ring.gz").write_bytes(second.ring("account"))
    first.round()
    found = asked(agents, first)
    mine = {name: digest for name, digest in agents.blocking(first.client().facts).digests.items()}
    by_ring = {ring: {"n1": digest, "n2": found.digests["n2"][ring]} for ring, digest in mine.items()}
    texts = [reason.text for reason in health_problems(ClusterSnapshot(digests=by_ring, unknown=found.unknown), 0)]
    assert any("its object.ring.gz differs" in text for text in texts)
    assert any("n2: object.ring.gz was copied there by hand" in text for text in texts)


@pytest.mark.long
def test_a_node_whose_drives_catch_up_is_named_on_every_node(agents):
    first, second, third = agents.first(), agents.join("z2"), agents.join("z3")
    first.round()
    first.round()
    for node, others in ((first, {"n2", "n3"}), (second, {"n3"}), (third, {"n2"})):
        found = asked(agents, node).stale_partitions
        assert {name for name, count in found.items() if count} == others
        whats = {(reason.what, reason.node) for reason in health_problems(ClusterSnapshot(stale_partitions=found), 0)}
        assert whats == {("votes", name) for name in others}


@pytest.mark.long
def test_a_node_that_does_not_answer_is_named(agents):
    first, second = agents.first(), agents.join("z2")
    first.round()
    second.stop()
    first.round()
    (unknown,) = asked(agents, first).unknown
    assert unknown[0] == "n2" and "Connection refused (last response" in unknown[1]


def test_a_coordinator_that_was_never_heard_of_is_named(agents, monkeypatch):
    monkeypatch.setattr(remote_nodes, "FIRST_ROUND_S", 0.0)
    agents.first()
    second = agents.join("z2")
    (unknown,) = asked(agents, second).unknown
    assert unknown[0] == "n1" and "has not reported yet" in unknown[1]


def test_an_incomplete_view_is_requested_until_the_first_round_has_ended(agents, monkeypatch):
    first, _ = agents.first(), agents.join("z2")
    early = agents.blocking(first.client().facts)
    first.round()
    views = [early, early, agents.blocking(first.client().facts)]
    monkeypatch.setattr(remote_nodes, "FIRST_ROUND_S", 600.0)
    monkeypatch.setattr(CoordinatorClient, "local_view", lambda *_: early)
    monkeypatch.setattr(CoordinatorClient, "facts", lambda *_: views.pop(0))
    assert asked(agents, first).unknown == () and not views


def test_an_agent_that_is_down_is_said(agents):
    first = agents.first()
    first.stop()
    (unknown,) = asked(agents, first).unknown
    assert "the local agent does not respond" in unknown[1]


@pytest.mark.long
def test_a_node_that_missed_the_last_round_is_not_counted_as_responding(agents):
    first, second, third = agents.first(), agents.join("z2"), agents.join("z3")
    first.round()
    third.stop()
    first.round()
    first.round()
    for node, other in ((first, "n2"), (second, "n1")):
        found = asked(agents, node)
        assert [name for name, _ in found.unknown] == list(found.silent) == ["n3"]
        assert (found.count, list(found.digests), list(found.stale_partitions)) == (2, [other], [other])
        assert {drive for _, drive in found.lost} == {""}


def shown(monkeypatch, agents, node, change):
    """Returns the states that follow from the node's view after change() has edited its JSON."""
    view = agents.blocking(node.client().local_view, 20.0).to_json()
    change(view)
    monkeypatch.setattr(CoordinatorClient, "local_view", lambda *_: cluster_view_of(Fields(view, "view")))
    return asked(agents, node)


@pytest.mark.long
@pytest.mark.parametrize(("age_s", "responding"), [(20, ["n2"]), (30, [])])
def test_an_ageing_view_blames_only_the_coordinator(agents, monkeypatch, age_s, responding):
    def age(view):
        view["age_ms"] = age_s * 1000
        for node in view["nodes"]:
            node["age_ms"] = (age_s + 8) * 1000

    first, _ = agents.first(), agents.join("z2")
    first.round()
    found = shown(monkeypatch, agents, first, age)
    assert (list(found.digests), found.silent, found.lost is None) == (responding, (), not responding)
    assert [name for name, _ in found.unknown] == ([] if responding else ["n1"])


@pytest.mark.long
def test_a_node_that_has_returned_does_not_report_itself_as_unreachable(agents, monkeypatch):
    first, second = agents.first(), agents.join("z2")
    first.round()
    first.round()
    refused = {"is_silent": True, "problem": "n2: Connection refused"}
    assert shown(monkeypatch, agents, second, lambda view: view["nodes"][1].update(refused)).unknown == ()


@pytest.mark.long
def test_the_view_from_before_the_coordinators_first_round_is_replaced(agents):
    first, second, _ = agents.first(), agents.join("z2"), agents.join("z3")
    first.round()
    unpolled = {"age_ms": None, "problem": "", "is_silent": False}
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(remote_nodes, "FETCH_TIMEOUT_S", 20.0)
        assert shown(patch, agents, second, lambda view: view["nodes"][2].update(unpolled)).unknown == ()
