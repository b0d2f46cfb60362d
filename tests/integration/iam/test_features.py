"""Identity policies together with object lock, notifications, websites, lifecycle rules, forms and large objects."""

import base64
import hashlib
import json

import pytest

from objstore.core.events.targets import EventTarget
from objstore.core.wire.event_queue import target_row
from objstore.http.wsgi.events import EVENTS
from objstore.http.wsgi.internal_client import InternalClient
from objstore.runtime.clock import SystemClock
from tests.s3.forms import CONTENT_TYPE, form_body, signed_fields
from tests.support.both_apis import Site
from tests.support.events import notification, queue_rule
from tests.support.iam import Iam, allow, new_name, policy, trusting
from tests.support.lifecycle import configuration, expire, rule

pytestmark = pytest.mark.long

LOCK = b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>"
RETENTION = b"<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>2100-01-01T00:00:00Z</RetainUntilDate></Retention>"
WEBSITE = b"<WebsiteConfiguration><IndexDocument><Suffix>index.html</Suffix></IndexDocument></WebsiteConfiguration>"
REQUESTS = {
    "s3:PutBucketObjectLockConfiguration": ("PUT", "?object-lock", LOCK),
    "s3:GetBucketObjectLockConfiguration": ("GET", "?object-lock", b""),
    "s3:PutObjectRetention": ("PUT", "/a?retention", RETENTION),
    "s3:PutObjectLegalHold": ("PUT", "/a?legal-hold", b"<LegalHold><Status>ON</Status></LegalHold>"),
    "s3:PutBucketNotification": ("PUT", "?notification", notification()),
    "s3:GetBucketNotification": ("GET", "?notification-targets", b""),
    "s3:PutBucketWebsite": ("PUT", "?website", WEBSITE),
    "s3:DeleteBucketWebsite": ("DELETE", "?website", b""),
    "s3:PutLifecycleConfiguration": ("PUT", "?lifecycle", configuration(rule(expire(30)))),
}


def all_but(action):
    return {"Effect": "Allow", "NotAction": action, "Resource": "*"}


@pytest.mark.parametrize("action", REQUESTS)
def test_a_request_needs_its_own_action_and_no_other(nodes, action):
    site = Site(nodes.proxy(consistency="strong"))  # Object lock needs it.
    iam = Iam(site)
    (method, target, body), bucket = REQUESTS[action], site.bucket(x_amz_bucket_object_lock_enabled="true")
    site.s3("main:owner", "PUT", f"/{bucket}/a", b"content")
    role, digest = iam.role(trusting({"AWS": "main"}), allow("*")), base64.b64encode(hashlib.md5(body).digest())
    for statement, expected in ((all_but(action), {403}), (allow(action), {200, 204})):
        for signer in (
            iam.user(statement)[1],
            iam.user(allow("*"), PermissionsBoundary=iam.managed(statement))[1],
            iam.sts("AssumeRole", RoleArn=role, Policy=policy(statement)).signer,
        ):
            assert site.s3(signer, method, f"/{bucket}{target}", body, content_md5=digest.decode()).status in expected


def test_a_form_has_the_current_permissions_of_its_signer(site, iam, bucket):
    name, signer = iam.user(allow("s3:PutObject", f"arn:aws:s3:::{bucket}/inbox/*"))

    def post(key):
        body = form_body([*signed_fields(signer, f"/{bucket}", {"key": key}).items(), ("file", b"content", "a.txt")])
        return site.s3(None, "POST", f"/{bucket}", body, content_type=CONTENT_TYPE).status

    assert [post("inbox/a"), post("other/a")] == [204, 403]
    iam("UpdateAccessKey", UserName=name, AccessKeyId=signer.access, Status="Inactive")
    assert post("inbox/a") == 403


def test_a_large_object_names_the_cause_if_its_segments_may_not_be_read(site, iam, bucket):
    segments = site.bucket()
    site.swift("main:owner", "PUT", f"/{segments}/1", b"content")
    manifest = json.dumps([{"path": f"/{segments}/1"}]).encode()
    site.swift("main:owner", "PUT", f"/{bucket}/large", manifest, "multipart-manifest=put")
    refused = site.s3(iam.user(allow("s3:*", f"arn:aws:s3:::{bucket}/*"))[1], "GET", f"/{bucket}/large")
    assert (refused.status, b"may not be read" in refused.body) == (409, True)


def test_an_event_names_the_user_or_the_role(nodes, site, iam):
    app = nodes.proxy().app
    environ = InternalClient(app.at_the_edge(app), "test").services()
    target, bucket = EventTarget(new_name("target"), "webhook"), site.bucket()
    environ[EVENTS].store(environ, [target_row(target, SystemClock().now())])
    assert site.s3("main:owner", "PUT", f"/{bucket}?notification", notification(queue_rule(target.arn))).status == 200
    (user, signer), role = iam.user(allow("s3:PutObject")), iam.role(trusting({"AWS": "main"}), allow("s3:PutObject"))
    for each in (signer, iam.sts("AssumeRole", RoleArn=role).signer, iam.user()[1]):
        site.s3(each, "PUT", f"/{bucket}/a", b"content")
    queued = environ[EVENTS].entries(environ, target.name, "", 10)[0]
    assert [each.event.principal for each in queued] == [f"main:{user}", f"main:role/{role.rpartition('/')[2]}"]
