"""The backfill requests of a stale replica and their responses (core/wire/consistency/backfill.py)."""

import pytest

from objstore.core.errors import BadRequest
from objstore.core.wire.consistency import backfill


def header_of(lines):
    return {name.lower(): value for name, value in lines}.get


def test_what_is_asked_arrives():
    header = header_of(backfill.headers_of(17))
    assert backfill.is_request(header)
    assert backfill.parse_request(header, backfill.encode([12, 15])) == (17, [12, 15])


def test_the_longest_request_fits():
    assert len(backfill.encode([(1 << 32) - 1] * backfill.PARTITIONS_MAX)) <= backfill.BYTES_MAX


@pytest.mark.parametrize(
    "to, body", [("", b"1"), ("1,2", b"1"), ("1", b""), ("1", b"1 x"), ("1", b"-1"), ("1", b"1 " * 1001)]
)
def test_an_invalid_request_is_refused(to, body):
    with pytest.raises(BadRequest):
        backfill.parse_request({"x-objstore-to": to}.get, body)


TYPE = {"content-type": backfill.CONTENT_TYPE}


@pytest.mark.parametrize(
    "headers, body, found",
    [(TYPE, b"12 20", {12}), (TYPE, b"", set()), (TYPE, b"12 what", {12}), ({}, b"12", set())],
)
def test_only_what_was_asked_for_is_confirmed(headers, body, found):
    assert backfill.confirmed([12, 15], headers, body) == found
