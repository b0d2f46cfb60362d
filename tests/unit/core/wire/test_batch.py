"""core/wire/batch.py: the requests and responses of BATCH."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from objstore.core.errors import BadRequest
from objstore.core.names import quoted
from objstore.core.wire.batch import (
    METHODS,
    REQUEST_BYTES,
    REQUESTS_AT_MOST,
    BatchItem,
    BatchItemResponse,
    encode_request,
    encode_response,
    parse_request,
    parse_response,
)

ROW = ["HEAD", "/sdb1/5/a/c/o", {"x-timestamp": "1"}]


@given(
    st.lists(
        st.builds(
            BatchItem,
            st.sampled_from(METHODS),
            st.text(st.characters(codec="utf-8"), min_size=1).map(lambda name: quoted(f"/sdb1/5/a/c/{name}")),
            st.dictionaries(
                st.text("abcxyz019-", min_size=1),
                st.text(st.characters(min_codepoint=0x20, max_codepoint=0xFF, exclude_characters="\x7f")),
            ),
        ),
        min_size=1,
        max_size=REQUESTS_AT_MOST,
    )
)
def test_a_question_is_read_as_it_was_asked(items):
    assert parse_request(encode_request(items)) == items


def test_the_longest_names_fit():
    path = "/" + "d" * 255 + "/1234567890" + "".join("/" + "%FF" * length for length in (256, 256, 1024))
    headers = dict.fromkeys(("x-timestamp", "x-if-delete-at", "x-backend-clean-expiring-object-queue"), "1" * 40)
    assert len(encode_request([BatchItem("DELETE", path, headers)] * REQUESTS_AT_MOST)) < REQUEST_BYTES


@pytest.mark.parametrize(
    "rows",
    [
        [],
        {},
        3,
        [3],
        ["abc"],
        [ROW[:2]],
        [[*ROW, 1]],
        [["PUT", *ROW[1:]]],
        [["BATCH", *ROW[1:]]],
        [["head", *ROW[1:]]],
        [[None, *ROW[1:]]],
        [["HEAD", "sdb1/5/a/c/o", {}]],
        [["HEAD", "/sdb1/5/a/c/o o", {}]],
        [["HEAD", "/sdb1/5/a/c/\u00e9", {}]],
        [["HEAD", "/sdb1/5/a/c/o\r\nx: y", {}]],
        [["HEAD", 7, {}]],
        [["HEAD", ROW[1], []]],
        [["HEAD", ROW[1], {"x-a": 7}]],
        [["HEAD", ROW[1], {"X-A": "y"}]],
        [["HEAD", ROW[1], {"": "y"}]],
        [["HEAD", ROW[1], {"x a": "y"}]],
        [["HEAD", ROW[1], {"x-trans-id": "a\r\nx-b: c"}]],
        [["HEAD", ROW[1], {"x-a": "\u2603"}]],
        [ROW] * (REQUESTS_AT_MOST + 1),
    ],
)
def test_an_invalid_request_is_refused(rows):
    with pytest.raises(BadRequest):
        parse_request(json.dumps(rows).encode())


@pytest.mark.parametrize("body", [b"", b"\xff", b"[" * 100_000, encode_request([BatchItem(*ROW)])[:-1]])
def test_what_is_no_json_is_refused(body):
    with pytest.raises(BadRequest):
        parse_request(body)


def test_an_answer_is_read_as_it_was_given():
    answers = [BatchItemResponse(200, {"x-object-meta-a": "\xc3\xa9"}), BatchItemResponse(404, {})]
    assert parse_response(encode_response(answers), 2) == answers


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"{}",
        b"7",
        b"[7]",
        b"[" * 100_000,
        b"[[200, {}]]",
        b"[[200, {}], [200, {}], [200, {}]]",
        b"[[200, {}], [99, {}]]",
        b"[[200, {}], [true, {}]]",
        b'[[200, {}], ["200", {}]]',
        b"[[200, {}], [200, []]]",
        b'[[200, {}], [200, {"x": 1}]]',
        b"[[200, {}], [200]]",
    ],
)
def test_what_is_no_answer_is_not_believed(body):
    with pytest.raises(ValueError):
        parse_response(body, 2)
