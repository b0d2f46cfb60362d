"""A bucket whose conversion the upgrade could not begin is refused as a whole, and no daemon changes it."""

from contextlib import closing, suppress

import pytest

from objstore.core.errors import DomainError
from objstore.http.wsgi.internal_client import InternalClient
from objstore.jobs.lifecycle.snapshots import SnapshotUpkeep
from tests.integration.jobs.copier.test_same_versions import Pair
from tests.integration.jobs.expire.test_expire import Expiry
from tests.integration.migrate.upgrade.versions.test_kept_keys import is_refused
from tests.support.lifecycle import LifecycleWorld, expire, noncurrent, rule
from tests.support.linked_buckets import INTERNAL, TAGS, LinkedBucket, with_few_versions
from tests.support.moves import MoveWorld
from tests.support.object_filters import fails
from tests.support.replicas import site_with_own_secrets
from tests.support.s3_site import S3Site
from tests.support.s3_uploads import Upload
from tests.support.storage_nodes import StorageNodes, eventually
from tests.support.store_check import check_store
from tests.support.sync_world import SyncWorld, write_realms


def with_each_kind_of_key(s3, name=None):
    """`plain` is from before versioning, `k` has a link, `parts` is a multipart object, and `deleted` has no link."""
    bucket = LinkedBucket(s3, name)
    bucket.put("plain", b"plain")
    bucket.with_links()
    for key in ("k", "k", "deleted"):
        bucket.put(key, b"x")
    bucket.delete("deleted")
    upload = Upload(s3, bucket.name, "parts")
    assert upload.put(1, b"part").status == 200
    bucket.plant("parts", upload.complete)
    return bucket.leave()


def assert_intact(bucket):
    assert bucket.upgrade() == {}
    assert (bucket.is_upgraded(), bucket.observed()) == (True, bucket.expected())


def test_every_request_for_its_objects_is_refused_until_the_upgrade_is_repeated(nodes, s3):
    bucket, proxy = with_each_kind_of_key(s3), nodes.proxy()
    s3.swift.faults.append(fails("POST", bucket.name))
    with suppress(DomainError):
        bucket.upgrade()
    s3.swift.faults.clear()
    for key in ("plain", "k", "deleted", "new"):
        for method, query, body in (
            ("GET", "", b""), ("GET", "versionId=null", b""), ("PUT", "", b"x"), ("PUT", "tagging", TAGS),
            ("DELETE", "", b""), ("DELETE", "versionId=null", b""), ("POST", "uploads", b""),
        ):  # fmt: skip
            assert is_refused(bucket(method, key, query, body=body)), (key, method, query)
        for method in ("GET", "PUT", "POST", "DELETE"):
            assert is_refused(bucket.swift(method, key)), (key, method)
            assert is_refused(proxy.request(method, f"/v1/AUTH_a/{bucket.name}/{key}", INTERNAL)), (key, method)
    for query in ("", "list-type=2", "versions", "versions&prefix=plain"):
        assert is_refused(bucket("GET", None, query)), query
    for query in ("", "versions", "at=now"):
        assert is_refused(bucket.swift("GET", query=f"format=json&{query}")), query
    assert is_refused(bucket("DELETE")) and is_refused(bucket("PUT", None, "snapshots&name=s"))
    assert_intact(bucket)


def test_a_change_of_its_versioning_does_not_open_it(s3):
    bucket = with_few_versions(s3)
    for status in ("Suspended", "Enabled"):
        assert is_refused(bucket.set_versioning(status)("GET", "a"))
    assert_intact(bucket)


def test_lifecycle_rules_and_the_check_remove_nothing(tmp_path):
    with StorageNodes(tmp_path) as nodes:
        world = LifecycleWorld(nodes)
        bucket = with_each_kind_of_key(world.s3)
        world.set_rules(bucket.name, rule(expire(1) + noncurrent(1)))
        assert world.run(bucket.name, 9).keys() == {"failures"}
        check_store(tmp_path, repairs=True)
        assert (world.s3.deleted_later, bucket("DELETE", None, "lifecycle").status) == ([], 204)
        assert_intact(bucket)


def test_its_snapshots_are_left_alone(nodes):
    bucket = LinkedBucket(S3Site(nodes.proxy())).with_links()
    bucket.put("k", b"old")
    bucket.snapshot("s")
    bucket.put("k", b"new")
    upkeep = SnapshotUpkeep(InternalClient(bucket.leave().s3.swift.app, "test"), "AUTH_a", bucket.name)
    assert upkeep.run(0, 0, lambda: True) == {"failures": 1}
    assert_intact(bucket)


def test_it_cannot_be_moved(nodes):
    with closing(MoveWorld(nodes)) as world:
        bucket = with_few_versions(world.s3)
        reply = world.request("POST", bucket.name, "silver")
        assert (reply.status, b"objstore upgrade" in reply.body, world.run()) == (409, True, {})
        assert_intact(bucket)


@pytest.mark.long
def test_the_expirer_waits(tmp_path):
    with StorageNodes(tmp_path) as nodes:
        expiry, bucket = Expiry(nodes), LinkedBucket(S3Site(nodes.proxy())).with_links()
        bucket.plant("k", lambda: bucket.swift("PUT", "k", headers={"x-delete-at": str(expiry.at)}, body=b"x"))
        bucket.leave()
        expiry.wait_for_queue()
        assert "success" not in expiry.run()
        assert_intact(bucket)


def test_replication_waits_and_then_sends_everything(tmp_path, nodes):
    with StorageNodes(tmp_path, nodes=3) as own:
        pair = Pair(own, site_with_own_secrets(nodes.proxy(), min_segment_size="1"))
        bucket = LinkedBucket(pair.world.s3, pair.world.name)
        pair.put(b"null")
        pair.replicate()
        bucket.with_links().put("k", b"unsent")
        bucket.delete("k")
        bucket.leave()
        pair.there.set_versioning("Enabled")
        before = pair.there.history()
        eventually(lambda: pair.world.copy(after_s=3) is not None and pair.world.status().pending_count, "rows wait")
        assert pair.there.history() == before
        assert bucket.upgrade() == {}
        pair.world.copy(after_s=3600)
        assert pair.settled() == [None, b"unsent", b"null"]


@pytest.mark.long
def test_container_sync_waits_and_then_sends_the_current_objects(tmp_path):
    write_realms(tmp_path)
    with StorageNodes(tmp_path) as nodes, closing(SyncWorld(nodes)) as world:
        assert world.there.put(f"{world.far}/deleted", body=b"sent").status == 201
        bucket = with_each_kind_of_key(S3Site(nodes.proxy()), world.name)
        world.way.asked()
        assert ("failures" in world.passes(2), world.way.asked()) == (True, {})
        assert bucket.upgrade() == {}
        assert "failures" not in world.passes(3)
        replies = [world.there.get(f"{world.far}/{key}") for key in ("plain", "k", "deleted")]
        assert [each.body if each.status == 200 else each.status for each in replies] == [b"plain", b"x", 404]
