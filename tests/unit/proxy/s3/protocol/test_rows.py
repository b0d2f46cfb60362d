"""objstore/proxy/s3/protocol/rows.py: objects of a listing, column by column."""

import json
from urllib.parse import quote

import pytest

from objstore.http.s3_documents import escaped
from objstore.proxy.s3.protocol.rows import ObjectColumns, escaped_names, objects_of, plain_objects

MD5 = "5d41402abc4b2a76b9719d911017c592"


def row(name, **more):
    """As container servers write it."""
    plain = {"bytes": 5, "hash": MD5, "name": name, "content_type": "text/plain"}
    return {**plain, "last_modified": "2026-12-21T06:10:00.120000", **more}


@pytest.mark.parametrize("separators", [(",", ":"), (", ", ": ")], ids=["ours", "Swift's"])
def test_a_plain_page_is_read_as_its_json_says(separators):
    rows = [row("a"), row("b},{c", bytes=0), row("é,:", content_type="text/plain; charset=utf-8")]
    text = json.dumps(rows, separators=separators, ensure_ascii=False)
    assert plain_objects(text) == objects_of(rows)
    assert objects_of(rows) == ObjectColumns(
        ["5", "0", "5"], [MD5] * 3, ["a", "b},{c", "é,:"], [rows[0]["last_modified"]] * 3
    )


@pytest.mark.parametrize(
    "rows",
    [
        [],
        [row("a"), row('quoted "b"')],
        [row("a"), {"subdir": "b/"}],
        [row("a", slo_etag=f'"{MD5}"')],
        [row("a", hash=f"{MD5}; s3_etag=0123-2")],
        [row("a", x=1, y=2, z="z")],
        [{"name": "a", **row("a")}],
        [{"subdir": "a/"}] * 9,
    ],
    ids=["none", "escapes", "prefix", "more keys", "parameters", "odd keys", "another order", "prefixes alone"],
)
def test_any_other_page_is_not_guessed_at(rows):
    assert plain_objects(json.dumps(rows)) is None


@pytest.mark.parametrize(
    "names",
    [
        [],
        [""],
        ["plain/name-1_2.txt", "other~"],
        ["a b", "50%", "%0A", "year=2024/month=12", 'a&b<c>"d"', "é/你好", "tab\t", "\x01\x7f"],
        ["two\nlines", "one"],
        ["one", "\n"],
    ],
    ids=["none", "empty", "plain", "odd", "newline", "newline alone"],
)
def test_names_are_shown_each_as_if_it_were_alone(names):
    assert list(escaped_names(names, is_encoded=True)) == [quote(name, safe="/") for name in names]
    assert list(escaped_names(names, is_encoded=False)) == [escaped(name) for name in names]
