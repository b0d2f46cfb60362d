"""Root causes and the effect on requests."""

import pytest

from objstore.cluster.health.diagnosis import cause_indexes, request_impact
from objstore.cluster.health.rules import ClusterHealth, HealthProblem, MissingReplicas


def problems(kinds):
    return [HealthProblem(ClusterHealth.DEGRADED, what, "n1", "") for what in kinds.split()]


def left(count, *, is_strong=True):
    return [MissingReplicas("object", 3, {count: 10}, is_strong)]


@pytest.mark.parametrize(
    ("kinds", "expected"),
    [("copies votes disk pass-failed", [2]), ("quarantined copies node", [2, 0]), ("pass-failed votes", [0, 1])],
)
def test_consequences_are_left_out_while_a_failure_explains_them(kinds, expected):
    assert cause_indexes(problems(kinds)) == expected


@pytest.mark.parametrize(
    ("kinds", "copies", "writable", "state"),
    [
        ("node", left(2), [], "served"),
        ("node", left(1), [], "failing"),
        ("node", left(1, is_strong=False), [], "served"),
        ("node", left(0, is_strong=False), [], "failing"),
        ("node votes", left(2), [], "uncertain"),
        ("full", [], left(2), "served"),
        ("full", [], left(1), "failing"),
        ("full", [], None, "uncertain"),
        ("unknown", [], [], "uncertain"),
    ],
)
def test_requests_fail_below_the_quorum(kinds, copies, writable, state):
    assert request_impact(problems(kinds), copies, writable).state == state
