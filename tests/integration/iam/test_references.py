"""A stored reference must not let its writer read or destroy what the writer could not."""

import base64
import hashlib
import io
import json
import tarfile

import pytest

from tests.support.iam import allow, deny, new_name

OWNER, SECRET = "main:owner", b"secret"
TAGGED = {"StringEquals": {"s3:ExistingObjectTag/class": "secret"}}
UNTAGGED = {"StringNotEquals": {"s3:ExistingObjectTag/class": "secret"}}
READ = ["s3:GetObject", "s3:ListBucket"]


class Store:
    """Three buckets. `secret/key` and `shared/key` exist, and a writer may always put objects into `inbox`."""

    def __init__(self, site, iam, buckets):
        self.site, self.iam = site, iam
        self.inbox, self.shared, self.secret = buckets
        self.ref = f"/{self.inbox}/{new_name()}"
        self.folder = f"{self.shared}/{new_name()}/"
        self.put(OWNER, f"/{self.folder}key", b"shared")

    def writer(self, *statements):
        name, self.site.iam_keys[name] = self.iam.user(allow("s3:PutObject", arn(f"{self.inbox}/*")), *statements)
        return name

    def reader_of_shared(self, *statements):
        return self.writer(allow(READ, [arn(self.shared), arn(f"{self.shared}/*")]), *statements)

    def writer_of_shared(self, *statements):
        """Returns a user who may store manifests of the objects in `shared`, but may not delete those objects."""
        return self.reader_of_shared(allow("s3:PutObject", arn(f"{self.shared}/*")), *statements)

    def put(self, who, path, body=b"", query="", **headers):
        assert (answer := self.site.swift(who, "PUT", path, body, query, **headers)).status == 201, answer.body

    def refer(self, who, kind, path, target):
        """Stores a reference of one kind to container/object, and returns the status."""
        return KINDS[kind](self, who, path, target).status

    def read(self, path=None):
        answer = self.site.s3(OWNER, "GET", path or self.ref)
        return answer.body if answer.status == 200 else answer.status

    def remove(self, path, query=""):
        assert self.site.swift(OWNER, "DELETE", path, query=f"multipart-manifest=delete{query}").status < 300
        assert self.read(path) == 404


def arn(name):
    return f"arn:aws:s3:::{name}"


def symlink(store, who, path, target):
    return store.site.swift(who, "PUT", path, x_symlink_target=target)


def static_symlink(store, who, path, target):
    etag = store.site.swift(OWNER, "HEAD", f"/{target}", query="symlink=get&multipart-manifest=get").headers["etag"]
    return store.site.swift(who, "PUT", path, x_symlink_target=target, x_symlink_target_etag=etag)


def static_manifest(store, who, path, *targets):
    body = json.dumps([{"path": f"/{each}"} for each in targets]).encode()
    return store.site.swift(who, "PUT", path, body, "multipart-manifest=put")


def dynamic_manifest(store, who, path, target):
    return store.site.swift(who, "PUT", path, x_object_manifest=target)


def posted_manifest(store, who, path, target):
    store.put(who, path)
    return store.site.swift(who, "POST", path, x_object_manifest=target)


def copy_with_header(store, who, path, target):
    store.put(OWNER, f"/{store.inbox}/empty")
    return store.site.swift(who, "PUT", path, x_copy_from=f"{store.inbox}/empty", x_symlink_target=target)


KINDS = {each.__name__: each for each in (symlink, static_symlink, static_manifest, dynamic_manifest, posted_manifest)}
CHAINS = [
    *((first, "symlink") for first in KINDS),
    *((first, last) for first in ("symlink", "static_manifest") for last in ("static_manifest", "dynamic_manifest")),
]


@pytest.fixture(scope="module")
def buckets(site):
    names = site.bucket(), site.bucket(), site.bucket()
    assert site.s3(OWNER, "PUT", f"/{names[2]}/key", SECRET).status == 200
    return names


@pytest.fixture
def store(site, iam, buckets):
    return Store(site, iam, buckets)


# Reading


@pytest.mark.sampled
@pytest.mark.parametrize("kind", KINDS)
def test_a_reference_to_an_object_that_its_writer_may_not_read_is_refused(store, kind):
    assert store.refer(store.writer_of_shared(), kind, store.ref, f"{store.secret}/key") in (400, 403)
    assert store.read() in (404, b"")


def test_a_refused_static_symlink_names_the_missing_permission(store):
    answer = static_symlink(store, store.writer(), store.ref, f"{store.secret}/key")
    assert (answer.status, answer.body) == (403, b"The target of a static link must be readable by its writer.")


@pytest.mark.long
@pytest.mark.parametrize("kind", KINDS)
def test_only_a_dynamic_symlink_loses_its_present_target_with_the_permissions_of_its_writer(store, kind):
    writer = store.writer_of_shared()
    assert store.refer(writer, kind, store.ref, f"{store.folder}key") in (201, 202)
    store.iam("DeleteUserPolicy", UserName=writer, PolicyName="own")
    assert store.read() == (403 if kind == "symlink" else b"shared")


def test_a_copy_cannot_store_a_reference_that_its_writer_could_not(store):
    writer = store.writer_of_shared(allow("s3:GetObject", arn(f"{store.inbox}/*")))
    assert copy_with_header(store, writer, store.ref, f"{store.secret}/key").status == 403
    for kind, query in (("symlink", "symlink=get"), ("dynamic_manifest", "multipart-manifest=get")):
        store.refer(OWNER, kind, f"/{store.folder}ref", f"{store.secret}/key")
        assert store.site.swift(writer, "COPY", f"/{store.folder}ref", query=query, destination=store.ref).status == 403


def test_a_symlink_into_another_account_needs_permission_there(store):
    site, bucket = store.site, new_name("other")
    assert site.s3("alt:owner", "PUT", f"/{bucket}").status == 200
    assert site.s3("alt:owner", "PUT", f"/{bucket}/key", SECRET).status == 200
    link = {"x_symlink_target": f"{bucket}/key", "x_symlink_target_account": "AUTH_alt"}
    assert site.swift(OWNER, "PUT", store.ref, **link).status == 403
    assert site.s3("alt:owner", "PUT", f"/{bucket}?acl", x_amz_grant_read="id=main").status == 200
    assert site.swift(OWNER, "PUT", store.ref, **link).status == 403, "a bucket's ACL does not open its objects"
    site.post(f"/v1/AUTH_alt/{bucket}", {"x-auth-token": site._token("alt:owner"), "x-container-read": OWNER})
    store.put(OWNER, store.ref, **link)
    assert store.read() == SECRET


@pytest.mark.sampled
@pytest.mark.parametrize(("first", "last"), CHAINS)
def test_a_reference_cannot_lead_further_through_another_reference(store, first, last):
    middle = f"{store.folder}middle"
    assert store.refer(OWNER, last, f"/{middle}", f"{store.secret}/key") == 201
    assert store.refer(store.writer_of_shared(), first, store.ref, middle) in (400, 403)
    reader = store.writer_of_shared(allow([*READ, "s3:PutObject"], [arn(store.secret), arn(f"{store.secret}/*")]))
    assert store.refer(reader, first, store.ref, middle) in (201, 202)
    assert store.read() == SECRET


@pytest.mark.sampled
@pytest.mark.parametrize("is_versioned", [False, True])
@pytest.mark.parametrize(("first", "last"), [each for each in CHAINS if not each[0].startswith("static")])
def test_a_target_that_later_becomes_a_reference_opens_nothing(store, first, last, is_versioned):
    if is_versioned:
        store.inbox = store.site.bucket()
        store.ref = f"/{store.inbox}/ref"
        store.site.swift(OWNER, "POST", f"/{store.inbox}", x_versions_enabled="true")
    writer, middle = store.writer_of_shared(), f"{store.folder}middle"
    assert store.refer(writer, first, store.ref, middle) in (201, 202)
    assert store.site.swift(writer, "POST", store.ref, x_object_meta_a="a").status in (202, 307)
    copy, query = f"{store.ref}-copy", "symlink=get&multipart-manifest=get"
    if not is_versioned:
        store.put(OWNER, copy, query=query, x_copy_from=store.ref, x_fresh_metadata="true")
    store.refer(OWNER, last, f"/{middle}", f"{store.secret}/key")
    assert store.read() in (403, 409)
    assert is_versioned or store.read(copy) in (403, 409)
    store.refer(OWNER, last, f"/{middle}", f"{store.folder}key")
    assert store.read() == b"shared"


def test_a_symlink_does_not_show_a_manifest_of_segments_beyond_its_limits(store):
    middle = f"{store.folder}middle"
    store.refer(store.writer_of_shared(), "symlink", store.ref, middle)
    for target, status in ((f"{store.secret}/key", 403), (f"{store.folder}key", 200)):
        store.refer(OWNER, "static_manifest", f"/{middle}", target)
        assert store.site.swift(OWNER, "GET", store.ref, query="multipart-manifest=get").status == status


@pytest.mark.long
def test_an_owner_who_posts_a_manifest_replaces_its_limits(store):
    store.refer(store.writer_of_shared(), "dynamic_manifest", store.ref, store.folder)
    assert store.site.swift(OWNER, "POST", store.ref, x_object_manifest=f"{store.secret}/key").status == 202
    assert store.read() == SECRET


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("statements", "symlink_status", "manifest_status"),
    [
        (lambda p: [allow("s3:GetObject", f"{p}*")], 201, 201),
        (lambda p: [allow("s3:GetObject", f"{p}key*"), deny("s3:GetObject", f"{p}other*")], 201, 201),
        (lambda p: [allow("s3:GetObject", [f"{p}key", f"{p}key?"])], 201, 403),
        (lambda p: [allow("s3:GetObject"), deny("s3:GetObject", f"{p}*.pem")], 201, 403),
        (lambda p: [{"Effect": "Allow", "Action": "s3:GetObject", "NotResource": f"{p}key/private"}], 201, 403),
        (lambda p: [allow("*"), {"Effect": "Deny", "Action": "s3:GetObject", "NotResource": f"{p}key"}], 201, 403),
        (lambda p: [allow("s3:GetObject"), deny("s3:ListBucket")], 201, 403),
        (lambda p: [allow("s3:GetObject"), deny("s3:GetObject", Condition=TAGGED)], 403, 403),
        (lambda p: [allow("s3:GetObject", Condition=UNTAGGED)], 403, 403),
    ],
)
def test_a_dynamic_reference_needs_permission_for_objects_that_are_written_later(
    store, statements, symlink_status, manifest_status
):
    writer, target = (
        store.writer(allow(["s3:ListBucket", "s3:PutObject"]), *statements(arn(store.folder))),
        f"{store.folder}key",
    )
    assert store.refer(writer, "symlink", store.ref, target) == symlink_status
    assert store.refer(writer, "dynamic_manifest", store.ref, target) == manifest_status
    for kind in ("static_symlink", "static_manifest"):
        assert (store.refer(writer, kind, store.ref, target), store.read()) == (201, b"shared")


def test_s3_metadata_and_archives_store_no_references(store):
    writer, target = store.writer(), f"{store.secret}/key"
    names = ("x-symlink-target", "x-object-manifest")
    headers = {prefix + name: target for name in names for prefix in ("", "x-amz-", "x-amz-meta-")}
    assert store.site.s3(writer, "PUT", store.ref, **headers).status == 200
    assert store.read() == b""
    content, member = io.BytesIO(), tarfile.TarInfo("unpacked")
    member.pax_headers = {f"SCHILY.xattr.user.{prefix}{name}": target for name in names for prefix in ("", "meta.")}
    with tarfile.open(fileobj=content, mode="w", format=tarfile.PAX_FORMAT) as archive:
        archive.addfile(member)
    headers = dict.fromkeys(names, target)
    store.site.swift(writer, "PUT", f"/{store.inbox}", content.getvalue(), "extract-archive=tar", **headers)
    assert store.read(f"/{store.inbox}/unpacked") == b""


def test_an_error_page_needs_permission_to_read_it(store):
    bucket = store.site.bucket()
    for statements, status in (((), 403), ((allow("s3:GetObject"),), 204)):
        writer = store.writer(allow("s3:PutBucketWebsite"), *statements)
        assert store.site.swift(writer, "POST", f"/{bucket}", x_container_meta_web_error=".pem").status == status


# Deleting


@pytest.mark.long
@pytest.mark.parametrize("kind", [each for each in KINDS if each.endswith("manifest")])
@pytest.mark.parametrize("action", ["s3:GetObject", "s3:PutObject", "s3:DeleteObject"])
def test_a_manifest_needs_permission_to_write_or_delete_its_segments(store, kind, action):
    answer = KINDS[kind](store, store.reader_of_shared(allow(action)), store.ref, f"{store.folder}key")
    if action == "s3:GetObject":
        assert answer.status == 403 and b"needs permission to write or delete" in answer.body
    else:
        assert store.read() == b"shared"


@pytest.mark.long
def test_a_manifest_needs_that_permission_for_nested_segments_but_not_for_the_targets_of_symlinks(store):
    writer = store.reader_of_shared(allow("s3:GetObject", arn(f"{store.inbox}/*")))
    for kind, status in (("static_manifest", 403), ("symlink", 201)):
        store.refer(OWNER, kind, f"{store.ref}-segment", f"{store.folder}key")
        assert store.refer(writer, "static_manifest", store.ref, f"{store.ref[1:]}-segment") == status
    assert store.read() == b"shared"


@pytest.mark.long
@pytest.mark.parametrize(
    ("kind", "header"), [("static_manifest", "x-static-large-object"), ("dynamic_manifest", "x-object-manifest")]
)
def test_a_client_that_replaces_a_symlink_with_limits_does_not_learn_of_segments(store, kind, header):
    large = f"{store.folder}large"
    store.refer(OWNER, kind, f"/{large}", f"{store.folder}key")
    for writer, is_shown in ((store.reader_of_shared(), False), (OWNER, True)):
        assert store.refer(writer, "symlink", store.ref, large) == 201
        head, get = (store.site.swift(OWNER, method, store.ref) for method in ("HEAD", "GET"))
        assert (header in head.headers, head.headers["content-length"]) == (is_shown, "6")
        assert (header in get.headers, get.body) == (True, b"shared")


@pytest.mark.parametrize("query", ["", "&async=on"])
def test_a_manifest_is_deleted_without_segments_that_its_writer_may_not_delete(store, query, monkeypatch):
    own = f"{store.folder}own"
    store.put(OWNER, f"/{own}", b"own")
    writer = store.writer_of_shared(allow("s3:DeleteObject", arn(own)))
    assert static_manifest(store, writer, store.ref, f"{store.folder}key", own).status == 201
    queued = []
    monkeypatch.setattr(
        "objstore.proxy.server.filter_services.deferred_deletions.DeferredDeletions.delete_later",
        lambda self, environ, account, container, names: queued.extend(f"{container}/{each}" for each in names) or True,
    )
    store.remove(store.ref, query)
    assert store.read(f"/{store.folder}key") == b"shared"
    assert queued == [own] if query else store.read(f"/{own}") == 404


@pytest.mark.parametrize(
    ("actions", "status"), [(["s3:PutObject"], 202), (["s3:DeleteObject"], 202), (["s3:*Object"], 307)], ids=str
)
def test_a_post_is_redirected_only_to_a_target_that_the_writer_of_the_symlink_may_change(store, actions, status):
    writer = store.reader_of_shared(allow(actions, arn(f"{store.folder}*")))
    store.refer(writer, "symlink", store.ref, f"{store.folder}key")
    assert store.site.swift(OWNER, "POST", store.ref, x_delete_after="3600").status == status


@pytest.mark.long
def test_tagging_a_dynamic_manifest_keeps_its_limits(store):
    store.refer(store.writer_of_shared(), "dynamic_manifest", store.ref, f"{store.folder}key")
    tagging = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
    checksum = base64.b64encode(hashlib.md5(tagging).digest()).decode()
    assert store.site.s3(OWNER, "PUT", f"{store.ref}?tagging", tagging, content_md5=checksum).status == 200
    store.refer(OWNER, "symlink", f"/{store.folder}key2", f"{store.secret}/key")
    assert store.read() == 409


def test_the_limits_of_a_manifest_apply_to_the_manifests_in_it_and_to_its_copies(store):
    inner = f"{store.folder}inner"
    store.refer(OWNER, "static_manifest", f"/{inner}", f"{store.folder}key")
    writer = store.writer_of_shared(allow("s3:DeleteObject", arn(inner)))
    store.refer(writer, "static_manifest", store.ref, inner)
    store.put(OWNER, f"{store.ref}-copy", query="multipart-manifest=get", x_copy_from=store.ref)
    store.remove(f"{store.ref}-copy")
    assert [store.read(f"/{each}") for each in (inner, f"{store.folder}key")] == [404, b"shared"]

    store.refer(writer, "static_manifest", store.ref, f"{store.folder}key")
    store.refer(OWNER, "static_manifest", f"{store.ref}-outer", store.ref[1:])
    store.remove(f"{store.ref}-outer")
    assert [store.read(each) for each in (store.ref, f"/{store.folder}key")] == [404, b"shared"]


@pytest.mark.long
def test_a_user_with_permission_for_a_prefix_deletes_a_manifest_of_many_segments(store):
    names = [f"{store.folder}part-{'x' * 500}-{number}" for number in range(12)]
    for name in names:
        store.put(OWNER, f"/{name}", b"x")
    writer = store.writer(allow(["s3:GetObject", "s3:DeleteObject"], arn(f"{store.folder}part-*")))
    assert static_manifest(store, writer, store.ref, *names).status == 201
    store.remove(store.ref)
    assert {store.read(f"/{name}") for name in names} == {404}


@pytest.mark.sampled
@pytest.mark.parametrize(
    "target",
    ["%00versions%00a/%00b", "c" * 3000 + "/o", "c/" + "%E2%98%83" * 800, "c//", "c/%FF"],
    ids=lambda each: each[:12],
)
def test_a_target_with_an_impossible_name_causes_no_server_error(store, target):
    for who in (OWNER, store.writer(allow("s3:*"))):
        for kind in ("symlink", "dynamic_manifest"):
            assert store.refer(who, kind, store.ref, target) < 500
            assert store.site.swift(OWNER, "GET", store.ref).status < 500


@pytest.mark.sampled
@pytest.mark.parametrize("may_read", [False, True], ids=["unreadable", "readable"])
@pytest.mark.parametrize("kind", KINDS)
def test_a_writer_restores_an_owners_reference_only_with_permission_to_read_its_target(store, kind, may_read):
    bucket = new_name()
    store.put(OWNER, f"/{bucket}", x_versions_enabled="true")
    path, target = f"/{bucket}/key", f"{store.folder}key" if may_read else f"{store.secret}/key"
    assert store.refer(OWNER, kind, path, target) < 300
    version = store.site.swift(OWNER, "HEAD", path).headers["x-object-version-id"]
    store.put(OWNER, path, b"harmless")
    writer = store.reader_of_shared(allow(["s3:PutObject", "s3:GetObjectVersion"], arn(f"{bucket}/*")))
    status = store.site.swift(writer, "PUT", path, query=f"version-id={version}").status
    assert (status, store.read(path)) == ((201, b"shared") if may_read else (403, b"harmless"))
    store.put(OWNER, path, query=f"version-id={version}")
