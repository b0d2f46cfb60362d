"""Which transition is due for a version, and which documents with transitions are valid."""

import pytest

from objstore.core.lifecycle.plan import LifecyclePlanner, ListedCurrent, ListedVersion
from objstore.core.lifecycle.rules import DAY_S, TRANSITION_MINIMUMS, LifecycleRule, LifecycleRules, Transition
from objstore.core.lifecycle.transitions import MINIMUM_BYTES, next_class
from objstore.core.timestamp import TICKS_PER_SECOND
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.lifecycle_document import render_rules, rules_of_document

TWO_STEPS = LifecycleRule("a", transitions=(Transition("COLD", 90), Transition("WARM", 30)))
TAGGED = LifecycleRule("b", tags=(("k", "v"),), transitions=(Transition("ICE", 100),))


def to(storage_class, **fields):
    return LifecycleRule("c", transitions=(Transition(storage_class, 0),), **fields)


@pytest.mark.parametrize(
    ("rules", "day", "state", "expected"),
    [
        ([TWO_STEPS], 30.5, {}, None),
        ([TWO_STEPS], 31, {}, "WARM"),
        ([TWO_STEPS], 91, {}, "COLD"),
        ([TWO_STEPS], 91, {"present": "COLD"}, None),
        ([TWO_STEPS], 31, {"present": "COLD"}, None),
        ([TWO_STEPS, TAGGED], 101, {}, "COLD"),
        ([TWO_STEPS, TAGGED], 101, {"present": "COLD", "tags": {"k": "v"}}, "ICE"),
        ([TWO_STEPS, TAGGED], 101, {"present": "ICE", "tags": {"k": "v"}}, "ICE"),
        ([to("STANDARD_IA")], 0, {"present": "GLACIER"}, None),
        ([to("GLACIER"), to("STANDARD_IA")], 0, {}, "GLACIER"),
        ([to("GLACIER")], 0, {"size": MINIMUM_BYTES - 1}, None),
        ([to("GLACIER", size_above=1)], 0, {"size": 2}, "GLACIER"),
        ([to("GLACIER")], 0, {"size": 2, "minimum": TRANSITION_MINIMUMS[1]}, "GLACIER"),
        ([to("GLACIER_IR")], 0, {"size": 2, "minimum": TRANSITION_MINIMUMS[1]}, None),
    ],
)
def test_the_class_that_is_due(rules, day, state, expected):
    present, planner = (
        state.get("present", "STANDARD"),
        LifecyclePlanner(day * DAY_S, DAY_S, state.get("minimum", TRANSITION_MINIMUMS[0])),
    )
    plan = planner.plan(rules, "k", ListedCurrent(0, state.get("size", MINIMUM_BYTES), None, present), ())
    assert [next_class(due.deciding_rule(state.get("tags", {})), present) for due in plan] == [expected] * bool(
        expected
    )


def test_noncurrent_versions_count_from_their_successors_and_the_newest_stay():
    day = int(DAY_S) * TICKS_PER_SECOND
    versions = [ListedVersion(str(age), age * day, age * day, MINIMUM_BYTES, age == 3) for age in (20, 19, 18, 4, 3, 2)]
    rule = LifecycleRule("a", noncurrent_transitions=(Transition("COLD", 1, kept_versions=1),))
    plan = LifecyclePlanner(20 * DAY_S).plan([rule], "k", ListedCurrent(20 * day, 0, "20"), versions)
    assert [due.version.id for due in plan] == ["4", "2"]


def test_transitions_survive_both_formats():
    noncurrent = (Transition("COLD", 0, kept_versions=3),)
    rules = [
        TWO_STEPS,
        LifecycleRule("d", transitions=(Transition("COLD", date_s=86400),), noncurrent_transitions=noncurrent),
    ]
    assert rules_of_document(render_rules(rules), str) == rules
    assert LifecycleRules.load(LifecycleRules(rules).dump()) == LifecycleRules(rules)


@pytest.mark.parametrize(
    ("transitions", "days", "code"),
    [
        ([Transition("STANDARD", 1)], None, "InvalidStorageClass"),
        ([Transition("CO LD", 1)], None, "InvalidStorageClass"),
        ([Transition("COLD", -1)], None, "InvalidArgument"),
        ([Transition("COLD", 1, 86400)], None, "MalformedXML"),
        ([Transition("COLD", 30)], 30, "InvalidArgument"),
        ([Transition("COLD", 31)], 30, "InvalidArgument"),
        ([Transition("COLD", date_s=86400)], 30, "InvalidRequest"),
        ([Transition("COLD", 1), Transition("COLD", 2)], None, "InvalidRequest"),
        ([Transition("COLD", 1), Transition("WARM", 1)], None, "InvalidArgument"),
    ],
)
def test_invalid_transitions_are_refused(transitions, days, code):
    with pytest.raises(S3Error) as refused:
        rules_of_document(render_rules([LifecycleRule("a", days=days, transitions=tuple(transitions))]), str)
    assert refused.value.code == code
