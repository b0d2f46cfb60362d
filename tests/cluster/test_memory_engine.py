"""A cluster of real processes works on the memory engine, so only the packed engine depends on its layout."""

import pytest

from objstore.backend.daemon import recon
from objstore.ring.formats.ring_file import load
from objstore.runtime.config.cluster import load_cluster
from tests.support.cluster import Cluster, until
from tests.support.healing import asked
from tests.support.memory_cluster import object_files, use_memory_engine

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def statuses(cluster, name):
    """Returns the status of a HEAD for an object on each of its primaries."""
    names = (cluster.login().path.removeprefix("/v1/"), "c", name)
    ring = load(cluster.directory.etc / "object.ring.gz")
    partition = ring.partition(load_cluster(cluster.directory.etc).secrets.digest(*names))
    path = f"{partition}/{'/'.join(names)}"
    return [
        asked(cluster.directory.etc, each.address, "HEAD", f"/{each.name}/{path}")[0]
        for each in ring.primaries(partition)
    ]


def audited_count(cluster, node):
    file = cluster.directory.root / "cache" / node / "object.recon"
    report = recon.read(file)
    return report.get("object_auditor_stats_ALL", {}).get("passes")


def test_a_node_that_lost_its_memory_is_refilled_and_audited(tmp_path):
    cluster = Cluster(tmp_path / "cluster", nodes=3, part_power=4, policies=("gold:3",), reads_drives=True)
    use_memory_engine(cluster, interval_s=1)
    cluster.wait_for_slow_nodes()
    with cluster:
        assert cluster.request("PUT", "/c")[0] == 201
        assert cluster.request("PUT", "/c/before", body=b"one")[0] == 201
        with cluster.killed("n2"):
            assert cluster.request("PUT", "/c/during", body=b"two")[0] == 201
        for name in ("before", "during"):
            until(lambda name=name: statuses(cluster, name) == [200] * 3, f"every primary has {name}", poll_s=0.2)
        until(lambda: audited_count(cluster, "n2") == 2, "the auditor has verified both objects", poll_s=0.2)
        assert cluster.request("GET", "/c/before")[2] == b"one"
    assert not object_files(cluster)
