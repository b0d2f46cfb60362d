"""The validation of notification rules. The overlaps follow the examples in Amazon's user guide."""

import pytest

from objstore.core.events.targets import target_name_in
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.notification_document import notification_rules_of, render_notification_rules
from tests.support.events import notification, queue_rule

ARN = "arn:objstore:sqs::hook:webhook"
PUT, CREATED, REMOVED = ["s3:ObjectCreated:Put"], ["s3:ObjectCreated:*"], ["s3:ObjectRemoved:*"]


def parse(*rules):
    return notification_rules_of(notification(*rules), iter(map(str, range(1000))).__next__)


@pytest.mark.parametrize(
    ("first", "second", "is_allowed"),
    [
        ({"prefix": "images/"}, {"prefix": "logs/"}, True),
        ({"suffix": ".jpg"}, {"suffix": ".png"}, True),
        ({"prefix": "images", "suffix": ".jpg"}, {"prefix": "images", "suffix": ".png"}, True),
        ({"events": PUT}, {"events": REMOVED}, True),
        ({}, {"prefix": "images"}, False),
        ({"suffix": "jpg"}, {"suffix": "pg"}, False),
        ({"prefix": "images", "suffix": "jpg", "events": CREATED}, {"suffix": "jpg", "events": PUT}, False),
    ],
)
def test_rules_must_not_overlap(first, second, is_allowed):
    rules = queue_rule(ARN, **first), queue_rule(ARN, **second)
    if is_allowed:
        assert notification_rules_of(render_notification_rules(parse(*rules)), str) == parse(*rules)
    else:
        with pytest.raises(S3Error, match="ambiguously defined"):
            parse(*rules)


def test_rules_with_different_targets_may_overlap():
    assert len(parse(queue_rule(ARN), queue_rule("arn:minio:sqs::other:webhook"))) == 2


@pytest.mark.parametrize(
    ("second", "adds_nothing"),
    [
        ({"prefix": "a/", "events": CREATED}, True),
        ({"prefix": "a/b", "events": PUT}, True),
        ({"events": CREATED}, False),
        ({"prefix": "a/", "events": CREATED + REMOVED}, False),
    ],
)
def test_only_a_rule_that_adds_nothing_gets_the_error_that_mc_can_ignore(second, adds_nothing):
    with pytest.raises(S3Error) as caught:
        parse(queue_rule(ARN, CREATED, prefix="a/"), queue_rule(ARN, **second))
    assert ("An object key name filtering rule defined with overlapping" in caught.value.message) == adds_nothing


@pytest.mark.parametrize(
    ("rules", "code"),
    [
        ([queue_rule(ARN, [])], "MalformedXML"),
        (["<Rule/>"], "MalformedXML"),
        ([queue_rule(ARN).replace("<Queue>", "<Endpoint>x</Endpoint><Queue>")], "MalformedXML"),
        ([queue_rule("http://127.0.0.1/hook")], "InvalidArgument"),
        ([queue_rule(ARN, ["s3:objectcreated:put"])], "InvalidArgument"),
        ([queue_rule(ARN, infix="a")], "InvalidArgument"),
        ([queue_rule(ARN, prefix="a", Prefix="b")], "InvalidArgument"),
        ([queue_rule(ARN, prefix="é" * 513)], "InvalidArgument"),
        ([queue_rule(ARN, PUT, "same"), queue_rule(ARN, REMOVED, "same")], "InvalidArgument"),
        ([queue_rule(ARN, prefix=f"{number}/") for number in range(101)], "InvalidArgument"),
        ([queue_rule(ARN, ["s3:Replication:*"])], "NotImplemented"),
        (["<EventBridgeConfiguration/>"], "NotImplemented"),
    ],
)
def test_invalid_documents_are_refused(rules, code):
    with pytest.raises(S3Error) as caught:
        parse(*rules)
    assert caught.value.code == code


@pytest.mark.parametrize(
    ("arn", "name"),
    [
        (ARN, "hook"),
        ("arn:minio:sqs:us-east-1:_:kafka", "_"),
        ("arn:aws:sqs:us-east-1:123456789012:hook", "hook"),
        ("arn:aws:lambda:us-east-1:123456789012:function:hook", "hook"),
        ("arn:aws:sqs:us-east-1:123456789012:kafka", "kafka"),
        ("arn:aws:s3:::hook", None),
        ("arn:objstore:sqs::a/b:webhook", None),
        ("hook", None),
    ],
)
def test_an_arn_names_its_target(arn, name):
    assert target_name_in(arn) == name
