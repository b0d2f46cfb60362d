"""objstore/proxy/s3/operations/listings.py: pages of objects in S3's XML."""

import json
from xml.etree import ElementTree

import pytest

from objstore.http.s3_documents import NAMESPACE
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.operations.listings import ObjectPage
from objstore.proxy.s3.protocol.rows import plain_objects
from tests.support.storage_nodes import StorageNodes
from tests.unit.proxy.s3.world import World

MD5 = "5d41402abc4b2a76b9719d911017c592"


def row(name, **more):
    return {"name": name, "hash": MD5, "bytes": 5, "last_modified": "2026-12-21T06:10:00.120000", **more}


def listed(rows, target="/photos?list-type=2", **settings):
    body = json.dumps(rows).encode()
    world = World(Response(200, {"content-type": "application/json"}, body), **settings)
    reply = world.ask("GET", target)
    assert reply.status == 200, reply.body
    return world, ElementTree.fromstring(reply.body)


def texts(root, path):
    return [
        each.text for each in root.iterfind(path.replace("/", f"/{{{NAMESPACE}}}").replace("^", f"{{{NAMESPACE}}}"))
    ]


def test_a_page_of_keys_and_prefixes():
    world, root = listed([row("a&b"), {"subdir": "x/"}], "/photos?list-type=2&delimiter=%2F&prefix=p")
    assert texts(root, "^Contents/Key") == ["a&b"]
    assert texts(root, "^Contents/ETag") == [f'"{MD5}"']
    assert texts(root, "^CommonPrefixes/Prefix") == ["x/"]
    assert texts(root, "^IsTruncated") == ["false"]
    assert texts(root, "^KeyCount") == ["2"]
    assert "prefix=p" in world.inner.last["QUERY_STRING"] and "limit=1001" in world.inner.last["QUERY_STRING"]


def test_a_page_is_never_larger_than_the_storage_api_gives():
    world, _ = listed([], max_bucket_listing="10000")
    assert "limit=10000" in world.inner.last["QUERY_STRING"]


def test_a_token_goes_on_behind_the_last_name():
    _, root = listed([row("a"), row("é"), row("z")], "/photos?list-type=2&max-keys=2")
    assert texts(root, "^IsTruncated") == ["true"]
    token = texts(root, "^NextContinuationToken")[0]
    world, _ = listed([], f"/photos?list-type=2&continuation-token={token}")
    assert "marker=%C3%A9" in world.inner.last["QUERY_STRING"]


def test_names_are_encoded_where_a_client_asks():
    _, root = listed([row("a b+c/é\x01")], "/photos?encoding-type=url")
    assert texts(root, "^Contents/Key") == ["a%20b%2Bc/%C3%A9%01"]


def test_etags_of_objects_that_are_made_of_parts():
    own = row("own", hash=f"{MD5}; s3_etag=0123-2")
    large = row("large", slo_etag=f'"{MD5}"')
    _, root = listed([own, large])
    assert texts(root, "^Contents/ETag") == ['"0123-2"', f'"{MD5}-N"']


@pytest.mark.long
def test_pages_of_container_servers_are_read_in_the_quick_way(tmp_path):
    """A key that is added to their rows, or another order, would make every page dearer."""
    names = ["a", "b c/é", "z}"]
    with StorageNodes(tmp_path) as nodes:
        client = nodes.proxy()
        assert client.put("/v1/AUTH_a/c").status == 201
        for name in names:
            assert client.put(f"/v1/AUTH_a/c/{name}".encode().decode("latin-1"), body=b"x").status == 201
        text = client.get("/v1/AUTH_a/c", query="format=json").body.decode()
        assert client.put('/v1/AUTH_a/c/"odd"', body=b"x").status == 201
        odd = client.get("/v1/AUTH_a/c", query="format=json").body.decode()
    plain = plain_objects(text)
    assert plain.names == names
    assert [column[1:] for column in ObjectPage(odd, 10, is_encoded=False).objects] == list(plain)
    assert plain_objects(odd) is None


@pytest.mark.parametrize(
    "query",
    [
        "max-keys=x",
        "max-keys=-1",
        "encoding-type=base64",
        "list-type=2&continuation-token=%25%25%25",
        "list-type=2&continuation-token=_w==",
    ],
)
def test_parameters_that_cannot_be(query):
    reply = World(Response(200, {}, b"[]")).ask("GET", f"/photos?{query}")
    assert reply.status == 400 and b"<Code>InvalidArgument</Code>" in reply.body
