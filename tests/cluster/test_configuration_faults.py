"""The cluster's configuration on real nodes, of which one is cut off or has a wrong clock."""

import json
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from objstore.admin.node.config_lease import LEASE_S
from tests.cluster.test_configuration import done, login
from tests.support.cluster import PATIENCE_S, until
from tests.support.namespaces import Network, why_not
from tests.support.peer_nodes import three_peers, wait_until_settled

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def wait_for_logins(peers, expected):
    """Waits until every node gives each (user, key) its status."""

    def is_reached():
        return all(login(peer, *credential) == status for peer in peers for credential, status in expected.items())

    until(is_reached, f"all nodes agree on {expected}", 2 * PATIENCE_S, 1)


def assert_refused_after_the_lease(peer, user, since_s):
    """No request that begins more than one lease after `since_s` may succeed, however slow the machine is."""

    def is_refused():
        began_s, status = time.monotonic(), login(peer, user)
        assert status != 200 or began_s < since_s + LEASE_S
        return status != 200

    until(is_refused, f"{peer.name} refuses {user}", LEASE_S + PATIENCE_S, 0.2)


def status_reasons(peer):
    return [each["text"] for each in json.loads(peer.objstore("status", peer.directory.root, "--json")[1])["reasons"]]


def assert_converged(peers):
    for peer in peers:
        until(lambda: peer.objstore("config", "diff", peer.directory.root)[0] == 0, "the nodes agree", poll_s=1)  # noqa: B023
        peer.assert_no_traceback()


def test_a_cut_off_node_refuses_a_removed_user_and_the_changes_of_both_sides_converge(tmp_path):
    if reason := why_not():
        pytest.skip(reason)
    with Network(["n1", "n2", "n3"]) as network, three_peers(tmp_path, network=network) as peers:
        first, second, lone = peers
        wait_until_settled(peers)
        for name in "gone", "both", "left":
            done(first, "user", "add", f"a:{name}", "--key", "k")
        assert login(lone, "a:gone") == 200
        majority = [("user", "remove", "a:gone"), ("user", "passwd", "a:both", "--key", "majority")]
        majority += [("user", "passwd", "a:left", "--key", "majority"), ("config", "set", "token_life=600")]
        minority = [("user", "remove", "a:left"), ("user", "passwd", "a:both", "--key", "minority")]
        minority += [("user", "groups", "a:gone", "--group", "staff"), ("user", "add", "a:new", "--key", "k")]
        minority += [("config", "set", "token_life=900")]

        def run(peer, words):
            return peer.objstore(*words[:2], peer.directory.root, *words[2:])

        with network.split(["n1", "n2"], ["n3"]), ThreadPoolExecutor(2) as pool:
            cut_s = time.monotonic()
            accepted = pool.submit(lambda: [run(second, words) for words in majority])
            refused = pool.submit(lambda: [run(lone, words) for words in minority])
            assert_refused_after_the_lease(lone, "a:gone", cut_s)
            for code, output, error in accepted.result():
                assert code == 0 and "before it serves clients again" in output + error, output + error
            assert [login(peer, "a:gone") for peer in peers] == [401, 401, 503]
            *users, setting = refused.result()
            for code, _, error in users:
                assert code == 1 and "n1 did not receive the change" in error and "cannot be stored now" in error
            assert setting[0] == 1 and "majority" in setting[2]

        assert until(lambda: (status := login(lone, "a:gone")) != 503 and status, "n3 serves again") == 401
        expected = {("a:gone", "k"): 401, ("a:left", "majority"): 401, ("a:new", "k"): 200}
        wait_for_logins(peers, expected | {("a:both", "majority"): 200, ("a:both", "minority"): 401})
        assert_converged(peers)
        assert [peer.setting("filter:tempauth", "token_life") for peer in peers] == ["600"] * 3
        journal = lone.directory.log_file("changes", "-").read_text()
        assert "replaced an edit of this node' tempauth.user_a_both" in journal


@pytest.mark.parametrize("ahead_s", [60, -60, 3600, -3600])
def test_a_wrong_clock_neither_keeps_a_removed_user_nor_reorders_changes(tmp_path, ahead_s):
    """Agents refuse each other's requests if their clocks are more than 90 s apart, or if a request seems to precede
    their own start. Such a node learns of changes only by polling."""
    with three_peers(tmp_path) as peers:
        first, second, wrong = peers
        wait_until_settled(peers)
        done(first, "user", "add", "a:gone", "--key", "k")
        wrong.stop()
        wrong.set_clock(ahead_s)
        wrong.start()
        until(lambda: login(wrong, "a:gone") == 200, "n3 serves")
        done(first, "user", "remove", "a:gone")
        assert_refused_after_the_lease(wrong, "a:gone", time.monotonic())

        done(second, "user", "add", "a:bob", "--key", "k")
        wait_for_logins(peers, {("a:bob", "k"): 200})
        for turn, peer in enumerate((wrong, first, wrong)):
            code, _, error = peer.objstore("user", "passwd", peer.directory.root, "a:bob", "--key", f"key{turn}")
            assert code == 0 or "did not receive the change" in error, error
            wait_for_logins(peers, {("a:bob", f"key{turn}"): 200})
        done(second, "config", "set", "token_life=600")
        until(lambda: "token_life = 600" in wrong.directory.proxy_conf.read_text(), "n3 has the setting")
        if abs(ahead_s) > 90:
            until(lambda: any("clock" in text for text in status_reasons(first)), "status names the clock", poll_s=1)

        wrong.stop()
        wrong.set_clock(0)
        wrong.start()
        done(first, "user", "passwd", "a:bob", "--key", "last")
        wait_for_logins(peers, {("a:bob", "last"): 200, ("a:gone", "k"): 401})
        assert_converged(peers)
