"""Requests over real storage servers while the rings gain replicas, also through a proxy that has missed them."""

import shutil
from itertools import product

import pytest

from objstore.backend.consistency.sync_state import mark_stale
from objstore.proxy.server.app import app_factory
from objstore.proxy.server.nodes.order import NodeOrder
from objstore.proxy.server.read import object_quorum
from objstore.runtime.disk.fs import Fs
from tests.integration.proxy.server.test_voters import CONTAINER, PATH, A, B, C, assign, away, nodes, restart  # noqa: F401
from tests.support.storage_nodes import KINDS, ProxyClient


def grow(nodes, before, after):  # noqa: F811
    """Stores an object on the first primaries, changes the rings, and returns a proxy that still has the first."""
    assign(nodes.directory, before)
    shutil.copytree(nodes.directory, own := nodes.directory / "late", ignore=shutil.ignore_patterns("node*"))
    restart(nodes, before)
    nodes.proxy().put(CONTAINER)
    assert nodes.proxy().put(PATH, body=b"old").status == 201
    assign(nodes.directory, after)
    return ProxyClient(app_factory({"swift_dir": str(own)}, **nodes.proxy_settings))


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("before", "after"),
    [((A,), (A, B, C)), ((A, B), (A, B, C)), ((A,), (B,))],
    ids=["one to three", "two to three", "moved"],
)
def test_a_proxy_whose_quorums_are_outdated_neither_reads_nor_acknowledges(nodes, before, after):  # noqa: F811
    late = grow(nodes, before, after)
    assert late.get(PATH).body == b"old"
    for number, kind in product((A, B, C), KINDS):
        nodes.cut(number, kind, restart=True)
    requests = [("GET", PATH), ("GET", CONTAINER), ("POST", CONTAINER), ("PUT", PATH), ("POST", PATH), ("DELETE", PATH)]
    assert [late.request(method, path, {}, b"").status for method, path in requests] == [503] * len(requests)


@pytest.mark.long
def test_an_upload_that_began_with_fewer_replicas_is_not_acknowledged(nodes):  # noqa: F811
    late = grow(nodes, (A,), (A, B))
    for kind in "account", "container":
        shutil.copy(nodes.directory / "late" / f"{kind}.ring.gz", nodes.directory)
    restart(nodes, (A, B))
    assert late.get(CONTAINER).status == 200
    assert [late.put(PATH, body=bytes(size)).status for size in (1, 2_000_000)] == [503, 503]


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("method", "path", "status"),
    [
        ("PUT", PATH, 201),
        ("POST", PATH, 202),
        ("DELETE", PATH, 204),
        ("POST", CONTAINER, 204),
        ("PUT", CONTAINER + "2", 201),
    ],
)
def test_a_write_succeeds_while_the_second_replica_is_empty(nodes, monkeypatch, method, path, status):  # noqa: F811
    grow(nodes, (A,), (A, B))
    mark_stale(Fs(), nodes.device_root(B) / f"sd{B}")
    restart(nodes, (A, B))
    # A read that is sent to the empty replica first would fill it.
    monkeypatch.setattr(NodeOrder, "voting", lambda _, ring, partition: list(ring.members(partition)))
    assert nodes.proxy().request(method, path, {}, b"").status == status


def test_a_second_replica_that_is_still_empty_hides_nothing_and_delays_no_read(nodes, monkeypatch):  # noqa: F811
    grow(nodes, (A,), (A, B))
    mark_stale(Fs(), nodes.device_root(B) / f"sd{B}")
    restart(nodes, (A, B))
    proxy = nodes.proxy()
    nodes.refuses = lambda kind, node, environ: kind == "object" and environ["REQUEST_METHOD"] == "SPREAD"
    assert proxy.get(PATH).status == 503, "a recent write may still be aborted"
    monkeypatch.setattr(object_quorum, "_IN_FLIGHT_S", 0.0)
    assert {proxy.get(PATH).body for _ in range(6)} == {b"old"}
    assert all(b'"name":"o"' in proxy.get(CONTAINER).body for _ in range(6))
    away(nodes, A)
    assert (proxy.get(PATH).status, proxy.get(CONTAINER).status) == (503, 503)
