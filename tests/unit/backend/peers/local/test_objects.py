"""LocalObjects gives the same response as the object server, or defers to that server."""

import errno
import os
import random

import pytest

from objstore.backend.consistency.sync_state import mark_stale
from objstore.backend.peers.exchange import BackendRequest
from objstore.backend.peers.local.objects import BODY_BYTES_AT_MOST, LocalObjects, ServerDrives
from objstore.backend.peers.local.response_cache import LocalResponseCache
from objstore.ring.model import ReplicaLocation
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk import green_fs
from objstore.runtime.disk.cached_fs import CachedFs
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs
from objstore.storage.files import removal
from objstore.storage.packed import tail
from objstore.storage.packed.engine import PackedEngine
from objstore.storage.packed.local_reader import ReadOnlyLog
from tests.support.object_server import SECRETS, ObjectNode
from tests.support.packed import LARGE
from tests.support.rings import make_device

NODE = ReplicaLocation(make_device(1, device="sdb1", ip="10.0.0.1", port=6200), index=0)
POLICY = "X-Backend-Storage-Policy-Index"
STORED = {
    "a small body": ("/0/a/c/small", b"body"),
    "no body": ("/0/a/c/empty", b""),
    "the largest": ("/0/a/c/largest", b"x" * BODY_BYTES_AT_MOST),
    "a name of any bytes": ("/0/a/%C3%A4%20c/100%25%0A/%C3%BF", b"named"),
    "changed by a POST": ("/0/a/c/changed", b"changed"),
}
OTHERWISE = {
    "never heard of": ("GET", "/0/a/c/other", {}),
    "deleted": ("GET", "/0/a/c/gone", {}),
    "deleted, how new": ("TIMES", "/0/a/c/gone", {}),
    "another policy": ("GET", "/0/a/c/small", {POLICY: "2"}),
    "large": ("GET", "/0/a/c/large", {}),
    "one that expires": ("GET", "/0/a/c/expires", {}),
    "a range": ("GET", "/0/a/c/small", {"Range": "bytes=0-1"}),
    "a condition": ("HEAD", "/0/a/c/small", {"If-None-Match": "*"}),
    "a container": ("GET", "/0/a/c", {}),
    "no UTF-8": ("GET", "/0/a/c/%FF", {}),
    "a partition above": ("GET", "/../a/c/small", {}),
    "a write": ("POST", "/0/a/c/small", {}),
}


def file_node(root):
    """Returns a server that stores every object as files, as they are on an upgraded drive."""
    return ObjectNode(root, part_power=None)


@pytest.fixture(scope="module", params=[file_node, ObjectNode], ids=["files", "packed"])
def make_node(request):
    return request.param


@pytest.fixture(scope="module")
def server(tmp_path_factory, make_node):
    server = make_node(tmp_path_factory.mktemp("node"))
    for path, body in STORED.values():
        assert server.put(f"/sdb1{path}", body).status == 201
    server.call("POST", "/sdb1/0/a/c/changed", {"X-Timestamp": "1795238401.00000", "X-Object-Meta-New": "\xc3\xa4"})
    assert server.put("/sdb1/0/a/c/large", b"x" * (BODY_BYTES_AT_MOST + 1)).status == 201
    assert server.put("/sdb1/0/a/c/file", LARGE).status == 201
    assert server.put("/sdb1/0/a/c/expires", b"soon", X_Delete_At="1895238401").status == 201
    assert server.put("/sdb1/0/a/c/gone", b"gone").status == 201
    server.call("DELETE", "/sdb1/0/a/c/gone", {"X-Timestamp": "1795238402.00000"})
    return server


@pytest.fixture
def local(server):
    if not CachedFs.is_possible():
        pytest.skip("this kernel cannot say what it has in memory: Linux 5.12 or later, without a filter for openat2")
    return LocalObjects({NODE.address: ServerDrives(Devices(server.root, False), str(server.root))}, SECRETS)


@pytest.mark.parametrize("path, body", STORED.values(), ids=STORED)
@pytest.mark.parametrize("method", ["GET", "HEAD", "TIMES"])
def test_what_is_in_memory_is_answered_as_its_server_does(server, local, method, path, body):
    found = local.respond(NODE, BackendRequest(method, path, [(POLICY, "0")]))
    asked = server.call(method, f"/sdb1{path}", {POLICY: "0"})
    if method == "TIMES":
        del asked.headers["content-length"]  # Answers by lines have none.
    assert (found.head.status, found.head.headers) == (asked.status, asked.headers)
    assert found.body == asked.body == (body if method == "GET" else b"")
    assert found.head.length == len(found.body)


@pytest.mark.parametrize("method, path, headers", OTHERWISE.values(), ids=OTHERWISE)
def test_whatever_is_less_plain_is_left_to_the_server(local, method, path, headers):
    assert local.respond(NODE, BackendRequest(method, path, list(headers.items()))) is None


def test_other_nodes_are_asked(local):
    other = ReplicaLocation(make_device(2, device="sdb1", ip="10.0.0.2", port=6200), index=1)
    assert local.has(NODE) and not local.has(other)
    assert local.respond(other, BackendRequest("GET", "/0/a/c/small", [])) is None


@pytest.mark.parametrize("method", ["GET", "HEAD", "TIMES"])
def test_a_stale_replica_is_left_to_the_server(tmp_path, local, make_node, method):
    server = make_node(tmp_path)
    assert server.put("/sdb1/0/a/c/o", b"old").status == 201
    local = LocalObjects({NODE.address: ServerDrives(Devices(tmp_path, False), str(tmp_path))}, SECRETS)
    assert local.respond(NODE, BackendRequest(method, "/0/a/c/o", [])) is not None
    mark_stale(Fs(), tmp_path / "sdb1")
    assert local.respond(NODE, BackendRequest(method, "/0/a/c/o", [])) is None


def test_damage_is_left_to_the_server(tmp_path, local):
    server = file_node(tmp_path)
    assert server.put("/sdb1/0/a/c/o", b"as written").status == 201
    data = next(server.directory("/sdb1/0/a/c/o").iterdir())
    with open(data, "r+b") as file:
        file.write(b"X")
    local = LocalObjects({NODE.address: ServerDrives(Devices(tmp_path, False), str(tmp_path))}, SECRETS)
    assert local.respond(NODE, BackendRequest("HEAD", "/0/a/c/o", [])) is not None
    assert local.respond(NODE, BackendRequest("GET", "/0/a/c/o", [])) is None
    assert data.exists()


def test_a_damaged_record_is_left_to_the_server(tmp_path, local):
    assert ObjectNode(tmp_path).put("/sdb1/0/a/c/o", b"as written").status == 201
    (volume,) = tmp_path.rglob("*.v1")
    volume.write_bytes(volume.read_bytes().replace(b"as written", b"as damaged"))
    local = LocalObjects({NODE.address: ServerDrives(Devices(tmp_path, False), str(tmp_path))}, SECRETS)
    assert local.respond(NODE, BackendRequest("TIMES", "/0/a/c/o", [])) is not None
    assert local.respond(NODE, BackendRequest("GET", "/0/a/c/o", [])) is None


def test_a_proxy_reads_the_record_that_has_replaced_a_file(tmp_path, local, monkeypatch):
    monkeypatch.setattr(LocalResponseCache, "is_stable", lambda *_: True)
    files = file_node(tmp_path)
    assert files.put("/sdb1/0/a/c/o", b"a file").status == 201
    local = LocalObjects({NODE.address: ServerDrives(Devices(tmp_path, False), str(tmp_path))}, SECRETS)
    request = BackendRequest("GET", "/0/a/c/o", [])
    assert local.respond(NODE, request).body == b"a file"
    with monkeypatch.context() as patch:
        patch.setattr(removal, "remove_superseded", lambda *_: None)
        assert ObjectNode(tmp_path).put("/sdb1/0/a/c/o", b"a record", X_Timestamp="1895238401.00000").status == 201
    assert any(files.directory("/sdb1/0/a/c/o").iterdir())
    assert local.respond(NODE, request).body == b"a record"


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(3))
@pytest.mark.skipif(not CachedFs.is_possible(), reason="Linux 5.12 or later, without a filter for openat2")
def test_every_write_is_seen_at_once_across_merges_and_compactions(tmp_path, seed, monkeypatch):
    monkeypatch.setattr(tail, "RECORDS_MAX", 7)
    chance = random.Random(seed)
    engine = PackedEngine(Devices(tmp_path, False), SECRETS, SystemClock(), lambda index: 0)
    server = ObjectNode(tmp_path, engine=engine)
    local = LocalObjects({NODE.address: ServerDrives(Devices(tmp_path, False), str(tmp_path))}, SECRETS)
    for step in range(80):
        path, stamp = f"/0/a/c/{chance.randrange(4)}", f"{1895238400 + step}.00000"
        change = chance.choice(["small", "small", "large", "POST", "DELETE", "compact"]) if step else "small"
        if change == "compact":
            engine.drive("sdb1", 0).log.seal()
            while engine.maintain("sdb1", 0):
                pass
        elif change in ("POST", "DELETE"):
            server.call(change, f"/sdb1{path}", {"X-Timestamp": stamp, "X-Object-Meta-Step": str(step)})
        else:
            size = 100 if change == "small" else BODY_BYTES_AT_MOST + 1
            assert server.put(f"/sdb1{path}", chance.randbytes(size), X_Timestamp=stamp).status == 201
        for method in ("HEAD", "GET"):
            found = local.respond(NODE, BackendRequest(method, path, []))
            asked = server.call(method, f"/sdb1{path}", {})
            if asked.status == 200 and len(asked.body) <= BODY_BYTES_AT_MOST:
                assert (found.head.headers, found.body) == (asked.headers, asked.body)
            else:
                assert found is None


def test_a_drive_that_becomes_stale_while_its_log_is_opened_does_not_count(tmp_path, local, monkeypatch):
    assert ObjectNode(tmp_path).put("/sdb1/0/a/c/o", b"old").status == 201
    local = LocalObjects({NODE.address: ServerDrives(Devices(tmp_path, False), str(tmp_path))}, SECRETS)
    view = ReadOnlyLog.view
    monkeypatch.setattr(ReadOnlyLog, "view", lambda log: mark_stale(Fs(), tmp_path / "sdb1") or view(log))
    assert local.respond(NODE, BackendRequest("GET", "/0/a/c/o", [])) is None


def not_in_memory(*_):
    raise BlockingIOError(errno.EAGAIN, os.strerror(errno.EAGAIN))


def test_a_file_that_is_not_in_memory_is_left_to_the_server(local, monkeypatch):
    monkeypatch.setattr(CachedFs, "open_read", not_in_memory)
    assert local.respond(NODE, BackendRequest("HEAD", "/0/a/c/file", [])) is None


def test_the_hub_is_released_before_a_record_is_read_from_the_disk(tmp_path, local, monkeypatch):
    assert ObjectNode(tmp_path).put("/sdb1/0/a/c/o", b"cold").status == 201
    local = LocalObjects({NODE.address: ServerDrives(Devices(tmp_path, False), str(tmp_path))}, SECRETS)
    releases = []
    monkeypatch.setattr(green_fs, "read_cached", not_in_memory)
    monkeypatch.setattr(green_fs.green, "release_hub", lambda: releases.append("released"))
    assert local.respond(NODE, BackendRequest("GET", "/0/a/c/o", [])).body == b"cold"
    assert releases == ["released"]


def test_the_servers_here_are_those_whose_files_lie_beside_swift_conf(tmp_path, local):
    node = "[DEFAULT]\nbind_ip = 10.0.0.{0}\nbind_port = 62{0}0\ndevices = /srv/{0}\nmount_check = no\n"
    (tmp_path / "object-server.conf").write_text(node.format(1))
    for number in (2, 3):
        (tmp_path / f"n{number}").mkdir()
        (tmp_path / f"n{number}" / "object-server.conf").write_text(node.format(number))
    (tmp_path / "n4").mkdir()
    (tmp_path / "n4" / "object-server.conf").write_text("no ini file")
    found = LocalObjects.beside(tmp_path, SECRETS)
    ports = {
        number: found.has(ReplicaLocation(make_device(1, ip=f"10.0.0.{number}", port=6200 + 10 * number), 0))
        for number in range(1, 5)
    }
    assert ports == {1: True, 2: True, 3: True, 4: False}


def test_a_machine_without_object_servers_asks(tmp_path):
    assert LocalObjects.beside(tmp_path, SECRETS) is None


@pytest.fixture
def copies(tmp_path, local, make_node):
    """(two servers here with the same object, three nodes of which the last is elsewhere, who reads them)."""
    servers = [make_node(tmp_path / name) for name in "ab"]
    nodes = [
        ReplicaLocation(make_device(number, device="sdb1", ip=f"10.0.0.{number}", port=6200), number)
        for number in range(3)
    ]
    for server in servers:
        assert server.put("/sdb1/0/a/c/o", b"body").status == 201
    drives = {
        node.address: ServerDrives(Devices(server.root, False), str(server.root))
        for node, server in zip(nodes, servers, strict=False)
    }
    return servers, nodes, LocalObjects(drives, SECRETS)


def test_a_majority_that_is_here_agrees_without_anybody_being_asked(copies):
    _, nodes, local = copies
    node, found = local.agreed(nodes[::-1], 2, BackendRequest("GET", "/0/a/c/o", []))
    assert (node, found.head.status, found.body) == (nodes[1], 200, b"body")
    assert local.agreed(nodes, 3, BackendRequest("GET", "/0/a/c/o", [])) is None
    assert local.agreed(nodes, 2, BackendRequest("GET", "/0/a/c/o", [("Range", "bytes=0-1")])) is None


def test_a_deletion_is_reported_once_a_majority_has_the_same_tombstone(copies):
    servers, nodes, local = copies
    request, stamps = BackendRequest("GET", "/0/a/c/o", []), ["1895238401.00000", "1895238402.00000"]
    for server, stamp in zip(servers, stamps, strict=True):
        assert server.call("DELETE", "/sdb1/0/a/c/o", {"X-Timestamp": stamp}).status == 204
        assert local.agreed(nodes, 2, request) is None
    servers[0].call("DELETE", "/sdb1/0/a/c/o", {"X-Timestamp": stamps[1]})
    head = local.agreed(nodes, 2, request)[1].head
    assert (head.status, head.headers) == (404, {"x-backend-timestamp": stamps[1]})


def test_a_name_is_reported_as_unknown_only_if_every_replica_is_local_and_lacks_it(copies, make_node):
    servers, nodes, local = copies
    request = BackendRequest("HEAD", "/0/a/c/new", [])
    assert local.agreed(nodes, 2, request) is None
    if make_node is ObjectNode:  # Without a log, the kernel must have cached the missing name.
        assert local.agreed(nodes[:2], 1, request)[1].head.status == 404
    assert servers[1].put("/sdb1/0/a/c/new", b"body").status == 201
    assert local.agreed(nodes[:2], 1, request) is None


@pytest.mark.parametrize("which", [0, 1])
@pytest.mark.parametrize("change", ["PUT", "POST", "DELETE", "no vote"])
def test_copies_that_differ_do_not(copies, which, change):
    servers, nodes, local = copies
    assert local.agreed(nodes, 2, BackendRequest("GET", "/0/a/c/o", [])) is not None
    if change == "no vote":
        mark_stale(Fs(), servers[which].root / "sdb1")
    else:
        later = {"X-Timestamp": "1895238401.00000", "Content-Type": "text/plain", "Content-Length": "0"}
        assert servers[which].call(change, "/sdb1/0/a/c/o", later).status < 300
    assert local.agreed(nodes, 2, BackendRequest("GET", "/0/a/c/o", [])) is None
