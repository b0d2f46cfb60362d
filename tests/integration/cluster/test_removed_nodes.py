"""A removed node loses its access, and the members that were down follow. The agents serve on real sockets."""

import json
import shutil
from contextlib import contextmanager, suppress
from dataclasses import replace

import pytest

from objstore.admin.node.key_follower import _fetch_without_agent
from objstore.cluster.agent import key_catch_up, key_rotation, service
from objstore.cluster.agent.join import JoinError
from objstore.cluster.agent.key_catch_up import NotAMember
from objstore.cluster.agent.rpc import AgentRefused
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.formation.endpoint import PeerEndpoint
from objstore.cluster.formation.greeting import SecretsRequest, greet
from objstore.cluster.formation.newcomer import PROVISIONAL, Newcomer, NewcomerPlan, provisional_identity
from objstore.cluster.formation.peer_list import NotYet
from objstore.cluster.formation.secret import PeerKey
from objstore.cluster.health.rules import health_problems
from objstore.cluster.rebalance.changes import AddDrives, NewDrive, RemoveNode
from objstore.cluster.rebalance.messages import CoordinatorRefused
from objstore.cluster.rebalance.node_addresses import address_of
from objstore.cluster.setup.drives import prepare_drives
from objstore.cluster.setup.init import InitPlan
from objstore.cluster.state import members as members_file
from objstore.cluster.state.members import MembersError
from objstore.cluster.status.collect import gather
from objstore.cluster.trust import certificate
from objstore.cluster.trust.channel import exchange
from objstore.cluster.trust.cluster_key import ClusterKeyStore
from objstore.cluster.trust.live_traffic import read_policy
from objstore.cluster.trust.rsync_access import SECRETS_FILE, write_access
from objstore.core.errors import DomainError
from objstore.replication.rsync_login import credentials
from objstore.ring.formats.ring_file import load
from objstore.ring.heirs import is_heir
from objstore.runtime.disk.fs import Fs
from tests.support.agents import Agents
from tests.support.http import PATIENCE_S

SECRET = PeerKey(b"k" * 32)
LONG = pytest.mark.long


@pytest.fixture
def agents(tmp_path, monkeypatch):
    monkeypatch.setattr(key_rotation, "ABSENCE_S", 0)
    monkeypatch.setattr(key_catch_up, "TIMEOUT_S", PATIENCE_S)
    with Agents(tmp_path, SECRET) as agents:
        agents.first(replicas=2), agents.join(), agents.join()
        agents.nodes[0].round()
        yield agents


def key_of(node):
    return ClusterKeyStore(node.etc, Fs()).current


def names_at(node):
    return [each.name for each in members_file.read(node.etc).nodes]


def remove(agents, name, at=0):
    client = agents.nodes[at].client()
    change = RemoveNode(address_of(client.members.named(name)), is_lost=True)
    agents.blocking(lambda: client.apply(change, client.version()))


def remove_until_announced(agents, name):
    """Leaves the state in which the coordinator may fail."""
    first = agents.nodes[0]
    first.agent._revoke_access = lambda name: None
    remove(agents, name)
    first.round()
    first.round()
    assert key_of(agents.nodes[1]).other is not None


def assert_locked_out(agents, removed, *members):
    assert len({key_of(node) for node in members}) == 1
    for node in members:
        assert set(read_policy(node.etc).keys).isdisjoint(key_of(removed).accepted)
        with pytest.raises(AgentRefused, match="not signed by a member"):
            agents.blocking(removed.calls.members, node.peer)


def test_the_removal_returns_when_the_key_of_the_node_opens_nothing(agents):
    first, second, third = agents.nodes
    write_access(second.etc, read_policy(second.etc), Fs())
    agents.token = agents.new_token()
    remove(agents, "n3", at=2)
    assert_locked_out(agents, third, first, second)
    assert (second.etc / SECRETS_FILE).read_text().split() == [":".join(credentials(key_of(first).signing))]
    with pytest.raises(NotAMember, match="this node has been removed"):
        agents.blocking(third.agent.key_catch_up.fetch)
    with pytest.raises(JoinError, match="expired"):
        agents.join()


@pytest.fixture
def three_drives(tmp_path, monkeypatch):
    """A cluster with three replicas, from which the third node has been removed."""
    monkeypatch.setattr(key_rotation, "ABSENCE_S", 0)
    with Agents(tmp_path) as agents:
        first, _, third = agents.first(), agents.join(), agents.join()
        first.round()
        client = first.client()
        plan = agents.blocking(client.plan, RemoveNode(address_of(client.members.named("n3")), is_lost=True))
        assert not plan.refusals and "2 would be left; add a drive" in plan.notes[0]
        remove(agents, "n3")
        first.round()
        assert names_at(first) == ["n1", "n2"] and third.ip in hosts_in_ring(first)
        yield agents


def advice_at(node):
    problems = health_problems(gather(node.directory, [], []), 0)
    return [each.text for each in problems if each.what == "removed"]


@pytest.mark.long_except("node")
@pytest.mark.parametrize("added", ["node", "drive"])
def test_a_lost_node_is_locked_out_at_once_and_leaves_the_rings_when_there_is_room(three_drives, added):
    agents, (first, second, third) = three_drives, three_drives.nodes
    assert_locked_out(agents, third, first, second)
    (text,) = agents.blocking(advice_at, second)
    assert text.startswith("node n3 was removed") and "add a drive" in text
    if added == "node":
        agents.token = agents.new_token()
        agents.join()
    else:
        agents.blocking(lambda: second.client().take_over(is_lost=False))
        first, second, client = second, first, second.client()
        change = AddDrives(address_of(client.members.named("n1")), 1, (NewDrive("d2", 100.0),))
        agents.blocking(lambda: client.apply(change, client.version()))
    first.round(), first.round()
    assert third.ip not in hosts_in_ring(first) | hosts_in_ring(second)
    assert not members_file.read(second.etc).departed and "n3" not in names_at(second)


@pytest.mark.long
def test_a_node_that_joins_at_the_address_of_a_lost_one_inherits_its_drives(three_drives):
    agents, (first, _, third) = three_drives, three_drives.nodes
    third.stop()
    agents.token = agents.new_token()
    agents.join(ip=third.ip)
    first.round()
    (device,) = (each for each in load(first.etc / "object.ring.gz").devices if each and each.ip == third.ip)
    assert is_heir(device) and not members_file.read(first.etc).departed


@pytest.mark.parametrize("how", ["agent", *(pytest.param(each, marks=LONG) for each in ("no agent", "no coordinator"))])
def test_a_member_that_was_down_fetches_the_key_and_the_removal(agents, how):
    first, second, third = agents.nodes
    other = agents.join() if how == "no coordinator" else first
    first.round()
    second.stop()
    remove(agents, "n3")
    assert_locked_out(agents, third, first, other)
    if how == "no coordinator":
        first.stop()
    if how == "no agent":
        agents.blocking(_fetch_without_agent, second.directory)
        second.start()
    else:
        agents.blocking(second.start().agent.follow_key)
    assert_locked_out(agents, third, second, other)
    assert "n3" not in names_at(second)


@pytest.mark.long
def test_a_replaced_coordinator_follows_a_removal_by_its_successor(agents):
    first, second, third = agents.nodes
    first.stop()
    agents.blocking(lambda: second.client().take_over(is_lost=True))
    remove(agents, "n3", at=1)
    third.stop()
    first.start().round()
    agents.blocking(first.agent.follow_key)
    assert_locked_out(agents, third, first, second)
    assert not first.agent.membership.is_coordinator


@pytest.mark.long
def test_a_member_with_the_old_key_does_not_take_the_coordinator_for_lost(agents):
    second = agents.nodes[1]
    second.stop()
    remove(agents, "n3")
    second.start()
    with pytest.raises(CoordinatorRefused, match="n1 is responding"):
        agents.blocking(lambda: second.client().take_over(is_lost=True))


@pytest.mark.long
@pytest.mark.parametrize("is_lost", [False, True])
def test_an_interrupted_removal_admits_no_node_and_is_finished_by_any_coordinator(agents, is_lost):
    first, second, third = agents.nodes
    token = agents.new_token()
    remove_until_announced(agents, "n3")
    with pytest.raises(CoordinatorRefused, match="being replaced after a removal"):
        agents.blocking(third.client().new_token)
    agents.token = token
    with pytest.raises(JoinError, match="being replaced after a removal"):
        agents.join()
    first.stop()
    if is_lost:
        agents.blocking(lambda: second.client().take_over(is_lost=True))
    coordinator = second if is_lost else first.start()
    for _ in range(4):
        coordinator.round()
    assert_locked_out(agents, third, second)


def converge(agents, *nodes):
    """Lets the agents do what they do every few seconds, until a rotation has had the time to finish."""
    for _ in range(5):
        for node in nodes:
            node.round()
            node.agent._received = None
            with suppress(DomainError):
                agents.blocking(node.agent.follow_key)


def hosts_in_ring(node):
    return {device.ip for device in load(node.etc / "object.ring.gz").devices if device is not None}


@pytest.mark.parametrize(
    "informed", ["member", *(pytest.param(each, marks=LONG) for each in ("coordinator", "member with an older key"))]
)
def test_a_coordinator_that_has_missed_a_removal_repeats_it(agents, informed):
    first, second, third = agents.nodes
    witness = first if informed == "coordinator" else agents.join()
    first.round()
    second.stop()
    remove(agents, "n3")
    first.stop(), witness.stop()
    second.start()
    agents.blocking(lambda: second.client().take_over(is_lost=True))
    if informed == "member with an older key":
        agents.blocking(second.client().rotate_key)
    converge(agents, second, third)
    converge(agents, witness.start(), second, third)
    assert_locked_out(agents, third, second, witness)
    assert "n3" not in names_at(second) + names_at(witness)
    assert third.ip not in hosts_in_ring(second) | hosts_in_ring(witness)
    assert witness.agent.membership.members.holder == second.id


@pytest.mark.long
def test_a_removed_node_cannot_take_over_while_a_member_responds(agents):
    first, _, third = agents.nodes
    remove(agents, "n3")
    first.stop()
    with pytest.raises(AgentRefused, match="according to n2, this node has been removed"):
        agents.blocking(lambda: third.client().take_over(is_lost=True))


@pytest.mark.long
@pytest.mark.parametrize("rotates", [False, True])
def test_a_removed_node_that_has_taken_over_gains_no_member_that_knows_of_the_removal(agents, rotates):
    first, second, third = agents.nodes
    second.stop()
    remove(agents, "n3")
    first.stop()
    agents.blocking(lambda: third.client().take_over(is_lost=True))
    second.start()
    if rotates:
        agents.blocking(third.client().rotate_key)
    converge(agents, third, second)
    converge(agents, first.start(), second, third)
    assert_locked_out(agents, third, first)
    assert first.agent.membership.is_coordinator and names_at(first) == ["n1", "n2"]
    with pytest.raises(MembersError, match="follows n3, which became the ring coordinator after its removal"):
        agents.blocking(second.agent.key_catch_up.fetch)


@pytest.mark.long
def test_a_node_that_is_removed_during_a_rotation_causes_another(agents):
    first, second, third = agents.nodes
    first.begin_rotation()
    first.round()
    assert len(key_of(third).accepted) == 2
    remove(agents, "n3")
    assert_locked_out(agents, third, first, second)


@pytest.mark.long
def test_a_removal_that_a_responsive_member_delays_says_so(agents, monkeypatch):
    first, second, third = agents.nodes
    monkeypatch.setattr(service, "REVOCATION_S", 0)
    (second.etc / "cluster.key").rename(second.etc / "aside")
    (second.etc / "cluster.key").mkdir()
    with pytest.raises(CoordinatorRefused, match="n3 was removed, but keeps its access until n2 has stored"):
        remove(agents, "n3")
    (second.etc / "cluster.key").rmdir()
    for _ in range(4):
        first.round()
    assert_locked_out(agents, third, first, second)


@pytest.mark.long
def test_a_removal_waits_for_a_slow_member_that_still_accepts_the_old_key(agents, monkeypatch):
    first, second, third = agents.nodes
    monkeypatch.setattr(service, "REVOCATION_S", 0)
    answer = second.agent.state

    def stall_before_the_last_phase(body):
        if key_of(first).generation and key_of(first).other is None:
            raise OSError("no response")
        return answer(body)

    second.agent.state = stall_before_the_last_phase
    with pytest.raises(CoordinatorRefused, match="n3 was removed, but keeps its access until n2 has stored"):
        remove(agents, "n3")
    second.agent.state = answer
    first.round()
    assert_locked_out(agents, third, first, second)


@pytest.mark.long
def test_the_key_is_given_only_for_a_members_signature_of_this_receiver(agents):
    first, second, third = agents.nodes

    def status(pem, signature):
        fields = {"node": "", "certificate": pem, "signature": signature, "generation": 0, "phase": 0}
        body = json.dumps(fields).encode()
        return agents.blocking(lambda: exchange(first.peer, "POST", key_catch_up.TARGET, {}, body, timeout_s=20)).status

    def proof(signer, receiver):
        return certificate.sign(signer.etc, key_catch_up._challenge(receiver.client().me))

    pem, signature = proof(second, first)
    wrong = [proof(second, third), (pem, proof(third, first)[1]), (pem, "zz"), ("no certificate", signature)]
    assert [status(*each) for each in [(pem, signature), *wrong]] == [200, 403, 403, 403, 403]


# Machines that have the secret of --peers, but no directory


@contextmanager
def newcomer(agents, number, token=None):
    """Yields a function that makes one attempt to join."""
    directory, host = ClusterDirectory(agents.root / f"peer{number}"), f"127.0.0.{number}"
    shutil.rmtree(directory.root, ignore_errors=True)
    directory.root.mkdir()
    peers = tuple(sorted({host, *agents.nodes[0].client().members.addresses()}))
    cluster = InitPlan(ip=host, port=agents.port + 5, base_port=agents.port + 1)
    plan = NewcomerPlan(host, peers, SECRET, cluster, prepare_drives([directory.root / "d1"], Fs()), token)
    identity = provisional_identity(directory, Fs())
    node = Newcomer(directory, plan, identity, Fs())
    app = PeerEndpoint(SECRET, host, identity.fingerprint, lambda _: node.state)
    end = agents.serve(host, app, directory.root / PROVISIONAL)
    try:
        yield lambda: agents.blocking(node.attempt)
    finally:
        end()


def test_after_a_removal_the_secret_does_not_yield_the_key_under_any_name(agents):
    def ask(caller):
        return agents.blocking(greet, "127.0.0.1", agents.port, SECRET, SecretsRequest(caller, "127.0.0.1"))

    assert ask("127.0.0.9").shared is not None
    remove(agents, "n3")
    assert "needs a join token" in ask("127.0.0.3").reason
    assert "needs a join token" in ask("127.0.0.9").reason
    assert "has not confirmed the request" in ask("127.0.0.2").reason


@pytest.mark.long
def test_a_removed_peer_returns_only_with_a_token_and_a_member_without_one(agents):
    first, second, third = agents.nodes
    remove(agents, "n3")
    third.stop()
    with newcomer(agents, 3) as attempt, pytest.raises(NotYet, match="with the token in OBJSTORE_JOIN_TOKEN"):
        attempt()
    token = agents.new_token()
    with newcomer(agents, 3, replace(token, secret="0" * 32)) as attempt:
        for _ in range(6):  # More wrong guesses than a token survives.
            with pytest.raises(NotYet, match="not valid for this cluster"):
                attempt()
    assert names_at(first) == ["n1", "n2"]
    with newcomer(agents, 3, token) as attempt:
        assert attempt().startswith("joined the cluster")
    second.stop()
    with newcomer(agents, 2) as attempt:
        assert attempt().startswith("rejoined the cluster as node n2")
