"""During a move, a new version has promises in both policies, but is stored in only one of them."""

from contextlib import closing

import pytest

from objstore.proxy.server.consistency.promises import PROMISE_SPREAD_S, PromiseRound
from objstore.proxy.server.entries.promises import KeyPromises
from objstore.runtime import green
from objstore.storage.promises import Promise
from tests.support.moves import MoveWorld
from tests.support.storage_nodes import StorageNodes

_ENABLED = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
_POLICY = "HTTP_X_BACKEND_STORAGE_POLICY_INDEX"


@pytest.fixture
def world(tmp_path):
    with StorageNodes(tmp_path, 3) as nodes:
        with closing(MoveWorld(nodes)) as made:
            yield made


@pytest.fixture
def bucket(world):
    """A versioned bucket on its way from gold to silver, which receives the new versions."""
    name = world.s3.bucket()
    assert world.s3("PUT", name, query={"versioning": ""}, body=_ENABLED).status == 200
    world.start(name, "silver")
    world.advance(name)
    return name


def put(world, bucket, body):
    reply = world.s3("PUT", bucket, "key", body=body)
    assert reply.status == 200, reply.body
    return reply.headers["x-amz-version-id"]


def test_a_version_survives_the_expiry_of_its_promises_in_the_other_policy(world, bucket, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(PromiseRound, "withdraw", lambda *_: None)  # The releases are lost.
        version = put(world, bucket, b"acknowledged")
    monkeypatch.setattr(Promise, "blocks_others", lambda promise, _: promise.timestamp.normal != version)
    # One drive of gold is silent about the key's entries, so gold alone cannot tell what has become of the write.
    silent = ("object", 0, "GET", "0")
    world.nodes.refuses = lambda kind, node, asked: (kind, node, asked["REQUEST_METHOD"], asked.get(_POLICY)) == silent

    put(world, bucket, b"next")

    world.nodes.refuses = lambda *_: False
    world.finish(bucket)
    assert world.s3("GET", bucket, "key", query={"versionId": version}).body == b"acknowledged"
    assert version in world.s3("GET", bucket, query={"versions": ""}).texts("VersionId")


def test_promises_that_two_policies_gave_too_far_apart_are_not_used(world, bucket, monkeypatch):
    acquire, monotonic, requested = KeyPromises.acquire, green.monotonic, []

    def recording(promises, stamp, *arguments):
        requested.append(stamp.normal)
        return acquire(promises, stamp, *arguments)

    monkeypatch.setattr(KeyPromises, "acquire", recording)
    # The proxy is paused between the first policy and the second.
    monkeypatch.setattr(green, "monotonic", lambda: monotonic() + (PROMISE_SPREAD_S + 0.1) * (len(requested) > 1))

    assert put(world, bucket, b"body") == requested[-1]
    assert len(requested) == 4
