"""What a node without a cluster does, given the states of its peers."""

from dataclasses import replace
from itertools import product

import pytest

from objstore.cluster.agent.admission import Applicant
from objstore.cluster.formation.decision import FoundCluster, JoinCluster, ResumeAsCoordinator, next_step
from objstore.cluster.formation.greeting import BusyPeer, EmptyPeer, MemberPeer, UnknownPeer
from objstore.cluster.formation.peer_list import NotYet
from objstore.cluster.state.members import ClusterMember, Members

PEERS = ("a", "b", "c")
PORTS = {"object": 6200, "container": 6201, "account": 6202}
NODES = tuple(ClusterMember(host * 16, host, host, 1, host, 6199, host * 64, PORTS) for host in PEERS)
MEMBERS = Members("1" * 32, 1, 1, NODES[0].id, 6203, NODES)
MEMBER, DOWN = MemberPeer(MEMBERS), UnknownPeer("it is down")


def empty(host, peers=PEERS, used_drive=""):
    return EmptyPeer(peers, Applicant(host * 16, "", "z1", host, 6199, host * 64, PORTS, {"d1": 1}), used_drive)


def decide(me, peers=PEERS, **states):
    try:
        return next_step(me, peers, {host: states.get(host) or empty(host, peers) for host in peers})
    except NotYet as error:
        return str(error)


def test_only_the_first_peer_founds_a_cluster_and_only_if_all_peers_are_empty():
    founded = []
    for me in PEERS:
        others = [host for host in PEERS if host != me]
        for states in product([None, MEMBER, DOWN, BusyPeer()], repeat=2):
            if isinstance(step := decide(me, **dict(zip(others, states, strict=True))), FoundCluster):
                founded.append((me, states, [each.ip for each in step.applicants]))
    assert founded == [("a", (None, None), list(PEERS))]


@pytest.mark.parametrize(
    ("me", "peers", "states", "step"),
    [
        ("b", PEERS, {"a": MEMBER, "c": DOWN}, JoinCluster("a")),
        ("d", (*PEERS, "d"), {"a": MEMBER, "b": DOWN, "c": DOWN}, JoinCluster("a")),
        ("0", ("0", *PEERS), {"a": MEMBER, "b": MEMBER, "c": MEMBER}, JoinCluster("a")),
        ("b", ("a", "b"), {"a": MEMBER}, JoinCluster("a")),
        ("a", PEERS, {"b": MEMBER}, ResumeAsCoordinator("b")),
        ("a", PEERS, {"b": MEMBER, "c": MemberPeer(MEMBERS.with_coordinator(NODES[2].id))}, JoinCluster("c")),
    ],
    ids=["member", "new node", "new first peer", "member with an old list", "coordinator", "former coordinator"],
)
def test_a_node_joins_the_existing_cluster(me, peers, states, step):
    assert decide(me, peers, **states) == step


@pytest.mark.parametrize(
    ("me", "peers", "states", "message"),
    [
        ("b", PEERS, {}, "a will create the cluster"),
        ("a", PEERS, {"b": empty("b", ("a", "b"))}, "b has a different list of peers (a,b) from this node (a,b,c)"),
        ("a", PEERS, {"c": empty("c", used_drive="/srv/d1")}, "the drive /srv/d1 of c belongs to a cluster"),
        ("a", PEERS, {"b": MEMBER, "c": DOWN}, "needs all other nodes to recover the rings: it is down"),
        ("a", ("a", "b"), {"b": MEMBER}, "c is not listed in --peers"),
        ("b", PEERS, {"a": DOWN, "c": MEMBER}, "run this on c: objstore node holder --cluster DIR --lost"),
        ("b", PEERS, {"c": MEMBER}, "its ring coordinator, a, has not rejoined it yet"),
        ("d", ("a", "b", "d"), {"a": MEMBER}, "a belongs to a cluster with c, which --peers does not list"),
        ("c", PEERS, {"a": MEMBER, "b": MemberPeer(replace(MEMBERS, cluster="2" * 32))}, "different clusters"),
    ],
)
def test_a_node_says_why_it_waits(me, peers, states, message):
    assert message in decide(me, peers, **states)
