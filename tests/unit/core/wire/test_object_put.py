"""wire/object_put.py: an object server parses what a proxy sends. tests/unit/object/test_stage.py has broken bodies."""

import pytest

from objstore.core.errors import BadRequest
from objstore.core.wire.object_put import FramedBody, Framing, framing_of, mime_epilogue, mime_preamble
from tests.support.object_server import FakeBody

BOUNDARY = "b" * 64
FOOTERS = {"Etag": "e" * 32, "X-Object-Sysmeta-A": "\xc3\xbc"}


def lookup(lines):
    return {name.lower(): value for name, value in lines}.get


@pytest.mark.parametrize("framing", [Framing(BOUNDARY, None), Framing(BOUNDARY, 0), Framing("b", 5)])
def test_the_head_is_read_as_it_was_sent(framing):
    assert framing_of(lookup(framing.headers())) == framing


def test_footers_need_a_boundary():
    with pytest.raises(BadRequest, match="Boundary"):
        framing_of({"transfer-encoding": "chunked"}.get)


@pytest.mark.parametrize("piece", [1, 7, 1 << 20])
@pytest.mark.parametrize("has_length", [True, False])
@pytest.mark.parametrize("data", [b"", b"hello", b"\r\n--b\r\n" * 9], ids=["empty", "short", "nearly a boundary"])
def test_the_body_is_read_as_it_was_sent(data, has_length, piece):
    sent = mime_preamble(BOUNDARY) + data + mime_epilogue(BOUNDARY, FOOTERS)
    framed = FramedBody(FakeBody([sent], piece=piece), Framing(BOUNDARY, len(data) if has_length else None))
    got = b""
    while block := framed.read_some(100):
        got += block
    assert got == data
    assert framed.footers() == {name.lower(): value for name, value in FOOTERS.items()}
    framed.finish()
