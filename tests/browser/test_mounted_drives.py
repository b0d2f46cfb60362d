"""On a store whose drives are mounted anywhere, the console takes paths, and the data lands on those drives."""

from contextlib import ExitStack

import pytest

from tests.browser.conftest import restless_cluster
from tests.support.cluster import until
from tests.support.drive_objects import DriveObjects
from tests.support.mounts import Mount

pytestmark = pytest.mark.long
PATIENCE_S = 180


@pytest.fixture
def disks(tmp_path):
    with ExitStack() as stack:
        yield [
            stack.enter_context(Mount(tmp_path, tmp_path / "mnt" / name, "ext4", 400 << 20)).point for name in "abcd"
        ]


@pytest.fixture
def cluster(tmp_path, disks):
    with restless_cluster(tmp_path / "c", nodes=1, replicas=2, options=["--drives", *disks[:2]]) as found:
        found.request("PUT", "/c")
        for number in range(24):
            assert found.request("PUT", f"/c/{number}", b"x")[0] == 201
        yield found


def plan(operator, text):
    operator.types("New drive", str(text))
    operator.presses("Show the plan")


def count_on(disk):
    return len(DriveObjects(disk / "objstore-data").bodies())


def test_a_drive_is_added_by_its_path_and_a_typo_creates_nothing(operator, cluster, disks):
    operator.presses("Add a drive to n1")
    plan(operator, "c")
    operator.sees("give the path at which the new drive is mounted")
    plan(operator, f"{disks[2]}c")
    operator.sees("the directory does not exist on n1")
    plan(operator, f" {disks[2]}/ ")
    operator.sees(f"objstore drive add --cluster {cluster.directory.root} n1 {disks[2]}")
    operator.presses("Add")
    until(lambda: count_on(disks[2]) > 0, "objects arrive on the new drive", PATIENCE_S)
    assert [path.is_symlink() for path in (cluster.directory.nodes / "n1").iterdir()] == [True] * 3
    assert sorted(disks[0].parent.iterdir()) == disks and operator.complaints() == []


def test_a_drive_is_replaced_by_one_at_another_path(operator, disks):
    operator.presses("Drive n1/a")
    operator.presses("Replace")
    plan(operator, disks[3])
    operator.sees(f"d keeps its data in {disks[3]}")
    operator.presses("Replace")
    until(lambda: count_on(disks[3]) == 24, "the new drive has all objects", PATIENCE_S)
