"""`objstore site` with two running clusters. See doc/operations/second-site.md."""

import json
import os
import re
import shutil
import subprocess
from contextlib import contextmanager
from pathlib import Path

import pytest

from objstore.admin.site.store import read_pairing
from objstore.admin.users.user_file import UserFile
from objstore.runtime.disk.fs import Fs
from tests.clients.tools import python_with
from tests.support.cluster import objstore
from tests.support.importing import history, ok, put_parts, put_setting
from tests.support.machines import Machines
from tests.support.sites import (
    caught_up,
    default_key,
    eventually,
    iam,
    pair,
    refused,
    s3,
    site_status,
    small_cluster,
    succeeds,
    switch,
    token_of,
)

pytestmark = pytest.mark.long
VERSIONING = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
PUBLIC = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::plain/*"}
SETTINGS = {
    "policy": json.dumps({"Version": "2012-10-17", "Statement": [PUBLIC]}),
    "tagging": "<Tagging><TagSet><Tag><Key>team</Key><Value>blue</Value></Tag></TagSet></Tagging>",
    "cors": "<CORSConfiguration><CORSRule><AllowedMethod>GET</AllowedMethod><AllowedOrigin>*</AllowedOrigin>"
    "</CORSRule></CORSConfiguration>",
    "lifecycle": "<LifecycleConfiguration><Rule><ID>r</ID><Status>Enabled</Status><Filter><Prefix>x</Prefix></Filter>"
    "<Expiration><Days>9</Days></Expiration></Rule></LifecycleConfiguration>",
    "website": "<WebsiteConfiguration><IndexDocument><Suffix>i.html</Suffix></IndexDocument></WebsiteConfiguration>",
    "encryption": "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256"
    "</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>",
}


@pytest.fixture
def sites(tmp_path):
    with small_cluster(tmp_path / "first") as first, small_cluster(tmp_path / "second", policies=["own:1"]) as second:
        yield first, second
        first.assert_no_traceback()
        second.assert_no_traceback()


def new_key(cluster, user="admin:admin"):
    made = json.loads(succeeds("user", "add-key", cluster, user, "--json", "--secrets"))
    return made["id"], made["secret"]


def new_iam_key(cluster, user):
    iam(cluster, "CreateUser", UserName=user)
    iam(cluster, "AttachUserPolicy", UserName=user, PolicyArn="arn:aws:iam::aws:policy/AmazonS3FullAccess")
    text = iam(cluster, "CreateAccessKey", UserName=user)
    return tuple(re.search(f"<{name}>(.*?)<", text)[1] for name in ("AccessKeyId", "SecretAccessKey"))


def accepted(cluster, *keys):
    return [s3(cluster, key).get("/").status == 200 for key in keys]


def settings_of(client, bucket):
    answers = {name: client.ask("GET", f"/{bucket}?{name}") for name in (*SETTINGS, "acl", "versioning", "object-lock")}
    return {name: answer.body if answer.status == 200 else answer.status for name, answer in answers.items()}


def buckets_of(client):
    return ok(client.get("/")).texts("Buckets/Bucket/Name")


def test_buckets_settings_and_keys_follow_and_so_do_their_removals(sites):
    first, second = sites
    key = default_key(first)
    here, there = s3(first, key), s3(second, key)
    for bucket in ("plain", "gone", "again"):
        ok(here.put(f"/{bucket}"))
        for name, text in SETTINGS.items() if bucket == "plain" else ():
            put_setting(here, f"/plain?{name}", text)
        ok(here.put(f"/{bucket}/old", b"old"))
    succeeds("config", "add-key", first, "payroll")
    pair(first, second)
    ok(here.put("/locked", b"", {"x-amz-bucket-object-lock-enabled": "true"}))
    ok(here.put("/locked/held", b"held", {"x-amz-object-lock-legal-hold": "ON", "x-amz-checksum-crc32": "El2I0Q=="}))
    put_parts(here, "/gone/parts", [b"last"])
    kms = {"x-amz-server-side-encryption": "aws:kms", "x-amz-server-side-encryption-aws-kms-key-id": "payroll"}
    ok(here.put("/plain/sealed", b"salaries", kms))
    succeeds("user", "add", first, "other:bob", "--key", "a-long-key", "--group", ".admin")
    eventually(lambda: accepted(first, default_key(first, "other:bob")) == [True], "the proxy has the user")
    assert first.request("PUT", "/Swift only", headers={"X-Container-Meta-Colour": "red"}, user="other:bob")[0] == 201
    assert first.request("PUT", "/Swift only/o", b"swift", user="other:bob")[0] == 201
    assert first.request("POST", headers={"X-Account-Meta-Temp-Url-Key": "k"}, user="other:bob")[0] == 204
    keys = new_key(first), new_iam_key(first, "ann"), default_key(first, "other:bob")
    caught_up(second, first)

    assert accepted(second, *keys) == [True] * 3
    assert accepted(first, default_key(second)) == [True]
    for bucket in buckets_of(here):
        assert settings_of(there, bucket) == settings_of(here, bucket)
        assert history(there, bucket, has_ids=True) == history(here, bucket, has_ids=True)
    assert second.raw_request("GET", "/plain/old")[2] == b"old"
    assert second.request("GET", "/Swift only/o", user="other:bob")[2] == b"swift"
    assert second.request("HEAD", "/Swift only", user="other:bob")[1]["x-container-meta-colour"] == "red"
    assert second.request("HEAD", user="other:bob")[1]["x-account-meta-temp-url-key"] == "k"
    refusal = there.put("/plain/new", b"x")
    assert (refusal.status, b"StandbySite" in refusal.body, first.endpoint.encode() in refusal.body) == (
        403,
        True,
        True,
    )
    assert second.request("DELETE", "/plain/old")[0] == 403
    assert "this site is the standby of" in objstore("status", second.directory.root)[1]

    # The objects' deletions have no time to travel before their buckets are gone.
    for target in ("/gone/old", "/gone/parts", "/gone", "/again/old", "/again", "/plain?policy", "/plain?replication"):
        ok(here.ask("DELETE", target))
    for target in ("/again", "/again/new", "/plain/later"):
        ok(here.put(target))
    succeeds("user", "revoke-key", first, keys[0][0])
    iam(first, "DeleteAccessKey", UserName="ann", AccessKeyId=keys[1][0])
    succeeds("user", "remove", first, "other:bob")
    caught_up(second, first)
    assert accepted(second, *keys) == accepted(first, *keys) == [False] * 3
    assert buckets_of(there) == buckets_of(here) == ["again", "locked", "plain"]
    assert ok(there.get("/again")).texts("Contents/Key") == ok(here.get("/again")).texts("Contents/Key") == ["new"]
    assert (second.raw_request("GET", "/plain/old")[0], there.get("/plain/later").status) == (403, 200)

    succeeds("site", "unpair", second)
    eventually(lambda: site_status(first)["role"] == site_status(second)["role"] == "", "both are unpaired", *sites)
    ok(there.put("/plain/own", b"x"))
    assert there.get("/plain/old").body == here.get("/plain/old").body == b"old"


def test_pairing_is_refused_with_itself_with_different_namesakes_and_with_a_used_token(sites, tmp_path):
    first, second = sites
    for cluster in sites:
        assert cluster.request("PUT", "/both")[0] == 201
        succeeds("user", "add", cluster, "other:bob", "--key", f"key-of-{cluster.address[1]}")
    assert "unencrypted" in refused("token", first, "--url", "http://first.example.com")
    assert "expected the endpoint" in refused("token", first, "--url", "https://first.example.com/path")
    replaced, token = token_of(first), token_of(first)
    assert "from this cluster" in refused("join", first, token)
    assert "does not know this pairing or token" in refused("join", second, replaced)
    assert "bucket admin/both, user_other_bob;" in refused("join", second, token)
    succeeds("user", "remove", second, "other:bob")
    assert "user_other_bob; remove" in refused("join", second, token)  # Its bucket may have grants to the removed user.
    assert second.request("DELETE", "/both")[0] == 204
    for cluster in (first, second, second):
        succeeds("user", "add", cluster, "other:gone", "--key", "a-key")
        succeeds("user", "remove", cluster, "other:gone")
    assert "does not know" in refused("join", second, token, "--url", first.endpoint)
    succeeds("site", "join", second, token)

    def users():
        files = [UserFile.open(each.directory.proxy_conf, Fs()) for each in sites]
        return [(bool(it.line("other", "bob")), *map(it.generation, ("other:bob", "other:gone"))) for it in files]

    eventually(lambda: users() == [(True, 0, 2)] * 2, "both have the user, and the higher generation", *sites)
    assert "at most 2 MiB/s" in succeeds("site", "limit", first, "--bandwidth", "2M")
    assert "already active" in refused("failover", first)
    assert "returns to the primary" in refused("failback", second)
    assert first.raw_request("POST", "/.objstore-site", b"guess")[0] == 403
    forged = {"X-Objstore-Site": "1 00"}
    assert second.raw_request("GET", "/v1/AUTH_admin/both?objstore-replicas", headers=forged)[0] == 403
    secret = read_pairing(first.directory).secret
    assert secret not in first.logs() + succeeds("config", "diff", first) + json.dumps(site_status(first))
    with small_cluster(tmp_path / "third") as third:
        assert "does not know" in refused("join", third, token)


@contextmanager
def writers(key, sites, log):
    environ = {"PATH": os.environ["PATH"], "AWS_EC2_METADATA_DISABLED": "true", "AWS_DEFAULT_REGION": "us-east-1"}
    environ |= {"AWS_ACCESS_KEY_ID": key[0], "AWS_SECRET_ACCESS_KEY": key[1], "HOME": str(log.parent)}
    command = [python_with("s3"), Path(__file__).with_name("site_writers.py"), *(each.endpoint for each in sites)]

    def wait_for_writes():
        wanted = log.read_text().count('"put"') + 20
        eventually(lambda: log.read_text().count('"put"') >= wanted, "writes are acknowledged", *sites)

    with log.open("w") as output, subprocess.Popen(command, stdin=subprocess.PIPE, stdout=output, env=environ):
        yield wait_for_writes


def assert_has_versions(client, steps):
    for _, bucket, key, body, version in steps:
        assert not version or ok(client.get(f"/{bucket}/{key}", versionId=version)).body.decode() == body


def assert_has_all(client, steps):
    assert_has_versions(client, steps)
    doomed = {key for action, _, key, _, _ in steps if action == "deleting"}
    for action, bucket, key, body, _ in steps:
        if action == "put" and key not in doomed:
            assert ok(client.get(f"/{bucket}/{key}")).body.decode() >= body
        if action == "deleted":
            assert client.get(f"/{bucket}/{key}").status == 404, key


def test_failover_and_failback_under_load_lose_no_acknowledged_write_setting_or_key(sites, tmp_path):
    first, second = sites
    key, log = default_key(first), tmp_path / "acknowledged"
    here, there = s3(first, key), s3(second, key)
    pair(first, second)
    for bucket in ("plain", "versions", "dropped", "disputed"):
        ok(here.put(f"/{bucket}"))
    put_setting(here, "/versions?versioning", VERSIONING)
    put_setting(here, "/plain?policy", SETTINGS["policy"])
    revoked = [new_key(first), new_key(first), new_iam_key(first, "ann")]

    def steps():
        return [json.loads(line) for line in log.read_text().split("\n")[:-1]]

    with writers(key, sites, log) as wait_for_writes:
        wait_for_writes()
        before = steps()
        caught_up(second, first)
        # The first site makes changes that only it has, and dies.
        second.stop()
        wait_for_writes()
        ok(here.ask("DELETE", "/plain?policy"))
        for target in ("/only-first", "/only-first/o", "/disputed/late"):
            ok(here.put(target))
        succeeds("user", "revoke-key", first, revoked[0][0])
        iam(first, "DeleteAccessKey", UserName="ann", AccessKeyId=revoked[2][0])
        added = [new_iam_key(first, "early")]
        first.crash()
        second.start()

        eventually(lambda: "objstore site status" in objstore("status", second.directory.root)[1], "status warns")
        assert objstore("site", "status", second.directory.root)[0] == 3
        assert "nothing was switched" in refused("failover", second)
        assert "may be missing here until it returns" in succeeds("site", "failover", second, "--force")
        assert_has_versions(there, before)
        wait_for_writes()
        put_setting(there, "/plain?tagging", SETTINGS["tagging"])
        ok(there.put("/only-second"))
        for target in ("/dropped", "/disputed"):
            ok(there.ask("DELETE", target))
        succeeds("user", "revoke-key", second, revoked[1][0])
        added += [new_key(second), new_iam_key(second, "late")]

        first.start()
        assert here.put("/plain/split", b"brain").status in (403, 503)
        eventually(lambda: site_status(first)["role"] == "standby", "the first site has stepped down", *sites)
        wait_for_writes()
        before = steps()
        switch("failback", first)
        assert there.put("/plain/split", b"brain").status in (403, 503)
        assert_has_versions(here, before)
        wait_for_writes()
    caught_up(second, first)

    for cluster, client in ((first, here), (second, there)):
        assert_has_all(client, steps())
        assert accepted(cluster, *revoked, *added) == [False] * 3 + [True] * 3
        assert buckets_of(client) == ["disputed", "only-first", "only-second", "plain", "versions"]
        assert client.get("/only-first/o").status == client.get("/disputed/late").status == 200
        assert (client.ask("GET", "/plain?policy").status, client.ask("GET", "/plain?tagging").status) == (404, 200)
    # Each of the two writers may have been between a version and its link at the crash. That version is not copied.
    stored, copied = (history(client, "versions", has_ids=True) for client in (here, there))
    ids = {(row["key"], row["id"]) for row in copied}
    assert [row for row in stored if (row["key"], row["id"]) in ids] == copied
    assert len(stored) - len(copied) <= 2


def test_an_object_stays_deleted_if_its_bucket_is_kept_after_a_forced_failover(sites):
    first, second = sites
    key = default_key(first)
    here, there = s3(first, key), s3(second, key)
    ok(here.put("/disputed"))
    pair(first, second)
    caught_up(second, first)
    # This object cannot be copied, so the recovery point stays before the next one.
    assert first.request("PUT", "/stuck")[0] == 201
    manifest = json.dumps([{"data": "eA=="}, {"path": "/stuck/segment"}]).encode()
    ok(here.put("/stuck/segment", b"x"))
    assert first.request("PUT", "/stuck/inline", manifest, query="?multipart-manifest=put")[0] == 201
    ok(here.put("/disputed/deleted", b"x"))
    eventually(lambda: there.get("/disputed/deleted").status == 200, "the object has arrived", *sites)
    second.stop()
    ok(here.ask("DELETE", "/stuck/inline"))
    ok(here.put("/disputed/late"))
    first.crash()
    second.start()
    succeeds("site", "failover", second, "--force")
    for target in ("/disputed/deleted", "/disputed"):
        ok(there.ask("DELETE", target))
    second.stop()
    second.start()
    first.start()
    caught_up(first, second)
    eventually(lambda: there.get("/disputed/late").status == 200, "the bucket has returned", *sites)
    caught_up(first, second)
    assert [ok(each.get("/disputed")).texts("Contents/Key") for each in (here, there)] == [["late"]] * 2


def test_the_replicas_in_a_bucket_of_the_joining_site_reach_the_active_site(sites, tmp_path):
    first, second = sites
    key = default_key(first)
    for target in ("/plain", "/plain/o"):
        ok(s3(first, key).put(target))
    pair(first, second)
    caught_up(second, first)
    first.crash()
    succeeds("site", "unpair", second)
    eventually(lambda: site_status(second)["role"] == "", "the pairing has ended", second)
    with small_cluster(tmp_path / "third") as third:
        pair(third, second)
        caught_up(second, third)
        client = s3(third, default_key(third))
        eventually(lambda: client.get("/plain/o").status == 200, "the replica has arrived", second, third)


def test_a_rule_copies_what_clients_have_written_to_the_other_site_during_a_failover(sites, tmp_path):
    first, second = sites
    key = default_key(first)
    with small_cluster(tmp_path / "backup") as backup:
        backup_key = default_key(backup)
        for client in (s3(first, key), s3(backup, backup_key)):
            ok(client.put("/kept"))
        login = dict(zip(("OBJSTORE_TARGET_ACCESS_KEY", "OBJSTORE_TARGET_SECRET_KEY"), backup_key, strict=True))
        words = "kept", "http://{}:{}/kept".format(*backup.address), "--cluster", first.directory.root
        code, _, error = objstore("replicate", "add", *words, environ=login)
        assert code == 0, error
        pair(first, second)
        caught_up(second, first)
        switch("failover", second)
        eventually(lambda: s3(second, key).put("/kept/o", b"new").status == 200, "the site is active", second)
        eventually(lambda: s3(backup, backup_key).get("/kept/o").body == b"new", "the backup has it", first, second)


def test_an_active_site_that_is_restored_from_a_backup_is_refilled_and_revives_nothing(sites, tmp_path):
    first, second = sites
    key, revoked, root = default_key(first), new_key(first), first.directory.root
    here, there = s3(first, key), s3(second, key)
    for target in ("/plain", "/gone"):
        ok(here.put(target))
    pair(first, second)
    caught_up(second, first)
    first.stop()
    subprocess.run(["cp", "-a", root, tmp_path / "backup"], check=True)
    first.start()
    for target in ("/plain/o", "/later", "/later/o"):
        ok(here.put(target))
    ok(here.ask("DELETE", "/gone"))
    succeeds("user", "revoke-key", first, revoked[0])
    caught_up(second, first)
    first.stop()
    shutil.rmtree(root)
    (tmp_path / "backup").rename(root)
    first.start()
    eventually(lambda: here.get("/plain/o").status == here.get("/later/o").status == 200, "it is refilled", *sites)
    assert buckets_of(here) == buckets_of(there) == ["later", "plain"]
    assert accepted(first, revoked) == accepted(second, revoked) == [False]


def test_an_empty_replacement_with_two_nodes_is_refilled_over_tls_and_takes_over(sites, tmp_path):
    first, second = sites
    key = default_key(first)
    ok(s3(first, key).put("/plain"))
    ok(s3(first, key).put("/plain/o", b"kept"))
    keys = key, new_iam_key(first, "ann")
    pair(first, second)
    caught_up(second, first)
    first.crash()
    succeeds("site", "failover", second, "--force")
    assert "run objstore site unpair there too" in succeeds("site", "unpair", second)
    eventually(lambda: site_status(second)["role"] == "", "the pairing has ended", second)
    second.stop()
    second.start("--tls-self-signed")
    with Machines(tmp_path / "third") as machines:
        nodes = machines.add(), machines.add()
        machines.wait_for_rings()
        pair(second, nodes[1])
        caught_up(nodes[0], second)
        assert site_status(nodes[0])["other_url"].startswith("https://")
        assert [s3(node, each).get("/plain/o").body for node in nodes for each in keys] == [b"kept"] * 4
        assert [s3(node, key).put("/plain/new").status for node in nodes] == [403, 403]
        switch("failover", nodes[0])
        assert [s3(node, key).put("/plain/new").status for node in nodes] == [200, 200]
        caught_up(second, nodes[0])
