"""Every body that is sent to an S3 store has its MD5, which AWS demands for an object with a lock."""

import base64
import hashlib
import os
import re
from contextlib import contextmanager
from dataclasses import replace
from urllib.parse import parse_qs, urlsplit

import pytest

from objstore.client.account import Account
from objstore.client.copying.errors import NotCopyable, is_transient
from objstore.client.copying.ordered import OrderedWrite
from objstore.client.copying.s3.store import S3Store
from objstore.client.copying.version import VersionPart
from objstore.client.errors import ClientError
from objstore.client.login import ExistingToken
from objstore.client.s3 import S3Client, S3Credentials
from objstore.client.session import Session
from tests.support.copying import MemorySource

MIB = 1 << 20
FIRST, LARGE = os.urandom(5 * MIB), os.urandom(17 * MIB)
_DOCUMENTS = {
    "versioning": "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
    "object-lock": "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>",
    "uploads": "<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>",
    "uploadId": "<CompleteMultipartUploadResult><ETag>e</ETag></CompleteMultipartUploadResult>",
}


class _Response:
    def __init__(self, status, body=""):
        self.status, self.headers, self.body = status, {}, body.encode()

    def load(self):
        pass

    def close(self):
        pass


class LockedBucket:
    """The transport to a bucket with object lock, which refuses bodies as AWS does. `stored` is the last object."""

    def __init__(self):
        self.stored, self._parts = None, {}

    def exchange(self, question, body):
        query = parse_qs(urlsplit(question.url).query, keep_blank_values=True)
        headers = {name.lower(): value for name, value in question.headers.items()}
        content = b"".join(body.pieces()) if body else b""
        if question.method != "PUT":
            if numbers := re.findall(rb"<PartNumber>(\d+)<", content):
                self.stored = b"".join(self._parts[each.decode()] for each in numbers)
            return _Response(200, _DOCUMENTS[next(iter(query))])
        if "content-md5" not in headers and not any(name.startswith("x-amz-checksum-") for name in headers):
            return _Response(400, "<Error><Code>InvalidRequest</Code><Message>A digest is required.</Message></Error>")
        if base64.b64decode(headers["content-md5"]) != hashlib.md5(content).digest():
            return _Response(400, "<Error><Code>BadDigest</Code><Message>The digest differs.</Message></Error>")
        if "partNumber" in query:
            self._parts[query["partNumber"][0]] = content
        else:
            self.stored = content
        return _Response(200)


class CountingSource(MemorySource):
    """`alter` gets the number of the read and the bytes, and returns what the reader gets."""

    def __init__(self):
        super().__init__()
        self.reads, self.alter = [], lambda number, body: body

    @contextmanager
    def open(self, version, span=None):
        with super().open(version, span) as pieces:
            self.reads.append(body := b"".join(pieces))
            yield [self.alter(len(self.reads), body)]


def send(bucket, source, version):
    session = Session(ExistingToken("http://127.0.0.1", ""), retries=0, transport=bucket)
    store = S3Store(S3Client(Account(session), [S3Credentials("key", "secret")]), "bucket")
    assert store.check().has_object_lock
    store.put(OrderedWrite(version, source, {"legal-hold": "ON"}, lambda etag: None, lambda upload, is_open: None))


def with_md5s(version, parts):
    """Returns the version as an objstore cluster describes it."""
    known = [VersionPart(number, len(part), hashlib.md5(part).hexdigest()) for number, part in enumerate(parts, 1)]
    return replace(version, parts=tuple(known))


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("parts", "has_md5s", "read_bytes"),
    [
        pytest.param((FIRST, b"end"), True, len(FIRST) + 3, id="two parts"),
        pytest.param((FIRST, b""), True, len(FIRST), id="an empty last part"),
        pytest.param((LARGE, b"end"), True, len(LARGE) + 3, id="a large part"),
        pytest.param((FIRST, b"end"), False, len(FIRST) + 3, id="an unknown MD5"),
        pytest.param((LARGE, b"end"), False, 2 * len(LARGE) + 3, id="a large part with an unknown MD5"),
        pytest.param((b"too small", b"end"), True, 2 * 12, id="other parts than the source has"),
        pytest.param((b"x", LARGE), True, 2 * (len(LARGE) + 1), id="another large part than the source has"),
    ],
)
def test_a_locked_object_arrives_in_parts(parts, has_md5s, read_bytes):
    bucket, source = LockedBucket(), CountingSource()
    version = source.put("k", parts=parts)
    send(bucket, source, with_md5s(version, parts) if has_md5s else version)
    assert bucket.stored == b"".join(parts)
    assert sum(map(len, source.reads)) == read_bytes


@pytest.mark.parametrize("body", [b"", b"body"])
def test_a_locked_object_arrives_whole(body):
    bucket, source = LockedBucket(), CountingSource()
    send(bucket, source, source.put("k", body))
    assert bucket.stored == body


def test_a_part_that_differs_from_its_stored_md5_is_damaged():
    bucket, source = LockedBucket(), CountingSource()
    source.alter = lambda number, body: body[::-1]
    with pytest.raises(NotCopyable, match="damaged"):
        send(bucket, source, with_md5s(source.put("k", parts=(FIRST, b"end")), (FIRST, b"end")))
    assert bucket.stored is None


def test_a_part_whose_two_reads_differ_may_be_sent_again():
    bucket, source = LockedBucket(), CountingSource()
    source.alter = lambda number, body: body[::-1] if number == 1 else body
    version = source.put("k", parts=(LARGE,))
    with pytest.raises(ClientError) as raised:
        send(bucket, source, version)
    assert is_transient(raised.value) and bucket.stored is None
    send(bucket, source, version)
    assert bucket.stored == LARGE
