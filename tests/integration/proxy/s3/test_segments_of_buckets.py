"""A bucket's Denies, quota, trash and snapshots cover the segments of its large objects in BUCKET_segments."""

import hashlib
import hmac
import json
import time
from unittest.mock import patch

import pytest

from objstore.proxy.adapter import protection_check, segment_users
from objstore.proxy.adapter.bound import BoundStore
from tests.integration.proxy.s3.test_minio_extensions import arn, user
from tests.integration.proxy.s3.test_snapshots import Bucket
from tests.support.both_apis import Site
from tests.support.iam import OWNER, allow, deny, policy
from tests.support.storage_nodes import eventually

LONG = pytest.mark.long
OURS, SWIFTS, NUMBERED, ANY = "{}/objstore/1-4-2/0000000{}", "{}/slo/1.5/4/2/0000000{}", "{}/000{}", "blob-{1}{2}"
NAMES = [OURS, *(pytest.param(each, marks=LONG) for each in (SWIFTS, NUMBERED, ANY))]


@pytest.fixture(scope="module")
def site(nodes):
    return Site(nodes.proxy())


@pytest.fixture(autouse=True)
def without_pause(monkeypatch):
    monkeypatch.setattr(protection_check, "_WRITE_S", 0.0)


class Films(Bucket):
    def __init__(self, site):
        super().__init__(site, is_versioned=False)
        self.segments = f"/{self.name}_segments"
        assert self.ask("PUT", self.segments).status == 201

    def ask(self, method, path, body=b"", query="", who=OWNER, **headers):
        return self.site.swift(who, method, path, body, query, **headers)

    def store(self, key, names=OURS):
        """Stores b"abcd" in two segments, and returns their paths."""
        paths = [f"{self.segments}/{names.format(key, number, len(key))}" for number in range(2)]
        for path, body in zip(paths, (b"ab", b"cd"), strict=True):
            assert self.ask("PUT", path, body).status == 201
        assert self.join(key, paths).status == 201
        return paths

    def join(self, key, paths, who=OWNER):
        body = json.dumps([{"path": path} for path in paths]).encode()
        return self.ask("PUT", f"/{self.name}/{key}", body, "multipart-manifest=put", who)

    def set(self, **headers):
        assert self.ask("POST", f"/{self.name}", **headers).status == 204

    def rule(self, statement):
        assert self("PUT", "?policy", policy(statement | {"Principal": "*"}).encode()).status == 204

    def check(self, path, **wanted):
        return self.ask("POST", path, json.dumps(wanted).encode(), "s3=removalCheck&method=PUT")


@pytest.fixture
def films(site):
    return Films(site)


# Denies


@pytest.mark.parametrize("names", NAMES)
@pytest.mark.parametrize("keys", ["secret/*", pytest.param("secret/a.iso", marks=LONG)])
def test_a_deny_covers_the_segments_of_its_keys_and_no_others(films, site, names, keys):
    secret, public = films.store("secret/a.iso", names), films.store("open.iso", names)
    films.rule(deny(["s3:GetObject", "s3:PutObject", "s3:DeleteObject"], arn(films, keys)))
    for method in ("GET", "PUT", "DELETE"):
        assert (films.ask(method, secret[0]).status, site.s3(OWNER, method, secret[0]).status) == (403, 403)
    assert films.join("alias", secret).status == 400
    assert site.s3(OWNER, "PUT", f"/{films.name}/copy", x_amz_copy_source=secret[0]).status == 403
    assert films.ask("GET", public[0]).body == b"ab" and films("GET", "/open.iso").body == b"abcd"
    assert films.ask("DELETE", public[0]).status == 204


@LONG
def test_the_segments_of_a_deleted_object_stay_denied_by_an_identity_policy(films, site):
    (first, _), who = films.store("secret/a"), user(films, allow("s3:*"), deny("s3:GetObject", arn(films, "secret/*")))
    site.iam_keys["iam"], who = who, "iam"
    assert films("DELETE", "/secret/a").status == 204
    assert films.ask("GET", first, who=who).status == 403
    assert (
        films.ask("PUT", f"/{films.name}/dynamic", who=who, x_object_manifest=f"{films.segments[1:]}/s").status == 403
    )


@LONG
def test_a_deny_of_listing_covers_the_names_of_segments(films):
    films.rule(deny("s3:ListBucket", arn(films, "")))
    assert films.ask("GET", films.segments).status == 403


@LONG
def test_a_deny_of_deleting_versions_keeps_their_segments(films):
    films.set_versioning("Enabled")
    first, _ = films.store("a")
    films.rule(deny("s3:DeleteObjectVersion", arn(films, "*")))
    assert films.ask("DELETE", first).status == 403 and films.ask("PUT", first, b"xy").status == 403
    films.store("b")
    assert films("GET", "/a").body == b"abcd"


def writer(films, *statements):
    films.site.iam_keys[films.name] = user(films, allow("s3:*"), *statements)
    return films.name


@pytest.mark.parametrize("names", [OURS, pytest.param(ANY, marks=LONG)])
def test_a_deny_of_reading_versions_keeps_their_segments_out_of_new_references(films, names):
    films.set_versioning("Enabled")
    old, current = films.store("a", names), films.store("bb", names)
    films.put("a", b"later")
    who, dynamic = writer(films, deny("s3:GetObjectVersion", arn(films, "*"))), old[0][1:-2]
    assert films.ask("PUT", f"/{films.name}/link", x_symlink_target=old[0][1:]).status == 201
    for key in ("a", "other"):
        assert films.join(key, old, who).status == 403
        assert films.ask("PUT", f"/{films.name}/{key}", who=who, x_object_manifest=dynamic).status == 403
    assert films.join("other", [f"/{films.name}/link"], who).status in (400, 403)
    assert films.ask("PUT", own := f"{films.segments}/{names.format('own', 0, 3)}", b"ef", who=who).status == 201
    assert films.join("own", [own], who).status == 201
    assert films.ask("GET", f"/{films.name}/own", who=who).body == b"ef"
    assert films.join("own", current, who).status == 201


def test_a_segment_without_a_known_key_is_denied_to_all_but_its_uploader(films):
    paths, who = films.store("secret", ANY), writer(films, deny("s3:GetObject", arn(films, "secret")))
    for is_deleted in (False, True):
        assert not is_deleted or films("DELETE", "/secret").status == 204
        assert films.ask("GET", paths[0], who=who).status == 403 and films.join("open", paths, who).status == 400
        for reference in ({"x_object_manifest": paths[0][1:-2]}, {"x_symlink_target": paths[0][1:]}):
            assert films.ask("PUT", f"/{films.name}/open", who=who, **reference).status == 403
    assert films.ask("PUT", own := f"{films.segments}/own", b"ef", who=who).status == 201
    assert films.join("open", [own], who).status == 201 and films.ask("GET", own, who=who).body == b"ef"
    assert films.ask("GET", paths[0]).body == b"ab" and films.ask("DELETE", paths[0], who=who).status == 204


# The quota


def test_segments_count_towards_the_bytes_of_the_quota(films, site):
    films.set(x_container_meta_quota_bytes="1000", x_container_meta_quota_count="1")
    assert [films.ask("PUT", f"{films.segments}/{name}", b"x" * 400).status for name in "abc"] == [201, 201, 413]
    assert b"quota" in site.s3(OWNER, "PUT", f"{films.segments}/d", b"x" * 400).body
    assert [films.ask("PUT", f"/{films.name}/o", b"x" * size).status for size in (400, 200)] == [413, 201]


# The trash and snapshots


def with_trash(films):
    films.set(x_versions_trash_days="7")


def unsearched():
    """A bucket gets its protection whatever its large objects are."""
    return patch.object(protection_check, "_problem", lambda *_: "")


def with_snapshot(films):
    films.set_versioning("Enabled")
    films.snapshot()


@pytest.mark.parametrize("names", NAMES)
@pytest.mark.parametrize("protect", [with_trash, pytest.param(with_snapshot, marks=LONG)])
def test_no_request_takes_a_segment_from_a_kept_version(films, site, protect, names):
    first, second = films.store("a", names)
    protect(films)
    for is_deleted in (False, True):
        assert not is_deleted or films("DELETE", "/a").status == 204
        refused = [
            films.ask("DELETE", first),
            site.s3(OWNER, "DELETE", second),
            site.s3(OWNER, "PUT", second, b"xy"),
            films.ask("POST", first, x_delete_after="1"),
            films.ask("PUT", first, b"ab", x_delete_after="1"),
            films.ask("POST", first, x_object_manifest=f"{films.name}/none"),
        ]
        assert [each.status for each in refused] == [403] * 6 and b"keeps this segment" in refused[1].body
    changed, same = (films.ask("PUT", first, body) for body in (b"xy", b"ab"))
    assert (changed.status, same.status) == (403, 201) and b"with other content" in changed.body
    assert films("GET", "/a?versionId=null").body == b"abcd"
    assert films.ask("PUT", unused := f"{films.segments}/{names.format('a', 5, 1)}", b"x").status == 201
    assert films.ask("DELETE", unused).status == 204


@LONG
@pytest.mark.parametrize("query", ["", "&async=on"])
def test_another_manifest_does_not_take_kept_segments_with_it(films, site, query):
    with_trash(films)
    paths, other = films.store("a"), Films(site)
    assert other.join("b", paths).status == 201
    reply = other.swift("DELETE", "b", f"multipart-manifest=delete{query}")
    assert b"keeps this segment" in reply.body and films("GET", "/a").body == b"abcd"


@LONG
def test_segments_are_kept_for_a_copied_or_a_dynamic_manifest_and_go_with_the_last_version(films):
    with_trash(films)
    paths = films.store("a")
    version = films.swift("HEAD", "a").headers["x-object-version-id"]
    copy = films.join("renamed", paths).headers["x-object-version-id"]
    assert films("DELETE", f"/a?versionId={version}").status == 204
    assert films.ask("DELETE", paths[0]).status == 403
    assert b"Number Deleted: 3" in films.swift("DELETE", "renamed", f"multipart-manifest=delete&version-id={copy}").body
    assert films.ask("PUT", segment := f"{films.segments}/d/1.5/2/2/00000000", b"ab").status == 201
    assert films.swift("PUT", "d", x_object_manifest=f"{films.segments[1:]}/d/1.5/2/2/").status == 201
    assert films.ask("DELETE", segment).status == 403


def test_a_dynamic_manifest_protects_segments_of_any_name(films):
    used, unused = f"{films.segments}/abc/x", f"{films.segments}/abd/x"
    assert [films.ask("PUT", path, b"ab").status for path in (used, unused)] == [201, 201]
    assert films.swift("PUT", "video", x_object_manifest=f"{films.segments[1:]}/abc/").status == 201
    with unsearched():
        with_trash(films)
    assert [films.ask("DELETE", path).status for path in (used, unused)] == [403, 204]
    films.rule(deny("s3:GetObject", arn(films, "video")))
    assert films.ask("GET", used).status == 403


@LONG
def test_a_trash_that_is_off_keeps_the_segments_of_its_contents(films):
    with_trash(films)
    first, _ = films.store("a")
    version = films.swift("HEAD", "a").headers["x-object-version-id"]
    films.put("a", b"later")
    films.set(x_versions_trash_days="0")
    assert films.ask("DELETE", first).status == 403
    assert films("DELETE", f"/a?versionId={version}").status == 204
    assert films.ask("DELETE", first).status == 204


def store_dynamic(films, key, prefix):
    assert films.ask("PUT", f"{prefix}1", b"ab").status == 201
    return films.swift("PUT", key, x_object_manifest=prefix[1:])


@pytest.mark.parametrize("protect", [with_snapshot, pytest.param(with_trash, marks=LONG)])
@pytest.mark.parametrize("added", ["00000002", pytest.param("zzz", marks=LONG)])
def test_no_segment_joins_a_kept_dynamic_object(films, protect, added):
    prefix = f"{films.segments}/dir/d/1.5/2/2/"
    assert store_dynamic(films, "dir/d", prefix).status == 201
    protect(films)
    at = f"at={time.time():.5f}"
    assert films("DELETE", "/dir/d").status == 204
    reply = films.ask("PUT", prefix + added, b"cd")
    assert reply.status == 403 and b"would change" in reply.body
    assert films("GET", "/dir/d?versionId=null").body == b"ab"
    assert films.ask("PUT", f"{prefix}1", b"ab").status == 201 and films.swift("GET", "dir/d", at).body == b"ab"
    assert store_dynamic(films, "dir/d", f"{films.segments}/dir/d/2.5/2/2/").status == 201


def test_an_unprotected_dynamic_object_that_has_grown_is_not_read_as_an_earlier_state(films):
    films.set_versioning("Enabled")
    assert store_dynamic(films, "d", prefix := f"{films.segments}/elsewhere/").status == 201
    at = f"at={time.time():.5f}"
    with unsearched():
        films.snapshot()
    assert films.swift("GET", "d", at).body == films("GET", "/d", at="s").body == b"ab"
    assert films.ask("PUT", f"{prefix}2", b"cd").status == 201
    assert (films.swift("GET", "d").body, films.swift("GET", "d", at).status) == (b"abcd", 409)
    next_second = int(time.time()) + 1
    eventually(lambda: time.time() > next_second, "the snapshot's second has ended")
    assert films.ask("PUT", f"{prefix}3", b"ef").status == 201
    assert films("GET", "/d", at="s").status >= 400


def test_a_protected_bucket_refuses_segments_that_it_could_not_keep(films, site):
    outside = Films(site).store("a")
    assert films.ask("PUT", link := f"{films.segments}/a/0", x_symlink_target=outside[0][1:]).status == 201
    body = json.dumps([{"path": outside[0]}]).encode()
    assert films.ask("PUT", nested := f"{films.segments}/a/1", body, "multipart-manifest=put").status == 201
    assert films.join("a", outside).status == store_dynamic(films, "old", f"/{films.name}/parts/").status == 201
    with unsearched():
        with_trash(films)
    refused = [
        *(films.join("a", paths) for paths in (outside, [link], [nested])),
        store_dynamic(films, "d", f"/{films.name}/d/"),
        store_dynamic(films, "d", f"{films.segments}/other/"),
    ]
    assert [each.status for each in refused] == [409] * 5 and f"{films.name}_segments".encode() in refused[0].body
    assert films.swift("POST", "old", x_object_manifest=f"{films.name}/parts/").status == 202
    assert films.ask("PUT", f"{films.segments}/new/0", b"x", x_delete_after="1000").status == 403
    films.set(x_versions_trash_days="0")
    assert films.join("a", outside).status == 201


@LONG
def test_a_protected_bucket_whose_name_is_too_long_for_segments_refuses_them(films):
    films.name, films.segments = films.name.ljust(250, "x"), f"/{films.name.ljust(247, 'x')}_segments"
    assert films.ask("PUT", f"/{films.name}").status == films.ask("PUT", films.segments).status == 201
    paths = films.store("a")
    with unsearched():
        with_trash(films)
    assert films.join("a", paths).status == 409


def test_a_copied_manifest_keeps_its_segments_in_a_bucket_that_is_too_large_to_search(films, monkeypatch):
    monkeypatch.setattr(segment_users, "ROWS_MAX", 10)
    paths, unused = films.store("a"), films.store("b")
    with_trash(films)
    for key in "cdefghijklm":
        films.put(key, b"x")
    assert films("DELETE", "/b?versionId=null").status == films.ask("DELETE", unused[0]).status == 204
    assert films.join("renamed", paths).status == 201 and films("DELETE", "/a?versionId=null").status == 204
    assert films.ask("DELETE", paths[0]).status == 403 and films("GET", "/renamed").body == b"abcd"


def test_a_manifest_that_an_earlier_release_has_copied_keeps_its_segments(films, site, monkeypatch):
    paths, unused = films.store("a"), films.store("b")
    for key in "cdefghijklm":
        films.put(key, b"x")
    assert films.join("renamed", paths).status == 201
    marks = {f"x-container-sysmeta-{name}": "" for name in ("objstore-foreign-segments", "objstore-marks-segments")}
    assert site.system.post(f"/v1/AUTH_main/{films.name}", marks).status == 204
    assert [films("DELETE", f"/{key}").status for key in "ab"] == [204, 204]
    with_trash(films)
    for rows_max, why in ((10, b"too large to search"), (30, b"keeps this segment")):
        monkeypatch.setattr(segment_users, "ROWS_MAX", rows_max)
        reply = films.ask("DELETE", paths[0])
        assert reply.status == 403 and why in reply.body
    assert films.ask("DELETE", unused[0]).status == 204 and films("GET", "/renamed").body == b"abcd"


def with_expiring_segment(films):
    assert films.ask("POST", films.store("old")[1], x_delete_after="1000").status == 202


def with_expiring_dynamic_segment(films):
    assert store_dynamic(films, "old", f"{films.segments}/old/").status == 201
    assert films.ask("POST", f"{films.segments}/old/1", x_delete_after="1000").status == 202


@pytest.mark.parametrize(
    "store",
    [
        lambda films: films.join("old", Films(films.site).store("a")),
        lambda films: store_dynamic(films, "old", f"/{films.name}/parts/"),
        with_expiring_segment,
        with_expiring_dynamic_segment,
    ],
    ids=["elsewhere", "dynamic elsewhere", "expiring", "dynamic expiring"],
)
def test_a_bucket_gets_no_protection_that_would_miss_a_large_object(films, store):
    films.store("kept")
    store(films)
    films.set_versioning("Enabled")
    for reply in (
        films.ask("POST", f"/{films.name}", x_versions_trash_days="7"),
        films("PUT", "?snapshots&name=s"),
        films("PUT", "?snapshot-schedule&every=3600&keep=2"),
    ):
        assert reply.status == 409 and b"large object old" in reply.body, reply.body
    assert films("DELETE", "/old?versionId=null").status == 204
    with_trash(films)


def test_empty_objects_are_no_manifests_to_the_search_and_are_read_once(films, monkeypatch):
    monkeypatch.setattr(segment_users, "MANIFESTS_MAX", 2)
    for key in ("a/", "b/", "c/", "a/.keep", "b/.keep", "c/.keep"):
        films.put(key, b"")
    with_trash(films)
    read, head = [], BoundStore.head
    monkeypatch.setattr(BoundStore, "head", lambda self, name, **more: read.append(name) or head(self, name, **more))
    for name in ("x", "y"):
        assert [films.ask(method, f"{films.segments}/{name}").status for method in ("PUT", "DELETE")] == [201, 204]
    assert sum(name.container != films.segments[1:] for name in read) == 3


# Recursive deletions


def test_a_recursive_deletion_is_refused_for_a_protected_segment(films, site):
    films.put("x/a", b"plain")
    _, last = films.store("x/z")
    assert films.check(f"/{films.name}", prefix="x/").status == 200
    statement = deny("s3:DeleteObject", f"arn:aws:s3:::{last[1:]}") | {"Principal": "*"}
    assert site.s3(OWNER, "PUT", f"{films.segments}?policy", policy(statement).encode()).status == 204
    for wanted in ({"prefix": "x/"}, {"keys": ["x/a", "x/z"]}, {"prefix": "", "versions": True, "bucket": True}):
        reply = films.check(f"/{films.name}", **wanted)
        assert reply.status == 403 and b"Nothing was deleted" in reply.body and b"00000001" in reply.body
    assert films.check(f"/{films.name}", prefix="x/", segments=False).status == 200
    films.swift("DELETE", "x/z", "multipart-manifest=delete")
    assert films("GET", "/x/z").body == b"abcd"


@LONG
def test_the_deletion_of_a_segments_container_is_checked_for_each_segment(films):
    with_trash(films)
    assert films.ask("PUT", f"{films.segments}/a-unused", b"x").status == 201
    films.store("z")
    assert b"The trash" in films.check(films.segments, prefix="", bucket=True).body
    assert films.check(f"/{films.name}", prefix="", versions=True, bucket=True).status == 200


# Restores


@pytest.mark.parametrize("damage", ["DELETE", pytest.param("PUT", marks=LONG)])
def test_a_version_without_its_segments_is_not_restored(films, damage):
    films.set_versioning("Enabled")
    _, last = films.store("a")
    restore = f"version-id={films.swift('HEAD', 'a').headers['x-object-version-id']}&restore"
    assert films.swift("PUT", "a", restore).status == 201
    films.put("a", b"later")
    assert films.ask(damage, last).status < 300
    reply = films.swift("PUT", "a", restore)
    assert reply.status == 409 and b"segments are missing" in reply.body and b"00000001" in reply.body
    assert films("GET", "/a").body == b"later"
    assert films.ask("PUT", f"/{films.name}/a", query=restore, who="alt:guest").status == 403


@pytest.mark.parametrize(("method", "number"), [("DELETE", 1), pytest.param("PUT", 3, marks=LONG)])
def test_a_dynamic_large_object_is_restored_only_with_the_size_that_its_prefix_states(films, method, number):
    films.set_versioning("Enabled")
    prefix = f"{films.segments}/d/1.5/6/2/"
    assert [films.ask("PUT", f"{prefix}0000000{each}", b"ab").status for each in range(3)] == [201] * 3
    version = films.swift("PUT", "d", x_object_manifest=prefix[1:]).headers["x-object-version-id"]
    assert films.swift("PUT", "d", f"version-id={version}&restore").status == 201
    films.put("d", b"later")
    assert films.ask(method, f"{prefix}0000000{number}", b"x" * (method == "PUT")).status < 300
    assert films.swift("PUT", "d", f"version-id={version}&restore").status == 409
    assert films("GET", "/d").body == b"later"


# Readers of the bucket alone


def link(films, path):
    expires = int(time.time()) + 600
    signature = hmac.new(b"key", f"GET\n{expires}\n/v1/AUTH_main{path}".encode(), hashlib.sha256).hexdigest()
    return films.ask("GET", path, query=f"temp_url_sig={signature}&temp_url_expires={expires}", who=None)


def test_whoever_may_read_a_manifest_reads_its_own_segments_and_no_others(films, site):
    own, secret = films.store("public/a"), films.store("secret")
    assert films.join("public/alias", secret).status == 201
    films.rule(allow("s3:GetObject", arn(films, "public/*")))
    films.set(x_container_meta_temp_url_key="key", x_container_read="alt:guest")
    for read in (
        lambda path: site.s3(None, "GET", path),
        lambda path: films.ask("GET", path, who=None),
        lambda path: films.ask("GET", path, who="alt:guest"),
        lambda path: link(films, path),
    ):
        assert read(f"/{films.name}/public/a").body == b"abcd"
        assert read(f"/{films.name}/public/alias").status == 409
        assert all(400 <= read(path).status < 500 for path in (own[0], secret[0], films.segments))
    assert site.s3(None, "GET", f"/{films.name}/public/a", range="bytes=1-2").body == b"bc"


@LONG
def test_an_own_segment_that_is_a_symlink_opens_nothing(films, site):
    first, _ = films.store("public/a")
    films.put("secret", b"ab")
    assert films.ask("PUT", first, x_symlink_target=f"{films.name}/secret").status == 201
    films.rule(allow("s3:GetObject", arn(films, "public/*")))
    assert films("GET", "/public/a").body == b"abcd" and films("GET", "/public/a", who=None).status == 409
