"""proxy/adapter/listing_rows.py: listings pass between filters as rows."""

import json

import pytest

from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.listing_rows import ListingRows, rows_of
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import call
from objstore.proxy.adapter.listing_rows import rewrite_listing
from tests.support.pipeline import make_environ

LISTING = b'[{"name":"a","hash":"0f; x=1"},{"name":"b","hash":"0f"}]'


def counting(inner, mark=b"x=1"):
    """A filter that adds one to the `count` of each row."""

    def change(row):
        row["count"] = row.get("count", 0) + 1

    return lambda environ, start: rewrite_listing(inner, environ, start, mark, change)


def answer(app, **facts):
    environ = make_environ("GET", "/v1/a/c", **facts)
    found = call(app, environ)
    assert environ.get(keys.ACCEPTS_ROWS, False) == facts.get(keys.ACCEPTS_ROWS, False)
    return found


@pytest.fixture
def listing():
    return Response(200, {"content-type": "application/json"}, LISTING)


def test_a_listing_without_the_mark_passes_byte_for_byte(listing):
    found = answer(counting(listing, b"y=1"), **{keys.ACCEPTS_ROWS: True})
    assert found.headers["content-length"] == str(len(LISTING))
    assert found.read(1000) == LISTING


def test_the_outermost_writes_json_with_its_length(listing):
    found = answer(counting(counting(listing)))
    body = found.read(1000)
    assert [row["count"] for row in json.loads(body)] == [2, 2]
    assert found.headers["content-length"] == str(len(body))


def test_who_takes_rows_gets_them_and_others_read_json(listing):
    found = answer(counting(listing), **{keys.ACCEPTS_ROWS: True})
    assert isinstance(found.body, ListingRows) and "content-length" not in found.headers
    assert json.loads(found.read(1000)) == rows_of(found)


def test_an_error_passes():
    found = answer(counting(Response(404, {"content-type": "text/html"}, b"gone")))
    assert (found.status, found.read(1000)) == (404, b"gone")
