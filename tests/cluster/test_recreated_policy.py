"""A bucket that is created again with another storage policy keeps it when a node with the old bucket returns."""

from contextlib import closing

import pytest

from tests.support.cluster import Cluster, until

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def test_a_node_that_was_down_does_not_bring_the_old_policy_back(tmp_path):
    def listing():
        status, headers, body = cluster.request("GET", "/box")
        return status, headers.get("x-storage-policy"), body

    with closing(Cluster(tmp_path / "c", nodes=3, policies=("gold:3", "silver:3"))) as cluster:
        cluster.start("--no-daemons")
        assert cluster.request("PUT", "/box", headers={"X-Storage-Policy": "gold"})[0] == 201
        copies = "*/*/settings/containers/[0-9a-f]*"
        until(lambda: len(list(cluster.directory.nodes.glob(copies))) >= 3, "it has all replicas")
        with cluster.killed("n1"):
            until(lambda: cluster.request("DELETE", "/box")[0] in (204, 404), "the bucket is deleted")
            assert cluster.request("PUT", "/box", headers={"X-Storage-Policy": "silver"})[0] == 201
            assert cluster.request("PUT", "/box/key", b"data")[0] == 201
        for node in ("n2", "n3"):  # Each majority then includes n1, which the read repairs.
            with cluster.killed(node):
                assert until(lambda: (found := listing())[0] != 503 and found, "a majority") == (
                    200,
                    "silver",
                    b"key\n",
                )
                assert cluster.request("GET", "/box/key")[::2] == (200, b"data")
