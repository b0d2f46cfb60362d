"""Lifecycle rules in a cluster that `objstore up` runs."""

import os
import signal

import pytest

from tests.cluster.test_metrics import samples, sum_of
from tests.promises import directories, releases
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support import encryption
from tests.support.cluster import Cluster, is_alive, until
from tests.support.lifecycle import configuration, expire, expire_on, noncurrent, prefix, rule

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


def test_a_daemon_that_is_killed_during_a_pass_loses_nothing_and_its_successor_reports_metrics(tmp_path):
    def metric(result):
        (port,) = next(each.ports for each in cluster.processes() if each.role == "container")
        found = samples(cluster, ("127.0.0.1", port))
        return sum_of(found, "objstore_daemon_items_total", daemon="container-lifecycle", result=result)

    cluster = Cluster(tmp_path / "cluster", nodes=1, replicas=1)
    cluster.add_user("ann:user", KEY, ".admin")
    for name, value in (("interval", 1), ("removal_concurrency", 1)):
        cluster.configure("container-lifecycle", name, value, kind="container")
    names = [f"old/{number:03}" for number in range(100)]
    with cluster:
        s3 = Client(cluster.address, Signer("ann:user", KEY))
        assert s3.put("/logs").status == 200
        for name in (*names, "kept"):
            assert s3.put(f"/logs/{name}", name.encode()).status == 200
        # The daemon now has to copy each object to a version, store a delete marker, and delete the object.
        assert s3.put("/logs?versioning", VERSIONING).status == 200
        assert s3.put("/logs?lifecycle", configuration(rule(expire_on("2020-01-01"), prefix("old/")))).status == 200
        left = len(names)
        for _ in range(2):
            until(lambda left=left: len(s3.keys("/logs")) < left - 2, "the pass removes objects", 120)
            (pid,) = cluster.pids(role="daemons")
            os.kill(pid, signal.SIGKILL)
            until(lambda pid=pid: not is_alive(pid), "the daemon has ended")
            left = len(s3.keys("/logs"))
            assert left > 4, "the pass ended before it was killed"
        until(lambda: s3.keys("/logs") == ["kept"], "the restarted daemon finishes the pass", 120)
        assert [s3.get(f"/logs/{name}", versionId="null").body.decode() for name in names] == names
        until(lambda: metric("expired"), "the metrics count the removals")
        assert metric("expired") <= len(names) and metric("buckets") >= 1 and metric("failures") == 0


def test_a_directory_of_a_release_without_the_daemon_gains_it(tmp_path, directory_ports):
    root = directories.unpack(releases.OLDEST, tmp_path)
    assert not any("lifecycle" in path.read_text() for path in root.rglob("*.conf"))
    with Cluster(root) as cluster:
        rules = configuration(rule(expire_on("2020-01-01"), prefix("old")))
        for path in ("/aging", "/aging/old", "/aging/kept"):
            assert cluster.request("PUT", path)[0] == 201
        assert cluster.request("POST", "/aging", rules, query="?s3=lifecycle&method=PUT")[0] == 200
        cluster.stop()
        cluster.start()  # The first pass of the daemons runs at once, and the next only after five minutes.
        until(lambda: cluster.request("GET", "/aging")[2] == b"kept\n", "the object expires", 120)
