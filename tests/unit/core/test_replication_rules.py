"""Which destinations want a change, and how rules and targets are stored."""

import json

import pytest

from objstore.core.bucket_replication.progress import selection_of
from objstore.core.bucket_replication.rules import (
    REPLICATION,
    BucketChange,
    ChangeKind,
    Destination,
    ReplicationRule,
    ReplicationRules,
    own_replication,
    replication_sysmeta,
    stored_replication,
)
from objstore.core.bucket_replication.targets import ReplicationTarget, dump_targets, load_targets
from objstore.core.long_values import split_long_value

VERSION, METADATA, MARKER, DELETION = ChangeKind
TARGET = ReplicationTarget("t", "s3", "https://inner.example:9000", "key", "the-secret", accounts=("AUTH_a",))


def rule(name="r", bucket="b", **fields):
    return ReplicationRule(name, "t", bucket, **fields)


@pytest.mark.parametrize(
    ("fields", "change", "is_wanted"),
    [
        ({}, (VERSION, "k", 5), True),
        ({"is_enabled": False}, (VERSION, "k", 5), False),
        ({"prefix": "a/"}, (VERSION, "a/k", 5), True),
        ({"prefix": "a/"}, (VERSION, "ab", 5), False),
        ({"tags": (("a", "1"), ("b", ""))}, (VERSION, "k", 5, {"a": "1", "b": "", "c": "3"}), True),
        ({"tags": (("a", "1"), ("b", ""))}, (VERSION, "k", 5, {"a": "1"}), False),
        ({"since_s": 6}, (VERSION, "k", 5), False),
        ({"since_s": 6, "copies_existing": True}, (VERSION, "k", 5), True),
        ({}, (MARKER, "k", 5), False),
        ({"form": "Prefix"}, (MARKER, "k", 5), True),
        ({"form": "Prefix", "copies_markers": False}, (MARKER, "k", 5), False),
        ({"copies_markers": True}, (MARKER, "k", 5), True),
        ({"form": "Prefix", "copies_markers": True}, (DELETION, "k", 5), False),
        ({"copies_deletions": True}, (DELETION, "k", 5), True),
        ({"copies_replica_changes": True}, (VERSION, "k", 5, {}, True), False),
        ({"copies_replica_changes": True}, (METADATA, "k", 5, {}, True), True),
        ({}, (METADATA, "k", 5, {}, True), False),
        ({"is_site": True}, (DELETION, "k", 5, {}, True), True),
    ],
)
def test_a_rule_wants_only_what_it_names(fields, change, is_wanted):
    assert bool(ReplicationRules([rule(**fields)]).wanting(BucketChange(*change))) == is_wanted


def test_the_highest_priority_decides_for_each_destination():
    low, high = rule("low", priority=1, copies_markers=True), rule("high", priority=2, prefix="a")
    other = rule("other", "c", copies_markers=True)
    rules = ReplicationRules([low, other, high])
    assert rules.wanting(BucketChange(VERSION, "a", 1)) == {high.destination: high, other.destination: other}
    assert list(rules.wanting(BucketChange(MARKER, "a", 1)).values()) == [other]
    assert list(rules.wanting(BucketChange(MARKER, "b", 1)).values()) == [low, other]


def test_an_edited_or_renamed_rule_keeps_its_time_and_the_rules_of_sites_stay():
    site = rule("site", "s", is_site=True)
    former = ReplicationRules([rule("a", prefix="a", since_s=1), rule("b", prefix="b", since_s=2), site])
    wanted = [rule("a", is_enabled=False), rule("new", prefix="b"), rule("b", "elsewhere", prefix="b")]
    rules = ReplicationRules(wanted).replacing(former, 9)
    assert [each.since_s for each in rules.rules[:3]] == [1, 2, 9] and rules.rules[3:] == (site,)
    assert own_replication(replication_sysmeta(rules, {})).rules == rules.rules[:3]


def test_a_thousand_rules_are_stored_and_their_pieces_are_removed():
    rules = [rule(f"rule-{n}", priority=n, prefix=f"{n * 7919}/", tags=(("ü", "1"),), since_s=1e9) for n in range(1000)]
    sysmeta = replication_sysmeta(ReplicationRules(rules, "role"), {})
    assert len(sysmeta) > 1 and stored_replication(sysmeta) == ReplicationRules(rules, "role")
    assert replication_sysmeta(ReplicationRules(()), sysmeta | {"other": "x"}) == dict.fromkeys(sysmeta, "")


def test_a_field_of_a_later_release_is_not_ignored():
    text = json.dumps({"role": "", "rules": [{"id": "r", "target": "t", "bucket": "b", "suffix": ".jpg"}]})
    with pytest.raises(ValueError, match="suffix"):
        stored_replication(split_long_value(REPLICATION, text))
    assert load_targets(dump_targets({"t": TARGET})) == {"t": TARGET}
    with pytest.raises(ValueError, match="limit"):
        load_targets(dump_targets({"t": TARGET}).replace(b'"region"', b'"limit"'))


def test_a_target_serves_only_its_accounts_and_hides_its_address():
    assert TARGET.serves("AUTH_a", "s", Destination("t", "b")) and not TARGET.serves(
        "AUTH_b", "s", Destination("t", "b")
    )
    assert TARGET.without_address("inner.example:9000: refused at https://inner.example:9000/b") == "t: refused at t/b"
    assert "the-secret" not in repr(TARGET)


@pytest.mark.parametrize(("setting", "is_copied"), [(None, True), (True, True), (False, False)])
def test_only_an_explicit_disabled_excludes_kms_objects(setting, is_copied):
    plain = ReplicationRule("r", "t", "b")
    rules = ReplicationRules([ReplicationRule("r", "t", "b", copies_kms_objects=setting)])
    assert rules.wanting(BucketChange(ChangeKind.VERSION, "k", 1))
    assert bool(rules.wanting(BucketChange(ChangeKind.VERSION, "k", 1, uses_kms=True))) == is_copied
    # Another selection starts a comparison, which copies what the earlier one has left out.
    assert (selection_of(rules.rules[0]) == selection_of(plain)) == is_copied


def test_authors_are_stored_where_release_0_4_ignores_them():
    rules = ReplicationRules(ReplicationRule(name, "t", "b", author=name[1:]) for name in ("1ann", "2", "3ann"))
    assert ReplicationRules.load(rules.dump()) == rules
    assert {name for each in json.loads(rules.dump())["rules"] for name in each} == {"id", "target", "bucket"}
