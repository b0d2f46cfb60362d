"""Notification rules on an endpoint without targets. tests/clients/test_events.py covers their delivery."""

import pytest

from tests.support.events import notification, queue_rule

pytestmark = pytest.mark.cluster

CREATED = ["s3:ObjectCreated:*"]


def test_an_empty_configuration_is_accepted_and_returned(main, bucket):
    assert main.put(f"{bucket}?notification", notification()).status == 200
    shown = main.get(f"{bucket}?notification")
    assert (shown.status, shown.texts("*/Event")) == (200, [])


@pytest.mark.parametrize(
    ("body", "code"),
    [
        (b"<NotificationConfiguration>", "MalformedXML"),
        (notification(queue_rule("arn:minio:sqs::unknown:webhook", CREATED)), "InvalidArgument"),
        (notification(queue_rule("arn:minio:sqs::unknown:webhook", ["s3:Unknown"])), "InvalidArgument"),
    ],
    ids=["truncated", "unknown target", "unknown event"],
)
def test_an_invalid_configuration_is_refused(main, bucket, body, code):
    refused = main.put(f"{bucket}?notification", body)
    assert (refused.status, refused.code) == (400, code)


def test_a_missing_bucket_has_no_configuration(main, new_name):
    assert main.put(f"/{new_name()}?notification", notification()).code == "NoSuchBucket"


def test_strangers_can_neither_read_nor_change_the_configuration(alt, nobody, bucket):
    for client in (alt, nobody):
        assert client.put(f"{bucket}?notification", notification()).code == "AccessDenied"
        assert client.get(f"{bucket}?notification").code == "AccessDenied"
        assert client.get(f"{bucket}?notification-targets").code == "AccessDenied"
