"""An imported version responds to the id that it had in its source."""

import json
import zlib
from base64 import b64encode
from contextlib import closing
from dataclasses import replace
from urllib.parse import quote

import pytest

from objstore.client.copying import peer
from objstore.core.entries import entry_name
from objstore.core.http.headers import environ_key
from objstore.core.imported_ids import GIVEN_ID, IMPORTED_ID, OWN_IDS
from objstore.core.snapshots import alias_of
from objstore.core.timestamp import Timestamp
from objstore.proxy.adapter.store import ObjectStore
from objstore.storage.db import losses
from objstore.storage.db.damage import Loss
from tests.support.damaged_nodes import damage_row, lose_object
from tests.support.database_replicas import Replicas
from tests.support.entries import VersionedBucket
from tests.support.events import EventWorld
from tests.support.iam import allow, deny, policy
from tests.support.lifecycle import rule
from tests.support.moves import MoveWorld
from tests.support.object_lock import hold, retention
from tests.support.replicas import OWNER, ReplicaBucket, site_with_own_secrets, texts
from tests.support.storage_classes import ANY_SIZE, CLASSES, ClassWorld, move, move_noncurrent
from tests.support.storage_nodes import Away, StorageNodes

OLD, MARKER, NEW = "0b6e6f6c-7f5b-4a0e-9d55-1f0c2a8e3b11", "3HL4kqtJlcpXroDTDmJ+rmSpXd3dIb/rHY.M=", "nbver-7"
UNKNOWN = "ffffffff-7f5b-4a0e-9d55-1f0c2a8e3b11"
GUEST, SHOWN = "alt:guest", "x-amz-version-id"
TAGS = b"<Tagging><TagSet><Tag><Key>t</Key><Value>v</Value></Tag></TagSet></Tagging>"
long = pytest.mark.long


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("ids"), classes=CLASSES) as running:
        yield running


@pytest.fixture(scope="module")
def site(nodes):
    return site_with_own_secrets(nodes.proxy(), min_segment_size="1")


@pytest.fixture(scope="module")
def other_nodes(tmp_path_factory):
    """Nodes for the clients of another account, whose buckets have the same names."""
    directory = tmp_path_factory.mktemp("classes")
    with StorageNodes(directory, classes=CLASSES) as running:
        yield running


def named(version_id, subresource=""):
    return f"{subresource}&versionId={quote(version_id, safe='')}".lstrip("&")


def given(version_id):
    return {GIVEN_ID: version_id}


class Imported(ReplicaBucket):
    """The key `k` has an encrypted version OLD, the delete marker MARKER and the version NEW. `own` has their ids."""

    def __init__(self, site, mode="Enabled", *, is_empty=False):
        super().__init__(site, mode)
        self.own = {}
        if not is_empty:
            self.add(OLD, b"old", x_amz_server_side_encryption="AES256")
            self.add(MARKER, None)
            self.add(NEW, b"new")

    def add(self, version_id, body, key="k", **headers):
        """Imports a version, or a delete marker if `body` is None."""
        answer = self.done("DELETE" if body is None else "PUT", "", body or b"", key, **given(version_id), **headers)
        self.own[version_id] = answer.headers[SHOWN]
        return answer.headers[SHOWN]

    def read(self, version_id, who=OWNER):
        answer = self.site.s3(who, "GET", f"/{self.name}/k?{named(version_id)}")
        return answer.body if answer.status == 200 else answer.status

    def ids(self, query="", **headers):
        return texts(self.done("GET", f"versions&{query}".rstrip("&"), key="", **headers), "VersionId")

    def swift(self, method, query, key="/k", **options):
        return self.site.swift(OWNER, method, f"/{self.name}{key}", query=query, **options)

    def set_policy(self, *statements):
        shared = {"Principal": "*", "Resource": f"arn:aws:s3:::{self.name}/*"}
        self.done("PUT", "policy", policy(*(each | shared for each in statements)).encode(), key="")

    def stored_path(self, version_id):
        name = entry_name("k", Timestamp.parse(self.own[version_id]))
        return f"AUTH_main/{self.name}/{name}"

    def assert_intact(self):
        assert self.ids() == [NEW, MARKER, OLD]
        assert [self.read(each) for each in (OLD, MARKER, NEW, UNKNOWN)] == [b"old", 405, b"new", 404]
        assert self.done("HEAD").headers[SHOWN] == NEW


def test_reads_accept_both_ids_and_show_the_imported_one(site):
    bucket = Imported(site)
    bucket.assert_intact()
    assert bucket.ids(**OWN_IDS) == [bucket.own[each] for each in (NEW, MARKER, OLD)]
    for asked in (OLD, bucket.own[OLD]):
        bucket.done("PUT", named(asked, "tagging"), TAGS)
        for subresource in ("", "tagging", "attributes"):
            answer = bucket.done("GET", named(asked, subresource), x_amz_object_attributes="ETag")
            assert answer.headers[SHOWN] == OLD
    assert bucket.done("HEAD", named(OLD)).headers["x-amz-tagging-count"] == "1"
    bucket.done("PUT", named(OLD, "acl"), x_amz_acl="public-read")
    assert b"AllUsers" in bucket.done("GET", named(OLD, "acl")).body
    assert (bucket.read(OLD, None), bucket.read(NEW, None)) == (b"old", 403)
    assert "x-amz-tagging-count" not in bucket.done("HEAD").headers
    for asked in (MARKER, bucket.own[MARKER]):
        answer = bucket.s3("HEAD", named(asked))
        assert (answer.headers[SHOWN], answer.headers["x-amz-delete-marker"]) == (MARKER, "true")
    assert texts(bucket.s3("GET", named(UNKNOWN)), "VersionId") == [UNKNOWN]
    assert bucket.s3("GET", named(OLD), key="other").status == 404
    assert bucket.read("not an id") == 400


def test_deletions_repeat_the_id(site):
    bucket = Imported(site)
    for _ in range(2):
        assert bucket.done("DELETE", named(NEW)).headers[SHOWN] == NEW
    hidden = bucket.s3("GET")
    assert (hidden.status, hidden.headers[SHOWN], bucket.read(NEW)) == (404, MARKER, 404)
    objects = "".join(f"<Object><Key>k</Key><VersionId>{each}</VersionId></Object>" for each in (MARKER, UNKNOWN))
    body = f"<Delete>{objects}</Delete>".encode()
    answer = bucket.done("POST", "delete", body, key="", x_amz_checksum_crc32=crc32_of(body))
    assert (texts(answer, "VersionId"), texts(answer, "DeleteMarkerVersionId")) == ([MARKER, UNKNOWN], [MARKER])
    assert (bucket.ids(), bucket.content()) == ([OLD], b"old")


def crc32_of(body):
    return b64encode(zlib.crc32(body).to_bytes(4, "big")).decode()


def test_a_listing_continues_after_an_imported_id(site):
    bucket = Imported(site)

    def after(version_id):
        return bucket.ids(f"key-marker=k&version-id-marker={quote(version_id, safe='')}")

    assert [after(each) for each in (NEW, MARKER, OLD)] == [[MARKER, OLD], [OLD], []]
    (marker,) = texts(bucket.done("GET", "versions&max-keys=2", key=""), "NextVersionIdMarker")
    bucket.done("DELETE", named(MARKER))
    assert (after(marker), after(MARKER)) == ([OLD], [NEW, OLD])


def test_copies_read_the_version_and_do_not_inherit_its_id(site):
    bucket = Imported(site)
    source = f"{bucket.name}/k?{named(OLD)}"
    assert bucket.done("PUT", x_amz_copy_source=source).headers["x-amz-copy-source-version-id"] == OLD
    (upload,) = texts(bucket.done("POST", "uploads"), "UploadId")
    part = bucket.done("PUT", f"partNumber=1&uploadId={upload}", x_amz_copy_source=source)
    assert part.headers["x-amz-copy-source-version-id"] == OLD
    assert bucket.swift("COPY", f"version-id={OLD}", destination=f"{bucket.name}/k").status == 201
    assert bucket.swift("PUT", f"version-id={OLD}&restore").status == 201
    assert bucket.swift("PUT", "", "/link", x_symlink_target=f"{bucket.name}/k").status == 201
    assert bucket.ids("prefix=k")[3:] == [NEW, MARKER, OLD] and bucket.content() == b"old"
    bucket.done("DELETE", named(OLD))
    assert bucket.read(OLD) == 404 and bucket.done("HEAD").headers[SHOWN] == bucket.ids()[0] != OLD
    bucket.add(UNKNOWN, b"target")
    assert bucket.done("HEAD", key="link").headers[SHOWN] == bucket.ids("prefix=link")[0]


def test_the_swift_api_accepts_the_id_and_shows_timestamps(site):
    bucket = Imported(site)
    answer = bucket.swift("GET", f"version-id={OLD}")
    assert (answer.body, answer.headers["x-object-version-id"]) == (b"old", bucket.own[OLD])
    rows = json.loads(bucket.swift("GET", f"versions&format=json&marker=k&version_marker={NEW}", "").body)
    assert [(row["version_id"], row["imported_id"]) for row in rows] == [(bucket.own[it], it) for it in (MARKER, OLD)]
    rows += json.loads(bucket.swift("GET", "format=json", "").body)
    assert [len(row["hash"]) for row in rows] == [32] * 3
    assert bucket.swift("GET", f"tags-of=k&version-id={OLD}", "").status == 200
    assert [bucket.swift("DELETE", f"version-id={OLD}").status for _ in range(2)] == [204, 404]


def test_a_snapshot_has_the_id(site):
    bucket = Imported(site)
    bucket.done("PUT", "snapshots&name=s", key="")
    bucket.put(b"later")
    assert bucket.s3("DELETE", named(NEW)).status == bucket.s3("DELETE", named(bucket.own[NEW])).status >= 400
    bucket.name = alias_of(bucket.name, "s")
    assert (bucket.ids(), bucket.done("HEAD").headers[SHOWN]) == ([NEW], NEW)
    assert (bucket.read(NEW), bucket.read(OLD)) == (b"new", 404)


def test_the_null_version_of_the_source_responds_until_the_key_has_its_own(site):
    bucket = Imported(site, is_empty=True)
    own = bucket.add("null", b"imported")
    bucket.put(b"later")
    assert (bucket.read("null"), bucket.ids()[1]) == (b"imported", own)
    bucket.set_versioning("Suspended")
    bucket.put(b"own")
    assert bucket.read("null") == b"own"
    bucket.done("DELETE", named("null"))
    assert bucket.read(own) == b"imported"


def test_a_listing_continues_after_the_null_version_of_the_source(site):
    bucket = Imported(site, is_empty=True)
    for version_id in (OLD, "null", NEW):
        bucket.add(version_id, b"body")
    bucket.add(UNKNOWN, b"body", "key")
    assert bucket.ids("key-marker=k&version-id-marker=null") == [OLD, UNKNOWN]
    bucket.set_versioning("Suspended")
    bucket.put(b"own")
    assert bucket.ids("key-marker=k&version-id-marker=null") == [NEW, bucket.own["null"], OLD, UNKNOWN]


def test_a_version_that_follows_a_delete_marker_is_listed_with_its_original_time(site):
    bucket = Imported(site, is_empty=True)
    for day, (version_id, body) in enumerate({OLD: b"old", MARKER: None, NEW: b"new"}.items(), 1):
        bucket.add(version_id, body, x_amz_objstore_modified=str(day * 86_400))
    for query in ("", "list-type=2", "versions"):
        assert texts(bucket.done("GET", query, key=""), "LastModified")[0] == "1970-01-04T00:00:00.000Z"


# Permissions and locks


def test_a_lock_holds_under_both_ids(site):
    bucket = Imported(site, "Locked")
    for subresource, body, version_id in (("retention", retention(), OLD), ("legal-hold", hold(), NEW)):
        answer = bucket.done("PUT", named(version_id, subresource), body, x_amz_checksum_crc32=crc32_of(body))
        assert answer.headers[SHOWN] == version_id
        for asked in (version_id, bucket.own[version_id]):
            bucket.done("GET", named(asked, subresource))
            assert (
                bucket.s3("DELETE", named(asked)).status == bucket.swift("DELETE", f"version-id={asked}").status == 403
            )
    bucket.assert_intact()


def test_segments_are_deleted_with_the_last_manifest_that_needs_them(site):
    bucket, segments = Imported(site, is_empty=True), ReplicaBucket(site, "")
    segments.put(b"segment")
    manifest = json.dumps([{"path": f"/{segments.name}/k"}]).encode()
    for version_id in (OLD, NEW):
        assert bucket.swift("PUT", "multipart-manifest=put", body=manifest, **given(version_id)).status == 201
    bucket.put(b"later")
    for version_id, left in ((OLD, b"segment"), (NEW, None)):
        bucket.swift("DELETE", f"multipart-manifest=delete&version-id={version_id}")
        assert (segments.content(), bucket.read(version_id)) == (left, 404)


@pytest.mark.parametrize("in_policy", ["imported", "own"])
def test_a_condition_on_either_id_holds_for_both(site, in_policy):
    bucket = Imported(site)
    stated, actions = (
        OLD if in_policy == "imported" else bucket.own[OLD],
        ["s3:GetObjectVersion", "s3:DeleteObjectVersion"],
    )
    equal, other = ({"Condition": {name: {"s3:VersionId": stated}}} for name in ("StringEquals", "StringNotEquals"))
    asked = OLD, bucket.own[OLD], NEW, bucket.own[NEW]
    for statements, expected in (
        ([allow(actions, **equal)], [b"old", b"old", 403, 403]),
        ([allow(actions), deny(actions, **other)], [b"old", b"old", 403, 403]),
        ([allow(actions, **other)], [403, 403, b"new", b"new"]),
        ([allow(actions), deny(actions, **equal)], [403, 403, b"new", b"new"]),
    ):
        bucket.set_policy(*statements)
        assert [bucket.read(each, GUEST) for each in asked] == expected, statements
    for each in asked[:2]:
        assert site.s3(GUEST, "DELETE", f"/{bucket.name}/k?{named(each)}").status == 403
        assert site.swift(GUEST, "DELETE", f"/{bucket.name}/k", query=f"version-id={each}").status == 403
    source = {"Condition": {"StringEquals": {"s3:x-amz-copy-source": f"{bucket.name}/k?versionId={stated}"}}}
    bucket.set_policy(deny("s3:PutObject", **source))
    (upload,) = texts(bucket.done("POST", "uploads", key="copy"), "UploadId")
    for each, is_denied in zip(asked, (True, True, False, False), strict=True):
        statuses = [
            bucket.s3("PUT", query, key="copy", x_amz_copy_source=f"{bucket.name}/k?{named(each)}").status
            for query in ("", f"partNumber=1&uploadId={upload}")
        ]
        statuses.append(bucket.swift("COPY", f"version-id={each}", destination=f"{bucket.name}/copy").status)
        assert [status == 403 for status in statuses] == [is_denied] * 3


def test_a_client_without_access_does_not_learn_which_ids_exist(site):
    bucket = Imported(site)
    assert {bucket.read(each, who) for each in (OLD, MARKER, UNKNOWN) for who in (GUEST, None)} == {403}


def test_only_an_administrator_gives_an_id_and_never_takes_one(site):
    bucket = Imported(site)
    bucket.set_policy(allow("s3:*"))
    for method in ("PUT", "DELETE"):
        assert site.s3(GUEST, method, f"/{bucket.name}/k", **given(UNKNOWN)).status == 403
        assert site.swift(GUEST, method, f"/{bucket.name}/k", **given(UNKNOWN)).status == 403
        for invalid in (bucket.own[OLD], "1500000000", "a;b", "a" * 257):
            assert bucket.s3(method, **given(invalid)).status == 400
    bucket.assert_intact()
    assert bucket.swift("PUT", "", **{IMPORTED_ID: UNKNOWN}).status == 201 and bucket.read(UNKNOWN) == 404
    second = bucket.add(OLD, b"second")
    assert (bucket.read(OLD), bucket.ids()[0]) == (b"old", second)
    bucket.done("DELETE", named(OLD))
    assert (bucket.read(OLD), bucket.ids()[0]) == (b"second", OLD)


# What the id survives


@long
def test_the_id_survives_a_transition_and_a_move(other_nodes):
    world = ClassWorld(other_nodes)
    bucket = VersionedBucket(world.s3, world.bucket(rule(move(1) + move_noncurrent(1), ANY_SIZE)))
    bucket.set_versioning()
    own = bucket.put("k", b"old", given(OLD))
    bucket("DELETE", "k", headers=given(UNKNOWN))
    bucket.put("k", b"new", given(NEW))
    before = bucket.observed()
    assert [each[1] for each in before[0]] == [NEW, UNKNOWN, OLD]
    assert not world.run(bucket.name, 3)["failures"]
    assert world.bodies(bucket.name) == [("COLD", 3)] * 2 and bucket.observed() == before
    with closing(MoveWorld(other_nodes)) as mover:
        mover.move(bucket.name, "silver")
    assert bucket.observed() == before
    restored = bucket.swift("PUT", "k", f"version-id={own}&restore").headers["x-object-version-id"]
    assert [each[1] for each in bucket.versions()] == [restored, NEW, UNKNOWN, OLD]


def test_the_id_travels_with_a_replica(site):
    source, target = Imported(site), Imported(site, is_empty=True)
    (upload,) = texts(source.done("POST", "uploads", key="parts"), "UploadId")
    etag = source.done("PUT", f"partNumber=1&uploadId={upload}", b"part", "parts").headers["etag"]
    parts = (
        f"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></CompleteMultipartUpload>"
    )
    assert target.take(source) == ["applied"] * 3
    target.assert_intact()
    source.done("POST", f"uploadId={upload}", parts.encode(), "parts", **given(UNKNOWN))
    assert target.take(source, *source.source.versions("parts")) == ["applied"]
    assert target.done("GET", named(UNKNOWN), key="parts").body == b"part"
    assert source.take(target) == ["present"] * 3
    listed = peer.PeerTarget(target.client(), target.name).listing("k")
    assert [each.id for each in listed] == [source.own[each] for each in (NEW, MARKER, OLD)]


def test_a_sender_cannot_take_the_id_of_another_version(site):
    source = Imported(site, is_empty=True)
    earlier = source.put(b"earlier")
    target = Imported(site)
    forged = [replace(each, imported_id=OLD) for each in (earlier, source.put(b"later"))]
    assert target.take(source, *forged) == ["applied"] * 2
    assert target.read(OLD) == b"old"
    target.done("DELETE", named(OLD))
    assert target.read(OLD) == 404


def test_a_target_of_an_earlier_release_gets_the_versions_without_their_ids(site, monkeypatch):
    source, target = Imported(site), Imported(site, is_empty=True)
    monkeypatch.setattr(peer, "_facts_of", lambda *_: {"versions": True, "lock": False})
    assert target.take(source) == ["applied"] * 3
    assert target.ids() == source.ids(**OWN_IDS)


def test_a_restore_by_an_earlier_release_has_no_id_although_it_has_the_header(site, monkeypatch):
    bucket, send = Imported(site), ObjectStore._send
    with monkeypatch.context() as patched:
        inherited = {environ_key(IMPORTED_ID): NEW}
        patched.setattr(ObjectStore, "_send", lambda store, put, order: send(store, put | inherited, order))
        restored = bucket.swift("PUT", f"version-id={NEW}&restore").headers["x-object-version-id"]
    bucket.done("DELETE", named(NEW))
    assert (bucket.read(NEW), bucket.ids()[0], bucket.done("HEAD").headers[SHOWN]) == (404, restored, restored)


@long
def test_events_have_the_imported_id(other_nodes):
    world = EventWorld(other_nodes)
    bucket = VersionedBucket(world.s3, world.bucket(versioning="Enabled"))
    bucket.put("k", b"old", given(OLD))
    bucket.delete("k", bucket.put("k", b"new", given(NEW)))
    bucket.delete("k", OLD)
    assert [each["s3"]["object"]["versionId"] for each in world.deliver()] == [OLD, NEW, NEW, OLD]


# Costs and damage


def test_only_a_request_with_an_imported_id_reads_the_listing(nodes, site):
    bucket = Imported(site)
    for asked, reads_listing in ((bucket.own[OLD], False), (OLD, True)):
        nodes.seen.clear()
        assert bucket.read(asked) == b"old"
        assert bool(nodes.asked("container", "GET")) == reads_listing


def test_a_lost_version_fails_its_reads_and_can_be_deleted(nodes, site):
    bucket = Imported(site)
    path = bucket.stored_path(OLD)
    bucket.add(OLD, b"second")
    lose_object(nodes, path)
    assert bucket.read(OLD) == 503
    bucket.done("DELETE", named(OLD))
    assert bucket.read(OLD) == b"second"


def test_a_row_with_another_id_does_not_lead_to_its_version(nodes, site):
    bucket = Imported(site)
    damage_row(nodes, bucket.stored_path(NEW), f"etag = replace(etag, '{NEW}', 'nbver-6')")
    assert bucket.read("nbver-6") == bucket.s3("DELETE", named("nbver-6")).status == 503


def test_a_listing_that_has_lost_rows_does_not_deny_the_version(nodes, site):
    bucket = Imported(site)
    damage_row(nodes, bucket.stored_path(OLD), None)
    with closing(Replicas(nodes, "container")) as replicas:
        for position in range(3):
            losses.mark(replicas.broker(position, names=("AUTH_main", bucket.name)).database, Loss.ROWS)
    assert (bucket.read(OLD), bucket.s3("DELETE", named(OLD)).status) == (503, 503)
    assert bucket.read(bucket.own[OLD]) == b"old"


@long
def test_a_replica_that_has_missed_the_row_does_not_hide_the_version(nodes, site):
    for number in range(4):
        bucket = Imported(site, is_empty=True)
        bucket.add(NEW, b"first")
        with Away(nodes, number, "containers"):
            bucket.add(OLD, b"old")
        assert {bucket.read(OLD) for _ in range(4)} == {b"old"}
