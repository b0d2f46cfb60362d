"""The null entry of a bucket, when versions arrive from another cluster."""

from dataclasses import replace

import pytest

from objstore.client.copying.version import ObjectVersion, VersionKind
from objstore.proxy.object_layer.parts import PartCleanup
from tests.integration.proxy.s3.test_replicas import shifted
from tests.support.replicas import ReplicaBucket, site_with_own_secrets
from tests.support.storage_nodes import StorageNodes


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes")) as nodes:
        yield site_with_own_secrets(nodes.proxy(), min_segment_size="1")


def ids(bucket):
    return [row[1] for row in bucket.history()[0]]


@pytest.mark.parametrize("mode", ["", "Suspended"])
def test_a_null_version_that_is_stored_late_keeps_its_place_among_the_versions(site, mode):
    a, b = ReplicaBucket(site, mode), ReplicaBucket(site, mode)
    first, second = shifted(a.put(b"1"), -30), shifted(a.put(b"2"), -20)
    a.set_versioning("Enabled")
    version = shifted(a.put(b"3"), -10)
    b.take(a, first)
    b.tag(first, "later than all of them")

    assert b.take(a, second) == ["applied"]
    b.set_versioning("Enabled")
    assert b.take(a, version) == ["applied"]

    assert (ids(b), b.content()) == ([version.id, "null"], b"3")
    assert b.source.version("k", "null").time == second.time


def test_the_null_version_gets_the_id_that_its_source_has_given_it(site):
    a, b = ReplicaBucket(site, "Suspended"), ReplicaBucket(site, "Suspended")
    old = a.put(b"old")
    b.take(a, old)
    b.tag(old, "own")

    assert b.take(a, replace(old, id=old.time.normal)) == ["present"]
    assert b.source.version("k", "null") is None
    assert b.take(a, a.put(b"new")) == ["applied"]

    assert ids(b) == ["null", old.time.normal]
    assert b.source.version("k", old.time.normal).tags.value == "t=own"


def test_a_removal_by_the_time_of_the_null_version_covers_no_later_one(site):
    a, b = ReplicaBucket(site, "Suspended"), ReplicaBucket(site, "Suspended")
    first, second = a.put(b"1"), a.put(b"2")
    b.take(a, first)

    assert b.take(a, ObjectVersion("k", first.time.normal, shifted(second, 1).time, VersionKind.REMOVAL)) == ["applied"]

    assert (ids(b), b.take(a, first), b.take(a, second), b.content()) == ([], ["present"], ["applied"], b"2")


def test_a_later_null_version_does_not_destroy_one_that_is_locked(site):
    a, b = ReplicaBucket(site, "Suspended"), ReplicaBucket(site, "")
    held = b.put(b"held")
    b.set_versioning("Enabled")
    lock = b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>"
    b.done("PUT", "object-lock", lock, key="")
    b.change(held, "legal-hold", b"<LegalHold><Status>ON</Status></LegalHold>")

    assert b.take(a, a.put(b"later")) == ["applied"], b.reasons

    kept = b.source.version("k", held.time.normal)
    assert (b.content(), kept.id, kept.body, kept.hold.value) == (b"later", held.time.normal, b"held", "ON")


def test_the_parts_of_a_replaced_null_version_are_released_while_versioning_is_enabled(site, monkeypatch):
    a, b = ReplicaBucket(site, "Suspended"), ReplicaBucket(site, "Enabled")
    b.take(a, a.upload({1: b"a", 2: b"b"}))
    released = []
    monkeypatch.setattr(
        PartCleanup, "release_soon", lambda *arguments: released.append(PartCleanup.release(*arguments))
    )

    assert b.take(a, a.put(b"plain")) == ["applied"]

    assert set(released) == {True} and ids(b) == ["null"]
