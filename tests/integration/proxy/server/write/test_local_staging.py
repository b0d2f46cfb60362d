"""Servers on the proxy's machine stage a body from the proxy's memory, and get a stream if any of them cannot."""

import errno
import itertools
import json
import random
import threading
from hashlib import md5

import pytest

from objstore.core.policy import ErasureScheme
from objstore.core.wire.staging import StagedBody, StageRecord
from objstore.core.wire.write_batches import DECLINED
from objstore.http.wsgi.subrequest import IteratorInput
from objstore.object.handlers import stage_records
from objstore.proxy.server.write import local_staging
from objstore.proxy.server.write.local_staging import LocalUpload
from objstore.runtime.checksum import crc32c
from objstore.runtime.shared_memory import file_pool, memory_file
from objstore.runtime.shared_memory.memory_file import SharedMemoryFile
from objstore.storage.files.staging import DiskStagingWriter
from tests.integration.proxy.server.write.test_batched_post import http_changes
from tests.integration.proxy.server.write.test_batched_write import CONTAINER, PATH
from tests.integration.proxy.server.write.test_staged_upload import BODY, count, data_files, put, staged_files
from tests.support.storage_nodes import StorageNodes, eventually

pytestmark = [pytest.mark.usefixtures("low_threshold"), pytest.mark.drive_threads]
SEGMENT = 100_000


@pytest.fixture(autouse=True)
def small_objects(monkeypatch):
    monkeypatch.setattr(local_staging, "OBJECT_BYTES_MIN", 1 << 16)
    monkeypatch.setattr(local_staging, "OBJECT_BYTES_MAX", 1 << 20)
    monkeypatch.setattr(local_staging, "BLOCK_BYTES", SEGMENT)
    monkeypatch.setattr(memory_file, "use_huge_pages", lambda *_: None)
    monkeypatch.setattr(file_pool, "_CREATION_S", 60.0)
    monkeypatch.setattr(file_pool, "KEPT_S", 3600.0)
    monkeypatch.setattr(stage_records, "CHECK_S", 0.01)


@pytest.fixture(params=[None, ErasureScheme(2, 2, segment_size=SEGMENT)], ids=["replicas", "fragments"])
def nodes(request, tmp_path):
    with StorageNodes(tmp_path, nodes=4, scheme=request.param) as running:
        running.proxy().put(CONTAINER)
        running.copy_count = 4 if request.param else 3
        yield running


@pytest.fixture
def offered(monkeypatch):
    """The address of the memory in each record that a server has tried to read."""
    found, read = [], stage_records.read_memory_file
    monkeypatch.setattr(stage_records, "read_memory_file", lambda *given: found.append(given[0]) or read(*given))
    return found


def connected_proxy(nodes, **settings):
    proxy = nodes.proxy(**settings)
    eventually(lambda: None not in channels(nodes, proxy, "object", "container"), "the channels are open")
    nodes.seen.clear()
    return proxy


def channels(nodes, proxy, *kinds):
    pool = proxy.app._services.caller.pool
    return [pool.write_channel(("127.0.0.1", nodes.port(node, kind)), 10) for node in range(4) for kind in kinds]


def await_release(nodes):
    eventually(lambda: not staged_files(nodes), "the bodies are released")


def test_a_body_reaches_the_drives_without_any_request(nodes, offered):
    put(connected_proxy(nodes))
    assert (count(nodes, "STAGE"), http_changes(nodes)) == (0, [])
    assert len(offered) == len(data_files(nodes)) == nodes.copy_count
    await_release(nodes)


@pytest.mark.long
@pytest.mark.parametrize("is_streamed", [False, True], ids=["from memory", "streamed"])
def test_objects_that_end_anywhere_in_a_segment_share_the_same_memory(nodes, offered, monkeypatch, is_streamed):
    if is_streamed:
        monkeypatch.setattr(LocalUpload, "stage", lambda *_: None)
    proxy, sizes = connected_proxy(nodes), [3 * SEGMENT, 2 * SEGMENT + 1, 2 * SEGMENT + 2, 3 * SEGMENT - 1, 4096 * 40]
    for size in sizes:
        put(proxy, body=random.Random(size).randbytes(size))
    assert (len(set(offered)), count(nodes, "STAGE")) == ((0, 5 * nodes.copy_count) if is_streamed else (1, 0))


@pytest.mark.sampled
def test_servers_that_decline_the_record_get_a_stream_and_are_not_asked_again(nodes, monkeypatch):
    receive, received = LocalUpload.receive, []
    monkeypatch.setattr(LocalUpload, "receive", lambda *given: received.append(1) or receive(*given))
    ways = itertools.chain([lambda *_: None], itertools.repeat(stage_records.read_memory_file))
    monkeypatch.setattr(stage_records, "read_memory_file", lambda *given: next(ways)(*given))
    proxy = connected_proxy(nodes)
    put(proxy)
    put(proxy, body=BODY[::-1])
    assert (len(received), count(nodes, "STAGE"), len(data_files(nodes))) == (
        1,
        *[n * nodes.copy_count for n in (2, 1)],
    )
    await_release(nodes)


@pytest.mark.sampled
@pytest.mark.parametrize("fault", ["fails", "reads other bytes"])
def test_a_drive_that_lacks_the_body_gets_it_from_the_stream(nodes, monkeypatch, fault):
    def with_fault(writer, data):
        if fault == "fails":
            raise OSError(errno.EIO, "Input/output error")
        write(writer, bytes(len(data)))

    write, ways = DiskStagingWriter.write, iter([with_fault])
    monkeypatch.setattr(DiskStagingWriter, "write", lambda *given: next(ways, write)(*given))
    proxy = connected_proxy(nodes)
    put(proxy)
    assert count(nodes, "STAGE") == len(data_files(nodes)) == nodes.copy_count
    put(proxy)
    assert count(nodes, "STAGE") == nodes.copy_count
    await_release(nodes)


@pytest.mark.long
def test_memory_that_a_hung_drive_may_still_read_gets_no_other_body(nodes, offered, monkeypatch):
    def hang(writer, data):
        resumed.wait(60)
        late.append(bytes(data))
        write(writer, data)

    write, ways, resumed, late = DiskStagingWriter.write, iter([hang]), threading.Event(), []
    monkeypatch.setattr(DiskStagingWriter, "write", lambda *given: next(ways, write)(*given))
    proxy = connected_proxy(nodes, lend_timeout="0.1", post_quorum_timeout="0.1")
    try:
        put(proxy)
        first = [path.read_bytes() for path in data_files(nodes)]
        put(proxy, body=bytes(len(BODY)))
    finally:
        resumed.set()
    eventually(lambda: late, "the drive has resumed")
    assert late[0] in first and len(set(offered)) == 2
    eventually(lambda: not any(each._calls for each in channels(nodes, proxy, "object")), "the drive has responded")
    await_release(nodes)


@pytest.mark.sampled
def test_the_bodies_of_a_proxy_that_fails_are_removed(nodes, monkeypatch):
    def fail(upload, policy_index):
        assert stage(upload, policy_index) is not None and len(staged_files(nodes)) == 2 * nodes.copy_count
        for channel in channels(nodes, proxy, "object"):
            channel.close()
        await_release(nodes)
        raise SystemError

    proxy, stage = connected_proxy(nodes), LocalUpload.stage
    monkeypatch.setattr(LocalUpload, "stage", fail)
    assert (proxy.put(PATH, body=BODY).status, data_files(nodes)) == (500, [])


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("pieces", "etag", "status"),
    [([BODY[:-1]], "", 499), ([BODY, b"x"], "", 413), ([BODY], "0" * 32, 422)],
    ids=["too short", "too long", "another ETag"],
)
def test_a_wrong_body_leaves_nothing(nodes, pieces, etag, status):
    proxy = connected_proxy(nodes)
    response = proxy.put(PATH, {"Etag": etag}, body=BODY, environ={"wsgi.input": IteratorInput(pieces)})
    assert (response.status, proxy.get(PATH).status, count(nodes, "STAGE")) == (status, 404, 0)
    await_release(nodes)


@pytest.mark.sampled
@pytest.mark.parametrize(("rival", "status"), [(b"same", 201), (b"other", 412)])
def test_a_condition_is_evaluated_after_the_transfer(nodes, monkeypatch, rival, status):
    proxy, stage = connected_proxy(nodes), LocalUpload.stage
    monkeypatch.setattr(LocalUpload, "stage", lambda *given: (stage(*given), proxy.put(PATH, body=rival))[0])
    proxy.put(PATH, body=b"same")
    assert proxy.put(PATH, {"If-Match": md5(b"same").hexdigest()}, body=BODY).status == status
    assert (proxy.get(PATH).body, count(nodes, "STAGE")) == (BODY if status == 201 else rival, 0)


@pytest.mark.sampled
def test_an_upload_for_which_there_is_no_memory_is_streamed(nodes, offered, monkeypatch):
    monkeypatch.setattr(local_staging, "MEMORY_BYTES_MAX", 1 << 20)
    put(connected_proxy(nodes))
    assert (offered, count(nodes, "STAGE")) == ([], nodes.copy_count)


@pytest.mark.parametrize("nodes", [None], indirect=True, ids=["replicas"])
def test_a_record_that_names_no_readable_range_is_declined(nodes):
    file, channel = SharedMemoryFile(8192), channels(nodes, connected_proxy(nodes), "object")[0]
    good = StageRecord("/1/AUTH_a/c/o", StagedBody("a" * 64, 4096, crc32c(bytes(4096))), file.address, 4096)
    changes = [{"offset": each} for each in (-4096, 1, 8192, 1 << 70, "0")]
    changes += [{"memory": each} for each in (file.address[:-32] + "0" * 32, "../../etc/passwd", None)]
    changes += [{"body": good.body._replace(size=each)} for each in (0, 4097, 10**19 - 1)]
    changes += [{"path": each} for each in ("/x/AUTH_a/c/o", "/1/AUTH_a")]
    fields = [good._replace(**each).fields for each in changes] + [json.dumps({"stage": 1}), "{}", good.fields]
    calls = [channel.submit(f"sd0/0/{number}", each) for number, each in enumerate(fields)]
    eventually(lambda: None not in [call.status for call in calls], "every record has its result")
    assert [call.status for call in calls] == [DECLINED] * (len(calls) - 1) + [201]
