"""The partition power rises in clusters of real processes, which are killed in every state while clients write."""

import json
import shutil

import pytest

from objstore.core.part_power import partition_at
from objstore.ring.formats.ring_file import load
from tests.cluster.test_configuration import done, s3
from tests.cluster.test_replica_growth import GROWTH_S, Load
from tests.s3.signing import Signer
from tests.support.cluster import PATIENCE_S, Cluster, until
from tests.support.peer_nodes import three_peers, wait_until_settled

pytestmark = [pytest.mark.cluster, pytest.mark.long]

KINDS = ("account", "container", "object")
STATES = ((3, 4), (4, 4), (4, None))


def states(cluster):
    return {load(path).power_state for path in cluster.directory.etc.glob("*.ring.gz")}


def client_of(cluster):
    """Returns a client whose bucket has objects from before the growth."""
    pair = json.loads(done(cluster, "user", "add-key", "admin:admin", "--json", "--secrets"))
    client = Load(Signer(pair["id"], pair["secret"]))
    until(lambda: s3(cluster, client.signer, "PUT", "/bucket")[0] == 200, "the key works", poll_s=0.5)
    for number in range(30):
        client.stored[f"old{number:02}"] = body = b"%d" % number * (1_100_000 if number % 5 == 0 else 1)
        client.expect(200, cluster, "PUT", f"/bucket/old{number:02}", body)
    return client


def check_all(client, cluster):
    until(lambda: s3(cluster, client.signer, "GET", "/bucket")[0] == 200, "it serves", 2 * PATIENCE_S, 1)
    for name in {*client.stored, *(f"key{number:02}" for number in range(40))}:
        client.check(cluster, name)
    assert client.wrong == []


def misplaced_databases(drive):
    return [path for path in drive.glob("[ac]*s/*/*/*/*.db") if int(path.parts[-4]) != partition_at(path.parts[-2], 4)]


@pytest.mark.parametrize("policy", ["main:3", "main:2+2"])
def test_one_machine_is_killed_in_every_state_while_a_node_stays_down(tmp_path, policy):
    cluster = Cluster(tmp_path / "c", part_power=3, policies=[policy]).init()
    cluster.name = "the proxy"
    for kind in KINDS:
        cluster.configure(f"{kind}-replicator", "interval", 3, kind=kind)
    cluster.configure("object-reconstructor", "interval", 3, kind="object")
    with cluster:
        client = client_of(cluster)
        wait_until_settled([cluster])
        cluster.kill_node("n4")
        absent = cluster.device_path("n4")
        absent.rename(tmp_path / "absent")  # The node starts again with the others, but not with its drive.
        assert "object ring: partition power 3 to 4" in done(cluster, "ring", "power", 4, "--yes")
        assert "converted on return: n4" in done(cluster, "ring", "status")
        for later in (set(STATES[number:]) for number in range(len(STATES))):
            with client.running([cluster]):
                until(lambda: states(cluster) <= later, "the next state", GROWTH_S, 0.5)  # noqa: B023
            cluster.crash()
            cluster.start()
            check_all(client, cluster)
        assert "steps:" not in done(cluster, "ring", "status")

        with cluster.killed("n4"):
            (tmp_path / "absent").rename(absent)
        with client.running([cluster]):
            until(lambda: not misplaced_databases(absent), "the drive has caught up", GROWTH_S, 1)
            wait_until_settled([cluster], GROWTH_S)
        cluster.kill_node("n1")
        check_all(client, cluster)
        cluster.assert_no_traceback()


def test_a_new_coordinator_finishes_the_growth_and_the_old_one_recovers_from_its_drive(tmp_path):
    with three_peers(tmp_path) as peers:
        first, second, third = peers
        done(first, "config", "set", *(f"{kind}-replicator.interval=3" for kind in KINDS))
        client = client_of(first)
        wait_until_settled(peers)
        done(third, "ring", "power", 4, "--yes")
        with client.running(peers):
            until(lambda: all(states(peer) == {STATES[0]} for peer in peers), "the rings are prepared", GROWTH_S, 0.5)
        first.crash()
        done(second, "node", "holder", "--lost")
        check_all(client, second)
        with client.running([second, third]):
            until(lambda: states(second) == states(third) == {STATES[-1]}, "the power is 4", GROWTH_S, 1)

        first.start()
        until(lambda: states(first) == {STATES[-1]}, "the old coordinator has the new rings", GROWTH_S, 1)
        (drive,) = (path.parent for path in first.drive.rglob("votes"))
        until(lambda: not misplaced_databases(drive), "its drive has caught up", GROWTH_S, 1)
        wait_until_settled(peers, GROWTH_S)
        first.stop()
        shutil.rmtree(first.directory.root)
        first.directory.root.mkdir()
        first.start()
        assert states(first) == {STATES[-1]}
        wait_until_settled(peers, GROWTH_S)
        third.crash()
        check_all(client, first)
        for peer in peers:
            peer.assert_no_traceback()
