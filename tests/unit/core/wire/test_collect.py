"""core/wire/collect.py: the requests and responses of COLLECT."""

import json

import pytest

from objstore.core.errors import BadRequest
from objstore.core.wire.collect import (
    OBJECT_BYTES,
    OBJECTS_AT_MOST,
    REQUEST_BYTES,
    CollectItem,
    encode_presence,
    encode_request,
    is_plain,
    parse_presence,
    parse_request,
)
from objstore.core.wire.collect import split as split_

ROW = ["5", "/AUTH_a/c/o", "e", 3]
WANTED = [CollectItem("5", f"/AUTH_a/c/{name}", "e", size) for name, size in (("a", 3), ("b", 0), ("c", 2))]


def test_a_question_is_read_as_it_was_asked():
    wanted = [CollectItem("5", "/AUTH_a/c/ü\n\x00", "e", 65536), CollectItem("7", "/AUTH_a/c/o", "f", 0)]
    assert parse_request(encode_request(wanted)) == wanted


def test_the_longest_names_fit():
    name = "/" + "\x01" * 256 + "/" + "\x01" * 256 + "/" + "\x01" * 1024
    assert len(encode_request([CollectItem("1" * 10, name, "0" * 32, 65536)] * OBJECTS_AT_MOST)) < REQUEST_BYTES


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"{}",
        b"[]",
        b"3",
        b"[3]",
        b"\xff",
        b"[" * 100_000,
        json.dumps([ROW[:3]]).encode(),
        json.dumps([[*ROW, 1]]).encode(),
        json.dumps([["5", "/a/c/o", "e", "3"]]).encode(),
        json.dumps([["5", "/a/c/o", "e", True]]).encode(),
        json.dumps([["5", 7, "e", 3]]).encode(),
        json.dumps([["5", "/a/c/o", None, 3]]).encode(),
        json.dumps([["5", "/a/c/o", "e", -1]]).encode(),
        json.dumps([["5", "/a/c/o", "e", OBJECT_BYTES + 1]]).encode(),
        json.dumps([ROW] * (OBJECTS_AT_MOST + 1)).encode(),
    ],
)
def test_an_invalid_request_is_refused(body):
    with pytest.raises(BadRequest):
        parse_request(body)


@pytest.mark.parametrize(
    ("digits", "data", "expected"),
    [
        ("111", b"abcde", [b"abc", b"", b"de"]),
        ("101", b"abcde", [b"abc", None, b"de"]),
        ("001", b"de", [None, None, b"de"]),
        ("000", b"", [None, None, None]),
    ],
)
def test_an_answer_is_divided_among_those_that_are_here(digits, data, expected):
    found = parse_presence(digits, len(data), WANTED)
    assert split_(memoryview(data), WANTED, found) == expected
    assert encode_presence(found) == digits


@pytest.mark.parametrize(
    ("digits", "data"),
    [
        ("", b""),
        ("11", b"abc"),
        ("1111", b"abcde"),
        ("1x1", b"abcde"),
        ("111", b"abcd"),
        ("111", b"abcdef"),
        ("000", b"a"),
    ],
)
def test_an_answer_that_does_not_add_up_is_a_lie(digits, data):
    with pytest.raises(ValueError):
        parse_presence(digits, len(data), WANTED)


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("content-type", True),
        ("x-object-meta-colour", True),
        ("x-delete-at", True),
        ("x-object-sysmeta-own", True),
        ("x-object-manifest", False),
        ("x-static-large-object", False),
        ("x-object-sysmeta-symlink-target", False),
        ("x-object-sysmeta-crypto-body-meta", False),
        ("x-object-transient-sysmeta-crypto-meta", False),
    ],
)
def test_what_a_filter_reads_otherwise_is_not_plain(name, expected):
    assert is_plain({"etag": "e", name: "v"}, "x-object-sysmeta-own") is expected
