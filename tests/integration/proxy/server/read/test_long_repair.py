"""A listing does not wait for the repair of a replica that is far behind or stalls, unless it needs that replica."""

import shutil
from contextlib import closing

import pytest

from objstore.replication.databases import read_repair, sender
from objstore.replication.databases.read_repair import DatabaseRepairHandlers
from objstore.runtime import green
from objstore.storage.db import live_copy
from objstore.storage.db.connection import connect
from tests.integration.proxy.server.read.test_database_quorum import CONTAINER, names, primaries  # noqa: F401
from tests.support.live_databases import when_unlocked
from tests.support.storage_nodes import Away, eventually

NAMES = [f"o{number}" for number in range(6)]


@pytest.fixture
def lagging(strong_nodes, machines, primaries, monkeypatch):  # noqa: F811
    """The database of a replica that has missed all objects, which count as many."""
    monkeypatch.setattr(sender, "_URGENT_ROWS_MAX", 2)
    monkeypatch.setattr(live_copy, "LARGE_BYTES", 0)
    with Away(strong_nodes, primaries[0], "containers"):
        for name in NAMES:
            assert machines[0].put(f"{CONTAINER}/{name}", body=b"a").status == 201
    (path,) = strong_nodes.device_root(primaries[0]).glob("*/containers/*/*/*/*.db")
    return path


def row_count(path):
    if not path.exists():
        return 0
    with closing(when_unlocked(connect, str(path))) as connection:
        return when_unlocked(connection.execute, "SELECT count(*) FROM object").fetchone()[0]


@pytest.mark.sampled
@pytest.mark.parametrize("is_lost", [False, True], ids=["behind", "lost"])
def test_the_others_serve_listings_while_a_replica_is_repaired(machines, lagging, monkeypatch, is_lost):
    if is_lost:
        shutil.rmtree(lagging.parent)
    started, may_go_on, repair = [], [], DatabaseRepairHandlers._repair_in_background

    def held(*arguments):
        started.append(True)
        while not may_go_on:
            green.sleep(0.01)
        repair(*arguments)

    def has_started():
        assert names(machines[0]) == NAMES
        return started

    monkeypatch.setattr(DatabaseRepairHandlers, "_repair_in_background", held)
    try:
        eventually(has_started, "a listing has met the replica")
        assert all(has_started() for _ in range(10)) and len(started) <= 2 and row_count(lagging) == 0
    finally:
        may_go_on.append(True)
    eventually(lambda: row_count(lagging) == len(NAMES), "the replica is complete")
    eventually(lambda: not list(lagging.parents[6].glob("**/*.tmp")), "the senders have ended")


def test_a_listing_waits_for_the_repair_if_another_replica_is_down(strong_nodes, machines, primaries, lagging):  # noqa: F811
    strong_nodes.unplug(primaries[1])
    assert {tuple(names(machines[0])) for _ in range(6)} == {tuple(NAMES)}


@pytest.fixture
def no_peer_timeout(monkeypatch):
    monkeypatch.setattr(read_repair, "PEER_TIMEOUT_S", 600.0)


@pytest.mark.long_except("receives")
@pytest.mark.parametrize("step", ["receives", "pushes", "lists again", "compares pages"])
def test_a_listing_does_not_wait_for_a_replica_that_stalls_after_its_digest(
    no_peer_timeout,
    strong_nodes,
    machines,
    primaries,  # noqa: F811
    monkeypatch,
    step,
):
    """A drive that has just received a large file responds from memory at once, and is slow at everything else."""
    if step == "compares pages":
        monkeypatch.setattr("objstore.container.handlers.read.EXACT_COUNT_MAX", 0)
    proxy, released = strong_nodes.proxy(node_timeout="600"), green.Future()
    stored, methods, stalled, results = [], [], [], []

    def stalls(kind, node, environ):
        method = environ["REQUEST_METHOD"]
        if kind != "container" or not environ["PATH_INFO"].endswith(CONTAINER[3:]) and method != "REPLICATE":
            return
        is_step = {
            "receives": method == "REPLICATE",
            "pushes": method == "SPREAD",
            "lists again": method == "GET" and "SPREAD" in methods,
            "compares pages": method == "GET" and "GET" in methods,
        }[step]
        methods.append(method)
        if is_step and node == primaries[0]:
            stalled.append(method)
            released.wait()

    def list_until_stalled():
        while not stalled:
            stored.append(f"o{len(stored):03}")
            with Away(strong_nodes, primaries[step == "pushes"], "containers"):
                assert proxy.put(f"{CONTAINER}/{stored[-1]}", body=b"a").status == 201
            methods.clear()
            strong_nodes.refuses = stalls
            listed, strong_nodes.refuses = names(proxy), lambda *_: None
        results.append(listed)

    reader = green.spawn(list_until_stalled)
    try:
        eventually(lambda: results, "the other replicas have served the listing", 60)
    finally:
        released.set(True)
        stalled.append("")
        reader.join()
    assert results == [stored]


def test_a_listing_waits_for_a_slow_repair_if_another_replica_is_down(strong_nodes, machines, primaries, lagging):  # noqa: F811
    strong_nodes.unplug(primaries[1])
    strong_nodes.refuses = lambda kind, node, environ: green.sleep(0.2 * (environ["REQUEST_METHOD"] == "SPREAD"))
    assert names(strong_nodes.proxy(concurrency_timeout="0.01")) == NAMES
