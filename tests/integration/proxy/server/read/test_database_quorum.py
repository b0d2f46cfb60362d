"""Strongly consistent reads of accounts and containers, over real storage servers and through several proxies."""

import json
from contextlib import closing

import pytest

from objstore.backend.peers.exchange import BackendRequest
from objstore.proxy.server.read.primary_calls import PrimaryCalls
from objstore.proxy.server.write.update_targets import plan_without_targets
from objstore.runtime import green
from objstore.storage.db.connection import connect
from objstore.storage.db.database import STALE_READ_WAIT_S
from tests.support.live_databases import when_unlocked
from tests.support.storage_nodes import Away, StorageNodes, eventually

CONTAINER = "/v1/AUTH_a/c"
COLOUR = "x-container-meta-colour"


@pytest.fixture
def primaries(machines):
    return [node.id for node in machines[0].app._services.container_place("AUTH_a", "c").primaries]


def names(proxy, query=""):
    return [row["name"] for row in json.loads(proxy.request("GET", CONTAINER, query=query).body)]


@pytest.mark.long
def test_every_listing_has_what_one_replica_missed(strong_nodes, machines, primaries):
    proxy = machines[0]
    for number, missing in enumerate(primaries):
        with Away(strong_nodes, missing, "containers"):
            assert proxy.put(f"{CONTAINER}/o{number}", body=b"a").status == 201
    assert {tuple(names(proxy)) for _ in range(6)} == {("o0", "o1", "o2")}
    with Away(strong_nodes, primaries[0], "containers"):
        proxy.delete(f"{CONTAINER}/o1")
    assert {tuple(names(proxy)) for _ in range(6)} == {("o0", "o2")}


@pytest.mark.long
def test_a_large_container_is_repaired_only_if_the_page_differs(strong_nodes, machines, primaries, monkeypatch):
    monkeypatch.setattr("objstore.container.handlers.read.EXACT_COUNT_MAX", 0)
    proxy = machines[0]
    assert proxy.put(f"{CONTAINER}/a", body=b"a").status == 201
    for number, missing in enumerate(primaries):
        with Away(strong_nodes, missing, "containers"):
            assert proxy.put(f"{CONTAINER}/o{number}", body=b"a").status == 201
    repairs = len(strong_nodes.asked("container", "SPREAD"))
    assert {tuple(names(proxy, "limit=1")) for _ in range(6)} == {("a",)}
    assert len(strong_nodes.asked("container", "SPREAD")) == repairs
    assert not [name for name in proxy.get(CONTAINER).headers if "digest" in name]
    with Away(strong_nodes, primaries[0], "containers"):
        proxy.delete(f"{CONTAINER}/a")
    assert {tuple(names(proxy, "limit=2")) for _ in range(6)} == {("o0", "o1")}


@pytest.mark.long
def test_a_listing_waits_for_the_rows_of_a_replica_whose_writer_is_busy(strong_nodes, machines, primaries):
    proxy = machines[0]
    with Away(strong_nodes, primaries[1], "containers"):
        assert proxy.put(f"{CONTAINER}/o", body=b"a").status == 201
    strong_nodes.unplug(primaries[2])
    (path,) = strong_nodes.device_root(primaries[0]).glob("*/containers/*/*/*/*.db")
    with closing(when_unlocked(connect, str(path))) as writer:
        when_unlocked(writer.execute, "BEGIN IMMEDIATE")
        readers = [green.spawn(names, proxy) for _ in range(12)]
        green.sleep(3 * STALE_READ_WAIT_S)  # Any other read would have given up by now.
    assert [reader.join() for reader in readers] == [["o"]] * 12


@pytest.mark.parametrize(("kind", "path", "name"), [("containers", CONTAINER, "o"), ("accounts", "/v1/AUTH_a", "c2")])
def test_a_listing_waits_for_the_rows_of_the_only_replica_if_its_writer_is_busy(tmp_path, kind, path, name):
    with StorageNodes(tmp_path, nodes=1, replicas=1) as nodes:
        proxy = nodes.proxy()
        eventually(lambda: proxy.put(CONTAINER).status in (201, 202), "the container is created")
        nodes.merge_pending_rows()
        assert proxy.put(f"{path}/{name}", body=b"").status == 201
        (file,) = nodes.device_root(0).glob(f"*/{kind}/*/*/*/*.db")
        with closing(when_unlocked(connect, str(file))) as writer:
            when_unlocked(writer.execute, "BEGIN IMMEDIATE")
            reader = green.spawn(proxy.get, path)
            green.sleep(3 * STALE_READ_WAIT_S)  # Any other read would have given up by now.
        response = reader.join()
        assert name in [row["name"] for row in json.loads(response.body)]
        assert not [header for header in (*response.headers, *proxy.head(path).headers) if "digest" in header]


@pytest.mark.parametrize(("method", "path"), [("GET", CONTAINER), ("HEAD", CONTAINER), ("GET", "/v1/AUTH_a")])
def test_a_read_does_not_wait_for_a_hung_drive_of_a_responsive_server(strong_nodes, machines, method, path):
    proxy, hung, released = strong_nodes.proxy(node_timeout="600"), [], green.Future()

    def hangs_once(kind, node, environ):
        if environ["REQUEST_METHOD"] == method and environ["PATH_INFO"].endswith(path[3:]) and not hung:
            hung.append(node)
            released.wait()

    assert proxy.put(f"{CONTAINER}/o", body=b"a").status == 201
    strong_nodes.refuses, statuses = hangs_once, []
    reader = green.spawn(lambda: statuses.append(proxy.request(method, path).status))
    try:
        eventually(lambda: statuses, "the other replicas have served the read")
    finally:
        released.set(True)
        reader.join()
    assert hung and statuses[0] in (200, 204)


def test_a_late_listing_does_not_replace_the_one_after_a_repair(strong_nodes, machines, primaries):
    proxy, listed, repaired = strong_nodes.proxy(node_timeout="600"), [], green.Future()
    for number, missing in enumerate(primaries):
        with Away(strong_nodes, missing, "containers"):
            assert proxy.put(f"{CONTAINER}/o{number}", body=b"a").status == 201

    def delays(kind, node, environ):
        if (kind, environ["REQUEST_METHOD"]) == ("container", "GET"):
            listed.append(node)
            if len(listed) == 1:
                repaired.wait()
            elif len(listed) == 3:
                repaired.set(True)
                green.sleep(0.1)  # The first replica, which lacks a row, responds before this one.

    strong_nodes.refuses = delays
    assert names(proxy) == ["o0", "o1", "o2"] and len(listed) >= 3


@pytest.mark.long
def test_a_replica_without_the_container_hides_nothing(strong_nodes, machines, primaries):
    with Away(strong_nodes, primaries[0], "containers"):
        machines[0].put("/v1/AUTH_a/c2")
        machines[0].put(f"{CONTAINER}/o", body=b"a")
    strong_nodes.unplug(primaries[1])
    assert {tuple(names(machines[1])) for _ in range(4)} == {("o",)}


def test_a_replica_that_loses_its_database_after_a_repair_does_not_hide_the_container(
    strong_nodes, machines, primaries, monkeypatch
):
    push, lost = PrimaryCalls.try_repair_push, []

    def push_and_lose(calls, source, targets, headers):
        is_repaired = push(calls, source, targets, headers)
        if not lost:
            lost.extend(strong_nodes.device_root(calls.nodes[targets[0]].id).glob("*/containers/*/*/*/*.db"))
            lost[0].unlink()
        return is_repaired

    for number, missing in enumerate(primaries):
        with Away(strong_nodes, missing, "containers"):
            assert machines[0].put(f"{CONTAINER}/o{number}", body=b"a").status == 201
    monkeypatch.setattr(PrimaryCalls, "try_repair_push", push_and_lose)
    assert names(machines[0]) == ["o0", "o1", "o2"] and lost


@pytest.mark.long
def test_without_a_majority_there_is_no_listing(strong_nodes, machines, primaries):
    for number in primaries[:2]:
        strong_nodes.unplug(number)
    assert machines[1].get(CONTAINER).status == 503


@pytest.mark.long
@pytest.mark.parametrize("method", ["POST", "PUT"])
def test_what_one_machine_changes_counts_at_once_on_the_other(machines, method):
    first, second = machines
    for colour in ("red", "green", "blue"):
        assert second.head(CONTAINER).status == 204  # It knows the container now.
        assert first.request(method, CONTAINER, {COLOUR: colour}).status in (202, 204)
        assert second.head(CONTAINER).headers[COLOUR] == colour


@pytest.mark.long
def test_what_was_told_by_a_server_that_is_gone_counts_no_longer_than_what_others_told(
    strong_nodes, machines, primaries
):
    """The result is the same whichever replica reported it."""
    first, second = machines
    for number in primaries:
        second.app.infos.container({}, "AUTH_a", "c", fresh=True)
        with_colour = {COLOUR: f"as {number} was gone"}
        strong_nodes.stop(number, ("container",))
        assert first.post(CONTAINER, with_colour).status == 204
        assert second.app.infos.container({}, "AUTH_a", "c").meta["colour"] == with_colour[COLOUR]
        strong_nodes.start(number)


@pytest.mark.long
def test_a_container_made_deleted_and_made_again_is_so_on_the_other_machine(machines):
    first, second = machines
    assert second.put(f"{CONTAINER}/o", body=b"a").status == 201
    assert first.delete(f"{CONTAINER}/o").status == 204
    assert first.delete(CONTAINER).status == 204
    assert [second.get(CONTAINER).status, second.put(f"{CONTAINER}/o", body=b"a").status] == [404, 404]
    assert first.put(CONTAINER).status == 201
    assert second.put(f"{CONTAINER}/o", body=b"a").status == 201


@pytest.mark.long
def test_a_change_waits_only_for_leases_of_other_machines_on_the_same_name(machines):
    first, second = machines
    services = first.app._services
    # The lease table belongs to the process, so a name that other tests use may still be leased.
    assert first.put("/v1/AUTH_a/unshared").status == 201
    place = services.container_place("AUTH_a", "unshared")

    def is_not_delayed():
        second.head(CONTAINER)
        first.head("/v1/AUTH_a/unshared")
        headers = [("Host", "x"), ("X-Timestamp", services.clock.now().internal), ("Content-Length", "0")]
        request = BackendRequest("POST", place.path, [*headers, *services.lessee_headers])
        write = services.write(place, plan_without_targets(request))
        assert write.status == 204
        return not any("x-objstore-leased" in reply.headers for reply in write.replies)

    eventually(is_not_delayed, "the lease that a server assumes after its start has expired")
