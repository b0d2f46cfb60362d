"""Dead records are erased and their space is reclaimed, also on a full drive."""

import errno
import os
import random

import pytest

from objstore.core.errors import InsufficientStorage
from objstore.runtime.checksum import crc32c
from objstore.runtime.disk.fs import Fs
from objstore.storage.packed.compaction import MERGE_AFTER_S
from objstore.storage.packed.index import Index
from tests.support.objects import ts
from tests.support.packed import NOW, address, body_of, maintain, remove_index, shrink_limits, store, volumes


class SmallDrive(Fs):
    """A drive on which the volumes and the reserve together may not exceed `capacity` bytes."""

    def __init__(self, root):
        super().__init__()
        self._root = root
        self.capacity = 1 << 40

    def used(self):
        return sum(path.stat().st_blocks * 512 for path in (*volumes(self._root), *self._root.rglob("reserve")))

    def free_space(self, path):
        return max(0, self.capacity - self.used()), self.capacity

    def write(self, fd, data):
        if self.used() + len(data) > self.capacity:
            super().write(fd, data[:100])
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        super().write(fd, data)


def stored_bytes(root):
    return b"".join(volume.read_bytes() for volume in volumes(root))


def test_a_deleted_body_leaves_a_volume_that_is_mostly_live(engine, tmp_path, clock):
    for name in range(20):
        store(engine, name, b"kept" * 100)
    store(engine, "secret", b"confidential", **{"x-object-meta-a": "private"})
    engine.delete(address("secret"), ts(NOW + 1))
    before = volumes(tmp_path)
    clock.advance(MERGE_AFTER_S)
    maintain(engine)
    assert volumes(tmp_path) == before
    assert b"confidential" not in stored_bytes(tmp_path) and b"private" not in stored_bytes(tmp_path)


def test_the_space_of_overwritten_objects_is_reclaimed(engine, start, tmp_path, monkeypatch):
    shrink_limits(monkeypatch, 10_000)
    for version in range(10):
        for name in range(10):
            store(engine, name, bytes([version]) * 1000, NOW + version)
    maintain(engine)
    assert len(stored_bytes(tmp_path)) < 25_000
    assert {body_of(start(), name) for name in range(10)} == {b"\x09" * 1000}


def test_a_removed_object_stays_removed_when_the_record_of_its_removal_is_gone(engine, start, tmp_path, monkeypatch):
    shrink_limits(monkeypatch)
    for name in range(10):
        store(engine, name, b"x" * 200)
    partition = engine.partition("sda", 0, "0")
    partition.remove_confirmed(address(0).suffix, partition.inventory(address(0).suffix), None)
    for version in range(30):
        store(engine, "hot", b"y" * 200, NOW + version)
    maintain(engine)
    assert stored_bytes(tmp_path).count(bytes.fromhex(address(0).hash_hex)) == 1
    remove_index(tmp_path)
    assert body_of(start(), 0) is None


def test_compaction_frees_a_full_drive(start, tmp_path, monkeypatch):
    shrink_limits(monkeypatch, 1 << 20)
    drive = SmallDrive(tmp_path)
    engine = start(drive)
    for name in range(60):
        store(engine, name, bytes([name]) * 50_000)
    for name in range(0, 60, 4):
        engine.delete(address(name), ts(NOW + 1))
    drive.capacity = drive.used()
    with pytest.raises(InsufficientStorage):
        store(engine, "new", b"n" * 50_000)
    maintain(engine)
    assert all(body_of(engine, name) == (bytes([name]) * 50_000 if name % 4 else None) for name in range(60))
    assert sum(volume.stat().st_blocks * 512 for volume in volumes(tmp_path)) < 48 * 50_000


def test_compaction_without_any_space_fails_and_loses_nothing(start, tmp_path, monkeypatch):
    shrink_limits(monkeypatch)
    drive = SmallDrive(tmp_path)
    engine = start(drive)
    for name in range(20):
        store(engine, name, bytes([name]) * 300)
    for name in range(0, 20, 2):
        engine.delete(address(name), ts(NOW + 1))
    drive.capacity = 0
    with pytest.raises(OSError, match="No space"):
        maintain(engine)
    assert all(body_of(start(), name) == bytes([name]) * 300 for name in range(1, 20, 2))


def test_a_failed_sync_stops_compaction_before_it_removes_anything(start, tmp_path, monkeypatch):
    class FailingSyncs(Fs):
        def sync_data(self, fd):
            if os.readlink(f"/proc/self/fd/{fd}") == str(volumes(tmp_path)[-1]):
                raise OSError(errno.EIO, os.strerror(errno.EIO))

    shrink_limits(monkeypatch)
    for version in range(3):
        for name in range(version * 4, 12):
            store(start(), name, bytes([name]) * 100, NOW + version)
    before = volumes(tmp_path)
    with pytest.raises(OSError, match="Input/output"):
        maintain(start(FailingSyncs()))
    assert volumes(tmp_path)[: len(before)] == before
    assert all(body_of(start(), name) == bytes([name]) * 100 for name in range(12))


def test_a_removal_that_another_process_merges_during_a_step_is_still_erased(engine, start, tmp_path, monkeypatch):
    store(engine, "o", b"confidential")
    other, progress = start(), Index.progress

    def remove_first(index):
        monkeypatch.setattr(Index, "progress", progress)
        with other.drive("sda", 0).log.begin() as transaction:
            transaction.keep(bytes.fromhex(address("o").hash_hex))
        other.drive("sda", 0).log.seal()
        return progress(index)

    engine.partitions("sda", 0)
    monkeypatch.setattr(Index, "progress", remove_first)
    maintain(engine)
    assert b"confidential" not in stored_bytes(tmp_path)
    remove_index(tmp_path)
    assert body_of(start(), "o") is None


def epoch_of(engine):
    return engine.drive("sda", 0).log.view().head.epoch


def test_many_overwrites_of_one_object_are_not_taken_for_damage(engine, tmp_path, clock):
    with engine.batch("sda", 0) as batch:
        for version in range(600):
            batch.store(address("hot"), body := b"%04d" % version * 500, crc32c(body), ts(NOW + version), {})
    epoch = epoch_of(engine)
    clock.advance(MERGE_AFTER_S)
    maintain(engine)
    assert (body_of(engine, "hot"), epoch_of(engine)) == (b"0599" * 500, epoch)
    assert len(stored_bytes(tmp_path)) < 5000


@pytest.mark.long
def test_a_long_history_with_the_real_limits_needs_no_rebuild(start, tmp_path, clock):
    chance, engines, expected = random.Random(1), (start(), start()), {}
    store(engines[0], "first", b"")
    epoch = epoch_of(engines[0])
    for step in range(300):
        clock.advance(1)
        with chance.choice(engines).batch("sda", 0) as batch:
            for name in {int(chance.paretovariate(0.1)) % 20_000 for _ in range(200)}:
                body, now, kind = chance.randbytes(chance.randrange(8000)), clock.now(), chance.random()
                if kind < 0.2:
                    batch.delete(address(name), now)
                    expected[name] = None
                elif kind < 0.3 and expected.get(name) is not None:
                    batch.post(address(name), now, {"x-object-meta-step": str(step)}, None)
                else:
                    batch.store(address(name), body, crc32c(body), now, {})
                    expected[name] = body
        chance.choice(engines).maintain("sda", 0)
    clock.advance(MERGE_AFTER_S)
    maintain(engines[0])
    assert epoch_of(engines[1]) == epoch and not volumes(tmp_path)[0].name.startswith("00000001")
    assert all(body_of(engines[1], name) == body for name, body in expected.items())
    remove_index(tmp_path)
    maintain(rebuilt := start())
    assert all(body_of(rebuilt, name) == body for name, body in expected.items())
