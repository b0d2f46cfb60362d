"""A conditional write that the servers refuse must not block the next one until its promises expire."""

import pytest

from objstore.core.policy import ErasureScheme
from objstore.http.wsgi.environ import CONDITION
from tests.support.storage_classes import ClassWorld
from tests.support.storage_nodes import StorageNodes

TAGGING = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"


@pytest.fixture(scope="module", params=[None, ErasureScheme(2, 2)], ids=["3x", "2+2"])
def nodes(request, tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), scheme=request.param) as running:
        yield running


@pytest.fixture
def world(nodes, monkeypatch):
    monkeypatch.setattr("objstore.proxy.server.consistency.conditional_write.CONTENTION_TIMEOUT_S", 3.0)
    monkeypatch.setattr("objstore.storage.promises.HELD_S", 600.0)
    return ClassWorld(nodes)


@pytest.mark.parametrize("versioning", [None, "Suspended"])
def test_tagging_applies_to_the_body_that_has_replaced_a_public_object_since_its_read(world, versioning):
    bucket = world.bucket(versioning=versioning)
    assert world.s3("PUT", bucket, "k", headers={"x-amz-acl": "public-read"}, body=b"old").status == 200

    def replace_once(environ):
        if environ["REQUEST_METHOD"] == "POST" and environ["PATH_INFO"].endswith("/k"):
            world.s3.swift.faults.remove(replace_once)
            world.put(bucket, "k", b"new")

    world.s3.swift.faults.append(replace_once)
    assert world.s3("PUT", bucket, "k", query={"tagging": ""}, body=TAGGING).status == 200
    assert replace_once not in world.s3.swift.faults
    assert world.s3("GET", bucket, "k", query={"tagging": ""}).texts("Value") == ["b"]
    assert b"AllUsers" not in world.s3("GET", bucket, "k", query={"acl": ""}).body


def test_a_deletion_with_the_wrong_expiry_time_is_refused_and_blocks_nothing(nodes, world):
    proxy, bucket = nodes.proxy(), world.bucket()
    world.put(bucket, "k", b"old")
    path, conditional = f"/v1/AUTH_a/{bucket}/k", {CONDITION: lambda: None}
    assert proxy.request("DELETE", path, {"x-if-delete-at": "1900000000"}, environ=conditional).status == 412
    assert proxy.request("DELETE", path, environ=conditional).status == 204
