"""A large body is staged on the drives, and its write then takes the way of a small one."""

import random
from hashlib import md5

import pytest

from objstore.core.policy import ErasureScheme
from objstore.core.timestamp import Timestamp
from objstore.http.client import write_channels
from objstore.object.context import ObjectContext
from objstore.object.updates import held_rows
from objstore.object.updates.held_rows import HeldRows
from objstore.proxy.server.write.batched_write import BatchedWrite
from objstore.proxy.server.write.staged_upload import StagedUpload
from objstore.runtime import green
from objstore.runtime.checksum import crc32c
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.process import shutdown
from objstore.storage.files.staging import DiskStagingWriter
from tests.integration.proxy.server.write.test_batched_post import http_changes, listed
from tests.integration.proxy.server.write.test_batched_write import CONTAINER, PATH, async_pendings, connected_proxy
from tests.support.storage_nodes import StorageNodes, eventually

pytestmark = pytest.mark.usefixtures("low_threshold")
BODY, TYPE = random.Random(1).randbytes(300_000), {"Content-Type": "a/b"}


@pytest.fixture(params=[None, ErasureScheme(2, 1)], ids=["replicas", "fragments"])
def nodes(request, tmp_path, monkeypatch):
    monkeypatch.setattr(held_rows, "CHECK_S", 0.01)
    with StorageNodes(tmp_path, nodes=3, scheme=request.param, lend_timeout="5") as running:
        running.proxy().put(CONTAINER)
        yield running


@pytest.fixture
def holders(monkeypatch):
    """The HeldRows of the servers that have held a row."""
    found, hold = [], HeldRows.hold
    monkeypatch.setattr(HeldRows, "hold", lambda self, *given: found.append(self) or hold(self, *given))
    return found


@pytest.fixture
def after_staging(monkeypatch):
    """Takes a function that runs once, between the end of the next staged body and its write."""
    actions, stage = [], StagedUpload.stage

    def staging(self):
        staged = stage(self)
        if actions:
            actions.pop()()
        return staged

    monkeypatch.setattr(StagedUpload, "stage", staging)
    return actions.append


def put(proxy, headers=(), body=BODY):
    """Stores the object, and checks that it is listed and can be read."""
    response = proxy.put(PATH, {**TYPE, **dict(headers)}, body=body)
    assert (response.status, listed(proxy)) == (201, [(len(body), md5(body).hexdigest(), "a/b")])
    assert proxy.get(PATH).body == body


def count(nodes, method):
    return sum(kind == "object" and seen == method for kind, _, seen, *_ in nodes.seen)


def staged_files(nodes):
    return list(nodes.directory.glob("node*/sd*/tmp/staged-*"))


def data_files(nodes):
    return list(nodes.directory.glob("node*/sd*/objects/*/*/*/*.data"))


def await_release(holders):
    assert holders
    eventually(lambda: not any(each._batches for each in holders), "no row is held")


@pytest.mark.long
def test_the_write_and_its_row_are_records_and_the_staged_file_becomes_the_object(nodes, holders, after_staging):
    inodes = set()
    after_staging(lambda: inodes.update(path.stat().st_ino for path in staged_files(nodes) if not path.suffix))
    put(connected_proxy(nodes))
    await_release(holders)
    assert (count(nodes, "STAGE"), http_changes(nodes), async_pendings(nodes), staged_files(nodes)) == (3, [], [], [])
    assert {path.stat().st_ino for path in data_files(nodes)} == inodes and len(inodes) == 3


@pytest.mark.long
def test_a_proxy_without_channels_opens_them_during_the_transfer(nodes, after_staging):
    proxy = nodes.proxy()
    nodes.seen.clear()
    after_staging(lambda: eventually(lambda: count(nodes, "WRITES") == 3, "the channels are being opened"))
    put(proxy)


@pytest.mark.long
def test_servers_without_a_channel_get_a_request_that_names_the_body(nodes):
    nodes.decline_write_channels()
    put(nodes.proxy())
    assert (count(nodes, "STAGE"), count(nodes, "PUT"), len(data_files(nodes)), staged_files(nodes)) == (3, 3, 3, [])


@pytest.mark.long
@pytest.mark.parametrize("size", [0, 10, 300_000])
def test_a_body_of_unknown_length_is_packed_if_it_is_small(nodes, size):
    proxy = connected_proxy(nodes)
    assert proxy.put(PATH, TYPE, chunks=iter([BODY[:size]])).status == 201
    assert (proxy.get(PATH).body, listed(proxy)[0][0]) == (BODY[:size], size)
    assert (count(nodes, "STAGE"), len(data_files(nodes)), staged_files(nodes)) == (3, 3 * (size > 10), [])


@pytest.mark.long
@pytest.mark.parametrize("method", ["put", "delete", "post"])
def test_an_upload_follows_a_write_from_a_clock_that_is_ahead_without_being_sent_again(nodes, after_staging, method):
    proxy, ahead = connected_proxy(nodes), {"X-Timestamp": "4000000000.00000", "X-Object-Meta-Old": "1"}
    proxy.put(PATH, body=b"old")
    after_staging(lambda: getattr(proxy, method)(PATH, ahead))
    put(proxy)
    assert "x-object-meta-old" not in proxy.head(PATH).headers
    assert (count(nodes, "STAGE"), staged_files(nodes)) == (3, [])


@pytest.mark.long
def test_an_attempt_that_one_drive_has_stored_is_repeated_with_a_copy(nodes, after_staging):
    """The first attempt has taken the staged file on the drive that missed the later write."""
    proxy = connected_proxy(nodes)
    nodes.decline_write_channels()
    other = nodes.proxy()

    def delete_on_two():
        nodes.refuses = lambda kind, node, environ: (kind, node) == ("object", 0)
        other.delete(PATH, {"X-Timestamp": "4000000000.00000"})
        nodes.refuses = lambda kind, node, environ: False

    after_staging(delete_on_two)
    put(proxy)
    assert [path.name[:9] for path in data_files(nodes)] == ["400000000"] * 3 and count(nodes, "STAGE") == 3


@pytest.mark.long
@pytest.mark.parametrize(("rival", "status"), [(b"same", 201), (b"other", 412)])
def test_a_condition_is_evaluated_after_the_transfer(nodes, after_staging, rival, status):
    proxy = connected_proxy(nodes)
    proxy.put(PATH, body=b"same")
    after_staging(lambda: proxy.put(PATH, body=rival))
    assert proxy.put(PATH, {"If-Match": md5(b"same").hexdigest()}, body=BODY).status == status
    assert (proxy.get(PATH).body, staged_files(nodes)) == (BODY if status == 201 else rival, [])


@pytest.mark.long
def test_a_body_with_the_wrong_etag_leaves_nothing_on_the_drives(nodes):
    proxy = connected_proxy(nodes)
    assert proxy.put(PATH, {"Etag": "0" * 32}, body=BODY).status == 422
    assert (proxy.get(PATH).status, staged_files(nodes)) == (404, [])
    assert list(nodes.directory.glob("node*/sd*/objects/[0-9]*")) == []


@pytest.mark.long
def test_a_body_whose_fixed_timestamp_is_too_old_counts_as_overwritten(nodes):
    proxy = connected_proxy(nodes)
    proxy.put(PATH, body=b"new")
    assert proxy.put(PATH, {"X-Timestamp": "1000000000.00000"}, chunks=[BODY]).status == 202
    assert proxy.get(PATH).body == b"new"


@pytest.mark.long
def test_a_body_does_not_replace_one_that_has_just_been_stored_with_its_timestamp(tmp_path, monkeypatch):
    resume, stamp, rival = ObjectContext.resume, Timestamp.parse("4000000000.00000"), b"r" * len(BODY)

    def after_rival(self, address, staged):
        headers = {"content-type": "a/b", "etag": md5(rival).hexdigest()}
        self.engine(address).store(address, rival, crc32c(rival), stamp, headers)
        return resume(self, address, staged)

    monkeypatch.setattr(ObjectContext, "resume", after_rival)
    with StorageNodes(tmp_path, nodes=3) as nodes:
        proxy = connected_proxy(nodes)
        proxy.put(CONTAINER)
        assert proxy.put(PATH, {"X-Timestamp": stamp.internal}, body=BODY).status != 201
        assert proxy.get(PATH).body == rival


def test_a_write_whose_staged_bodies_are_gone_stores_nothing(nodes, after_staging):
    proxy = connected_proxy(nodes)
    proxy.put(PATH, body=b"old")
    after_staging(lambda: [path.unlink() for path in staged_files(nodes)])
    assert (proxy.put(PATH, body=BODY).status, proxy.get(PATH).body) == (503, b"old")


def test_a_staged_body_that_is_copied_is_verified(nodes, after_staging):
    def damage():
        for path in staged_files(nodes):
            path.unlink() if path.suffix else path.write_bytes(bytes(path.stat().st_size))

    proxy = connected_proxy(nodes)
    after_staging(damage)
    assert (proxy.put(PATH, body=BODY).status, proxy.get(PATH).status) == (503, 404)


@pytest.mark.parametrize(("scheme", "status"), [(None, 201), (ErasureScheme(2, 1), 503)], ids=["replicas", "fragments"])
def test_a_drive_that_fails_at_the_end_of_the_body_gets_no_write(tmp_path, monkeypatch, scheme, status):
    share, failures = DiskStagingWriter.share, [OSError(5, "Input/output error")]

    def failing(self):
        if failures:
            raise failures.pop()
        share(self)

    monkeypatch.setattr(DiskStagingWriter, "share", failing)
    with StorageNodes(tmp_path, nodes=3, scheme=scheme) as nodes:
        nodes.proxy().put(CONTAINER)
        assert connected_proxy(nodes).put(PATH, body=BODY).status == status
        assert len(data_files(nodes)) == (2 if status == 201 else 0)
        eventually(lambda: not staged_files(nodes), "the bodies are released")


@pytest.mark.long
def test_a_handoff_takes_the_body_of_a_primary_that_refuses_it(tmp_path):
    with StorageNodes(tmp_path, nodes=4) as nodes:
        nodes.proxy().put(CONTAINER)
        proxy, refused = connected_proxy(nodes), []
        nodes.refuses = lambda kind, node, environ: (
            environ["REQUEST_METHOD"] == "STAGE" and not refused and not refused.append(node)
        )
        put(proxy)
        holders = {path.parts[-7] for path in data_files(nodes)}
        assert holders == {f"node{node}" for node in range(4) if node not in refused}


@pytest.mark.long
def test_a_small_write_does_not_wait_for_the_file_of_a_large_one(nodes, monkeypatch):
    proxy, run_batch, waiting, statuses = connected_proxy(nodes), DeviceThreads.run_batch, [], []

    def delayed(self, device, function, *given):
        if given[-1] is True:  # The lane is that of a staged body.
            waiting.append(device)
            eventually(lambda: statuses, "the small write has ended")
        return run_batch(self, device, function, *given)

    monkeypatch.setattr(DeviceThreads, "run_batch", delayed)
    large = green.spawn(lambda: statuses.append(proxy.put(PATH, body=BODY).status))
    eventually(lambda: len(waiting) == 3, "every drive is writing the file")
    statuses.append(proxy.put(f"{PATH}-small", body=b"small").status)
    eventually(lambda: large.is_done, "the large write has ended")
    assert statuses == [201, 201]


@pytest.mark.long
@pytest.mark.parametrize("body", [b"a record", BODY], ids=["record", "upload"])
def test_a_proxy_that_stops_sends_its_last_confirmations(nodes, holders, monkeypatch, body):
    monkeypatch.setattr(write_channels, "CONFIRM_S", 3600)
    with shutdown.collecting() as hooks:
        proxy = connected_proxy(nodes)
    assert proxy.put(PATH, body=body).status == 201
    shutdown.run(hooks)
    await_release(holders)
    assert async_pendings(nodes) == []


@pytest.mark.long
def test_a_container_server_without_a_channel_gets_the_row_from_an_object_server(nodes, holders):
    proxy = connected_proxy(nodes)
    address = "127.0.0.1", nodes.port(0, "container")
    nodes.refuses = lambda kind, node, environ: environ["REQUEST_METHOD"] == "WRITES"
    proxy.app._services.caller.pool.write_channel(address, 10).close()
    put(proxy)
    await_release(holders)
    assert [node for kind, node, method, *_ in nodes.seen if kind == "container" and method in ("PUT", "UPDATE")] == [0]
    assert async_pendings(nodes) == []


@pytest.mark.long
def test_the_servers_of_an_object_that_expires_send_both_of_its_rows(nodes):
    put(connected_proxy(nodes), {"X-Delete-After": "1000"})
    assert count(nodes, "STAGE") == 3 and any(".expiring_objects" in path for _, _, _, path, _ in nodes.seen)


@pytest.mark.long
def test_object_servers_keep_the_row_of_a_proxy_that_fails(nodes, monkeypatch):
    def fail(*_):
        raise green.GreenletExit

    proxy = connected_proxy(nodes)
    monkeypatch.setattr(held_rows, "HOLD_S", 0.05)
    monkeypatch.setattr(BatchedWrite, "send_row", fail)
    with pytest.raises(green.GreenletExit):
        proxy.put(PATH, TYPE, body=BODY)
    eventually(lambda: len(async_pendings(nodes)) >= 3, "every replica has stored the row")
    assert all(str(len(BODY)).encode() in path.read_bytes() for path in async_pendings(nodes))
    eventually(lambda: not staged_files(nodes), "the bodies are released")
