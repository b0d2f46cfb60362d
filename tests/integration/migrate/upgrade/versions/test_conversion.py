"""The upgrade gives a bucket the native format of versions, and its clients see what they saw before."""

import json
import time
from base64 import b64encode
from contextlib import closing, suppress
from itertools import count

import eventlet
import pytest

from objstore.core.entries import HAS_ENTRIES, HAS_KEPT_KEYS, HAS_LINKS, HIDDEN, HIDES_VERSIONS, WAS_UPGRADED
from objstore.core.errors import DomainError
from objstore.core.format_conversion import CONVERSION
from objstore.core.names import quoted
from objstore.core.object_lock import BUCKET_LOCK, COMPLIANCE, LOCK, ON, Retention, VersionLock
from objstore.core.policy import ErasureScheme
from objstore.core.timestamp import Timestamp
from objstore.migrate.upgrade import forms, versions
from objstore.proxy.object_layer.entries.key import entry_path
from tests.integration.proxy.s3.test_restore import CUSTOMER_KEY
from tests.support.damaged_nodes import damage_row
from tests.support.encryption import encrypting
from tests.support.linked_buckets import TAGS, LinkedBucket, with_every_kind_of_version, with_few_versions
from tests.support.object_filters import FilteredClient
from tests.support.s3_site import S3Site
from tests.support.sharder import ShardWorld
from tests.support.storage_classes import CLASSES, ClassWorld
from tests.support.storage_nodes import StorageNodes
from tests.support.store_check import check_store, problems_in


def test_every_kind_of_version_stays_as_it_was(s3):
    bucket = with_every_kind_of_version(s3)
    before, ids, old_count = bucket.expected(), bucket.planted_ids(), len(bucket.old_names())
    assert bucket.upgrade() == {}
    assert bucket.is_upgraded()
    listed, objects, shown = bucket.observed()
    assert (listed, objects) == before[:2]
    assert shown == before[2]
    assert bucket.read_by_swift(ids) == ids
    assert sum(each for each, _ in bucket.progress) == old_count
    assert sum(size for _, size in bucket.progress) > 140_000
    assert (bucket.upgrade(), bucket.progress) == ({}, [])


@pytest.mark.long_except("13-False")
@pytest.mark.parametrize(("stride", "only_once"), [(13, False), (1, False), (1, True)])
def test_each_write_can_fail_or_be_the_last(s3, faults, stride, only_once):
    for number in count(stride // 2, stride):
        bucket = with_few_versions(s3)
        before = bucket.expected()
        faults.fail_from(number, only_once=only_once)
        with suppress(DomainError):
            kept = bucket.upgrade()
            assert not (only_once and kept)
        faults.end()
        if not faults.has_failed:
            break
        assert bucket.objects() == before[1] if number else bucket("GET").status == 503
        assert [bucket.read(key) in (wanted, 503) for key, wanted in (("a", b"a1"), ("b", 404))] == [True, True]
        assert bucket.upgrade() == {}
        assert (bucket.is_upgraded(), bucket.observed()) == (True, before), number
    assert number > 20


@pytest.mark.long
def test_erasure_coded_versions_are_converted_and_the_check_finds_nothing(tmp_path):
    with StorageNodes(tmp_path, scheme=ErasureScheme(2, 1)) as nodes:
        bucket = with_every_kind_of_version(S3Site(nodes.proxy(), inside=encrypting))
        bucket.put("large", bytes(range(256)) * 20_000)
        before = bucket.expected()
        assert bucket.upgrade() == {}
        assert (bucket.is_upgraded(), bucket.observed()) == (True, before)
        assert problems_in(check_store(tmp_path)) == []


def test_a_null_version_keeps_the_id_of_its_last_change(s3):
    bucket = LinkedBucket(s3)
    bucket.put("k", b"null")
    assert bucket("PUT", "k", "tagging", body=TAGS).status == 200
    bucket.with_links().put("k", b"new")
    ids = bucket.planted_ids()
    assert bucket.upgrade() == {}
    assert (bucket.read_by_swift(ids), len(bucket.versions())) == (ids, 2)
    former = min(ids)[1]
    assert bucket.read("k", former) == b"null"
    assert bucket.swift("DELETE", "k", f"version-id={former}").status == 204
    assert (bucket.read("k", "null"), bucket.read("k")) == (404, b"new")


def test_a_version_that_was_made_current_again_stays_current(s3):
    bucket = LinkedBucket(s3).with_links()
    old = bucket.put("k", b"old")
    bucket.put("k", b"new")
    bucket.point_at("k", old)
    ids = bucket.planted_ids()
    assert bucket.upgrade() == {}
    assert (bucket.read("k"), bucket.read_by_swift(ids), len(bucket.versions())) == (b"old", ids, 3)


@pytest.mark.parametrize("has_expired", [False, True])
def test_the_expiry_of_a_link_applies_to_the_latest_entry(s3, monkeypatch, has_expired):
    bucket, at = LinkedBucket(s3).with_links(), str(int(time.time()) + 3600)
    version = bucket.plant("k", lambda: bucket.swift("PUT", "k", headers={"x-delete-at": at}, body=b"x"))
    monkeypatch.setattr(forms, "confirmed_s", lambda now_s: now_s + 7200 * has_expired)
    assert bucket.upgrade() == {}
    reply = bucket.swift("GET", "k")
    assert (reply.status, reply.headers.get("x-delete-at")) == ((404, None) if has_expired else (200, at))
    assert bucket.read("k", version) == b"x"


def test_locks_stay_in_force(s3):
    bucket, until_ms = LinkedBucket(s3), (int(time.time()) + 3600) * 1000
    bucket.put("null", b"from before")
    links = bucket.with_links().links
    links.allow_locks()
    links.link("null", links.keep("null", is_null=True, headers={LOCK: VersionLock(None, ON).dump()}))
    retention = {LOCK: VersionLock(Retention(COMPLIANCE, until_ms)).dump()}
    locked = {"k": bucket.put("k", b"locked", stored=retention), "null": "null"}
    assert bucket.leave({BUCKET_LOCK: "enabled"}).upgrade() == {}
    assert [bucket("DELETE", key, f"versionId={id_}").status for key, id_ in locked.items()] == [403, 403]
    assert (bucket.is_upgraded(), bucket.versions()) == (True, bucket.expected()[0])
    assert bucket("HEAD", "k").headers["x-amz-object-lock-mode"] == "COMPLIANCE"
    assert bucket("HEAD", "null").headers["x-amz-object-lock-legal-hold"] == "ON"


def test_each_version_keeps_its_encryption(nodes):
    s3 = S3Site(nodes.proxy(), inside=lambda app: encrypting(app, only_requested=True))
    bucket, by_store = LinkedBucket(s3), {"x-amz-server-side-encryption": "AES256"}
    bucket.put("k", b"null", CUSTOMER_KEY)
    bucket.with_links()
    secret = bucket.put("k", b"secret", CUSTOMER_KEY)
    bucket.put("k", b"by the store", by_store)
    bucket.put("k", b"plain")
    before = bucket.expected()
    assert bucket.upgrade() == {}
    assert bucket.observed() == before
    for id_, body in (("null", b"null"), (secret, b"secret")):
        assert (bucket("GET", "k", f"versionId={id_}", CUSTOMER_KEY).body, bucket.read("k", id_)) == (body, 400)


@pytest.mark.long
def test_a_version_keeps_its_storage_class_and_one_body(tmp_path):
    with StorageNodes(tmp_path, classes=CLASSES) as nodes:
        world, cold = ClassWorld(nodes), {"x-amz-storage-class": "COLD"}
        bucket = LinkedBucket(world.s3)
        bucket.put("k", b"null", cold)
        bucket.with_links().put("k", b"first", cold)
        before, bodies = bucket.expected(), world.bodies(bucket.name)
        assert bucket.upgrade() == {}
        world.sweep(bucket.name)
        assert (bucket.observed(), world.bodies(bucket.name)) == (before, bodies)
        assert world.listed(bucket.name, versions="") == [("COLD", 5), ("COLD", 4)]


@pytest.mark.long
def test_the_bucket_and_its_hidden_container_can_be_sharded(tmp_path):
    with StorageNodes(tmp_path, nodes=3) as nodes, closing(ShardWorld(nodes)) as sharder:
        bucket = with_every_kind_of_version(S3Site(nodes.proxy()))
        sharder.split(f"AUTH_a/\0versions\0{bucket.name}", [bucket.old_names()[each] for each in (2, 9)])
        sharder.split(f"AUTH_a/{bucket.name}", ["plain"])
        before = bucket.expected()
        assert bucket.upgrade() == {}
        assert (bucket.is_upgraded(), bucket.observed()) == (True, before)


@pytest.mark.long
def test_keys_with_many_versions_span_pages_and_batches(nodes, s3, monkeypatch):
    monkeypatch.setattr(versions, "REQUESTS_AT_ONCE", 3)
    monkeypatch.setattr(versions, "_BATCH_KEYS", 2)
    bucket = LinkedBucket(s3).with_links()
    for key in "abbbbbbbcdddde":
        bucket.put(key, key.encode())
    before = bucket.expected()
    assert bucket.upgrade(FilteredClient(nodes.proxy(), page_rows=4, inside=encrypting)) == {}
    assert (bucket.is_upgraded(), bucket.observed()) == (True, before)


@pytest.mark.parametrize("unlisted", ["current", "all"])
def test_the_version_in_a_link_needs_no_row(nodes, s3, unlisted):
    bucket = LinkedBucket(s3).with_links()
    ids = [bucket.put("k", body) for body in (b"old", b"new")[unlisted == "all" :]]
    before = bucket.expected()
    damage_row(nodes, bucket.old_path("k", ids[-1]), None)
    assert bucket.upgrade() == {}
    assert bucket.observed() == before


@pytest.mark.long
def test_the_row_of_a_deleted_version_is_passed_over(nodes, s3):
    bucket = LinkedBucket(s3).with_links()
    bucket.put("k", b"old")
    bucket.delete("k", deleted := bucket.put("k", b"deleted"))
    before = bucket.expected()
    damage_row(nodes, bucket.old_path("k", deleted), "deleted = 0")
    assert bucket.upgrade() == {}
    assert (bucket.old_names(), bucket.observed()) == (None, before)


def leave_converting(bucket, *, is_to_native):
    """Gives a bucket the settings of an unfinished `bucket convert`, whose record is ahead of the clock."""
    ticks = Timestamp.from_seconds(time.time() + 2).ticks
    record = b64encode(json.dumps([is_to_native, 3, ticks, "copy", "a", "hidden", 2]).encode()).decode()
    items = {HAS_LINKS: quoted(f"\0versions\0{bucket.name}"), HAS_ENTRIES: "" if is_to_native else "true"}
    items |= {HAS_KEPT_KEYS: "", WAS_UPGRADED: ""}
    for each, more in ((items, {}), ({CONVERSION: record}, {"x-timestamp": Timestamp(ticks).internal})):
        headers = {f"x-container-sysmeta-{name}": value for name, value in each.items()}
        assert bucket.swift("POST", headers=headers | more).status == 204


@pytest.mark.long_except("True-17")
@pytest.mark.parametrize(("is_to_native", "stride"), [(True, 17), (True, 1), (False, 1)])
def test_an_online_conversion_is_adopted_whatever_it_has_stored(s3, faults, is_to_native, stride):
    """In either direction, it has left each key with some of its forms in both formats, as a killed upgrade does."""
    for number in count(stride // 2, stride):
        bucket = with_few_versions(s3)
        faults.fail_from(number)
        with suppress(DomainError):
            bucket.upgrade()
        faults.end()
        leave_converting(bucket, is_to_native=is_to_native)
        assert bucket.read("a") == 503
        assert bucket.upgrade() == {}
        assert (bucket.is_upgraded(), bucket.observed()) == (True, bucket.expected()), number
        bucket.delete("null-marker", "null")
        assert bucket.read("null-marker") == b"h1", number
        if not faults.has_failed:
            break
    assert number > 20


def test_a_version_that_a_conversion_to_links_has_hidden_for_its_readers_is_shown_again(s3):
    bucket = LinkedBucket(s3).with_links()
    version, links = bucket.put("k", b"version"), bucket.links
    bucket.is_suspended = True
    bucket.delete("k")
    at, key = Timestamp.parse(version), links.path("k")
    writer = forms.FormWriter(links.store.converting(), at)
    form = forms.NewForm(forms.version_of(key, at), entry_path(key, at), at, {HIDDEN: "true"})
    bucket.leave({HAS_ENTRIES: "true", HIDES_VERSIONS: "true"})
    writer.copy_over(form, writer.head(form.target))
    leave_converting(bucket, is_to_native=False)
    assert bucket.upgrade() == {}
    assert bucket.observed() == bucket.expected()
    bucket.delete("k", "null")
    assert bucket.read("k") == b"version"


@pytest.mark.long
def test_two_calls_at_once_convert_a_bucket(s3):
    bucket = with_every_kind_of_version(s3).leave()
    before = bucket.expected()
    calls = [eventlet.spawn(bucket.upgrade) for _ in range(2)]
    assert [each.wait() for each in calls] == [{}, {}]
    assert (bucket.is_upgraded(), bucket.observed()) == (True, before)


@pytest.mark.parametrize("stride", [71, pytest.param(1, marks=pytest.mark.long)])
def test_a_call_that_another_has_overtaken_leaves_the_changes_of_clients_alone(nodes, monkeypatch, stride):
    """The slow call pauses before one of its reads or writes, and continues after the other and the clients."""
    monkeypatch.setattr(versions, "REQUESTS_AT_ONCE", 1)
    fast, slow = S3Site(nodes.proxy()), S3Site(nodes.proxy())
    for number in count(stride // 2, stride):
        bucket, numbers, expected = with_few_versions(fast), count(), []

        def overtake(environ, bucket=bucket, number=number, numbers=numbers, expected=expected):
            if next(numbers) == number:
                assert bucket.upgrade() == {}
                for key, id_, *_ in bucket.versions():
                    if key in ("a", "null-marker") or (key == "hidden-null" and id_ != "null"):
                        bucket.delete(key, id_)
                bucket.set_versioning("Suspended")
                for key in ("a", "b", "hidden"):
                    bucket.put(key, b"of a client")
                expected.append(bucket.observed())

        slow.swift.faults[:] = [overtake]
        assert bucket.upgrade(slow.swift) == {}
        if not expected:
            break
        assert (bucket.is_upgraded(), [bucket.observed()]) == (True, expected), number
    assert number > 50
