"""core/wire/container_update.py: one server parses what another sends."""

import json

import pytest

from objstore.core.errors import BadRequest
from objstore.core.wire import container_update
from objstore.core.wire.container_update import ContainerUpdate, OriginatingRequest, Redirect
from objstore.storage.db.replication.wire_rows import object_row_of
from tests.support.objects import ts

NAMES = ("AUTH_a", "c", "o ü")
PUT = ContainerUpdate("PUT", *NAMES, 2, ts(5), 3, "text/\xc3\xbc", "e" * 32, cause=OriginatingRequest("tx", "PUT x"))
ROWS = {
    "PUT": PUT,
    "POST": PUT._replace(content_type_timestamp=ts(6), meta_timestamp=ts(7)),
    "DELETE": ContainerUpdate("DELETE", *NAMES, 0, ts(5)),
}


@pytest.mark.parametrize("row", ROWS.values(), ids=ROWS)
def test_a_row_is_read_as_it_was_sent(row):
    assert container_update.decode(row.op, NAMES, row.headers().get, row.policy_index) == row


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("x-timestamp", None), ("x-timestamp", "soon"), ("x-size", None), ("x-size", "many"), ("x-size", "-1"),
        ("x-size", str(1 << 63)), ("x-size", "9" * 5000), ("x-content-type", None), ("x-etag", None),
        ("x-content-type-timestamp", "soon"), ("x-meta-timestamp", ""),
    ],
)  # fmt: skip
def test_headers_that_make_no_row_are_refused(name, value):
    headers = {**PUT.headers(), name: value}
    with pytest.raises(BadRequest, match=f"(?i){name}"):
        container_update.decode("PUT", NAMES, headers.get, 0)


def test_the_largest_size_there_is():
    headers = {**PUT.headers(), "x-size": str((1 << 63) - 1)}
    assert container_update.decode("PUT", NAMES, headers.get, 0).size == (1 << 63) - 1


def test_several_rows_are_one_request():
    headers, body = container_update.update_request([PUT, ROWS["DELETE"]._replace(timestamp=ts(9))])
    assert headers == {
        "content-type": "application/json",
        "x-timestamp": ts(9).internal,
        "x-backend-storage-policy-index": "2",
        "x-trans-id": "tx",
    }
    rows = [object_row_of(item) for item in json.loads(body)]
    assert [(row.name, row.size, row.content_type, row.deleted, row.storage_policy_index) for row in rows] == [
        ("o ü", 3, "text/ü", 0, 2),
        ("o ü", 0, "application/deleted", 1, 0),
    ]


def test_a_redirect_is_followed_to_the_shard():
    redirect = Redirect(".shards_a/c-1 x", ts(5))
    headers = container_update.redirect_headers(redirect, "o/ü")
    assert headers["location"] == "/.shards_a/c-1%20x/o/%C3%BC"
    assert container_update.redirect_of(headers) == redirect


@pytest.mark.parametrize(
    ("kept", "sent", "expected"),
    [
        ({}, {}, (5, "text/plain", "e")),
        ({}, {"size": "9", "etag": "x", "content-type": "a/b"}, (9, "a/b", "x")),
        ({"size": "7", "etag": "k"}, {"size": "9", "etag": "x"}, (7, "text/plain", "k")),
        ({"size": "many"}, {}, (5, "text/plain", "e")),
    ],
    ids=["as it is", "sent", "what is kept wins", "no size"],
)
def test_a_row_says_what_the_object_wants_listed(kept, sent, expected):
    stored = {"content-type": "text/plain", "etag": "e"}
    stored |= {container_update.KEPT_OVERRIDE + name: value for name, value in kept.items()}
    headers = {container_update.SENT_OVERRIDE + name: value for name, value in sent.items()}
    assert container_update.listing_values(5, stored, headers.get) == expected
