"""A POST travels as records for objects of every form, and the proxy sends the row that the servers report."""

import json
import time

import pytest

from objstore.core.policy import ErasureScheme
from objstore.object.handlers.writes import RecordCommits
from objstore.object.updates import held_rows
from objstore.proxy.server.write.batched_write import BatchedWrite
from objstore.runtime import green
from objstore.runtime.concurrency.bounded_map import bounded_map
from tests.integration.proxy.server.write import test_batched_write as batched
from tests.integration.proxy.server.write.test_batched_write import CONTAINER, PATH, async_pendings, connected_proxy
from tests.support.storage_nodes import StorageNodes, eventually

nodes = batched.nodes
IN_A_FILE = 4 << 20 | 1
CHANGE = {"X-Object-Meta-Colour": "red", "Content-Type": "new/type", "Content-Language": "de"}


def http_changes(nodes):
    changes = ("PUT", "POST", "DELETE", "UPDATE")
    return [(kind, method) for kind, _, method, *_ in nodes.seen if kind != "account" and method in changes]


def listed(proxy):
    return [(row["bytes"], row["hash"], row["content_type"]) for row in json.loads(proxy.get(CONTAINER).body)]


def stored(nodes, size=1, headers=()):
    """Returns a connected proxy that has stored the object, and the object's ETag."""
    proxy = connected_proxy(nodes)
    response = proxy.put(PATH, {"X-Object-Meta-Old": "1", "Content-Type": "a/b", **dict(headers)}, body=b"x" * size)
    assert response.status == 201
    nodes.seen.clear()
    return proxy, response.headers["etag"]


@pytest.mark.parametrize("size", [100, IN_A_FILE], ids=["packed", "file"])
@pytest.mark.parametrize("scheme", [None, ErasureScheme(2, 1)], ids=["replicas", "fragments"])
def test_a_post_and_a_delete_need_no_http_request(tmp_path, scheme, size):
    with StorageNodes(tmp_path, nodes=3, scheme=scheme) as nodes:
        nodes.proxy().put(CONTAINER)
        proxy, etag = stored(nodes, size)
        assert proxy.post(PATH, {**CHANGE, "X-Unknown": "x", "X-Object-Sysmeta-New": "x"}).status == 202
        assert proxy.post(PATH, {"X-Object-Meta-Colour": "blue", "Content-Language": "fr"}).status == 202
        read = proxy.get(PATH)
        assert [read.headers[name.lower()] for name in CHANGE] == ["blue", "new/type", "fr"]
        assert not {"x-object-meta-old", "x-unknown", "x-object-sysmeta-new"} & set(read.headers)
        assert (len(read.body), listed(proxy)) == (size, [(size, etag, "new/type")])
        assert (proxy.delete(PATH).status, proxy.get(PATH).status, listed(proxy)) == (204, 404, [])
        assert (http_changes(nodes), async_pendings(nodes)) == ([], [])


@pytest.mark.long
def test_concurrent_posts_of_one_object_leave_one_of_them(nodes):
    proxy, etag = stored(nodes)
    changes = [{"X-Object-Meta-Type": f"a/{number}", "Content-Type": f"a/{number}"} for number in range(4)]
    assert [each.status for each in bounded_map(4, lambda change: proxy.post(PATH, change), changes)] == [202] * 4
    headers = proxy.get(PATH).headers
    assert listed(proxy) == [(1, etag, headers["x-object-meta-type"])]


@pytest.mark.long
def test_a_post_of_a_missing_object_is_refused(nodes):
    proxy = connected_proxy(nodes)
    assert (proxy.post(PATH, CHANGE).status, listed(proxy)) == (404, [])


@pytest.mark.long
def test_a_post_behind_a_later_timestamp_is_retried(nodes):
    proxy, etag = stored(nodes, headers={"X-Timestamp": f"{time.time() + 100:.5f}"})
    assert (proxy.post(PATH, CHANGE).status, listed(proxy)) == (202, [(1, etag, "new/type")])


@pytest.mark.long
def test_a_post_that_ends_an_expiry_is_left_to_the_request(nodes):
    proxy, _ = stored(nodes, headers={"X-Delete-After": "1000"})
    assert proxy.post(PATH, CHANGE).status == 202
    assert "x-delete-at" not in proxy.get(PATH).headers and http_changes(nodes).count(("object", "POST")) == 3


@pytest.mark.long
def test_servers_that_do_not_know_the_record_get_the_request(nodes, monkeypatch):
    proxy, etag = stored(nodes)
    monkeypatch.setattr(RecordCommits, "_parse_post", lambda *_: None)
    assert (proxy.post(PATH, CHANGE).status, listed(proxy)) == (202, [(1, etag, "new/type")])
    assert http_changes(nodes).count(("object", "POST")) == 3


@pytest.mark.long
@pytest.mark.parametrize("outdated", range(3))
def test_the_row_of_an_outdated_replica_does_not_replace_the_current_one(nodes, outdated):
    stored(nodes)
    nodes.refuses = lambda kind, node, environ: (kind, node) == ("object", outdated)
    etag = nodes.proxy().put(PATH, body=b"newer").headers["etag"]
    nodes.refuses = lambda *_: False
    proxy = connected_proxy(nodes)
    assert (proxy.post(PATH, CHANGE).status, listed(proxy)) == (202, [(5, etag, "new/type")])
    assert http_changes(nodes) == []


def test_a_post_succeeds_without_one_drive_and_leaves_its_row_to_replication(nodes):
    proxy, etag = stored(nodes)
    nodes.unplug(0)
    assert (proxy.post(PATH, CHANGE).status, listed(proxy)) == (202, [(1, etag, "new/type")])
    assert async_pendings(nodes) == []


def test_object_servers_keep_the_row_of_a_proxy_that_fails(nodes, monkeypatch):
    monkeypatch.setattr(held_rows, "CHECK_S", 0.01)
    proxy, _ = stored(nodes)

    def fail(*_):
        proxy.app._services.caller.pool.close()
        raise green.GreenletExit

    monkeypatch.setattr(BatchedWrite, "send_row", fail)
    with pytest.raises(green.GreenletExit):
        proxy.post(PATH, CHANGE)
    eventually(lambda: len(async_pendings(nodes)) >= 3, "every replica has stored the row")
    assert all(b"new/type" in path.read_bytes() for path in async_pendings(nodes))
