"""The targets that assign their own ids: MinIO, SeaweedFS, and objstore as a plain S3 store and as a Swift cluster."""

import base64
import hashlib
import json
import os
import zlib
from contextlib import closing
from dataclasses import replace
from functools import partial

import pytest

from objstore.client.copying.comparison import missing_from
from objstore.client.copying.stores import MeteredSource, Outcome, TargetFacts
from objstore.client.copying.targets import open_target
from objstore.client.copying.version import Stamped, VersionPart
from objstore.client.errors import ClientError
from objstore.core.body_checksum import Checksum
from objstore.core.encryption import SSE_C, SSE_KMS, ObjectEncryption
from objstore.core.object_lock import Retention, parse_date
from tests.integration.proxy.s3.test_replicas import CUSTOMER
from tests.support.copying import MemoryLedger, MemorySource, Relay, TargetBucket, running_store
from tests.support.importing import (
    RETENTION,
    history,
    lock_of,
    ok,
    put_setting,
)
from tests.support.replicas import OWNER, ReplicaBucket, site_with_own_secrets
from tests.support.storage_nodes import StorageNodes

pytestmark = pytest.mark.cluster
MIB = 1 << 20
PARTS = (os.urandom(5 * MIB + 1), os.urandom(6 * MIB), b"end")
OTHERS = [pytest.param(name, marks=pytest.mark.long) for name in ("minio", "seaweedfs")]
SWIFT = pytest.param("swift", marks=pytest.mark.long)
s3_stores = pytest.mark.parametrize("store", ["objstore", *OTHERS], indirect=True, scope="module")
all_stores = pytest.mark.parametrize("store", ["objstore", SWIFT, *OTHERS], indirect=True, scope="module")
only_objstore = pytest.mark.parametrize("store", ["objstore"], indirect=True, scope="module")
only_swift = pytest.mark.parametrize("store", [SWIFT], indirect=True, scope="module")


@pytest.fixture(scope="module")
def store(request, tmp_path_factory):
    with running_store(request.param, tmp_path_factory.mktemp(request.param)) as running:
        yield running


class Copy(TargetBucket):
    """A source in memory, and a new bucket as its target."""

    def __init__(self, store, relay):
        super().__init__(store, relay)
        self.source, self.ledger = MemorySource(), MemoryLedger()

    def create(self, **options):
        self.create_bucket(**options)
        return self.source

    def opened(self, **fields):
        return closing(open_target(replace(self.record, **fields), self.bucket, self.ledger))

    def __call__(self, *changes, **fields):
        """Returns the outcomes in one text, and keeps the reasons. Each call has a new Target, as after a restart."""
        with self.opened(**fields) as target:
            results = target.apply(changes, self.source)
        self.reasons = "\n".join(each.reason for each in results)
        return " ".join(each.outcome.value for each in results)

    def missing(self, key="k"):
        with self.opened() as target:
            wanted = [each.listed for each in reversed(self.source.versions(key))]
            return missing_from([each for each in target.listing() if each.key == key], wanted, target.check())


@pytest.fixture
def copy(store):
    with Relay(store[1]) as relay:
        yield Copy(store, relay)


def governance(year):
    return Stamped(Retention("GOVERNANCE", parse_date(f"{year}-01-01T00:00:00Z")))


@all_stores
def test_versions_and_markers_arrive_in_order_and_once(copy):
    source = copy.create()
    changes = [source.put("k", b"one"), source.put("k", b"one"), source.mark("k"), source.put("k", b"")]
    assert len(copy.missing()) == 4
    assert copy(*reversed(changes)) == "applied applied applied applied"
    assert copy(*changes) == "present present present present"
    assert copy.bodies() == [b"one", b"one", None, b""]
    assert copy.missing() == []


@pytest.mark.long
@all_stores
def test_names_headers_and_metadata_are_kept(copy):
    source, keys = copy.create(), ["a b+c%2F&=?.txt", "é/日本語", "k", "k2"]
    headers = {"content-type": "text/x-poem", "content-encoding": "gzip", "cache-control": "max-age=60"}
    changes = [source.put(key, key.encode(), headers=headers, metadata={"colour": "dark  blue"}) for key in keys]
    # One at a time, because SeaweedFS can respond with 500 to the first writes of a bucket if they are concurrent.
    assert [copy(each) for each in changes] == ["applied"] * 4
    assert copy(*changes) == "present present present present"
    for key in keys:
        answer = ok(copy.client.get(copy.path(key)))
        assert answer.body == key.encode()
        assert (headers | {"x-amz-meta-colour": "dark  blue"}).items() <= dict(answer.headers).items()
    with copy.opened() as target:
        assert [each.key for each in target.listing()] == sorted(keys)
        assert [each.key for each in target.listing("k", after="k")] == ["k2"]


@pytest.mark.long
@s3_stores
def test_parts_etags_and_checksums_are_kept(copy):
    source, crc = copy.create(), base64.b64encode(zlib.crc32(b"small").to_bytes(4, "big")).decode()
    large, sizes = source.put("k", parts=PARTS), []
    small = source.put("small", b"small", checksum=Checksum("crc32", crc))
    with copy.opened() as target:
        for change in (large, small):
            # SeaweedFS can return 500 for the first writes to a bucket. The copier would try again too.
            for _ in range(5):
                sizes.clear()
                (result,) = target.apply([change], MeteredSource(source, sizes.append))
                if result.outcome is not Outcome.UNAVAILABLE:
                    break
            assert result.is_done and sum(sizes) == change.size_bytes, result
    answer = ok(copy.client.get(copy.path()))
    assert (answer.body, answer.headers["etag"]) == (b"".join(PARTS), f'"{large.etag}"')
    shown = copy.client.ask("HEAD", copy.path("small"), headers={"x-amz-checksum-mode": "ENABLED"}).headers
    # SeaweedFS verifies a checksum, but does not return it.
    assert shown.get("x-amz-checksum-crc32") == crc or copy.name == "seaweedfs"


@pytest.mark.long
@all_stores
def test_a_late_version_does_not_become_current(copy):
    source = copy.create()
    first, late, last = (source.put("k", body) for body in (b"first", b"late", b"last"))
    assert copy(first, last) == "applied applied"
    assert copy(late) == "applied"
    assert copy.current() == b"last"
    assert copy(source.remove(last)) == "applied"
    assert (copy.bodies(), copy.current()) == ([b"first", b"late"], b"late")


@all_stores
def test_only_our_own_versions_are_removed(copy):
    source = copy.create()
    ok(copy.client.put(copy.path(), b"same"))
    [theirs] = copy.ids()
    ours, marker, unsent = source.put("k", b"same"), source.mark("k"), source.put("k", b"same")
    assert copy(ours, marker) == "applied applied"
    assert copy(source.remove(marker), source.remove(unsent)) == "applied present"
    assert copy.current() == b"same"
    assert copy(source.remove(ours)) == "applied"
    assert (copy.ids(), copy.current(), copy.ledger) == ([theirs], b"same", {})


@pytest.mark.sampled
@s3_stores
@pytest.mark.parametrize("lost", ["loses_request", "loses_response"])
def test_a_lost_message_causes_neither_a_duplicate_nor_a_gap(copy, lost):
    source = copy.create()
    ok(copy.client.put(copy.path(), b"same"))
    changes = {
        b"PUT /": source.put("k", b"same"),
        b"DELETE /": source.mark("k"),
        b"<Compl": source.put("k", parts=[b"x"]),
    }
    for request, change in changes.items():
        setattr(copy.relay, lost, request)
        assert copy(change) == "unavailable"
        assert copy(change) == ("present" if lost == "loses_response" else "applied")
    assert copy.bodies() == [b"same", b"same", None, b"x"]
    assert copy(*map(source.remove, changes.values())) == "applied applied applied"
    assert copy.bodies() == [b"same"]


@pytest.mark.long
@all_stores
def test_a_version_that_the_target_has_lost_is_sent_again(copy):
    source = copy.create()
    old, new = source.put("k", b"old"), source.put("k", b"new")
    copy(old, new)
    ok(copy.client.ask("DELETE", f"{copy.path()}?versionId={copy.ids()[1]}"))
    assert copy.missing() == [new.listed]
    assert copy(new) == "applied"
    assert copy.bodies() == [b"old", b"new"]


@s3_stores
def test_tags_and_locks_are_copied_also_when_they_change(copy):
    source = copy.create(is_locked=True)
    version = source.put("k", b"x", tags=Stamped("a=1&b=x%20y"), retention=governance(2099), hold=Stamped("ON"))
    assert copy(version, source.put("k", b"newer")) == "applied applied"
    path = f"{copy.path()}?versionId={copy.ids()[0]}"
    assert lock_of(copy.client, path) == ("GOVERNANCE", "2099-01-01T00:00:00", True)
    assert [each["tags"] for each in history(copy.client, copy.bucket)] == [{}, {"a": "1", "b": "x y"}]
    for year, tags in ((2100, {"c": "3"}), (2098, {})):
        text = "&".join(map("=".join, tags.items()))
        version = source.change(version, tags=Stamped(text), retention=governance(year), hold=Stamped("OFF"))
        assert (copy(version), copy(version)) == ("applied", "present")
        assert lock_of(copy.client, path) == ("GOVERNANCE", f"{year}-01-01T00:00:00", False)
        assert [each["tags"] for each in history(copy.client, copy.bucket)] == [{}, tags]
    assert copy(source.remove(version)) == "applied"
    assert copy.bodies() == [b"newer"]


@pytest.mark.long
@s3_stores
def test_a_retention_that_was_set_in_the_target_stays(copy):
    source = copy.create(is_locked=True)
    version = source.put("k", b"x", retention=governance(2090))
    copy(version)
    put_setting(copy.client, f"{copy.path()}?retention&versionId={copy.ids()[0]}", RETENTION.format("GOVERNANCE", 2099))
    copy(source.change(version, retention=Stamped(None)))
    assert copy(source.remove(version)) == "refused"
    assert lock_of(copy.client, copy.path())[1].startswith("2099")


@pytest.mark.long
@only_objstore
def test_a_change_of_tags_without_a_response_is_corrected(copy):
    version = copy.create().put("k", b"x", tags=Stamped("a=1"))
    copy(version)
    copy.relay.loses_response = b"?tagging"
    assert copy(replace(version, tags=Stamped("a=2"))) == "unavailable"
    assert copy(version) == "applied"
    assert history(copy.client, copy.bucket)[0]["tags"] == {"a": "1"}


@pytest.mark.long
@all_stores
def test_a_lock_that_the_target_cannot_keep_is_a_failure(copy):
    version = copy.create().put("k", b"x", hold=Stamped("ON"))
    assert (copy(version), copy(version)) == ("refused", "refused")
    assert "object lock" in copy.reasons
    assert copy(replace(version, hold=Stamped("OFF"))) in ("applied", "present")
    assert copy.bodies() == [b"x"]


@pytest.mark.long
@all_stores
def test_a_versioned_target_keeps_the_history_of_an_unversioned_source(copy):
    source = copy.create()
    for change in (source.put("k", b"1", id="null"), source.put("k", b"2", id="null"), source.mark("k", id="null")):
        assert (copy(change), copy(change)) == ("applied", "present")
    assert copy.bodies() == [b"1", b"2", None]


@pytest.mark.long
@all_stores
def test_an_unversioned_target_mirrors_an_unversioned_source(copy):
    source = copy.create(is_versioned=False)
    for body in (b"1", b"2"):
        change = source.put("k", body, id="null")
        assert (copy(change), copy(change), copy.current()) == ("applied", "present", body)
    assert copy(source.change(change, metadata={"a": "b"})) == "applied"
    assert ok(copy.client.head(copy.path())).headers["x-amz-meta-a"] == "b"
    ok(copy.client.put(copy.path("theirs"), b"stays"))
    copy(source.mark("k", id="null"), source.mark("theirs", id="null"))
    assert (copy.current(), copy.current("theirs"), copy.ledger) == (None, b"stays", {})


@pytest.mark.long
@all_stores
def test_an_unversioned_target_has_the_current_version(copy):
    source = copy.create(is_versioned=False)
    first, late, last, marker = *(source.put("k", body) for body in (b"1", b"2", b"3")), source.mark("k")
    assert (copy(first, last), copy.current()) == ("present applied", b"3")
    assert (copy(marker), copy(late), copy.current(), copy.missing()) == ("applied", "present", None, [])
    assert (copy(source.remove(marker)), copy.current()) == ("applied", b"3")
    assert (copy(source.remove(last)), copy.current(), copy.missing()) == ("applied", b"2", [])


@all_stores
def test_a_bad_version_blocks_no_other(copy):
    source = copy.create()
    gone, damaged = source.put("k", b"gone"), source.put("k", b"damaged", etag="0" * 32)
    secret, escaping = source.put("k", b"x", encryption=ObjectEncryption(SSE_C)), source.put("../other/k", b"x")
    del source.bodies[gone.time]
    assert (
        copy(gone, damaged, secret, escaping, source.put("k", b"good")) == "unavailable refused refused refused applied"
    )
    assert "damaged" in copy.reasons and "SSE-C" in copy.reasons
    assert copy.bodies() == [b"good"]
    assert not any(".." in line for line in copy.relay.writes)


@s3_stores
def test_a_key_with_an_empty_segment_replaces_no_other_object(copy):
    """MinIO drops a leading slash, and SeaweedFS also a repeated one."""
    source = copy.create()
    assert copy(source.put("a/b", b"own")) == "applied"
    assert copy(source.put("/a/b", b"leading"), source.put("a//b", b"repeated")) == "refused refused"
    assert copy.bodies("a/b") == [b"own"]


@pytest.mark.long
@s3_stores
def test_a_damaged_part_leaves_neither_a_version_nor_an_upload(copy):
    assert copy(copy.create().put("k", parts=[PARTS[0], b"x"], etag="0" * 32 + "-2")) == "refused"
    assert (copy.ids(), ok(copy.client.get(f"/{copy.bucket}", uploads="")).texts("Upload/Key")) == ([], [])


@pytest.mark.long
@s3_stores
def test_encrypted_objects_are_encrypted_in_the_target(copy):
    source, encryption = copy.create(), ObjectEncryption(SSE_KMS, "a-key-of-the-source")
    changes = source.put("k", b"x", encryption=encryption), source.put("large", parts=PARTS[1:], encryption=encryption)
    assert (copy(*changes), copy(*changes)) == ("applied applied", "present present")
    for key in ("k", "large"):
        assert ok(copy.client.head(copy.path(key))).headers["x-amz-server-side-encryption"] == "AES256"


@pytest.mark.long
@all_stores
def test_the_check_names_what_is_wrong(copy):
    with copy.opened() as target, pytest.raises(ClientError, match=copy.bucket):
        target.check()
    version = copy.create(is_locked=True).put("k")
    with copy.opened() as target:
        assert target.check() == TargetFacts(is_versioned=True, has_object_lock=copy.name != "swift")
    assert copy(version, secret="a-wrong-secret") == "unavailable"
    assert "a-wrong-secret" not in copy.reasons
    copy.relay.is_down = True
    assert copy(version, version) == "unavailable unavailable"


@pytest.mark.long
@all_stores
def test_each_kind_of_local_object_arrives_or_is_refused(copy, tmp_path):
    copy.create()
    with StorageNodes(tmp_path, nodes=1) as nodes:
        here = ReplicaBucket(site_with_own_secrets(nodes.proxy(), min_segment_size="1"))
        copy.source, swift = here.source, partial(here.site.swift, OWNER, "PUT")
        here.put(b"plain", "plain", x_amz_meta_colour="blue", x_amz_tagging="a=1")
        here.put(b"kms", "kms", x_amz_server_side_encryption="aws:kms")
        here.put(b"secret", "sse-c", **CUSTOMER)
        here.upload(dict(enumerate(PARTS, 1)), "parts")
        here.upload({1: b"tiny", 3: b"parts"}, "tiny")
        segments = here.site.bucket()
        swift(f"/{segments}/1", b"ab")
        swift(f"/{here.name}/static", json.dumps([{"path": f"{segments}/1"}] * 2).encode(), "multipart-manifest=put")
        swift(f"/{here.name}/link", x_symlink_target=f"{segments}/1")
        bodies = {"plain": b"plain", "kms": b"kms", "parts": b"".join(PARTS), "tiny": b"tinyparts", "static": b"abab"}
        changes = [here.source.versions(key)[0] for key in ("sse-c", "link", *bodies)]
        for outcome in (" applied", " present"):
            assert copy(*changes, options={"plaintext": "true"}) == "refused refused" + outcome * len(bodies)
        assert {key: copy.current(key) for key in bodies} == bodies
        assert [each for key in bodies for each in copy.missing(key)] == []


@only_swift
def test_swift_refuses_a_segment_that_differs_from_its_stored_md5(copy):
    source = copy.create()
    version = source.put("k", parts=[b"ab", b"cde"])
    parts = [VersionPart(1, 2, hashlib.md5(b"ab").hexdigest()), VersionPart(2, 3, hashlib.md5(b"CDE").hexdigest())]
    assert (copy(replace(version, parts=tuple(parts))), copy.current()) == ("refused", None)
    assert "damaged" in copy.reasons


@only_swift
@pytest.mark.parametrize("is_versioned", [True, False])
def test_large_objects_in_swift_have_segments_that_go_with_them(copy, is_versioned):
    source = copy.create(is_versioned=is_versioned)
    version = source.put("k", parts=[b"ab", b"cde", b""], headers={"content-type": "text/x-poem"})
    assert (copy(version), copy(version), copy.current(), copy.missing()) == ("applied", "present", b"abcde", [])

    def segments():
        with closing(open_target(copy.record, f"{copy.bucket}_segments")) as target:
            return [each.size_bytes for each in target.listing()]

    assert segments() == [2, 3]
    copy(source.put("k", b"small"))
    assert segments() == ([2, 3] if is_versioned else [])
    copy(source.remove(version))
    assert (segments(), copy.current()) == ([], b"small")


@only_swift
def test_encrypted_objects_reach_swift_only_if_plaintext_is_allowed(copy):
    version = copy.create().put("k", b"x", encryption=ObjectEncryption("AES256"))
    assert (copy(version), copy.current()) == ("refused", None)
    assert (copy(version, options={"plaintext": "true"}), copy.current()) == ("applied", b"x")
