"""Multipart uploads: parts, completion and invalid requests."""

from base64 import b64encode
from hashlib import md5
from zlib import crc32

import pytest

from tests.s3.differences import minio_differs
from tests.s3.uploads import Upload

pytestmark = pytest.mark.cluster

MIB = 1 << 20
FIRST, LAST = b"a" * (5 * MIB), b"b" * 1000


@pytest.fixture
def upload(main, key):
    return Upload(main, key)


def etag_of(*parts):
    return f'"{md5(b"".join(md5(part).digest() for part in parts)).hexdigest()}-{len(parts)}"'


@minio_differs(
    "who asks again",
    "MinIO forgets an upload when it completes. The API reference tells clients to retry CompleteMultipartUpload, "
    "so a repetition has to succeed.",
)
def test_parts_become_an_object(main, key):
    upload = Upload(main, key, {"x-amz-meta-a": "1", "content-type": "text/plain"})
    upload.put(7, LAST)
    upload.put(2, b"replaced")
    upload.put(2, FIRST)
    answer = upload.complete()
    assert (answer.status, answer.xml.findtext("ETag")) == (200, etag_of(FIRST, LAST))
    found = main.get(key)
    assert found.body == FIRST + LAST
    assert [found.headers[name] for name in ("etag", "x-amz-meta-a", "content-type")] == [
        etag_of(FIRST, LAST), "1", "text/plain"
    ]  # fmt: skip
    assert upload.complete().xml.findtext("ETag") == found.headers["etag"], "who asks again hears the same"


@pytest.mark.sampled
@pytest.mark.parametrize(("number", "size"), [(1, len(FIRST)), (2, len(LAST))])
def test_a_part_is_read_by_its_number(main, key, upload, number, size):
    upload.put(1, FIRST)
    upload.put(2, LAST)
    upload.complete()
    found = main.get(f"{key}?partNumber={number}")
    assert (found.status, len(found.body), found.headers["x-amz-mp-parts-count"]) == (206, size, "2")
    assert main.head(f"{key}?partNumber={number}").headers["content-length"] == str(size)
    assert main.get(f"{key}?partNumber=3").code == "InvalidPartNumber"


@pytest.mark.parametrize(
    ("parts", "code"),
    [
        ([(1, "0" * 32)], "InvalidPart"),
        ([(9, md5(b"x").hexdigest())], "InvalidPart"),
        ([(2, md5(b"y").hexdigest()), (1, md5(b"x").hexdigest())], "InvalidPartOrder"),
        ([(1, md5(b"x").hexdigest()), (2, md5(b"y").hexdigest())], "EntityTooSmall"),
    ],
    ids=["etag", "missing", "order", "small"],
)
def test_parts_that_do_not_fit(main, key, upload, parts, code):
    upload.put(1, b"x")
    upload.put(2, b"y")
    assert upload.complete(parts).code == code
    assert main.head(key).status == 404


@pytest.mark.parametrize("number", ["0", "10001", "-1", "x", ""])
@minio_differs(
    "'InvalidPart' ==",
    "MinIO uses InvalidPart. In AWS's list of errors, that code is for a part that cannot be found.",
    cases="^(0|-1|x|)$",
)
def test_numbers_that_no_part_has(upload, number):
    assert upload.put(number, b"x").code == "InvalidArgument"


def test_more_parts_than_an_upload_can_have(upload):
    upload.put(1, b"x")
    answer = upload.complete([(number, upload.parts[1]) for number in range(1, 10_002)])
    assert answer.status == 400


@pytest.mark.sampled
@pytest.mark.parametrize("how", ["put", "complete", "abort", "list"])
@minio_differs(
    r"\(204, ''\)",
    "MinIO aborts an unknown upload with 204. The service model has NoSuchUpload for AbortMultipartUpload.",
    cases="abort",
)
def test_an_upload_that_was_given_up_is_none(main, key, upload, how):
    upload.put(1, b"x")
    assert upload.abort().status == 204
    answer = {
        "put": lambda: upload.put(2, b"y"),
        "complete": upload.complete,
        "abort": upload.abort,
        "list": lambda: main.get(f"{key}?uploadId={upload.id}"),
    }[how]()
    assert (answer.status, answer.code) == (404, "NoSuchUpload")


def test_what_goes_on_is_listed(main, bucket, key, upload):
    upload.put(3, b"xyz")
    listed = main.get(f"{key}?uploadId={upload.id}").xml
    assert [listed.findtext(f"Part/{name}") for name in ("PartNumber", "Size", "ETag")] == ["3", "3", upload.parts[3]]
    name = key.removeprefix(f"{bucket}/")
    uploads = main.get(f"{bucket}?uploads&prefix={name}")
    assert uploads.texts("Upload/Key") == [name] and uploads.texts("Upload/UploadId") == [upload.id]
    upload.complete()
    assert main.get(f"{bucket}?uploads&prefix={name}").texts("Upload/Key") == []


@pytest.mark.parametrize(
    ("headers", "status"),
    [({"if-none-match": "*"}, 412), ({"if-match": '"other"'}, 412), ({"if-match": "*"}, 200)],
    ids=["absent", "another", "any"],
)
def test_conditions_about_what_is_there(main, key, headers, status):
    main.put(key, b"before")
    upload = Upload(main, key)
    upload.put(1, b"after")
    assert upload.complete(headers=headers).status == status
    assert main.get(key).body == (b"after" if status == 200 else b"before")


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("range_", "found"), [(None, b"0123456789"), ("bytes=2-4", b"234"), ("bytes=0-0", b"0")], ids=str
)
def test_a_part_may_be_copied(main, key, upload, range_, found):
    main.put(f"{key}-source", b"0123456789")
    headers = {"x-amz-copy-source": f"{key}-source"}
    if range_ is not None:
        headers["x-amz-copy-source-range"] = range_
    assert upload.put(1, headers=headers).xml.tag == "CopyPartResult"
    upload.complete()
    assert main.get(key).body == found


@pytest.mark.parametrize("range_", ["bytes=0-10", "bytes=4-2", "0-2", "bytes=-2", "bytes=0-1,3-4"])
def test_a_range_that_a_source_does_not_have(main, key, upload, range_):
    main.put(f"{key}-source", b"0123456789")
    headers = {"x-amz-copy-source": f"{key}-source", "x-amz-copy-source-range": range_}
    assert upload.put(1, headers=headers).status in (400, 416)


@pytest.mark.sampled
@pytest.mark.parametrize("algorithm", ["CRC32", "CRC32C", "SHA1", "SHA256", "CRC64NVME"])
@minio_differs(
    r"assert \(None\)",
    "MinIO reports no checksum unless every part states its own. We compute the missing ones, which accepts more "
    "clients.",
)
def test_the_checksum_that_was_asked_for(main, key, algorithm):
    upload = Upload(main, key, {"x-amz-checksum-algorithm": algorithm})
    upload.put(1, b"x")
    answer = upload.complete()
    value = answer.xml.findtext(f"Checksum{algorithm}")
    assert value and value.endswith("-1") is (answer.xml.findtext("ChecksumType") == "COMPOSITE")
    headers = main.head(key, {"x-amz-checksum-mode": "ENABLED"}).headers
    assert headers[f"x-amz-checksum-{algorithm.lower()}"] == value
    attributes = main.get(f"{key}?attributes", {"x-amz-object-attributes": "Checksum,ObjectParts,ObjectSize,ETag"})
    assert attributes.texts(f"Checksum/Checksum{algorithm}") == [value.removesuffix("-1")]
    assert attributes.texts("ObjectParts/PartsCount") == ["1"] and attributes.texts("ObjectSize") == ["1"]


@pytest.mark.sampled
@pytest.mark.parametrize(("numbers", "type_"), [((1, 2), "COMPOSITE"), ((2, 7), "FULL_OBJECT")], ids=["1-2", "2-7"])
@minio_differs(
    r"None\) == ",
    "MinIO sends the part's checksum without x-amz-checksum-type. The API reference has that header for GetObject.",
)
def test_a_part_is_read_with_its_own_checksum(main, key, numbers, type_):
    upload = Upload(main, key, {"x-amz-checksum-algorithm": "CRC32", "x-amz-checksum-type": type_})
    values = [b64encode(crc32(body).to_bytes(4, "big")).decode() for body in (FIRST, LAST)]
    for number, body, value in zip(numbers, (FIRST, LAST), values, strict=True):
        assert upload.put(number, body, {"x-amz-checksum-crc32": value}).status == 200
    assert upload.complete(checksums=dict(zip(numbers, values, strict=True))).status == 200
    for position, value in enumerate(values, 1):
        headers = main.get(f"{key}?partNumber={position}", {"x-amz-checksum-mode": "ENABLED"}).headers
        assert (headers.get("x-amz-checksum-crc32"), headers.get("x-amz-checksum-type")) == (value, type_)
    assert "x-amz-checksum-type" not in main.head(f"{key}?partNumber=2").headers


def test_attributes_list_parts_that_have_no_checksum(main, key, upload):
    upload.put(1, b"xyz")
    upload.complete()
    attributes = main.get(f"{key}?attributes", {"x-amz-object-attributes": "ObjectParts"})
    assert [(each.tag, each.text) for each in attributes.xml.find("ObjectParts/Part")] == [
        ("PartNumber", "1"),
        ("Size", "3"),
    ]


def test_others_neither_begin_nor_see_uploads(alt, nobody, key, upload):
    for client in (alt, nobody):
        assert client.ask("POST", f"{key}?uploads", b"", {}).status == 403
        assert client.get(f"{key}?uploadId={upload.id}").status == 403
        assert client.delete(f"{key}?uploadId={upload.id}").status == 403
