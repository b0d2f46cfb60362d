"""The suggested fix for a drive is a complete command."""

import pytest

from objstore.cluster.health.diagnosis import step_for
from objstore.cluster.health.rules import ClusterSnapshot, DriveSnapshot, health_problems


@pytest.mark.parametrize(
    ("drive", "command"),
    [
        (DriveSnapshot("n2", "d1", "missing: it is gone"), "objstore drive replace --cluster '/my data' n2 d1"),
        (DriveSnapshot("n2", "a;b", "missing"), "objstore drive replace --cluster '/my data' n2 'a;b'"),
        (DriveSnapshot("n2", "d1", size=100, avail=0), "objstore drive add --cluster '/my data' n2 NEW_DRIVE"),
    ],
)
def test_the_command_names_the_directory_node_and_drive(drive, command):
    (problem,) = health_problems(ClusterSnapshot(disks=(drive,)), 0)
    assert step_for(problem, "/my data").endswith(f": {command}")
