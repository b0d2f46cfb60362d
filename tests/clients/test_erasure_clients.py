"""boto3 uses an erasure-coded bucket while nodes are killed. It uploads in parts, and downloads in ranges."""

import pytest

from tests.clients import material, s3
from tests.clients.drivers import finish
from tests.support.cluster import Cluster, node_count, until

pytestmark = [pytest.mark.cluster, pytest.mark.long]


@pytest.mark.parametrize("scheme", ["2+2", "4+2"])
def test_everything_works_with_one_node_down_and_reads_work_with_two(tmp_path, scheme):
    tree = tmp_path / "source"
    material.standard_library(tree, 25)
    material.large_file(tree / "large.bin", 20)
    wanted = material.hashes(tree)
    with Cluster(tmp_path / "cluster", nodes=node_count(scheme), policies=[f"cold:{scheme}"]) as cluster:
        cluster_nodes, driver = cluster.nodes, s3.Boto3(cluster, tmp_path)

        def downloaded(bucket, folder):
            driver.download(bucket, tmp_path / folder)
            return material.hashes(tmp_path / folder)

        for bucket in ("whole", "degraded"):
            driver.make_bucket(bucket)
        finish(driver.start_upload(tree, "whole"))
        upload = driver.start_upload(tree, "degraded")
        until(lambda: cluster.request("GET", "/degraded")[2] or upload.poll() is not None, "the upload has begun")
        cluster.kill_node(cluster_nodes[1])
        finish(upload)
        assert downloaded("degraded", "with-one-down") == wanted
        driver.remove("degraded")
        cluster.kill_node(cluster_nodes[2])
        assert downloaded("whole", "with-two-down") == wanted
