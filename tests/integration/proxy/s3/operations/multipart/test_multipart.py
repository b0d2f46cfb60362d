"""Multipart uploads over real storage servers: from the first part to the last one that goes."""

import hashlib
import json
import zlib
from base64 import b64encode
from xml.etree import ElementTree

import pytest

from objstore.core.uploads import commit_marker_name, part_name
from objstore.http.wsgi.environ import BEFORE_COMMIT
from objstore.http.wsgi.response import Response
from objstore.proxy.middleware.objects.slo.filter import Slo
from objstore.proxy.s3.operations.multipart import completion
from tests.support.object_filters import fails
from tests.support.s3_site import S3Site
from tests.support.s3_uploads import ACCOUNT, Upload, behind, have_listed, have_listing_lag, to_go, wanted

_LISTED_AT = "2026-01-01T00:00:00.000000"


@pytest.fixture
def s3(nodes):
    return S3Site(nodes.proxy(), min_segment_size="4")


def md5(body):
    return hashlib.md5(body).hexdigest()


def crc32(body):
    return b64encode(zlib.crc32(body).to_bytes(4, "big")).decode()


def etag_of(*parts):
    return f"{hashlib.md5(b''.join(hashlib.md5(part).digest() for part in parts)).hexdigest()}-{len(parts)}"


@pytest.fixture
def upload(s3, bucket):
    return Upload(s3, bucket)


# Completing


@pytest.mark.long
def test_parts_in_any_order_and_again_become_one_object(s3, bucket, upload):
    upload.put(3, b"cc")
    upload.put(1, b"wrong")
    upload.put(2, b"bbbb")
    assert upload.put(1, b"aaaaa").headers["etag"] == f'"{md5(b"aaaaa")}"'
    reply = upload.complete()
    assert (reply.status, reply.text("ETag")) == (200, f'"{etag_of(b"aaaaa", b"bbbb", b"cc")}"')
    for got in (s3.request("GET", f"/{bucket}/k"), s3.swift.get(f"{ACCOUNT}/{bucket}/k")):
        assert (got.status, got.body) == (200, b"aaaaabbbbcc")


@pytest.mark.long
def test_the_object_has_what_was_said_when_its_upload_began(s3, bucket):
    upload = Upload(s3, bucket, headers={"x-amz-meta-who": "me", "content-type": "a/b", "cache-control": "no-store"})
    upload.put(1, b"x")
    upload.complete()
    headers = s3.request("HEAD", f"/{bucket}/k").headers
    assert [headers[name] for name in ("x-amz-meta-who", "content-type", "cache-control")] == ["me", "a/b", "no-store"]


@pytest.mark.long
def test_one_etag_everywhere(s3, bucket, upload):
    upload.put(1, b"aaaa")
    upload.put(2, b"b")
    upload.complete()
    etag = f'"{etag_of(b"aaaa", b"b")}"'
    path = f"/{bucket}/k"
    assert s3.request("GET", path).headers["etag"] == s3.request("HEAD", path).headers["etag"] == etag
    listed = s3.request("GET", f"/{bucket}")
    assert (listed.text("ETag"), listed.text("Size")) == (etag, "5")
    assert s3.request("GET", path, headers={"if-match": etag}).status == 200
    assert s3.request("GET", path, headers={"if-none-match": etag}).status == 304
    assert s3.request("GET", path, headers={"if-match": f'"{md5(b"aaaab")}"'}).status == 412
    assert s3.request("GET", path, headers={"if-range": etag, "range": "bytes=0-1"}).status == 206
    assert s3.request("GET", path, headers={"if-range": '"other"', "range": "bytes=0-1"}).status == 200
    row = json.loads(s3.swift.get(f"{ACCOUNT}/{bucket}").body)[0]
    assert row["s3_etag"] == etag and len(row["hash"]) == 32


@pytest.mark.long
def test_who_completes_again_hears_the_same(s3, bucket, upload):
    upload.put(1, b"x")
    first, second = upload.complete(), upload.complete()
    assert first.status == second.status == 200 and first.body == second.body


@pytest.mark.long
@pytest.mark.parametrize(
    ("parts", "code"),
    [
        ({1: "0" * 32}, "InvalidPart"),
        ({1: md5(b"aaaa"), 9: md5(b"b")}, "InvalidPart"),
        ({3: md5(b"a"), 2: md5(b"b")}, "EntityTooSmall"),
    ],
    ids=["another-etag", "missing", "too-small"],
)
def test_what_does_not_fit_completes_nothing(s3, bucket, upload, parts, code):
    upload.put(1, b"aaaa")
    upload.put(2, b"b")
    upload.put(3, b"a")
    assert upload.complete(parts).code == code
    assert s3.request("HEAD", f"/{bucket}/k").status == 404
    assert upload.complete({1: md5(b"aaaa"), 2: md5(b"b")}).status == 200


@pytest.mark.long
def test_parts_have_to_be_in_order(s3, upload):
    upload.put(1, b"aaaa")
    upload.put(2, b"b")
    body = wanted({2: md5(b"b"), 1: md5(b"aaaa")})
    assert s3.request("POST", upload.path, f"uploadId={upload.id}", body=body).code == "InvalidPartOrder"


@pytest.mark.long
@pytest.mark.parametrize(
    "body", [b"", b"<x/>", wanted({}), b"<CompleteMultipartUpload><Part/></CompleteMultipartUpload>"]
)
def test_a_document_that_names_no_parts_is_malformed(s3, upload, body):
    assert s3.request("POST", upload.path, f"uploadId={upload.id}", body=body).code == "MalformedXML"


@pytest.mark.long
@pytest.mark.parametrize("number", ["0", "10001", "x", ""])
def test_a_part_has_a_number_up_to_10000(upload, number):
    assert upload.put(number, b"x").code == "InvalidArgument"


@pytest.mark.long
def test_a_row_that_is_late_is_no_missing_part(s3, bucket, upload):
    upload.put(1, b"aaaa")
    s3.swift.faults.append(
        lambda environ: 404 if environ["REQUEST_METHOD"] == "GET" and environ["PATH_INFO"].endswith(bucket) else None
    )
    assert upload.complete().status == 200


def test_a_part_that_came_again_counts_before_the_listing_knows_of_it(s3, bucket, upload):
    upload.put(1, b"old one")
    upload.put(2, b"bbbb")
    upload.put(3, b"old")
    have_listing_lag(s3, bucket)
    upload.put(1, b"new")
    assert upload.complete().code == "EntityTooSmall"
    upload.put(1, b"aaaa")
    upload.put(3, b"c")
    reply = upload.complete()
    assert (reply.status, reply.text("ETag")) == (200, f'"{etag_of(b"aaaa", b"bbbb", b"c")}"')
    assert s3.request("GET", f"/{bucket}/k").body == b"aaaabbbbc"


@pytest.mark.long
def test_a_part_that_was_replaced_is_not_used_by_its_old_etag(s3, bucket, upload):
    upload.put(1, b"old!")
    old = dict(upload.parts)
    have_listing_lag(s3, bucket)
    upload.put(1, b"new!")
    listed = s3.request("GET", upload.path, f"uploadId={upload.id}")
    assert listed.text("ETag") == f'"{md5(b"new!")}"'
    assert upload.complete(old).code == "InvalidPart"
    assert upload.complete().status == 200
    assert s3.request("GET", f"/{bucket}/k").body == b"new!"


@pytest.mark.long
def test_one_replaced_part_of_10000_has_a_few_asked_for(s3, bucket, upload):
    """Completion reads the marker of each hundred and the parts of one, before and after it marks the record.

    It also checks each nested manifest's name.
    """
    old, new = md5(b"old!"), md5(b"new!")
    named = {number: (part_name(upload.id, number), old) for number in range(1, 10_001)}
    rows = [{"name": name, "hash": etag, "bytes": 4, "last_modified": _LISTED_AT} for name, etag in named.values()]
    upload.put(5000, b"old!")
    have_listed(s3, bucket, rows)
    upload.put(5000, b"new!")
    others = {name for number, (name, _) in named.items() if number != 5000}
    facts = {"etag": old, "content-length": "4", "x-timestamp": "1.00000"}
    s3.swift.faults.append(
        lambda environ: Response(200, facts) if environ["PATH_INFO"].rpartition("/")[2] in others else None
    )
    s3.swift.seen.clear()
    etags = {number: etag for number, (_, etag) in named.items()}
    assert upload.complete(etags | {5000: new}).status == 200
    assert len(s3.swift.methods("HEAD")) < 500


@pytest.mark.long
def test_a_part_that_comes_again_as_it_was_has_nothing_asked_for(s3, bucket, upload):
    upload.put(1, b"aaaa")
    upload.put(2, b"b")
    upload.put(1, b"aaaa")
    s3.swift.seen.clear()
    assert upload.complete().status == 200
    assert not [
        path for path in s3.swift.methods("HEAD") if path.endswith((part_name(upload.id, 1), part_name(upload.id, 2)))
    ]


@pytest.mark.long
def test_a_part_whose_replacement_cannot_be_noted_stays(s3, bucket, upload):
    upload.put(1, b"old!")
    s3.swift.faults.append(fails("POST", "\0open\0"))
    assert upload.put(1, b"new!").code == "ServiceUnavailable"
    s3.swift.faults.clear()
    assert upload.complete().status == 200
    assert s3.request("GET", f"/{bucket}/k").body == b"old!"


@pytest.mark.long
def test_conditions_are_about_the_object_that_would_be_replaced(s3, bucket):
    s3.request("PUT", f"/{bucket}/k", body=b"before")
    upload = Upload(s3, bucket)
    upload.put(1, b"x")
    assert upload.complete(headers={"if-none-match": "*"}).code == "PreconditionFailed"
    assert upload.complete(headers={"if-match": '"other"'}).code == "PreconditionFailed"
    assert s3.request("GET", f"/{bucket}/k").body == b"before"
    assert upload.complete(headers={"if-match": f'"{md5(b"before")}"'}).status == 200


# Checksums


@pytest.mark.parametrize(
    ("type_", "value"),
    [
        ("COMPOSITE", crc32(zlib.crc32(b"aaaa").to_bytes(4, "big") + zlib.crc32(b"bc").to_bytes(4, "big")) + "-2"),
        ("FULL_OBJECT", crc32(b"aaaabc")),
    ],
)
def test_the_checksum_is_the_one_that_was_chosen(s3, bucket, type_, value):
    upload = Upload(s3, bucket, headers={"x-amz-checksum-algorithm": "CRC32", "x-amz-checksum-type": type_})
    assert upload.put(1, b"aaaa", {"x-amz-checksum-crc32": crc32(b"aaaa")}).headers["x-amz-checksum-crc32"]
    upload.put(2, b"bc")  # Found here, as the client says none.
    assert upload.complete(headers={"x-amz-checksum-crc32": crc32(b"other")}).code == "BadDigest"
    reply = upload.complete(headers={"x-amz-checksum-crc32": value})
    assert (reply.text("ChecksumCRC32"), reply.text("ChecksumType")) == (value, type_)
    headers = s3.request("HEAD", f"/{bucket}/k", headers={"x-amz-checksum-mode": "ENABLED"}).headers
    assert (headers["x-amz-checksum-crc32"], headers["x-amz-checksum-type"]) == (value, type_)
    attributes = s3.request("GET", f"/{bucket}/k", "attributes", {"x-amz-object-attributes": "ObjectParts,ObjectSize"})
    assert attributes.texts("PartNumber") == ["1", "2"] and attributes.text("ObjectSize") == "6"
    assert attributes.texts("ChecksumCRC32") == [crc32(b"aaaa"), crc32(b"bc")]


def test_a_part_with_another_checksum_is_refused(s3, bucket):
    upload = Upload(s3, bucket, headers={"x-amz-checksum-algorithm": "SHA256"})
    assert upload.put(1, b"aaaa", {"x-amz-checksum-crc32": crc32(b"aaaa")}).code == "InvalidRequest"


def test_a_part_that_came_wrong_is_not_stored(s3, upload):
    assert upload.put(1, b"aaaa", {"x-amz-checksum-crc32": crc32(b"other")}).code == "BadDigest"
    assert upload.complete({1: md5(b"aaaa")}).code == "InvalidPart"


@pytest.mark.parametrize(
    "headers",
    [
        {"x-amz-checksum-algorithm": "CRC31"},
        {"x-amz-checksum-type": "COMPOSITE"},
        {"x-amz-checksum-algorithm": "SHA1", "x-amz-checksum-type": "FULL_OBJECT"},
    ],
)
def test_checksums_that_cannot_be(s3, bucket, headers):
    assert s3.request("POST", f"/{bucket}/k", "uploads", headers).code == "InvalidRequest"


# Many parts


@pytest.fixture
def large(s3, bucket, monkeypatch):
    """An object of ten parts, three of which are joined by a manifest."""
    monkeypatch.setattr("objstore.proxy.s3.operations.multipart.completion.PARTS_PER_MANIFEST", 3)
    upload = Upload(s3, bucket)
    for number in range(1, 11):
        upload.put(number * 5, f"{number:05d}".encode())
    assert upload.complete().status == 200
    return upload


@pytest.mark.long
def test_a_range_reads_the_manifests_that_it_needs(s3, bucket, large):
    whole = "".join(f"{number:05d}" for number in range(1, 11)).encode()
    assert s3.request("GET", f"/{bucket}/k").body == whole
    s3.swift.seen.clear()
    got = s3.request("GET", f"/{bucket}/k", headers={"range": "bytes=22-27"})
    assert (got.status, got.body) == (206, whole[22:28])
    s3.swift.seen.clear()
    s3.request("GET", f"/{bucket}/k", headers={"range": "bytes=18-19"})
    assert len(s3.swift.methods("GET")) == 2, "the object's own manifest and a part; that between them is remembered"


@pytest.mark.sampled
@pytest.mark.parametrize("number", [1, 3, 4, 10])
def test_a_part_is_read_by_its_place(s3, bucket, large, number):
    got = s3.request("GET", f"/{bucket}/k", f"partNumber={number}")
    assert (got.status, got.body) == (206, f"{number:05d}".encode())
    assert got.headers["x-amz-mp-parts-count"] == "10"
    head = s3.request("HEAD", f"/{bucket}/k", f"partNumber={number}").headers
    assert head["content-length"] == "5" and head["content-range"] == got.headers["content-range"]


def test_there_are_no_parts_beyond_the_last(s3, bucket, large):
    assert s3.request("GET", f"/{bucket}/k", "partNumber=11").code == "InvalidPartNumber"


def test_an_object_without_parts_is_its_only_one(s3, bucket):
    s3.request("PUT", f"/{bucket}/plain", body=b"body")
    got = s3.request("GET", f"/{bucket}/plain", "partNumber=1")
    assert (got.status, got.body, got.headers["content-range"]) == (206, b"body", "bytes 0-3/4")
    assert s3.request("GET", f"/{bucket}/plain", "partNumber=2").code == "InvalidPartNumber"


# Listings


@pytest.mark.long
def test_parts_are_listed_in_pages(s3, upload):
    for number in (1, 2, 10):
        upload.put(number, b"x" * number)
    query = f"uploadId={upload.id}&max-parts=2"
    first = s3.request("GET", upload.path, query)
    assert (first.texts("PartNumber"), first.text("IsTruncated")) == (["1", "2"], "true")
    second = s3.request("GET", upload.path, f"{query}&part-number-marker={first.text('NextPartNumberMarker')}")
    assert (second.texts("Size"), second.text("IsTruncated")) == (["10"], "false")


@pytest.mark.long
@pytest.mark.parametrize("count", [1, 2, 3, 5])
def test_parts_and_uploads_are_complete_whatever_the_size_of_a_page(nodes, count):
    s3 = S3Site(nodes.proxy(), min_segment_size="1", max_bucket_listing="2")
    bucket = s3.bucket()
    uploads = [Upload(s3, bucket) for _ in range(count)]
    assert s3.request("GET", f"/{bucket}", "uploads").texts("UploadId") == sorted(each.id for each in uploads)
    for number in range(1, count + 1):
        uploads[0].put(number, b"x")
    assert len(s3.request("GET", f"/{bucket}/k", f"uploadId={uploads[0].id}").texts("PartNumber")) == count


@pytest.mark.long
def test_uploads_are_listed_in_pages_and_by_prefix(s3, bucket):
    ids = {key: Upload(s3, bucket, key).id for key in ("a", "b/1", "b/2", "c")}
    again = Upload(s3, bucket, "a").id
    assert s3.request("GET", f"/{bucket}", "uploads").texts("UploadId") == [ids["a"], again, *list(ids.values())[1:]]
    by_folder = s3.request("GET", f"/{bucket}", "uploads&delimiter=/")
    assert (by_folder.texts("Key"), by_folder.texts("Prefix")) == (["a", "a", "c"], ["", "b/"])
    assert s3.request("GET", f"/{bucket}", "uploads&prefix=b/").texts("Key") == ["b/1", "b/2"]
    query, keys = "uploads&delimiter=/&max-uploads=1", []
    for _ in range(4):
        page = s3.request("GET", f"/{bucket}", query)
        keys += page.texts("Key") or page.texts("Prefix")[1:]
        if page.text("IsTruncated") == "false":
            break
        marker = f"&key-marker={page.text('NextKeyMarker')}&upload-id-marker={page.text('NextUploadIdMarker')}"
        query = f"uploads&delimiter=/&max-uploads=1{marker}"
    assert keys == ["a", "a", "b/", "c"]


@pytest.mark.sampled
@pytest.mark.parametrize(("method", "query"), [("GET", ""), ("DELETE", ""), ("PUT", "&partNumber=1")])
@pytest.mark.parametrize("upload", ["0" * 32, "nonsense", "%00", ""])
def test_there_is_no_such_upload(s3, bucket, method, query, upload):
    assert s3.request(method, f"/{bucket}/k", f"uploadId={upload}{query}").code == "NoSuchUpload"


# What is left, and what goes


def test_neither_api_shows_what_lies_behind(s3, bucket, upload):
    upload.put(1, b"xxxx")
    assert s3.swift.get(f"{ACCOUNT}/{bucket}").body in (b"", b"[]")
    assert s3.request("GET", "/").texts("Name").count(bucket) == 1
    assert "uploads" not in s3.swift.get(ACCOUNT).body.decode()


def test_parts_count_as_the_buckets_bytes(s3, bucket, upload):
    upload.put(1, b"x" * 1000)
    assert s3.swift.head(f"{ACCOUNT}/{bucket}").headers["x-container-bytes-used"] == "1000"


@pytest.mark.long
def test_an_upload_that_is_given_up_takes_its_parts_along(s3, bucket, upload):
    upload.put(1, b"xxxx")
    assert upload.abort().status == 204
    assert upload.abort().code == upload.put(2, b"x").code == upload.complete().code == "NoSuchUpload"
    assert to_go(s3, bucket) == behind(s3, bucket) != []


@pytest.mark.long
def test_parts_that_are_not_used_go_when_the_upload_is_complete(s3, bucket, upload):
    upload.put(1, b"xxxx")
    upload.put(2, b"yyyy")
    upload.complete({1: md5(b"xxxx")})
    assert len([name for name in behind(s3, bucket) if name.startswith("\0part")]) == 1


@pytest.mark.long
@pytest.mark.parametrize("how", ["s3-delete", "swift-delete", "s3-put", "swift-put", "with-segments", "by-upload"])
def test_parts_go_with_their_object(s3, bucket, upload, how):
    upload.put(1, b"xxxx")
    upload.complete()
    parts = [name for name in behind(s3, bucket) if name.startswith("\0part")]
    path = f"{ACCOUNT}/{bucket}/k"
    if how == "by-upload":
        other = Upload(s3, bucket)
        other.put(1, b"y")
        other.complete()
    else:
        {
            "s3-delete": lambda: s3.request("DELETE", f"/{bucket}/k"),
            "swift-delete": lambda: s3.swift.delete(path),
            "s3-put": lambda: s3.request("PUT", f"/{bucket}/k", body=b"new"),
            "swift-put": lambda: s3.swift.put(path, body=b"new"),
            "with-segments": lambda: s3.swift.delete(path, query="multipart-manifest=delete"),
        }[how]()
    assert to_go(s3, bucket) == parts != []
    assert upload.complete().code == "NoSuchUpload"


@pytest.mark.long
def test_parts_stay_as_long_as_a_version_needs_them(s3, bucket):
    s3.swift.post(f"{ACCOUNT}/{bucket}", {"x-versions-enabled": "true"})
    upload = Upload(s3, bucket)
    upload.put(1, b"xxxx")
    version = upload.complete().headers["x-amz-version-id"]
    s3.request("PUT", f"/{bucket}/k", body=b"new")
    s3.request("DELETE", f"/{bucket}/k")
    assert s3.request("GET", f"/{bucket}/k", f"versionId={version}").body == b"xxxx"
    assert to_go(s3, bucket) == []
    s3.request("DELETE", f"/{bucket}/k", f"versionId={version}")
    assert len(to_go(s3, bucket)) == 1


@pytest.mark.long
def test_an_object_that_becomes_a_version_later_keeps_its_parts(s3, bucket, upload):
    upload.put(1, b"xxxx")
    upload.complete()
    s3.swift.post(f"{ACCOUNT}/{bucket}", {"x-versions-enabled": "true"})
    s3.request("PUT", f"/{bucket}/k", body=b"new")
    s3.request("DELETE", f"/{bucket}/k")
    assert to_go(s3, bucket) == []


@pytest.mark.long
@pytest.mark.parametrize("method", ["PUT", "DELETE"])
def test_parts_go_with_a_null_version_that_is_no_longer_current(s3, bucket, upload, method):
    upload.put(1, b"xxxx")
    upload.complete()
    for state in ("Enabled", "Suspended"):
        body = f"<VersioningConfiguration><Status>{state}</Status></VersioningConfiguration>".encode()
        assert s3.request("PUT", f"/{bucket}", "versioning", body=body).status == 200
        if state == "Enabled":
            s3.request("PUT", f"/{bucket}/k", body=b"a version")
            assert s3.request("GET", f"/{bucket}/k", "versionId=null").body == b"xxxx"
    assert not to_go(s3, bucket)
    s3.request(method, f"/{bucket}/k")
    assert to_go(s3, bucket)


@pytest.mark.long
@pytest.mark.parametrize("kind", ["versions", "history"])
def test_parts_stay_with_versions_of_the_older_kind(s3, bucket, upload, kind):
    s3.swift.put(f"{ACCOUNT}/{bucket}-old")
    s3.swift.post(f"{ACCOUNT}/{bucket}", {f"x-{kind}-location": f"{bucket}-old"})
    upload.put(1, b"xxxx")
    upload.complete()
    s3.request("PUT", f"/{bucket}/k", body=b"new")
    assert to_go(s3, bucket) == []
    old = json.loads(s3.swift.get(f"{ACCOUNT}/{bucket}-old").body)[0]["name"]
    assert s3.swift.get(f"{ACCOUNT}/{bucket}-old/{old}").body == b"xxxx"


@pytest.mark.long
def test_parts_stay_when_nobody_knows_who_needs_them(s3, bucket, upload):
    upload.put(1, b"xxxx")
    upload.complete()
    s3.swift.seen.clear()
    fails_head = fails("HEAD", f"{bucket}/k")
    s3.swift.faults.append(lambda environ: fails_head(environ) if s3.swift.methods("DELETE") else None)
    assert s3.request("DELETE", f"/{bucket}/k").status == 204
    assert to_go(s3, bucket) == []


@pytest.mark.long
def test_a_link_that_goes_takes_nothing_along(s3, bucket, upload):
    upload.put(1, b"xxxx")
    upload.complete()
    s3.swift.put(f"{ACCOUNT}/{bucket}/link", {"x-symlink-target": f"{bucket}/k"})
    assert s3.swift.get(f"{ACCOUNT}/{bucket}/link").body == b"xxxx"
    s3.swift.delete(f"{ACCOUNT}/{bucket}/link")
    assert to_go(s3, bucket) == [] and s3.request("GET", f"/{bucket}/k").body == b"xxxx"


def test_a_bucket_goes_with_the_uploads_that_go_on(s3, bucket, upload):
    upload.put(1, b"xxxx")
    assert s3.request("DELETE", f"/{bucket}").status == 204
    s3.swift.put(f"{ACCOUNT}/{bucket}")
    assert s3.request("GET", f"/{bucket}", "uploads").texts("UploadId") == []


@pytest.mark.long
@pytest.mark.parametrize("has_uploads", [False, True])
def test_a_write_of_a_plain_object_needs_no_other_request(s3, bucket, has_uploads):
    if has_uploads:
        Upload(s3, bucket)
    s3.request("PUT", f"/{bucket}/k", body=b"x")
    s3.swift.seen.clear()
    s3.request("PUT", f"/{bucket}/k", body=b"y")
    s3.request("DELETE", f"/{bucket}/k")
    assert [method for method, _, _ in s3.swift.seen] == ["PUT", "DELETE"]


def test_what_was_cut_off_after_the_object_is_finished_by_who_gives_up(s3, bucket, upload):
    upload.put(1, b"xxxx")
    s3.swift.faults.append(fails("DELETE", "\0open\0"))
    assert upload.complete().status == 503
    s3.swift.faults.clear()
    assert upload.abort().status == 204
    assert s3.request("GET", f"/{bucket}/k").body == b"xxxx" and to_go(s3, bucket) == []


@pytest.mark.long
def test_a_completion_that_is_retried_after_its_object_was_overwritten_keeps_its_parts(s3, bucket, upload):
    upload.put(1, b"xxxx")
    s3.swift.faults.append(fails("DELETE", "\0open\0"))
    assert upload.complete().status == 503
    s3.swift.faults.clear()
    assert s3.request("PUT", f"/{bucket}/k", body=b"other").status == 200
    assert upload.complete().status == 200
    assert s3.request("GET", f"/{bucket}/k").body == b"xxxx" and to_go(s3, bucket) == []


@pytest.mark.parametrize("is_checked", [False, True], ids=["before the last check", "after it"])
def test_an_abort_that_overtakes_a_completion_leaves_a_whole_object(s3, bucket, upload, is_checked):
    s3.request("PUT", f"/{bucket}/k", body=b"old")
    upload.put(1, b"xxxx")

    def abort_at_the_commit(environ):
        if BEFORE_COMMIT in environ and environ["PATH_INFO"].endswith(f"/{bucket}/k"):
            check = environ[BEFORE_COMMIT]

            def overtaken():
                refused = check() if is_checked else None
                assert upload.abort().status == 204
                return refused if is_checked else check()

            environ[BEFORE_COMMIT] = overtaken

    s3.swift.faults.append(abort_at_the_commit)
    assert upload.complete().code == ("" if is_checked else "NoSuchUpload")
    assert s3.request("GET", f"/{bucket}/k").body == (b"xxxx" if is_checked else b"old")
    part = [part_name(upload.id, 1)]
    assert to_go(s3, bucket) == ([] if is_checked else part)
    left_to_the_reaper = [commit_marker_name(upload.id)] if is_checked else []
    assert [name for name in behind(s3, bucket) if upload.id in name] == part + left_to_the_reaper


@pytest.mark.long
def test_a_part_that_arrives_after_the_completion_leaves_the_object_readable(s3, bucket, upload):
    upload.put(1, b"kept")

    def complete_first(environ):
        if BEFORE_COMMIT in environ:
            s3.swift.faults.remove(complete_first)
            upload.complete()

    s3.swift.faults.append(complete_first)
    assert upload.put(1, b"late").code == "NoSuchUpload"
    assert s3.request("GET", f"/{bucket}/k").body == b"kept"


# Copies


def test_a_copy_by_the_storage_api_needs_no_part(s3, bucket, upload):
    upload.put(1, b"xxxx")
    upload.complete()
    path, copy = f"{ACCOUNT}/{bucket}/k", {"destination": f"{bucket}/copy"}
    assert s3.swift.request("COPY", path, copy, query="multipart-manifest=get").status == 400
    assert s3.swift.request("COPY", path, copy).status == 201
    headers = s3.request("HEAD", f"/{bucket}/copy").headers
    assert headers["etag"] == f'"{md5(b"xxxx")}"'
    s3.swift.delete(f"{ACCOUNT}/{bucket}/copy")
    assert to_go(s3, bucket) == [] and s3.request("GET", f"/{bucket}/k").body == b"xxxx"


@pytest.mark.long
def test_a_part_may_be_some_bytes_of_another_object(s3, bucket, upload):
    s3.request("PUT", f"/{bucket}/source", body=b"0123456789")
    copy = {"x-amz-copy-source": f"/{bucket}/source"}
    query = f"uploadId={upload.id}&partNumber="
    first = s3.request("PUT", upload.path, f"{query}1", {**copy, "x-amz-copy-source-range": "bytes=2-6"})
    second = s3.request("PUT", upload.path, f"{query}2", copy)
    assert first.text("ETag") == f'"{md5(b"23456")}"'
    assert upload.complete({1: first.text("ETag"), 2: second.text("ETag")}).status == 200
    assert s3.request("GET", f"/{bucket}/k").body == b"234560123456789"


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("range_", "code"),
    [
        ("bytes=0-10", "InvalidRange"),
        ("bytes=5-4", "InvalidArgument"),
        ("0-3", "InvalidArgument"),
        ("bytes=-3", "InvalidArgument"),
    ],
)
def test_a_range_of_a_source_has_to_be_there(s3, bucket, upload, range_, code):
    s3.request("PUT", f"/{bucket}/source", body=b"0123456789")
    headers = {"x-amz-copy-source": f"{bucket}/source", "x-amz-copy-source-range": range_}
    assert s3.request("PUT", upload.path, f"uploadId={upload.id}&partNumber=1", headers).code == code


# Other rules


def test_the_container_of_swifts_uploads_is_no_bucket(s3, bucket):
    assert s3.swift.put(f"{ACCOUNT}/{bucket}+segments").status == 201
    assert f"{bucket}+segments" not in s3.request("GET", "/").texts("Name")


def test_a_part_number_may_be_padded():
    root = ElementTree.fromstring("<C><Part><PartNumber>000000000012</PartNumber><ETag>a</ETag></Part></C>")
    assert [part.number for part in completion.requested_parts(root)] == [12]


def test_the_error_for_a_small_part_states_the_configured_minimum(upload):
    upload.put(1, b"a")
    upload.put(2, b"b")
    reply = upload.complete()
    assert (reply.code, reply.body) == ("EntityTooSmall", b"Every part except the last must be at least 4 bytes.")


@pytest.mark.long
def test_a_completion_that_fails_after_its_object_is_stored_can_be_repeated(s3, bucket, upload):
    upload.put(1, b"xxxx")
    s3.swift.faults.append(fails("DELETE", "\0open\0"))
    failed = upload.complete()
    assert failed.code == "ServiceUnavailable" and b"changed" not in failed.body
    s3.swift.faults.clear()
    assert upload.complete().status == 200
    assert (s3.request("GET", f"/{bucket}/k").body, to_go(s3, bucket)) == (b"xxxx", [])
    assert s3.request("GET", f"/{bucket}", "uploads").texts("UploadId") == []


@pytest.mark.long
def test_each_step_passes_the_outer_filters_once_for_its_reads_and_once_for_each_body(s3, bucket, monkeypatch):
    passes, call = [], Slo.__call__
    monkeypatch.setattr(Slo, "__call__", lambda *given: passes.append(given[1]["REQUEST_METHOD"]) or call(*given))
    upload = Upload(s3, bucket)
    assert (upload.put(1, b"x").status, upload.complete().status) == (200, 200)
    assert passes == ["PUT", "HEAD", "PUT", "HEAD", "PUT"]
