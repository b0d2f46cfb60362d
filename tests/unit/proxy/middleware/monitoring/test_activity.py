"""The feed of request records, and its consumers while their destinations fail."""

import json
import threading
from types import SimpleNamespace

import pytest

from objstore.cluster.activity.node_records import NodeRecords
from objstore.core.activity.access_log import BucketLogging
from objstore.core.activity.record import AccessLogFacts, RequestRecord
from objstore.core.events.targets import EventTarget
from objstore.core.wire.audit_batch import unpacked_batch
from objstore.core.wire.event_queue import TargetRegistry
from objstore.http.wsgi.events import EVENTS
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.request_notes import REQUEST_NOTES, RequestNotes
from objstore.proxy.middleware.monitoring.activity import losses
from objstore.proxy.middleware.monitoring.activity.audit_targets import AuditShipper
from objstore.proxy.middleware.monitoring.activity.bucket_logs import BucketLogWriter
from objstore.proxy.middleware.monitoring.activity.feed import RequestFeed
from objstore.proxy.middleware.monitoring.activity.recorder import NodeRecorder
from objstore.runtime import green
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import RecordingSettings
from objstore.runtime.telemetry.line_spool import LineSpool

RECORD = RequestRecord(1_800_000_000, "tx", "s3", "GetObject", "AUTH_a", "b", "k", status=200)


@pytest.fixture
def lost():
    """Returns the number of records that a destination has lost during the test."""

    def totals():
        return {each.labels["destination"]: each.value for each in losses.loss_family().samples}

    before = totals()
    return lambda destination: totals()[destination] - before[destination]


def node_records(tmp_path, **settings):
    return NodeRecords(tmp_path, LineSpool(tmp_path / "spool", 100, 2), tmp_path, RecordingSettings(**settings))


def actions(lines):
    return [(each["action"], each["detail"]) for each in map(json.loads, lines.splitlines())]


@pytest.mark.parametrize(
    ("is_wanted", "logged", "count"), [(False, None, 0), (True, None, 1), (False, {("a", "c"): ""}, 1)]
)
def test_a_record_arises_only_if_a_consumer_wants_it(is_wanted, logged, count):
    feed, records, notes = RequestFeed(), [], RequestNotes()
    notes.logged = logged
    feed.subscribe(lambda _: 1 / 0, lambda: False)
    feed.subscribe(records.extend, lambda: is_wanted)
    feed.note({"PATH_INFO": "/v1/a/c/o", REQUEST_NOTES: notes}, ("GET", "200 OK", False, 0, 5, 1.0, None, 2.0))
    feed.flush()
    assert [(each.action, each.key, each.status) for each in records] == [("GetObject", "o", 499)] * count


def test_the_audit_file_is_rotated_and_bounded(tmp_path):
    records = node_records(tmp_path, audit_file="in/audit.log", audit_file_bytes=4, audit_files_kept=2)
    for number in range(9):
        records.append_to_audit_file(b"%d\n" % number)
    found = {path.name: path.read_text() for path in (tmp_path / "in").iterdir()}
    assert found == {"audit.log": "8\n", "audit.log.1": "6\n7\n", "audit.log.2": "4\n5\n"}


def test_a_full_file_system_loses_records_visibly(tmp_path, lost):
    recorder, path = NodeRecorder(node_records(tmp_path, audit_file="audit.log")), tmp_path / "audit.log"
    path.symlink_to("/dev/full")
    recorder.add([RECORD] * 3)
    recorder.flush()
    path.unlink()
    recorder.add([RECORD])
    recorder.flush()
    assert lost("audit_file") == 3 and lost("trace") == 0
    assert actions(path.read_text()) == [("RecordsLost", "count=3"), ("GetObject", "")]


def test_a_hanging_audit_file_holds_up_nobody_and_takes_bounded_memory(tmp_path, lost):
    is_back, written = threading.Event(), []

    class Hanging(NodeRecords):
        def append_to_audit_file(self, lines):
            is_back.wait()
            written.append(lines)

    settings = RecordingSettings("audit.log")
    recorder = NodeRecorder(Hanging(tmp_path, LineSpool(tmp_path / "s"), tmp_path, settings), buffer_bytes_max=1)
    try:
        for _ in range(5):
            recorder.add([RECORD])
            green.sleep(0.01)
    finally:
        is_back.set()
    recorder.flush()
    assert lost("audit_file") == 4 and b"".join(written).count(b"GetObject") == 1


class Queues:
    """An EventService with one target."""

    def __init__(self):
        self.backlog, self.lines = 0, b""

    def registry(self, environ):
        return TargetRegistry({"t": EventTarget("t", "webhook", backlog_limit=10)})

    def entries(self, environ, target, marker, limit):
        return [], self.backlog

    def store(self, environ, rows):
        self.lines += b"".join(unpacked_batch(row.etag) for row in rows)


def test_records_wait_for_a_full_queue_and_an_overflow_is_counted_once(tmp_path, lost):
    records, queues = node_records(tmp_path, audit_targets=("t",)), Queues()
    recorder = NodeRecorder(records)
    shipper = AuditShipper(records, SimpleNamespace(services=lambda: {EVENTS: queues}), SystemClock())
    queues.backlog = 5  # The other half is for bucket events.
    for number in range(4):
        recorder.add([RECORD._replace(detail=str(number))] * 2)
        recorder.flush()
        shipper.ship("t")
    assert not queues.lines and lost("audit_target") == 6
    queues.backlog = 4
    shipper.ship("t")
    shipper.ship("t")
    assert actions(queues.lines) == [("RecordsLost", "count=6"), ("GetObject", "3"), ("GetObject", "3")]


@pytest.mark.parametrize(("statuses", "lost_count"), [(["503 X", "201 X"], 0), (["404 X"], 2)])
def test_a_bucket_log_is_sent_again_only_after_a_server_error(lost, statuses, lost_count):
    bodies, done = [], green.Future()

    def app(environ, start_response):
        bodies.append(environ["wsgi.input"].read())
        start_response(statuses[len(bodies) - 1], [])
        if len(bodies) == len(statuses):
            done.set()
        return []

    writer = BucketLogWriter(InternalClient(app, "test"), 0.01)
    facts = AccessLogFacts({("AUTH_a", "b"): BucketLogging("logs", "", "a", "").dump()})
    writer.add([RECORD, *[RECORD._replace(access_log=facts)] * 2])
    done.wait(60)
    writer.close()
    assert [body.count(b"\n") for body in bodies] == [2] * len(statuses) and lost("bucket_log") == lost_count
