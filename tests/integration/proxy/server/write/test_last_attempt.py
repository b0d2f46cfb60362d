"""A POST or DELETE that meets a later write is retried. Its last attempt is in doubt, and gets no definite refusal."""

from contextlib import ExitStack

import pytest

from objstore.proxy.server.handlers import object_change, object_write
from tests.support.packed import write_only_files
from tests.support.storage_nodes import Away, StorageNodes

PATH = "/v1/AUTH_a/c/o"


@pytest.fixture(autouse=True)
def objects_are_files(monkeypatch):
    """These tests exchange or inspect the objects of a running server."""
    write_only_files(monkeypatch)


def fall_behind_a_post(nodes, proxy, monkeypatch, lagging, is_last):
    """Gives the next write a timestamp that precedes a POST, which the first `lagging` nodes have missed."""
    proxy.put("/v1/AUTH_a/c")
    proxy.put(PATH, body=b"old")
    began = proxy.app._services.clock.now()
    with ExitStack() as stack:
        for node in range(lagging):
            stack.enter_context(Away(nodes, node))
        assert proxy.post(PATH).status == 202
    monkeypatch.setattr(object_write, "timestamp_of", lambda *_: began)
    if is_last:
        monkeypatch.setattr(object_change, "CONTENTION_TIMEOUT_S", -1)


@pytest.mark.sampled
@pytest.mark.parametrize("is_last", [False, True])
@pytest.mark.parametrize(("replicas", "lagging"), [(3, 0), (3, 1), (4, 1), (5, 2)])
def test_a_delete_below_a_post_is_never_refused(tmp_path, monkeypatch, replicas, lagging, is_last):
    with StorageNodes(tmp_path, replicas, replicas).decline_write_channels() as nodes:
        proxy = nodes.proxy()
        fall_behind_a_post(nodes, proxy, monkeypatch, lagging, is_last)
        assert proxy.delete(PATH).status == (503 if is_last else 204)
        nodes.refuses = lambda kind, node, _: kind == "object" and node >= replicas - lagging
        if not (is_last and lagging):
            assert nodes.proxy().get(PATH).status == (200 if is_last else 404)


@pytest.mark.sampled
@pytest.mark.parametrize("is_last", [False, True])
@pytest.mark.parametrize("lagging", [0, 1])
def test_a_post_below_another_is_never_refused(tmp_path, monkeypatch, lagging, is_last):
    with StorageNodes(tmp_path, 3).decline_write_channels() as nodes:
        proxy = nodes.proxy()
        fall_behind_a_post(nodes, proxy, monkeypatch, lagging, is_last)
        assert proxy.post(PATH, {"Content-Type": "text/late"}).status == (503 if is_last else 202)
        assert is_last or proxy.head(PATH).headers["content-type"] == "text/late"
