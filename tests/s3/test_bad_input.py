"""Invalid requests get a clear error and store nothing."""

import hashlib
import socket
import time
from base64 import b64encode

import pytest

from tests.replay.client import head_bytes
from tests.s3.differences import minio_differs
from tests.s3.signing import UNSIGNED

pytestmark = pytest.mark.cluster

MIB = 1 << 20
LAUGHS = "".join(f'<!ENTITY a{n} "{f"&a{n - 1};" * 10 if n else "ha"}">' for n in range(9))
DOCUMENTS = {
    "nothing but a word": b"word",
    "a tag that stays open": b"<{root}>",
    "another root": b"<Other/>",
    "two roots": b"<{root}/><{root}/>",
    "a thousand million laughs": f"<!DOCTYPE x [{LAUGHS}]><{{root}}>&a8;</{{root}}>".encode(),
    "a file of the server": b'<!DOCTYPE x [<!ENTITY f SYSTEM "file:///etc/passwd">]><{root}>&f;</{root}>',
    "a document type": b"<!DOCTYPE x><{root}/>",
    "an unknown entity": b"<{root}>&unknown;</{root}>",
    "a control character": b"<{root}>\x01</{root}>",
    "a surrogate": b"<{root}>\xed\xa0\x80</{root}>",
    "an unknown encoding": b'<?xml version="1.0" encoding="klingon"?><{root}/>',
    "JSON": b'{"root": 1}',
    "zeros": b"\0" * 100,
}
TAKERS = {
    "CreateBucket": ("PUT", "", "CreateBucketConfiguration"),
    "DeleteObjects": ("POST", "?delete", "Delete"),
    "PutBucketVersioning": ("PUT", "?versioning", "VersioningConfiguration"),
    "PutBucketTagging": ("PUT", "?tagging", "Tagging"),
    "PutObjectTagging": ("PUT", "/known?tagging", "Tagging"),
}


@pytest.fixture(scope="module")
def known(main, bucket):
    main.put(f"{bucket}/known", b"known")
    return f"{bucket}/known"


@pytest.fixture(params=TAKERS.values(), ids=TAKERS)
def taker(request, main, bucket, known):
    """An operation that takes a document: method, target, its root."""
    method, target, root = request.param
    if main.ask(method, bucket + target, b"<").status == 501:
        pytest.skip("not served")
    return method, bucket + target, root


def sent(client, method, target, body):
    """With the checksum that some operations demand."""
    return client.ask(method, target, body, {"content-md5": b64encode(hashlib.md5(body).digest()).decode()})


@pytest.mark.sampled
@pytest.mark.parametrize("document", DOCUMENTS.values(), ids=DOCUMENTS)
@minio_differs(
    "InternalError",
    "MinIO fails with 500. AWS's list of errors has MalformedXML for a document that does not fit the schema.",
    cases="^Put(BucketVersioning|ObjectTagging)-(nothing but|another root|an unknown encoding|JSON)",
)
@minio_differs(
    r"\(409, ",
    "MinIO ignores a CreateBucket document in an unknown encoding. AWS's list of errors has MalformedXML.",
    cases="CreateBucket-an unknown encoding",
)
@minio_differs(
    r"\((409|400|200), .*MalformedXML",
    "MinIO's parser tolerates a second root and a document type. We refuse both, because a document type can define "
    "entities.",
    cases="^(CreateBucket|Put.*)-(two roots|a document type)$",
)
def test_a_document_that_is_none(main, known, taker, document):
    method, target, root = taker
    answer = sent(main, method, target, document.replace(b"{root}", root.encode()))
    assert (answer.status, answer.code) == (400, "MalformedXML")
    assert b"root:" not in answer.body and main.get(known).body == b"known"


@pytest.mark.sampled
@minio_differs(
    "200 == 400",
    "MinIO accepts a tagging document of 8 MiB. The limit is ours: it bounds the parser's work.",
    cases="PutBucketTagging",
)
def test_a_document_that_is_too_large(main, known, taker):
    method, target, root = taker
    answer = sent(main, method, target, f"<{root}>{' ' * 8 * MIB}</{root}>".encode())
    assert answer.status == 400 and answer.code in ("MaxMessageLengthExceeded", "MalformedXML")
    assert main.get(known).body == b"known"


@pytest.mark.sampled
@pytest.mark.parametrize("unit", ["<a/>", "<a>", "<a b='c'/>", "&lt;"])
def test_a_document_of_many_pieces(main, known, taker, unit):
    """It may be refused or understood, and the server goes on."""
    method, target, root = taker
    count = 7 * MIB // len(unit)
    end = "</a>" * (count // 2) if unit == "<a>" else ""
    body = f"<{root}>{unit * (count // 2 if end else count)}{end}</{root}>".encode()
    answer = sent(main, method, target, body[: 8 * MIB])
    assert answer.status < 500 or answer.status == 501, answer
    assert main.get(known).body == b"known"


def half_sent(client, target, body, length, headers=(), content=UNSIGNED):
    """A PUT whose client says no more after a part of the body; whatever came back."""
    sent = {"Host": client.host_header, "Content-Length": str(length), **dict(headers)}
    sent |= client.signer.header("PUT", target, sent, content, time.time())
    pairs = [(name.encode(), value.encode()) for name, value in sent.items()]
    with socket.create_connection(client.address, timeout=30) as sock:
        sock.sendall(head_bytes(b"PUT", target.encode(), b"HTTP/1.1", pairs) + body)
        sock.shutdown(socket.SHUT_WR)
        answer = b""
        while piece := sock.recv(65536):
            answer += piece
    return answer


@pytest.mark.parametrize(
    ("sent", "length"), [(0, 5), (4, 5), (100_000, 200_000), (3 * MIB, 3 * MIB + 1)], ids=lambda size: f"{size}"
)
def test_a_body_that_is_cut_off_stores_nothing(main, key, sent, length):
    main.put(key, b"before")
    answer = half_sent(main, key, b"x" * sent, length)
    assert not answer or answer.split()[1].startswith(b"4")
    assert main.get(key).body == b"before"


def test_chunks_that_are_cut_off_store_nothing(main, key):
    headers = {"x-amz-decoded-content-length": "10", "content-encoding": "aws-chunked"}
    half_sent(main, key, b"5\r\n12345\r\n", 100, headers, "STREAMING-UNSIGNED-PAYLOAD-TRAILER")
    assert main.get(key).status == 404


def test_a_body_that_is_not_the_signed_one_stores_nothing(main, key):
    answer = main.ask("PUT", key, b"real", content="0" * 64)
    assert (answer.status, answer.code) == (400, "XAmzContentSHA256Mismatch")
    assert main.get(key).status == 404


@pytest.mark.parametrize(
    ("content", "code"),
    [
        ("", "InvalidArgument"),
        ("x", "InvalidArgument"),
        ("0" * 63, "InvalidArgument"),
        ("STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD", "NotImplemented"),
    ],
)
@minio_differs(
    "assert '(|XAmzContentSHA256Mismatch)' ==",
    "MinIO treats any unknown value as a hash, or as absent. We report the invalid header, because no body could "
    "match it.",
)
def test_a_way_to_sign_a_body_that_is_none(main, key, content, code):
    assert main.ask("PUT", key, b"x", {"x-amz-content-sha256": content}).code == code
    assert main.get(key).status == 404


@pytest.mark.parametrize("length", ["-1", "x", "1.5", "", "1, 2"])
def test_a_length_that_is_none(main, key, length):
    headers = main.sent_headers("PUT", b"") | {"Content-Length": length}
    headers |= main.signer.header("PUT", key, headers, UNSIGNED, time.time())
    assert main.send("PUT", key, b"", headers).status == 400
    assert main.get(key).status == 404


@minio_differs(r"\(200, ''\)", "MinIO stores an empty object. AWS's list of errors has MissingContentLength (411).")
def test_a_put_without_a_length(main, key):
    headers = {"Host": main.host_header}
    headers |= main.signer.header("PUT", key, headers, UNSIGNED, time.time())
    answer = main.send("PUT", key, b"", headers)
    assert (answer.status, answer.code) == (411, "MissingContentLength")


@pytest.mark.parametrize("size", [6 << 30, 1 << 50])
@minio_differs(
    "TimeoutError",
    "MinIO waits for a body of 6 GiB. AWS limits a single PUT to 5 GiB, and clients switch to parts there.",
    cases="^6442450944$",
)
def test_an_object_larger_than_five_gigabytes(main, key, size):
    """The answer comes before the body, for which such clients wait."""
    headers = {"Host": main.host_header, "Content-Length": str(size), "Expect": "100-continue"}
    headers |= main.signer.header("PUT", key, headers, UNSIGNED, time.time())
    answer = main.send("PUT", key, b"", headers)
    assert (answer.status, answer.code) == (400, "EntityTooLarge")


@pytest.mark.parametrize("method", ["PATCH", "LINK", "PROPFIND", "OPTIONS"])
@minio_differs(
    "200 in",
    "MinIO allows every origin by default. In S3, a preflight succeeds only by a CORS rule of the bucket.",
    cases="OPTIONS",
)
def test_a_method_that_s3_has_not(main, known, method):
    answer = main.ask(method, known)
    assert answer.status in (400, 403, 405, 501) and main.get(known).body == b"known"


@pytest.mark.parametrize(
    "target",
    [
        "{known}?partNumber=0",
        "{known}?partNumber=x",
        "{known}?partNumber=10001",
        "{known}?partNumber=00000000110001",
        "{known}?versionId=",
    ],
)
@minio_differs(
    r"\(200, ''\)",
    "MinIO ignores an empty version id, and the API reference has no rule. We refuse it, so that an unset variable "
    "cannot select the current version.",
    cases="versionId",
)
@minio_differs(
    "XMinio|InternalError",
    "MinIO uses its own code, or fails with 500. The API reference allows part numbers from 1 to 10,000.",
    cases="partNumber=[0x]$",
)
def test_a_parameter_that_cannot_be(main, known, target):
    answer = main.ask("GET", target.replace("{known}", known))
    assert (answer.status, answer.code) == (400, "InvalidArgument")


def test_two_subresources_at_once(main, known, bucket):
    assert main.ask("DELETE", f"{known}?acl&tagging").status in (400, 501)
    assert main.get(known).body == b"known"
