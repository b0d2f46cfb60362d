"""Versions and uploads use majorities with `consistency = available`, and plain objects do not."""

from contextlib import closing, contextmanager
from dataclasses import replace

import pytest

from objstore.backend.consistency.sync_state import mark_stale
from objstore.backend.peers.exchange import BackendRequest
from objstore.core.wire.consistency.lease import LEASE_S, LONG_LEASE_S, seconds_leased
from objstore.http.client.peer_identity import calling_as
from objstore.proxy.server import info_cache
from objstore.proxy.server.app import ProxyApp, make_services
from objstore.proxy.server.majorities import MixedInfos
from objstore.proxy.server.write.update_targets import plan_without_targets
from objstore.runtime.disk.fs import Fs
from objstore.runtime.shared_memory import generations
from tests.support.entries import VersionedBucket
from tests.support.object_lock import versioning
from tests.support.s3_site import S3Site
from tests.support.s3_uploads import Upload
from tests.support.storage_nodes import KEYED, STRONG, Away, ProxyClient, StorageNodes

AVAILABLE = STRONG | {"consistency": "available", "error_suppression_limit": "100000"}


@pytest.fixture(scope="module")
def two(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("two"), nodes=2, **AVAILABLE) as nodes:
        yield nodes


@pytest.fixture(scope="module")
def three(tmp_path_factory):
    """The fourth node is a handoff."""
    with StorageNodes(tmp_path_factory.mktemp("three"), nodes=4, **AVAILABLE) as nodes:
        yield nodes


@contextmanager
def down(nodes, *numbers):
    """Takes the drives of some nodes away, which unlike refusals also reaches the write channels."""
    drives = [nodes.device_root(number) / f"sd{number}" for number in numbers]
    for drive in drives:
        drive.rename(drive.with_name("away"))
    try:
        yield
    finally:
        for drive in drives:
            drive.with_name("away").rename(drive)


def site(nodes):
    return S3Site(nodes.proxy(), min_segment_size="1")


def other_machine(nodes, monkeypatch):
    monkeypatch.setattr(generations, "_shared", None)
    return site(nodes)


def versioned(s3):
    return VersionedBucket(s3).set_versioning()


def started(s3, bucket, key="k"):
    upload = Upload(s3, bucket, key)
    assert [upload.put(1, b"one").status, upload.put(2, b"two").status] == [200, 200]
    return upload


@pytest.mark.parametrize("node", [0, 1])
def test_versions_need_both_of_two_replicas(two, node):
    bucket = versioned(site(two))
    first = bucket.put("k", b"first")
    with down(two, node):
        bucket = VersionedBucket(site(two), bucket.name)
        replies = [
            bucket("PUT", "k", body=b"refused"),
            bucket("GET", "k"),
            bucket("GET", "k", f"versionId={first}"),
            bucket("DELETE", "k"),
            bucket("DELETE", "k", f"versionId={first}"),
            bucket("GET"),
            bucket("GET", query="versions"),
            bucket.swift("POST", headers={"x-container-meta-a": "b"}),
            bucket.swift("DELETE"),
        ]
    assert [each.status for each in replies] == [503] * len(replies)
    assert bucket("GET", "k").body == b"first"


@pytest.mark.parametrize("node", [0, 1])
def test_plain_objects_need_one_of_two_replicas_even_if_an_upload_has_made_them(two, node):
    s3 = site(two)
    bucket = s3.bucket()
    assert started(s3, bucket).complete().status == 200
    with down(two, node):
        s3 = site(two)
        read = s3("GET", bucket, "k")
        assert (read.status, read.body) == (200, b"onetwo")
        assert [s3("PUT", bucket, key, body=b"plain").status for key in ("k", "new")] == [200, 200]
        assert s3("GET", bucket, "k").body == b"plain"
        assert s3("GET", bucket).status == 200
        assert s3("DELETE", bucket, "new").status == 204


def test_uploads_need_both_of_two_replicas(two):
    s3 = site(two)
    bucket = s3.bucket()
    upload = started(s3, bucket)
    with down(two, 0):
        replies = [s3.request("POST", upload.path, "uploads"), upload.put(3, b"three"), upload.complete()]
    assert [each.status for each in replies] == [503] * 3
    assert upload.complete().status == 200
    assert s3("GET", bucket, "k").body == b"onetwo"


def test_versioning_is_not_enabled_on_one_of_two_replicas(two):
    s3 = site(two)
    bucket = VersionedBucket(s3)
    with down(two, 0):
        assert bucket("PUT", query="versioning", body=versioning("Enabled")).status == 503
    assert bucket("GET", query="versioning").texts("Status") == []


@pytest.mark.parametrize("node", range(4))
def test_versions_and_uploads_tolerate_the_loss_of_one_of_three_replicas(three, node):
    with down(three, node):
        s3 = site(three)
        bucket = versioned(s3)
        first, second = bucket.put("k", b"first"), bucket.put("k", b"second")
        assert started(s3, bucket.name, "parts").complete().status == 200
        bucket.delete("k", second)
    with down(three, (node + 1) % 4):
        bucket = VersionedBucket(site(three), bucket.name)
        assert [bucket("GET", key).body for key in ("k", "parts")] == [b"first", b"onetwo"]
        assert bucket("GET", query="versions&prefix=k").texts("VersionId") == [first]


def test_handoffs_count_only_for_plain_objects(three):
    s3 = site(three)
    bucket, plain = versioned(s3), s3.bucket()
    upload = started(s3, plain)
    services = three.proxy().app.infos.services

    def without_two_primaries(container):
        return down(three, *(each.id for each in services.object_place(0, "AUTH_a", container, "k").primaries[:2]))

    with without_two_primaries(bucket.name):
        assert bucket("PUT", "k", body=b"version").status == 503
    with without_two_primaries(plain):
        assert upload.complete().status == 503
        assert s3("PUT", plain, "k", body=b"plain").status == 200


def test_a_replica_that_has_missed_the_versions_does_not_hide_them_by_a_later_timestamp(three):
    s3 = site(three)
    bucket = VersionedBucket(s3)
    infos = three.proxy().app.infos
    first, second, third = (each.id for each in infos.services.container_place("AUTH_a", bucket.name).primaries)
    with down(three, first):
        assert bucket.swift("POST", headers={"x-container-meta-a": "b"}).status == 204
    with down(three, third):
        bucket.set_versioning()
    with down(three, second):
        assert three.proxy().app.infos.needs_majorities({}, "AUTH_a", bucket.name)


def test_a_restored_replica_does_not_hide_the_versions(tmp_path):
    with StorageNodes(tmp_path, nodes=2, **AVAILABLE) as nodes:
        bucket = VersionedBucket(site(nodes))
        nodes.merge_pending_rows()
        with Away(nodes, 0, "containers"):
            bucket.set_versioning()
        mark_stale(Fs(), nodes.device_root(0) / "sd0")
        assert all(nodes.proxy().app.infos.needs_majorities({}, "AUTH_a", bucket.name) for _ in range(8))


def test_a_bucket_whose_deletion_is_undecided_still_needs_majorities(two):
    bucket, services = versioned(site(two)), two.proxy().app.infos.services
    unconfirmed = {"x-timestamp": services.clock.now().internal}
    assert two.proxy().delete(f"/v1/AUTH_a/{bucket.name}", unconfirmed).status == 204
    row = {"Host": "localhost", "X-Size": "0", "X-Etag": "late", "X-Content-Type": "text/plain", "Content-Length": "0"}
    place = services.container_place("AUTH_a", bucket.name)
    late = BackendRequest("PUT", f"{place.path}/late", [*row.items(), ("X-Timestamp", services.clock.now().internal)])
    assert services.write(place, plan_without_targets(late)).status == 201
    two.merge_pending_rows()
    infos = two.proxy().app.infos
    assert infos.container_leased({}, "AUTH_a", bucket.name).exists
    assert infos.needs_majorities({}, "AUTH_a", bucket.name)


def test_only_the_change_that_gives_a_bucket_versions_waits_for_a_long_lease(two, monkeypatch):
    here, there = site(two), other_machine(two, monkeypatch)
    bucket, waits_s = VersionedBucket(here), []

    def note(write):
        waits_s.append(max(seconds_leased(reply.headers) for reply in write.replies))

    with monkeypatch.context() as patch:
        patch.setattr("objstore.backend.dbserver.server.LONG_LEASE_S", 3600.0)
        patch.setattr(info_cache.InfoCache, "await_leases", staticmethod(note))
        assert there("PUT", bucket.name, "k", body=b"null").status == 200
        bucket.set_versioning()
        assert waits_s == [LONG_LEASE_S]
        assert bucket.swift("POST", headers={"x-container-meta-a": "b"}).status == 204
        assert waits_s[1:] == [LEASE_S]


@pytest.mark.long
def test_a_version_through_another_machine_keeps_the_object_that_it_has_just_written(two, monkeypatch):
    here, there = site(two), other_machine(two, monkeypatch)
    bucket = VersionedBucket(there)
    bucket.put("k", b"null")
    VersionedBucket(here, bucket.name).set_versioning()
    assert bucket.put("k", b"version")
    assert bucket.read("k", "null") == b"null"


@pytest.mark.parametrize("method", ["GET", "PUT", "DELETE"])
def test_an_ordinary_handler_refuses_versions_that_have_appeared_since_it_was_selected(two, monkeypatch, method):
    bucket = versioned(site(two))
    bucket.put("k", b"first")
    monkeypatch.setattr(MixedInfos, "needs_majorities", lambda *_: False)
    assert bucket(method, "k").status == 503


def test_a_deleted_bucket_with_versions_leaves_its_name_to_a_plain_one(two):
    bucket = versioned(site(two))
    bucket.delete("k", bucket.put("k", b"version"))
    assert [bucket("DELETE").status, bucket("PUT").status] == [204, 200]
    with down(two, 0):
        assert bucket.put("k", b"plain") is None


def test_only_the_responses_of_plain_buckets_state_the_weaker_consistency(two):
    s3 = site(two)
    replies = [each("PUT", "k") for each in (versioned(s3), VersionedBucket(s3))]
    assert [each.headers.get("x-objstore-consistency") for each in replies] == [None, "available"]


def test_object_lock_and_snapshots_still_need_strong_consistency(two):
    s3 = site(two)
    assert s3("PUT", "locked", headers={"x-amz-bucket-object-lock-enabled": "true"}).status == 501
    refused = versioned(s3)("PUT", query="snapshots&name=first")
    assert refused.status == 501 and b"needs strong consistency" in refused.body


@pytest.mark.parametrize("of_proxy", ["strong", "available"])
def test_versions_need_majorities_if_only_the_policy_or_only_the_proxy_is_available(two, of_proxy):
    own = two.proxy().app.infos.services
    of_policy = replace(own.settings, consistency="available" if of_proxy == "strong" else "strong")
    with calling_as(KEYED):
        services = make_services(own.cluster, replace(own.settings, consistency=of_proxy), {0: of_policy}, own.logger)
    with closing(services.caller.pool):
        s3 = S3Site(ProxyClient(ProxyApp(services)), min_segment_size="1")
        bucket = versioned(s3)
        assert started(s3, bucket.name).complete().status == 200
        assert services.strong_policies.isdisjoint({0})
        with down(two, 0):
            assert [bucket("PUT", "k").status, bucket("GET", "k").status] == [503, 503]
        assert bucket.read("k") == b"onetwo"
