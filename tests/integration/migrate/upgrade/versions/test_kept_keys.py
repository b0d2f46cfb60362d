"""A key that the upgrade cannot convert is refused and left alone, while the rest of its bucket serves."""

import json
from functools import partial

import pytest

from objstore.core.errors import BadRequest, DomainError
from objstore.migrate.upgrade.versions import give_up_version
from tests.integration.jobs.copier.test_same_versions import Pair
from tests.integration.jobs.expire.test_expire import Expiry
from tests.integration.proxy.s3.test_snapshots import Bucket
from tests.support.both_apis import Site
from tests.support.damaged_nodes import lose_object
from tests.support.encryption import encrypting
from tests.support.lifecycle import LifecycleWorld, expire, noncurrent, rule
from tests.support.linked_buckets import TAGS, LinkedBucket, LinkWriter, refusing_copies
from tests.support.object_filters import FilteredClient, fails
from tests.support.replicas import site_with_own_secrets
from tests.support.s3_site import S3Site
from tests.support.s3_uploads import Upload
from tests.support.storage_nodes import StorageNodes, eventually
from tests.support.store_check import accept_all_losses, check_store, problems_in


def is_refused(reply):
    return reply.status == 503 and b"objstore upgrade" in reply.body


class Damaged(LinkedBucket):
    """The key `d/k` has the versions null, old and new, whose contents are these names. One of them is lost."""

    def __init__(self, nodes, s3, lost):
        super().__init__(s3)
        self.put("d/k", b"null")
        self.with_links()
        for key in ("a", "d/j", "d/k", "d/k-", "z"):
            self.put(key, b"old")
        self.put("d/k", b"new")
        self.ids = {body.decode(): id_ for (key, id_), body in self.planted_ids().items() if key == "d/k"}
        self.listed, self.old = self.expected()[1], [name for name in self.old_names() if name.startswith("\0d/k\0")]
        lose_object(nodes, self.old_path("d/k", self.ids[lost]))
        self.kept = self.upgrade()


@pytest.fixture(scope="module")
def damaged(nodes):
    return Damaged(nodes, S3Site(nodes.proxy()), "old")


def test_the_reason_names_the_version_and_the_way_out(damaged):
    assert damaged.upgrade() == damaged.kept
    ((key, reason),) = damaged.kept.items()
    assert (key, damaged.ids["old"] in reason, "--accept-loss" in reason) == ("d/k", True, True)


def test_every_request_for_the_key_is_refused(damaged):
    version = damaged.ids["new"]
    for method, query, body in (
        ("GET", "", b""), ("GET", f"versionId={version}", b""), ("GET", "versionId=null", b""), ("GET", "tagging", b""),
        ("PUT", "", b"x"), ("PUT", "tagging", TAGS), ("DELETE", "", b""), ("DELETE", f"versionId={version}", b""),
        ("DELETE", "versionId=null", b""), ("POST", "uploads", b""),
    ):  # fmt: skip
        assert is_refused(damaged(method, "d/k", query, body=body)), (method, query)
    assert damaged("HEAD", "d/k").status == 503
    for method in ("GET", "PUT", "POST", "DELETE"):
        for query in ("", f"version-id={version}", "symlink=get"):
            assert is_refused(damaged.swift(method, "d/k", query)), (method, query)
    assert is_refused(damaged.swift("GET", "d/k", "at=now"))
    assert damaged("PUT", "copy", headers={"x-amz-copy-source": f"/{damaged.name}/d/k"}).status == 503
    assert damaged.old_names() == damaged.old


def test_the_proxy_refuses_a_daemon_without_the_object_layer(nodes, damaged):
    proxy, headers = nodes.proxy(), {"x-backend-allow-reserved-names": "true"}
    for name in ("d/k", "d/k\0null"):
        for method in ("GET", "PUT", "POST", "DELETE"):
            assert is_refused(proxy.request(method, f"/v1/AUTH_a/{damaged.name}/{name}", headers)), (name, method)


def test_the_other_keys_serve(damaged):
    for key in ("d/j", "d/k-", "new"):
        damaged.delete(key, damaged.put(key, b"x"))
    assert [damaged.read(key) for key in ("d/j", "d/k-", "new")] == [b"old", b"old", 404]
    assert damaged.old_names() == damaged.old


@pytest.mark.parametrize(
    ("query", "names"),
    [
        ("", None),
        ("limit=2", ["a", "d/j"]),
        ("limit=3", None),
        ("marker=d/k", ["d/k-", "z"]),
        ("marker=d/k&version_marker=9999999999.00000", None),
        ("end_marker=d/k", ["a", "d/j"]),
        ("prefix=d/k-", ["d/k-"]),
        ("delimiter=/", ["a", "d/", "z"]),
        ("delimiter=/&marker=d/", ["z"]),
        ("delimiter=/&prefix=d/", None),
        ("reverse=true&limit=2", ["z", "d/k-"]),
        ("reverse=true&limit=3", None),
        ("reverse=true&marker=d/k", ["d/j", "a"]),
        ("reverse=true&end_marker=d/k", ["z", "d/k-"]),
        ("limit=0", []),
    ],
)
def test_a_page_of_versions_is_refused_if_it_reaches_the_key(damaged, query, names):
    reply = damaged.swift("GET", query=f"versions&format=json&{query}")
    if names is None:
        assert is_refused(reply) and b"'d/k'" in reply.body
    else:
        assert [row.get("name") or row["subdir"] for row in json.loads(reply.body)] == names


def test_other_listings_of_the_past_are_refused_too(damaged):
    assert is_refused(damaged("GET", None, "versions"))
    assert is_refused(damaged.swift("GET", query="at=now&format=json"))


def test_a_bucket_whose_only_key_is_kept_and_deleted_is_not_empty(nodes):
    bucket = LinkedBucket(S3Site(nodes.proxy())).with_links()
    bucket.put("k", b"x")
    lose_object(nodes, bucket.old_path("k", bucket.delete("k")))
    assert [*bucket.upgrade()] == ["k"]
    assert is_refused(bucket("DELETE")) and is_refused(bucket.swift("DELETE"))
    assert is_refused(bucket("GET", None, "versions"))


@pytest.mark.long_except("new")
@pytest.mark.parametrize("lost", ["null", "old", "new"])
def test_a_key_is_converted_once_its_loss_is_accepted(tmp_path, lost):
    with StorageNodes(tmp_path) as nodes:
        bucket = Damaged(nodes, S3Site(nodes.proxy()), lost)
        assert ([*bucket.kept], bucket.objects()) == (["d/k"], bucket.listed)
        rows = json.loads(bucket.swift("GET", query="format=json&prefix=d/k&limit=1").body)
        assert [row["bytes"] for row in rows] == [3]
        check_store(tmp_path, repairs=True)
        assert (bucket.old_names(), bucket.upgrade()) == (bucket.old, bucket.kept)
        accept_all_losses(tmp_path)
        assert (bucket.upgrade(), bucket.is_upgraded()) == ({}, True)
        remaining = {name.encode() for name in bucket.ids if name != lost}
        assert {bucket.read(*each[:2]) for each in bucket.versions("prefix=d/k") if each[0] == "d/k"} == remaining
        assert bucket.read("d/k") == (404 if lost == "new" else b"new")
        assert problems_in(check_store(tmp_path)) == []


@pytest.mark.parametrize(
    "inside", [lambda app: app, partial(encrypting, only_requested=True)], ids=["no filter", "no secret"]
)
def test_a_key_is_converted_once_its_secret_is_back(nodes, inside):
    secrets = {None: bytes(range(32)), "other": bytes(32)}
    s3 = S3Site(nodes.proxy(), inside=lambda app: encrypting(app, secrets, "other", only_requested=True))
    bucket, by_store = LinkedBucket(s3).with_links(), {"x-amz-server-side-encryption": "AES256"}
    bucket.put("secret", b"x", by_store)
    bucket.put("empty", b"", by_store | {"x-amz-meta-a": "b"})
    bucket.put("plain", b"y")
    before = bucket.expected()
    assert [*bucket.upgrade(FilteredClient(nodes.proxy(), inside=inside))] == ["empty", "secret"]
    assert (bucket.read("secret"), bucket.read("plain"), bucket.objects()) == (503, b"y", before[1])
    assert bucket.upgrade() == {}
    assert (bucket.is_upgraded(), bucket.observed()) == (True, before)


@pytest.mark.parametrize("gone", ["old", "new"])
def test_a_version_whose_secret_is_gone_can_be_given_up(nodes, s3, gone):
    with_secret = S3Site(nodes.proxy(), inside=lambda app: encrypting(app, {"gone": bytes(32)}, "gone"))
    bucket, (other,) = LinkedBucket(s3).with_links(), {"old", "new"} - {gone}
    writers = {
        each: LinkWriter((with_secret if each == gone else s3).swift.app, "AUTH_a", bucket.name)
        for each in ("old", "new")
    }
    ids = {}
    for each, writer in writers.items():
        LinkedBucket(with_secret if each == gone else s3, bucket.name).put("k", each.encode())
        ids[each] = writer.add_version("k").normal
    give_up = partial(give_up_version, s3.swift.app, "AUTH_a", bucket.name, "k")
    assert ids[gone] in bucket.upgrade()["k"]
    for refused in (ids[other], "null", "1000000000.00000"):
        with pytest.raises(BadRequest):
            give_up(refused)
    give_up(ids[gone])
    assert (bucket.upgrade(), bucket.is_upgraded()) == ({}, True)
    assert (bucket.read("k"), [each[1] for each in bucket.versions()]) == (other.encode(), [ids[other]])


def test_only_an_unavailable_bucket_raises(nodes, s3):
    bucket = LinkedBucket(s3).with_links().leave()
    s3.swift.faults.append(fails("POST", bucket.name))
    with pytest.raises(DomainError):
        bucket.upgrade()
    assert LinkedBucket(s3, "missing").upgrade() == {}


def test_a_bucket_without_kept_keys_does_not_look_for_them(nodes, s3):
    bucket = LinkedBucket(s3).with_links()
    bucket.put("k", b"x")
    assert bucket.upgrade() == {}
    nodes.seen.clear()
    bucket.put("k", b"y"), bucket.read("k"), bucket.versions(), bucket.objects()
    assert nodes.seen and not [path for *_, path, _ in nodes.seen if "\0versions" in path]


@pytest.mark.long
def test_lifecycle_rules_and_the_check_remove_nothing_of_the_key(tmp_path):
    with StorageNodes(tmp_path) as nodes:
        world = LifecycleWorld(nodes)
        bucket = LinkedBucket(world.s3).with_links()
        upload = Upload(world.s3, bucket.name, "k")
        assert upload.put(1, b"part").status == 200
        bucket.plant("k", upload.complete)
        for key in "akkaz":
            bucket.put(key, b"x")
        before = {name: found for name, found in bucket.expected()[2].items() if name[0] == "k"}
        assert [*bucket.upgrade(refusing_copies(nodes, "k", after=2))] == ["k"]
        world.set_rules(bucket.name, rule(expire(1) + noncurrent(1)))
        for days in (3, 6, 9):
            world.run(bucket.name, days)
        assert problems_in(check_store(tmp_path, repairs=True)) == []
        assert (world.keys(bucket.name), world.s3.deleted_later) == (["k"], [])
        assert bucket.upgrade() == {}
        assert {name: found for name, found in bucket.observed()[2].items() if name[0] == "k"} == before


@pytest.mark.long
def test_the_expirer_waits_for_the_key(tmp_path):
    with StorageNodes(tmp_path) as nodes:
        expiry, bucket = Expiry(nodes), LinkedBucket(S3Site(nodes.proxy())).with_links()
        bucket.plant("k", lambda: bucket.swift("PUT", "k", headers={"x-delete-at": str(expiry.at)}, body=b"x"))
        expiry.wait_for_queue()
        assert [*bucket.upgrade(refusing_copies(nodes, "k"))] == ["k"]
        assert "success" not in expiry.run() and len(bucket.objects()) == 1
        assert bucket.upgrade() == {}
        assert bucket.read("k") == b"x"
        eventually(lambda: expiry.run() is not None and bucket.read("k") == 404, "the key has expired")


def put_and_copy(pair, body):
    pair.put(body)
    eventually(lambda: pair.world.copy(after_s=3) is not None and pair.there.content() == body, "it has arrived")


@pytest.mark.long
@pytest.mark.parametrize("is_kept", [False, True])
def test_replication_sends_what_was_unsent_and_no_deletion_of_the_upgrade(tmp_path, nodes, is_kept):
    with StorageNodes(tmp_path, nodes=3) as own:
        pair = Pair(own, site_with_own_secrets(nodes.proxy(), min_segment_size="1"))
        world, bucket = pair.world, LinkedBucket(pair.world.s3, pair.world.name)
        pair.put(b"null")
        pair.replicate()
        bucket.with_links()
        pair.there.set_versioning("Enabled")
        # The destination keeps each state of a source without versioning, and gives it its time as its id.
        removed, _ = (bucket.plant("k", partial(put_and_copy, pair, body)) for body in (b"removed", b"kept"))
        bucket.delete("k", removed)
        bucket.put("k", b"unsent")
        if is_kept:
            assert [*bucket.upgrade(refusing_copies(own, "k", after=1))] == ["k"]
            bucket.put("other", b"x")
            world.copy(after_s=3)
            assert [pair.there.s3("GET", "", key=key).body for key in ("k", "other")] == [b"kept", b"x"]
            bucket.delete("other", bucket.versions("prefix=other")[0][1])
        assert bucket.upgrade() == {}
        world.copy(after_s=3600)
        assert pair.settled() == [b"unsent", b"kept", b"null"]


@pytest.mark.long_except("False")
@pytest.mark.parametrize("is_kept", [False, True])
def test_snapshots_keep_their_contents(nodes, is_kept):
    proxy = nodes.proxy()
    reader = Bucket(Site(proxy), is_versioned=False)
    bucket = LinkedBucket(S3Site(proxy, "AUTH_main"), reader.name, "AUTH_main")
    for key in ("k", "plain", "promoted"):
        bucket.put(key, b"null")
        assert bucket("PUT", key, "tagging", body=TAGS).status == 200
    bucket.with_links().delete("promoted", bucket.put("promoted", b"x"))
    bucket.snapshot("first")
    for key in ("k", "later", "deleted"):
        bucket.put(key, b"second")
    bucket.delete("deleted")
    bucket.snapshot("second")
    bucket.put("k", b"third")
    bucket.put("promoted", b"third")
    expected = {"first": dict.fromkeys(("k", "plain", "promoted"), b"null")}
    expected["second"] = expected["first"] | {"k": b"second", "later": b"second"}
    if is_kept:
        assert [*bucket.upgrade(refusing_copies(nodes, "k"))] == ["k"]
        reader.snapshot("while-kept")
        expected["while-kept"] = expected["second"] | {"k": b"third", "promoted": b"third"}
        for name in expected:
            assert is_refused(reader("GET", "/k", at=name)) and is_refused(reader("GET", "?list-type=2", at=name))
            assert reader("GET", "/plain", at=name).body == b"null"
    assert bucket.upgrade() == {}
    assert [each[0] for each in bucket.versions("prefix=k")] == ["k"] * 3
    for key in ("k", "plain", "promoted", "later", "deleted"):
        bucket.put(key, b"after the upgrade")
    assert {name: reader.contents(name) for name in expected} == expected
