"""object/handlers/stage.py: which framed bodies are staged, and what the PUT that names one stores."""

import hashlib
import json
import os

import pytest

from objstore.core.wire.object_put import CRC_FOOTER, Framing, commit_document, mime_epilogue, mime_preamble
from objstore.core.wire.staging import STAGED, StagedBody
from objstore.runtime.checksum import crc32c, crc_text
from tests.support.object_server import FakeBody, ObjectNode
from tests.support.packed import LARGE

PATH = "/sdb1/0/AUTH_a/c/o"
TOKEN = "b" * 64


@pytest.fixture
def node(tmp_path):
    return ObjectNode(tmp_path, network_chunk_size="4096")


def framed(body, crc=None, boundary=TOKEN):
    footers = {CRC_FOOTER: crc or crc_text(crc32c(body))}
    return mime_preamble(boundary) + body + mime_epilogue(boundary, footers)


def with_document(document):
    head = b"\r\n--%b\r\nX-Document: object metadata\r\nContent-MD5: %b\r\n\r\n"
    checksum = hashlib.md5(document).hexdigest().encode()
    return mime_preamble(TOKEN) + head % (TOKEN.encode(), checksum) + document + f"\r\n--{TOKEN}\r\n".encode()


def stage(node, raw, write=lambda: None, *, length=None, token=TOKEN, ends=True, **options):
    """Sends STAGE, and calls write() while the body is staged."""
    source = FakeBody([raw, commit_document(token)] if ends else [raw], **options)
    begin = source.begin_next_sequence
    source.begin_next_sequence = lambda headers: (write(), begin(headers))
    return node.call("STAGE", PATH, dict(Framing(token, length).headers()), source)


def put_staged(node, body, etag=None, crc=None):
    staged = StagedBody(TOKEN, len(body), crc32c(body) if crc is None else crc)
    return node.put(PATH, etag=hashlib.md5(body).hexdigest() if etag is None else etag, **{STAGED: staged.value})


def is_blank(node):
    return node.call("GET", PATH).status == 404 and not [path for path in node.root.rglob("tmp/*") if path.is_file()]


@pytest.mark.parametrize("piece", [1, 7, 64, 1 << 20])
@pytest.mark.parametrize("says_length", [True, False])
def test_a_body_may_arrive_in_pieces_of_any_size(node, piece, says_length):
    body = b"\r\n--" + TOKEN[:-1].encode() + b"\r\n" * 50 + b"x" * 300 + b"\r"
    length = len(body) if says_length else None
    assert stage(node, framed(body), lambda: put_staged(node, body), length=length, piece=piece).status == 204
    assert node.call("GET", PATH).body == body


@pytest.mark.parametrize("body", [os.urandom(50_000), LARGE], ids=["packed", "file"])
def test_the_sender_is_believed_about_the_etag(node, body):
    stage(node, framed(body), lambda: put_staged(node, body, "1" * 32))
    found = node.call("GET", PATH)
    assert (found.body, found.headers["etag"]) == (body, f'"{"1" * 32}"')
    assert not any("crc" in name for name in found.headers)


@pytest.mark.parametrize("wrong", [{"etag": ""}, {"crc": 0}], ids=["no etag", "another checksum"])
def test_a_write_that_does_not_describe_the_body_is_refused(node, wrong):
    statuses = []
    stage(node, framed(b"hello"), lambda: statuses.append(put_staged(node, b"hello", **wrong).status))
    assert statuses[0] >= 400 and is_blank(node)


@pytest.mark.parametrize(("ends", "status"), [(True, 204), (False, 499)])
def test_a_body_is_released_when_its_request_ends(node, ends, status):
    assert stage(node, framed(b"hello"), ends=ends).status == status
    assert put_staged(node, b"hello").status >= 400 and is_blank(node)


@pytest.mark.parametrize(("length", "status"), [(4, 400), (6, 400), (5000, 499)])
def test_a_wrong_length_is_refused(node, length, status):
    assert stage(node, framed(b"hello"), length=length).status == status and is_blank(node)


BROKEN = {
    "wrong checksum": (framed(b"hello", "00000000"), 422),
    "invalid checksum": (framed(b"hello", "junk"), 422),
    "no checksum": (with_document(b"{}"), 422),
    "changed footers": (framed(b"hello").replace(CRC_FOOTER.encode(), CRC_FOOTER.lower().encode()), 422),
    "no footers": (mime_preamble(TOKEN) + f"hello\r\n--{TOKEN}--\r\n".encode(), 400),
    "cut footers": (framed(b"hello")[:-90], 400),
    "no framing": (b"hello", 400),
    "a list": (with_document(json.dumps([]).encode()), 400),
    "no md5": (framed(b"hello").replace(b"Content-MD5", b"Content-XXX"), 400),
    "nothing": (b"", 400),
    "another boundary": (framed(b"x" * 5000, boundary="c" * 64), 400),
    **{f"no end {tail!r}": (mime_preamble(TOKEN) + b"hello" + tail, 499) for tail in (b"", b"\r", b"\r\n--bb")},
}


@pytest.mark.parametrize(("raw", "status"), BROKEN.values(), ids=BROKEN)
def test_a_broken_body_is_not_staged(node, raw, status):
    assert stage(node, raw, pytest.fail).status == status and is_blank(node)


def test_a_sender_that_goes_away_in_the_middle_leaves_nothing(node):
    assert stage(node, framed(b"hello" * 9000)[:20_000], ends=False, cut=True).status == 499 and is_blank(node)


@pytest.mark.parametrize("token", ["", "b", "../" + "b" * 61])
def test_the_boundary_must_be_a_token(node, token):
    assert stage(node, framed(b"hello", boundary=token), token=token).status == 400
