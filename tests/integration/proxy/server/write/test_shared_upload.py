"""A large object reaches the servers of the proxy's machine through their memory, and otherwise through the socket."""

import errno
import hashlib
import itertools
import random

import pytest

from objstore.backend.peers import shared_sink
from objstore.core.policy import ErasureScheme
from objstore.http.wsgi.subrequest import IteratorInput
from objstore.object import shared_upload
from objstore.object.handlers import stage
from objstore.object.upload import UploadReceiver
from objstore.proxy.server.write import local_staging, upload, window_sink
from objstore.runtime import green
from objstore.runtime.shared_memory import memory_file
from tests.integration.proxy.server.write.test_batched_write import connected_proxy
from tests.support.storage_nodes import StorageNodes, eventually

pytestmark = pytest.mark.usefixtures("low_threshold")

PATH, BLOCK = "/v1/AUTH_a/c/o", 1 << 16
BODY = random.Random(1).randbytes(20 * BLOCK + 1)
SCHEMES = {"replicas": None, "fragments": ErasureScheme(2, 2, segment_size=3 * BLOCK)}


@pytest.fixture
def offered(monkeypatch):
    """The address of each file that a proxy has accepted."""
    addresses, blocks = [], stage.shared_blocks
    monkeypatch.setattr(shared_upload, "BLOCK_BYTES", BLOCK)
    monkeypatch.setattr(memory_file, "use_huge_pages", lambda *_: None)
    monkeypatch.setattr(stage, "MEMORY_FILES", shared_upload.SharedMemoryFilePool())
    monkeypatch.setattr(stage, "shared_blocks", lambda *given: addresses.append(given[0].address) or blocks(*given))
    return addresses


@pytest.fixture(params=SCHEMES)
def nodes(request, tmp_path, offered):
    scheme = SCHEMES[request.param]
    with StorageNodes(tmp_path, nodes=4 if scheme else 3, scheme=scheme, consistency="strong") as running:
        running.proxy().put(PATH.removesuffix("/o"))
        yield running


def stored_count(nodes):
    return len(list(nodes.directory.glob("node*/sd*/objects/**/*.data")))


def put_and_read(proxy, body=BODY):
    response = proxy.put(PATH, body=body)
    assert (response.status, response.headers["etag"]) == (201, hashlib.md5(body).hexdigest())
    assert proxy.get(PATH).body == body


def put_in_pieces(proxy, pieces):
    return proxy.put(PATH, body=BODY, environ={"wsgi.input": IteratorInput(pieces)}).status


@pytest.fixture
def window(monkeypatch):
    """Makes the proxy propose a window of two blocks. It receives half a block at a time."""
    for module in (shared_upload, local_staging, upload):
        monkeypatch.setattr(module, "WINDOW_BYTES", 2 * BLOCK)
    monkeypatch.setattr(upload, "BLOCK_BYTES", BLOCK // 2)


@pytest.mark.parametrize("nodes", ["replicas"], indirect=True)
def test_all_replicas_are_read_from_one_window(nodes, offered, window):
    sizes, proxy = [2 * BLOCK + 1, 3 * BLOCK - 1, 3 * BLOCK, 4 * BLOCK, len(BODY)], nodes.proxy()
    for size in sizes:
        put_and_read(proxy, BODY[-size:])
    assert (len(offered), len(set(offered)), stored_count(nodes)) == (3 * len(sizes), 1, 3)


@pytest.mark.sampled
@pytest.mark.parametrize("nodes", ["replicas"], indirect=True)
def test_a_server_that_cannot_read_the_window_offers_its_own_file(nodes, offered, window, monkeypatch):
    read, ways = shared_upload.read_memory_file, iter([lambda *_: None])
    monkeypatch.setattr(shared_upload, "read_memory_file", lambda *given: next(ways, read)(*given))
    put_and_read(nodes.proxy())
    assert (len(offered), len(set(offered)), stored_count(nodes)) == (3, 2, 3)


@pytest.mark.sampled
@pytest.mark.parametrize("nodes", ["replicas"], indirect=True)
def test_a_slow_client_fills_the_window_in_pieces_of_any_size(nodes, offered, window, monkeypatch):
    reported, line = [], window_sink.progress_line
    monkeypatch.setattr(window_sink, "PROGRESS_S", -60.0)
    monkeypatch.setattr(upload, "_FILL_S", 0.0)
    monkeypatch.setattr(window_sink, "progress_line", lambda size: reported.append(size) or line(size))
    pieces = [BODY[start : start + 20_000] for start in range(0, len(BODY), 20_000)]
    assert put_in_pieces(nodes.proxy(), pieces) == 201
    assert len(reported) >= 3 * len(pieces) and nodes.proxy().get(PATH).body == BODY


@pytest.mark.long
def test_objects_that_end_anywhere_in_a_block_share_the_same_files(nodes, offered):
    sizes, proxy = [2 * BLOCK, 2 * BLOCK + 1, 3 * BLOCK - 1, 4 * BLOCK - 320, 6 * BLOCK, len(BODY)], nodes.proxy()
    for size in sizes:
        put_and_read(proxy, BODY[-size:])
    assert len(offered) == len(sizes) * nodes.node_count
    assert len(set(offered)) == stored_count(nodes) == nodes.node_count


@pytest.mark.long
def test_servers_whose_memory_is_out_of_reach_get_the_object_through_the_socket(nodes, offered, monkeypatch):
    ways = itertools.cycle([lambda *_: None, shared_sink.open_memory_file])
    monkeypatch.setattr(shared_sink, "open_memory_file", lambda *given: next(ways)(*given))
    put_and_read(nodes.proxy())
    assert (len(offered), stored_count(nodes)) == (nodes.node_count // 2, nodes.node_count)


@pytest.mark.sampled
def test_uploads_beyond_the_limit_use_the_socket(nodes, offered, monkeypatch):
    monkeypatch.setattr(stage, "MEMORY_FILES", shared_upload.SharedMemoryFilePool(1))
    put_and_read(nodes.proxy())
    assert (len(offered), stored_count(nodes)) == (1, nodes.node_count)


@pytest.mark.sampled
def test_a_kernel_without_huge_pages_is_not_asked_for_every_upload(nodes, offered, monkeypatch):
    def refuse(*_):
        raise OSError(errno.EINVAL, "no huge pages")

    for use_huge_pages in (refuse, lambda *_: None):
        monkeypatch.setattr(memory_file, "use_huge_pages", use_huge_pages)
        put_and_read(nodes.proxy())
    assert offered == []


@pytest.mark.long
def test_progress_within_a_block_is_reported(nodes, monkeypatch):
    reported, line = [], shared_sink.progress_line
    monkeypatch.setattr(shared_sink, "PROGRESS_S", -60.0)
    monkeypatch.setattr("objstore.proxy.server.write.upload._FILL_S", 0.0)
    monkeypatch.setattr("objstore.proxy.server.write.fragment_upload.KEEP_ALIVE_S", 0.0)
    monkeypatch.setattr(shared_sink, "progress_line", lambda size: reported.append(size) or line(size))
    pieces = [BODY[start : start + 20_000] for start in range(0, len(BODY), 20_000)]
    assert put_in_pieces(nodes.proxy(), pieces) == 201
    assert len(reported) >= len(pieces) * nodes.node_count
    assert nodes.proxy().get(PATH).body == BODY


@pytest.mark.long
def test_a_broken_upload_leaves_nothing_and_its_files_are_never_offered_again(nodes, offered):
    assert put_in_pieces(connected_proxy(nodes), [BODY[:-5]]) == 499
    servers = [nodes.server(node, "object") for node in range(3)]
    eventually(lambda: all(server.connection_count == 1 for server in servers), "only the write channels stay open")
    assert stored_count(nodes) == 0
    put_and_read(nodes.proxy())
    assert len(set(offered)) == 2 * nodes.node_count


@pytest.mark.sampled
@pytest.mark.parametrize("fault", ["hangs", "fails", "reads other bytes"])
@pytest.mark.parametrize("has_window", [False, True], ids=["own files", "window"])
def test_the_upload_goes_on_without_one_server(nodes, monkeypatch, request, fault, has_window):
    if has_window:
        request.getfixturevalue("window")
    copy_blocks, resumed = UploadReceiver.copy_blocks, green.Future()

    def with_fault(blocks):
        yield from itertools.islice(blocks, 3)
        if fault == "hangs":
            resumed.wait(60)
        elif fault == "fails":
            raise OSError(errno.ENOSPC, "the drive is full")
        yield from (memoryview(bytes(len(block))) for block in blocks)

    ways = iter([with_fault])
    monkeypatch.setattr(UploadReceiver, "copy_blocks", lambda own, blocks: copy_blocks(own, next(ways, iter)(blocks)))
    put_and_read(nodes.proxy(lend_timeout="0.2"))
    resumed.set()
    assert stored_count(nodes) == nodes.node_count - 1


@pytest.mark.sampled
@pytest.mark.parametrize("line", [b"-1\r\n", b"x\r\n", b"9" * 30 + b"\r\n", b"%d\r\n" % (BLOCK + 1), b"9\r\n8\r\n"])
@pytest.mark.parametrize("nodes", ["replicas"], indirect=True)
def test_a_wrong_line_of_progress_is_refused(nodes, monkeypatch, line):
    monkeypatch.setattr(shared_sink, "progress_line", lambda size: line)
    assert nodes.proxy().put(PATH, body=BODY).status == 503
    assert stored_count(nodes) == 0
