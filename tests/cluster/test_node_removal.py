"""A node is removed from a running cluster of peers while clients use the others."""

import io
import json
import shlex
import shutil
from contextlib import ExitStack

import pytest

from objstore.cli.tools import get_nodes
from objstore.cluster.trust.cluster_key import KEY_FILE
from tests.cluster.test_configuration import done
from tests.cluster.test_replica_growth import Load
from tests.s3.signing import Signer
from tests.support.cluster import PATIENCE_S, until
from tests.support.machines import Machines
from tests.support.peer_nodes import Peer, wait_until_settled
from tests.support.ports import PortBlock

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def found_by(peer, name):
    """Returns the number of replicas of an object that `objstore-get-nodes --head` can read from a machine."""

    def run(*words):
        output = io.StringIO()
        get_nodes.main(list(map(str, words)), stdout=output, stderr=output, environ={})
        return output.getvalue()

    lines = run(peer.directory.etc / "object.ring.gz", f"AUTH_admin/bucket/{name}").splitlines()
    (words,) = [shlex.split(line)[1:] for line in lines if line.startswith("objstore-get-nodes")]
    return run(*words).count("  status: 200\n")


def key_of(peer):
    return (peer.directory.etc / KEY_FILE).read_text()


def test_a_removed_peer_is_locked_out_without_a_failed_request_and_returns_with_a_token(tmp_path):
    with ExitStack() as stack:
        ports = PortBlock()
        stack.callback(ports.release)
        first, second, third, removed = peers = [Peer(tmp_path, number, ports, count=4) for number in (1, 2, 3, 4)]
        for peer in peers:
            stack.callback(peer.close)
            peer.start_unready()
        for peer in peers:
            peer.wait_ready()
        root, kinds = first.directory.root, ("account", "container", "object")
        wait_until_settled([first])
        done(first, "config", "set", *(f"{kind}-replicator.interval=3" for kind in kinds))
        pair = json.loads(done(first, "user", "add-key", "admin:admin", "--json", "--secrets"))
        client = Load(Signer(pair["id"], pair["secret"]))
        client.expect(200, first, "PUT", "/bucket")
        client.expect(200, first, "PUT", "/bucket/kept", b"data")
        until(lambda: found_by(removed, "kept") == 3, "all replicas are written")

        with client.running([first, second, third]):
            code, output, error = second.objstore(
                "node", "remove", second.directory.root, "127.0.0.4", "--lost", "--yes"
            )
            assert code == 0 and "loses its access" in output, error
            assert found_by(removed, "kept") <= 1 < found_by(first, "kept")  # It may have a replica itself.
            count = client.count
            until(lambda: client.count > count + 10, "more requests")
        assert not client.wrong
        wait_until_settled([first], 4 * PATIENCE_S)

        # The proxy of a stopped node follows a rotation without its agent.
        old_key = key_of(first)
        assert third.objstore("node", "stop", third.directory.root, *third.directory.node_names())[0] == 0
        with client.running([first, third]):
            assert first.objstore("node", "rotate-key", root)[0] == 0
            until(lambda: "settled" in key_of(first) and key_of(third) == key_of(first) != old_key, "the rotation")
        assert not client.wrong

        # A node that was down has the key before it serves.
        third.stop()
        assert first.objstore("node", "rotate-key", root)[0] == 0
        assert removed.raw_request("GET", "/auth/v1.0")[0] == 503
        code, _, error = removed.objstore("status", "--cluster", removed.directory.root)
        assert code == 1 and "this node has been removed from the cluster" in error
        removed.stop()
        assert removed.objstore("up", removed.directory.root)[0] == 78
        until(lambda: "settled" in key_of(first), "the rotation")
        third.start()
        assert key_of(third) == key_of(first)
        client.check(third, "key00")
        assert not client.wrong

        for path in (removed.directory.root, removed.drive):
            shutil.rmtree(path)
            path.mkdir()
        removed.start_unready()
        until(lambda: "OBJSTORE_JOIN_TOKEN" in removed.output(), "the request for a token")
        removed.stop()
        removed.within += (f"OBJSTORE_JOIN_TOKEN={first.objstore('node', 'token', root)[1].strip()}",)
        removed.start()
        assert key_of(removed) == key_of(first)
        for peer in peers:
            peer.assert_no_traceback()


def test_one_of_three_nodes_is_removed_at_once_and_a_new_one_receives_its_replicas(tmp_path):
    with Machines(tmp_path) as machines:
        first, second, stolen = machines.add(), machines.add(), machines.add()
        root = first.directory.root

        def is_safe():
            return "survive the loss of any one" in first.objstore("status", root, "--all")[1]

        until(is_safe, "the data has spread", 4 * PATIENCE_S, 5)
        assert first.request("PUT", "/box")[0] == first.request("PUT", "/box/kept", b"data")[0] == 201
        code, output, error = second.objstore("node", "remove", second.directory.root, "n3", "--lost", "--yes")
        assert code == 0 and "stay in the rings" in output, error
        until(lambda: stolen.raw_request("GET", "/auth/v1.0")[0] == 503, "the removed node refuses clients", poll_s=1)
        assert second.request("PUT", "/box/later", b"data")[0] == 201
        report = json.loads(first.objstore("status", root, "--json")[1])
        assert [report["reasons"][index]["what"] for index in report["causes"]] == ["removed"], report["reasons"]
        assert report["requests"]["state"] == "served"
        stolen.stop()
        machines.add()
        until(is_safe, "the new node has the replicas", 4 * PATIENCE_S, 5)
        first.stop()
        until(lambda: second.request("GET", "/box/later")[::2] == (200, b"data"), "the other two serve it", poll_s=1)
