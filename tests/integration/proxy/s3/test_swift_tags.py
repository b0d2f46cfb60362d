"""proxy/s3/swift_tags.py: object and container tags for clients of the Swift API."""

import itertools
import json

import pytest

from objstore.proxy.s3.settings import S3Settings
from objstore.proxy.s3.swift_tags import SwiftTags
from tests.support.object_filters import FilteredClient

_numbers = itertools.count()


class Photos:
    """A container of a name that no bucket can have, with an object a/cat."""

    def __init__(self, client):
        self._client = client
        self._path = f"/v1/AUTH_a/My Photos {next(_numbers)}"
        assert self("PUT").status == 201
        assert self("PUT", "/a/cat", {"x-object-meta-colour": "red"}, b"x").status == 201

    def __call__(self, method, name="", headers=(), body=b"", query=""):
        return self._client.request(method, self._path + name, headers, body, query)

    def tags_of(self, name, query=""):
        answer = self("GET", query=f"tags-of={name}{query}")
        assert answer.status == 200
        return json.loads(answer.body)

    def tag(self, name, tags, query=""):
        body = tags if isinstance(tags, bytes) else json.dumps(tags).encode()
        return self("POST", body=body, query=f"tags-of={name}{query}")


@pytest.fixture
def photos(nodes):
    return Photos(FilteredClient(nodes.proxy(), outside=lambda app: SwiftTags(app, S3Settings())))


@pytest.mark.long
@pytest.mark.parametrize("name", ["a/cat", ""], ids=["object", "container"])
def test_a_set_replaces_the_one_before(photos, name):
    assert photos.tags_of(name) == {}
    for wanted in ({"project": "moon", "größe": ""}, {"project": "sun"}, {}):
        assert photos.tag(name, wanted).status == 200
        assert photos.tags_of(name) == wanted


def test_what_else_is_known_of_the_object_stays(photos):
    photos.tag("a/cat", {"a": "b"})
    answer = photos("GET", "/a/cat")
    assert (answer.body, answer.headers["x-object-meta-colour"]) == (b"x", "red")


BAD = {
    "eleven": {str(number): "" for number in range(11)},
    "long value": {"a": "v" * 257},
    "number": {"a": 1},
    "list": [],
    "twice": b'{"a": "1", "a": "2"}',
    "no JSON": b"{",
    "nested": b"[" * 100_000,
    "nothing": b"",
}


@pytest.mark.sampled
@pytest.mark.parametrize("tags", BAD.values(), ids=BAD)
def test_what_is_no_set_changes_nothing(photos, tags):
    photos.tag("a/cat", {"a": "b"})
    assert photos.tag("a/cat", tags).status == 400
    assert photos.tags_of("a/cat") == {"a": "b"}


def test_a_container_takes_fifty(photos):
    fifty = {f"{number:02}": "" for number in range(50)}
    assert photos.tag("", fifty).status == 200
    assert photos.tag("", fifty | {"one more": ""}).status == 400
    assert photos.tags_of("") == fifty


@pytest.mark.long
@pytest.mark.parametrize("method", ["GET", "POST"])
def test_of_what_is_not_there_nobody_has_tags(photos, method):
    assert photos(method, body=b"{}", query="tags-of=dog").status == 404
    photos("DELETE", "/a/cat")
    photos("DELETE")
    assert photos(method, body=b"{}", query="tags-of=").status == 404


@pytest.mark.long
def test_a_version_has_tags_of_its_own(photos):
    photos("POST", headers={"x-versions-enabled": "true"})
    first, second = (photos("PUT", "/o", body=body).headers["x-object-version-id"] for body in (b"1", b"2"))
    assert photos.tag("o", {"a": "old"}, f"&version-id={first}").status == 200
    assert (photos.tags_of("o"), photos.tags_of("o", f"&version-id={second}")) == ({}, {})
    assert photos.tags_of("o", f"&version-id={first}") == {"a": "old"}


def test_a_listing_that_has_the_word_in_a_name_stays_one(photos):
    rows = json.loads(photos("GET", query="format=json&prefix=tags-of").body)
    assert rows == []
