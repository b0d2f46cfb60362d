"""The object server on an erasure-coded policy: prepare, commit, abort and discard, by HTTP, records and ssync."""

import hashlib
import json
import logging
import os
from types import SimpleNamespace

import pytest

from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.consistency.times import parse_response, response_line
from objstore.core.wire.expiry_queue import ExpiryQueue
from objstore.core.wire.fragments import Fragment, FragmentVersions, commit_headers
from objstore.core.wire.replication.records import ReplicatedRecord
from objstore.core.wire.write_records import commit_fields, object_fields
from objstore.http.wsgi.write_channel import ReceivedRecord
from objstore.object.handlers.writes import RecordCommits
from objstore.object.passes.update.unreported import UnreportedRows
from objstore.object.updates import held_rows
from objstore.runtime.checksum import crc32c, crc_text
from objstore.runtime.disk.fs import Fs
from objstore.storage.drive import DriveDirectories
from objstore.storage.outbox.intent_markers import boot_id, create_marker
from tests.support.fragments import erasure_node, fragment_metadata, prepared
from tests.support.object_server import SECRETS, LineBody
from tests.support.packed import write_only_files
from tests.support.storage_nodes import eventually

NAME = "/AUTH_a/c/o"
PATH, HASH = f"/sdb1/0{NAME}", SECRETS.hash_path("AUTH_a", "c", "o")
T1, T2, T3 = (Timestamp.from_seconds(1_795_238_300 + seconds) for seconds in range(3))
POLICY = {"x-backend-storage-policy-index": "1"}
TARGETS = {"x-container-host": "127.0.0.1:6201", "x-container-device": "sdb1", "x-container-partition": "7"}
NO_COMMIT, LAST = {"x-backend-no-commit": "True"}, dict(WriteOrder.LAST.headers)
ROW = ("PUT", len(b"the object"), hashlib.md5(b"the object").hexdigest())


@pytest.fixture(params=["records", "files"])
def node(request, tmp_path, monkeypatch):
    if request.param == "files":
        write_only_files(monkeypatch)
    node = erasure_node(tmp_path)
    yield node
    node.app.close()


def call(node, method, at=None, headers=None, body=b""):
    return node.call(method, PATH, POLICY | ({"x-timestamp": at.internal} if at else {}) | (headers or {}), body)


def put(node, at, headers=NO_COMMIT, body=b"archive", index=1, content=b"the object"):
    own = {"content-length": str(len(body)), "x-objstore-body-crc32c": crc_text(crc32c(body))}
    return call(node, "PUT", at, fragment_metadata(index, content) | own | TARGETS | headers, body)


def versions(node):
    answer = call(node, "TIMES")
    status, headers = parse_response(response_line(answer.status, answer.headers))
    return FragmentVersions.of(status, headers).fragments


def rows(node):
    return [(row.op, row.size, row.etag) for _, row, _ in node.delivery.rows if row.account == "AUTH_a"]


def pending(node):
    return [path for path in node.root.glob("sdb1/async_pending-1/*/*") if not path.name.startswith(".")]


def test_a_prepared_fragment_is_invisible_and_unlisted_until_its_commit(node):
    assert put(node, T1).status == 201
    absent = call(node, "GET")
    assert (absent.status, "x-backend-timestamp" in absent.headers, rows(node)) == (404, False, [])
    assert FragmentVersions.of(404, absent.headers).prepared == [T1]
    assert call(node, "POST", T2).status == 404
    assert call(node, "COMMIT", T1, TARGETS).status == 201
    assert (call(node, "GET").body, rows(node), versions(node)) == (b"archive", [ROW], (Fragment(T1, 1),))
    assert call(node, "GET", headers={"range": "bytes=2-100"}).body == b"chive"


def test_an_archive_with_a_crc_gets_no_md5(node):
    assert put(node, T1, {}).status == 201
    assert (call(node, "HEAD").headers["etag"], rows(node)) == ('""', [ROW])


@pytest.mark.parametrize("body", [b"", b"archive", b"x" * 3_000_000], ids=["empty", "small", "streamed"])
def test_the_response_to_a_prepare_lists_the_versions(node, body):
    answer = put(node, T1, body=body)
    assert (answer.status, answer.headers["x-objstore-versions"], rows(node)) == (201, f"{T1.internal}#1", [])
    assert (put(node, T2, body=body).status, call(node, "COMMIT", T2, TARGETS).status) == (201, 201)
    assert (call(node, "GET").body, versions(node), rows(node)) == (body, (Fragment(T2, 1),), [ROW])


def test_a_fragment_file_is_stored_with_few_listings_of_its_directory(node, monkeypatch):
    listed, listdir = [], os.listdir
    monkeypatch.setattr(os, "listdir", lambda path: listed.append(str(path)) or listdir(path))
    assert put(node, T1, {}, b"x" * 3_000_000).status == 201
    assert sum(path.endswith(HASH) for path in listed) <= 10


def test_a_newer_prepared_version_is_reported_but_refuses_only_an_ordered_write(node):
    put(node, T2)
    refusal = put(node, T1, NO_COMMIT | LAST)
    assert (refusal.status, refusal.headers["x-backend-timestamp"]) == (409, T2.internal)
    assert call(node, "DELETE", T1, LAST).status == 409
    answer = put(node, T1, {})
    assert (answer.status, answer.headers["x-objstore-later"]) == (201, T2.internal)
    assert versions(node) == (prepared(T2, 1), Fragment(T1, 1))


@pytest.mark.parametrize("order", [{}, LAST], ids=["by date", "last"])
def test_two_writes_with_one_timestamp_are_never_mixed(node, order):
    assert [put(node, T1, NO_COMMIT | order).status for _ in range(2)] == [201, 201]
    assert put(node, T1, NO_COMMIT | order, b"other", content=b"another object").status == 409
    assert call(node, "COMMIT", None, dict(commit_headers(T1, "0" * 32))).status == 409
    assert call(node, "COMMIT", None, dict(commit_headers(T1, ROW[2]))).status == 201
    assert put(node, T1, NO_COMMIT | order).status == 201
    assert put(node, T1, NO_COMMIT | order, b"other", content=b"another object").status == 409
    assert call(node, "GET").body == b"archive"


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({"x-object-sysmeta-ec-frag-index": "4"}, 400),
        ({"x-object-sysmeta-ec-frag-index": "-1"}, 400),
        ({"x-object-sysmeta-ec-content-length": "many"}, 400),
        ({"x-object-sysmeta-ec-etag": ""}, 400),
        ({"x-objstore-body-crc32c": "00000000"}, 422),
        ({"x-objstore-body-crc32c": "", "etag": "0" * 32}, 422),
    ],
)
def test_an_invalid_fragment_is_refused(node, headers, status):
    assert (put(node, T1, headers).status, versions(node)) == (status, ())


def test_invalid_requests_about_versions_are_refused(node):
    for preferences in ("{", "7", '[{"timestamp": "x", "exclude": []}]', '[{"timestamp": 1}]', "[" * 5000):
        assert call(node, "GET", headers={"x-backend-fragment-preferences": preferences}).status == 400
    assert call(node, "COMMIT").status == 400
    assert call(node, "COMMIT", T1, {"x-backend-storage-policy-index": "0"}).status == 400


def test_a_version_is_aborted_and_then_discarded(node):
    put(node, T1, {})
    put(node, T2)
    assert [call(node, method, T1).status for method in ("ABORT", "DISCARD")] == [409, 409]
    statuses = [call(node, method, T2).status for method in ("ABORT", "COMMIT", "DISCARD", "COMMIT")]
    assert (statuses, put(node, T2).status, versions(node)) == ([204, 409, 204, 404], 409, (Fragment(T1, 1),))


def test_a_superseded_commit_sends_the_row_of_the_newer_change(node):
    put(node, T1)
    call(node, "DELETE", T2)
    assert (call(node, "COMMIT", T1, TARGETS).status, rows(node)) == (202, [("DELETE", 0, "noetag")])


def test_the_expiry_queue_changes_only_with_the_commit(node):
    put(node, T1, {"x-delete-at": "1795239000"})
    put(node, T2, NO_COMMIT | {"x-delete-at": "1795240000"})
    assert pending(node) == []
    queue = {name.replace("container", "delete-at"): value for name, value in TARGETS.items()}
    call(node, "COMMIT", T2, queue)
    (row,) = [row for _, row, _ in node.delivery.rows if row.account != "AUTH_a"]
    assert (row.obj, len(pending(node))) == ("1795240000-AUTH_a/c/o", 1)
    node.clock.advance(2000)
    assert call(node, "GET").status == 404
    expiry = Timestamp.from_seconds(1795240000)
    assert (call(node, "DELETE", expiry, {"x-if-delete-at": "1795240000"}).status, versions(node)) == (204, ())


def test_a_roll_forward_can_leave_its_row_to_the_updater(node):
    put(node, T1)
    assert call(node, "COMMIT", None, dict(commit_headers(T1, keeps_row=True))).status == 201
    assert ROW[2].encode() in pending(node)[0].read_bytes()


def test_a_promise_reports_prepared_versions(node):
    put(node, T1)
    answer = call(node, "PROMISE", T2)
    assert (answer.status, FragmentVersions.of(204, answer.headers).prepared) == (204, [T1])
    assert put(node, T2, NO_COMMIT | dict(WriteOrder.PROMISED.headers)).status == 201
    assert call(node, "COMMIT", T2).status == 201


def test_only_a_committed_version_has_its_row_recovered(node):
    layout = DriveDirectories(str(node.root / "sdb1"))
    recovery = UnreportedRows(Fs(), layout, "sdb1", {1: node.engine}, SECRETS, ExpiryQueue(SECRETS), boot_id())
    put(node, T1)
    for count in (0, 1):
        create_marker(Fs(), layout, 0, boot_id()).abandon()
        assert recovery.run() == count
        node.engine.commit_version(node.address(PATH, 1), T1)
    assert ROW[2].encode() in pending(node)[0].read_bytes()


def test_records_prepare_and_commit_and_only_the_commit_holds_a_row(tmp_path, monkeypatch):
    monkeypatch.setattr(held_rows, "CHECK_S", 0.01)
    node = erasure_node(tmp_path)
    context = node.app._handlers["TIMES"]._context
    commits = RecordCommits(context, held_rows.HeldRows(context.updates, logging.getLogger()))
    channel = SimpleNamespace(unconfirmed={1}, is_closed=True)

    def send(fields, body=b""):
        record = ReceivedRecord(channel, 1, json.loads(fields), body, 0.0)
        commits.commit("sdb1/1", [record])
        return record.status, record.is_held

    headers = fragment_metadata(1) | NO_COMMIT
    prepare = object_fields(f"/0{NAME}", T1.internal, WriteOrder.LAST, crc32c(b"archive"), headers)
    assert send(commit_fields(f"/0{NAME}", T1.internal)) == send(prepare, b"damaged") == (0, False)
    assert [send(prepare, b"archive") for _ in range(2)] == [(201, False), (0, False)]
    for other in ([f"/0{NAME}", T2.internal], [f"/0{NAME}2", T1.internal], [f"/x{NAME}", T1.internal], [[], {}]):
        assert send(json.dumps(other)) == (0, False)
    assert [send(commit_fields(f"/0{NAME}", T1.internal)) for _ in range(2)] == [(201, True)] * 2
    eventually(lambda: pending(node), "the unconfirmed row is kept")
    assert (ROW[2].encode() in pending(node)[0].read_bytes(), versions(node)) == (True, (Fragment(T1, 1),))
    node.app.close()


# ssync


def session(node, offer="", updates=b"", **headers):
    start = f":MISSING_CHECK: START\r\n{offer}{chr(13) + chr(10) if offer else ''}:MISSING_CHECK: END\r\n"
    body = LineBody([start.encode() + b":UPDATES: START\r\n" + updates + b":UPDATES: END\r\n"])
    named = {name.replace("_", "-"): value for name, value in headers.items()}
    lines = node.call("SSYNC", "/sdb1/0", POLICY | named, body).body.decode().split("\r\n")
    assert lines[-2] == ":UPDATES: END", lines
    wanted = lines[lines.index(":MISSING_CHECK: START") + 1 : lines.index(":MISSING_CHECK: END")]
    return "".join(wanted).removeprefix(f"{HASH} ")


@pytest.mark.parametrize(
    ("offer", "wanted", "after"),
    [
        (f"{T1.internal}", "", None),
        (f"{T1.internal} i:2", "d", None),
        (f"{T1.internal} m:1", "m", None),
        (f"{T2.internal} durable:False", "", None),
        (f"{T2.internal} durable:False,i:2", "dm", None),
        (f"{T2.internal}", "", (Fragment(T2, 1),)),
        (f"{T2.internal} m:1", "m", (Fragment(T2, 1),)),
        (f"{T3.internal}", "dm", None),
        (f"{T3.internal} durable:False", "", None),
    ],
)
def test_what_a_receiver_wants_of_an_offer(node, offer, wanted, after):
    put(node, T1, {})
    put(node, T2)
    call(node, "ABORT", T3)
    before = versions(node)
    found = session(node, f"{HASH} {offer}", x_backend_ssync_frag_index="1", x_backend_objstore_confirm="yes")
    assert (found, versions(node)) == (wanted, after or before)


@pytest.mark.parametrize("as_records", [True, False], ids=["frames", "subrequests"])
def test_a_delivered_fragment_keeps_its_index_and_commit_state(node, as_records):
    delivered = [Fragment(T1, 0), Fragment(T1, 3), prepared(T2, 2)]
    updates = b""
    for at, index, is_committed in delivered:
        headers = fragment_metadata(index) | ({} if is_committed else NO_COMMIT)
        if as_records:
            frame = ReplicatedRecord(0, "PUT", at.internal, NAME, headers, b"archive", crc32c(b"archive")).encode()
            updates += b":RECORDS: %d\r\n" % len(frame) + frame
        else:
            lines = [f"{name}: {value}\r\n" for name, value in (headers | {"x-timestamp": at.internal}).items()]
            updates += f"PUT {NAME}\r\nContent-Length: 7\r\n{''.join(lines)}\r\narchive".encode()
    session(node, updates=updates, x_backend_objstore_records="yes")
    assert (versions(node), rows(node)) == (tuple(reversed(delivered)), [])
    stored = call(node, "HEAD", headers={"x-backend-fragment-preferences": "[]"})
    assert "x-backend-no-commit" not in stored.headers
    assert FragmentVersions.of(200, stored.headers).fragments == (versions(node))
