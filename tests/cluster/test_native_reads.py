"""Versioned buckets on real processes."""

from contextlib import suppress

import pytest

from tests.support.cluster import Cluster, objstore, until
from tests.support.versioned_bucket import check, fill

pytestmark = pytest.mark.cluster


@pytest.mark.parametrize("policy", ["gold:3", pytest.param("gold:2+2", marks=pytest.mark.long)])
def test_the_body_of_an_object_is_not_taken_for_a_page_of_entries(tmp_path, policy):
    """The proxy reads its node's drives itself, as that of a new cluster does."""
    cluster = Cluster(tmp_path / "c", nodes=4, policies=(policy,), reads_drives=True, combines_daemons=True)
    with cluster:
        assert cluster.request("PUT", "/b", None, {"X-Versions-Enabled": "true"})[0] == 201
        for key, body in (("/b/plain", "new"), ("/b/like-a-page", '["0000000000.00000/0",[],0,[],0]')):
            old, new = (cluster.request("PUT", key, each)[1]["x-object-version-id"] for each in (b"old", body.encode()))
            assert cluster.request("DELETE", key, query=f"?version-id={new}")[0] == 204
            assert cluster.request("GET", key)[0] == 404
            assert cluster.request("GET", key, query=f"?version-id={old}")[2] == b"old"
        cluster.assert_no_traceback()


@pytest.mark.long
def test_versions_are_kept_before_and_after_the_change_to_available(tmp_path):
    def is_available():
        with suppress(OSError):
            return cluster.request("HEAD", "")[1].get("x-objstore-consistency") == "available"

    with Cluster(tmp_path / "c", nodes=3, reads_drives=True, combines_daemons=True) as cluster:
        written = {"earlier": fill(cluster, "earlier", 2)}
        code, output, error = objstore("config", "set", cluster.directory.root, "consistency=available")
        assert code == 0, output + error
        until(is_available, "the proxy has the new setting")
        written["later"] = fill(cluster, "later", 1)
        for bucket, versions in written.items():
            check(cluster, bucket, versions)
        cluster.assert_no_traceback()
