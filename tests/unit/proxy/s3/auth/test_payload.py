"""s3/auth/payload.py against the chunk examples of AWS's pages sigv4-streaming and sigv4-streaming-trailers, and every
way in which a body can differ from the signed one."""

import io

import pytest

from objstore.core.body_checksum import Checksum
from objstore.core.errors import BadRequest
from objstore.core.s3_signing import signing_key
from objstore.proxy.s3.auth.payload import AwsChunkedReader, ChunkSigner, Payload
from objstore.proxy.s3.protocol.errors import S3Error
from tests.s3.signing import Signer, sha256, signed_chunks, unsigned_chunks

SECRET = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"
STAMP, SCOPE = "20130524T000000Z", "20130524/us-east-1/s3/aws4_request"
BODY = b"a" * 66560

SEED = "4f232c4386841ef735655705268965c44a0e4690baa4adea153f7db9fa80a0a9"
EXAMPLE = b"".join(
    (
        b"10000;chunk-signature=ad80c730a21e5b8d04586a2213dd63b9a0e99e0e2307b0ade35a65485a288648\r\n",
        b"a" * 65536,
        b"\r\n400;chunk-signature=0055627c9e194cb4542bae2aa5492e3c1575bbb81b612b7d234b86a503ef5497\r\n",
        b"a" * 1024,
        b"\r\n0;chunk-signature=b6c6ea8a5354eaf15b3cb7646744f4275b71ea724fed81ceb9323e279d449df9\r\n\r\n",
    )
)
TRAILER_SEED = "106e2a8a18243abcf37539882f36619c00e2dfc72633413f02d3b74544bfeb8e"
TRAILER_EXAMPLE = b"".join(
    (
        b"10000;chunk-signature=b474d8862b1487a5145d686f57f013e54db672cee1c953b3010fb58501ef5aa2\r\n",
        b"a" * 65536,
        b"\r\n400;chunk-signature=1c1344b170168f8e65b41376b44b20fe354e373826ccbbe2c1d40a8cae51e5c7\r\n",
        b"a" * 1024,
        b"\r\n0;chunk-signature=2ca2aba2005185cf7159c6277faf83795951dd77a3a99e6e65d5c9f85863f992\r\n",
        b"x-amz-checksum-crc32c:sOO8/Q==\r\n",
        b"x-amz-trailer-signature:d81f82fc3505edab99d459891051a732e8730629a2e4a59689829ca17fe2e435\r\n\r\n",
    )
)
OURS = Signer("id", SECRET).chunks(1369353600)


def payload(framed, size, *, seed=SEED, is_signed=True, trailing=None):
    signer = ChunkSigner(signing_key(SECRET, "20130524", "us-east-1"), STAMP, SCOPE, seed) if is_signed else None
    source = io.BytesIO(framed)
    return Payload(source, size=size, trailing=trailing, chunks=AwsChunkedReader(source, signer))


def read(found):
    """What comes out, as the proxy reads it. Raises S3Error for what is wrong."""
    try:
        data = found.read()
    except BadRequest:
        assert found.problem is not None
        raise found.problem from None
    found.finish()
    return data


def code_of(found):
    with pytest.raises(S3Error) as caught:
        read(found)
    assert found.refusal() is not None and found.footers() == {}
    return caught.value.code


def test_signed_chunks_as_in_awss_example():
    assert read(payload(EXAMPLE, 66560)) == BODY
    assert signed_chunks(OURS, SEED, [b"a" * 65536, b"a" * 1024]) == EXAMPLE


def test_a_signed_trailer_as_in_awss_example():
    found = payload(TRAILER_EXAMPLE, 66560, seed=TRAILER_SEED, trailing="crc32c")
    assert read(found) == BODY
    assert found.checksum == Checksum("crc32c", "sOO8/Q==")
    assert found.footers() == {"X-Object-Sysmeta-Objstore-Checksum": "crc32c=sOO8/Q==; type=FULL_OBJECT"}
    pieces = [b"a" * 65536, b"a" * 1024]
    assert signed_chunks(OURS, TRAILER_SEED, pieces, {"x-amz-checksum-crc32c": "sOO8/Q=="}) == TRAILER_EXAMPLE


@pytest.mark.parametrize(
    ("change", "size", "code"),
    [
        pytest.param(lambda text: text.replace(b"aaa\r\n400", b"aab\r\n400"), 66560, "SignatureDoesNotMatch",
                     id="data"),
        pytest.param(lambda text: text.replace(b"0055", b"0056"), 66560, "SignatureDoesNotMatch", id="a signature"),
        pytest.param(lambda text: text.replace(b"b6c6", b"b6c7"), 66560, "SignatureDoesNotMatch", id="the last one"),
        pytest.param(lambda text: text.replace(b"400;chunk-signature=0055", b"400;x=0055"), 66560, "IncompleteBody",
                     id="no signature"),
        pytest.param(lambda text: text[:-86], 66560, "IncompleteBody", id="no last chunk"),
        pytest.param(lambda text: text[:50000], 66560, "IncompleteBody", id="cut off"),
        pytest.param(lambda text: text[:-88], 66560, "IncompleteBody", id="cut off behind a chunk"),
        pytest.param(lambda text: text, 66561, "IncompleteBody", id="shorter than it says"),
        pytest.param(lambda text: text, 66559, "IncompleteBody", id="longer than it says"),
        pytest.param(lambda text: b"zz\r\n" + text, 66560, "IncompleteBody", id="no size"),
        pytest.param(lambda text: b"", 66560, "IncompleteBody", id="nothing"),
    ],
)  # fmt: skip
def test_a_body_that_is_not_what_was_signed(change, size, code):
    assert code_of(payload(change(EXAMPLE), size)) == code


@pytest.mark.parametrize(
    ("change", "code"),
    [
        pytest.param((b"sOO8/Q==", b"sOO8/A=="), "SignatureDoesNotMatch", id="another checksum"),
        pytest.param((b"d81f", b"d81e"), "SignatureDoesNotMatch", id="another signature"),
        pytest.param((b"signature:d81f", b"signature:\xe9"), "SignatureDoesNotMatch", id="no signature at all"),
        pytest.param((b"x-amz-trailer-signature", b"x-amz-other"), "SignatureDoesNotMatch", id="not signed"),
        pytest.param((b"\r\nx-amz-checksum-crc32c", b"\r\n\r\nx-amz-checksum-crc32c"), "BadDigest", id="none"),
    ],
)
def test_a_trailer_that_is_not_what_was_signed(change, code):
    framed = TRAILER_EXAMPLE.replace(*change)
    assert code_of(payload(framed, 66560, seed=TRAILER_SEED, trailing="crc32c")) == code


def unsigned(pieces, trailers, size):
    return payload(unsigned_chunks(pieces, trailers), size, is_signed=False, trailing="crc32")


def test_chunks_without_signatures_bring_a_checksum():
    found = unsigned([b"b", b"ar"], {"x-amz-checksum-crc32": "dv+Mqg=="}, 3)
    assert read(found) == b"bar"
    assert found.checksum == Checksum("crc32", "dv+Mqg==")


@pytest.mark.parametrize(
    ("pieces", "trailers", "size", "code"),
    [
        pytest.param([b"baz"], {"x-amz-checksum-crc32": "dv+Mqg=="}, 3, "BadDigest", id="another body"),
        pytest.param([b"bar"], {}, 3, "BadDigest", id="no checksum"),
        pytest.param([b"bar"], {"x-amz-checksum-crc32": "dv+M"}, 3, "BadDigest", id="no CRC32"),
        pytest.param([b"bar"], {f"x-{n}": "1" for n in range(99)}, 3, "InvalidRequest", id="many trailers"),
    ],
)
def test_a_checksum_behind_the_body_has_to_be_right(pieces, trailers, size, code):
    assert code_of(unsigned(pieces, trailers, size)) == code


def test_a_chunk_may_not_go_on_behind_the_end_of_the_object():
    """What stands there could look like the last chunk."""
    framed = b"e\r\nbar0\r\nx-amz-checksum-crc32:dv+Mqg==\r\n\r\n"
    found = payload(framed, 3, is_signed=False, trailing="crc32")
    assert found.read(3) == b"bar"
    with pytest.raises(S3Error) as caught:
        found.finish()
    assert caught.value.code == "IncompleteBody"


@pytest.mark.parametrize(
    ("sha256_of", "checksum", "code"),
    [
        (b"bar", None, None),
        (b"bar", Checksum("crc32", "dv+Mqg=="), None),
        (b"baz", None, "XAmzContentSHA256Mismatch"),
        (b"bar", Checksum("crc32", "AAAAAA=="), "BadDigest"),
    ],
    ids=str,
)
def test_a_whole_body(sha256_of, checksum, code):
    found = Payload(io.BytesIO(b"bar"), sha256=sha256(sha256_of), checksum=checksum)
    if code is None:
        assert read(found) == b"bar" and found.refusal() is None and found.checksum == checksum
    else:
        assert code_of(found) == code
