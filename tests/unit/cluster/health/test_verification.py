"""What status says about the oldest verification."""

import pytest

from objstore.backend.daemon.audit_record import DAY_S, Verification
from objstore.cluster.health.rules import ClusterSnapshot, DriveSnapshot, OtherNodes, health_problems
from objstore.cluster.status.verification import local_verification, verification_lines


def drive(node, days=None, left_days=20):
    found = Verification(None if days is None else days * DAY_S, None if left_days is None else left_days * DAY_S)
    return DriveSnapshot(node, "d1", verification=found)


@pytest.mark.parametrize(
    ("facts", "age_days", "text"),
    [
        ({"disks": (drive("n1", 3), drive("n2", 9))}, 9, "all data within the last 9 days"),
        ({"disks": (DriveSnapshot("n1", "d1"),)}, None, "there is no data yet"),
        ({"disks": (drive("n1", 3), drive("n2"))}, None, "not yet on n2/d1; 1 other drive within the last 3 days"),
        ({"disks": (DriveSnapshot("n1", "d1", "missing"),)}, None, "unknown for n1/d1"),
        ({"disks": (drive("n1", 3),), "uninspected": ("n2",)}, None, "unknown for n2; 1 other drive within"),
        ({"disks": (drive("n1", 3),), "others": OtherNodes(count=2)}, 3, "all data on this machine within the last"),
        ({"disks": tuple(drive(f"n{n}") for n in range(9))}, None, "not yet on n0/d1, n1/d1, n2/d1 and 6 more"),
    ],
)
def test_there_is_an_age_only_if_all_data_is_known_to_be_verified(facts, age_days, text):
    found = local_verification(ClusterSnapshot(**facts)).to_json()
    assert found["age_s"] == (age_days and age_days * DAY_S)
    (line,) = verification_lines({"verification": found})
    assert line.startswith(f"Verified: {text}")


@pytest.mark.parametrize(
    ("disk", "texts"),
    [
        (drive("n1", 29, 1), []),
        (drive("n1", None, 29), []),
        (drive("n1", 400, None), []),
        (drive("n1", 33, -3), ["drive n1/d1 was last verified 33 days ago, and is overdue by 3 days"]),
        (drive("n1", None, -3), ["drive n1/d1 has never been verified completely, and is overdue by 3 days"]),
    ],
    ids=["in time", "new", "no limit", "late", "never"],
)
def test_only_an_overdue_drive_is_a_problem(disk, texts):
    assert [each.text for each in health_problems(ClusterSnapshot(disks=(disk,)), 0)] == texts
