"""Listing rows that SQLite renders match the stored columns, in every format."""

import json
import sys

import pytest

from objstore.core.listing import Selection, to_xml_container
from objstore.core.timestamp import Timestamp, encode
from objstore.storage.db.connection import connect
from objstore.storage.db.listing_row import JSON
from tests.support.databases import make_container, row

PAGE = Selection(limit=100)


def listed(tmp_path, **columns):
    """The one item of a container whose one row has these columns."""
    broker = make_container(tmp_path)
    broker.add(row("o")._replace(**columns))
    (item,) = json.loads(broker.listing(PAGE, 0))
    return item


def test_item_of_a_row(tmp_path):
    item = listed(tmp_path, created_at="1700000001.23456", size=7, content_type="a/b", etag="0f")
    assert list(item.items()) == [
        ("bytes", 7),
        ("hash", "0f"),
        ("name", "o"),
        ("content_type", "a/b"),
        ("last_modified", "2023-11-14T22:13:21.234560"),
    ]


@pytest.mark.parametrize(
    ("content_type", "shown", "size"),
    [
        ("a/b; charset = x ;y", "a/b;charset = x;y", 7),
        ('a/b; note="x; y"', 'a/b;note="x; y"', 7),
        ("a/b;swift_bytes=99", "a/b", 99),
        ("a/b;swift_bytes=99; charset=x", "a/b;charset=x", 99),
        ("a/b;swift_bytes=-1", "a/b", 7),
        ("a/b;swift_bytes=", "a/b", 7),
        ("a/b;swift_bytes=²", "a/b", 7),
        ("a/b;swift_bytes=99999999999999999999999", "a/b", 2**63 - 1),
        ("a/swift_bytes=5", "a/swift_bytes=5", 7),
    ],
)
def test_content_type_and_true_size(tmp_path, content_type, shown, size):
    item = listed(tmp_path, content_type=content_type, size=7)
    assert (item["content_type"], item["bytes"]) == (shown, size)


@pytest.mark.parametrize(
    "seconds", [0, 59, 951782399, 951782400, 1709164800, 1735689599, 4107542399, 4107542400, 9999999999]
)
def test_time_is_that_of_the_timestamp(tmp_path, seconds):
    timestamp = Timestamp.from_seconds(seconds + 0.99999)
    assert listed(tmp_path, created_at=timestamp.internal)["last_modified"] == timestamp.isoformat


def test_an_offset_is_no_part_of_the_time(tmp_path):
    assert listed(tmp_path, created_at="1700000001.23456_1")["last_modified"] == "2023-11-14T22:13:21.234560"


@pytest.mark.parametrize("first_and_later", [(0, 5, 9), (1, 5, 9), (1, 0, 0), (1, 1, 5)])
def test_time_is_the_newest_of_a_row_whose_times_came_apart(tmp_path, first_and_later):
    times = [Timestamp(170000000000000 + later * 100000, later) for later in first_and_later]
    assert listed(tmp_path, created_at=encode(*times))["last_modified"] == times[-1].isoformat


def test_every_key_of_an_item_is_in_the_xml_too(tmp_path):
    item = listed(tmp_path)
    xml = to_xml_container("c", [item]).decode()
    assert [key for key in item if f"<{key}>" not in xml] == []


def test_plain_rows_are_written_without_calls_into_python(tmp_path):
    broker = make_container(tmp_path)
    broker.add_many([row("a"), row("b")._replace(created_at="1700000001.23456_1")])
    broker.database.flush()
    calls = []
    connection = connect(broker.database.location.new_path)
    sys.setprofile(lambda frame, event, _: calls.append(frame.f_code.co_name) if event == "call" else None)
    try:
        found = connection.execute(f"SELECT {JSON} FROM object").fetchall()
    finally:
        sys.setprofile(None)
        connection.close()
    assert (len(found), calls) == (2, ["execute", "fetchall"])
