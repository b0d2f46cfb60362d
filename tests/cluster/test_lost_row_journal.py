"""A drive that has lost the folder of its row journal never serves a listing with gaps."""

import shutil

import pytest

from objstore.storage.db.pending import journal
from tests.support.cluster import Cluster, objstore

pytestmark = [pytest.mark.cluster, pytest.mark.long]
NAMES = [f"o{number}" for number in range(5)]


def lose_journal(cluster):
    """Kills the servers while the rows are unmerged, and returns the next listing."""
    assert cluster.request("PUT", "/c")[0] == 201
    cluster.stop()
    cluster.start("--no-daemons")
    assert cluster.request("POST", "/c", headers={"X-Container-Meta-Built": "yes"})[0] == 204
    assert [cluster.request("PUT", f"/c/{name}", b"1")[0] for name in NAMES] == [201] * len(NAMES)
    cluster.crash()
    shutil.rmtree(cluster.device_path("n1") / journal.DIRECTORY)
    cluster.start("--no-daemons")
    status, _, body = cluster.request("GET", "/c")
    return body.decode().split() if status < 300 else status


def test_a_single_drive_refuses_its_listings_until_they_are_repaired(tmp_path):
    with Cluster(tmp_path / "c", nodes=1, replicas=1) as cluster:
        assert lose_journal(cluster) == 503
        objstore("check", cluster.directory.root, "--repair")
        assert cluster.request("GET", "/c")[2].decode().split() == NAMES
        cluster.assert_no_traceback()
