"""A version that is made from a replica is this cluster's own, whichever route has made it."""

import pytest

from objstore.core.http.headers import environ_key
from objstore.core.replicas import REPLICA
from objstore.proxy.adapter.store import ObjectStore
from tests.support.replicas import OWNER, ReplicaBucket, site_with_own_secrets

ROUTES = {
    "restore": lambda bucket, version: _swift(bucket, "PUT", query=f"version-id={version.id}&restore"),
    "s3 copy": lambda bucket, version: bucket.done("PUT", x_amz_copy_source=f"{bucket.name}/k?versionId={version.id}"),
    "swift copy": lambda bucket, version: _swift(
        bucket, "COPY", query=f"version-id={version.id}", destination=f"{bucket.name}/k"
    ),
}


def _swift(bucket, method, path="/k", **options):
    answer = bucket.site.swift(OWNER, method, f"/{bucket.name}{path}", **options)
    assert answer.status in (201, 202, 204), answer


@pytest.fixture(scope="module")
def sites(nodes):
    return [site_with_own_secrets(nodes.proxy(), min_segment_size="1") for _ in range(2)]


@pytest.mark.sampled
@pytest.mark.parametrize("has_parts", [False, True])
@pytest.mark.parametrize("route", ROUTES)
def test_a_replica_that_is_made_current_again_travels_back(sites, route, has_parts):
    a, b = map(ReplicaBucket, sites)
    good = a.tag(a.upload({1: b"go", 2: b"od"}) if has_parts else a.put(b"good"), "kept")
    a.put(b"bad")
    b.take(a)
    ROUTES[route](b, good)
    newest = b.source.versions("k")[-1]
    assert not (newest.is_replica or newest.is_modified)
    assert "x-amz-replication-status" not in b.done("HEAD").headers
    assert a.take(b, newest) == ["applied"]
    assert a.history() == b.history() and a.content() == b"good"


def test_a_restore_by_an_earlier_release_is_no_replica_although_it_has_that_mark(sites, monkeypatch):
    a, b = map(ReplicaBucket, sites)
    good, send = a.put(b"good"), ObjectStore._send
    b.take(a)
    with monkeypatch.context() as patch:
        patch.setattr(
            ObjectStore, "_send", lambda store, put, order: send(store, put | {environ_key(REPLICA): "true"}, order)
        )
        ROUTES["restore"](b, good)
    assert [each.is_replica for each in b.source.versions("k")] == [True, False]


def test_the_copies_of_a_legacy_archive_are_no_replicas(sites):
    a, b, archive = ReplicaBucket(sites[0], ""), ReplicaBucket(sites[1], ""), ReplicaBucket(sites[1], "")
    good = a.put(b"good")
    b.take(a)
    _swift(b, "POST", "", x_versions_location=archive.name)
    assert a.take(b, b.put(b"bad")) == ["applied"]
    (name,) = b.site.swift(OWNER, "GET", f"/{archive.name}").body.decode().split()
    assert not archive.source.version(name, "null").is_replica
    _swift(b, "DELETE")
    restored = b.source.version("k", "null")
    assert not restored.is_replica and restored.time > good.time
    assert a.take(b, restored) == ["applied"] and a.content() == b"good"
