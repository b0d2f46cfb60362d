"""The abort of a write that a replicator has copied."""

import socket

import pytest

from objstore.backend.peers.exchange import BackendRequest
from objstore.object.consistency import write_notes
from objstore.object.consistency.aborted_writes import AbortedWrites
from objstore.proxy.server.consistency.write_abort import abort_write
from objstore.runtime import green
from tests.support.storage_nodes import StorageNodes

HOST = [("Host", "localhost")]


@pytest.mark.parametrize("is_copied", [False, True])
def test_an_abort_waits_for_the_last_primary(tmp_path, monkeypatch, is_copied):
    with StorageNodes(tmp_path, nodes=3) as nodes:
        proxy = nodes.proxy()
        path, services = f"{proxy.new_container()}/o", proxy.app._services
        place, stamp = services.object_place(0, *path.split("/")[2:]), services.clock.now()
        holder, _, last = place.primaries
        nodes.refuses = lambda kind, node, environ: kind == "object" and node != holder.id
        assert nodes.proxy().put(path, {"x-timestamp": stamp.internal}, body=b"a").status == 503

        def delay(kind, node, environ):
            green.sleep(0.5 if (node, environ["REQUEST_METHOD"]) == (last.id, "PROMISE") else 0)

        nodes.refuses = delay
        request = BackendRequest("HEAD", place.path, HOST)
        if is_copied:
            monkeypatch.setattr(AbortedWrites, "may_give", lambda *_: True)  # A replicator leaves no note.
            assert services.primary_calls(place, request, False).spread(holder.index, [last.index])
        is_aborted = abort_write(services, place, request.headers, stamp, {holder.id}, set(), use_replication=False)
        assert is_aborted is not is_copied


def test_a_write_is_not_aborted_after_other_copies_have_displaced_the_note_of_its_arrival(tmp_path, monkeypatch):
    monkeypatch.setattr(write_notes, "_SLOTS", 1)
    monkeypatch.setattr(AbortedWrites, "may_give", lambda *_: True)
    with StorageNodes(tmp_path, nodes=3) as nodes:
        proxy = nodes.proxy()
        container, services = proxy.new_container(), proxy.app._services
        nodes.refuses = lambda kind, node, environ: kind == "object" and node != 0
        stamps = {name: services.clock.now() for name in ("o", "flood")}
        for name, stamp in stamps.items():
            assert nodes.proxy().put(f"{container}/{name}", {"x-timestamp": stamp.internal}, body=b"a").status == 503
        nodes.refuses = lambda kind, node, environ: False
        places = {name: services.object_place(0, *container.split("/")[2:], name) for name in stamps}
        for place in places.values():
            indexes, request = (
                {each.id: each.index for each in place.primaries},
                BackendRequest("HEAD", place.path, HOST),
            )
            assert services.primary_calls(place, request, False).spread(indexes[0], [indexes[1]])
        assert not abort_write(services, places["o"], HOST, stamps["o"], {0}, set(), use_replication=False)


@pytest.mark.parametrize(("fault", "is_aborted"), [("cut off", False), ("unplugged", True), ("killed", True)])
def test_a_write_stays_if_a_replicator_may_have_copied_it_to_an_unreachable_primary(tmp_path, fault, is_aborted):
    with StorageNodes(tmp_path, nodes=3) as nodes:
        proxy = nodes.proxy(node_timeout="0.5")
        container, services = proxy.new_container(), proxy.app._services
        stamp, place = services.clock.now(), services.object_place(0, *container.split("/")[2:], "o")
        holder, _, last = place.primaries
        nodes.refuses = lambda kind, node, environ: kind == "object" and node != holder.id
        assert nodes.proxy().put(f"{container}/o", {"x-timestamp": stamp.internal}, body=b"a").status == 503
        nodes.refuses = lambda kind, node, environ: False
        nodes.unplug(last.id) if fault == "unplugged" else nodes.stop(last.id)
        if fault == "killed":
            nodes._services[last.id, "object"].listener.shutdown(socket.SHUT_RD)
        assert abort_write(services, place, HOST, stamp, {holder.id}, set(), use_replication=False) is is_aborted
