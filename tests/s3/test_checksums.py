"""Content-MD5 and the x-amz-checksum-… algorithms, in a header or a trailer."""

import hashlib
import zlib
from base64 import b64encode

import anycrc
import pytest
import xxhash

from tests.s3.differences import minio_differs
from tests.s3.signing import UNSIGNED, signed_chunks, unsigned_chunks

pytestmark = pytest.mark.cluster

OWN_CODE = "MinIO has its own code, XAmzContentChecksumMismatch. The API reference uses BadDigest for checksums."

BODY = b"The quick brown fox jumps over the lazy dog" * 50
STREAMED_BYTES = (1 << 20) + 1


def _crc(name, size):
    model = anycrc.Model(name)
    return lambda data: model.calc(data).to_bytes(size, "big")


DIGESTS = {
    "crc32": lambda data: zlib.crc32(data).to_bytes(4, "big"),
    "crc32c": _crc("CRC32C", 4),
    "crc64nvme": _crc("CRC64-NVME", 8),
    "sha1": lambda data: hashlib.sha1(data).digest(),
    "sha256": lambda data: hashlib.sha256(data).digest(),
    "sha512": lambda data: hashlib.sha512(data).digest(),
    "md5": lambda data: hashlib.md5(data).digest(),
    "xxhash64": xxhash.xxh64_digest,
    "xxhash3": xxhash.xxh3_64_digest,
    "xxhash128": xxhash.xxh3_128_digest,
}
MODE = {"x-amz-checksum-mode": "ENABLED"}
NEWER = "sha512|md5|xxhash"


def each(test):
    """Runs a test with every algorithm. This record of a difference takes precedence over the test's own."""
    test.pytestmark = [
        minio_differs("", "MinIO predates these algorithms, and ignores them.", cases=NEWER, is_racy=True).mark,
        *getattr(test, "pytestmark", []),
    ]
    return pytest.mark.parametrize("algorithm", DIGESTS)(test)


def value(algorithm, data=BODY):
    return b64encode(DIGESTS[algorithm](data)).decode()


@pytest.mark.sampled
@each
@minio_differs(
    "KeyError.*x-amz-checksum-type",
    "MinIO sends no x-amz-checksum-type. The API reference has it, always FULL_OBJECT for PutObject.",
)
def test_a_right_checksum_is_kept_and_shown_to_who_asks(main, key, algorithm):
    name = f"x-amz-checksum-{algorithm}"
    answer = main.put(key, BODY, {name: value(algorithm)})
    assert (answer.status, answer.headers[name]) == (200, value(algorithm))
    assert answer.headers["x-amz-checksum-type"] == "FULL_OBJECT"
    for method in ("GET", "HEAD"):
        assert name not in main.ask(method, key).headers
        found = main.ask(method, key, headers={"x-amz-checksum-mode": "ENABLED"}).headers
        assert (found[name], found["x-amz-checksum-type"]) == (value(algorithm), "FULL_OBJECT")


@pytest.mark.sampled
@each
@pytest.mark.parametrize("size", [0, 1, STREAMED_BYTES], ids=lambda size: f"{size} bytes")
def test_of_bodies_of_any_size(main, key, algorithm, size):
    body = b"x" * size
    assert main.put(key, body, {f"x-amz-checksum-{algorithm}": value(algorithm, body)}).status == 200
    assert main.get(key).body == body


@each
@minio_differs("XAmzCo", OWN_CODE)
def test_a_wrong_checksum_stores_nothing(main, key, algorithm):
    answer = main.put(key, BODY, {f"x-amz-checksum-{algorithm}": value(algorithm, b"other")})
    assert (answer.status, answer.code) == (400, "BadDigest")
    assert main.get(key).status == 404


@each
@pytest.mark.parametrize("text", ["", "bad", "AAAA", "%%%%"])
@minio_differs(
    r"\(200, ''\)|InvalidArgument",
    "MinIO ignores an empty checksum, and uses InvalidArgument for other malformed ones. The API reference has no "
    "rule; we use one code for every checksum that the body cannot match.",
)
def test_a_value_that_is_no_checksum_stores_nothing(main, key, algorithm, text):
    answer = main.put(key, BODY, {f"x-amz-checksum-{algorithm}": text})
    assert (answer.status, answer.code) == (400, "BadDigest")
    assert main.get(key).status == 404


@minio_differs("XAmzCo", OWN_CODE)
def test_a_wrong_checksum_leaves_what_was_there(main, key):
    main.put(key, b"old", {"x-amz-meta-a": "1"})
    assert main.put(key, b"new", {"x-amz-checksum-crc32": value("crc32")}).code == "BadDigest"
    answer = main.get(key)
    assert (answer.body, answer.headers["x-amz-meta-a"]) == (b"old", "1")


@minio_differs(
    "InvalidArgument", "MinIO refuses the request too, with InvalidArgument. The API reference names no code."
)
def test_two_checksums_at_once_are_refused(main, key):
    both = {f"x-amz-checksum-{algorithm}": value(algorithm) for algorithm in ("crc32", "sha1")}
    assert main.put(key, BODY, both).code == "InvalidRequest"


@pytest.mark.parametrize("method", ["GET", "HEAD"])
@pytest.mark.parametrize("span", ["0-9", "-1", "1-"])
def test_a_range_has_no_checksum_of_the_whole(main, key, method, span):
    main.put(key, BODY, {"x-amz-checksum-crc32": value("crc32")})
    answer = main.ask(method, key, headers=MODE | {"range": f"bytes={span}"})
    assert answer.status == 206 and "x-amz-checksum-crc32" not in answer.headers


NO_DEFAULT = minio_differs("KeyError|None", "MinIO stores no checksum unless the client sends one. AWS computes one.")


@pytest.mark.sampled
@pytest.mark.parametrize("size", [0, 1, STREAMED_BYTES])
@pytest.mark.parametrize("content", [None, UNSIGNED], ids=["signed", "unsigned"])
@pytest.mark.parametrize("headers", [{}, {"x-amz-server-side-encryption": "AES256"}], ids=["plain", "encrypted"])
@NO_DEFAULT
def test_an_upload_without_a_checksum_gets_crc64nvme(main, key, size, content, headers):
    body = b"x" * size
    for answer in (main.ask("PUT", key, body, headers, content=content), main.head(key, MODE)):
        assert answer.headers["x-amz-checksum-crc64nvme"] == value("crc64nvme", body)
        assert answer.headers["x-amz-checksum-type"] == "FULL_OBJECT"


@each
@NO_DEFAULT
def test_an_upload_may_name_an_algorithm_without_a_value(main, key, algorithm):
    main.put(key, BODY, {"x-amz-checksum-algorithm": algorithm.upper()})
    assert main.head(key, MODE).headers[f"x-amz-checksum-{algorithm}"] == value(algorithm)


def complete_in_one_part(main, key, created, sent):
    upload = f"{key}?uploadId={main.ask('POST', f'{key}?uploads', headers=created).xml.findtext('UploadId')}"
    etag = main.put(f"{upload}&partNumber=1", BODY, sent).headers["etag"]
    listed = main.get(upload).xml.find("Part")
    stated = "".join(f"<{item.tag}>{item.text}</{item.tag}>" for item in listed if item.tag.startswith("Checksum"))
    part = f"<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag>{stated}</Part>"
    assert main.ask("POST", upload, f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>".encode()).status == 200
    return listed


@NO_DEFAULT
def test_a_multipart_upload_without_a_checksum_gets_crc64nvme(main, key):
    complete_in_one_part(main, key, {}, {})
    assert main.head(key, MODE).headers["x-amz-checksum-crc64nvme"] == value("crc64nvme")


@pytest.mark.sampled
@pytest.mark.parametrize("algorithm", [name for name in DIGESTS if name != "crc64nvme"])
@minio_differs("KeyError|None|400", "MinIO lacks the newer algorithms, and does not compute the checksum of a copy.")
def test_a_composite_checksum_becomes_that_of_all_bytes_in_a_copy(main, key, algorithm):
    name, element = f"x-amz-checksum-{algorithm}", f"Checksum{algorithm.upper()}"
    listed = complete_in_one_part(main, key, {"x-amz-checksum-algorithm": algorithm.upper()}, {name: value(algorithm)})
    assert listed.findtext(element) == value(algorithm)
    assert main.head(key, MODE).headers[name] == value(algorithm, DIGESTS[algorithm](BODY)) + "-1"
    attributes = main.get(key, {"x-amz-object-attributes": "ObjectParts"}, attributes="")
    assert attributes.texts(f"ObjectParts/Part/{element}") == [value(algorithm)]
    assert main.put(f"{key}-copy", headers={"x-amz-copy-source": key}).xml.findtext(element) == value(algorithm)
    assert main.head(f"{key}-copy", MODE).headers[name] == value(algorithm)


@each
def test_it_may_come_behind_a_body_that_is_not_signed(main, key, algorithm):
    name = f"x-amz-checksum-{algorithm}"
    answer = trailing(main, key, unsigned_chunks([BODY[:100], BODY[100:]], {name: value(algorithm)}), name)
    assert (answer.status, answer.headers[name]) == (200, value(algorithm))
    found = main.get(key, {"x-amz-checksum-mode": "ENABLED"})
    assert (found.body, found.headers[name]) == (BODY, value(algorithm))
    assert "content-encoding" not in found.headers


@each
@minio_differs("XAmzCo", OWN_CODE)
def test_a_wrong_one_behind_the_body_stores_nothing(main, key, algorithm):
    name = f"x-amz-checksum-{algorithm}"
    answer = trailing(main, key, unsigned_chunks([BODY], {name: value(algorithm, b"other")}), name)
    assert (answer.status, answer.code) == (400, "BadDigest")
    assert main.get(key).status == 404


def test_one_that_was_announced_has_to_come(main, key):
    answer = trailing(main, key, unsigned_chunks([BODY], {}), "x-amz-checksum-crc32")
    assert answer.status == 400 and main.get(key).status == 404


CRC32 = {"x-amz-checksum-crc32": value("crc32")}
UNVERIFIABLE = {
    "an algorithm without a value": ({"x-amz-sdk-checksum-algorithm": "CRC32"}, "InvalidRequest"),
    "a trailer on a plain body": ({"x-amz-trailer": "x-amz-checksum-crc32"}, "InvalidRequest"),
    "an unknown header": ({"x-amz-checksum-adler32": "AAAAAA=="}, "InvalidRequest"),
    "an unknown algorithm": ({"x-amz-sdk-checksum-algorithm": "ADLER32"} | CRC32, "InvalidRequest"),
    "an unknown algorithm of the object": ({"x-amz-checksum-algorithm": "ADLER32"}, "InvalidRequest"),
    # PutObject in AWS's API reference names BadDigest for this case.
    "another algorithm": ({"x-amz-sdk-checksum-algorithm": "SHA256"} | CRC32, "BadDigest"),
    "another algorithm of the object": ({"x-amz-checksum-algorithm": "SHA256"} | CRC32, "BadDigest"),
}


@pytest.mark.sampled
@pytest.mark.parametrize(("headers", "code"), UNVERIFIABLE.values(), ids=UNVERIFIABLE)
@minio_differs(
    r"\(200, ''\)|XAmzCo|InvalidArgument",
    "MinIO ignores most of these, and refuses the others with other codes. The API reference requires 400 for a "
    "declared checksum that is absent or of another algorithm.",
)
def test_a_checksum_that_cannot_be_verified_is_refused_by_every_operation(main, key, headers, code):
    upload = main.ask("POST", f"{key}?uploads").xml.findtext("UploadId")
    for target in (key, f"{key}?partNumber=1&uploadId={upload}", f"{key}?tagging"):
        answer = main.put(target, BODY, headers)
        assert (answer.status, answer.code) == (400, code)
    assert main.get(key).status == 404 and main.get(f"{key}?uploadId={upload}").texts("Part") == []
    main.delete(f"{key}?uploadId={upload}")


@each
def test_the_declared_algorithm_may_be_that_of_the_value(main, key, algorithm):
    headers = {"x-amz-sdk-checksum-algorithm": algorithm.upper(), f"x-amz-checksum-{algorithm}": value(algorithm)}
    assert main.put(key, BODY, headers).status == 200


WRONG_SHA1 = {"x-amz-checksum-sha1": value("sha1", b"other")}
BAD_TRAILERS = {
    "in both places": ("x-amz-checksum-crc32", CRC32, CRC32),
    "a wrong header beside it": ("x-amz-checksum-crc32", CRC32, {"x-amz-checksum-crc32": "AAAAAA=="}),
    "another one than announced": ("x-amz-checksum-crc32", {"x-amz-checksum-sha1": value("sha1")}, {}),
    "a second one": ("x-amz-checksum-crc32", CRC32 | WRONG_SHA1, {}),
    "the same one twice": ("x-amz-checksum-crc32", {"X-Amz-Checksum-Crc32": "AAAAAA=="} | CRC32, {}),
    "not announced": ("", WRONG_SHA1, {}),
    "not announced, beside a header": ("", WRONG_SHA1, CRC32),
    "another algorithm declared": ("x-amz-checksum-crc32", CRC32, {"x-amz-sdk-checksum-algorithm": "SHA1"}),
}


@pytest.mark.parametrize(("announced", "trailers", "headers"), BAD_TRAILERS.values(), ids=BAD_TRAILERS)
@minio_differs(
    "200 == 400",
    "MinIO stores the object although the checksums contradict each other. We verify every checksum or refuse the "
    "request.",
    cases="in both places|a wrong header beside it|another algorithm declared",
)
def test_a_trailer_that_contradicts_the_headers_stores_nothing(main, key, announced, trailers, headers):
    assert trailing(main, key, unsigned_chunks([BODY], trailers), announced, headers).status == 400
    assert main.get(key).status == 404


@pytest.mark.sampled
@each
@minio_differs("None == ", "MinIO ignores x-amz-checksum-algorithm on a copy. The API reference has it for CopyObject.")
def test_a_copy_gets_the_checksum_that_it_asks_for(main, key, algorithm):
    main.put(f"{key}-source", BODY, CRC32)
    answer = main.put(
        key, headers={"x-amz-copy-source": f"{key}-source", "x-amz-checksum-algorithm": algorithm.upper()}
    )
    assert answer.xml.findtext(f"Checksum{algorithm.upper()}") == value(algorithm)
    assert main.head(key, {"x-amz-checksum-mode": "ENABLED"}).headers[f"x-amz-checksum-{algorithm}"] == value(algorithm)


@minio_differs(
    "InvalidArgument",
    "MinIO refuses it too, with InvalidArgument. We use InvalidRequest for every conflict of algorithms in an upload.",
)
def test_an_upload_is_not_completed_with_a_checksum_of_another_algorithm(main, key):
    kind = {"x-amz-checksum-algorithm": "CRC32", "x-amz-checksum-type": "FULL_OBJECT"}
    upload = f"{key}?uploadId={main.ask('POST', f'{key}?uploads', headers=kind).xml.findtext('UploadId')}"
    etag = main.put(f"{upload}&partNumber=1", BODY, CRC32).headers["etag"]
    part = f"<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>"
    document = f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>".encode()
    assert main.ask("POST", upload, document, WRONG_SHA1).code == "InvalidRequest"
    other = document.replace(b"</Part>", b"<ChecksumSHA1>%s</ChecksumSHA1></Part>" % value("sha1", b"other").encode())
    assert main.ask("POST", upload, other).code == "InvalidPart"
    assert main.ask("POST", upload, document, CRC32).xml.findtext("ChecksumCRC32") == value("crc32")
    copied = main.put(f"{key}-copy", headers={"x-amz-copy-source": key, "x-amz-checksum-algorithm": "SHA1"})
    assert copied.xml.findtext("ChecksumSHA1") == value("sha1")


def trailing(client, target, framed, name, more=()):
    headers = {
        "content-encoding": "aws-chunked", "x-amz-decoded-content-length": str(len(BODY)), "x-amz-trailer": name,
    }  # fmt: skip
    return client.ask("PUT", target, framed, headers | dict(more), content="STREAMING-UNSIGNED-PAYLOAD-TRAILER")


@each
def test_it_may_come_behind_signed_chunks(chunked_put, main, key, algorithm):
    name = f"x-amz-checksum-{algorithm}"
    trailers = {name: value(algorithm)}
    answer = chunked_put(key, lambda signer, seed: signed_chunks(signer, seed, [BODY], trailers), len(BODY), name)
    assert (answer.status, answer.headers[name]) == (200, value(algorithm))
    assert main.get(key).body == BODY


MD5 = b64encode(hashlib.md5(BODY).digest()).decode()


@pytest.mark.parametrize(
    ("said", "status", "code"),
    [
        pytest.param(MD5, 200, "", id="right"),
        pytest.param(b64encode(hashlib.md5(b"").digest()).decode(), 400, "BadDigest", id="another body"),
        pytest.param("bad", 400, "InvalidDigest", id="no base64"),
        pytest.param("", 400, "InvalidDigest", id="nothing"),
        pytest.param("YWJyYWNhZGFicmE=", 400, "InvalidDigest", id="too short"),
        pytest.param(hashlib.md5(BODY).hexdigest(), 400, "InvalidDigest", id="hexadecimal"),
    ],
)
def test_content_md5(main, key, said, status, code):
    answer = main.put(key, BODY, {"content-md5": said})
    assert (answer.status, answer.code) == (status, code)
    assert main.get(key).status == (200 if status == 200 else 404)
