"""storage/files/writer.py: bodies that are written with direct I/O are stored unchanged."""

import mmap
import os

from objstore.runtime.disk.fs import Fs
from objstore.storage.engine import WriteSettings
from tests.support.objects import make_address, make_disk_engine, ts

ADDRESS = make_address()
PAGE = 4096


def aligned(data):
    block = memoryview(mmap.mmap(-1, max(len(data), PAGE)))
    block[: len(data)] = data
    return block[: len(data)]


class CountingFs(Fs):
    def __init__(self):
        super().__init__()
        self.past_cache = 0

    def write_past_cache(self, fd, data):
        count = super().write_past_cache(fd, data)
        self.past_cache += count
        return count


def store(tmp_path, pieces):
    fs = CountingFs()
    engine = make_disk_engine(tmp_path, fs=fs, settings=WriteSettings(past_cache_from_bytes=PAGE))
    with engine.create(ADDRESS, sum(map(len, pieces))) as writer:
        for piece in pieces:
            writer.write(piece)
        writer.commit(ts(1_700_000_000.0), {"content-type": "text/plain", "etag": "0" * 32})
    with engine.open(ADDRESS) as stored:
        assert stored.body.pread(1 << 20, 0) == b"".join(pieces)
        assert stored.body.crc32c() == stored.crc32c
    return fs.past_cache


def test_blocks_and_an_odd_end(tmp_path):
    pieces = [aligned(os.urandom(4 * PAGE)), aligned(os.urandom(4 * PAGE + 100))]
    assert store(tmp_path, pieces) in (0, 8 * PAGE)  # 0: this file system has no O_DIRECT.


def test_what_does_not_lie_as_the_disk_wants_it(tmp_path):
    whole = aligned(os.urandom(8 * PAGE))
    pieces = [whole[1 : 4 * PAGE], whole[4 * PAGE :], whole[: 4 * PAGE]]
    assert store(tmp_path, pieces) in (0, 3 * PAGE)  # The latter on tmpfs, which wants nothing of how bytes lie.


def test_what_is_still_in_the_cache_takes_its_time_at_the_end(tmp_path):
    class Cached(Fs):
        def set_direct_io(self, fd, is_on):
            return False

    engine = make_disk_engine(tmp_path, fs=Cached(), settings=WriteSettings(3 * PAGE, past_cache_from_bytes=PAGE))
    with engine.create(ADDRESS, None) as writer:
        ends_quickly = []
        for _ in range(3):
            writer.write(bytes(PAGE))
            ends_quickly.append(writer.ends_quickly)
    assert ends_quickly == [True, False, True], "all is synced after three pages"
