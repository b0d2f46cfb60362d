"""With one replica, the buckets of a replaced drive get 503 until an operator has accepted their loss."""

import shutil
from contextlib import closing

import pytest

from objstore.config.cluster import load_cluster
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import Cluster, objstore, until

pytestmark = [pytest.mark.cluster, pytest.mark.long]
BUCKETS = [f"box-{number}" for number in range(24)]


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
        records = [f"cache/*/votes-*-{datadir}" for datadir in ("accounts", "containers", "objects")]
        until(lambda: all(len(list(root.glob(each))) == node_count for each in records), "the drives are recorded")
        cluster.stop()
        shutil.rmtree(drive)
        drive.mkdir()

        cluster.start(*["--no-daemons"] * (first == "a client"))
        if first == "the replicators":
            until(lambda: "unknown number of account listings and bucket" in objstore("status", root)[1], "the report")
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
