"""One drive goes back in time while its node's directory does not."""

import os
import shutil
import time

import pytest

from tests.damage.copies import copy_directory
from tests.support.cluster import Cluster, objstore, until


@pytest.fixture
def cluster(tmp_path):
    cluster = Cluster(tmp_path / "c", nodes=3)
    cluster.wait_for_slow_nodes()
    try:
        cluster.start()
        until(lambda: len(records(cluster)) == 3, "the replicators have recorded the drive")
        assert cluster.request("PUT", "/box")[0] == cluster.request("PUT", "/box/k", b"old")[0] == 201
        yield cluster
    finally:
        cluster.close()


def records(cluster):
    return list(cluster.directory.cache("n1").glob("votes-d1-*"))


def take_snapshot(cluster, snapshot):
    """A snapshot keeps the inodes, by which a node recognizes its drives."""
    drive = cluster.device_path("n1")
    with cluster.frozen("n1"):
        copy_directory(drive, snapshot)
        for state in ("votes/accounts", "votes/containers", "votes/objects"):
            (snapshot / state).unlink()
            (snapshot / state).hardlink_to(drive / state)


def roll_back(cluster, snapshot):
    shutil.rmtree(cluster.device_path("n1"))
    snapshot.rename(cluster.device_path("n1"))


def test_a_drive_from_a_recent_snapshot_does_not_count_towards_a_majority(cluster, tmp_path):
    take_snapshot(cluster, tmp_path / "snapshot")
    cluster.kill_node("n2")
    until(lambda: cluster.request("PUT", "/box/k", b"new")[0] == 201, "the object is overwritten")
    cluster.stop()
    roll_back(cluster, tmp_path / "snapshot")
    cluster.start("--no-daemons")
    cluster.kill_node("n3")
    assert cluster.request("GET", "/box/k")[0] == 503
    cluster.start_node("n3")
    until(lambda: cluster.request("GET", "/box/k")[::2] == (200, b"new"), "the object is served")


@pytest.mark.long
def test_a_drive_from_a_snapshot_that_is_older_than_the_tombstones_is_not_used(cluster, tmp_path):
    take_snapshot(cluster, tmp_path / "snapshot")
    cluster.stop()
    for record in records(cluster):
        os.utime(record, (time.time() + 8 * 86400,) * 2)
    roll_back(cluster, tmp_path / "snapshot")
    cluster.start()
    assert "could bring back deleted objects" in objstore("status", cluster.directory.root)[1]
    cluster.stop()

    for record in records(cluster):
        record.unlink()
    cluster.start()
    assert "could bring back" not in objstore("status", cluster.directory.root)[1]
