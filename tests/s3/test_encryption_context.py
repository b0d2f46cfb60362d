"""The encryption context of SSE-KMS requests. Source: SSEKMSEncryptionContext in AWS's API reference."""

from base64 import b64encode

import pytest

from tests.s3.differences import minio_differs
from tests.s3.encryption import MODES, SSE
from tests.s3.uploads import Upload

CONTEXT = f"{SSE}-context"
KMS = MODES["sse-kms"]


def encoded(text):
    return b64encode(text if isinstance(text, bytes) else text.encode()).decode()


STATED = encoded('{"department": "größe; key=other"}')


@minio_differs("eyJ", "MinIO returns the context in another JSON spelling. objstore repeats it as it was sent.")
def test_a_context_is_repeated_to_its_request_and_reads_do_not_need_it(main, key):
    assert main.put(key, b"x", {**KMS, CONTEXT: STATED}).headers.get(CONTEXT) == STATED
    assert main.get(key).body == b"x"


@minio_differs("xml", "MinIO cannot read the copy of an object with a context. AWS gives a copy only its own context.")
def test_a_copy_has_only_the_context_of_its_own_request(main, key):
    assert main.put(key, b"x", {**KMS, CONTEXT: STATED}).status == 200
    for own in ({}, {CONTEXT: encoded('{"a": "b"}')}):
        copied = main.put(f"{key}-copy", b"", {"x-amz-copy-source": key, **KMS, **own})
        assert copied.status == 200 and copied.headers.get(CONTEXT) == own.get(CONTEXT)
        assert main.get(f"{key}-copy").body == b"x"


def test_the_longest_context_applies_to_a_multipart_upload(main, key):
    longest = encoded('{"a":"' + "x" * 3064 + '"}')
    assert len(longest) == 4096
    upload = Upload(main, key, {**KMS, CONTEXT: longest})
    assert upload.put(1, b"x").status == upload.complete().status == 200
    assert main.get(key).body == b"x"


INVALID = {
    "not base64": {**KMS, CONTEXT: '{"a": "b"}'},
    "not JSON": {**KMS, CONTEXT: encoded("a=b")},
    "not UTF-8": {**KMS, CONTEXT: encoded(b'{"a": "\xff"}')},
    "a list": {**KMS, CONTEXT: encoded("[" * 1500 + "]" * 1500)},
    "a number as a value": {**KMS, CONTEXT: encoded('{"a": 1}')},
    "too long": {**KMS, CONTEXT: encoded('{"a":"' + "x" * 3065 + '"}')},
    "with AES256": {SSE: "AES256", CONTEXT: STATED},
    "alone": {CONTEXT: STATED},
}


@pytest.mark.parametrize("headers", INVALID.values(), ids=INVALID)
@minio_differs("'' ==", "MinIO accepts it. AWS specifies UTF-8, and objstore has a size limit.", cases="UTF-8|too long")
def test_an_invalid_context_stores_nothing(main, key, headers):
    assert main.put(key, b"x", headers).code == "InvalidArgument"
    assert main.head(key).status == 404
