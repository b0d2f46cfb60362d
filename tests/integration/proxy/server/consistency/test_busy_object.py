"""Concurrent unconditional writes of one object succeed on a healthy cluster."""

import random

import pytest

from objstore.core.policy import ErasureScheme
from objstore.proxy.server.handlers import object_write
from objstore.runtime import green
from objstore.runtime.concurrency.bounded_map import bounded_map
from tests.support.packed import write_only_files
from tests.support.storage_nodes import Away, StorageNodes

SCHEMES = {"replicas": None, "2+2": ErasureScheme(2, 2)}


@pytest.fixture(autouse=True)
def objects_are_files(monkeypatch):
    """These tests exchange or inspect the objects of a running server."""
    write_only_files(monkeypatch)


@pytest.mark.long
@pytest.mark.parametrize("scheme", SCHEMES)
def test_concurrent_posts_all_succeed(tmp_path, scheme):
    delays = random.Random(1)
    with StorageNodes(tmp_path, scheme=SCHEMES[scheme]) as nodes:
        proxy = nodes.proxy()
        path = f"{proxy.new_container()}/o"
        proxy.put(path, body=b"x")
        nodes.refuses = lambda *_: green.sleep(delays.random() * 0.004)
        statuses = bounded_map(20, lambda n: proxy.post(path, {"X-Object-Meta-N": str(n)}).status, range(30))
        assert set(statuses) == {202}


@pytest.mark.parametrize(("method", "status"), [("POST", 202), ("DELETE", 204)])
def test_a_write_that_half_of_the_drives_accept_precedes_the_write_that_the_others_have(
    tmp_path, monkeypatch, method, status
):
    with StorageNodes(tmp_path, scheme=SCHEMES["2+2"]).decline_write_channels() as nodes:
        proxy = nodes.proxy()
        path = f"{proxy.new_container()}/o"
        proxy.put(path, body=b"old")
        began = proxy.app._services.clock.now()
        with Away(nodes, 0), Away(nodes, 1):
            proxy.put(path, body=b"concurrent")
        monkeypatch.setattr(object_write, "timestamp_of", lambda *_: began)
        assert proxy.request(method, path, {"X-Object-Meta-N": "1"}).status == status
        found = proxy.get(path)
        is_applied = found.status == 404 if method == "DELETE" else found.headers.get("x-object-meta-n") == "1"
        assert is_applied or found.body == b"concurrent"


def test_a_post_that_half_of_the_drives_accept_precedes_the_delete_that_the_others_have(tmp_path, monkeypatch):
    with StorageNodes(tmp_path, scheme=SCHEMES["2+2"]).decline_write_channels() as nodes:
        proxy = nodes.proxy()
        path = f"{proxy.new_container()}/o"
        proxy.put(path, body=b"old")
        began = proxy.app._services.clock.now()
        with Away(nodes, 0), Away(nodes, 1):
            proxy.delete(path)
        monkeypatch.setattr(object_write, "timestamp_of", lambda *_: began)
        assert proxy.post(path, {"X-Object-Meta-N": "1"}).status == 202
