"""The S3 parsers accept any input or refuse it as S3 does, within a second of CPU time. Nothing reaches the Swift API
before it is validated."""

import io
import time
from urllib.parse import quote

import pytest
from hypothesis import example, given, seed, settings
from hypothesis import strategies as st

from objstore.core.errors import BadRequest
from objstore.http.s3_documents import document
from objstore.proxy.s3.auth.payload import AwsChunkedReader, Payload
from objstore.proxy.s3.auth.signature_v4 import canonical_query
from objstore.proxy.s3.protocol.documents import parsed
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.query import Query
from tests.s3.signing import unsigned_chunks
from tests.support import bounds
from tests.unit.proxy.s3.world import OK, World

quick = settings(deadline=None, max_examples=100)
NOW = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
CREDENTIAL = f"admin:admin/{NOW[:8]}/us-east-1/s3/aws4_request"


@pytest.fixture(scope="module", autouse=True)
def bounded_memory():
    with bounds.memory():
        yield


def mixed(*words):
    """Words of a grammar in any order, and anything else."""
    return st.lists(st.sampled_from(words) | st.text(max_size=5), max_size=12).map("".join)


def wsgi(text):
    return text.encode("utf-8", "replace").decode("latin-1").replace("\n", " ").replace("\r", " ")


authorizations = mixed(
    "Credential=", CREDENTIAL, "SignedHeaders=", "host;x-amz-date;x-amz-content-sha256", "Signature=", "ab" * 32, ",",
    ";", "=", " ", "/", "admin:admin",
)  # fmt: skip


@seed(12)
@quick
@given(st.sampled_from(["AWS4-HMAC-SHA256 ", "AWS4-HMAC-SHA256", "AWS "]), authorizations)
@example("AWS4-HMAC-SHA256 ", f"Credential={CREDENTIAL}, SignedHeaders=host;ü, Signature=é")
@bounds.each_within_a_second
def test_an_authorization_header(scheme, rest):
    world = World(OK, allow_signature_v2="yes")
    headers = {"authorization": scheme + wsgi(rest), "x-amz-date": NOW, "x-amz-content-sha256": "UNSIGNED-PAYLOAD"}
    reply = world.ask("GET", "/photos/a", headers=headers, is_signed=False)
    assert 400 <= reply.status < 500 and world.inner.seen == []


parameters = st.dictionaries(
    st.sampled_from(["X-Amz-Algorithm", "X-Amz-Credential", "X-Amz-Date", "X-Amz-Expires", "X-Amz-SignedHeaders",
                     "X-Amz-Signature", "AWSAccessKeyId", "Expires", "Signature"]),
    st.sampled_from(["AWS4-HMAC-SHA256", CREDENTIAL, NOW, "60", "host", "ab"]) | st.text(max_size=9),
)  # fmt: skip
SIGNED = {
    "X-Amz-Algorithm": "AWS4-HMAC-SHA256", "X-Amz-Credential": CREDENTIAL, "X-Amz-Date": NOW, "X-Amz-Expires": "60",
    "X-Amz-SignedHeaders": "host", "X-Amz-Signature": "ab",
}  # fmt: skip


@seed(12)
@quick
@given(parameters)
@example({"X-Amz-SignedHeaders": "host;\u1234"})
@example({"X-Amz-Signature": "\u1234"})
@example({"X-Amz-Credential": CREDENTIAL.replace("us-east-1", "\ud800")})
@example({"X-Amz-Date": NOW[:8] + "T999999Z"})
@bounds.each_within_a_second
def test_a_signed_url(changed):
    world = World(OK, allow_signature_v2="yes")
    query = "&".join(f"{name}={quote(value, errors='surrogatepass')}" for name, value in (SIGNED | changed).items())
    reply = world.ask("GET", f"/photos/a?{query}", is_signed=False)
    assert 400 <= reply.status < 500 and world.inner.seen == []


framing = st.lists(
    st.sampled_from(
        [b"3", b"0", b"\r\n", b"bar", b";chunk-signature=", b"ab" * 32, b"x-amz-checksum-crc32:dv+Mqg==", b"\n"]
    ),
    max_size=20,
).map(b"".join)


@seed(12)
@quick
@given(st.binary(max_size=300) | framing, st.integers(0, 9))
@bounds.each_within_a_second
def test_a_body_in_chunks(framed, size):
    source = io.BytesIO(framed)
    body = Payload(source, size=size, trailing="crc32", chunks=AwsChunkedReader(source, None))
    try:
        data = body.read()
        body.finish()
    except BadRequest, S3Error:
        assert body.problem is not None and body.refusal() is not None
    else:
        assert len(data) == size and body.checksum is not None


@seed(12)
@quick
@given(st.lists(st.binary(min_size=1, max_size=40), max_size=9), st.lists(st.integers(1, 50), min_size=1))
def test_a_body_comes_out_of_its_chunks_however_it_is_read(pieces, sizes):
    whole = b"".join(pieces)
    source = io.BytesIO(unsigned_chunks(pieces, {}))
    body, found = Payload(source, size=len(whole), chunks=AwsChunkedReader(source, None)), b""
    while len(found) < len(whole):
        found += body.read_some(sizes[len(found) % len(sizes)])
    body.finish()
    assert found == whole


documents = mixed(
    "<Delete>", "</Delete>", "<Key>", "</Key>", "<!DOCTYPE d [", "<!ENTITY a 'b'>", "]>", "&a;", "<?xml ", "?>",
    "encoding='utf-16'", "encoding='x'", "xmlns='x'", "<![CDATA[", "]]>", "&#0;", "\0",
)  # fmt: skip


@seed(12)
@quick
@given(documents.map(str.encode) | st.binary(max_size=60))
@bounds.each_within_a_second
def test_a_document_of_a_request(body):
    try:
        assert parsed(body, "Delete").tag == "Delete"
    except S3Error as error:
        assert error.code == "MalformedXML"


@seed(12)
@quick
@given(st.text() | st.text(st.characters(min_codepoint=0, max_codepoint=64)))
def test_a_document_of_an_answer_is_always_one(text):
    found = parsed(document("Key", text), "Key").text or ""
    assert len(found) == len(text) and all(one in (other, "\ufffd") for one, other in zip(found, text, strict=True))


@seed(12)
@quick
@given(st.lists(st.tuples(st.text(min_size=1, max_size=9), st.text(max_size=9)), max_size=6), st.randoms())
def test_parameters_are_signed_the_same_in_any_order_and_encoding(pairs, random):
    def query(safe):
        random.shuffle(pairs)
        return "&".join(f"{quote(name, errors='replace', safe=safe)}={quote(value, errors='replace', safe=safe)}"
                        for name, value in pairs)  # fmt: skip

    assert canonical_query(Query.parse(query(""))) == canonical_query(Query.parse(query("/:,'()!*$@")))
