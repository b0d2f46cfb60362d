"""What a standby accepts, refuses and takes over, and when a failover is refused. See doc/operations/second-site.md."""

import json
import os
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.clients.test_second_site import SETTINGS, VERSIONING, buckets_of
from tests.support.cluster import objstore
from tests.support.iam import deny, policy
from tests.support.importing import history, ok, put_parts, put_setting
from tests.support.sites import (
    caught_up,
    default_key,
    eventually,
    pair,
    refused,
    s3,
    site_status,
    small_cluster,
    succeeds,
    switch,
)

pytestmark = pytest.mark.long
BLOCK = "<PublicAccessBlockConfiguration><BlockPublicAcls>true</BlockPublicAcls></PublicAccessBlockConfiguration>"
ENFORCED = "<OwnershipControls><Rule><ObjectOwnership>BucketOwnerEnforced</ObjectOwnership></Rule></OwnershipControls>"
RETENTION = (
    "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
    "<Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>"
)


@pytest.fixture
def sites(tmp_path):
    with small_cluster(tmp_path / "first") as first, small_cluster(tmp_path / "second") as second:
        yield first, second
        first.assert_no_traceback()
        second.assert_no_traceback()


@pytest.fixture
def separate_sites(tmp_path):
    """Two sites whose daemons can be frozen while their settings keep following."""
    first, second = (small_cluster(tmp_path / name, combines_daemons=False) for name in ("first", "second"))
    with first, second:
        yield first, second


def has_on_drives(cluster, content):
    return any(
        content in path.read_bytes() for path in cluster.device_path(cluster.nodes[0]).rglob("*") if path.is_file()
    )


def test_a_standby_accepts_objects_that_the_present_settings_would_refuse(sites):
    first, second = sites
    key = default_key(first)
    here, there = s3(first, key), s3(second, key)
    buckets = "bytes", "count", "blocked", "enforced", "denied", "encrypted", "locked"
    for bucket in buckets:
        ok(here.put(f"/{bucket}", b"", {"x-amz-bucket-object-lock-enabled": "true"} if bucket == "locked" else {}))
        if bucket in ("count", "denied"):
            put_setting(here, f"/{bucket}?versioning", VERSIONING)
        ok(here.put(f"/{bucket}/public", b"x" * 2000, {"x-amz-acl": "public-read", "x-amz-tagging": "k=v"}))
        ok(here.put(f"/{bucket}/named", b"y" * 200_000, {"x-amz-grant-read": "id=cluster:admin"}))
        put_parts(here, f"/{bucket}/parts", [b"z" * 2000])
    for path, name in (("/bytes", "Container-Meta-Quota-Bytes"), ("/count", "Container-Meta-Quota-Count")):
        assert first.request("POST", path, headers={f"X-{name}": "1"})[0] == 204
    put_setting(here, "/blocked?publicAccessBlock", BLOCK)
    put_setting(here, "/enforced?ownershipControls", ENFORCED)
    denied = deny(["s3:PutObject*", "s3:Replicate*", "s3:DeleteObject*"], "arn:aws:s3:::denied/*", Principal="*")
    put_setting(here, "/denied?policy", policy(denied))
    put_setting(here, "/encrypted?encryption", SETTINGS["encryption"])
    put_setting(here, "/locked?object-lock", RETENTION)
    quota = {"X-Account-Meta-Quota-Bytes": "1", "X-Auth-Token": first.token("cluster:admin")}
    assert first.raw_request("POST", "/v1/AUTH_admin", headers=quota)[0] == 204
    pair(first, second)
    caught_up(second, first)

    def state(client, bucket):
        attributes = [f"/{bucket}/{name}?{part}" for name in ("public", "named") for part in ("acl", "retention")]
        answers = [client.ask("GET", each) for each in attributes]
        # The standby also encrypts the objects that are older than their bucket's default encryption.
        versions = [row | {"x-amz-server-side-encryption": ""} for row in history(client, bucket, has_ids=True)]
        return versions, [each.body if each.status == 200 else each.status for each in answers]

    for bucket in buckets:
        assert state(there, bucket) == state(here, bucket), bucket
    assert second.raw_request("GET", "/blocked/public")[0] == 200
    unlocked = ok(here.head("/locked/public")).headers["x-amz-version-id"]
    ok(here.ask("DELETE", f"/locked/public?versionId={unlocked}"))
    eventually(lambda: there.get("/locked/public").status == 404, "the deletion has arrived", *sites)


def test_a_standby_encrypts_all_objects_if_the_active_site_does_and_names_what_else_it_lacks(sites):
    first, second = sites
    key = default_key(first)
    here, there = s3(first, key), s3(second, key)
    ok(here.put("/bucket"))
    ok(here.put("/bucket/plain", b"stored in the clear"))
    pair(first, second)
    caught_up(second, first)
    assert has_on_drives(second, b"stored in the clear")
    succeeds("config", "set", first, "encrypt=all", "audit_file=audit.log")
    put_setting(here, "/bucket?versioning", VERSIONING)
    ok(here.ask("PUT", "/bucket?snapshot-schedule&every=3600&keep=2"))
    caught_up(second, first)
    ok(here.put("/bucket/copied", b"a secret of the first site"))
    caught_up(second, first)
    warnings = switch("failover", second)
    assert "has an audit log" in warnings and "schedule of snapshots for admin/bucket" in warnings
    assert "encrypt" not in warnings
    ok(there.put("/bucket/written", b"a secret of the second site"))
    assert there.get("/bucket/copied").body == b"a secret of the first site"
    assert not has_on_drives(second, b"a secret of")


def test_the_first_copy_is_encrypted_at_the_standby(sites):
    first, second = sites
    succeeds("config", "set", first, "encrypt=all")
    here = s3(first, default_key(first))
    ok(here.put("/bucket"))
    ok(here.put("/bucket/o", b"a secret"))
    pair(first, second)
    caught_up(second, first)
    assert s3(second, default_key(first)).get("/bucket/o").body == b"a secret"
    assert not has_on_drives(second, b"a secret")


def test_a_standby_audits_its_refusals(sites):
    first, second = sites
    key = default_key(first)
    succeeds("config", "set", second, "audit_file=audit.log")
    ok(s3(first, key).put("/bucket"))
    pair(first, second)
    caught_up(second, first)
    assert s3(second, key).put("/bucket/signed", b"x").status == 403
    assert s3(second, (key[0], "wrong")).put("/bucket/forged", b"x").status == 403
    assert second.request("DELETE", "/bucket/swift")[0] == 403

    def refusals():
        log = second.directory.log / "audit.log"
        records = [json.loads(line) for line in log.read_text().split("\n")[:-1]] if log.exists() else []
        return [each for each in records if each.get("error") == "StandbySite"]

    eventually(lambda: len(refusals()) == 3, "the refusals are recorded")
    found = {each["key"]: (each["user"], each["action"], each["bucket"], each["status"]) for each in refusals()}
    assert found == {
        "signed": ("admin:admin", "PutObject", "bucket", 403),
        "forged": ("", "PutObject", "bucket", 403),
        "swift": ("admin:admin", "DeleteObject", "bucket", 403),
    }
    assert all(each["request_id"] and each["account"] == "AUTH_admin" for each in refusals() if each["user"])


def refused_without_a_pause(active, standby, *words):
    """Returns the error of a failover, during which the active site has acknowledged every write."""
    client, statuses = s3(active, default_key(active)), set()
    with ThreadPoolExecutor(1) as pool:
        command = pool.submit(refused, "failover", standby, *words)
        while not (statuses and command.done()):
            statuses.add(client.put("/bucket/small", b"x").status)
            time.sleep(0.05)
    assert statuses == {200}
    return command.result()


def test_a_failover_that_cannot_end_soon_is_refused_without_a_pause(sites):
    first, second = sites
    here = s3(first, default_key(first))
    manifest = json.dumps([{"data": "eA=="}, {"path": "/bucket/small"}]).encode()

    def add_what_cannot_be_copied():
        ok(here.put("/bucket/small", b"x"))
        assert first.request("PUT", "/bucket/stuck", manifest, query="?multipart-manifest=put")[0] == 201

    ok(here.put("/bucket"))
    add_what_cannot_be_copied()
    pair(first, second)
    assert [objstore("site", "status", each.directory.root)[0] for each in sites] == [3, 3]
    assert "first copy is not complete" in refused_without_a_pause(first, second)
    ok(here.ask("DELETE", "/bucket/stuck"))
    caught_up(second, first)
    eventually(
        lambda: [objstore("site", "status", each.directory.root)[0] for each in sites] == [0, 0], "all is well", *sites
    )

    add_what_cannot_be_copied()
    assert "has not caught up within 3 s" in refused_without_a_pause(first, second, "--timeout", "3")
    ok(here.ask("DELETE", "/bucket/stuck"))
    succeeds("site", "limit", first, "--bandwidth", "100K")
    caught_up(second, first)
    ok(here.put("/bucket/large", os.urandom(20 << 20)))
    assert "at its bandwidth limit" in refused_without_a_pause(first, second, "--timeout", "60")
    assert site_status(first)["role"] == "active"


def test_a_new_standby_deletes_the_buckets_that_it_has_received_and_keeps_its_own_objects(separate_sites):
    first, second = sites = separate_sites
    key = default_key(first)
    here, there, own = s3(first, key), s3(second, key), s3(second, default_key(second))
    for target in ("/gone", "/gone/old", "/again", "/again/old"):
        ok(here.put(target))
    ok(own.put("/own"))
    ok(own.put("/own/only-here", b"own"))
    second.freeze_daemons()  # The standby cannot send its own object, so it stays new.
    pair(first, second)
    arrived = [(there, "/gone/old"), (there, "/again/old"), (here, "/own")]
    eventually(lambda: all(client.head(path).status == 200 for client, path in arrived), "all has arrived", *sites)

    first.freeze_daemons()  # The deletions of the objects do not travel before those of their buckets.
    for target in ("/gone/old", "/gone", "/again/old", "/again", "/own"):
        ok(here.ask("DELETE", target))
    ok(here.put("/again"))
    eventually(lambda: there.head("/gone").status == there.head("/again/old").status == 404, "both are gone", *sites)
    for cluster in sites:
        cluster.thaw(cluster.pids(None, "daemons"))
    eventually(lambda: here.get("/own/only-here").body == b"own", "the standby's own object has arrived", *sites)
    caught_up(second, first)
    assert buckets_of(here) == buckets_of(there) == ["again", "own"]
    assert ok(here.get("/again")).texts("Contents/Key") == []
