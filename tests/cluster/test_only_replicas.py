"""With one replica, the buckets of a replaced drive get 503 until an operator has accepted their loss."""

import shutil
from contextlib import closing

import pytest

from objstore.runtime.config.cluster import load_cluster
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import Cluster, objstore, until

pytestmark = [pytest.mark.cluster, pytest.mark.long]
BUCKETS = [f"box-{number}" for number in range(24)]
DATADIRS = ("accounts", "containers", "objects")


def drive_of(cluster, *names):
    """Returns the drive that has the second copy of a database's settings."""
    name = load_cluster(cluster.directory.etc).secrets.hash_path(*names)
    return until(lambda: list(cluster.directory.nodes.glob(f"*/*/settings/*/{name}")), "the copy exists")[0].parents[2]


def statuses(client, method, buckets):
    return {client.ask(method, f"/{bucket}").status for bucket in buckets}


@pytest.mark.parametrize(("node_count", "first"), [(1, "a client"), (2, "a client"), (2, "the replicators")])
def test_a_bucket_that_is_lost_with_its_account_cannot_be_created_again(tmp_path, node_count, first):
    with closing(Cluster(tmp_path / "c", nodes=node_count, replicas=1)) as cluster:
        root = cluster.start().directory.root
        client = Client(cluster.address, Signer("admin:admin", cluster.key()))
        assert statuses(client, "PUT", BUCKETS) == {200}
        drive = drive_of(cluster, "AUTH_admin")
        lost = [each for each in BUCKETS if drive_of(cluster, "AUTH_admin", each) == drive]
        kept = [each for each in BUCKETS if each not in lost]
        until(lambda: len(list(root.glob("cache/*/votes-*"))) == 3 * node_count, "the nodes have records of the drives")
        cluster.stop()
        shutil.rmtree(drive)
        drive.mkdir()

        cluster.start(*["--no-daemons"] * (first == "a client"))
        if first == "the replicators":
            until(lambda: len(list(drive.glob("damaged/*/*/*/unidentified"))) == 3, "the drive is marked")
            assert "an unknown number of listings and objects" in objstore("status", root)[1]
        client = Client(cluster.address, Signer("admin:admin", cluster.key()))
        for method in ("HEAD", "GET", "PUT"):
            assert statuses(client, method, lost) == {503}, method
            assert {cluster.request(method, f"/{bucket}")[0] for bucket in lost} == {503}, method
        assert client.ask("GET", "/").status == 503

        if first == "a client":
            cluster.stop()
            cluster.start()
        until(lambda: objstore("check", root, "--accept-loss", "--yes")[0] == 0, "the loss is accepted")
        client = Client(cluster.address, Signer("admin:admin", cluster.key()))
        assert statuses(client, "HEAD", kept) <= {200} and statuses(client, "HEAD", lost) == {404}
        assert statuses(client, "PUT", lost) == {200}
        until(lambda: objstore("status", root)[0] != 1, "no data is at risk")
        cluster.assert_no_traceback()


def test_a_drive_that_is_replaced_during_its_move_keeps_its_loss_until_that_is_accepted(tmp_path):
    with closing(Cluster(tmp_path / "c", nodes=1, replicas=1)) as cluster:
        root, drive = cluster.start().directory.root, cluster.device_path("n1")
        client = Client(cluster.address, Signer("admin:admin", cluster.key()))
        assert statuses(client, "PUT", BUCKETS) == {200}
        until(lambda: len(list(root.glob("cache/*/votes-*"))) == 3, "the node has records of the drive")
        cluster.stop()
        assert objstore("drive", "replace", root, "n1", "d1", "d2", "--yes")[0] == 0
        shutil.rmtree(drive)
        drive.mkdir()

        cluster.start("--no-daemons")
        client = Client(cluster.address, Signer("admin:admin", cluster.key()))
        assert statuses(client, "HEAD", BUCKETS) == statuses(client, "PUT", BUCKETS) == {503}
        assert client.ask("GET", "/").status == 503
        assert "still moving" in objstore("drive", "remove", root, "n1", "d1", "--yes")[1]
        until(lambda: objstore("check", root, "--accept-loss", "--yes")[0] == 0, "the listings are given up")
        assert statuses(client, "HEAD", BUCKETS) == {404} and not list(drive.glob("damaged/*/*/*/unidentified"))
        cluster.stop()

        cluster.start()
        until(lambda: list(drive.parent.glob("*/damaged/objects/*/*/unidentified")), "the objects are marked")
        until(lambda: objstore("check", root, "--accept-loss", "--yes")[0] == 0, "the loss is accepted")
        until(lambda: objstore("drive", "remove", root, "n1", "d1", "--yes")[0] == 0, "the move has ended", 600, 5)
        client = Client(cluster.address, Signer("admin:admin", cluster.key()))
        until(lambda: statuses(client, "PUT", BUCKETS) == {200}, "the buckets can be created again")


def test_the_plan_names_the_writes_that_a_returning_drive_undoes(tmp_path):
    def exchange():
        until(lambda: all((drive / "votes" / each).exists() for each in DATADIRS), "the replicators have had a pass")
        until(lambda: len(list(root.glob("cache/*/votes-*"))) == 3, "the node has records of the drive")
        cluster.stop()
        drive.rename(tmp_path / "passing")
        spare.rename(drive)
        (tmp_path / "passing").rename(spare)
        cluster.start()
        until(lambda: len(list(drive.glob("damaged/*/*/*/unidentified"))) == 3, "the drive is marked")

    def write(body):
        assert cluster.request("PUT", "/box")[0] == cluster.request("PUT", "/box/key", body)[0] == 201

    def has_plan():
        plan = objstore("check", root, "--accept-loss", "--dry-run")[1]
        return "404 or older contents" in plan and "when it left" in plan

    with closing(Cluster(tmp_path / "c", nodes=1, replicas=1)) as cluster:
        root, drive, spare = cluster.start().directory.root, cluster.device_path("n1"), tmp_path / "spare"
        spare.mkdir()
        write(b"first")
        exchange()
        until(lambda: objstore("check", root, "--accept-loss", "--yes")[0] == 0, "the loss is accepted")
        write(b"second")
        exchange()
        assert objstore("check", root, "--repair")[0] != 0
        assert "an unknown number of listings and objects" in objstore("status", root)[1]
        until(has_plan, "the plan names the undone writes")


def test_the_destinations_of_a_drained_and_removed_drive_inherit_its_loss(tmp_path):
    with closing(Cluster(tmp_path / "c", nodes=2, replicas=1)) as cluster:
        root = cluster.start().directory.root
        client = Client(cluster.address, Signer("admin:admin", cluster.key()))
        keys = [f"{bucket}/key" for bucket in BUCKETS]
        assert statuses(client, "PUT", BUCKETS) == statuses(client, "PUT", keys) == {200}
        until(lambda: len(list(root.glob("cache/*/votes-*"))) == 6, "the nodes have records of the drives")
        cluster.stop()
        shutil.rmtree(cluster.device_path("n2"))
        drive = cluster.device_path("n2").name
        assert objstore("drive", "drain", root, "n2", drive, "--yes")[0] == 0
        code, plan = objstore("drive", "remove", root, "n2", drive, "--lost", "--yes")[:2]
        assert code == 0 and "is lost, and gets 503" in plan

        cluster.start()
        client = Client(cluster.address, Signer("admin:admin", cluster.key()))
        assert {503} <= statuses(client, "HEAD", keys) <= {200, 503}
        until(lambda: len(list(root.glob("nodes/*/*/damaged/*/*/*/unidentified"))) == 3, "the other drive is marked")
        assert "an unknown number of listings and objects" in objstore("status", root)[1]
        assert {client.ask("PUT", f"/{key}", headers={"If-None-Match": "*"}).status for key in keys} <= {412, 503}
        until(lambda: objstore("check", root, "--accept-loss", "--yes")[0] == 0, "the loss is accepted", 200, 5)
        assert statuses(client, "HEAD", keys) == {200, 404}
        cluster.assert_no_traceback()


@pytest.mark.parametrize("policy", ["default", "added"])
def test_a_drive_that_is_emptied_before_the_first_replication_pass_is_a_loss(tmp_path, policy):
    with closing(Cluster(tmp_path / "c", nodes=3, replicas=1)) as cluster:
        root = cluster.start("--no-daemons").directory.root
        if policy == "added":
            code, _, error = objstore("policy", "add", root, "added:1", "--yes")
            assert code == 0, error
        until(lambda: cluster.request("PUT", "/box", None, {"x-storage-policy": policy})[0] < 300, "the bucket exists")
        assert {cluster.request("PUT", f"/box/{number}", b"x")[0] for number in range(60)} == {201}
        listings = drive_of(cluster, "AUTH_admin"), drive_of(cluster, "AUTH_admin", "box")
        drive = next(each for each in root.glob("nodes/*/*") if each not in listings)
        cluster.stop()
        shutil.rmtree(drive)
        drive.mkdir()

        cluster.start("--no-daemons")
        assert {cluster.request("GET", f"/box/{number}")[0] for number in range(60)} == {200, 503}
