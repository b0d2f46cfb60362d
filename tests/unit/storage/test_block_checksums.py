"""Block checksums: the table, and how a file keeps it (doc/decisions/0049-block-checksums.md)."""

import errno
import os
import random
import subprocess

import pytest

from objstore.core.http.ranges import ByteSpan
from objstore.core.wire.fragments import Fragment
from objstore.runtime.checksum import crc32c
from objstore.runtime.disk.fs import Fs
from objstore.storage import block_checksums
from objstore.storage.block_checksums import BLOCK_BYTES_MIN, BlockChecksums, BlockHasher
from objstore.storage.files.checksums import ATTRIBUTE, SHARED_BYTES, FileChecksums
from tests.support.bit_rot import flip_bit
from tests.support.objects import directory_of, make_address, make_disk_engine, make_packed_engine, names_of, put, ts

ADDRESS = make_address(partition="0")
BODY = random.Random(1).randbytes((2 << 20) + 77)
AT = 1_700_000_000.0
DATA, SIDE_FILE = "1700000000.00000.data", ".1700000000.00000.data.blocks"
CROWDING = {"x_object_meta_a": "v" * 3480}
"""Metadata that fits into the attributes on ext4, and leaves no room for block checksums."""


def table_of(body):
    hasher = BlockHasher()
    hasher.update(body)
    return hasher.checksums


def loaded(engine):
    with engine.open(ADDRESS) as stored:
        return stored.checksum_store.load()


@pytest.fixture(params=[make_disk_engine, make_packed_engine], ids=["files", "packed"])
def engine(request, tmp_path):
    return request.param(tmp_path)


@pytest.mark.parametrize("seed", range(40))
def test_any_span_is_verified_by_the_blocks_that_cover_it(monkeypatch, seed):
    monkeypatch.setattr(block_checksums, "BLOCK_BYTES_MIN", 4)
    monkeypatch.setattr(block_checksums, "BLOCKS_MAX", 8)
    rng, hasher = random.Random(seed), BlockHasher()
    body = rng.randbytes(rng.choice([1, 4, 31, 32, 33, 64, 65, rng.randrange(1, 600)]))
    while hasher.size < len(body):
        hasher.update(body[hasher.size : hasher.size + rng.randrange(1, 50)])
    table = hasher.checksums
    assert hasher.crc32c == crc32c(body)
    assert len(body) <= 8 * table.block_bytes < max(2 * len(body), 33)
    for each in (table, table.doubled(), table.doubled().doubled()):
        assert BlockChecksums.decode(each.encode(b"id"), len(body), b"id") == each
        for start in range(0, len(body), 3):
            span = ByteSpan(start, rng.randrange(start, len(body)) + 1)
            blocks = each.covering(span)
            assert 0 <= span.start - blocks.start < each.block_bytes > blocks.stop - span.stop >= 0
            assert crc32c(body[blocks.start : blocks.stop], each.crc_before(blocks.start)) == each.crc_before(
                blocks.stop
            )


def test_the_encoding_is_stable():
    assert table_of(bytes(BLOCK_BYTES_MIN + 1)).encode(b"etag crc").hex() == "1072c0c4a437deb12ccf9b2e1f"


def test_a_table_that_is_damaged_or_of_another_body_counts_as_missing():
    size, encoded = 200_000, table_of(BODY[:200_000]).encode(b"id")
    flipped = [encoded[:at] + bytes([encoded[at] ^ 1]) + encoded[at + 1 :] for at in range(len(encoded))]
    for each in (None, *flipped, *(encoded[:at] for at in range(len(encoded)))):
        assert BlockChecksums.decode(each, size, b"id") is None
    assert BlockChecksums.decode(encoded, size, b"other") is None
    assert BlockChecksums.decode(encoded, size - 1, b"id") is None


def test_every_way_of_writing_stores_the_table_and_a_post_keeps_it(engine, tmp_path):
    put(engine, ADDRESS, BODY)
    assert (loaded(engine), names_of(tmp_path, ADDRESS)) == (table_of(BODY), [DATA])
    engine.store(ADDRESS, BODY[:1_100_000], crc32c(BODY[:1_100_000]), ts(AT + 1), {"etag": "e"})
    engine.post(ADDRESS, ts(AT + 2), {"x-object-meta-a": "b"}, None)
    assert loaded(engine) == table_of(BODY[:1_100_000])


def test_a_body_that_contradicts_its_crc_gets_no_table(engine):
    engine.store(ADDRESS, BODY, crc32c(BODY) ^ 1, ts(AT), {"etag": "e"})
    assert loaded(engine) is None


def test_a_side_file_has_the_table_that_does_not_fit_and_goes_with_its_owner(engine, tmp_path):
    put(engine, ADDRESS, BODY, **CROWDING)
    assert (loaded(engine), names_of(tmp_path, ADDRESS)) == (table_of(BODY), [SIDE_FILE, DATA])
    assert [each.is_understood for each in engine.partition("sda", 0, "0").inventory(ADDRESS.suffix)] == [True]
    put(engine, ADDRESS, BODY[1:], **CROWDING)
    assert loaded(engine) == table_of(BODY[1:])
    engine.delete(ADDRESS, ts(AT + 1))
    assert not {SIDE_FILE, DATA} & set(names_of(tmp_path, ADDRESS))


def test_the_side_file_of_a_fragment_follows_its_commit(engine, tmp_path):
    headers = {"etag": "e", "x-object-meta-a": CROWDING["x_object_meta_a"]}
    engine.store(ADDRESS, BODY, crc32c(BODY), ts(AT), headers, fragment=Fragment(ts(AT), 2, False))
    engine.commit_version(ADDRESS, ts(AT))
    assert names_of(tmp_path, ADDRESS) == [".1700000000.00000#2#d.data.blocks", "1700000000.00000#2#d.data"]
    assert loaded(engine) == table_of(BODY)


@pytest.mark.parametrize(("size", "block_bytes"), [(5 << 30, 1 << 20), (1 << 40, 128 << 20)])
def test_the_table_of_a_huge_object_fits(tmp_path, size, block_bytes):
    table = BlockChecksums(size, block_bytes, random.Random(0).randbytes(4 * (size // block_bytes)))
    with open(tmp_path / DATA, "wb") as file:
        os.setxattr(file.fileno(), "user.swift.metadata", bytes(900))
        store = FileChecksums(Fs(), file.fileno(), str(tmp_path), DATA, size, {})
        store.save(table)
        assert store.load() == table
        assert sum(len(os.getxattr(file.name, name)) for name in os.listxattr(file.name)) <= SHARED_BYTES
        flip_bit(tmp_path / SIDE_FILE, 9)
        assert store.load() == (table.doubled().doubled().doubled() if size == 5 << 30 else None)
        store.save(table)
        assert store.load() == table


def test_a_file_system_with_little_attribute_space_gets_larger_blocks(tmp_path):
    class Cramped(Fs):
        def set_attributes(self, target, attributes):
            if len(attributes.get(ATTRIBUTE, b"")) > 50:
                raise OSError(errno.ENOSPC, "no space")
            super().set_attributes(target, attributes)

    engine = make_disk_engine(tmp_path, fs=Cramped())
    put(engine, ADDRESS, BODY)
    assert loaded(engine) == table_of(BODY).doubled().doubled()


def test_rsync_carries_the_attribute(tmp_path, rsync_program):
    put(make_disk_engine(tmp_path), ADDRESS, BODY)
    directory_of(tmp_path / "copy", ADDRESS).mkdir(parents=True)
    places = [f"{directory_of(root, ADDRESS)}/" for root in (tmp_path, tmp_path / "copy")]
    subprocess.run([rsync_program, "--recursive", "--xattrs", *places], check=True)
    assert loaded(make_disk_engine(tmp_path / "copy")) == table_of(BODY)
