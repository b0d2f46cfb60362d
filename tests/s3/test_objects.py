"""PutObject, GetObject, HeadObject and DeleteObject: bodies, headers, metadata, ranges and conditions."""

import hashlib
from email.utils import formatdate, parsedate_to_datetime

import pytest

from tests.s3.client import with_parameters
from tests.s3.differences import minio_differs

pytestmark = pytest.mark.cluster

DIGITS = b"0123456789"


@pytest.fixture(scope="module")
def digits(main, bucket):
    """An object of ten bytes."""
    main.put(f"{bucket}/digits", DIGITS)
    return f"{bucket}/digits"


@pytest.mark.sampled
@pytest.mark.parametrize("size", [0, 1, 65_535, 65_536, 1 << 20, (1 << 20) + 1, 6 << 20])
def test_a_body_comes_back_as_it_was(main, key, size):
    body = hashlib.shake_128(str(size).encode()).digest(size)
    etag = f'"{hashlib.md5(body).hexdigest()}"'
    answer = main.put(key, body)
    assert (answer.status, answer.headers["etag"], answer.body) == (200, etag, b"")
    found = main.get(key)
    assert found.body == body and found.headers["etag"] == etag
    found = main.head(key)
    assert (found.headers["content-length"], found.headers["etag"], found.body) == (str(size), etag, b"")


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("content-type", "text/html; charset=utf-8"),
        ("content-type", "x-world/x-3dmf"),
        ("cache-control", "public, max-age=60"),
        ("content-disposition", "attachment; filename*=UTF-8''%e2%82%ac.txt"),
        ("content-encoding", "gzip"),
        ("content-language", "de, en"),
        ("expires", "Thu, 01 Dec 2044 16:00:00 GMT"),
        ("x-amz-meta-a", "1"),
        ("x-amz-meta-empty", ""),
        ("x-amz-meta-with_underscore", "1"),
        ("x-amz-meta-with-hyphen", "1"),
        ("x-amz-meta-with.dot", "1"),
        ("x-amz-meta-0", "a, b; c=d"),
        ("x-amz-meta-text", "Größe"),
        ("x-amz-meta-long", "v" * 2000),
    ],
    ids=lambda value: value[:30],
)
def test_what_is_said_with_an_object_is_said_again(main, key, name, value):
    assert main.put(key, b"x", {name: value}).status == 200
    for method in ("GET", "HEAD"):
        assert main.ask(method, key).headers[name] == value


def test_a_type_that_was_not_said(main, digits):
    assert main.head(digits).headers["content-type"] == "binary/octet-stream"


def test_names_of_metadata_in_any_case_are_one(main, key):
    main.put(key, b"x", {"X-Amz-Meta-Color": "blue"})
    assert main.head(key).headers["x-amz-meta-color"] == "blue"


def test_an_object_that_is_written_again_is_another(main, key):
    main.put(key, b"old", {"x-amz-meta-a": "1", "content-type": "text/plain"})
    main.put(key, b"newer", {"x-amz-meta-b": "2"})
    answer = main.get(key)
    assert answer.body == b"newer" and answer.headers["x-amz-meta-b"] == "2"
    assert "x-amz-meta-a" not in answer.headers and answer.headers["content-type"] == "binary/octet-stream"


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({"x-amz-meta-a": "v" * 2047}, 200),
        ({"x-amz-meta-a": "v" * 2048}, 400),
        ({f"x-amz-meta-{n:02}": "v" * 30 for n in range(64)}, 200),
        ({f"x-amz-meta-{n:02}": "v" * 30 for n in range(65)}, 400),
    ],
    ids=["2,048 bytes", "2,049 bytes", "64 of 32", "65 of 32"],
)
@minio_differs(
    "MetadataTooLarge",
    "MinIO's limit is reached earlier. We count names without x-amz-meta-, so that all that fits in AWS's 2 KB fits "
    "here.",
    cases="^(2,048 bytes|64 of 32)$",
)
def test_metadata_has_two_kilobytes(main, key, headers, status):
    answer = main.put(key, b"x", headers)
    assert (answer.status, answer.code) == (status, "" if status == 200 else "MetadataTooLarge")
    assert main.head(key).status == (200 if status == 200 else 404)


def test_deleting_is_the_same_whether_there_was_something(main, key):
    main.put(key, b"x")
    assert [main.delete(key).status for _ in range(3)] == [204, 204, 204]
    for method in ("GET", "HEAD"):
        answer = main.ask(method, key)
        assert (answer.status, answer.code) == (404, "" if method == "HEAD" else "NoSuchKey")


RANGES = {
    "bytes=0-4": (206, b"01234"),
    "bytes=0-0": (206, b"0"),
    "bytes=9-9": (206, b"9"),
    "bytes=5-": (206, b"56789"),
    "bytes=5-100": (206, b"56789"),
    "bytes=-3": (206, b"789"),
    "bytes=-100": (206, DIGITS),
    "bytes=0-": (206, DIGITS),
    "bytes=10-": (416, None),
    "bytes=10-20": (416, None),
    "bytes=-0": (416, None),
    "bytes=5-2": (200, DIGITS),
    "bytes=a-b": (200, DIGITS),
    "bytes": (200, DIGITS),
    "lines=1-2": (200, DIGITS),
    "bytes=0-1,4-5": (200, DIGITS),
}


@pytest.mark.parametrize(("wanted", "expected"), RANGES.items(), ids=RANGES)
@minio_differs(
    "416 == 200",
    "MinIO refuses a range that ends before it starts. RFC 9110, 14.2, lets a server refuse or ignore it.",
    cases="^bytes=5-2$",
)
def test_a_range(main, digits, wanted, expected):
    status, body = expected
    answer = main.get(digits, {"range": wanted})
    assert answer.status == status
    if body is None:
        assert answer.code == "InvalidRange"
    else:
        start = DIGITS.index(body)
        said = f"bytes {start}-{start + len(body) - 1}/10" if status == 206 else None
        assert (answer.body, answer.headers.get("content-range")) == (body, said)


def test_a_range_of_nothing(main, key):
    main.put(key, b"")
    assert main.get(key, {"range": "bytes=0-4"}).status == 416


def moment(headers, seconds):
    return formatdate(parsedate_to_datetime(headers["last-modified"]).timestamp() + seconds, usegmt=True)


CONDITIONS = {
    "the tag": ({"if-match": "{etag}"}, 200),
    "any tag": ({"if-match": "*"}, 200),
    "one of several": ({"if-match": '"x", {etag}'}, 200),
    "another tag": ({"if-match": '"x"'}, 412),
    "not another tag": ({"if-none-match": '"x"'}, 200),
    "not the tag": ({"if-none-match": "{etag}"}, 304),
    "not the tag, weakly": ({"if-none-match": "W/{etag}"}, 304),
    "no tag": ({"if-none-match": "*"}, 304),
    "changed since before": ({"if-modified-since": "{before}"}, 200),
    "changed since then": ({"if-modified-since": "{then}"}, 304),
    "not changed since then": ({"if-unmodified-since": "{then}"}, 200),
    "not changed since before": ({"if-unmodified-since": "{before}"}, 412),
    "no date": ({"if-modified-since": "yesterday"}, 200),
    "the tag, whenever": ({"if-match": "{etag}", "if-unmodified-since": "{before}"}, 200),
    "another tag, whenever": ({"if-match": '"x"', "if-unmodified-since": "{then}"}, 412),
    "not the tag, whenever": ({"if-none-match": "{etag}", "if-modified-since": "{before}"}, 304),
    "not another tag, whenever": ({"if-none-match": '"x"', "if-modified-since": "{then}"}, 200),
}


@pytest.mark.parametrize(("conditions", "status"), CONDITIONS.values(), ids=CONDITIONS)
@pytest.mark.parametrize("method", ["GET", "HEAD"])
@minio_differs(
    "412 == 200|200 == 304|304 == 200",
    "MinIO has no lists of tags and no weak tags, and heeds a date beside If-None-Match. The API reference defers "
    "to RFC 7232, sections 3.1 to 3.3.",
    cases="-(one of several|not the tag, weakly|not another tag, whenever)$",
)
def test_a_condition(main, digits, method, conditions, status):
    headers = main.head(digits).headers
    known = {"{etag}": headers["etag"], "{before}": moment(headers, -60), "{then}": moment(headers, 0)}
    for name, value in list(conditions.items()):
        for word, meaning in known.items():
            value = value.replace(word, meaning)
        conditions = conditions | {name: value}
    answer = main.ask(method, digits, headers=conditions)
    assert answer.status == status
    assert answer.body == (DIGITS if (method, status) == ("GET", 200) else answer.body if status == 412 else b"")
    if status == 412 and method == "GET":
        assert answer.code == "PreconditionFailed"
    if status == 304:
        assert answer.headers["etag"] == headers["etag"]


WRITES = {
    "nothing there": ({"if-none-match": "*"}, False, 200),
    "something there": ({"if-none-match": "*"}, True, 412),
    "the tag": ({"if-match": '"acbd18db4cc2f85cedef654fccc4a4d8"'}, True, 200),
    "another tag": ({"if-match": '"x"'}, True, 412),
    "a tag of nothing": ({"if-match": '"x"'}, False, 404),
}


@pytest.mark.parametrize(("condition", "is_there", "status"), WRITES.values(), ids=WRITES)
@minio_differs(
    "200 == 404",
    "MinIO ignores If-Match for a missing key. By the API reference, the write happens only if the ETag matches.",
    cases="a tag of nothing",
)
def test_a_condition_of_a_write(main, key, condition, is_there, status):
    if is_there:
        main.put(key, b"foo")
    assert main.put(key, b"new", condition).status == status
    expected = b"new" if status == 200 else b"foo" if is_there else None
    answer = main.get(key)
    assert answer.body == expected if expected else answer.status == 404


OVERRIDES = {
    "response-content-type": "text/plain",
    "response-content-language": "eo",
    "response-expires": "Thu, 01 Dec 1994 16:00:00 GMT",
    "response-cache-control": "no-cache",
    "response-content-disposition": 'attachment; filename="ü.txt"',
    "response-content-encoding": "gzip",
}


@pytest.mark.parametrize(("name", "value"), OVERRIDES.items(), ids=OVERRIDES)
def test_an_answer_may_be_asked_to_say_something_else(main, digits, name, value):
    for method in ("GET", "HEAD"):
        answer = main.ask(method, with_parameters(digits, {name: value}))
        assert answer.headers[name.removeprefix("response-")] == value


@minio_differs(
    "200 == 400", "MinIO accepts a line break in a header override. No header value may have one (RFC 9110, 5.5)."
)
def test_no_line_can_be_put_into_an_answer(main, digits):
    answer = main.get(digits, response_content_type="text/plain\r\nset-cookie: a=b")
    assert answer.status == 400 and "set-cookie" not in answer.headers


@pytest.mark.sampled
@pytest.mark.parametrize(
    "headers",
    [
        *({"range": f"bytes={span}"} for span in ("2-4", "5-", "-3", "0-99", "10-", "0-1,4-5", "x")),
        {"range": "bytes=2-4", "if-range": '"781e5e245d69b566979b86e28d23f2c7"'},
        {"range": "bytes=2-4", "if-range": '"other"'},
    ],
    ids=lambda headers: " ".join(headers.values()),
)
def test_a_head_with_a_range_describes_the_response_of_the_get(main, key, headers):
    main.put(key, b"0123456789")
    got, head = main.get(key, headers), main.head(key, headers)
    assert (head.status, head.headers.get("content-range")) == (got.status, got.headers.get("content-range"))
    assert got.status == 416 or head.headers["content-length"] == str(len(got.body))


METADATA = {
    "a long name": {"n" * 2000: "v"},
    "underscores": {"_" * 2000: "v"},
    "a long value": {"n": "v" * 2000},
    "many items": {f"{number:03}": "v" for number in range(450)},
}


@pytest.mark.sampled
@pytest.mark.parametrize("items", METADATA.values(), ids=METADATA)
@pytest.mark.parametrize("encryption", [{}, {"x-amz-server-side-encryption": "AES256"}], ids=["plain", "encrypted"])
@minio_differs("400 == 200", "MinIO counts the prefix of each name. AWS counts only names and values.", cases="many")
def test_only_the_total_size_of_metadata_is_limited(main, empty_bucket, items, encryption):
    key, sent = f"{empty_bucket}/k", {f"x-amz-meta-{name}": value for name, value in items.items()}
    assert main.put(key, b"x" * 1_100_000, sent | encryption).status == 200
    assert main.put(f"{key}?tagging", b"<Tagging><TagSet/></Tagging>").status == 200
    assert main.put(f"{key}-copy", headers={"x-amz-copy-source": key} | encryption).status == 200
    upload = main.ask("POST", f"{key}-parts?uploads", headers=sent | encryption).xml.findtext("UploadId")
    etag = main.put(f"{key}-parts?uploadId={upload}&partNumber=1", b"x").headers["etag"]
    part = (
        f"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></CompleteMultipartUpload>"
    )
    assert main.ask("POST", f"{key}-parts?uploadId={upload}", part.encode()).status == 200
    main.put(
        f"{empty_bucket}?versioning", b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
    )
    assert main.put(key, b"newer", sent | encryption).status == 200
    for target in (key, f"{key}?versionId=null", f"{key}-copy", f"{key}-parts"):
        assert sent.items() <= main.get(target).headers.items()
