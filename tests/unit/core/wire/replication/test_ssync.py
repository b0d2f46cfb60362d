"""core/wire/replication/ssync.py: the lines of a conversation."""

from io import BytesIO

import pytest

from objstore.core.timestamp import Timestamp
from objstore.core.wire.replication.ssync import (
    BadLine,
    LineBreak,
    Offer,
    Purpose,
    WantedParts,
    encode_head,
    read_line,
    read_subrequest,
)

HASH = "dc000000000000000000000000000abc"


def t(text):
    return Timestamp.parse(text)


DATA = t("1795238446.14224")
LINES = {
    "data": (f"{HASH} 1795238446.14224", (DATA,)),
    "meta": (f"{HASH} 1795238439.87306 m:2d8a78", (t("1795238439.87306"), t("1795238469.71874"))),
    "content type": (
        f"{HASH} 1795238439.87306 m:2f7b6d,t:2f7b6d",
        (t("1795238439.87306"), t("1795238470.99095"), t("1795238470.99095")),
    ),
    "offsets": (
        f"{HASH} 1795238446.14224_0000000000000002 m:0__3",
        (t("1795238446.14224_2"), t("1795238446.14224_3")),
    ),
    "before data": (f"{HASH} 1795238446.14224 m:-1", (DATA, t("1795238446.14223"))),
}


@pytest.mark.parametrize("line, times", LINES.values(), ids=LINES)
def test_offers_are_written_and_read_alike(line, times):
    assert Offer(HASH, *times).line() == line
    assert Offer.parse(line) == Offer(HASH, *times)


def test_keys_that_are_not_known_are_passed_over():
    offer = Offer.parse(f"{HASH} 1795238446.14224 m:186a0,t:c350,zz:1,later:False")
    assert offer == Offer(HASH, DATA, t("1795238447.14224"), t("1795238446.64224"))


@pytest.mark.parametrize(
    "line",
    [
        "",
        "nonsense",
        HASH,
        f"{HASH} ",
        f"{HASH} now",
        f"{HASH} 1795238446",
        f"{HASH} nan",
        f"{HASH[:-1]} 1795238446.14224",
        f"{HASH.upper()} 1795238446.14224",
        f"../../{HASH[6:]} 1795238446.14224",
        f"{HASH} 1795238446.14224 m",
        f"{HASH} 1795238446.14224 m:x",
        f"{HASH} 1795238446.14224 m:+1",
        f"{HASH} 1795238446.14224 m:ffffffffffffffff",
        f"{HASH} 1795238446.14224 m:-ffffffffffffffff",
        f"{HASH} 1795238446.14224 m:1__",
        f"{HASH} 1795238446.14224_00000000000000000",
        f"{HASH} 1795238446.14224 m:1 t:1",
        f"{HASH} 1795238446.14224\n",
        f"{HASH} 1795238446.14224 m:1,{'x' * 1024}:1",
    ],
)
def test_what_is_no_offer_is_refused(line):
    with pytest.raises(BadLine):
        Offer.parse(line)


@pytest.mark.parametrize("letters, data, meta", [("d", True, False), ("m", False, True), ("dm", True, True)])
def test_wanted_lines_are_written_and_read_alike(letters, data, meta):
    assert WantedParts(HASH, data, meta).line() == f"{HASH} {letters}"
    assert WantedParts.parse(f"{HASH} {letters}") == WantedParts(HASH, data, meta)


@pytest.mark.parametrize("line", ["", HASH, f"{HASH} md", f"{HASH} x", f"{HASH}  dm", f"{HASH[1:]} dm", "../x dm"])
def test_what_is_no_wanted_line_is_refused(line):
    with pytest.raises(BadLine):
        WantedParts.parse(line)


@pytest.mark.parametrize("purpose", [Purpose(), Purpose(is_confirming=True), Purpose(is_urgent=True)])
def test_a_purpose_is_said_and_understood(purpose):
    said = {name.lower(): value for name, value in purpose.headers()}
    assert Purpose.of(said.get) == purpose


def test_the_head_of_a_subrequest_is_written_and_read_alike():
    headers = {"etag": "d41d8cd98f00b204e9800998ecf8427e", "x-object-meta-\xc3\xa9": "\xc3\xa9", "content-length": "5"}
    body = BytesIO(encode_head("PUT", "/AUTH_a/photos/été 1", headers))
    found = read_subrequest(read_line(body), body)
    assert found == ("PUT", "/AUTH_a/photos/\xc3\xa9t\xc3\xa9 1", headers, 5)


def test_metadata_with_a_line_break_is_not_sent():
    with pytest.raises(LineBreak):
        encode_head("POST", "/AUTH_a/photos/cat", {"x-object-meta-a": "1\r\nX-Backend-Orders: 2"})
