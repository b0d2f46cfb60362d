"""A PUT has the timestamp of a failed one, which is on the primary that it cannot reach."""

import pytest

from objstore.core.policy import ErasureScheme
from objstore.proxy.server.handlers import object_write
from tests.support.object_filters import FilteredClient
from tests.support.storage_nodes import StorageNodes


@pytest.mark.parametrize("settings", [{}, {"x-versions-enabled": "true"}], ids=["plain", "versioned"])
def test_reads_return_the_acknowledged_put(tmp_path, monkeypatch, settings):
    with StorageNodes(tmp_path, nodes=3) as nodes:

        def put(body, reached):
            nodes.refuses = lambda kind, node, environ: kind == "object" and node not in reached
            return FilteredClient(nodes.proxy()).put(path, body=body).status

        path = f"{FilteredClient(nodes.proxy()).new_container(settings)}/o"
        stamp = nodes.proxy().app._services.clock.now()
        monkeypatch.setattr(object_write, "timestamp_of", lambda *_: stamp)
        assert (put(b"loser", {0}), put(b"winner", {1, 2})) == (503, 201)
        nodes.refuses = lambda kind, node, environ: (kind, node) == ("object", 2)
        reader = FilteredClient(nodes.proxy())
        assert {reader.get(path).body for _ in range(12)} == {b"winner"}


@pytest.mark.parametrize(
    ("settings", "reached", "size"),
    [({}, {1, 2, 3}, 6), ({"x-versions-enabled": "true"}, {0, 1, 2, 3}, 3_000_000)],
    ids=["unreachable", "refusing a large version"],
)
def test_a_fragment_of_the_failed_put_does_not_decide_a_head(tmp_path, monkeypatch, settings, reached, size):
    with StorageNodes(tmp_path, scheme=ErasureScheme(2, 2)) as nodes:

        def put(body, reached):
            nodes.refuses = lambda kind, node, environ: kind == "object" and node not in reached
            return FilteredClient(nodes.proxy()).put(path, body=body).status

        path = f"{FilteredClient(nodes.proxy()).new_container(settings)}/o"
        stamp = nodes.proxy().app._services.clock.now()
        monkeypatch.setattr(object_write, "timestamp_of", lambda *_: stamp)
        assert (put(b"loser", {0}), put(bytes(size), reached)) == (503, 201)
        nodes.refuses = lambda kind, node, environ: False
        reader = FilteredClient(nodes.proxy())
        assert {reader.head(path).headers["content-length"] for _ in range(24)} == {str(size)}
        assert reader.get(path).body == bytes(size)


def test_only_the_first_put_that_misses_a_primary_is_stored_twice(tmp_path):
    with StorageNodes(tmp_path, nodes=3) as nodes:
        proxy = FilteredClient(nodes.proxy())
        path, offsets = f"{proxy.new_container()}/o", []
        nodes.refuses = lambda kind, node, environ: (kind, node) == ("object", 0)
        for _ in range(2):
            assert proxy.put(path, body=b"a").status == 201
            offsets.append(int(proxy.head(path).headers["x-backend-timestamp"].partition("_")[2], 16))
        assert offsets[0] == 1 < offsets[1]
