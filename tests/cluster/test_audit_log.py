"""The audit log and traces in clusters that `objstore up` runs."""

import base64
import hashlib
import json
import os
import subprocess
import tempfile
import time
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from objstore.cli.ring_builder.command import main as ring_builder
from objstore.cluster.directory import ON_DRIVE
from objstore.proxy.middleware.signed.tempurl_signature import signed_query
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import TODAY, Cluster, objstore, until
from tests.support.events import Webhook
from tests.support.iam import FORM, Result, form
from tests.support.machines import Machines

pytestmark = pytest.mark.cluster
KEY, BOBS_KEY = "key-of-ann-0123456789", "key-of-bob-0123456789"


def command(cluster, name, action, *words):
    code, output, error = cluster.objstore(name, action, cluster.directory.root, *words)
    assert code == 0, error
    return output


def s3(cluster, user="ann:user", key=KEY, service="s3"):
    return Client(cluster.address, replace(Signer(user, key), service=service))


def matching(lines, **wanted):
    return [each for each in map(json.loads, lines) if wanted.items() <= each.items()]


def log_text(cluster):
    text = (cluster.directory.log / "audit.log").read_text()
    return text[: text.rfind("\n") + 1]


def logged(cluster, **wanted):
    """Waits for a record with these fields in the audit file."""
    return until(lambda: matching(log_text(cluster).splitlines(), **wanted), f"the log has {wanted}")[-1]


def console(cluster, user, method, path, body=None):
    address, headers = urlsplit(cluster.console_url), {"X-Auth-Token": cluster.token(user)}
    client = Client((address.hostname, address.port), None)
    return client.send(method, f"/api/v1/{path}", json.dumps(body).encode() if body is not None else b"", headers)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    found = Cluster(tmp_path_factory.mktemp("audit") / "c", nodes=1, replicas=1, proxy_workers=2, has_console=True)
    found.add_user("ann:user", KEY, ".admin")
    found.add_user("ann:bob", BOBS_KEY)
    command(found, "config", "set", "audit_file=audit.log")
    with found:
        assert s3(found).put("/box").status == 200
        yield found
        found.assert_no_traceback()


def test_a_record_tells_who_did_what_from_where_and_by_which_rule(cluster):
    request_id = s3(cluster).put("/box/%C3%BC%20k", b"12345").headers["x-amz-request-id"]
    expected = {
        "api": "s3", "action": "PutObject", "account": "AUTH_ann", "bucket": "box", "key": "ü k", "user": "ann:user",
        "access_key": "ann:user", "client": "127.0.0.1", "status": 200, "error": "", "rule": "owns the account",
        "received_bytes": 5, "sent_bytes": 0,
    }  # fmt: skip
    record = logged(cluster, request_id=request_id)
    assert {name: record[name] for name in expected} == expected and record["duration_us"] > 0
    assert s3(cluster, "ann:bob", BOBS_KEY).get("/box/%C3%BC%20k").status == 403
    logged(cluster, user="ann:bob", action="GetObject", error="AccessDenied", rule="no rule allows it")
    assert s3(cluster, key="wrong").get("/box?list-type=2").status == 403
    logged(cluster, user="", access_key="ann:user", action="ListObjectsV2", error="SignatureDoesNotMatch")
    assert cluster.request("GET", "/box/ü k", user="ann:user")[0] == 200
    logged(cluster, api="swift", action="GetObject", key="ü k", user="ann:user", sent_bytes=5, rule="owns the account")


def test_each_key_of_a_deletion_and_the_source_of_a_copy_have_their_own_result(cluster):
    client = s3(cluster)
    statement = {"Sid": "Keep", "Effect": "Deny", "Principal": "*", "Action": "s3:DeleteObject"}
    policy = {"Statement": [statement | {"Resource": "arn:aws:s3:::many/kept"}]}
    assert client.put("/many").status == 200 and client.put("/many?policy", json.dumps(policy).encode()).status == 204
    assert client.put("/many/a", b"x").status == 200
    assert client.put("/many/kept", headers={"x-amz-copy-source": "many/a"}).status == 200
    logged(cluster, action="CopyObject", key="kept", detail="source=many/a")
    logged(cluster, action="GetCopySource", key="a", status=200, rule="owns the account")
    body = b"<Delete><Object><Key>a</Key></Object><Object><Key>kept</Key></Object></Delete>"
    digest = base64.b64encode(hashlib.md5(body).digest()).decode()
    request_id = client.ask("POST", "/many?delete", body, {"content-md5": digest}).headers["x-amz-request-id"]
    logged(cluster, request_id=request_id, action="DeleteObjects", status=200)
    logged(cluster, request_id=request_id, key="a", status=204, rule="owns the account", user="ann:user")
    assert "Keep" in logged(cluster, request_id=request_id, key="kept", error="AccessDenied")["rule"]
    assert cluster.request("POST", "", b"/many/kept\n/box/absent", user="ann:user", query="?bulk-delete")[0] == 200
    logged(cluster, api="swift", action="BulkDelete", user="ann:user")
    logged(cluster, api="swift", action="DeleteObject", bucket="box", key="absent", status=404)
    assert "Keep" in logged(cluster, api="swift", action="DeleteObject", key="kept", status=403)["rule"]


def test_the_consoles_own_operations_are_recorded_with_their_key(cluster):
    def request(query, body=b""):
        return cluster.request("POST", "/paged", body, user="ann:user", query=f"?s3={query}")[0]

    assert request("bucket&method=PUT") == s3(cluster).put("/paged/o", b"x").status == 200
    assert request("objectExpiry&method=PUT&key=o", b"600") == 200
    assert request("objectVersion&method=DELETE&key=o&versionId=null") == 204
    for action, key in (("CreateBucket", {}), ("PutObjectExpiry", {"key": "o"}), ("DeleteObject", {"key": "o"})):
        logged(cluster, action=action, bucket="paged", user="ann:user", **key)


def test_logins_iam_the_console_and_commands_are_recorded(cluster):
    assert cluster.raw_request("GET", "/auth/v1.0", headers={"X-Auth-User": "ann:bob", "X-Auth-Key": "no"})[0] == 401
    logged(cluster, action="Login", status=401, user="", detail="name=ann:bob")
    s3(cluster, service="iam").ask("POST", "/", form("CreateUser", UserName="app"), {"content-type": FORM})
    logged(cluster, api="iam", action="CreateUser", user="ann:user", detail="UserName=app", rule="owns the account")
    assert s3(cluster).get("/minio/admin/v3/user-info?accessKey=absent").status == 404
    logged(cluster, api="admin", action="UserInfo", user="ann:user", error="XMinioAdminNoSuchUser")
    assert console(cluster, "ann:user", "POST", "record-queries", {}).status == 403
    logged(cluster, api="console", action="POST record-queries", user="ann:user", status=403)
    logged(cluster, action="Login", status=200, user="ann:user")
    cluster.add_user("ann:gone", "key-of-somebody-else")
    logged(cluster, api="command", action="user add", status=0, detail="user add ann:gone --no-groups")
    assert console(cluster, "cluster:admin", "DELETE", "users/ann:gone").status == 200
    logged(cluster, api="console", user="cluster:admin", detail="user remove ann:gone")
    assert cluster.objstore("node", "stop", cluster.directory.root, "n9")[0] != 0
    logged(cluster, api="command", action="node stop", error="CommandFailed", detail="node=n9")
    assert ring_builder([str(cluster.directory.etc / "other.builder"), "create", "4", "1", "1"]) == 0
    logged(cluster, api="command", action="ring-builder create")


def test_cve_2017_8761_no_secret_is_in_the_audit_log(cluster):
    client, root, secrets = s3(cluster), cluster.directory.root, [KEY, cluster.token("ann:user")]
    session = s3(cluster, service="sts").ask(
        "POST", "/", b"Action=GetSessionToken&Version=2011-06-15", {"content-type": FORM}
    )
    temporary = Client(cluster.address, Result(session.status, session.body).signer)
    customer = {"x-amz-server-side-encryption-customer-key": base64.b64encode(b"c" * 32).decode()}
    secrets += [temporary.signer.secret, temporary.signer.token[:40], *(value[:40] for value in customer.values())]
    url = temporary.url("PUT", "/box/presigned")
    assert temporary.send("PUT", url, b"x", {"referer": f"http://example.com{url}"}).status == 200
    secrets.append(url.partition("X-Amz-Signature=")[2][:16])
    client.put("/box/customer", b"x", customer)
    client.get("/box/customer?" + "=".join(*customer.items()).rstrip("="))
    assert s3(cluster, KEY, "ann:user").get("/box").status == 403  # The two halves of the key are swapped.
    cluster.raw_request("GET", "/auth/v1.0", headers={"X-Auth-User": KEY, "X-Auth-Key": "ann:user"})
    cluster.request("POST", "/box", headers={"X-Container-Meta-Temp-URL-Key": "the-url-key"}, user="ann:user")
    path = "/v1/AUTH_ann/box/presigned"
    link = f"{path}?{signed_query('GET', path, int(time.time()) + 600, 'the-url-key', 'sha256')}"
    until(lambda: cluster.raw_request("GET", link)[0] == 200, "the temporary URL works")
    secrets += ["the-url-key", link.partition("temp_url_sig=")[2][:16], "a-password"]
    cluster.objstore("user", "add", root, "no-account", "--key", "a-password")
    cluster.objstore("config", "set", root, "ldapauth.no_such_password=a-password")
    cluster.objstore("config", "set", root, "ldapauth.no_such_password", "a-password==")
    cluster.objstore("events", "add", root, "hook", "nothing://127.0.0.1/a-password")
    logged(cluster, api="sts", action="GetSessionToken", user="ann:user")
    logged(cluster, key="presigned", action="PutObject", user="ann:user", access_key=temporary.signer.access)
    logged(cluster, error="InvalidAccessKeyId", access_key="key-...")
    logged(cluster, action="Login", detail="name=key-...")
    logged(cluster, key="customer", action="GetObject")
    logged(cluster, key="presigned", api="swift", rule="a temporary URL")
    logged(cluster, action="events add", error="CommandFailed")
    assert [secret for secret in secrets if secret in log_text(cluster)] == []


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_the_files_that_a_command_of_root_creates_belong_to_the_nodes_owner():
    with tempfile.TemporaryDirectory() as folder:  # The owner could not reach tmp_path.
        stopped = Cluster(Path(folder), nodes=1, replicas=1)
        stopped.configure_cluster("objstore", "audit_file", "audit.log")
        stopped.close()
        for path in (Path(folder), *Path(folder).rglob("*")):
            os.chown(path, 65534, 65534)
        assert objstore("trace", folder, "--last", 1)[::2] == (0, "")
        created = [stopped.directory.log / "audit.log", *stopped.directory.recent_records.iterdir()]
        assert [path.stat().st_uid for path in created] == [65534] * 3


@pytest.mark.parametrize(
    ("words", "action"),
    [
        ("user list DRIVE", "user list"),
        ("user list", "user list"),
        ("limit list DRIVE", "limit list"),
        ("env DRIVE aws", "env"),
        ("env aws", "env"),
        ("traffic DRIVE", "traffic"),
        ("config set absent=1", "config set"),
        ("server DRIVE --address no-port", "server"),
    ],
)
def test_a_command_is_recorded_if_a_drive_or_the_variable_names_the_cluster(cluster, tmp_path, words, action):
    (tmp_path / ON_DRIVE).symlink_to(cluster.directory.root)
    environ = {} if "DRIVE" in words else {"OBJSTORE_CLUSTER": str(tmp_path)}
    before = len(matching(log_text(cluster).splitlines(), api="command"))
    objstore(*(tmp_path if word == "DRIVE" else word for word in words.split()), environ=environ)
    assert [each["action"] for each in matching(log_text(cluster).splitlines(), api="command")[before:]] == [action]


def test_losses_are_a_metric(cluster):
    page = cluster.raw_request("GET", "/metrics", headers={"X-Auth-Token": cluster.token("cluster:admin")})[2]
    assert b'objstore_lost_records_total{destination="audit_file"} 0.0' in page
    logged(cluster, action="GetMetrics", status=200)


def test_recent_records_are_searched_with_a_directory_and_through_the_console(cluster):
    remote = {"ST_USER": "cluster:admin", "ST_KEY": cluster.key("cluster:admin")}

    def search(place, *words):
        return objstore("trace", place, "--path", "box/searched/", "--last", 2, *words, environ=remote)[1].splitlines()

    # --last follows the order of the writes, and each worker writes its records after a delay of its own.
    for count in (1, 2, 3):
        assert s3(cluster).get(f"/box/searched/{count}").status == 404
        until(lambda count=count: len(search(cluster.directory.root, "--last", 9)) == count, "the request is recorded")
    assert search(cluster.console_url, "--errors", "--user", "user") == search(cluster.directory.root)
    assert "s3.GetObject box/searched/3 by ann:user from 127.0.0.1 NoSuchKey" in search(cluster.directory.root)[-1]
    assert search(cluster.console_url, "--status", "5xx") == []


@pytest.mark.long
def test_a_hanging_target_delays_no_request_and_gets_every_record_after_a_restart(tmp_path):
    cluster = Cluster(tmp_path / "c", nodes=3, proxy_workers=2)
    cluster.add_user("ann:user", KEY, ".admin")
    cluster.configure("container-notifier", "interval", 1, kind="container")
    cluster.configure("container-notifier", "target_timeout", 3600, kind="container")
    with Webhook() as hook, cluster:
        hook.is_open.clear()
        command(cluster, "events", "add", "hook", hook.url, "--backlog-limit", 4)
        command(cluster, "config", "set", "audit_target=hook")
        assert s3(cluster).put("/box").status == 200
        until(lambda: hook.requests, "a delivery hangs")
        with cluster.killed("n3"):
            assert {s3(cluster).put(f"/box/{number}").status for number in range(40)} == {200}
        assert cluster.stop() == 0
        cluster.add_user("ann:late", "added-while-stopped")
        hook.is_open.set()
        cluster.start()
        received = partial(matching, hook.audit_records)
        until(lambda: len({each["key"] for each in received(action="PutObject")}) == 40, "all arrive", 120)
        until(lambda: received(action="user add"), "the command arrives")
        command(cluster, "config", "unset", "audit_target")
        until(lambda: received(action="config unset"), "the target learns that it is switched off")
        until(lambda: not list(cluster.directory.recent_records.glob("*.cursor")), "the cursor is removed")
        assert received(action="config set") and not received(action="RecordsLost")
        cluster.assert_no_traceback()


@contextmanager
def tracing(tmp_path, *words):
    """Runs `objstore trace --json`, and provides a function that returns its lines."""
    output, errors = tmp_path / "trace.out", tmp_path / "trace.err"
    with output.open("w") as stdout, errors.open("w") as stderr:
        process = subprocess.Popen([*TODAY, "trace", *map(str, words), "--json"], stdout=stdout, stderr=stderr)
    try:
        until(lambda: "following" in errors.read_text(), "the trace has begun")
        yield lambda: output.read_text().rpartition("\n")[0].splitlines(), errors.read_text
    finally:
        process.kill()
        process.wait()


@pytest.mark.long
def test_a_trace_follows_all_machines_without_a_setting_and_outlives_one(tmp_path):
    with Machines(tmp_path) as machines:
        first, second = machines.add(), machines.add()
        first.request("GET", "/traced/too-early")
        assert not first.directory.recent_records.exists()
        with tracing(tmp_path, first.directory.root, "--path", "traced") as (lines, errors):
            for machine in (first, second):
                machine.request("GET", "/other/k")
                machine.request("GET", "/traced/k")
            until(lambda: len(lines()) == 2, "both nodes' requests are shown")
            assert {each["node"] for each in matching(lines(), key="k")} == {first.name, second.name}
            name = second.name
            second.crash()
            until(lambda: f"the requests of {name} are not included" in errors(), "the trace names the dead node")
            first.raw_request("GET", "/v1/AUTH_admin/traced/later")
            until(lambda: matching(lines(), key="later"), "the trace goes on")
