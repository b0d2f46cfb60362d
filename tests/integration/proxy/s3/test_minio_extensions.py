"""MinIO's extensions of the S3 API obey the rules of the operations that they consist of."""

import base64
import bz2
import gzip
import hashlib
import io
import json
import random
import tarfile

import pytest

from objstore.http.wsgi.request_notes import REQUEST_NOTES, RequestNotes
from objstore.proxy.s3 import routes
from objstore.proxy.s3.minio_extensions import listed_metadata, purge, snowball, staging, table
from tests.integration.proxy.s3.test_snapshots import Bucket
from tests.support.both_apis import Site
from tests.support.iam import OWNER, Iam, allow, deny, policy

FORCE = {"x_minio_force_delete": "true"}
EXTRACT = {"x_amz_meta_snowball_auto_extract": "true"}
PAGE = 4


class RecordingSite(Site):
    """`notes` are those of the latest request, from which the audit log and the access log are made."""

    def request(self, *arguments, environ=(), **options):
        self.notes = RequestNotes()
        return super().request(*arguments, environ={REQUEST_NOTES: self.notes, **dict(environ)}, **options)


@pytest.fixture(scope="module")
def site(nodes):
    return RecordingSite(nodes.proxy(), max_bucket_listing=str(PAGE))


@pytest.fixture
def bucket(site):
    return Bucket(site)


@pytest.fixture
def plain(site):
    return Bucket(site, is_versioned=False)


def stored(bucket):
    """Returns the key of each version and delete marker."""
    rows = bucket.site.swift(OWNER, "GET", f"/{bucket.name}", query="versions&format=json")
    return [row["name"] for row in json.loads(rows.body)]


def arn(bucket, keys="*"):
    return f"arn:aws:s3:::{bucket.name}" + (f"/{keys}" if keys else "")


def user(bucket, *statements):
    return Iam(bucket.site).user(*statements)[1]


# The table


def request_for(bucket, route, parameter="", **headers):
    method, level, subresource = route
    query = "&".join(filter(None, (subresource, parameter)))
    path = {"service": "/", "bucket": f"/{bucket.name}", "object": f"/{bucket.name}/key"}[level]
    return bucket.site.s3(OWNER, method, f"{path}?{query}" if query else path, **headers)


ROUTES = [route for each in routes.TABLES for route in each]
OF_REPLICATION = ("x-minio-source-mtime", "x-minio-source-etag", "x-minio-source-deletemarker", "x-minio-anything")


@pytest.mark.long
@pytest.mark.parametrize("name", [*table.HEADERS, *OF_REPLICATION])
def test_every_route_implements_a_header_or_refuses_it(plain, name):
    plain.put("key", b"kept")
    extension = table.HEADERS.get(name, table.MinioExtension(""))
    if extension.is_harmless:
        assert plain("GET", "/key", **{name.replace("-", "_"): "true"}).body == b"kept"
        return
    for route in set(ROUTES) - extension.operations.keys():
        assert request_for(plain, route, **{name.replace("-", "_"): "true"}).status == 501, route
    assert plain("GET", "/key", **{name.replace("-", "_"): "false"}).body == b"kept"


@pytest.mark.long
@pytest.mark.parametrize("name", [*table.PARAMETERS, "x-minio-extract", "X-Minio-Anything"])
def test_every_route_implements_a_parameter_or_refuses_it(plain, name):
    extension = table.PARAMETERS.get(name, table.MinioExtension("", level="object"))
    if extension.is_harmless:
        assert plain("GET", f"?lifecycle&{name}=true").code == "NoSuchLifecycleConfiguration"
        return
    for route in set(ROUTES) - extension.operations.keys():
        assert route[1] != extension.level or request_for(plain, route, f"{name}=true").status == 501, route


def test_the_table_names_only_routes_that_exist():
    extensions = (*table.HEADERS.values(), *table.PARAMETERS.values())
    assert {route for each in extensions for route in each.operations} <= set(ROUTES)


def test_an_application_may_add_its_own_parameter_metadata_to_the_url_of_an_object(plain):
    plain.put("key", b"content")
    assert plain("GET", "/key?metadata=true").body == b"content"


# Forced deletions


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("key", "left"),
    [("a", ["a!", "a/", "ab"]), ("a/", ["a", "a!", "ab"]), ("absent", None)],
    ids=["key", "folder", "absent"],
)
@pytest.mark.parametrize("state", ["", "Enabled", "Suspended"])
def test_purge_removes_all_versions_of_a_key_and_of_its_folder(plain, state, key, left):
    keys = ["a", "a!", "a/", "a/b", "a/c/d", "ab"]
    for each in keys:
        plain.put(each, b"from before versioning")
    if state:
        plain.set_versioning("Enabled")
        for each in ("a", "a/b") * (PAGE + 1):
            plain.put(each, b"newer")
        plain("DELETE", "/a/c/d")
        plain.set_versioning(state)
        plain.put("a/b", b"newest")
    before = stored(plain)
    assert plain("DELETE", f"/{key}", **FORCE).status == 204
    assert stored(plain) == [each for each in before if each in (left or keys)]


@pytest.mark.long
def test_purge_of_a_bucket_deletes_it_with_its_versions(bucket):
    for each in "abc" * 3:
        bucket.put(each, b"x")
    assert bucket("DELETE").code == "BucketNotEmpty"
    assert (bucket("DELETE", **FORCE).status, bucket("HEAD").status) == (204, 404)


@pytest.mark.long
def test_purge_of_a_bucket_deletes_nothing_without_the_permission_to_delete_the_bucket(bucket):
    bucket.put("a", b"x")
    who = user(bucket, allow("s3:*"), deny("s3:DeleteBucket"))
    assert (bucket("DELETE", who=who, **FORCE).code, stored(bucket)) == ("AccessDenied", ["a"])


@pytest.mark.long
@pytest.mark.parametrize("action", ["s3:DeleteObject", "s3:DeleteObjectVersion", "s3:ListBucketVersions"])
@pytest.mark.parametrize("of_bucket", [False, True], ids=["identity policy", "bucket policy"])
def test_purge_obeys_a_deny(bucket, action, of_bucket):
    bucket.put("a/kept", b"1"), bucket.put("a/kept", b"2")
    denial = deny(action, [arn(bucket, ""), arn(bucket, "a/kept")])
    who = user(bucket, allow("s3:*"), *([] if of_bucket else [denial]))
    if of_bucket:
        assert bucket("PUT", "?policy", policy(denial | {"Principal": "*"}).encode()).status == 204
    assert bucket("DELETE", "/a", who=who, **FORCE).code == "AccessDenied"
    bucket("DELETE", "?policy")
    assert stored(bucket) == ["a/kept"] * 2
    assert (bucket("DELETE", "/a", who=user(bucket, allow("s3:*")), **FORCE).status, stored(bucket)) == (204, [])


@pytest.mark.long
def test_a_purge_that_is_refused_after_its_check_reports_what_it_has_deleted(bucket, monkeypatch):
    monkeypatch.setattr(purge.RemovalForecast, "check_key", lambda *_: None)
    for name in "abcdef":
        bucket.put(f"x/{name}", b"1")
    who = user(bucket, allow("s3:*"), deny("s3:DeleteObjectVersion", arn(bucket, "x/c")))
    message = bucket("DELETE", "/x", who=who, **FORCE).text("Message")
    assert 1 <= len(stored(bucket)) <= 4
    assert f"after deleting {6 - len(stored(bucket))} version(s). 'x/c' was not deleted" in message


@pytest.mark.long
def test_purge_needs_the_permission_for_versions_only_in_a_bucket_with_versions(bucket, plain):
    who = user(bucket, allow(["s3:DeleteObject", "s3:ListBucketVersions"]))
    for each, status, left in ((bucket, 403, ["a"]), (plain, 204, [])):
        each.put("a", b"x")
        assert (each("DELETE", "/a", who=who, **FORCE).status, stored(each)) == (status, left)


@pytest.mark.sampled
@pytest.mark.parametrize("newer_count", [1, 2 * PAGE])
def test_purge_that_a_snapshot_stops_does_not_bring_back_an_old_version(bucket, newer_count):
    bucket.put("a", b"pinned")
    bucket.snapshot()
    for number in range(newer_count):
        bucket.put("a", b"%d" % number)
    refused = bucket("DELETE", "/a", **FORCE)
    assert refused.status in (403, 409) and "snapshot" in refused.text("Message")
    assert (bucket("GET", "/a").body, bucket.contents()) == (b"%d" % (newer_count - 1), {"a": b"pinned"})
    assert bucket("DELETE", "/a", at="s", **FORCE).code == "AccessDenied"


def test_purge_is_refused_in_a_bucket_with_object_lock(bucket):
    enabled = b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>"
    assert bucket("PUT", "?object-lock", enabled).status == 200
    bucket.put("a", b"x")
    assert [bucket("DELETE", target, **FORCE).code for target in ("/a", "")] == ["InvalidRequest"] * 2
    assert stored(bucket) == ["a"]


def test_purge_is_refused_where_another_container_has_the_versions(plain, site):
    assert site.swift(OWNER, "POST", f"/{plain.name}", x_history_location=site.bucket()).status == 204
    plain.put("a", b"x")
    assert (plain("DELETE", "/a", **FORCE).status, plain("GET", "/a").body) == (501, b"x")


@pytest.mark.parametrize(
    ("target", "headers", "status"),
    [("/a?versionId=null", {}, 400), ("/a", {"x_minio_force_delete": "yes"}, 400), ("/a", {"if_match": "*"}, 501)],
)
def test_purge_that_may_mean_less_deletes_nothing(bucket, target, headers, status):
    bucket.put("a", b"x")
    assert (bucket("DELETE", target, **FORCE | headers).status, stored(bucket)) == (status, ["a"])


@pytest.mark.long
def test_long_purge_ends_with_a_status_that_clients_retry_and_records_each_version(bucket, monkeypatch, site):
    monkeypatch.setattr(purge, "VERSIONS_MAX", 3)
    versions = [bucket.put("a", b"x") for _ in range(5)]
    assert bucket("DELETE", "/a", **FORCE).code == "SlowDown"
    items = site.notes.items
    assert bucket("DELETE", "/a", **FORCE).status == 204
    items += site.notes.items
    assert sorted((each.action, each.version_id, each.status) for each in items) == [
        ("DeleteObject", each, 204) for each in versions
    ]


@pytest.mark.long
def test_slow_purge_advances_with_each_retry(bucket, monkeypatch):
    monkeypatch.setattr(purge, "DURATION_S_MAX", 0)
    bucket.put("a", b"1"), bucket.put("a", b"2")
    assert ([bucket("DELETE", "/a", **FORCE).status for _ in range(2)], stored(bucket)) == ([503, 204], [])


# Listings with metadata


def listed(bucket, query="list-type=2", **options):
    """Returns the colour and the tags of each entry."""
    reply = bucket("GET", f"?{query}&metadata=true", **options)
    assert reply.status == 200, reply.body
    entries = [each for each in reply.xml if each.tag in ("Contents", "Version")]
    return [(each.findtext("UserMetadata/X-Amz-Meta-Colour"), each.findtext("UserTags")) for each in entries]


def put_coloured(bucket, key, colour):
    assert bucket("PUT", f"/{key}", b"x", x_amz_meta_colour=colour, x_amz_tagging=f"c={colour}").status == 200


def test_listings_show_the_metadata_of_the_listed_version(bucket):
    put_coloured(bucket, "a", "red")
    bucket.snapshot()
    then = bucket.put("b", b"")
    bucket("DELETE", "/b")
    put_coloured(bucket, "a", "blue")
    red, blue, none = ("red", "c=red"), ("blue", "c=blue"), (None, None)
    assert listed(bucket) == listed(bucket, "prefix=a") == [blue]
    assert listed(bucket, "versions") == [blue, red, none]
    assert listed(bucket, at="s") == listed(bucket, "versions", at="s") == [red]
    assert listed(bucket, x_amz_objstore_at=then) == [red, none]
    assert b"UserMetadata" not in bucket("GET", "?list-type=2").body


@pytest.mark.long
@pytest.mark.parametrize("query", ["list-type=2", "versions"])
@pytest.mark.parametrize(
    ("denied", "shown"),
    [
        (["s3:GetObject", "s3:GetObjectVersion"], (None, "c=red")),
        ("s3:GetObject*Tagging", ("red", None)),
        ("s3:GetObject*", (None, None)),
    ],
    ids=["metadata", "tags", "both"],
)
def test_listing_shows_only_what_the_client_may_read(bucket, query, denied, shown):
    put_coloured(bucket, "a", "red"), put_coloured(bucket, "b", "blue")
    who = user(bucket, allow("s3:*"), deny(denied, arn(bucket, "a")))
    assert listed(bucket, query, who=who) == [shown, ("blue", "c=blue")]


def test_permission_to_list_shows_no_metadata(bucket):
    put_coloured(bucket, "a", "red")
    bucket("PUT", "?acl", x_amz_acl="public-read")
    assert listed(bucket, who=None) == listed(bucket, who=user(bucket, allow("s3:ListBucket"))) == [(None, None)]


@pytest.mark.long
def test_listing_of_a_snapshot_obeys_the_denies_of_current_objects(bucket):
    put_coloured(bucket, "a", "red")
    bucket.snapshot()
    who = user(bucket, allow("s3:*"), deny(["s3:GetObject", "s3:GetObjectTagging"]))
    assert listed(bucket, who=who, at="s") == [(None, None)]


def test_listing_stays_well_formed_and_its_pages_are_short(plain, monkeypatch):
    monkeypatch.setattr(listed_metadata, "KEYS_MAX", 1)
    plain("PUT", "/a", b"x", x_amz_meta_colour="<&>", **{"x_amz_meta_a+b": "c"})
    plain.put("b", b"x")
    assert listed(plain) == [("<&>", None)]
    assert plain("GET", "?list-type=2&metadata=true").text("IsTruncated") == "true"


# Snowball uploads


def archive(*files):
    """Takes (name, content) or (name, content, pax records). The content of a directory is None."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.PAX_FORMAT) as tar:
        for name, content, *records in files:
            info = tarfile.TarInfo(name)
            info.type, info.size = (tarfile.DIRTYPE, 0) if content is None else (tarfile.REGTYPE, len(content))
            info.pax_headers = dict(*records)
            tar.addfile(info, io.BytesIO(content or b""))
    return buffer.getvalue()


def extract(bucket, body, **options):
    reply = bucket("PUT", "/upload.tar", body, **EXTRACT | options)
    assert bucket("GET", "?uploads").texts("Upload") == []
    return reply


LARGE = random.Random(0).randbytes(200_000)


@pytest.mark.sampled
@pytest.mark.parametrize("compress", [bytes, gzip.compress, bz2.compress])
def test_archive_becomes_objects(plain, compress, monkeypatch):
    monkeypatch.setattr(staging, "_RANGE_BYTES", 70_000)
    files = [(".", None), ("./a.txt", b"old"), ("d", None), ("/d//large", LARGE), ("a.txt", b"new"), ("\xe4", b"")]
    body = compress(archive(*files))
    reply = extract(plain, body)
    assert (reply.status, reply.headers["etag"]) == (200, f'"{hashlib.md5(body).hexdigest()}"')
    assert plain.contents(at=None) == {"a.txt": b"new", "d/": b"", "d/large": LARGE, "\xe4": b""}
    assert plain("HEAD", "/a.txt").headers["content-type"] == "text/plain"
    used = plain.site.swift(OWNER, "HEAD", f"/{plain.name}").headers["x-container-bytes-used"]
    assert int(used) == len(LARGE) + 3


def test_options_and_headers_apply_to_each_file(bucket, site):
    own = {"minio.metadata.X-Amz-Meta-Colour": "red", "minio.metadata.Content-Type": "text/x"}
    options = {"x_amz_meta_minio_snowball_prefix": "/p/", "x_amz_meta_minio_snowball_ignore_dirs": "true"}
    headers = {"x_amz_tagging": "a=b", "x_amz_storage_class": "STANDARD_IA", "x_amz_meta_of_archive": "1"}
    assert bucket("PUT", "/x", archive(("d", None), ("d/a", b"x", own)), **EXTRACT | options | headers).status == 200
    assert [(each.action, each.path.partition(bucket.name)[2]) for each in site.notes.items] == [
        ("PutObject", "/p/d/a")
    ]
    found = bucket("HEAD", "/p/d/a").headers
    assert (stored(bucket), found["content-type"], found["x-amz-storage-class"]) == (["p/d/a"], "text/x", "STANDARD_IA")
    assert {name: found[name] for name in found if "-meta-" in name or "tagging" in name} == {
        "x-amz-meta-colour": "red",
        "x-amz-tagging-count": "1",
    }


@pytest.mark.long
@pytest.mark.parametrize(
    "header", [{"content_md5": base64.b64encode(bytes(16)).decode()}, {"x_amz_checksum_crc32": "AAAAAA=="}]
)
def test_archive_with_a_wrong_digest_stores_nothing(plain, header):
    reply = extract(plain, archive(("a", b"x"), ("large", LARGE)), **header)
    assert (reply.code, stored(plain)) == ("BadDigest", [])


@pytest.mark.long
@pytest.mark.parametrize("content", [b"x", LARGE], ids=["small", "large"])
def test_each_file_needs_its_own_permission(plain, content):
    who = user(plain, allow("s3:PutObject"), deny("s3:PutObject", arn(plain, "private/*")))
    body = archive(("public/../private/a", content), ("b", b"x"))
    refused = extract(plain, body, who=who)
    assert refused.code == "AccessDenied" and "private/a" in refused.text("Message")
    assert extract(plain, body, who=who, x_amz_meta_minio_snowball_ignore_errors="true").status == 200
    assert stored(plain) == ["b"]


def test_client_without_permission_cannot_send_an_archive(plain):
    assert extract(plain, archive(), who=None).code == "AccessDenied"


def test_files_obey_conditions_on_tags(plain):
    forbidden = {"StringEquals": {"s3:RequestObjectTag/a": "b"}}
    who = user(plain, allow("s3:*"), deny("s3:PutObject", Condition=forbidden))
    reply = extract(plain, archive(("a", b"x", {"minio.metadata.x-amz-tagging": "a=b"})), who=who)
    assert (reply.code, stored(plain)) == ("AccessDenied", [])


def test_files_obey_the_quota_and_the_public_access_block(plain, site):
    site.swift(OWNER, "POST", f"/{plain.name}", x_container_meta_quota_bytes="100000")
    assert extract(plain, gzip.compress(archive(("a", bytes(100_001))))).code == "EntityTooLarge"
    block = b"<PublicAccessBlockConfiguration><BlockPublicAcls>true</BlockPublicAcls></PublicAccessBlockConfiguration>"
    assert plain("PUT", "?publicAccessBlock", block).status == 200
    assert extract(plain, archive(("a", b"x")), x_amz_acl="public-read").code == "AccessDenied"
    assert stored(plain) == []


@pytest.mark.long
def test_files_get_the_lock_of_the_request(bucket):
    enabled = b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>"
    bucket("PUT", "?object-lock", enabled)
    assert extract(bucket, archive(("a", b"x")), x_amz_object_lock_legal_hold="ON").status == 200
    assert bucket("HEAD", "/a").headers["x-amz-object-lock-legal-hold"] == "ON"


@pytest.mark.long
def test_if_none_match_protects_each_key(plain):
    plain.put("a", b"kept")
    assert extract(plain, archive(("a", b"x")), if_none_match="*").status == 412
    assert plain("GET", "/a").body == b"kept"


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("body", "code"),
    [
        pytest.param(b"", "BadRequest", id="empty"),
        pytest.param(b"text" * 1000, "BadRequest", id="no archive"),
        pytest.param(archive(("large", LARGE))[:100_000], "BadRequest", id="truncated"),
        pytest.param(gzip.compress(archive(("large", LARGE)))[:100_000], "BadRequest", id="truncated gzip"),
        pytest.param(b"\x28\xb5\x2f\xfd", "NotImplemented", id="zstd"),
        pytest.param(archive(("../a", b"x")), "InvalidArgument", id="parent"),
        pytest.param(archive(("a" * 1025, b"x")), "KeyTooLongError", id="long name"),
        pytest.param(archive(("\udcff", b"x")), "InvalidURI", id="not UTF-8"),
        pytest.param(archive(("a", b"x", {"minio.versionId": "1"})), "NotImplemented", id="version id"),
        pytest.param(archive(("a", b"", {"minio.metadata.x-amz-copy-source": "b/c"})), "NotImplemented", id="copy"),
        pytest.param(archive(("a", b"x", {"minio.metadata.x-amz-meta-a": "\r\n:"})), "", id="white space"),
        pytest.param(archive(("a", b"x", {"minio.metadata.x-amz-meta-a": "b\nc"})), "InvalidArgument", id="line break"),
    ],
)
def test_invalid_archive_is_refused(plain, body, code):
    assert (extract(plain, body).code, stored(plain)) == (code, [] if code else ["a"])


def test_ignoring_errors_does_not_hide_a_truncated_archive(plain):
    body = archive(("large", LARGE))[:100_000]
    assert extract(plain, body, x_amz_meta_minio_snowball_ignore_errors="true").code == "BadRequest"


def sparse(size):
    return archive(("a", b"x", {"GNU.sparse.map": "0,1", "GNU.sparse.size": str(size)}))


@pytest.mark.sampled
@pytest.mark.parametrize(
    "body",
    [bz2.compress(archive(("a", bytes(1 << 20)))), sparse(5 << 20), archive(*[(name, b"") for name in "abcd"])],
    ids=["compressed", "sparse", "many files"],
)
def test_work_for_an_archive_is_bounded(plain, monkeypatch, body):
    monkeypatch.setattr(snowball, "FREE_BYTES", 100_000)
    monkeypatch.setattr(snowball, "FILES_MAX", 3)
    assert (extract(plain, body).code, stored(plain)) == ("EntityTooLarge", [])


@pytest.mark.long
def test_extraction_has_a_deadline_even_if_errors_are_ignored(plain, monkeypatch):
    monkeypatch.setattr(snowball, "DURATION_S_MAX", 0)
    reply = extract(plain, archive(("a", b"x")), x_amz_meta_minio_snowball_ignore_errors="true")
    assert (reply.code, stored(plain)) == ("EntityTooLarge", [])


def test_archive_in_parts_is_refused(plain):
    assert plain("POST", "/a.tar?uploads", **EXTRACT).status == 501


def test_import_and_copies_keep_an_archive_whose_metadata_has_the_header(plain):
    body, verbatim = archive(("a", b"x")), {"x_amz_objstore_verbatim": "true"}
    assert extract(plain, body, **verbatim).status == 200
    source = {"x_amz_copy_source": f"{plain.name}/upload.tar", "x_amz_metadata_directive": "REPLACE"}
    assert plain("PUT", "/copy", **EXTRACT | source).status == 200
    assert plain.contents(at=None) == {"copy": body, "upload.tar": body}
    assert plain("POST", "/a.tar?uploads", **EXTRACT | verbatim).status == 200
