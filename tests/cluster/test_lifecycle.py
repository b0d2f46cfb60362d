"""Lifecycle rules in a cluster that `objstore up` runs, with a day of one second."""

import pytest

from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support import encryption
from tests.support.cluster import Cluster, until
from tests.support.lifecycle import configuration, expire, noncurrent, prefix, rule

pytestmark = [pytest.mark.cluster, pytest.mark.long]

KEY = "secret-0123456789"
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


def test_an_encrypted_versioned_bucket_is_emptied_despite_a_crash_and_a_node_that_is_down(tmp_path):
    cluster = Cluster(tmp_path / "cluster", nodes=3)
    cluster.add_user("ann:user", KEY, ".admin")
    encryption.configure(cluster)
    for name in ("interval", "day_seconds"):
        cluster.configure("container-lifecycle", name, 1, kind="container")
    with cluster:
        s3 = Client(cluster.address, Signer("ann:user", KEY))
        assert s3.put("/logs").status == 200
        for number in range(20):
            if number == 10:
                assert s3.put("/logs?versioning", VERSIONING).status == 200
            assert s3.put(f"/logs/old/{number}", b"x").status == 200
        assert s3.put("/logs/kept", b"kept").status == 200
        assert s3.put("/logs?lifecycle", configuration(rule(expire(1) + noncurrent(1), prefix("old/")))).status == 200
        until(lambda: len(s3.keys("/logs")) < 21, "the first object expires", 120)
        cluster.crash()
        cluster.start()
        s3 = Client(cluster.address, Signer("ann:user", KEY))
        with cluster.killed(cluster.nodes[0]):
            until(lambda: s3.get("/logs?versions").texts("*/Key") == ["kept"], "all versions are removed", 120, 1)
            assert s3.get("/logs/kept").body == b"kept"
        assert "container-lifecycle" in cluster.objstore("status", tmp_path / "cluster", "--json")[1]
