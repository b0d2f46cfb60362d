"""The policies that protect a bucket during a pass, and the comparison of locks."""

import json

import pytest

from objstore.client.copying.s3.attributes import HOLD, RETENTION, covers
from objstore.client.errors import ClientError
from objstore.migrate.importing.s3.restrictions import read_denials, tightened
from tests.support.iam import allow, deny, policy

READS = ["s3:GetObject", "s3:GetObjectVersion"]


def statements(text):
    return json.loads(text)["Statement"] if text else []


@pytest.mark.parametrize(
    ("statement", "actions"),
    [
        (deny("*"), READS),
        (deny(["s3:PutObject", "S3:get*"]), READS),
        (deny("s3:GetObject"), READS[:1]),
        (deny("s3:PutObject"), []),
        (allow("s3:GetObject"), []),
        ({"Effect": "Deny", "NotAction": "s3:GetObject", "Resource": "*"}, READS[1:]),
        ({"Effect": "Deny", "NotAction": ["s3:Get*"], "Resource": "*"}, []),
    ],
)
def test_a_first_policy_denies_only_the_reads(statement, actions):
    expected = [deny(actions)] if actions else []
    assert statements(read_denials(policy(statement))) == expected
    assert statements(read_denials(json.dumps({"Statement": statement}))) == expected


@pytest.mark.parametrize("text", ["<html>", "[]", "{}", '{"Statement": [1]}'])
def test_a_policy_that_cannot_be_parsed_is_not_taken_for_one_without_denials(text):
    with pytest.raises(ClientError):
        read_denials(text)


def test_a_tightened_policy_has_all_denials_and_the_common_grants():
    old = policy(allow("kept", Sid="a"), allow("withdrawn"), deny("lifted", Sid="b"))
    new = policy(allow("kept", Sid="b"), allow("added"), deny("added", Sid="a"))
    assert statements(tightened(old, new)) == [allow("kept"), deny("lifted"), deny("added")]
    assert statements(tightened(old, "")) == [deny("lifted")]


@pytest.mark.parametrize(
    ("name", "lock", "other", "expected"),
    [
        (HOLD, "ON", "", True),
        (HOLD, "", "ON", False),
        (RETENTION, "", "COMPLIANCE 2001-01-01T00:00:00Z", True),
        (RETENTION, "", "GOVERNANCE 2090-01-01T00:00:00Z", False),
        (RETENTION, "GOVERNANCE 2090-01-01T00:00:00Z", "GOVERNANCE 2090-01-01T00:00:00.500Z", True),
        (RETENTION, "GOVERNANCE 2090-01-01T00:00:00Z", "GOVERNANCE 2090-01-01T00:00:01Z", False),
        (RETENTION, "GOVERNANCE 2091-01-01T00:00:00Z", "COMPLIANCE 2090-01-01T00:00:00Z", False),
        (RETENTION, "COMPLIANCE 2090-01-01T00:00:00Z", "GOVERNANCE 2090-01-01T00:00:00Z", True),
    ],
)
def test_a_lock_covers_one_that_is_neither_longer_nor_stricter(name, lock, other, expected):
    assert covers(name, lock, other) == expected
