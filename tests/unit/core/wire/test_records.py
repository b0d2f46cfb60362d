"""core/wire/replication/records.py: frames and offers survive the wire, and malformed ones are refused."""

import random
from contextlib import suppress

import pytest

from objstore.core.wire.replication import records
from objstore.core.wire.replication.records import ReplicatedRecord, parse_frame
from objstore.core.wire.replication.ssync import BadLine, WantedParts

AT, HASH = "1700000000.00000", "0" * 32
PUT = ReplicatedRecord(7, "PUT", AT, "/a/c/ü %0A\n\0", {"x-object-meta-a=5Fb": "gr\xc3\xbcn", "x": ""}, b"body", 9)
DELETE = ReplicatedRecord(0, "DELETE", AT, "/a/c/o", {})
FRAME = PUT.encode() + DELETE.encode()


def test_a_frame_yields_its_records():
    assert list(parse_frame(FRAME)) == [PUT, DELETE]


@pytest.mark.parametrize("headers", [{"a": "\n"}, {"a": "\r"}, {"a": "\0"}, {"A": ""}, {"a b": ""}, {"a": "\ud800"}])
def test_headers_that_the_format_cannot_hold_are_left_to_a_subrequest(headers):
    assert PUT._replace(headers=headers).encode() is None


def test_a_truncated_frame_is_refused():
    for size in set(range(1, len(FRAME))) - {len(PUT.encode())}:
        with pytest.raises(BadLine):
            list(parse_frame(FRAME[:size]))


def test_a_damaged_frame_raises_only_bad_line_and_yields_no_line_break():
    chance = random.Random(1)
    for _ in range(2000):
        frame = bytearray(FRAME)
        frame[chance.randrange(len(frame))] = chance.randrange(256)
        with suppress(BadLine):
            for record in parse_frame(bytes(frame)):
                assert not set("".join([*record.headers, *record.headers.values()])) & set("\r\n\0")


@pytest.mark.parametrize("line", ["", "7", "7;", f"07;{HASH} {AT}", f"7;{HASH}", "7" + f";{HASH} {AT}" * 401])
def test_malformed_offers_are_refused(line):
    with pytest.raises(BadLine):
        records.parse_offers(line)


def test_a_response_has_one_known_letter_for_each_offer():
    wanted = [None, WantedParts(HASH, True, False), WantedParts(HASH, False, True), WantedParts(HASH, True, True)]
    assert records.parse_wanted(records.encode_wanted(wanted), [HASH] * 4) == wanted
    for line in ("", "dd", "x"):
        with pytest.raises(BadLine):
            records.parse_wanted(line, [HASH])
