"""A large replica that is not in the page cache is read with direct I/O, and is verified like any other."""

import errno
import fcntl
import os
import random
import tempfile
from pathlib import Path

import pytest

from objstore.object import direct_read
from objstore.object.direct_read import DirectRead, ReadBuffers
from objstore.runtime.host.kernel import read_cached
from objstore.storage.files.reader import FileBody
from tests.support.storage_nodes import StorageNodes, eventually

pytestmark = pytest.mark.usefixtures("low_threshold")
PATH, PIECE = "/v1/AUTH_a/c/o", 1 << 17
BODY = random.Random(1).randbytes(4 * PIECE + 1001)


@pytest.fixture(autouse=True)
def loads(monkeypatch):
    """The offset of each piece that has been read directly. One buffer serves all reads."""
    found, load = [], DirectRead._load
    monkeypatch.setattr(direct_read, "SMALL_BYTES", 1 << 16)
    monkeypatch.setattr(direct_read, "PIECE_BYTES", PIECE)
    monkeypatch.setattr(direct_read, "BUFFERS", ReadBuffers(1))
    monkeypatch.setattr(DirectRead, "_load", lambda self, start: found.append(start) or load(self, start))
    return found


@pytest.fixture
def nodes(tmp_path, monkeypatch):
    monkeypatch.setattr(FileBody, "pread_cached", lambda *_: None)
    with StorageNodes(tmp_path, nodes=3) as running:
        store(running)
        yield running


def store(nodes):
    nodes.proxy().put(PATH.removesuffix("/o"))
    assert nodes.proxy().put(PATH, body=BODY).status == 201


def data_files(nodes):
    return sorted(nodes.directory.glob("node*/sd*/objects/*/*/*/*.data"))


def read(nodes, headers=()):
    body = nodes.proxy().get(PATH, dict(headers)).body
    eventually(lambda: direct_read.BUFFERS._left._value == 1, "the buffer is returned")
    return body


def test_any_range_is_read_in_whole_blocks(nodes, loads):
    assert (read(nodes), loads) == (BODY, list(range(0, len(BODY), PIECE)))
    for first, last in [(1, len(BODY) - 2), (PIECE - 1, 2 * PIECE), (PIECE, 3 * PIECE - 1), (70_000, len(BODY) - 1)]:
        loads.clear()
        assert (read(nodes, {"Range": f"bytes={first}-{last}"}), loads[0]) == (BODY[first : last + 1], first)


@pytest.mark.parametrize("offset", [5, 2 * PIECE + 5, len(BODY) - 1], ids=["first piece", "middle", "last byte"])
def test_damaged_replicas_are_quarantined_and_the_client_gets_the_object(nodes, offset):
    for path in data_files(nodes)[1:]:
        with path.open("r+b") as file:
            os.pwrite(file.fileno(), bytes([BODY[offset] ^ 1]), offset)

    def has_met_damage():
        assert read(nodes) == BODY
        return any(nodes.directory.glob("node*/sd*/quarantined/objects/*"))  # Read repair may replace the file at once.

    eventually(has_met_damage, "a read has met the damage")


@pytest.mark.sampled
def test_a_drive_that_refuses_direct_io_is_read_through_the_cache(nodes, loads, monkeypatch):
    def refusing(body, view, offset):
        if fcntl.fcntl(body.fd, fcntl.F_GETFL) & os.O_DIRECT:
            raise OSError(errno.EINVAL, "not aligned")
        return os.preadv(body.fd, [view[:50_000]], offset)

    monkeypatch.setattr(FileBody, "preadinto", refusing)
    assert read(nodes) == BODY and len(loads) == 5


@pytest.mark.sampled
def test_a_read_without_a_buffer_uses_the_cache(nodes, loads):
    assert direct_read.BUFFERS.take() is not None
    assert (nodes.proxy().get(PATH).body, loads) == (BODY, [])


@pytest.mark.long
def test_only_the_first_read_of_a_replica_bypasses_the_cache(loads):
    def is_cached(path):
        with path.open("rb") as file:
            try:
                return read_cached(file.fileno(), memoryview(bytearray(1)), 0) == 1
            except BlockingIOError:
                return False
            except OSError:
                pytest.skip("the file system has no non-blocking reads")

    with (
        tempfile.TemporaryDirectory(dir="/var/tmp") as directory,
        StorageNodes(Path(directory), nodes=1, replicas=1) as nodes,
    ):
        store(nodes)
        (path,) = data_files(nodes)
        is_cached(path)
        with path.open("rb") as file:
            os.fsync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        assert read(nodes) == BODY
        if not loads:
            pytest.skip("the drive has answered the non-blocking read at once")
        eventually(lambda: is_cached(path), "the first page is cached")
        assert (read(nodes), len(loads)) == (BODY, 5)
