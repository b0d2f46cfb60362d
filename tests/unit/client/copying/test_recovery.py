"""The versions of a listing are matched with the writes that have stored them."""

import pytest

from objstore.client.copying.records import CopyRecord
from objstore.client.copying.recovery import owners_of
from objstore.client.copying.version import ListedObject


def write(name, etag, id="", twins=""):
    return CopyRecord(name, 0, "", etag, id, twins=twins.split())


@pytest.mark.parametrize(
    ("versions", "writes", "owners"),
    [
        pytest.param("1:z", [write("a", "x", "1")], {"1": "a"}, id="an id is proof without the ETag"),
        pytest.param("null:z", [write("a", "x", "null")], {}, id="the null version was replaced"),
        pytest.param("null:y", [write("a", "x", "null"), write("b", "y")], {"null": "b"}, id="we replaced it"),
        pytest.param("1:x", [write("a", "x", "1"), write("b", "x")], {"1": "a"}, id="request lost"),
        pytest.param("1:x 2:x", [write("a", "x")], {"1": "a"}, id="a write stores one version"),
        pytest.param("1:x 2:x", [write("a", "x", twins="1")], {"2": "a"}, id="a twin is older than the write"),
        pytest.param("1:x", [write("a", "x"), write("b", "x")], {"1": "b"}, id="the later write takes precedence"),
        pytest.param("2:x 1:x", [write("a", "x"), write("b", "x")], {"1": "a", "2": "b"}, id="both writes arrived"),
    ],
)
def test_a_version_belongs_to_the_write_that_has_stored_it(versions, writes, owners):
    listed = [ListedObject("key", *word.split(":"), 0, 0) for word in versions.split()]
    assert {version.id: each.source_id for version, each in owners_of(listed, writes).items()} == owners
