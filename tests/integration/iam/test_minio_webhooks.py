"""The routes of `mc admin config` and `mc admin service`. tests/clients/test_minio_admin.py runs the real mc."""

import pytest

from objstore.cluster.event_targets.addresses import TargetAddress, unseal
from objstore.core.events.targets import DROP, EventTarget
from objstore.core.wire.event_queue import target_row
from objstore.http.wsgi.events import EVENTS
from objstore.http.wsgi.internal_client import InternalClient
from objstore.runtime.clock import SystemClock
from objstore.runtime.minio_bodies import BodyAlgorithm, decrypt_body, encrypt_body
from tests.support.events import notification, queue_rule
from tests.support.iam import OWNER, new_name
from tests.support.minio_admin import Admin

URL = "http://127.0.0.1:1/events?a=b&queue_limit=1"
"""No daemon runs in these tests, so nothing is sent there."""
BAD = "XMinioConfigError"


@pytest.fixture(scope="module")
def root(site):
    return Admin(site, "main:root")


@pytest.fixture(scope="module")
def queues(site):
    return InternalClient(site.system.app, "test").services()[EVENTS]


@pytest.fixture
def name(root):
    found = new_name("hook")
    yield found
    send(root, f"notify_webhook:{found}", "DELETE", "del-config-kv")


def send(admin, text, method="PUT", route="set-config-kv"):
    return admin.code(method, route, encrypt_body(admin.signer.secret, text.encode(), BodyAlgorithm.PBKDF2_AES))


def test_a_webhook_keeps_the_keys_that_a_later_request_omits_and_never_shows_its_token(root, queues, name):
    assert send(root, f'notify_webhook:{name} endpoint="{URL}" auth_token=Basic a2V5== comment=two words') == ""
    assert send(root, f"notify_webhook:{name} queue_limit=7 queue_dir=/events") == ""
    target = queues.registry({}).live[name]
    assert (target.backlog_limit, target.when_full, target.has_minio_format) == (7, DROP, True)
    assert unseal(target, queues.secrets) == TargetAddress(URL, "Basic a2V5==")
    shown = decrypt_body("secret", root.attempt("GET", "get-config-kv", key=f"notify_webhook:{name}").body).decode()
    assert f"endpoint={URL} queue_limit=7 " in shown and "a2V5" not in shown


def test_a_disabled_webhook_loses_its_backlog_and_keeps_its_address(site, root, queues, name):
    bucket, arn = site.bucket(), f"arn:minio:sqs::{name}:webhook"
    assert send(root, f"notify_webhook:{name} endpoint={URL}") == ""
    assert site.s3(OWNER, "PUT", f"/{bucket}?notification", notification(queue_rule(arn))).status == 200
    assert site.s3(OWNER, "PUT", f"/{bucket}/k").status == 200
    assert len(queues.entries({}, name, "", 10)[0]) == 1 and arn in root("GET", "info")["sqsARN"]
    assert send(root, f"notify_webhook:{name} enable=off") == ""
    assert queues.entries({}, name, "", 10)[0] == [] and arn not in root("GET", "info")["sqsARN"]
    assert send(root, f"notify_webhook:{name} enable=on") == ""
    assert unseal(queues.registry({}).live[name], queues.secrets).url == URL


@pytest.mark.parametrize(
    ("rest", "code"),
    [
        ("", BAD),
        ("queue_limit=1", BAD),
        ("endpoint=redis://127.0.0.1?list=a", BAD),
        ("endpoint=http://[", BAD),
        (f"endpoint={URL} queue_limit=-1", BAD),
        (f"endpoint={URL} enable=maybe", BAD),
        (f"endpoint={URL} unknown=1", BAD),
        (f"endpoint={URL} auth_token=a\rb", BAD),
        (f"endpoint={URL}\nnotify_webhook:a/b endpoint={URL}", BAD),
        (f"endpoint={URL} client_cert=/a.crt", "NotImplemented"),
        (f"endpoint={URL}\nnotify_kafka:a brokers=127.0.0.1:1", "NotImplemented"),
    ],
)
def test_a_refused_request_stores_nothing(root, queues, name, rest, code):
    assert send(root, f"notify_webhook:{name} {rest}") == code
    assert name not in queues.registry({}).targets


def test_a_target_of_objstore_events_cannot_be_replaced(root, queues, name):
    own = EventTarget(name, "kafka", "sealed", accounts=("AUTH_nobody",))
    queues.store({}, [target_row(own, SystemClock().now())])
    assert send(root, f"notify_webhook:{name} endpoint={URL}") == BAD
    assert send(root, f"notify_webhook:{name}", "DELETE", "del-config-kv") == BAD
    assert root.code("GET", "get-config-kv", key=f"notify_webhook:{name}") == BAD
    assert queues.registry({}).live[name] == own


def test_only_a_cluster_administrator_reaches_the_webhooks(site, name):
    for admin in (Admin(site), Admin(site, Admin(site).user("consoleAdmin"))):
        assert send(admin, f"notify_webhook:{name} endpoint={URL}") == "AccessDenied"
        assert send(admin, f"notify_webhook:{name}", "DELETE", "del-config-kv") == "AccessDenied"
        assert admin.code("GET", "get-config-kv", key="notify_webhook") == "AccessDenied"


def test_a_restart_is_confirmed_and_a_stop_is_refused(root):
    assert root("POST", "service", action="restart")["action"] == "restart"
    assert [root.code("POST", "service", action=each) for each in ("stop", "freeze")] == ["NotImplemented"] * 2
