"""The partitions left to move according to the drives and rings, and the estimated time to finish."""

import pytest

from objstore.admin.reports.moves import MoveRateEstimator, left_to_move
from objstore.admin.rings import RingAdmin
from objstore.cluster.directory import ClusterDirectory
from objstore.ring.formats.ring_file import load
from tests.support.cluster import objstore


@pytest.fixture
def directory(tmp_path):
    root = tmp_path / "c"
    code, _, error = objstore("init", root, "--nodes", 2, "--replicas", 1, "--port", 0, "--part-power", 4)
    assert code == 0, error
    return ClusterDirectory(root)


def put_partitions(directory, node, kind, partitions):
    for partition in partitions:
        (directory.nodes / node / "d1" / kind / str(partition)).mkdir(parents=True)


def test_partitions_that_the_ring_has_elsewhere_are_to_move(directory):
    put_partitions(directory, "n1", "objects", range(16))
    (directory.nodes / "n1" / "d1" / "objects" / "auditor_status_ALL.json").touch()
    (row,) = load(directory.etc / "object.ring.gz").rows
    port = RingAdmin(directory).nodes["n1"].object_port
    own = next(device.id for device in load(directory.etc / "object.ring.gz").devices if device.port == port)
    elsewhere = 16 - list(row).count(own)
    assert 0 < elsewhere < 16
    admin = RingAdmin(directory)
    assert left_to_move(admin.servers, admin.rings) == {("n1", "d1"): elsewhere, ("n2", "d1"): 0}


def test_of_a_drained_drive_all_are_to_move(directory):
    put_partitions(directory, "n1", "containers", range(16))
    assert objstore("drive", "drain", directory.root, "n1", "d1", "--yes")[0] == 0
    assert left_to_move(RingAdmin(directory).servers, RingAdmin(directory).rings)["n1", "d1"] == 16


def test_the_time_that_is_left_follows_from_what_has_moved():
    now = [100.0]
    pace = MoveRateEstimator(lambda: now[0])

    def left_s(partitions, at):
        now[0] = at
        return pace.left_s({("n1", "d1"): partitions - 1, ("n2", "d1"): 1} if partitions else {})

    assert left_s(0, 100) == 0
    assert left_s(50, 110) is None
    assert left_s(40, 120) == 40
    assert left_s(10, 130) == 5
    # A further change: what was moved before it tells nothing.
    assert left_s(60, 140) is None
    assert left_s(30, 150) == 10
    assert left_s(0, 160) == 0
