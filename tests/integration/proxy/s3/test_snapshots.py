"""Snapshots through both APIs: their contents, what they keep, who may use them, and their schedule."""

import json
import random
import time
from base64 import b64encode
from contextlib import closing
from email.utils import parsedate_to_datetime
from hashlib import md5
from types import SimpleNamespace
from urllib.parse import quote, urlencode

import pytest

from objstore.core import snapshots
from objstore.core.snapshots import alias_of, snapshots_container
from objstore.core.undo import AT, CHANGES, SNAPSHOT
from objstore.core.wire.container_change import confirmed
from objstore.http.wsgi.environ import BEFORE_COMMIT
from objstore.http.wsgi.internal_client import InternalClient
from objstore.jobs.lifecycle.snapshots import SnapshotUpkeep
from objstore.proxy.object_layer import metadata_changes, page_reads
from objstore.proxy.object_layer.snapshots import reads
from objstore.runtime.clock import SystemClock
from objstore.runtime.concurrency.bounded_map import bounded_map
from objstore.runtime.config.cluster import load_cluster
from objstore.storage.db import second_copy
from tests.integration.jobs.expire.test_expire import Expiry
from tests.support import moves
from tests.support.both_apis import Site
from tests.support.database_replicas import Replicas
from tests.support.iam import OWNER, Iam, allow, deny, new_name, policy
from tests.support.lifecycle import LONE_MARKERS, LifecycleWorld, expire, noncurrent, rule
from tests.support.moves import MoveWorld
from tests.support.object_filters import FilteredClient
from tests.support.object_lock import NodesWithClocks
from tests.support.s3_site import Reply
from tests.support.storage_nodes import eventually

ACCOUNT = "/v1/AUTH_main"


class Bucket:
    """A bucket of the owner. Its methods return replies, and `target` is what follows the bucket's name."""

    def __init__(self, site, *, is_versioned=True):
        self.site, self.name = site, new_name("album")
        assert self("PUT").status == 200
        if is_versioned:
            self.set_versioning("Enabled")

    def __call__(self, method, target="", body=b"", *, at=None, who=OWNER, **headers):
        name = self.name if at is None else alias_of(self.name, at)
        reply = Reply(self.site.s3(who, method, f"/{name}{target}", body, **headers))
        reply.code = reply.text("Code") if reply.status >= 400 and reply.body else ""
        return reply

    def set_versioning(self, status):
        return self(
            "PUT",
            "?versioning",
            f"<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>".encode(),
        )

    def put(self, key, body):
        assert (reply := self("PUT", f"/{quote(key)}", body)).status == 200, reply.body
        return reply.headers.get("x-amz-version-id", "null")

    def swift(self, method, key, query="", **headers):
        return self.site.swift(OWNER, method, f"/{self.name}/{key}", query=query, **headers)

    def snapshot(self, name="s"):
        assert (reply := self("PUT", f"?snapshots&name={name}")).status == 200, reply.body

    def forget(self, name="s"):
        assert (reply := self("DELETE", f"?snapshots&name={name}")).status == 204, reply.body

    def contents(self, at="s"):
        """Returns the body of each listed key, after comparing it with the listing."""
        listing = self("GET", "?list-type=2", at=at)
        replies = {key: self("GET", f"/{quote(key)}", at=at) for key in listing.texts("Key")}
        assert [each.headers["etag"] for each in replies.values()] == listing.texts("ETag"), listing.body
        assert [str(len(each.body)) for each in replies.values()] == listing.texts("Size")
        return {key: each.body for key, each in replies.items()}


@pytest.fixture(scope="module")
def site(nodes):
    return Site(nodes.proxy(), min_segment_size="1", storage_domain="s3.example")


@pytest.fixture
def bucket(site):
    return Bucket(site)


@pytest.fixture(scope="module")
def kept(site):
    """A bucket whose snapshot `s` has the first of two versions of `k`."""
    bucket = Bucket(site)
    bucket.first = bucket.put("k", b"first")
    bucket.snapshot()
    bucket.put("k", b"second")
    bucket.put("later", b"later")
    return bucket


# Contents


def test_each_snapshot_keeps_its_state_while_the_bucket_changes(bucket):
    for key in ("same", "replaced", "deleted", "gone"):
        bucket.put(key, b"1")
    bucket("DELETE", "/gone")
    bucket.snapshot("one")
    bucket.put("replaced", b"22")
    bucket.put("gone", b"22")
    bucket("DELETE", "/deleted")
    bucket.snapshot("two")
    bucket.snapshot("three")
    bucket.forget("three")
    bucket.put("same", b"333")
    assert bucket.contents("one") == {"deleted": b"1", "replaced": b"1", "same": b"1"}
    assert bucket.contents("two") == {"gone": b"22", "replaced": b"22", "same": b"1"}
    assert bucket("GET", "/gone", at="one").code == "NoSuchKey"
    assert bucket("GET", at="three").code == "NoSuchBucket"


@pytest.mark.long
def test_pages_and_common_prefixes_are_those_of_the_bucket_at_that_time(bucket, monkeypatch):
    monkeypatch.setattr(reads, "_PAGE_ROWS", 3)
    monkeypatch.setattr(reads, "_FOLDER_PAGE_ROWS", 2)
    chance = random.Random(1)

    def change():
        for _ in range(30):
            key = "".join(chance.choices("ab/é1", k=chance.randint(1, 3)))
            bucket.put(key, b"x") if chance.random() < 0.7 else bucket("DELETE", f"/{quote(key)}")

    def pages(at):
        for query in ({}, {"delimiter": "/"}, {"delimiter": "1"}, {"prefix": "a", "delimiter": "b"}):
            token = [""]
            while token:
                asked = urlencode({"list-type": 2, "max-keys": 4, "continuation-token": token[0], **query})
                page = bucket("GET", f"?{asked}", at=at)
                yield page.texts("Key"), page.texts("Prefix"), page.texts("LastModified")
                token = page.texts("NextContinuationToken")

    change()
    wanted = list(pages(None))
    bucket.snapshot()
    change()
    assert list(pages("s")) == wanted


@pytest.mark.long
@pytest.mark.parametrize(
    ("query", "marker", "next_marker"), [("", "marker", "NextMarker"), ("versions&", "key-marker", "NextKeyMarker")]
)
def test_a_page_ends_early_among_keys_that_the_snapshot_lacks(bucket, monkeypatch, query, marker, next_marker):
    monkeypatch.setattr(reads, "_PAGE_ROWS", 2)
    monkeypatch.setattr(page_reads, "_PAGE_COST", 1)
    bucket.put("a/3", b"")
    bucket.snapshot()
    for key in ("a/", "a/1", "a/2", "b/1"):
        bucket.put(key, b"")
    pages, after = [], [""]
    while after:
        page = bucket("GET", f"?{query}delimiter=%2F&{marker}={quote(after[0], safe='')}", at="s")
        pages.append([each for each in page.texts("Prefix") if each])
        after = page.texts(next_marker)
    assert (pages[0], sum(pages, [])) == ([], ["a/"])


@pytest.mark.long
def test_a_snapshot_has_the_version_that_the_swift_api_has_made_current(bucket):
    old = bucket.put("k", b"old")
    new = bucket.put("k", b"new")
    assert bucket.swift("PUT", "k", f"version-id={old}").status == 201
    bucket.snapshot()
    assert bucket.swift("PUT", "k", f"version-id={new}").status == 201
    assert bucket.contents() == {"k": b"old"}


@pytest.mark.long
def test_an_imported_version_with_an_old_id_is_not_added(bucket):
    bucket.snapshot()
    reply = bucket("PUT", "/k", b"x", x_amz_objstore_modified="1577836800")
    assert reply.headers["x-amz-version-id"] == "1577836800.00000"
    assert bucket.contents() == {}


def test_a_write_that_began_before_the_snapshot_and_appears_later_is_not_added(nodes, bucket):
    """The entry is written after a read of the snapshot, by a proxy whose check came before the creation."""
    bucket.put("k", b"old")
    proxy, seen = nodes.proxy(), []
    puts = proxy.app._objects["PUT"].__self__._puts
    check = puts._last_check

    def stall(change):
        refusal = check(change)
        if change.names[1] == bucket.name:
            bucket.snapshot()
            seen.append(bucket("GET", at="s").texts("Size"))
        return refusal

    puts._last_check = stall
    assert FilteredClient(proxy).put(f"{ACCOUNT}/{bucket.name}/k", body=b"later").status == 201
    assert (seen, bucket("GET", "/k").body, bucket.contents()) == ([["3"]], b"later", {"k": b"old"})


def test_an_upload_that_began_before_versioning_cannot_replace_what_a_snapshot_has(site):
    bucket = Bucket(site, is_versioned=False)
    bucket.put("k", b"old")

    def meanwhile():
        bucket.set_versioning("Enabled")
        bucket.snapshot()

    late = site.system.put(f"{ACCOUNT}/{bucket.name}/k", body=b"new", environ={BEFORE_COMMIT: meanwhile})
    assert (late.status, bucket.contents()) == (503, {"k": b"old"})


def test_objects_from_before_versioning_are_kept(site):
    bucket = Bucket(site, is_versioned=False)
    keys = ("by-s3", "by-swift", "deleted", "same")
    for key in keys:
        bucket.put(key, key.encode())
    bucket.set_versioning("Enabled")
    bucket.snapshot()
    assert "snapshot 's'" in bucket("DELETE", "/same?versionId=null").text("Message")
    assert bucket.swift("DELETE", "same", "version-id=null").status == 403
    assert bucket.swift("POST", "by-swift", x_object_meta_a="b").status == 202
    assert bucket.swift("PUT", "by-swift").status == 201
    bucket.put("by-s3", b"new")
    assert bucket("DELETE", "/deleted").status == 204
    assert [bucket("DELETE", f"/{key}?versionId=null").status for key in keys] == [403] * 4
    assert bucket.contents() == {key: key.encode() for key in keys}


def test_tags_are_shared_with_the_bucket_but_a_post_cannot_replace_the_content(bucket):
    bucket.put("k", b"body")
    bucket.snapshot()
    bucket("PUT", "/k?tagging", b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>")
    assert bucket("GET", "/k?tagging", at="s").texts("Value") == ["b"]
    assert bucket.swift("POST", "k", x_object_manifest=f"{bucket.name}_segments/k/").status in (202, 403)
    assert bucket.swift("POST", "k", content_type="application/x-deleted;swift_versions_deleted=1").status == 400
    assert bucket.contents() == {"k": b"body"}


@pytest.mark.parametrize("is_versioned", [True, False], ids=["version", "null version"])
def test_a_swift_post_leaves_the_metadata_in_a_snapshot_and_a_restore_undoes_it(site, is_versioned):
    def shown(**at):
        headers = bucket("HEAD", "/k", **at).headers
        return headers["content-type"], {name: text for name, text in headers.items() if "-meta-" in name}

    def planned():
        query = f"format=json&{AT}=now&{CHANGES}=&{SNAPSHOT}=s"
        return json.loads(site.swift(OWNER, "GET", f"/{bucket.name}", query=query).body)

    bucket, first = Bucket(site, is_versioned=is_versioned), ("text/first", {"x-amz-meta-a": "1"})
    bucket("PUT", "/k", b"body", content_type="text/first", x_amz_meta_a="1")
    bucket.set_versioning("Enabled")
    bucket.snapshot()
    for _ in ("the version of the snapshot", "a restore of it"):
        for value in "23":
            assert bucket.swift("POST", "k", content_type="text/second", x_object_meta_b=value).status == 202
        assert (shown(at="s"), shown()) == (first, ("text/second", {"x-amz-meta-b": "3"}))
        assert bucket("GET", "/k").body == b"body"

        (step,) = planned()
        assert bucket.swift("PUT", "k", f"version-id={step['version_id']}&restore").status == 201
        assert (shown(), planned()) == (first, [])
    assert len(bucket("GET", "?versions").texts("VersionId")) == 4


def test_a_swift_post_adds_no_version_if_its_condition_fails_or_a_quota_applies(site, bucket):
    bucket.put("k", b"body")
    bucket.snapshot()
    assert bucket.swift("POST", "k", if_match="0" * 32).status == 412
    assert site.swift(OWNER, "POST", f"/{bucket.name}", x_container_meta_quota_bytes="5").status == 204
    refused = bucket.swift("POST", "k", x_object_meta_a="b")
    assert (refused.status, b"Copy the object" in refused.body) == (403, True)
    assert len(bucket("GET", "?versions").texts("VersionId")) == 1

    assert site.swift(OWNER, "POST", f"/{bucket.name}", x_remove_container_meta_quota_bytes="x").status == 204
    assert bucket.swift("POST", "k", if_match=md5(b"body").hexdigest()).status == 202


OWN, OTHER, FIRST = ("text/own", "own"), ("text/other", "other"), ("text/first", None)


@pytest.mark.parametrize(
    ("meanwhile", "versions"),
    [
        ("nothing", [OWN, FIRST]),
        ("tags", [OWN, FIRST]),
        ("snapshot", [OWN, FIRST, FIRST]),
        ("POST", [OTHER, FIRST]),
        ("POST without a type", [("text/own", "other"), FIRST]),
        ("PUT", [OTHER, OWN, FIRST]),
        ("DELETE", [OWN, FIRST]),
    ],
)
def test_a_swift_post_precedes_a_write_that_follows_its_restore(bucket, monkeypatch, meanwhile, versions):
    def restore_and_be_overtaken(*arguments):
        restored = restore(*arguments)
        monkeypatch.undo()
        if meanwhile == "tags":
            assert bucket("PUT", "/k?tagging", b"<Tagging><TagSet/></Tagging>").status == 200
        elif meanwhile == "snapshot":
            bucket.snapshot("later")
        elif meanwhile != "nothing":
            method, *is_untyped = meanwhile.split()
            typed = {} if is_untyped else {"content_type": "text/other"}
            assert bucket.swift(method, "k", x_object_meta_a="other", **typed).status < 300
        return restored

    bucket("PUT", "/k", b"body", content_type="text/first")
    bucket.snapshot()
    since, restore = bucket.swift("HEAD", "k").headers["last-modified"], metadata_changes._restore
    eventually(lambda: time.time() > parsedate_to_datetime(since).timestamp() + 1, "that second has ended")
    monkeypatch.setattr(metadata_changes, "_restore", restore_and_be_overtaken)
    posted = bucket.swift("POST", "k", if_unmodified_since=since, x_object_meta_a="own", content_type="text/own")
    heads = [bucket("HEAD", f"/k?versionId={each}") for each in bucket("GET", "?versions").texts("VersionId")]
    found = [(each.headers["content-type"], each.headers.get("x-amz-meta-a")) for each in heads if each.status == 200]
    assert (posted.status, found) == (202, versions)


def test_concurrent_swift_posts_add_one_version(bucket, monkeypatch):
    def be_overtaken(*arguments):
        monkeypatch.undo()
        assert bucket.swift("POST", "k", x_object_meta_a="first").status == 202
        return of(*arguments)

    bucket.put("k", b"body")
    bucket.snapshot()
    of = metadata_changes.KeyEntries.of
    monkeypatch.setattr(metadata_changes, "KeyEntries", SimpleNamespace(of=be_overtaken))
    assert bucket.swift("POST", "k", x_object_meta_a="second").status == 202
    assert bucket.swift("HEAD", "k").headers["x-object-meta-a"] == "second"
    assert len(bucket("GET", "?versions").texts("VersionId")) == 2


@pytest.mark.parametrize("headers", [{"x_object_meta_a": "x" * 1000}, {"x_delete_at": "1"}, {"x_delete_after": "x"}])
def test_an_invalid_swift_post_adds_no_version(bucket, headers):
    bucket.put("k", b"body")
    bucket.snapshot()
    assert bucket.swift("POST", "k", **headers).status == 400
    assert len(bucket("GET", "?versions").texts("VersionId")) == 1


def test_with_object_lock_a_swift_post_cannot_change_a_version_of_a_snapshot(bucket):
    lock = b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>"
    assert bucket("PUT", "?object-lock", lock, content_md5=b64encode(md5(lock).digest()).decode()).status == 200
    bucket.put("k", b"body")
    bucket.snapshot()
    bucket.put("later", b"later")
    assert [bucket.swift("POST", key, x_object_meta_a="b").status for key in ("k", "later")] == [403, 202]
    assert "x-amz-meta-a" not in bucket("HEAD", "/k", at="s").headers


# The read-only bucket


def test_a_snapshot_is_read_like_a_bucket(kept):
    assert (kept("HEAD", at="s").status, kept("GET", "?location", at="s").status) == (200, 200)
    assert kept("GET", at="s").text("Name") == alias_of(kept.name, "s")
    assert kept("GET", "?versions", at="s").texts("VersionId") == [kept.first]
    assert kept("GET", "/k", at="s", range="bytes=1-2").body == b"ir"
    assert kept("HEAD", f"/k?versionId={kept.first}", at="s").headers["content-length"] == "5"
    current = kept("HEAD", "/k").headers["x-amz-version-id"]
    assert kept("GET", f"/k?versionId={current}", at="s").code == "NoSuchVersion"
    assert kept("PUT", "/copy", x_amz_copy_source=f"{alias_of(kept.name, 's')}/k").status == 200
    assert kept("GET", "/copy").body == b"first"
    assert kept("PUT", "/copy", x_amz_copy_source=f"{alias_of(kept.name, 's')}/later").code == "NoSuchKey"


@pytest.mark.parametrize(
    "request_",
    [
        "PUT ",
        "DELETE ",
        "PUT /k",
        "DELETE /k",
        "POST /k?uploads",
        "POST ?delete",
        "PUT ?policy",
        "DELETE ?snapshots&name=s",
    ],
)
def test_a_snapshot_refuses_writes(kept, request_):
    reply = kept(*request_.split(" "), at="s")
    assert (reply.code, "is a snapshot" in reply.text("Message")) == ("AccessDenied", True)


def test_a_container_of_the_swift_api_cannot_take_over_the_name(site, kept):
    alias = alias_of(kept.name, "s")
    assert [site.swift(OWNER, "PUT", path).status for path in (f"/{alias}", f"/{alias}/k")] == [201, 201]
    assert kept.contents() == {"k": b"first"}


# Permissions


def test_reading_needs_the_permissions_for_versions_and_obeys_every_deny(site, kept):
    resources = [f"arn:aws:s3:::{kept.name}", f"arn:aws:s3:::{kept.name}/*"]
    current, old = ["s3:GetObject", "s3:ListBucket"], ["s3:GetObjectVersion", "s3:ListBucketVersions"]

    def statuses(who, *statements):
        document = policy(*({**each, "Principal": "*"} for each in statements))
        assert kept("PUT", "?policy", document.encode()).status == 204
        return [kept("GET", target, at="s", who=who).status for target in ("/k", "", "?versions")]

    assert statuses(None, allow(current, resources)) == [403] * 3
    assert statuses(None, allow(old, resources)) == [200] * 3
    for actions in (old, current):
        assert statuses(OWNER, deny(actions, resources)) == [403] * 3
        assert kept("PUT", "/copy", x_amz_copy_source=f"{alias_of(kept.name, 's')}/k").status == 403
    kept("DELETE", "?policy")


@pytest.mark.long
def test_a_writer_with_every_action_of_s3_cannot_delete_a_snapshot(site, bucket):
    bucket.snapshot()
    writers = [Iam(site).user(allow(actions))[1] for actions in ("s3:*", "*")]
    for_all = policy({**allow("*", f"arn:aws:s3:::{bucket.name}"), "Principal": "*"})
    assert bucket("PUT", "?policy", for_all.encode(), who=writers[0]).status == 204
    for who in (*writers, "main:member", None):
        assert bucket("DELETE", "?snapshots&name=s", who=who).status == 403
        assert bucket("PUT", "?snapshot-schedule&every=300&keep=1", who=who).status == 403
    keeper = Iam(site).user(allow("s3:*"), allow("admin:DeleteSnapshot"))[1]
    assert bucket("DELETE", "?snapshots&name=s", who=keeper).status == 204


@pytest.mark.long
def test_creating_and_listing_snapshots_each_need_their_own_action(site, bucket):
    requests = ("PUT", "?snapshots&name=s"), ("GET", "?snapshots")
    for action, allowed in [
        ("s3:PutObject", [False, False]),
        ("s3:CreateBucketSnapshot", [True, False]),
        ("s3:ListBucketSnapshots", [False, True]),
    ]:
        who = Iam(site).user(allow(action))[1]
        assert [bucket(*each, who=who).status != 403 for each in requests] == allowed, action


# What a snapshot keeps


@pytest.mark.long
def test_only_the_versions_of_a_snapshot_are_kept_from_deletion(bucket):
    before, held = bucket.put("k", b"before"), bucket.put("k", b"held")
    bucket.snapshot()
    for is_current in (True, False):
        assert "snapshot 's'" in bucket("DELETE", f"/k?versionId={held}").text("Message")
        assert bucket.swift("DELETE", "k", f"version-id={held}").status == 403
        assert (bucket("GET", "/k").body == b"held") == is_current
        after = bucket.put("k", b"after")
    assert [bucket("DELETE", f"/k?versionId={each}").status for each in (before, after)] == [204, 204]
    assert bucket.contents() == {"k": b"held"}
    bucket.forget()
    assert bucket("DELETE", f"/k?versionId={held}").status == 204


@pytest.mark.long
def test_a_restored_version_outlives_the_version_whose_body_it_shares(bucket):
    first = bucket.put("k", b"first")
    bucket.put("k", b"second version")
    assert bucket.swift("PUT", "k", f"version-id={first}&restore").status == 201
    bucket.snapshot()
    bucket("DELETE", "/k")
    assert bucket.contents() == {"k": b"first"}
    assert bucket("DELETE", f"/k?versionId={first}").status == 204
    assert bucket.contents() == {"k": b"first"}


@pytest.mark.long
def test_snapshots_move_with_their_bucket(nodes, bucket):
    bucket.put("k", b"first")
    bucket.snapshot()
    bucket.put("k", b"second")
    with closing(MoveWorld(nodes)) as world, pytest.MonkeyPatch.context() as patch:
        patch.setattr(moves, "ACCOUNT", "AUTH_main")
        before = world.stored(bucket.name)
        assert len(before) > 2 and before == dict.fromkeys(before, ["gold"])
        world.move(bucket.name, "silver")
        assert world.stored(bucket.name) == dict.fromkeys(before, ["silver"])
    bucket.put("k", b"third")
    assert bucket.contents() == {"k": b"first"}


@pytest.mark.long
def test_a_bucket_with_a_snapshot_keeps_versioning_and_cannot_be_deleted(site, bucket):
    bucket.snapshot()
    for reply, code in (
        (bucket.set_versioning("Suspended"), "InvalidBucketState"),
        (bucket("DELETE"), "BucketNotEmpty"),
    ):
        assert (reply.code, "snapshot 's'" in reply.text("Message")) == (code, True)
    assert site.swift(OWNER, "POST", f"/{bucket.name}", x_versions_enabled="false").status == 409
    assert site.swift(OWNER, "DELETE", f"/{bucket.name}").status == 409
    bucket.forget()
    assert [bucket(method).status for method in ("DELETE", "PUT")] == [204, 200]
    assert bucket("PUT", "?snapshots&name=s").code == "InvalidBucketState"
    bucket.set_versioning("Enabled")
    bucket.snapshot()
    assert bucket.contents() == {}


@pytest.mark.long
def test_lifecycle_rules_reclaim_a_version_and_its_pins_only_after_the_snapshot(nodes):
    world = LifecycleWorld(nodes)
    bucket = world.bucket(rule(expire(1) + noncurrent(1)), rule(LONE_MARKERS), versioning="Enabled")
    world.put(bucket, "k")
    held = world.put(bucket, "k")
    assert world.s3("PUT", bucket, query={"snapshots": "", "name": "s"}).status == 200
    for days in (3, 6):
        world.run(bucket, days)
    assert world.versions(bucket) == ["marker", held]
    assert world.s3("DELETE", bucket, query={"snapshots": "", "name": "s"}).status == 204
    for days in (9, 12):
        world.run(bucket, days)
    assert world.versions(bucket) == []
    assert world.s3("DELETE", bucket).status == 204
    for days in (13, 14):
        assert not world.run(snapshots_container(bucket), days)
    hidden = f"/v1/AUTH_a/{snapshots_container(bucket)}"
    assert world.proxy.head(hidden, {"x-backend-allow-reserved-names": "true"}).status == 404


@pytest.mark.long
def test_expiry_removes_objects_from_the_bucket_but_not_from_a_snapshot(tmp_path):
    with NodesWithClocks(tmp_path) as nodes:
        expiry, bucket = Expiry(nodes), Bucket(Site(nodes.proxy()), is_versioned=False)
        for key in ("null", "versioned"):
            assert bucket.swift("PUT", key, x_delete_at=str(expiry.at)).status == 201
            bucket.set_versioning("Enabled")
        bucket.snapshot()
        expiry.wait_for_queue(2)
        nodes.let_days_pass(1)
        assert bucket.contents() == {"null": b"", "versioned": b""}
        expiry.run()
        assert (bucket("GET").texts("Key"), bucket.contents()) == ([], {"null": b"", "versioned": b""})


# The catalog


def test_concurrent_creations_through_different_proxies_lose_none_and_observe_the_limit(nodes, bucket, monkeypatch):
    monkeypatch.setattr(snapshots, "SNAPSHOTS_MAX", 4)
    sites = [Site(nodes.proxy()) for _ in range(5)]
    statuses = bounded_map(
        5, lambda n: sites[n].s3(OWNER, "PUT", f"/{bucket.name}?snapshots&name=s{n}").status, range(5)
    )
    assert sorted(statuses) == [200] * 4 + [400]
    assert sorted(bucket("GET", "?snapshots").texts("Name")) == [f"s{n}" for n in range(5) if statuses[n] == 200]


@pytest.mark.long
def test_a_key_can_differ_in_the_largest_number_of_snapshots(bucket):
    for number in range(snapshots.SNAPSHOTS_MAX):
        bucket.put("k", b"%d" % number)
        bucket.snapshot(f"s{random.Random(number).getrandbits(120):x}" if number % 99 else f"s{number}")
    bucket("DELETE", "/k")
    assert bucket("PUT", "?snapshots&name=more").code == "TooManySnapshots"
    assert [bucket.contents(f"s{number}") for number in (0, 99, 198)] == [{"k": b"0"}, {"k": b"99"}, {"k": b"198"}]


@pytest.mark.parametrize(
    ("request_", "code"),
    [
        ("PUT ?snapshots&name=s", "SnapshotAlreadyExists"),
        ("PUT ?snapshots&name=a--b", "InvalidArgument"),
        ("PUT ?snapshots", "InvalidArgument"),
        ("DELETE ?snapshots&name=other", "NoSuchSnapshot"),
        ("PUT ?snapshot-schedule&every=60&keep=1", "InvalidArgument"),
        ("PUT ?snapshot-schedule&every=3600", "InvalidArgument"),
        ("PUT ?snapshot-schedule&every=3600&keep=-1", "InvalidArgument"),
        ("PUT ?snapshot-schedule&every=3600&keep-for=8640000", "InvalidArgument"),
    ],
)
def test_invalid_requests_are_refused(kept, request_, code):
    assert kept(*request_.split(" ")).code == code


@pytest.mark.parametrize(
    ("limit", "counts"),
    [({"keep": 2}, [1, 1, 2, 2, 2]), pytest.param({"keep-for": 200_000}, [1, 1, 2, 3, 1], marks=pytest.mark.long)],
)
def test_all_nodes_together_create_one_snapshot_in_each_interval_and_after_downtime(nodes, limit, counts):
    world = LifecycleWorld(nodes)
    bucket = world.bucket(versioning="Enabled")
    world.s3("PUT", bucket, query={"snapshots": "", "name": "manual"})
    assert world.s3("PUT", bucket, query={"snapshot-schedule": "", "every": 86400, **limit}).status == 200
    found = []
    for days, down in ((0, ()), (0, ()), (1, (0,)), (2, (1,)), (30, (2,))):
        for daemon in world.daemons:
            daemon.now_s = lambda days=days: 2e9 + days * 86400
        assert not world.run(snapshots_container(bucket), days, without=down)
        found.append(world.s3("GET", bucket, query={"snapshots": ""}).texts("Name"))
    assert [len(names) - 1 for names in found] == counts
    assert (found[-1][0], found[-1][-1]) == ("manual", "auto-20330617-0333")


@pytest.mark.long
def test_a_bucket_whose_snapshots_are_gone_pays_nothing(nodes, bucket):
    def request_count():
        bucket.put("k", b"x")
        return sum("snapshots" in environ.get("PATH_INFO", "") for *_, environ in nodes.seen)

    bucket.snapshot()
    before = request_count()
    assert request_count() > before
    bucket.forget()
    assert request_count() == request_count()


def test_the_marker_of_a_lifecycle_rule_leaves_the_version_that_it_follows(nodes):
    world = LifecycleWorld(nodes)
    bucket = world.bucket(rule(expire(1)), versioning="Enabled")
    held = world.put(bucket, "k")
    world.run(bucket, 3)
    assert world.versions(bucket) == ["marker", held]


def remove_second_copies(nodes, bucket):
    """The servers would otherwise restore the bucket's settings from them."""
    nodes.merge_pending_rows()
    digest = load_cluster(nodes.directory).secrets.hash_path("AUTH_main", bucket.name)
    for copy in list(nodes.directory.glob(f"node*/*/{second_copy.DIRECTORY}/containers/{digest}")):
        copy.unlink()


def test_the_snapshots_of_a_bucket_outlast_the_loss_of_its_database(nodes, bucket):
    bucket.put("k", b"first")
    bucket.snapshot()
    bucket.put("k", b"second")
    proxy = nodes.proxy()
    digest = load_cluster(nodes.directory).secrets.hash_path("AUTH_main", bucket.name)
    remove_second_copies(nodes, bucket)
    folders = list(nodes.directory.glob(f"node*/*/containers/*/*/{digest}"))
    for folder in folders:
        folder.rename(folder.with_name("aside"))
    upkeep = SnapshotUpkeep(InternalClient(FilteredClient(proxy).app, "test"), "AUTH_main", bucket.name)
    with proxy.app.infos.changing("AUTH_main", bucket.name):  # This drops the cached settings.
        counts = upkeep.run(time.time(), 1, lambda: True)
        for folder in folders:
            folder.with_name("aside").rename(folder)
    assert bucket.contents() == {"k": b"first"}
    assert counts == {"failures": 1}


@pytest.mark.parametrize("method", ["PUT", "DELETE"])
def test_the_snapshots_of_a_bucket_outlast_a_false_deletion_that_has_spread(nodes, bucket, method):
    bucket.put("k", b"first")
    bucket.snapshot()
    assert bucket(method, "/k").status < 300
    proxy = nodes.proxy()
    upkeep = SnapshotUpkeep(InternalClient(FilteredClient(proxy).app, "test"), "AUTH_main", bucket.name)

    def set_deletion(at):
        with closing(Replicas(nodes, "container")) as replicas:
            for position in range(3):
                database = replicas.broker(position, names=("AUTH_main", bucket.name)).database
                database.write(lambda each: each.execute("UPDATE container_info SET delete_timestamp = ?", (at,)))

    with proxy.app.infos.changing("AUTH_main", bucket.name):
        set_deletion(confirmed(SystemClock().now()).internal)
        counts = upkeep.run(time.time(), 1, lambda: True)
        remove_second_copies(nodes, bucket)
        set_deletion("0")
    assert (bucket.contents(), counts) == ({"k": b"first"}, {"failures": 1})
