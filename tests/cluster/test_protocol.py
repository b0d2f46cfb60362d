"""Releases with different protocol numbers refuse each other, and say which of them has which number."""

import sys
from contextlib import ExitStack, closing

import pytest

from objstore.cluster.status.drive_probes import probe_drives
from objstore.cluster.status.wrong_servers import wrong_servers
from objstore.cluster.trust.channel import OtherProtocol
from objstore.cluster.trust.live_traffic import LiveTraffic
from objstore.core.wire.protocol import PROTOCOL, UPGRADE_STEP
from objstore.http.client.peer_identity import ClusterIdentity
from objstore.runtime.config.cluster import load_cluster
from tests.promises import releases
from tests.support.cluster import PATIENCE_S, TODAY, until
from tests.support.machines import Machines
from tests.support.neighbours import reasons
from tests.support.peer_nodes import Peer
from tests.support.ports import PortBlock

pytestmark = pytest.mark.cluster

_WITH_99 = """
import sys
from objstore.core.wire import protocol
protocol.PROTOCOL, protocol.OWN_PROTOCOL = "99", (protocol.PROTOCOL_HEADER, "99")
from objstore.cli.main import main
sys.exit(main())
"""
LATER = (sys.executable, "-c", _WITH_99)
OURS, NONE = f"protocol {PROTOCOL}", "no protocol number (release 0.6 or earlier)"
WRONG_CAUSES = ("key differs", "not signed by", "has been removed", "OBJSTORE_CLUSTER_SECRET", "--lost", "Traceback")


@pytest.fixture(scope="module")
def release_0_6(tmp_path_factory):
    commit = releases.COMMITS["0.6"]
    if not releases.is_in_history(commit):
        pytest.skip(f"{commit} is not in this clone's history (git fetch --unshallow)")
    return (releases.installed(commit, tmp_path_factory.mktemp("release") / "checkout"),)


@pytest.fixture(params=["another number", pytest.param("0.6", marks=pytest.mark.long)])
def other(request):
    """The command of another release, and the words for its number."""
    return (request.getfixturevalue("release_0_6"), NONE) if request.param == "0.6" else (LATER, "protocol 99")


def refusal(server, caller):
    return f"the server has {server}, but the caller has {caller}; {UPGRADE_STEP}"


def assert_no_wrong_cause(text):
    assert not [cause for cause in WRONG_CAUSES if cause in text], text


@pytest.mark.parametrize("mode", ["authenticated", pytest.param("open", marks=pytest.mark.long)])
def test_members_with_different_numbers_do_not_use_each_other(tmp_path, mode):
    with Machines(tmp_path) as machines:
        first = machines.add(is_started=False)
        first.configure_cluster("objstore", "cluster_traffic", mode)
        first.start()
        second = machines.add(is_started=False)
        second.program = LATER
        second.start()

        def named(machine, what, ip):
            return [each for each in reasons(machine, what) if ip in each["text"] and UPGRADE_STEP in each["text"]]

        for what in ("wrong-server", "unknown"):
            found = until(lambda what=what: named(first, what, second.ip), f"status names the node as {what}")
            assert refusal("protocol 99", OURS) in found[0]["text"]
        first.request("PUT", "/photos")
        second.raw_request("GET", "/health/ready")
        until(lambda: f"{refusal('protocol 99', OURS)}': this server is not used" in first.logs(), "the caller logs")
        until(lambda: f"{refusal('protocol 99', OURS)} address=" in second.logs(), "the agent logs")
        until(lambda: refusal(OURS, "protocol 99") in second.logs(), "the other caller logs")
        assert not list(second.drives[0].glob("containers/*/*/*/*.db"))
        assert_no_wrong_cause(first.logs() + second.logs() + first.objstore("status", first.directory.root)[1])


@pytest.mark.parametrize("is_other_joining", [True, False], ids=["it joins", "it is joined"])
def test_a_node_of_another_release_cannot_join_and_uses_up_no_token(tmp_path, other, is_other_joining):
    program, number = other
    member, joining = (TODAY, program) if is_other_joining else (program, TODAY)
    with Machines(tmp_path) as machines:
        first = machines.add(program=member)
        with pytest.raises(AssertionError) as refused:
            machines.add(program=joining, token=first.token_printed, is_started=False)
        assert (refusal(OURS, number) if is_other_joining else refusal(number, OURS)) in str(refused.value)
        machines.add(program=member, token=first.token_printed, is_started=False)


def test_peers_of_different_releases_form_no_cluster(tmp_path, other):
    program, number = other
    with ExitStack() as stack:
        ports = PortBlock()
        stack.callback(ports.release)
        ours, theirs = (
            stack.enter_context(closing(Peer(tmp_path, position, ports, count=2, program=each)))
            for position, each in enumerate((TODAY, program), 1)
        )
        for peer in (ours, theirs):
            peer.start_unready()
        until(lambda: refusal(number, OURS) in ours.output(), "this release names the other")
        until(lambda: refusal(OURS, number) in theirs.output(), "the other release names this one")
        assert not ours.directory.exists and not theirs.directory.exists
        assert_no_wrong_cause(ours.output() + theirs.output())


@pytest.mark.long
def test_the_servers_and_the_agent_of_release_0_6_are_not_used(tmp_path, release_0_6):
    with Machines(tmp_path) as machines:
        old = machines.add(program=release_0_6)
        etc, addresses = old.directory.etc, old.client.me.server_addresses
        identity = ClusterIdentity.of(load_cluster(etc).secrets, LiveTraffic(etc).open())
        assert wrong_servers(identity, addresses, PATIENCE_S) == dict.fromkeys(addresses, refusal(NONE, OURS))
        probed = probe_drives(identity, [(address, "d1") for address in addresses], PATIENCE_S)
        assert [each.reason for each in probed.values()] == [refusal(NONE, OURS)] * 3
        key = (etc / "cluster.key").read_text()
        with pytest.raises(OtherProtocol) as refused:
            old.client.rotate_key()
        assert str(refused.value) == f"{old.client.coordinator}: {refusal(NONE, OURS)}"
        assert (etc / "cluster.key").read_text() == key
        assert_no_wrong_cause(old.logs())
