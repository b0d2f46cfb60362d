"""Root causes and the effect on requests."""

import pytest

from objstore.cluster.health.diagnosis import cause_indexes, request_impact, step_for
from objstore.cluster.health.rules import STATE_UNKNOWN, ClusterHealth, HealthProblem, MissingReplicas


def problems(kinds):
    return [HealthProblem(ClusterHealth.DEGRADED, what, "n1", "") for what in kinds.split()]


def left(count, *, is_strong=True):
    return [MissingReplicas("object", 3, {count: 10}, is_strong)]


@pytest.mark.parametrize(
    ("kinds", "expected"),
    [
        ("copies votes disk pass-failed", [2]),
        ("quarantined copies node", [2, 0]),
        ("pass-failed votes handoffs", [1]),
        ("pass-failed", [0]),
        ("unknown unreachable copies", [1]),
        ("unreachable node unknown", [1]),
        ("unusable disk", [1]),
    ],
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
        ("unknown unreachable", left(2), [], "served"),
        ("unknown unreachable", left(1), [], "failing"),
    ],
)
def test_requests_fail_below_the_quorum(kinds, copies, writable, state):
    assert request_impact(problems(kinds), copies, writable).state == state


@pytest.mark.parametrize(("node", "text"), [("n2", "n2: its agent does not respond"), ("n1", STATE_UNKNOWN)])
def test_an_unreachable_node_does_not_explain_what_is_unknown_of_other_nodes(node, text):
    found = [*problems("unreachable"), HealthProblem(ClusterHealth.DEGRADED, "unknown", node, text)]
    assert request_impact(found, left(2), []).state == "uncertain"


@pytest.mark.parametrize(
    ("text", "is_advised"),
    [
        ("drive n1/d1 did not respond within 1.2 s", True),
        ("n1: its drives did not respond within 1.5 s", True),
        ("the configuration cannot be read: /c/etc: line 1", True),
        ("n1: its agent does not respond", False),
        ("the state of other nodes is unknown, because the ring coordinator has not reported yet", False),
        ("n1: /c/cache/n1/object.recon cannot be read (Is a directory)", False),
        ("n1: object.ring.gz was copied there by hand and is kept; to replace it, run: objstore ring push DIR", False),
    ],
)
def test_doctor_is_advised_only_for_what_it_checks(text, is_advised):
    assert ("doctor" in step_for(HealthProblem(ClusterHealth.DEGRADED, "unknown", "n1", text), "/c")) == is_advised
