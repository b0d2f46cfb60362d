"""A record of several blocks is read in verified parts, and its space returns without a copy."""

import os
import random

import pytest

from objstore.core.errors import Corrupt
from objstore.core.policy import PACKED_BYTES_MAX
from objstore.runtime.disk.fs import Fs
from objstore.storage.packed import record_body
from objstore.storage.packed.compaction import MERGE_AFTER_S
from objstore.storage.packed.records import encode_metadata
from tests.support.bit_rot import flip_bit
from tests.support.objects import ts
from tests.support.packed import (
    NOW,
    address,
    body_of,
    is_stale,
    maintain,
    pack_files,
    remove_index,
    shrink_limits,
    store,
    volumes,
)

BLOCK = 1 << 16
BODY = random.Random(1).randbytes(PACKED_BYTES_MAX - 7)


class CountingFs(Fs):
    written_bytes = 0

    def write(self, fd, data):
        self.written_bytes += len(data)
        super().write(fd, data)

    def write_at(self, fd, data, offset):
        self.written_bytes += len(data)
        super().write_at(fd, data, offset)


class FsWithoutHoles(Fs):
    def punch_hole(self, fd, offset, size):
        return False


@pytest.fixture
def reads(monkeypatch):
    """The size of every read of a body or of a volume's headers."""
    sizes, pread = [], os.pread
    monkeypatch.setattr(os, "pread", lambda fd, count, offset: sizes.append(count) or pread(fd, count, offset))
    monkeypatch.setattr(record_body, "_read_cached", lambda *_: False)
    return sizes


def damage(root, offset):
    (volume,) = volumes(root)
    flip_bit(volume, offset=volume.read_bytes().index(BODY[:100]) + offset)


def occupied_bytes(root):
    return sum(volume.stat().st_blocks * 512 for volume in volumes(root))


def delete(engine, clock, names):
    for name in names:
        engine.delete(address(name), ts(NOW + 1))
    clock.advance(MERGE_AFTER_S)
    maintain(engine)


def test_any_range_is_read_with_only_its_blocks(engine, tmp_path, reads):
    store(engine, "o", BODY)
    chance = random.Random(2)
    for offset in (0, BLOCK - 1, BLOCK, len(BODY) - 1, len(BODY), *chance.sample(range(len(BODY)), 20)):
        count = chance.choice([1, 100, BLOCK, 3 * BLOCK + 1])
        reads.clear()
        with engine.open(address("o")) as stored:
            assert stored.body.pread(count, offset) == BODY[offset : offset + count]
        assert sum(reads) < count + 2 * BLOCK + 2000
    assert not list(tmp_path.rglob("*.data"))


def test_another_process_does_not_read_the_bodies_to_find_the_records(engine, start, reads):
    for name in range(5):
        store(engine, name, BODY)
    reads.clear()
    assert start().open(address(4)).size == len(BODY)
    assert sum(reads) < BLOCK


def test_the_table_is_invisible_to_a_reader_that_does_not_know_it():
    """Earlier releases build a dictionary from the fields."""
    headers = {"content-type": "a/b", "etag": "e"}
    path, *fields = encode_metadata("/a/c/o", headers, BODY).decode().split("\x1f")
    assert (path, len(fields), dict(zip(fields[::2], fields[1::2], strict=True))) == ("/a/c/o", 6, headers)


def test_only_a_read_of_a_damaged_block_quarantines_the_object(engine, tmp_path):
    store(engine, "o", BODY)
    damage(tmp_path, 5 * BLOCK + 9)
    with engine.open(address("o")) as stored:
        assert stored.body.pread(BLOCK, 4 * BLOCK) == BODY[4 * BLOCK : 5 * BLOCK]
        assert stored.body.pread_cached(1, 5 * BLOCK) is None
        with pytest.raises(Corrupt):
            stored.body.pread(1, 5 * BLOCK)
    assert body_of(engine, "o") is None and list(tmp_path.rglob("*.record"))


def test_an_open_body_follows_its_record_through_a_compaction(engine, tmp_path, clock, monkeypatch):
    shrink_limits(monkeypatch, 1 << 22)
    store(engine, "o", BODY)
    for name in range(20):
        store(engine, name, bytes(60_000))
    before, stored = volumes(tmp_path), engine.open(address("o"))
    delete(engine, clock, range(20))
    assert before[0] not in volumes(tmp_path)
    assert stored.body.pread(100, BLOCK) == BODY[BLOCK : BLOCK + 100]


def test_an_open_body_that_is_erased_fails_without_harming_its_successor(engine, clock):
    store(engine, "o", BODY)
    stored = engine.open(address("o"))
    store(engine, "o", BODY[1:], NOW + 1)
    delete(engine, clock, ())
    with pytest.raises(BlockingIOError):
        stored.body.pread(100, 0)
    assert body_of(engine, "o") == BODY[1:]


def test_the_space_of_large_records_returns_without_copying_their_neighbours(start, tmp_path, clock, monkeypatch):
    shrink_limits(monkeypatch, 1 << 20)
    engine, body = start(fs := CountingFs()), BODY[: 4 * BLOCK]
    for name in range(16):
        store(engine, name, body)
    fs.written_bytes = 0
    delete(engine, clock, range(0, 16, 2))
    assert fs.written_bytes < BLOCK and occupied_bytes(tmp_path) < 8.5 * len(body)
    remove_index(tmp_path)
    assert [body_of(start(), name) for name in range(16)] == [None, body] * 8 and not is_stale(tmp_path)


@pytest.mark.parametrize("fs", [Fs(), FsWithoutHoles()], ids=["holes", "zeros"])
def test_deleted_bodies_and_their_volumes_disappear(start, tmp_path, clock, monkeypatch, fs):
    shrink_limits(monkeypatch, 1 << 20)
    engine = start(fs)
    for name in range(8):
        store(engine, name, BODY[: 4 * BLOCK])
    delete(engine, clock, range(8))
    assert sum(volume.stat().st_size for volume in volumes(tmp_path)) < BLOCK


def test_large_records_get_their_tables_when_their_files_are_packed(engine, start, tmp_path, reads):
    for name in range(4):
        store(start(writes_files=True), name, BODY)
    assert (pack_files(engine), list(tmp_path.rglob("*.data"))) == (4, [])
    stored = engine.open(address(3))
    reads.clear()
    assert (stored.body.pread(10, 0), sum(reads)) == (BODY[:10], BLOCK)
