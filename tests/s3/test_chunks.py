"""Bodies in signed chunks (STREAMING-AWS4-HMAC-SHA256-PAYLOAD) are stored completely or not at all."""

import time

import pytest

from tests.replay.client import chunked, exchange
from tests.s3.client import answer_of
from tests.s3.differences import minio_differs
from tests.s3.signing import signed_chunks

pytestmark = pytest.mark.cluster

KIB = 1024


@pytest.mark.sampled
@pytest.mark.parametrize(
    "sizes",
    [(), (1,), (8 * KIB,), (64 * KIB, 1), (8 * KIB,) * 20, (1,) * 100, (200 * KIB, 70 * KIB, 3), (3 * KIB * KIB,)],
    ids=lambda sizes: f"{len(sizes)} of {sum(sizes)} bytes",
)
def test_chunks_of_any_size(chunked_put, main, key, sizes):
    pieces = [bytes([65 + index % 26]) * size for index, size in enumerate(sizes)]
    answer = chunked_put(key, lambda signer, seed: signed_chunks(signer, seed, pieces), sum(sizes))
    assert answer.status == 200, answer
    found = main.get(key)
    assert found.body == b"".join(pieces) and "content-encoding" not in found.headers


CHANGES = {
    "a byte of the data": lambda text: text.replace(b"first", b"fir5t"),
    "a byte of the last chunk's signature": lambda text: text[:-5] + bytes([text[-5] ^ 1]) + text[-4:],
    "two chunks in another order": lambda text: _reordered(text),
    "a chunk left out": lambda text: b"".join(_chunks(text)[1:]),
    "a chunk sent twice": lambda text: _chunks(text)[0] + text,
    "no last chunk": lambda text: b"".join(_chunks(text)[:-1]),
    "no signatures": lambda text: b"5\r\nfirst\r\n6\r\nsecond\r\n0\r\n\r\n",
    "no chunks at all": lambda text: b"firstsecond",
    "nothing": lambda text: b"",
}


def _chunks(text):
    """The three of the body below."""
    first, second = text.index(b"first\r\n") + 7, text.index(b"second\r\n") + 8
    return text[:first], text[first:second], text[second:]


def _reordered(text):
    first, second, last = _chunks(text)
    return second + first + last


@pytest.mark.parametrize("change", CHANGES.values(), ids=CHANGES)
@minio_differs(
    "BadRequest",
    "MinIO refuses the body too, with BadRequest. We use codes from AWS's list of errors.",
    cases="no signatures|no chunks at all",
)
@minio_differs(
    "200 in",
    "MinIO stores a body without its final chunk. We require that chunk, because its signature marks the end.",
    cases="no last chunk",
)
def test_what_is_not_as_it_was_signed_stores_nothing(chunked_put, main, key, change):
    answer = chunked_put(key, lambda signer, seed: change(signed_chunks(signer, seed, [b"first", b"second"])), 11)
    assert answer.status in (400, 403)
    assert answer.code in ("SignatureDoesNotMatch", "IncompleteBody")
    assert main.get(key).status == 404


@pytest.mark.parametrize("size", [10, 12, 0, 1 << 40])
def test_the_length_has_to_be_that_of_the_object(chunked_put, main, key, size):
    answer = chunked_put(key, lambda signer, seed: signed_chunks(signer, seed, [b"first", b"second"]), size)
    assert answer.status == 400, answer
    assert main.get(key).status == 404


@pytest.mark.parametrize("size", ["", "x", "-1"])
@minio_differs("500 in", "MinIO fails with 500. An invalid header is the client's error.", cases="^x$")
def test_a_length_that_is_none(chunked_put, main, key, size):
    answer = chunked_put(key, lambda signer, seed: signed_chunks(signer, seed, [b"first"]), size)
    assert answer.status in (400, 411) and main.get(key).status == 404


def test_other_codings_of_the_content_stay(chunked_put, main, key):
    headers = {"content-encoding": "gzip,aws-chunked"}
    answer = chunked_put(key, lambda signer, seed: signed_chunks(signer, seed, [b"zipped"]), 6, headers=headers)
    assert answer.status == 200
    assert main.get(key).headers["content-encoding"] == "gzip"


@minio_differs(
    "411 == 200",
    "MinIO requires Content-Length. We accept more on purpose: streaming clients and gateways send chunked bodies.",
)
def test_a_body_without_content_length(main, key):
    """Transfer-Encoding: chunked, below which the body is as it was signed."""
    headers = {"Host": main.host_header, "Transfer-Encoding": "chunked"}
    headers |= main.signer.header("PUT", key, headers, "UNSIGNED-PAYLOAD", time.time())
    answer = answer_of(exchange(main.address, main.outgoing("PUT", key, chunked(b"streamed"), headers)))
    assert answer.status == 200 and main.get(key).body == b"streamed"
