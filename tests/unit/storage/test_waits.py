"""storage/files/writer.py: how often a write waits for the drive. Each wait is a journal commit and a cache flush."""

import pytest

from objstore.runtime.disk.fs import Fs
from tests.support.objects import make_address, make_disk_engine, ts

ADDRESS = make_address()
HEADERS = {"content-type": "text/plain", "etag": "0" * 32}


class Waits(Fs):
    def __init__(self):
        super().__init__()
        self.count = 0

    def sync_together(self, fds):
        self.count += 1

    def sync_directories(self, paths):
        self.count += 1

    def sync(self, fd):
        self.count += 1

    sync_data = sync_directory = sync


def put(engine, seconds):
    engine.store(ADDRESS, b"body", 0, ts(seconds), HEADERS)


WRITES = {
    "a small PUT": put,
    "a POST": lambda engine, seconds: engine.post(ADDRESS, ts(seconds), {}, None),
    "a DELETE": lambda engine, seconds: engine.delete(ADDRESS, ts(seconds)),
}


def test_a_large_put_of_a_new_name_waits_twice(tmp_path):
    fs = Waits()
    engine = make_disk_engine(tmp_path, fs=fs)
    with engine.create(ADDRESS, None) as writer:
        writer.write(b"body")
        fs.count = 0
        writer.commit(ts(1_700_000_000.0), HEADERS)
    assert fs.count == 2


@pytest.mark.parametrize("write", WRITES.values(), ids=WRITES)
def test_a_write_waits_twice_also_where_digests_are_kept(tmp_path, write):
    fs = Waits()
    engine = make_disk_engine(tmp_path, fs=fs)
    put(engine, 1_700_000_000.0)
    assert engine.hashes(ADDRESS.device, 0, ADDRESS.partition)
    put(engine, 1_700_000_001.0)
    assert engine.hashes(ADDRESS.device, 0, ADDRESS.partition)
    fs.count = 0
    write(engine, 1_700_000_002.0)
    assert fs.count == 2
