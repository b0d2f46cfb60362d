"""A program for release 0.4 gives a replica the rights of its sender as one function of an action."""

import pytest

from objstore.http.wsgi.response import page
from objstore.object_layer.replicas.merge import IncomingReplica
from objstore.s3.operations import replicas
from tests.support.replicas import ReplicaBucket, site_with_own_secrets
from tests.support.storage_nodes import StorageNodes


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), nodes=1, replicas=1) as nodes:
        yield site_with_own_secrets(nodes.proxy())


CHANGES = {
    "s3:ReplicateObject": lambda source, version: source.put(b"newer"),
    "s3:ReplicateTags": lambda source, version: source.tag(version, "a"),
    "s3:ReplicateDelete": lambda source, version: source.delete(version),
}


@pytest.mark.parametrize("action", CHANGES)
def test_a_merge_needs_the_action_of_its_effect_and_none_of_a_client(site, monkeypatch, action):
    def take(change, is_refused):
        def released(version, *_):
            return IncomingReplica(version, lambda asked: page(403) if is_refused(asked) else None)

        monkeypatch.setattr(replicas, "IncomingReplica", released)
        return target.take(source, change)

    source, target = ReplicaBucket(site), ReplicaBucket(site)
    version = source.put()
    assert take(version, lambda asked: False) == ["applied"]
    before, change = target.source.versions("k"), CHANGES[action](source, version)
    assert (take(change, lambda asked: asked == action), target.source.versions("k")) == (["refused"], before)
    assert take(change, lambda asked: asked not in (action, "s3:ReplicateObject")) == ["applied"]
    assert target.history() == source.history()
