"""Versions that another cluster sends: what they keep, and that their order and repetition do not matter."""

import hashlib
import itertools
import json
import random
import time
from base64 import b64encode
from dataclasses import replace

import pytest

from objstore.client.copying.peer import PeerTarget
from objstore.client.copying.stores import SourceUnavailable, TargetFacts
from objstore.client.copying.version import ObjectVersion, VersionKind
from objstore.core.entries import entry_name, null_name
from objstore.core.timestamp import TICKS_PER_SECOND, Timestamp
from objstore.core.uploads import PARTS_PREFIX
from objstore.core.wire.object_read import CHANGED
from objstore.proxy.adapter.bound import BoundStore
from tests.support.replicas import OWNER, ReplicaBucket, site_with_own_secrets, texts

SECRET = bytes(range(32))
CUSTOMER = {
    "x_amz_server_side_encryption_customer_algorithm": "AES256",
    "x_amz_server_side_encryption_customer_key": b64encode(SECRET).decode(),
    "x_amz_server_side_encryption_customer_key_md5": b64encode(hashlib.md5(SECRET).digest()).decode(),
}
LARGE = random.Random(1).randbytes(300_000)
MONTH_S = 30 * 86400


@pytest.fixture(scope="module")
def sites(nodes):
    return [site_with_own_secrets(nodes.proxy(), min_segment_size="1") for _ in range(2)]


@pytest.fixture
def pair(sites):
    return lambda here="Enabled", there=None: (
        ReplicaBucket(sites[0], here),
        ReplicaBucket(sites[1], here if there is None else there),
    )


def shown(bucket, query="", **headers):
    answer = bucket.done("GET", query, x_amz_checksum_mode="ENABLED", **headers)
    own = ("x-amz-request-id", "x-amz-id-2", "x-amz-replication-status", "date")
    return answer.body, {name: value for name, value in answer.headers.items() if name not in own}


def shifted(version, seconds=0, ticks=0):
    """Returns a version as a cluster with another clock would have written it."""
    moved = Timestamp(version.time.ticks + int(seconds * TICKS_PER_SECOND) + ticks)
    return replace(version, time=moved, id="null" if version.id == "null" else moved.normal)


def stored_state(bucket):
    """Returns the timestamps of the key `k` and of its versions, which every write changes."""
    root = "/v1/AUTH_main/"
    names = [f"{bucket.name}/{null_name('k')}"]
    for each in bucket.source.versions("k"):
        names.append(f"{bucket.name}/{entry_name('k', each.time)}")
    headers = {"x-backend-allow-reserved-names": "true"}
    return [bucket.site.system.head(root + name, headers, query="symlink=get").headers.get(CHANGED) for name in names]


# What is kept


@pytest.mark.sampled
@pytest.mark.parametrize("mode", ["Enabled", "", "Suspended"])
@pytest.mark.parametrize("body", [b"", b"small", LARGE], ids=["empty", "small", "streamed"])
def test_a_replica_reads_like_its_original_and_an_echo_writes_nothing(pair, mode, body):
    a, b = pair(mode)
    headers = {"content_type": "text/x-moon", "cache_control": "max-age=5", "x_amz_storage_class": "STANDARD_IA"}
    a.put(body, x_amz_meta_colour="green", x_amz_tagging="a=1", x_amz_website_redirect_location="/x", **headers)

    assert b.take(a) == ["applied"]

    assert shown(b) == shown(a)
    assert b.history() == a.history()
    assert b.done("HEAD").headers["x-amz-replication-status"] == "REPLICA"
    assert [each.is_replica for side in (a, b) for each in side.source.versions("k")] == [False, True]
    before = stored_state(a), stored_state(b)
    assert (b.take(a), a.take(b)) == (["present"], ["present"])
    assert (stored_state(a), stored_state(b)) == before


@pytest.mark.long
def test_a_copy_of_a_replica_is_no_replica(pair):
    a, b = pair()
    b.take(a, a.put())
    assert not b.put(b"", key="copy", x_amz_copy_source=f"{b.name}/k").is_replica


ENCRYPTIONS = {
    "none": {},
    "sse-s3": {"x_amz_server_side_encryption": "AES256"},
    "sse-kms": {"x_amz_server_side_encryption": "aws:kms", "x_amz_server_side_encryption_aws_kms_key_id": "named"},
    "sse-c": CUSTOMER,
}


@pytest.mark.sampled
@pytest.mark.parametrize("kind", ENCRYPTIONS)
def test_parts_and_encryption_are_kept_under_the_targets_own_secrets(pair, kind):
    a, b = pair()
    key = CUSTOMER if kind == "sse-c" else {}
    versions = [
        a.put(b"small", x_amz_meta_a="b", **ENCRYPTIONS[kind]),
        a.put(LARGE, **ENCRYPTIONS[kind]),
        a.upload({1: LARGE, 3: b"end", 4: b""}, each_part=key, x_amz_checksum_algorithm="CRC32", **ENCRYPTIONS[kind]),
    ]
    versions[0] = a.tag(versions[0], "later")

    assert b.take(a, *versions) == ["applied"] * 3, b.reasons

    for query in [f"versionId={each.id}" for each in versions] + ["partNumber=2"]:
        assert shown(b, query, **key) == shown(a, query, **key)
    attributes = {"x_amz_object_attributes": "ETag,Checksum,ObjectParts,ObjectSize", **key}
    assert b.done("GET", "attributes", **attributes).body == a.done("GET", "attributes", **attributes).body
    assert b.history()[0] == a.history()[0] if not key else b.s3("GET").status == 400
    assert texts(b.done("GET", "uploads", key=""), "UploadId") == []
    assert a.take(b) == ["present"] * 3


@pytest.mark.long
def test_the_plaintext_of_a_customers_object_does_not_travel(pair):
    a, b = pair()
    sent = []
    b.transport.alter = lambda body: sent.append(body) or body
    assert b.take(a, a.put(b"very secret", **CUSTOMER)) == ["applied"]
    assert b"very secret" not in sent[0] and SECRET.hex().encode() not in sent[0]


@pytest.mark.long
def test_an_interrupted_multipart_object_resumes(pair):
    a, b = pair()
    version = a.upload({1: LARGE, 2: LARGE[::-1]})
    b.transport.alter = lambda body: body[:-1] + b"!" if len(body) > len(LARGE) else body
    assert b.take(a, version) == ["unavailable"]
    assert b.content() is None and len(texts(b.done("GET", "uploads", key=""), "UploadId")) == 1
    b.transport.alter, b.transport.sent_bytes = lambda body: body, 0

    assert b.take(a, version) == ["applied"]

    assert b.content() == LARGE + LARGE[::-1]
    assert b.transport.sent_bytes < 1.1 * len(LARGE)


@pytest.mark.long
def test_nested_manifests_and_swifts_large_objects_arrive_as_parts(pair, monkeypatch):
    monkeypatch.setattr("objstore.proxy.s3.operations.multipart.completion.PARTS_PER_MANIFEST", 2)
    a, b = pair()
    nested = a.upload({1: b"a", 2: b"bb", 3: b"ccc"}, key="nested")
    segments = a.site.bucket()
    a.site.swift(OWNER, "PUT", f"/{segments}/1", b"segment")
    manifest = f'[{{"path": "{segments}/1"}}, {{"path": "{segments}/1"}}]'.encode()
    assert a.site.swift(OWNER, "PUT", f"/{a.name}/k", manifest, "multipart-manifest=put").status == 201

    assert b.take(a, nested, *a.source.versions("k")) == ["applied"] * 2

    assert (b.content("nested"), b.history()) == (b"abbccc", a.history())


@pytest.mark.long
@pytest.mark.parametrize("mode", ["", "Suspended"])
def test_the_parts_of_a_replaced_object_are_released(pair, mode, monkeypatch):
    a, b = pair(mode)
    b.take(a, a.upload({1: b"a", 2: b"b"}))
    hidden = f"/v1/AUTH_main/\0uploads\0{b.name}", {"x-backend-allow-reserved-names": "true"}
    names = [row["name"] for row in json.loads(b.site.system.get(*hidden).body)]
    assert sum(name.startswith(PARTS_PREFIX) for name in names) == 2
    # If the expirer's queue refuses them, the parts are deleted at once.
    monkeypatch.setattr(BoundStore, "delete_later", lambda *_: False)

    assert b.take(a, a.put(b"plain")) == ["applied"]

    assert json.loads(b.site.system.get(*hidden).body) == []
    assert b.history() == a.history()


# Order


@pytest.mark.parametrize("age_s", [MONTH_S, pytest.param(0, marks=pytest.mark.long)])
def test_versions_markers_and_deletions_give_one_history_in_any_order(sites, pair, age_s):
    a, _ = pair()
    first, second, marker, last = (
        shifted(each, -age_s) for each in (a.put(b"1"), a.put(b"2"), a.delete(), a.put(b"3"))
    )
    removal = ObjectVersion("k", last.id, shifted(last, 1).time, VersionKind.REMOVAL)
    orders = random.Random(age_s).sample(list(itertools.permutations([first, second, marker, last, removal])), 5)
    for order in orders:
        b = ReplicaBucket(sites[1])
        for change in order:
            assert b.take(a, change) != ["unavailable"]
        rows, content = b.history()
        assert [row[1:3] for row in rows] == [[marker.id, "true"], [second.id, "false"], [first.id, "false"]]
        assert content is None and b.take(a, *order) == ["present"] * 5
        assert b.take(a, replace(removal, id=marker.id)) == ["applied"]
        assert b.content() == b"2"


@pytest.mark.long
def test_a_marker_that_lost_a_race_loses_at_both_sites(pair):
    a, b = pair()
    marker, version = a.delete(), b.put(b"later")
    assert (b.take(a, marker), a.take(b, version)) == (["applied"], ["applied"])
    assert a.history() == b.history() and a.content() == b"later"


@pytest.mark.long
@pytest.mark.parametrize("age_s", [MONTH_S, pytest.param(0, marks=pytest.mark.long)])
@pytest.mark.parametrize("mode", ["", "Suspended"])
def test_the_last_writer_of_the_null_version_wins_in_any_order(sites, pair, mode, age_s):
    a, _ = pair(mode)
    changes = [shifted(each, -age_s) for each in (a.put(b"1"), a.delete(), a.put(b"2"))]
    for order in itertools.permutations(changes):
        b = ReplicaBucket(sites[1], mode)
        for count, change in enumerate(order, 1):
            assert b.take(a, change) != ["unavailable"], b.reasons
            assert b.content() == max(order[:count], key=lambda each: each.time).body
        assert [each.time for each in b.source.versions("k")] == [changes[2].time]
        assert b.take(a, *order) == ["present"] * 3


def test_the_tombstone_of_an_old_deletion_is_young_and_keeps_the_time(pair):
    a, b = pair("")
    deletion = shifted(a.delete(), -MONTH_S)
    assert b.take(a, deletion) == ["applied"]
    assert Timestamp.parse(stored_state(b)[0]).seconds > time.time() - 3600
    assert b.source.version("k", "null") == deletion


@pytest.mark.long
def test_the_permanent_deletion_of_the_null_version_covers_the_one_that_it_had_replaced(pair):
    a, b = pair("Suspended")
    first = a.put(b"1")
    b.take(a, first)
    removal = a.delete(a.put(b"2"))

    assert (b.take(a, removal), b.take(a, first), a.take(b, removal)) == (["applied"], ["present"], ["present"])
    assert b.history() == ([], None)


@pytest.mark.long
def test_an_object_from_before_versioning_stays_the_null_version(pair):
    a, b = pair("")
    old = a.tag(a.put(b"old"), "x")
    b.take(a, old)
    for side in (a, b):
        side.set_versioning("Enabled")
    a.put(b"new")

    assert (b.take(a), a.take(b)) == (["present", "applied"], ["present", "present"])
    assert b.history() == a.history()
    assert b.take(a, a.delete(old)) == ["applied"] and b.history() == a.history()


@pytest.mark.long
def test_a_versioned_target_keeps_every_state_of_an_unversioned_source(pair):
    a, b = pair("", "Enabled")
    changes = [a.put(b"1"), a.put(b"2"), a.delete()]
    assert b.take(a, *changes) == ["applied"] * 3
    assert [row[1] for row in b.history()[0]] == [each.time.normal for each in reversed(changes)]


@pytest.mark.sampled
@pytest.mark.parametrize("mode", ["Enabled", "", "Suspended"])
def test_two_writes_with_one_timestamp_end_with_the_same_winner(pair, mode):
    a, b = pair(mode)
    one = a.put(b"one")
    other = replace(b.put(b"other", key="elsewhere"), key="k", id=one.id, time=one.time)
    here, there = pair(mode)
    outcomes = [here.take(a, one), here.take(b, other), there.take(b, other), there.take(a, one)]
    assert outcomes == [["applied"], ["present"], ["applied"], ["applied"]]
    assert here.history() == there.history() and there.content() == b"one"
    assert here.take(there) == there.take(here) == ["present"]


@pytest.mark.parametrize("mode", ["Enabled", "", "Suspended"])
def test_a_local_write_follows_a_replica_from_a_clock_that_is_ahead(pair, mode):
    a, b = pair(mode)
    ahead = shifted(a.put(b"ahead"), 600)
    assert b.take(a, ahead) == ["applied"]
    assert b.put(b"local").time > ahead.time
    assert b.take(a, ahead) == ["present"] and b.content() == b"local"
    assert b.take(a, shifted(ahead, 86400)) == ["refused"] and "clock" in b.reasons[0]


# The source


@pytest.mark.long
def test_the_source_reads_ranges_across_parts_and_never_another_body(pair):
    a, _ = pair("")
    version = a.upload({1: b"abc", 2: b"def", 3: b"ghi"})
    with a.source.open(version, range(2, 7)) as pieces:
        assert b"".join(pieces) == b"cdefg"
    replaced = a.put(LARGE)
    a.put(LARGE[::-1])
    with pytest.raises(SourceUnavailable), a.source.open(replaced) as pieces:
        list(pieces)


def test_the_target_reports_its_facts_and_lists_its_versions(pair):
    a, b = pair("", "Locked")
    version = a.put()
    assert [PeerTarget(side.client(), side.name).check() for side in (a, b)] == [
        TargetFacts(False, False, True),
        TargetFacts(True, True, True),
    ]
    assert [each.etag for each in PeerTarget(a.client(), a.name).listing()] == [version.etag]
