"""Replication does not wait for a write on a drive that has gone out of service."""

import errno
import os
import threading

import pytest

from objstore.backend.daemon import database_auditor
from objstore.backend.daemon.pass_ import EVERYTHING, FAILURES
from objstore.backend.peers.node_client import NodeClient, Timeouts
from objstore.core.wire.consistency.times import SPREAD, TO
from objstore.core.wire.replication.replicate_database import FilePiece
from objstore.http.client.pool import ConnectionPool
from objstore.object.passes.replicate.transfer import SmallTransferLimits
from objstore.replication import rsync_process
from objstore.replication.databases import upload
from objstore.replication.databases.rsync import DatabaseRsync
from objstore.replication.objects.rsync import RsyncPush
from objstore.runtime import green
from objstore.runtime.concurrency import stalls
from objstore.runtime.disk import drive_health
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.drive_health import DRIVES
from objstore.runtime.disk.fs import Fs
from objstore.storage.db import live_copy, on_disk
from objstore.storage.db.database import Database
from objstore.storage.files.engine import DiskEngine
from objstore.storage.files.partitions import PartitionDirectories
from objstore.storage.packed.engine import PackedEngine
from objstore.storage.packed.stored_partition import PackedPartition
from tests.integration.replication import test_db_at_rest as at_rest
from tests.integration.replication.databases import test_sender as db_sender
from tests.support.backends import container_server
from tests.support.identities import KEYED
from tests.support.object_server import ObjectNode
from tests.support.packed import LARGE
from tests.support.replication import Copies, make_replicator, run_pass
from tests.support.storage_nodes import StorageNodes
from tests.support.wsgi import call
from tests.unit.object import test_ssync as ssync
from tests.unit.replication.databases import test_receiver as db_rpc
from tests.unit.storage.db.maintenance.test_audit import audited, full_container

pytestmark = pytest.mark.drive_threads
containers, nodes = at_rest.containers, at_rest.nodes
HANGING_RSYNC = ["sleep", "600"]


class Hang:
    """Makes a function hang on one drive, which goes out of service meanwhile. heal() ends both."""

    def __init__(self, monkeypatch):
        self._monkeypatch = monkeypatch
        self._healed = threading.Event()
        self._drives = []

    def at(self, owner, name, drive_path):
        original, drive = getattr(owner, name), DRIVES.find(str(drive_path))
        self._drives.append(drive)

        def hanging(*args, **kwargs):
            if not self._healed.is_set():
                drive.problem = "no response"
                self._healed.wait(60)
            return original(*args, **kwargs)

        self._monkeypatch.setattr(owner, name, hanging)
        self._monkeypatch.setattr(drive_health, "probe", lambda path: self._healed.wait(60))

    def heal(self):
        self._healed.set()
        for drive in self._drives:
            drive.problem = ""


@pytest.fixture
def hang(monkeypatch):
    monkeypatch.setattr(stalls, "CHECK_INTERVAL_S", 0.01)
    monkeypatch.setattr(rsync_process, "PEER_CHECK_S", 0.01)
    hang = Hang(monkeypatch)
    yield hang
    hang.heal()


def until(condition):
    with green.deadline(60):
        while not condition():
            green.sleep(0.01)


def test_ssync_reports_507_frees_its_session_and_completes_the_write_later(tmp_path, hang):
    node = ObjectNode(tmp_path, replication_concurrency="1")
    hang.at(PackedEngine, "store", tmp_path / "sdb1")
    assert b":ERROR: 507 " in ssync.say(node, ssync.put()).body
    assert ssync.say(node, device="sdb2").body.decode().endswith(ssync.DONE)
    hang.heal()
    until(lambda: node.names(ssync.PATH) == [f"{ssync.AT}.data"])
    assert ssync.say(node).body.decode().endswith(ssync.DONE), "the locks were released"


@pytest.mark.parametrize(
    ("owner", "name", "path"), [(Fs, "make_directories", "/sdb1/7"), (DiskEngine, "invalidate", "/sdb1/7/abc")]
)
def test_replicate_of_objects_reports_507(tmp_path, hang, owner, name, path):
    node = ObjectNode(tmp_path)
    hang.at(owner, name, tmp_path / "sdb1")
    assert node.call("REPLICATE", path).status == 507


def test_replicate_of_a_database_reports_507_and_completes_the_write_later(tmp_path, hang):
    app = container_server(tmp_path)
    assert call(app, "PUT", db_rpc.PATH, {"x-timestamp": db_rpc.T(10)}).status == 201
    hang.at(Database, "_transact", tmp_path / "sdb1")
    assert db_rpc.rpc(app, "merge_items", [db_rpc.item("late")], "sender").status == 507
    hang.heal()
    until(lambda: db_rpc.listing(app) == ["late"])


def test_a_repair_push_of_a_database_reports_507(tmp_path, hang):
    app = container_server(tmp_path)
    assert call(app, "PUT", db_rpc.PATH, {"x-timestamp": db_rpc.T(10)}).status == 201
    db_rpc.put_rows(app, "pending")
    hang.at(Database, "_transact", tmp_path / "sdb1")
    assert call(app, SPREAD, db_rpc.PATH, {TO: "1"}).status == 507


def test_a_repair_push_of_an_object_reports_507(tmp_path, hang):
    name = "/AUTH_r/c/o"
    with StorageNodes(tmp_path) as nodes:
        copies = Copies(nodes)
        source, target, _ = copies.primaries(name)
        copies.put(source, name)
        hang.at(PackedPartition, "open_replica", nodes.device_root(source) / f"sd{source}")
        replica = copies.ring.primaries(copies.partition(name))[0]
        client = NodeClient("tester", Timeouts(60, 60), ConnectionPool(KEYED))
        response = client.request(replica, SPREAD, f"/{copies.partition(name)}{name}", [(TO, str(target))])
        client.close()
        hang.heal()
    assert response.status == 507


def test_an_upload_of_a_database_reports_507(tmp_path, hang):
    app = container_server(tmp_path)
    hang.at(upload, "_write", tmp_path / "sdb1")
    assert call(app, "REPLICATE", db_rpc.RPC, dict(FilePiece("copy", 0).headers()), body=b"x").status == 507


def test_an_upload_of_a_database_checks_free_space_in_a_thread_of_the_drive(tmp_path, monkeypatch):
    app, in_pool = container_server(tmp_path), []
    monkeypatch.setattr(Devices, "check_reserve", lambda *_: in_pool.append(green.is_in_pool()))
    assert call(app, "REPLICATE", db_rpc.RPC, dict(FilePiece("copy", 0).headers()), body=b"x").status == 202
    assert in_pool == [True]


class HangingPush(RsyncPush):
    def command(self, *args, **kwargs):
        return HANGING_RSYNC


class HangingRsync(DatabaseRsync):
    def command(self, *args, **kwargs):
        return HANGING_RSYNC


def test_rsync_of_objects_is_stopped_when_the_receiving_drive_goes_out_of_service(tmp_path, hang, caplog):
    name = "/AUTH_r/c/o"
    with StorageNodes(tmp_path) as nodes:
        copies = Copies(nodes)
        *others, receiver = copies.primaries(name)
        for node in others:
            copies.put(node, name, LARGE)
        hang.at(DiskEngine, "invalidate", nodes.device_root(receiver) / f"sd{receiver}")
        replicator = make_replicator(nodes, others[0], rsync=HangingPush("{ip}::object"))
        replicator.deliverer.small = SmallTransferLimits(bytes=0)
        assert run_pass(replicator)[FAILURES] == 1
        hang.heal()
    assert rsync_process.CANCELLED in caplog.text


def test_rsync_of_a_database_is_stopped_when_the_receiving_drive_goes_out_of_service(tmp_path, hang):
    responses = [(404, b""), (507, b""), (507, b"")]
    report, requests, _ = db_sender.sent(db_sender.make_container(tmp_path), *responses, rsync=HangingRsync("h::m"))
    assert requests == ["sync", "merge_syncs", "REPLICATE"]
    assert report.fate is db_sender.PeerStatus.UNMOUNTED


def test_the_audit_of_a_large_database_gives_up_its_turn_when_its_drive_hangs(tmp_path, hang, monkeypatch):
    monkeypatch.setattr(live_copy, "LARGE_BYTES", 0)
    broker = full_container(tmp_path)
    hang.at(database_auditor, "has_healthy_copy", broker.database.location.device_path)
    drive, audit = DRIVES.find(broker.database.location.device_path), green.spawn(audited, broker, tmp_path)
    until(lambda: drive.problem)
    drive._open(drive.problem)
    with green.deadline(30):
        assert audit.join() == [{FAILURES: 1}]
    assert len(database_auditor._LARGE_FILES) == 0


def unreadable(*_):
    raise OSError(errno.EIO, os.strerror(errno.EIO))


def test_an_unreadable_drive_does_not_end_the_search_for_partitions_of_objects(tmp_path, monkeypatch):
    with StorageNodes(tmp_path) as nodes:
        monkeypatch.setattr(PartitionDirectories, "numbered", unreadable)
        assert run_pass(make_replicator(nodes, 0))[FAILURES]


@pytest.mark.long
def test_an_unreadable_partition_does_not_end_the_search_for_further_databases(containers, nodes, monkeypatch):
    containers.broker(1, "c0").add_many(at_rest.rows("new"))
    replicator = nodes.replicators[at_rest.place(containers, 0)]
    for job in list(replicator.jobs(EVERYTHING)):
        replicator.run(job)
    monkeypatch.setattr(on_disk, "locations", unreadable)
    results = [replicator.run(job) for job in replicator.further_jobs()]
    assert results and all(result == {FAILURES: 1} for result in results)
