"""proxy/s3/object_changes.py: a change of tags never gives an object the metadata of another one."""

import pytest

from objstore.core.object_tags import TAGS_HEADER
from objstore.core.policy import ErasureScheme
from objstore.core.timestamp import Timestamp
from objstore.object.handlers import post
from objstore.proxy.authz.bucket_access import OBJECT_ACL
from objstore.proxy.server.consistency.promises import PromiseRound
from objstore.proxy.server.write import fragment_write
from objstore.runtime import green
from tests.support.packed import lower_threshold
from tests.support.s3_site import S3Site
from tests.support.storage_nodes import StorageNodes, eventually

TAGS = b"<Tagging><TagSet><Tag><Key>scanned</Key><Value>yes</Value></Tag></TagSet></Tagging>"
ENABLED = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
OLD = {"x-amz-meta-name": "old", "content-encoding": "gzip"}
NEW = {"x-amz-meta-name": "new"}


@pytest.fixture(scope="module", params=[None, ErasureScheme(2, 2)], ids=["3x", "2+2"])
def s3(request, tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), scheme=request.param) as nodes:
        yield S3Site(nodes.proxy())


def after_the_read(s3, action):
    """Runs an action when the next change of tags has read the object, before it posts."""

    def fault(environ):
        if environ["REQUEST_METHOD"] == "POST" or "symlink=get" in environ["QUERY_STRING"]:
            s3.swift.faults.clear()
            action()

    s3.swift.faults.append(fault)


def tag_after(s3, bucket, concurrent_request):
    """Sets the tags, with another request between their read and their POST. Returns the object's headers."""

    def action():
        assert concurrent_request().status < 300

    after_the_read(s3, action)
    assert s3("PUT", bucket, "k", query={"tagging": ""}, body=TAGS).status == 200
    assert not s3.swift.faults and b"scanned" in s3("GET", bucket, "k", query={"tagging": ""}).body
    return s3("HEAD", bucket, "k").headers


@pytest.mark.sampled
@pytest.mark.parametrize("is_versioned", [False, True], ids=["plain", "versioned"])
def test_an_object_that_is_uploaded_meanwhile_keeps_its_metadata(s3, is_versioned):
    bucket = s3.bucket()
    if is_versioned:
        assert s3("PUT", bucket, query={"versioning": ""}, body=ENABLED).status == 200
    assert s3("PUT", bucket, "k", headers=OLD, body=b"old").status == 200
    headers = tag_after(s3, bucket, lambda: s3("PUT", bucket, "k", headers=NEW, body=b"new"))
    assert (headers["x-amz-meta-name"], headers.get("content-encoding")) == ("new", None)


@pytest.mark.long
def test_an_upload_that_arrives_later_with_an_earlier_timestamp_keeps_its_metadata(s3):
    bucket = s3.bucket()
    path, expiring = f"/v1/AUTH_a/{bucket}/k", {"x-object-meta-name": "old", "x-delete-after": "1000"}
    written = Timestamp.parse(s3.swift.put(path, expiring, body=b"old").headers["x-backend-timestamp"])
    assert s3("PUT", bucket, "k", query={"tagging": ""}, body=TAGS).status == 200
    headers = {"x-object-meta-name": "new", "x-timestamp": Timestamp(written.ticks + 1).internal}
    assert s3.swift.put(path, headers, body=b"new").status == 201
    found = s3.swift.get(path)
    assert (found.body, found.headers["x-object-meta-name"], found.headers.get("x-delete-at")) == (b"new", "new", None)


@pytest.mark.long
def test_a_version_that_becomes_current_meanwhile_keeps_its_metadata(s3):
    bucket = s3.bucket()
    assert s3("PUT", bucket, query={"versioning": ""}, body=ENABLED).status == 200
    assert s3("PUT", bucket, "k", headers=OLD, body=b"old").status == 200
    newest = s3("PUT", bucket, "k", headers=NEW, body=b"new").headers["x-amz-version-id"]
    headers = tag_after(s3, bucket, lambda: s3("DELETE", bucket, "k", query={"versionId": newest}))
    assert (headers["x-amz-meta-name"], headers.get("content-encoding")) == ("old", "gzip")


@pytest.mark.sampled
@pytest.mark.parametrize("body", [b"new", b"new" * 70_000], ids=["packed", "files"])
def test_an_upload_that_is_prepared_meanwhile_keeps_its_metadata(tmp_path, monkeypatch, body):
    lower_threshold(monkeypatch)
    finish, steps, uploads = fragment_write._finish, [], []

    def pause_before_the_commit(*arguments, **options):
        monkeypatch.setattr(fragment_write, "_finish", finish)
        finish(*arguments, **options)
        steps.append("prepared")
        eventually(lambda: "tagged" in steps, "the tags are set")

    def before_the_post(environ):
        if environ["REQUEST_METHOD"] == "POST":
            s3.swift.faults.clear()
            monkeypatch.setattr(fragment_write, "_finish", pause_before_the_commit)
            green.spawn(lambda: uploads.append(s3("PUT", bucket, "k", headers=NEW, body=body).status))
            eventually(lambda: "prepared" in steps, "the upload is prepared")

    with StorageNodes(tmp_path, scheme=ErasureScheme(2, 2)) as nodes:
        s3 = S3Site(nodes.proxy())
        bucket = s3.bucket()
        assert s3("PUT", bucket, "k", headers=OLD, body=b"old").status == 200
        s3.swift.faults.append(before_the_post)
        assert s3("PUT", bucket, "k", query={"tagging": ""}, body=TAGS).status == 200
        steps.append("tagged")
        eventually(lambda: uploads == [200], "the upload has ended")
        found = s3("GET", bucket, "k")
    assert (found.body, found.headers["x-amz-meta-name"]) == (body, "new")


def versioned_bucket(s3):
    bucket = s3.bucket()
    assert s3("PUT", bucket, query={"versioning": ""}, body=ENABLED).status == 200
    return bucket


def keep_outdated(monkeypatch, outdated):
    """Makes the servers act as if they had missed a change of these headers. Returns the list of their POSTs."""
    preserved, posts = post._preserved_headers, []

    def with_outdated(header, stored, sent):
        posts.append(sent)
        return preserved(header, stored, sent) | {name: value for name, value in outdated.items() if name not in sent}

    monkeypatch.setattr(post, "_preserved_headers", with_outdated)
    return posts


def before_the_next(s3, method, mark, action):
    def fault(environ):
        if environ["REQUEST_METHOD"] == method and mark in environ["PATH_INFO"]:
            s3.swift.faults.remove(fault)
            action()

    s3.swift.faults.append(fault)


@pytest.mark.sampled
@pytest.mark.parametrize("is_early", [True, False], ids=["after the read", "before the POST"])
def test_the_response_names_the_version_that_has_got_the_tags(s3, is_early):
    bucket, versions = versioned_bucket(s3), []

    def upload():
        versions.append(s3("PUT", bucket, "k", body=b"x").headers["x-amz-version-id"])

    upload()
    after_the_read(s3, upload) if is_early else before_the_next(s3, "POST", "", upload)
    named = s3("PUT", bucket, "k", query={"tagging": ""}, body=TAGS).headers["x-amz-version-id"]
    tags = {each: s3("GET", bucket, "k", query={"tagging": "", "versionId": each}).body for each in versions}
    assert [each for each in versions if b"scanned" in tags[each]] == [named] == versions[1:]


@pytest.mark.long
def test_tags_go_to_the_previous_version_if_the_current_one_is_deleted_just_before_the_post(s3):
    bucket = versioned_bucket(s3)
    old, new = (s3("PUT", bucket, "k", body=b"x").headers["x-amz-version-id"] for _ in range(2))
    before_the_next(s3, "POST", "", lambda: s3("DELETE", bucket, "k", query={"versionId": new}))
    assert s3("PUT", bucket, "k", query={"tagging": ""}, body=TAGS).headers["x-amz-version-id"] == old


@pytest.mark.long
def test_continuous_changes_of_tags_do_not_starve_an_upload(s3):
    bucket = versioned_bucket(s3)
    s3("PUT", bucket, "k", body=b"old")

    def tag_before_each_put(environ):
        if environ["REQUEST_METHOD"] == "PUT" and environ["PATH_INFO"].endswith(f"/{bucket}/k"):
            assert s3("PUT", bucket, "k", query={"tagging": ""}, body=TAGS).status == 200

    s3.swift.faults.append(tag_before_each_put)
    status = s3("PUT", bucket, "k", body=b"new").status
    s3.swift.faults.clear()
    assert (status, s3("GET", bucket, "k").body) == (200, b"new")


@pytest.mark.long
@pytest.mark.parametrize("method", ["PUT", "DELETE"])
def test_continuous_posts_of_the_swift_api_do_not_starve_a_versioned_write(s3, method):
    bucket = versioned_bucket(s3)
    path = f"/v1/AUTH_a/{bucket}/k"
    s3("PUT", bucket, "k", body=b"old")

    def post_before_each_write(environ):
        if environ["REQUEST_METHOD"] == method and environ["PATH_INFO"] == path:
            assert s3.swift.post(path, {"x-object-meta-a": "b"}).status == 202

    s3.swift.faults.append(post_before_each_write)
    status = s3(method, bucket, "k", body=b"new" if method == "PUT" else b"").status
    s3.swift.faults.clear()
    found = s3("GET", bucket, "k")
    assert (status, found.body) == (200, b"new") if method == "PUT" else (status, found.status) == (204, 404)
    assert s3("GET", bucket, query={"versions": ""}).body.count(b"<VersionId>") == 2


@pytest.mark.long
@pytest.mark.parametrize("is_versioned", [False, True])
def test_a_post_of_the_swift_api_carries_changed_tags_in_a_bucket_without_acls(s3, monkeypatch, is_versioned):
    bucket = versioned_bucket(s3) if is_versioned else s3.bucket()
    s3("PUT", bucket, "k", headers={"x-amz-tagging": "old=tag"}, body=b"x")
    assert s3("PUT", bucket, "k", query={"tagging": ""}, body=TAGS).status == 200
    keep_outdated(monkeypatch, {TAGS_HEADER: "old=tag"})
    assert s3.swift.post(f"/v1/AUTH_a/{bucket}/k", {"x-object-meta-a": "b"}).status == 202
    assert b"scanned" in s3("GET", bucket, "k", query={"tagging": ""}).body


@pytest.mark.long
@pytest.mark.parametrize("later", ["tags", "acl", "swift"])
def test_a_post_carries_the_tags_and_the_acl_that_a_majority_has(s3, monkeypatch, later):
    """A replica that has missed a change would otherwise keep its old values under the newest timestamp."""
    bucket = s3.bucket()
    path = f"/v1/AUTH_a/{bucket}/k"
    s3("PUT", bucket, "k", headers={"x-amz-acl": "public-read", "x-amz-tagging": "old=tag"}, body=b"x")
    outdated = {name: s3.swift.head(path).headers[name] for name in (OBJECT_ACL, TAGS_HEADER)}
    assert s3("PUT", bucket, "k", query={"acl": ""}, headers={"x-amz-acl": "private"}).status == 200
    assert s3("DELETE", bucket, "k", query={"tagging": ""}).status == 204
    stored = keep_outdated(monkeypatch, outdated)
    reply = {
        "tags": lambda: s3("PUT", bucket, "k", query={"tagging": ""}, body=TAGS),
        "acl": lambda: s3("PUT", bucket, "k", query={"acl": ""}, headers={"x-amz-acl": "authenticated-read"}),
        "swift": lambda: s3.swift.post(path, {"x-object-meta-a": "b"}),
    }[later]()
    assert reply.status < 300 and stored
    assert not s3.swift.head(path).headers.items() & outdated.items()


@pytest.mark.long
@pytest.mark.parametrize("first", ["tags", "acl"])
def test_concurrent_changes_of_the_tags_and_the_acl_both_take_effect(s3, monkeypatch, first):
    bucket, acquire = s3.bucket(), PromiseRound.acquire
    s3("PUT", bucket, "k", headers={"x-amz-acl": "public-read", "x-amz-tagging": "old=tag"}, body=b"x")
    changes = {
        "tags": lambda: s3("PUT", bucket, "k", query={"tagging": ""}, body=TAGS),
        "acl": lambda: s3("PUT", bucket, "k", query={"acl": ""}, headers={"x-amz-acl": "private"}),
    }

    def after_the_other(*arguments, **options):
        if changes:
            assert changes.popitem()[1]().status == 200
        return acquire(*arguments, **options)

    monkeypatch.setattr(PromiseRound, "acquire", after_the_other)
    assert changes.pop(first)().status == 200 and not changes
    assert b"scanned" in s3("GET", bucket, "k", query={"tagging": ""}).body
    assert b"AllUsers" not in s3("GET", bucket, "k", query={"acl": ""}).body
