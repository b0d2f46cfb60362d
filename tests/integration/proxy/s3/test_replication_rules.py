"""Replication rules and targets through a complete pipeline. The other store is another account, over a socket."""

import json
import logging
import socket
from types import SimpleNamespace

import pytest

from objstore.http.server.listener import Server
from objstore.runtime import green
from objstore.runtime.minio_bodies import BodyAlgorithm, encrypt_body
from tests.support.both_apis import USERS, Site
from tests.support.iam import OWNER, allow, new_name
from tests.support.minio_admin import Admin

OPERATOR, STRANGER, REMOTE = "cluster:admin", "alt:owner", "remote:owner"
REMOTE_SECRET = "secret-of-the-other-store"
VERSIONING = "<VersioningConfiguration><Status>{}</Status></VersioningConfiguration>"
LOCKED = {"x_amz_bucket_object_lock_enabled": "true"}


@pytest.fixture(scope="module")
def site(nodes):
    users = {"user_cluster_admin": "secret .admin .reseller_admin", "user_remote_owner": f"{REMOTE_SECRET} .admin"}
    found = Site(nodes.proxy(), USERS | users)
    found.iam_keys[REMOTE] = SimpleNamespace(access=REMOTE, secret=REMOTE_SECRET)
    return found


@pytest.fixture(scope="module")
def other(site):
    """The other store. `requests` has the path of each request that it has received."""
    requests = []

    def app(environ, start_response):
        requests.append(environ["PATH_INFO"])
        return site.app(environ, start_response)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        server = Server(listener, app, logger=logging.getLogger("test"))
        task, authority = green.spawn(server.serve), f"127.0.0.1:{listener.getsockname()[1]}"
        yield SimpleNamespace(authority=authority, requests=requests)
        server.drain(0)
        task.kill()


def remote_bucket(site, **headers):
    name, token = new_name("remote"), {"x-auth-token": site._token(REMOTE)}
    assert site.put(f"/v1/AUTH_remote/{name}", {**token, **headers}).status == 201
    return name


def targets(site, action="", who=OPERATOR, **fields):
    method, body = ("POST", json.dumps(fields).encode()) if action else ("GET", b"")
    return site.swift(who, method, "", body, f"replication-targets={action}")


@pytest.fixture
def target(site, other):
    name, login = new_name("target"), {"access_key": REMOTE, "secret": REMOTE_SECRET}
    added = targets(site, "add", name=name, endpoint=f"http://{other.authority}", **login)
    assert added.status == 200, added.body
    yield name
    targets(site, "remove", name=name)


def put_rule(site, bucket, target, remote, who=OWNER, status="Enabled"):
    destination = f"<Destination><Bucket>arn:minio:replication::{target}:{remote}</Bucket></Destination>"
    body = f"<ReplicationConfiguration><Rule><Status>{status}</Status>{destination}</Rule></ReplicationConfiguration>"
    return site.s3(who, "PUT", f"/{bucket}?replication", body.encode())


def set_remote_target(admin, bucket, authority, remote, **more):
    credentials = {"accessKey": REMOTE, "secretKey": REMOTE_SECRET}
    fields = {"endpoint": authority, "targetbucket": remote, "type": "replication", "credentials": credentials, **more}
    body = encrypt_body(admin.signer.secret, json.dumps(fields).encode(), BodyAlgorithm.PBKDF2_AES)
    return admin.attempt("PUT", "set-remote-target", body, bucket=bucket)


def test_rules_are_stored_and_removed_and_objects_have_a_status_meanwhile(site, target):
    bucket, remote = site.bucket(), remote_bucket(site)
    site.s3(OWNER, "PUT", f"/{bucket}/old", b"x")
    assert put_rule(site, bucket, target, remote).status == 200
    site.s3(OWNER, "PUT", f"/{bucket}/new", b"x")

    def status(key):
        return site.s3(OWNER, "HEAD", f"/{bucket}/{key}").headers.get("x-amz-replication-status")

    assert f"::{target}:{remote}<".encode() in site.s3(OWNER, "GET", f"/{bucket}?replication").body
    (shown,) = json.loads(site.s3(OWNER, "GET", f"/{bucket}?replication-status").body)["destinations"]
    assert (status("new"), shown["destination"], shown["pending_count"]) == ("PENDING", f"{target}/{remote}", 1)
    assert site.s3(OWNER, "DELETE", f"/{bucket}?replication").status == 204
    assert b"ReplicationConfigurationNotFoundError" in site.s3(OWNER, "GET", f"/{bucket}?replication").body
    assert status("new") is None


def test_the_destination_must_exist_and_keep_versions_and_locks(site, other, target):
    bucket, plain, versioned = site.bucket(**LOCKED), remote_bucket(site), {"x-versions-enabled": "true"}
    reasons = {
        "absent": "cannot be used",
        plain: "have versioning",
        remote_bucket(site, **versioned): "have object lock",
    }
    for remote, reason in reasons.items():
        refused = put_rule(site, bucket, target, remote)
        assert refused.status == 400 and reason in refused.body.decode()
        assert other.authority not in refused.body.decode()


@pytest.mark.long
def test_neither_api_suspends_the_versioning_of_a_replicated_bucket(site, target):
    bucket, remote = site.bucket(), remote_bucket(site, **{"x-versions-enabled": "true"})
    site.s3(OWNER, "PUT", f"/{bucket}?versioning", VERSIONING.format("Enabled").encode())
    assert put_rule(site, bucket, target, remote).status == 200
    suspended = VERSIONING.format("Suspended").encode()
    assert b"InvalidBucketState" in site.s3(OWNER, "PUT", f"/{bucket}?versioning", suspended).body
    assert site.swift(OWNER, "POST", f"/{bucket}", x_versions_enabled="false").status == 409
    site.s3(OWNER, "DELETE", f"/{bucket}?replication")
    assert site.s3(OWNER, "PUT", f"/{bucket}?versioning", suspended).status == 200


@pytest.mark.long
def test_rules_can_be_disabled_after_their_target_is_gone(site, target):
    bucket, remote = site.bucket(), remote_bucket(site)
    assert put_rule(site, bucket, target, remote).status == 200
    targets(site, "remove", name=target)
    assert put_rule(site, bucket, target, remote, status="Disabled").status == 200


def test_another_account_can_neither_see_nor_use_a_target(site, other, target):
    bucket, remote = new_name("theirs"), remote_bucket(site)
    site.s3(STRANGER, "PUT", f"/{bucket}")
    other.requests.clear()
    assert b"The targets are: none" in put_rule(site, bucket, target, remote, STRANGER).body
    assert target.encode() not in site.s3(STRANGER, "GET", f"/{bucket}?replication-targets").body
    assert Admin(site, STRANGER)("GET", "list-remote-targets", bucket=bucket) == []
    assert set_remote_target(Admin(site, STRANGER), bucket, other.authority, remote).status == 403
    assert other.requests == []


@pytest.mark.long
def test_only_the_operator_manages_targets_and_nothing_shows_their_secrets(nodes, site, other, target, caplog):
    assert [targets(site, action, OWNER, name=target).status for action in ("", "add", "set", "remove")] == [403] * 4
    assert targets(site, who=None).status == 401
    changed = targets(site, "set", name=target, bytes_per_s=5, secret=REMOTE_SECRET)
    (shown,) = json.loads(changed.body)["targets"]
    assert (shown["bytes_per_s"], shown["kind"]) == (5, "objstore")
    bucket = site.bucket()
    assert put_rule(site, bucket, target, remote_bucket(site)).status == 200
    (listed,) = Admin(site)("GET", "list-remote-targets", bucket=bucket)
    assert (listed["endpoint"], listed["credentials"]) == (target, {"accessKey": ""})
    stored = [path.read_bytes() for path in nodes.directory.rglob("*") if path.is_file()]
    assert not any(REMOTE_SECRET.encode() in each for each in (*stored, targets(site).body, caplog.text.encode()))


@pytest.mark.parametrize(
    "fields",
    [
        {"name": "a b"},
        {"name": "", "bucket": "b"},
        {"endpoint": "ftp://127.0.0.1"},
        {"endpoint": "http://user:password@127.0.0.1"},
        {"secret": "two\nlines"},
        {"secret": "wrong"},
        {"bytes_per_s": -1},
        {"accounts": []},
        {"accounts": "AUTH_main"},
        {"authorities": "text"},
        {"is_site": True},
        {"options": {"other": "1"}},
    ],
    ids=str,
)
def test_an_invalid_target_is_refused(site, other, fields):
    valid = {"name": "new", "endpoint": f"http://{other.authority}", "access_key": REMOTE, "secret": REMOTE_SECRET}
    refused = targets(site, "add", **valid | fields)
    assert refused.status == 400 and b"password@" not in refused.body and b'"new"' not in targets(site).body


def test_mc_adds_a_target_only_at_an_approved_address_and_within_its_limit(site, other, target):
    admin, bucket, remote = Admin(site), site.bucket(), remote_bucket(site)
    targets(site, "set", name=target, bytes_per_s=1000)
    name = json.loads(set_remote_target(admin, bucket, other.authority, remote, bandwidthlimit=5000).body).split(":")[4]
    assert [each["bandwidthlimit"] for each in admin("GET", "list-remote-targets", bucket=bucket)] == [1000]
    assert put_rule(site, bucket, name, remote).status == 200
    assert b"leads only to" in put_rule(site, bucket, name, remote_bucket(site)).body
    assert b"has no target" in put_rule(site, site.bucket(), name, remote).body
    assert set_remote_target(admin, bucket, other.authority, remote, replicationSync=True).status == 501

    targets(site, "remove", name=target)
    assert admin("GET", "list-remote-targets", bucket=bucket) == []
    other.requests.clear()
    refused = set_remote_target(admin, bucket, other.authority, remote)
    assert refused.status == 403 and b"objstore replicate target add" in refused.body and other.requests == []


def test_each_request_needs_its_permission(site, other, target):
    admin, bucket, remote = Admin(site), site.bucket(), remote_bucket(site)
    reader = admin.user(admin.policy(allow("s3:GetReplicationConfiguration")))
    writer = admin.user(admin.policy(allow(["s3:PutReplicationConfiguration", "s3:GetObject"])))
    assert [put_rule(site, bucket, target, remote, who).status for who in (reader, writer)] == [403, 200]
    expected = {"GET ?replication-metrics": [200, 403], "GET ?replication-status": [403, 403]}
    expected |= {"PUT ?replication-reset": [403, 200], "PUT ?replication-verify": [403, 200]}
    for request, statuses in expected.items():
        method, query = request.split()
        assert [site.s3(who, method, f"/{bucket}{query}").status for who in (reader, writer)] == statuses, request
    assert set_remote_target(Admin(site, writer), bucket, other.authority, remote).status == 403


@pytest.mark.long
@pytest.mark.parametrize("is_replicated", [False, True])
def test_swifts_restore_adds_a_version(site, target, is_replicated):
    bucket = new_name("restored")
    assert site.s3(OWNER, "PUT", f"/{bucket}").status == 200
    assert site.s3(OWNER, "PUT", f"/{bucket}?versioning", VERSIONING.format("Enabled").encode()).status == 200
    if is_replicated:
        assert put_rule(site, bucket, target, remote_bucket(site, **{"x-versions-enabled": "true"})).status == 200
    first, _ = (site.s3(OWNER, "PUT", f"/{bucket}/k", body).headers["x-amz-version-id"] for body in (b"1", b"2"))
    assert site.swift(OWNER, "PUT", f"/{bucket}/k", query=f"version-id={first}").status == 201
    current = site.s3(OWNER, "GET", f"/{bucket}/k")
    assert (current.body, current.headers["x-amz-version-id"] != first) == (b"1", True)
