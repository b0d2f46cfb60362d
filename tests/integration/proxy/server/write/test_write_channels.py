"""Write channels share syncs, keep the drives of a server apart, and give way to HTTP where they must."""

import errno
import logging
import os
import threading
from contextlib import closing
from dataclasses import replace
from hashlib import md5

import pytest

from objstore.admin.node import assembly
from objstore.core.traffic import TrafficMode
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.write_batches import DECLINED, METHOD, PROTOCOL
from objstore.core.wire.write_records import object_fields
from objstore.http.client import write_channels
from objstore.http.client.pool import ConnectionPool
from objstore.http.server.handshake import ConnectionAdmission
from objstore.http.transport.stream import PlainStream
from objstore.http.wsgi import write_channel
from objstore.http.wsgi.dispatch import BackendApp, write_channel_handler
from objstore.runtime import green
from objstore.runtime.checksum import crc32c
from objstore.runtime.config.inifile import read_ini
from objstore.runtime.disk import green_fs
from objstore.runtime.disk.fs import Fs
from tests.integration.http.server.test_handshake import both_modes
from tests.integration.proxy.server.write import test_batched_write as batched
from tests.integration.proxy.server.write.test_batched_write import PATH, connected_proxy, http_writes
from tests.support.http import running_server
from tests.support.identities import OPEN, FixedTraffic
from tests.support.replication import Copies
from tests.support.storage_nodes import eventually
from tests.support.wsgi import call

pytestmark = pytest.mark.drive_threads
nodes = batched.nodes


class Syncs:
    """Records the path of every file or directory that is synced, and lets the syncs of some volumes hang or fail."""

    def __init__(self, monkeypatch):
        self.paths, self.hung, self.failing = [], (), ()
        self.healed = threading.Event()
        for owner, name in ((Fs, "sync"), (Fs, "sync_data"), (green_fs, "sync_all")):
            monkeypatch.setattr(owner, name, self._watched(getattr(owner, name)))

    def _watched(self, sync):
        def watched(*arguments):
            for fd in [arguments[-1]] if isinstance(arguments[-1], int) else arguments[-1]:
                self.paths.append(path := os.readlink(f"/proc/self/fd/{fd}"))
                if path.endswith(".v1") and any(f"/{drive}/" in path for drive in self.hung):
                    self.healed.wait(60)
                if path.endswith(".v1") and any(f"/{drive}/" in path for drive in self.failing):
                    raise OSError(errno.EIO, os.strerror(errno.EIO))
            return sync(*arguments)

        return watched

    def count(self, suffix):
        return sum(path.endswith(suffix) for path in self.paths)


@pytest.fixture
def syncs(nodes, monkeypatch):
    syncs = Syncs(monkeypatch)
    yield syncs
    syncs.healed.set()


def warm_proxy(nodes, syncs):
    """Returns a connected proxy, after the first write has created the logs."""
    proxy = connected_proxy(nodes)
    assert proxy.put(f"{PATH}-first", body=b"a").status == 201
    syncs.paths.clear()
    nodes.seen.clear()
    return proxy


def submit(nodes, channel, drive, name):
    partition = Copies(nodes).partition(f"/AUTH_a/c/{name}")
    headers = {"content-type": "a/b", "etag": md5(b"a").hexdigest()}
    fields = object_fields(
        f"/{partition}/AUTH_a/c/{name}", "1700000000.00000", WriteOrder.BY_DATE, crc32c(b"a"), headers
    )
    return channel.submit(f"{drive}/0", fields, b"a")


def object_channel(nodes, node):
    pool = connected_proxy(nodes).app._services.caller.pool
    return pool.write_channel(("127.0.0.1", nodes.port(node, "object")), 10)


@pytest.mark.long
def test_a_lone_write_takes_one_sync_for_each_replica_and_each_row(nodes, syncs):
    proxy = warm_proxy(nodes, syncs)
    assert proxy.put(PATH, body=b"a").status == 201
    assert (syncs.count(".v1"), syncs.count("/row_journal/containers.v1"), len(syncs.paths)) == (6, 3, 6)


@pytest.mark.long
def test_concurrent_writes_take_less_than_one_sync_each(nodes, syncs):
    proxy = warm_proxy(nodes, syncs)
    tasks = [green.spawn(proxy.put, f"{PATH}{number}", body=b"a") for number in range(64)]
    assert [task.join().status for task in tasks] == [201] * 64
    assert syncs.count(".v1") >= 3 and len(syncs.paths) < 64 and http_writes(nodes) == []


def test_a_burst_waits_for_the_channels_that_its_first_write_opens(nodes, monkeypatch):
    monkeypatch.setattr(write_channels, "OPENING_S", 60)
    proxy = nodes.proxy()
    tasks = [green.spawn(proxy.put, f"{PATH}{number}", body=b"a") for number in range(32)]
    assert [task.join().status for task in tasks] == [201] * 32
    assert http_writes(nodes).count(("object", "PUT")) <= 3


@pytest.mark.parametrize(("failing", "status"), [(["sd0"], 201), (["sd0", "sd1"], 503)], ids=["one", "two"])
def test_a_replica_whose_sync_fails_does_not_count(nodes, syncs, failing, status):
    proxy = warm_proxy(nodes, syncs)
    syncs.failing = failing
    assert proxy.put(PATH, body=b"a").status == status


def test_the_drives_of_a_server_respond_to_a_round_with_one_frame(nodes, monkeypatch):
    drives, frames, encode = ["sd0", "second", "third", "fourth"], [], write_channel.response_frame
    for drive in drives[1:]:
        (nodes.device_root(0) / drive).mkdir()
    monkeypatch.setattr(write_channel, "GATHER_S", 3600)
    monkeypatch.setattr(write_channel, "response_frame", lambda results: frames.append(results) or encode(results))
    channel = object_channel(nodes, 0)
    calls = [submit(nodes, channel, drive, name) for drive in drives for name in "ab"]
    eventually(lambda: [each.status for each in calls] == [201] * 8, "all records are stored")
    assert [len(results) for results in frames] == [8]


@pytest.mark.long
def test_a_hung_drive_holds_up_no_other_drive_on_the_same_channel(nodes, syncs):
    (nodes.device_root(0) / "other").mkdir()
    channel, syncs.hung = object_channel(nodes, 0), ["sd0"]
    stuck = []
    for round_ in range(3):
        stuck.append(submit(nodes, channel, "sd0", round_))
        free = submit(nodes, channel, "other", round_)
        eventually(lambda: free.status, "the other drive has stored its record")  # noqa: B023
        assert free.status == 201
    assert stuck[0].status is None
    syncs.healed.set()
    eventually(lambda: stuck[0].status == 201, "the record is stored in the end")


@pytest.mark.long
def test_a_draining_server_completes_its_batch_and_takes_no_further_record(nodes, syncs):
    (nodes.device_root(0) / "other").mkdir()
    channel, syncs.hung = object_channel(nodes, 0), ["sd0"]
    begun = submit(nodes, channel, "sd0", "begun")
    eventually(lambda: syncs.count(".v1"), "the batch waits for its sync")
    nodes.server(0, "object").drain(60)
    late = submit(nodes, channel, "other", "late")
    eventually(lambda: late is None or late.status is not None, "the late record has its result")
    assert late is None or late.status == DECLINED
    syncs.healed.set()
    eventually(lambda: begun.status is not None, "the batch has its result")
    assert begun.status == 201 and not (nodes.device_root(0) / "other" / "objects").exists()
    eventually(lambda: not nodes.server(0, "object").connection_count, "the server closes the channel")


@pytest.mark.parametrize("kind", ["object", "container"])
@pytest.mark.parametrize(
    ("filters", "status"), [([], 101), (["healthcheck", "recon"], 101), (["healthcheck", "backend_ratelimit"], 405)]
)
def test_a_server_refuses_channels_behind_a_filter_that_must_see_writes(tmp_path, kind, filters, status):
    (tmp_path / "swift.conf").write_text("[swift-hash]\nswift_hash_path_suffix = test\n")
    sections = "".join(f"[filter:own-{name}]\nuse = egg:objstore#{name}\n" for name in filters)
    (tmp_path / "server.conf").write_text(
        f"[DEFAULT]\nswift_dir = {tmp_path}\ndevices = {tmp_path}\n"
        f"[pipeline:main]\npipeline = {''.join(f'own-{name} ' for name in filters)}server\n"
        f"[app:server]\nuse = egg:objstore#{kind}\n{sections}"
    )
    app, _ = assembly.build(read_ini(tmp_path / "server.conf"), f"{kind}-server")
    assert call(app, METHOD, "/", {"upgrade": PROTOCOL}).status == status
    assert (call(app, "STAGE", "/", {}).status != 405) == (kind == "object")


@both_modes
def test_records_of_every_size_cross_an_authenticated_or_encrypted_channel(mode):
    def commit(lane, records):
        for record in records:
            record.status, record.headers = 201, {"etag": md5(record.body).hexdigest(), "filler": "x" * 500}

    logger, bodies = logging.getLogger("test"), [os.urandom(size) for size in (0, 1, 16_384, 65_536) * 50]
    app = BackendApp("object", {}, {}, own_handlers={METHOD: write_channel_handler(commit, logger)}, logger=logger)
    admission = ConnectionAdmission(FixedTraffic(mode), is_public=lambda *_: False)
    with (
        running_server(app, admission=admission) as server,
        closing(ConnectionPool(replace(OPEN, traffic=FixedTraffic(mode)))) as pool,
    ):
        eventually(lambda: pool.write_channel((server.host, server.port), 10), "the channel is open")
        channel = pool.write_channel((server.host, server.port), 10)
        assert (type(channel._stream) is not PlainStream) == (mode is TrafficMode.ENCRYPTED)
        calls = [channel.submit(f"lane {number % 3}", "[]", body) for number, body in enumerate(bodies)]
        eventually(lambda: all(each.status is not None for each in calls), "every record has its result")
    assert [each.headers.get("etag") for each in calls] == [md5(body).hexdigest() for body in bodies]


@both_modes
def test_closing_a_channel_sends_the_waiting_confirmations(mode):
    def hold(lane, records):
        records[0].status, records[0].is_held = 201, True
        held.extend(records)

    logger, held = logging.getLogger("test"), []
    handler = write_channel_handler(hold, logger)
    app = BackendApp("object", {}, {}, own_handlers={METHOD: handler}, logger=logger)
    admission = ConnectionAdmission(FixedTraffic(mode), is_public=lambda *_: False)
    with running_server(app, admission=admission) as server:
        with closing(ConnectionPool(replace(OPEN, traffic=FixedTraffic(mode)))) as pool:
            eventually(lambda: pool.write_channel((server.host, server.port), 10), "the channel is open")
            call = pool.write_channel((server.host, server.port), 10).submit("lane", "[]")
            eventually(lambda: call.status, "the record has its result")
            call.channel.confirm(call)
        eventually(lambda: held[0].is_confirmed, "the confirmation arrives")
