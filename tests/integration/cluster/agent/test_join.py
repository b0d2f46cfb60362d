"""Agents of several nodes in one process, over real TLS sockets: joining, and the distribution that follows."""

import json
import os
import re
import stat
from dataclasses import replace

import pytest

from objstore.client.errors import ChannelError
from objstore.cluster.agent import join
from objstore.cluster.agent.join import JoinError
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local import rsyncd
from objstore.cluster.local.peer_allowlist import rsync_allowlist
from objstore.cluster.local.servers import read_servers
from objstore.cluster.rebalance.changes import AddDrives, DrainNode, NewDrive, RemoveNode
from objstore.cluster.rebalance.coordinator import RingCoordinator, VersionConflict
from objstore.cluster.rebalance.messages import CoordinatorRefused
from objstore.cluster.rebalance.node_addresses import address_of
from objstore.cluster.setup.drives import DriveError
from objstore.cluster.state.members import MembersError, read
from objstore.cluster.state.node_state import differing_rings
from objstore.cluster.trust.channel import WrongCertificate
from objstore.core.errors import DomainError
from objstore.core.wire.identity import cluster_id
from objstore.ring.formats.ring_file import load
from objstore.ring.identity.drive_label import DriveLabel, read_labels, write_label
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import is_free
from tests.support.agents import Agents
from tests.support.objects import make_address, make_disk_engine, put


@pytest.fixture
def agents(tmp_path):
    with Agents(tmp_path) as agents:
        yield agents


@pytest.mark.long
def test_a_node_that_joins_has_the_clusters_secrets_and_the_same_rings(agents):
    first, second = agents.first(), agents.join("z2")
    assert load_cluster(second.etc).secrets == load_cluster(first.etc).secrets
    assert second.ring() == first.ring() and second.ring("account") == first.ring("account")
    assert read(second.etc) == read(first.etc)
    assert {device.ip for device in load(second.etc / "object.ring.gz").devices} == {"127.0.0.1", "127.0.0.2"}
    servers = read_servers(second.directory)
    assert [(server.role, server.address[0]) for server in servers][-1] == ("proxy-server", "127.0.0.2")
    users = first.directory.proxy_conf.read_text().split("[filter:tempauth]")[1].split("[")[0]
    assert users in second.directory.proxy_conf.read_text()


@pytest.mark.long
def test_a_node_that_joins_encrypts_like_the_first(agents):
    first = agents.first()
    conf = first.directory.proxy_conf
    conf.write_text(conf.read_text().replace("encrypt = requested", "encrypt = all"))
    second = agents.join("z2")
    assert (second.etc / "keymaster.conf").read_text() == (first.etc / "keymaster.conf").read_text()
    assert "keymaster encryption" in " ".join(second.directory.proxy_conf.read_text().split())
    assert values(second.directory.proxy_conf, "encrypt") == ["all"]


@pytest.mark.long
def test_a_node_that_joins_a_cluster_without_encryption_gets_no_root_secret(agents):
    conf = agents.first().directory.proxy_conf
    conf.write_text(re.sub(r"keymaster\s+encryption ", "", conf.read_text()))
    second = agents.join("z2")
    assert not (second.etc / "keymaster.conf").exists() and "encryption" not in second.directory.proxy_conf.read_text()


@pytest.mark.long
def test_files_with_keys_are_for_their_owner_only(agents):
    agents.first()
    second = agents.join("z2")
    for name in ("cluster.key", "agent.key", "swift.conf", "proxy-server.conf", "keymaster.conf"):
        assert stat.S_IMODE((second.etc / name).stat().st_mode) == 0o600, name


@pytest.mark.long
def test_a_third_node_is_brought_to_the_second_with_the_next_round(agents):
    first, second = agents.first(), agents.join("z2")
    agents.join("z3")
    first.round()
    assert [node.name for node in read(second.etc).nodes] == ["n1", "n2", "n3"]
    assert second.ring() == first.ring()


@pytest.mark.long
def test_a_node_that_was_down_has_everything_when_it_is_back(agents):
    first, second = agents.first(), agents.join("z2")
    second.stop()
    agents.join("z3")
    first.round()
    assert second.ring() != first.ring()
    second.start()
    first.round()
    assert second.ring() == first.ring()


def test_a_node_that_comes_back_announces_itself_and_the_coordinator_makes_a_round_at_once(agents):
    first, second = agents.first(), agents.join("z2")
    woken = []
    first.agent.wake = lambda: woken.append(True)
    agents.blocking(second.agent.announce)
    assert woken
    agents.blocking(first.agent.announce)
    assert len(woken) == 1
    first.stop()
    with pytest.raises(ChannelError, match="refused"):
        agents.blocking(second.agent.announce)


@pytest.mark.long
def test_a_node_without_a_proxy_needs_no_file_of_one(agents):
    agents.first()
    second = agents.join("z2", proxy_port=None)
    assert [server.role for server in read_servers(second.directory)] == [
        "object-server",
        "container-server",
        "account-server",
    ]


@pytest.mark.long
@pytest.mark.skipif(not is_free(("::1", 0)), reason="no ::1: sysctl net.ipv6.conf.lo.disable_ipv6=0")
def test_the_first_node_may_have_an_address_of_ipv6_and_others_one_of_ipv4(agents):
    first = agents.first(ip="::1")
    assert agents.token.address == f"[::1]:{agents.port}"
    second = agents.join("z2", host="::1")
    first.round()
    assert {node.ip for node in read(second.etc).nodes} == {"::1", "127.0.0.2"}
    assert {device.ip for device in load(second.etc / "object.ring.gz").devices} == {"::1", "127.0.0.2"}
    servers = read_servers(first.directory)
    assert {server.address[0] for server in servers} == {"::1"}
    assert rsyncd.listening(servers, is_of_several=True).ip == "::1"
    assert "::1" in rsync_allowlist(second.etc, servers).addresses()
    assert str(second.client().coordinator) == f"[::1]:{agents.port}"


# Weights


def weights(node):
    return {device.ip: device.weight for device in load(node.etc / "object.ring.gz").devices}


@pytest.mark.long
def test_drives_that_join_weigh_as_the_cluster_weighs_its_own_or_as_they_are_told_to(agents):
    first = agents.first()
    by_size = weights(first)["127.0.0.1"]
    agents.join("z2")
    third = agents.join("z3", weight=7)
    assert weights(third) == {"127.0.0.1": by_size, "127.0.0.2": by_size, "127.0.0.3": 7}


@pytest.mark.long
def test_a_cluster_that_was_laid_out_before_drives_were_weighed_goes_on_so(agents):
    first = agents.first(weight=100)
    first.agent.membership.change(lambda now: replace(now, version=now.version + 1, weights_by_size=False))
    assert weights(agents.join("z2")) == {"127.0.0.1": 100, "127.0.0.2": 100}


# Tokens


def test_a_stolen_used_token_is_refused(agents):
    agents.first()
    token = agents.token
    agents.join("z2")
    with pytest.raises(
        JoinError,
        match="this join token was used .* ago; create another on a node of the cluster with: objstore node token",
    ):
        agents.blocking(join.join, ClusterDirectory(agents.root / "c3"), agents.plan(3, "z3"), token, Fs(), print)


def test_a_token_is_shown_to_the_node_that_made_it_and_to_nobody_else(agents):
    agents.first()
    token = agents.token
    other = agents.join("z2")
    plan = agents.plan(3, "z3", host=other.ip)
    with pytest.raises(WrongCertificate, match="it is not the intended node; nothing was sent"):
        agents.blocking(join.join, ClusterDirectory(agents.root / "c3"), plan, token, Fs(), print)
    assert not (agents.root / "c3" / ".join").exists()


def values(path, *names):
    pairs = [line.partition(" = ") for line in path.read_text().splitlines()]
    return [value.split()[0] for key, _, value in pairs if key.startswith(names)]


def test_no_secret_is_in_any_log(agents):
    first, token = agents.first(), agents.token
    second = agents.join("z2")
    with pytest.raises(JoinError):
        agents.blocking(join.join, ClusterDirectory(agents.root / "c3"), agents.plan(3, "z3"), token, Fs(), print)
    first.round()
    text = "\n".join(agents.log.lines)
    assert "node joined name=n2" in text and "join token refused" in text
    planted = [token.secret, token.text(), (first.etc / "cluster.key").read_text().strip()]
    planted += values(first.directory.proxy_conf, "fernet_keys", "user_") + values(
        second.etc / "swift.conf", "swift_hash"
    )
    planted += values(second.etc / "keymaster.conf", "encryption_root_secret")
    assert len(planted) == 9
    assert not [secret for secret in planted if secret in text]


# Joins that break off


class Cut(Fs):
    """Fails when DIR/.join is to become DIR/etc."""

    def rename_durable(self, source, target):
        raise OSError(5, os.strerror(5), target)


def test_a_join_that_breaks_off_goes_on_without_its_token_and_nothing_is_done_twice(agents):
    first = agents.first()
    with pytest.raises(OSError, match="Input/output error"):
        agents.join("z2", fs=Cut())
    before = read(first.etc), first.ring()
    directory = ClusterDirectory(agents.root / "c2")
    assert not directory.exists
    assert stat.S_IMODE((directory.root / ".join").stat().st_mode) in (0o700, 0o755)
    said = []
    agents.blocking(join.join, directory, agents.plan(2, "z2"), None, Fs(), said.append)
    assert said[0].startswith("resuming the interrupted join")
    assert (read(first.etc), first.ring()) == before
    assert (directory.etc / "object.ring.gz").read_bytes() == first.ring()
    assert not (directory.etc / "join.json").exists()


def test_a_join_that_was_refused_for_its_address_continues_with_another(agents):
    first = agents.first()
    directory, taken = ClusterDirectory(agents.root / "c2"), agents.plan(2, "z2", ip="127.0.0.9")
    agents.blocking(first.agent.membership.change, lambda now: now.with_node(lost_member(now, taken)))
    with pytest.raises(DomainError, match="is the address of node n9; join with another --ip .* n9 --lost"):
        agents.blocking(join.join, directory, taken, agents.new_token(), Fs(), print)
    assert agents.blocking(join.join, directory, agents.plan(2, "z2"), None, Fs(), print).ip == "127.0.0.2"


def lost_member(members, plan):
    identity = {"id": "9" * len(members.holder), "fingerprint": "9" * len(members.holding.fingerprint)}
    return replace(members.holding, **identity, name="n9", ip=plan.ip, agent_port=plan.agent_port)


def test_an_admitted_node_cannot_finish_its_join_with_another_address(agents):
    first = agents.first()
    with pytest.raises(OSError, match="Input/output error"):
        agents.join("z2", fs=Cut())
    before, directory = (read(first.etc), first.ring()), ClusterDirectory(agents.root / "c2")
    with pytest.raises(DomainError, match="admitted as n2, with the address 127.0.0.2; finish the join with --ip"):
        agents.blocking(join.join, directory, agents.plan(2, "z2", ip="127.0.0.9"), None, Fs(), print)
    assert (read(first.etc), first.ring()) == before


def test_without_a_token_and_nothing_to_go_on_with_the_way_to_one_is_said(agents):
    agents.first()
    with pytest.raises(JoinError, match="--token is missing; create one .* with: objstore node token"):
        agents.blocking(join.join, ClusterDirectory(agents.root / "c2"), agents.plan(2, "z2"), None, Fs(), print)


def test_a_drive_with_data_of_another_cluster_is_refused_and_rings_and_members_stay(agents):
    first = agents.first()
    before = read(first.etc), first.ring()
    agents.plan(2, "z2")
    put(make_disk_engine(agents.root / "m2"), make_address(device="d1"))
    with pytest.raises(DriveError, match=r"m2/d1: holds data of another cluster \(objects/.* choose another drive"):
        agents.join("z2")
    assert (read(first.etc), first.ring()) == before


def label_as(agents, node, name):
    """Labels the second node's drive as the drive `name` of another node."""
    device = replace(load(node.etc / "object.ring.gz").devices[0], device=name)
    (drive,) = agents.plan(2, "z2").drives.paths
    write_label(Fs(), drive, "object", DriveLabel.of(cluster_id(load_cluster(node.etc).secrets), device))
    return drive


def test_a_drive_that_a_member_still_uses_is_refused(agents):
    label_as(agents, agents.first(), "d1")
    with pytest.raises(DriveError, match="which this cluster still uses"):
        agents.join("z2")


@pytest.mark.long
def test_a_drive_that_has_left_the_rings_can_join_while_its_former_node_is_a_member(agents):
    drive = label_as(agents, agents.first(), "removed")
    agents.join("z2")
    assert read_labels(drive) == {}


@pytest.mark.long
def test_an_address_that_is_taken_costs_no_token(agents):
    agents.first()
    token = agents.token
    with pytest.raises(JoinError, match="127.0.0.1.*the address is in use"):
        agents.blocking(
            join.join, ClusterDirectory(agents.root / "c2"), agents.plan(2, "z2", ip="127.0.0.1"), token, Fs(), print
        )
    agents.join("z2")


def test_two_machines_cannot_have_one_name(agents):
    agents.first()
    with pytest.raises(CoordinatorRefused, match="a node named n1 already exists"):
        agents.join("z2", name="n1")


# Changes from anywhere


def test_a_change_asked_on_another_node_is_done_by_the_coordinator_and_reaches_all(agents):
    first, second = agents.first(), agents.join("z2")
    third = agents.join("z3")
    first.round()
    client = third.client()
    change = AddDrives(address_of(client.members.named("n2")), 2, (NewDrive("d2", 100.0),))
    plan = agents.blocking(client.plan, change)
    assert plan.version == agents.blocking(client.version)
    rings = agents.blocking(client.apply, change, plan.version)
    assert rings.version == plan.version + 1
    first.round()
    assert first.ring() == second.ring() == third.ring() == rings.files["object.ring.gz"][1]


def test_a_change_that_was_planned_for_older_rings_is_refused_over_the_network_too(agents):
    agents.first()
    second = agents.join("z2")
    client = second.client()
    with pytest.raises(VersionConflict, match="plan again"):
        agents.blocking(client.apply, DrainNode(address_of(client.members.named("n2"))), 1)


@pytest.mark.long
def test_rings_copied_by_hand_are_reported_and_stay_until_somebody_pushes(agents):
    first, second = agents.first(), agents.join("z2")
    foreign = (second.etc / "account.ring.gz").read_bytes()
    (second.etc / "object.ring.gz").write_bytes(foreign)
    first.round()
    facts = agents.blocking(second.client().facts)
    assert list(differing_rings(facts)) == [("n2", "object.ring.gz")]
    assert "was copied there by hand and is kept" in facts.nodes[1].problem
    assert second.ring() == foreign
    facts = agents.blocking(lambda: second.client().push(is_forced=False))
    assert list(differing_rings(facts)) == [("n2", "object.ring.gz")] and second.ring() == foreign
    facts = agents.blocking(lambda: second.client().push(is_forced=True))
    assert list(differing_rings(facts)) == [] and second.ring() == first.ring()


def test_a_ring_that_was_cut_or_lost_is_brought_again(agents):
    first, second = agents.first(), agents.join("z2")
    (second.etc / "object.ring.gz").write_bytes(first.ring()[:100])
    (second.etc / "account.ring.gz").unlink()
    first.round()
    assert second.ring() == first.ring() and second.ring("account") == first.ring("account")


@pytest.mark.long
def test_a_round_says_whether_there_is_news_for_those_it_asked_first(agents):
    first, second = agents.first(), agents.join("z2")
    first.round()
    assert agents.blocking(first.agent.round) is False
    second.stop()
    assert [agents.blocking(first.agent.round) for _ in range(2)] == [True, False]
    second.start()
    assert [agents.blocking(first.agent.round) for _ in range(2)] == [True, False]


@pytest.mark.long
def test_every_node_hears_how_the_others_are(agents):
    first, second = agents.first(), agents.join("z2")
    third = agents.join("z3")
    third.stop()
    first.round()
    first.round()
    facts = agents.blocking(second.client().local_view, 20.0)
    assert [node.name for node in facts.nodes] == ["n1", "n2", "n3"]
    assert "Connection refused" in facts.nodes[2].problem


# Changing the ring coordinator


@pytest.mark.long
def test_the_builders_are_handed_over_and_the_old_coordinator_refuses_changes(agents):
    first, second = agents.first(), agents.join("z2")
    text = agents.blocking(lambda: second.client().take_over(is_lost=False))
    assert text == "this node is now the ring coordinator; it received the builders from n1"
    assert read(second.etc).holding.name == read(first.etc).holding.name == "n2"
    assert (second.etc / "object.builder").read_bytes() == (first.etc / "object.builder").read_bytes()
    with pytest.raises(CoordinatorRefused, match="the ring coordinator is n2"):
        agents.blocking(lambda: first.calls.new_token(first.peer))
    agents.nodes.reverse()
    third = agents.join("z3", host=second.ip)
    second.round()
    assert first.ring() == second.ring() == third.ring()


def test_a_coordinator_that_does_not_answer_is_not_replaced_unless_it_is_said_to_be_lost(agents):
    first, second = agents.first(), agents.join("z2")
    with pytest.raises(CoordinatorRefused, match="n1 is responding, so it is not lost; run the command without --lost"):
        agents.blocking(lambda: second.client().take_over(is_lost=True))
    first.stop()
    with pytest.raises(CoordinatorRefused, match="n1 did not hand over .*refused.*; start it .* DIR --lost"):
        agents.blocking(lambda: second.client().take_over(is_lost=False))
    assert read(second.etc).holding.name == "n1"


def test_a_lost_coordinator_is_rebuilt_from_the_newest_rings_and_steps_down_when_it_is_back(agents):
    first, second = agents.first(), agents.join("z2")
    third = agents.join("z3")
    first.stop()
    # n2 has not yet received the newer rings of n3.
    assert second.ring() != third.ring()
    agents.blocking(lambda: third.client().take_over(is_lost=True))
    assert read(third.etc).holding.name == "n3"
    third.round()
    assert second.ring() == third.ring()
    first.start()
    first.round()
    assert read(first.etc).holding.name == "n3"
    third.round()
    assert first.ring() == third.ring()
    assert (third.etc / "object.builder").exists()


def test_a_second_coordinator_of_the_same_term_is_not_believed(agents):
    first, second = agents.first(), agents.join("z2")
    third = agents.join("z3")
    first.round()
    first.stop()
    for node in (second, third):
        other = third if node is second else second
        other.stop()
        agents.blocking(lambda node=node: node.client().take_over(is_lost=True))
        other.start()
    second.round()
    facts = agents.blocking(second.client().facts)
    assert "two nodes claim to be the ring coordinator in term 2" in facts.nodes[2].problem
    assert read(second.etc).holding.name == "n2" and read(third.etc).holding.name == "n3"
    # An operator chooses one of them.
    text = agents.blocking(lambda: second.client().take_over(is_lost=True))
    assert text == "this node is the ring coordinator, now in term 3; any other coordinator will step down"
    second.round()
    assert read(third.etc).holding.name == "n2"
    assert third.ring() == second.ring()


def test_a_removal_that_broke_off_between_rings_and_members_is_finished_by_asking_again(agents):
    first = agents.first()
    for zone in ("z2", "z3", "z4"):
        last = agents.join(zone)
    client = first.client()
    change = RemoveNode(address_of(client.members.named("n4")), is_lost=True)
    # As the agent does it, but for its second half.
    agents.blocking(lambda: RingCoordinator(first.etc).apply(change, client.version()))
    assert last.ip not in {device.ip for device in load(first.etc / "object.ring.gz").devices if device is not None}
    plan = agents.blocking(client.plan, change)
    assert plan.notes[0] == "the node has no drives in the rings, and will be removed from the members"
    assert not plan.refusals
    rings = agents.blocking(client.apply, change, plan.version)
    assert rings.version == plan.version
    assert [node.name for node in read(first.etc).nodes] == ["n1", "n2", "n3"]


def test_a_removed_node_says_so_when_it_starts(agents, tmp_path):
    first = agents.first()
    members = read(first.etc)
    path = first.etc / "cluster.json"
    value = json.loads(members.to_json())
    value["nodes"][0]["fingerprint"] = "00" * 32
    path.write_text(json.dumps(value))
    with pytest.raises(MembersError, match="this node is not a member of the cluster; to add it again"):
        first.client()
