"""Rate limits and usage on real processes, with two proxy workers.

A limit of one request per second is exhausted by a few concurrent requests, however slow the machine is.
"""

import base64
import hashlib
import hmac
import itertools
import json
import random
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace

import pytest

from objstore.admin.users.access_key_file import AccessKeyFile
from objstore.proxy.middleware.monitoring.metrics import metrics_token
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.fs import Fs
from objstore.runtime.minio_bodies import BodyAlgorithm, encrypt_body
from tests.cluster.test_configuration import config_reasons, three_peers
from tests.cluster.test_iam import iam
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import Cluster, objstore, until
from tests.support.iam import FORM, Result, allow, form, policy, trusting

pytestmark = pytest.mark.cluster
_numbers = itertools.count()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    root = tmp_path_factory.mktemp("limits") / "cluster"
    cluster = Cluster(root, nodes=1, replicas=1, proxy_workers=2, has_console=True).init()
    cluster.configure("container-updater", "interval", 1, kind="container")
    for user in ("team:alice", "team:bob", "team:dave", "other:eve", "counted:carol", "keyed:fay"):
        cluster.add_user(user, "key", ".admin")
    with cluster:
        assert s3(cluster, "team:alice").ask("PUT", "/photos").status == 200
        yield cluster
        cluster.assert_no_traceback()


def s3(cluster, user, key="key"):
    return Client(cluster.address, Signer(user, key))


def done(cluster, *words, action=()):
    code, output, error = objstore(words[0], *action, cluster.directory.root, *words[1:])
    assert code == 0, output + error
    return output


@contextmanager
def limited(cluster, kind, name, *rates):
    done(cluster, "limit", f"--{kind}", name, *(rates or ("--requests", 1)), action=["set"])
    try:
        yield
    finally:
        done(cluster, "limit", f"--{kind}", name, action=["remove"])


def burst(request, count=8):
    """Sends different requests at once, so that none is the repetition of another."""
    with ThreadPoolExecutor(count) as pool:
        return list(pool.map(request, (f"key{next(_numbers)}" for _ in range(count))))


def refusal(request):
    return until(lambda: [each for each in burst(request) if each.status == 503], "a refusal")[0]


def statuses(request):
    return {each.status for each in burst(request)}


def usage(cluster):
    report = json.loads(done(cluster, "usage", "--json"))
    return {row["name"]: row for row in (*report["users"], *report["buckets"])} | {"notes": report["notes"]}


def sts(cluster, signer, action, **parameters):
    body = form(action, "2011-06-15", **parameters)
    answer = Client(cluster.address, replace(signer, service="sts")).ask("POST", "/", body, {"content-type": FORM})
    return Result(answer.status, answer.body)


def test_all_credentials_of_a_user_count_as_the_user_in_both_apis(cluster):
    alice, bob = s3(cluster, "team:alice"), s3(cluster, "team:bob")
    session = Client(cluster.address, sts(cluster, alice.signer, "GetSessionToken").signer)
    token = {"X-Auth-Token": cluster.token("team:alice")}
    with limited(cluster, "user", "team:alice"):
        for request in (
            lambda key: alice.ask("GET", f"/absent/{key}"),
            lambda key: alice.send("GET", alice.url("GET", f"/photos/{key}")),
            lambda key: session.ask("PUT", f"/photos/{key}", b"x"),
        ):
            answer = refusal(request)
            assert (answer.code, answer.headers["retry-after"]) == ("SlowDown", "1")
        assert (
            b"limit of 1 requests" in refusal(lambda key: alice.send("GET", f"/v1/AUTH_team/c/{key}", b"", token)).body
        )
        refusal(lambda key: sts(cluster, alice.signer, "GetCallerIdentity"))
        assert statuses(lambda key: bob.ask("GET", f"/photos/{key}")) == {404}
        assert "team:alice  1 requests/s" in done(cluster, "limit", action=["list"])
    assert statuses(lambda key: alice.ask("GET", f"/photos/{key}")) == {404}
    assert until(lambda: usage(cluster).get("team:alice", {}).get("throttled", 0) >= 5, "the refusals are counted")
    assert usage(cluster)["AUTH_team/photos"]["throttled"]


def test_clients_without_access_use_up_no_allowance_and_meet_no_limit(cluster):
    forged, eve, nobody = s3(cluster, "team:dave", "wrong"), s3(cluster, "other:eve"), Client(cluster.address, None)
    assert s3(cluster, "team:dave").ask("PUT", "/private").status == 200
    with limited(cluster, "user", "team:dave"), limited(cluster, "bucket", "private"):
        for client in (forged, eve, nobody):
            assert statuses(lambda key: client.ask("GET", f"/private/{key}")) == {403}  # noqa: B023
        assert s3(cluster, "team:dave").ask("GET", "/private/absent").status == 404


def test_the_limit_of_a_bucket_applies_to_every_way_in_and_to_no_other_bucket(cluster):
    bob, token = s3(cluster, "team:bob"), {"X-Auth-Token": cluster.token("team:bob")}
    assert bob.ask("PUT", "/spare").status == bob.ask("PUT", "/spare/source", b"x").status == 200
    assert bob.send("POST", "/v1/AUTH_team", b"", token | {"X-Account-Meta-Temp-Url-Key": "k"}).status == 204

    def by_temporary_url(key):
        path, expires = f"/v1/AUTH_team/photos/{key}", int(time.time()) + 600
        signature = hmac.digest(b"k", f"GET\n{expires}\n{path}".encode(), "sha256").hex()
        return bob.send("GET", f"{path}?temp_url_sig={signature}&temp_url_expires={expires}")

    def delete_objects(key):
        body = f"<Delete><Object><Key>{key}</Key></Object></Delete>".encode()
        return bob.ask("POST", f"/photos?delete&x-id={key}", body, {"Content-MD5": _md5(body)})

    with limited(cluster, "bucket", "photos"):
        copy = {"x-amz-copy-source": "/spare/source"}
        for request in (delete_objects, lambda key: bob.ask("PUT", f"/photos/{key}", b"", copy)):
            assert "The bucket has reached" in refusal(request).texts("Message")[0]
        assert refusal(by_temporary_url).headers["retry-after"] == "1"
        assert statuses(lambda key: bob.ask("GET", f"/spare/{key}")) == {404}
        assert statuses(lambda key: bob.ask("GET", "/")) == {200}


@pytest.mark.long
@pytest.mark.parametrize("api", ["s3", "swift"])
@pytest.mark.parametrize(("kind", "name"), [("user", "team:bob"), ("bucket", "photos")])
def test_deleting_many_keys_at_once_uses_up_the_allowance(cluster, api, kind, name):
    bob, keys = s3(cluster, "team:bob"), [f"absent{number}" for number in range(30)]
    xml = f"<Delete>{''.join(f'<Object><Key>{key}</Key></Object>' for key in keys)}</Delete>".encode()
    names, token = "\n".join(f"/photos/{key}" for key in keys).encode(), {"X-Auth-Token": cluster.token("team:bob")}

    def is_deleted():
        if api == "s3":
            return bob.ask("POST", "/photos?delete", xml, {"Content-MD5": _md5(xml)}).texts("Deleted/Key") == keys
        return b"Not Found: 30" in bob.send("POST", "/v1/AUTH_team?bulk-delete", names, token).body

    with limited(cluster, kind, name, "--requests", 5), ThreadPoolExecutor(1) as pool:
        deletion = pool.submit(until, is_deleted, "the keys are deleted")
        # These requests alone stay below the limit.
        until(lambda: bob.ask("GET", f"/photos/key{next(_numbers)}").status == 503, "a refusal", poll_s=0.5)
        assert deletion.result()


def _md5(body):
    return base64.b64encode(hashlib.md5(body).digest()).decode()


def test_paced_bodies_arrive_intact(cluster):
    alice, data = s3(cluster, "team:alice"), random.Random(1).randbytes(5 << 20)
    with limited(cluster, "account", "team", "--bandwidth", "8M"):
        assert alice.ask("PUT", "/photos/large", data).status == 200
        assert alice.ask("GET", "/photos/large").body == data
        assert alice.ask("GET", "/photos/large", headers={"Range": "bytes=5-900000"}).body == data[5:900001]


@pytest.mark.long
def test_an_iam_user_is_limited_also_in_a_role(cluster):
    iam(cluster, "CreateUser", UserName="App")
    iam(cluster, "PutUserPolicy", UserName="App", PolicyName="p", PolicyDocument=policy(allow("*")))
    trust = trusting({"AWS": "arn:aws:iam::admin:user/App"})
    arn = iam(cluster, "CreateRole", RoleName="r", AssumeRolePolicyDocument=trust)["Arn"]
    key = iam(cluster, "CreateAccessKey", UserName="App").signer
    role = sts(cluster, key, "AssumeRole", RoleArn=arn, RoleSessionName="s1").signer
    with limited(cluster, "user", "admin:app"):
        for signer in (key, role):
            assert refusal(lambda name: Client(cluster.address, signer).ask("GET", f"/absent/{name}")).code  # noqa: B023


def service_account(cluster, user, key_id, key="key"):
    """Creates a service account of an owner, as `mc admin user svcacct add` does, and returns its client."""
    fields = json.dumps({"accessKey": key_id, "secretKey": "a-long-secret"}).encode()
    body = encrypt_body(key, fields, BodyAlgorithm.PBKDF2_AES)
    assert s3(cluster, user, key).ask("PUT", "/minio/admin/v3/add-service-account", body).status == 200
    return s3(cluster, key_id, "a-long-secret")


def test_the_service_accounts_of_an_owner_count_as_the_owner(cluster):
    service = service_account(cluster, "keyed:fay", "sahome")
    assert service.ask("PUT", "/home").status == service.ask("PUT", "/home/file", bytes(70)).status == 200
    with limited(cluster, "user", "keyed:fay"):
        assert refusal(lambda key: service.ask("GET", f"/home/{key}")).code == "SlowDown"
    until(lambda: usage(cluster).get("keyed:fay", {}).get("throttled"), "the refusals are counted")
    until(lambda: usage(cluster)["keyed:fay"]["stored_bytes"] == 70, "the stored bytes are counted")
    assert "keyed:fay+keys" not in usage(cluster)


@pytest.mark.parametrize("kind", ["configured", "iam"])
def test_a_new_user_has_neither_the_limit_nor_the_usage_of_a_removed_namesake(cluster, kind):
    name, root = "admin:twin" if kind == "iam" else "team:twin", cluster.directory.root

    def add(size_bytes):
        if kind == "iam":
            iam(cluster, "CreateUser", UserName="twin")
            iam(cluster, "PutUserPolicy", UserName="twin", PolicyName="p", PolicyDocument=policy(allow("*")))
            client = Client(cluster.address, iam(cluster, "CreateAccessKey", UserName="twin").signer)
        else:
            cluster.add_user(name, f"key{size_bytes}", ".admin")
            client = s3(cluster, name, f"key{size_bytes}")
        until(lambda: client.ask("PUT", f"/{kind}{size_bytes}").status == 200, "the bucket")
        until(lambda: client.ask("PUT", f"/{kind}{size_bytes}/key", bytes(size_bytes)).status == 200, "the object")
        return client

    def sizes():
        rows, columns = usage(cluster), ("received", "stored")
        return [rows.get(each, {}).get(f"{it}_bytes") for each in (name, f"{name} (removed)") for it in columns]

    first = add(100)
    done(cluster, "limit", "--user", name, "--requests", 1, "--bandwidth", "1M", action=["set"])
    refusal(lambda key: first.ask("GET", f"/{kind}100/{key}"))
    if kind == "iam":
        iam(cluster, "DeleteAccessKey", UserName="twin", AccessKeyId=first.signer.access)
        iam(cluster, "DeleteUserPolicy", UserName="twin", PolicyName="p")
        iam(cluster, "DeleteUser", UserName="twin")
    else:
        assert objstore("user", "remove", root, name)[0] == 0
    second = add(7)
    assert statuses(lambda key: second.ask("GET", f"/{kind}7/{key}")) == {404}
    assert name not in done(cluster, "limit", action=["list"])
    others = [] if kind == "iam" else [service_account(cluster, name, "satwin", "key7")]
    with limited(cluster, "user", name):
        assert "MiB" not in done(cluster, "limit", action=["list"])
        for client in (second, *others):
            refusal(lambda key: client.ask("GET", f"/{kind}7/{key}"))  # noqa: B023
    until(lambda: sizes()[1:] == [7, 100, 100] and sizes()[0], "each user has a row")
    assert usage(cluster)[f"AUTH_{name.partition(':')[0]}/{kind}100"]["creator"] == f"{name} (removed)"


def test_a_limit_on_an_access_key_names_its_user_and_one_on_an_unknown_name_warns(cluster):
    service_account(cluster, "keyed:fay", "sawork")
    iam(cluster, "CreateUser", UserName="Tool")
    iam(cluster, "CreateRole", RoleName="Job", AssumeRolePolicyDocument=trusting({"AWS": "arn:aws:iam::admin:root"}))
    of_tool = iam(cluster, "CreateAccessKey", UserName="Tool").signer.access
    configured = next(
        each.id for each in AccessKeyFile.open(cluster.directory, Fs()).pairs() if each.identity == "team:bob"
    )
    remote = {"ST_USER": "cluster:admin", "ST_KEY": cluster.key("cluster:admin")}

    def limit(action, name, *rates, place=cluster.directory.root):
        return objstore("limit", action, place, "--user", name, *rates, environ=remote)[::2]

    for key, user in (
        ("keyed:sawork", "keyed:fay"),
        (f"admin:{of_tool}", "admin:Tool"),
        (f"team:{configured}", "team:bob"),
    ):
        for place in (cluster.directory.root, cluster.console_url):
            code, error = limit("set", key, "--requests", 2, place=place)
            assert code == 1 and f"name {user} instead" in error
    assert "no limits" in done(cluster, "limit", action=["list"])
    for name, is_known in (("team:BOB", True), ("admin:tool", True), ("admin:role/job", True), ("team:bbo", False)):
        code, error = limit("set", name, "--requests", 900)
        assert limit("remove", name) == (0, "")
        assert code == 0 and (error == "" if is_known else f"warning: no user {name} was found" in error), (name, error)


def test_a_stopped_cluster_accepts_a_limit_on_a_user_that_it_cannot_look_up(tmp_path):
    stopped = Cluster(tmp_path, nodes=1, replicas=1).init()
    code, _, error = objstore("limit", "set", tmp_path, "--user", "admin:app", "--requests", 2)
    stopped.close()
    assert code == 0 and "could not be looked up" in error


def test_only_a_cluster_administrator_sees_usage_and_changes_limits(cluster):
    def remotely(user, key, *words):
        return objstore(*words, environ={"OBJSTORE_CLUSTER": cluster.console_url, "ST_USER": user, "ST_KEY": key})

    admin = "cluster:admin", cluster.key("cluster:admin")
    assert remotely(*admin, "limit", "set", "--user", "other:eve", "--requests", "500")[0] == 0
    changed = remotely(*admin, "limit", "set", "--user", "other:eve", "--bandwidth", "2M")[1]
    assert changed == "the user other:eve is limited to 500 requests/s and 2 MiB/s on each node\n"
    for words in (["limit", "remove", "--user", "other:eve"], ["limit", "list"], ["usage"]):
        assert "only a cluster administrator" in remotely("other:eve", "key", *words)[2]
    assert "\nteam/photos" in remotely(*admin, "usage", "--by", "bucket")[1]
    assert remotely(*admin, "limit", "remove", "--user", "other:eve")[:2] == (0, "the user other:eve has no limit\n")


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["set", "--user", "alice", "--requests", "5"], "expected ACCOUNT:USER"),
        (["set", "--user", "a:b\nc", "--requests", "5"], "printable characters"),
        (["set", "--user", "a:b", "--requests", "-1"], "expected 1 to"),
        (["set", "--user", "a:b", "--bandwidth", "100"], "expected 64 KiB"),
        (["set", "--user", "a:b"], "at least one rate"),
        (["set", "--bucket", "absent", "--requests", "5"], "no such bucket"),
        (["remove", "--account", "absent"], "has no limit"),
    ],
)
def test_a_wrong_limit_is_refused(cluster, words, message):
    code, _, error = objstore("limit", words[0], cluster.directory.root, *words[1:])
    assert code and message in error


@pytest.mark.long
def test_usage_is_exact_has_no_invented_names_and_survives_a_restart(cluster):
    carol, token = s3(cluster, "counted:carol"), {"X-Auth-Token": cluster.token("counted:carol")}
    assert carol.ask("PUT", "/counted").status == 200
    assert statuses(lambda key: carol.ask("PUT", f"/counted/{key}", bytes(100))) == {200}
    assert carol.send("PUT", "/v1/AUTH_counted/counted/swift", bytes(50), token).status == 201
    assert carol.send("GET", "/v1/AUTH_counted/counted/swift", b"", token).body == bytes(50)
    administrator = {"X-Auth-Token": cluster.token("cluster:admin")}
    again = carol.send("PUT", "/v1/AUTH_counted/counted", b"", administrator)
    assert again.status == 202
    for client in (s3(cluster, "invented:key"), s3(cluster, "other:eve")):
        client.ask("GET", "/invented/key")
        client.send("OPTIONS", "/v1/AUTH_invented/invented")
    wanted = {"requests": 12, "received_bytes": 850, "creator": "counted:carol", "stored_bytes": 850, "objects": 9}
    wanted["sent_bytes"] = 50 + len(again.body)

    def is_counted():
        return wanted.items() <= usage(cluster).get("AUTH_counted/counted", {}).items()

    until(is_counted, "both workers have saved their counts")
    assert carol.ask("HEAD", "/counted/swift").status == 200
    wanted["requests"] += 1
    cluster.stop()
    cluster.start()
    found = usage(cluster)
    assert is_counted() and found["counted:carol"]["stored_bytes"] == 850 and "invented" not in str(found)
    bearer = {"Authorization": f"Bearer {metrics_token(load_cluster(cluster.directory.etc).secrets)}"}
    lines = {
        b'objstore_bucket_requests_total{bucket="AUTH_counted/counted"} 13.0',
        b'objstore_user_stored_bytes{id="",user="counted:carol"} 850.0',
    }
    until(lambda: lines <= set(cluster.raw_request("GET", "/metrics", headers=bearer)[2].splitlines()), "the metrics")


@pytest.mark.long
def test_limits_reach_all_nodes_and_usage_sums_them(tmp_path):
    with three_peers(tmp_path) as peers:
        first, second, third = peers
        clients = [s3(peer, "admin:admin", first.key()) for peer in peers]
        until(lambda: clients[0].ask("PUT", "/shared").status == 200, "the bucket")
        for number, client in enumerate(clients):
            assert client.ask("PUT", f"/shared/{number}", bytes(1000)).status == 200
        wanted = {"received_bytes": 3000, "stored_bytes": 3000, "creator": "admin:admin"}
        until(lambda: wanted.items() <= usage(second)["AUTH_admin/shared"].items(), "the sums", 120, 1)
        third.stop()
        found = usage(first)
        assert "are not included" in found["notes"][0] and found["AUTH_admin/shared"]["stored_bytes"] == 3000
        with limited(first, "bucket", "shared"):
            third.start()
            for client in clients:
                until(lambda: refusal(lambda key: client.ask("GET", f"/shared/{key}")).code == "SlowDown", "a limit")  # noqa: B023
            until(lambda: not config_reasons(third), "no node reports a problem with the entry", poll_s=1)
