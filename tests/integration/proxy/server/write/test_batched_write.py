"""Small writes of a packed policy travel as records, and whatever a record cannot do falls back to HTTP."""

import io
import json
import tarfile
import time

import pytest

from objstore.core.policy import PACKED_BYTES_MAX
from objstore.http.wsgi.write_channel import Lanes
from objstore.object.handlers.writes import RecordCommits
from objstore.object.updates import held_rows
from objstore.proxy.middleware.bulk.filter import Bulk, BulkSettings
from objstore.proxy.server.write import batched_write, body_budget
from objstore.proxy.server.write.batched_write import BatchedWrite
from objstore.runtime import green
from objstore.runtime.concurrency.bounded_map import bounded_map
from tests.support.lifecycle import LifecycleWorld, expire, rule
from tests.support.s3_site import S3Site
from tests.support.storage_nodes import StorageNodes, eventually
from tests.support.wsgi import call

CONTAINER, PATH = "/v1/AUTH_a/c", "/v1/AUTH_a/c/o"


@pytest.fixture
def nodes(tmp_path):
    with StorageNodes(tmp_path, nodes=3, consistency="strong") as running:
        running.proxy().put(CONTAINER)
        yield running


def connected_proxy(nodes, kinds=("object", "container")):
    """Returns a proxy whose channels to these kinds of servers are open."""
    return connect(nodes, nodes.proxy(), kinds)


def connect(nodes, proxy, kinds=("object", "container")):
    pool = proxy.app._services.caller.pool
    addresses = [("127.0.0.1", nodes.port(node, kind)) for node in range(3) for kind in kinds]
    eventually(lambda: None not in [pool.write_channel(address, 10) for address in addresses], "channels are open")
    nodes.seen.clear()
    return proxy


def http_writes(nodes):
    """Returns the writes of objects and of their rows. Reports of counts are left out, because a timer sends them."""
    of_objects = (each for each in nodes.seen if each[3].count("/") >= 5)
    return [(kind, method) for kind, _, method, *_ in of_objects if method in ("PUT", "DELETE")]


def listed(proxy):
    return [(row["name"], row["bytes"]) for row in json.loads(proxy.get(CONTAINER).body)]


def async_pendings(nodes):
    return [path for path in nodes.directory.glob("node*/sd*/async_pending/*/*") if path.is_file()]


@pytest.mark.long
@pytest.mark.parametrize("body", [b"", b"body", b"x" * PACKED_BYTES_MAX], ids=["empty", "short", "largest"])
def test_a_put_and_a_delete_need_no_http_request(nodes, body):
    proxy, name = connected_proxy(nodes), 'a "b"/c%41'
    headers = {"X-Object-Meta-Colour": "blue", "Content-Language": "de", "X-Unknown": "x", "Content-Type": "a/b"}
    assert proxy.put(f"{CONTAINER}/{name}", headers, body=body).status == 201
    read = proxy.get(f"{CONTAINER}/{name}")
    assert read.body == body and "x-unknown" not in read.headers
    assert [read.headers[key] for key in ("x-object-meta-colour", "content-language", "content-type")] == [
        "blue", "de", "a/b",
    ]  # fmt: skip
    assert listed(proxy) == [(name, len(body))]
    assert [proxy.delete(f"{CONTAINER}/{name}").status for _ in range(2)] == [204, 404]
    assert (proxy.get(f"{CONTAINER}/{name}").status, listed(proxy), http_writes(nodes)) == (404, [], [])


@pytest.mark.long
def test_concurrent_writes_share_batches(nodes, monkeypatch):
    proxy, sizes, submit = connected_proxy(nodes), [], Lanes.submit
    proxy.put(PATH, body=b"a")
    monkeypatch.setattr(Lanes, "submit", lambda *given: sizes.append(len(given[2])) or submit(*given))
    tasks = [green.spawn(proxy.put, f"{PATH}{number}", body=b"a") for number in range(20)]
    assert [task.join().status for task in tasks] == [201] * 20
    assert sum(sizes) == 20 * 6 and len(sizes) <= 18 and len(listed(proxy)) == 21


@pytest.mark.long
def test_a_small_record_overtakes_the_large_ones_that_wait(nodes, monkeypatch):
    proxy, batches, submit = connected_proxy(nodes), [], Lanes.submit
    proxy.put(PATH, body=b"a")

    def recording(lanes, lane, records):
        batches.append((id(lanes), [len(record.body) for record in records]))
        submit(lanes, lane, records)

    monkeypatch.setattr(Lanes, "submit", recording)
    bodies = [bytes(PACKED_BYTES_MAX)] * 6 + [b"a"]
    tasks = [green.spawn(proxy.put, f"{PATH}{number}", body=body) for number, body in enumerate(bodies)]
    assert [task.join().status for task in tasks] == [201] * 7
    of_one_drive = [sizes for server, sizes in batches if server == batches[0][0]]
    assert 1 in of_one_drive[0] + of_one_drive[1] and max(map(sum, of_one_drive)) <= 2 * PACKED_BYTES_MAX + 1


@pytest.mark.long
def test_uploads_are_streamed_while_the_worker_holds_too_many_bodies(nodes, monkeypatch):
    monkeypatch.setattr(body_budget, "HELD_BYTES_MAX", 250_000)
    proxy, body = connected_proxy(nodes), b"x" * 100_000
    proxy.put(PATH, body=b"a")
    tasks = [green.spawn(proxy.put, f"{PATH}{number}", body=body) for number in range(3)]
    assert [task.join().status for task in tasks] == [201] * 3
    assert {environ["PATH_INFO"][-2:] for environ in nodes.asked("object", "STAGE")} == {"o2"}
    nodes.seen.clear()
    assert [proxy.put(PATH, {"Etag": "0" * 32}, body=body).status for _ in range(3)] == [422] * 3
    assert (proxy.put(PATH, body=body).status, http_writes(nodes)) == (201, [])


def test_an_archive_and_a_bulk_delete_travel_in_batches(nodes, monkeypatch):
    proxy, sizes, submit = connected_proxy(nodes), [], Lanes.submit
    monkeypatch.setattr(Lanes, "submit", lambda *given: sizes.append(len(given[2])) or submit(*given))
    bulk, names, archive = Bulk(proxy.app, BulkSettings.from_pairs({})[0], 1 << 20), range(32), io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for name in names:
            tar.addfile(tarfile.TarInfo(str(name)))
    call(bulk, "PUT", f"{CONTAINER}?extract-archive=tar", body=archive.getvalue())
    assert len(listed(proxy)) == 32
    lines = "".join(f"c/{name}\n" for name in names).encode()
    call(bulk, "POST", "/v1/AUTH_a?bulk-delete", {"Content-Type": "text/plain"}, body=lines)
    assert (listed(proxy), http_writes(nodes)) == ([], [])
    assert sum(sizes) == 2 * 32 * 6 and len(sizes) <= sum(sizes) / 4


@pytest.mark.long
def test_the_keys_of_delete_objects_share_batches(nodes, monkeypatch):
    s3, sizes, submit = S3Site(connected_proxy(nodes)), [], Lanes.submit
    keys = [(str(number), "") for number in range(32)]
    bounded_map(32, lambda key: s3("PUT", "c", key[0], body=b"a"), keys)
    assert len(s3("GET", "c").texts("Key")) == 32
    monkeypatch.setattr(Lanes, "submit", lambda *given: sizes.append(len(given[2])) or submit(*given))
    assert len(s3.delete_many("c", keys).texts("Deleted")) == 32
    assert (s3("GET", "c").texts("Key"), http_writes(nodes)) == ([], [])
    assert sum(sizes) == 32 * 6 and len(sizes) <= sum(sizes) / 4


@pytest.mark.long
def test_the_deletions_of_lifecycle_rules_share_batches(nodes, monkeypatch):
    world, sizes, submit = LifecycleWorld(nodes), [], Lanes.submit
    bucket = world.bucket(rule(expire(1)))
    bounded_map(16, lambda number: world.put(bucket, str(number)), range(16))
    connect(nodes, world.proxy)
    monkeypatch.setattr(Lanes, "submit", lambda *given: sizes.append(len(given[2])) or submit(*given))
    assert world.run(bucket, days=3)["expired"] == 16
    assert (world.keys(bucket), http_writes(nodes)) == ([], [])
    assert sum(sizes) == 16 * 9 and max(sizes) > 1  # Each replica gets a promise, a tombstone and a row.


@pytest.mark.long
def test_a_write_behind_a_later_timestamp_is_declined_and_retried(nodes):
    proxy = connected_proxy(nodes)
    assert proxy.put(PATH, {"X-Timestamp": f"{time.time() + 100:.5f}"}, body=b"old").status == 201
    assert proxy.put(PATH, body=b"newer").status == 201
    assert (proxy.get(PATH).body, listed(proxy)) == (b"newer", [("o", 5)])
    assert http_writes(nodes) == [("object", "PUT")] * 3


@pytest.mark.long
def test_a_body_that_is_damaged_in_transit_is_sent_again(nodes, monkeypatch):
    proxy = connected_proxy(nodes)
    monkeypatch.setattr(batched_write, "crc32c", lambda body: 1)
    assert proxy.put(PATH, body=b"body").status == 201
    assert proxy.get(PATH).body == b"body" and http_writes(nodes).count(("object", "PUT")) == 3


@pytest.mark.long
def test_a_malformed_record_costs_the_others_nothing(nodes, monkeypatch):
    proxy, parse = connected_proxy(nodes), RecordCommits._parse

    def spoil(self, device, policy_index, record):
        if record.body == b"bad":
            record.fields = [*record.fields[:4], {"etag": 7}]
        return parse(self, device, policy_index, record)

    monkeypatch.setattr(RecordCommits, "_parse", spoil)
    tasks = [green.spawn(proxy.put, f"{CONTAINER}/{name}", body=name.encode()) for name in ("a", "bad", "c")]
    assert [task.join().status for task in tasks] == [201] * 3
    assert {environ["PATH_INFO"].split("/")[-1] for environ in nodes.asked("object", "PUT")} == {"bad"}


@pytest.mark.long
@pytest.mark.parametrize("old_kind, new_kind", [("object", "container"), ("container", "object")])
def test_servers_without_the_protocol_get_http_requests(nodes, old_kind, new_kind):
    nodes.refuses = lambda kind, node, environ: kind == old_kind and environ["REQUEST_METHOD"] == "WRITES"
    proxy = connected_proxy(nodes, [new_kind])
    assert (proxy.put(PATH, body=b"a").status, listed(proxy)) == (201, [("o", 1)])
    assert http_writes(nodes).count(("object", "PUT")) == 3


@pytest.mark.sampled
@pytest.mark.parametrize("fault", ["drive", "server"])
def test_a_write_does_not_wait_for_a_replica_of_the_container_that_has_failed(nodes, fault):
    proxy = connected_proxy(nodes)
    if fault == "drive":
        nodes.unplug(0)
    else:
        nodes.cut(0, "container")
        pool, address = proxy.app._services.caller.pool, ("127.0.0.1", nodes.port(0, "container"))
        eventually(lambda: not pool.write_channel(address, 1) and pool.is_unreachable(address), "the attempt fails")
    assert (proxy.put(PATH, body=b"a").status, listed(proxy)) == (201, [("o", 1)])
    assert async_pendings(nodes) == []


@pytest.mark.long
def test_object_servers_keep_the_row_of_a_proxy_that_fails(nodes, monkeypatch):
    proxy = connected_proxy(nodes)
    monkeypatch.setattr(held_rows, "CHECK_S", 0.01)
    assert proxy.put(f"{PATH}-confirmed", body=b"a").status == 201

    def fail(*_):
        proxy.app._services.caller.pool.close()
        raise green.GreenletExit

    monkeypatch.setattr(BatchedWrite, "send_row", fail)
    with pytest.raises(green.GreenletExit):
        proxy.put(PATH, body=b"a")
    eventually(lambda: len(async_pendings(nodes)) >= 3, "every replica has stored the row")
    assert len({path.name for path in async_pendings(nodes)}) == 1
