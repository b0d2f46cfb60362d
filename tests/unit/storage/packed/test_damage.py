"""Damage to a log costs only what it hits, and never lets an older version pass as being in sync."""

import errno
import os
import shutil
import subprocess
import sys
from contextlib import suppress

import pytest

from objstore.backend.consistency.sync_state import SyncState, SyncStateStore
from objstore.core.errors import Corrupt, DeviceUnavailable, DomainError
from objstore.runtime.disk.fs import Fs
from objstore.storage.packed import records, recovery
from objstore.storage.packed.log import CHECK_INTERVAL_S
from objstore.storage.replicas import AuditFailure
from tests.support.objects import ts
from tests.support.packed import (
    NOW,
    address,
    body_of,
    edit_index,
    end_of_log,
    index_of,
    is_stale,
    log_directory,
    maintain,
    remove_index,
    shrink_limits,
    store,
    volumes,
)

BODIES = {number: b"body %02d " % number * 20 for number in range(30)}


@pytest.fixture
def filled(engine, monkeypatch):
    """An engine with several volumes, an index and a tail."""
    shrink_limits(monkeypatch)
    for name, body in BODIES.items():
        store(engine, name, body)
    return engine


def flip(root, text, offset=0):
    """Inverts the byte at an offset from the first occurrence of a text in the volumes."""
    volume = next(each for each in volumes(root) if text in each.read_bytes())
    data = bytearray(volume.read_bytes())
    data[data.index(text) + offset] ^= 0xFF
    volume.write_bytes(data)


def flip_header(root, name):
    flip(root, bytes.fromhex(address(name).hash_hex))


def missing(engine):
    maintain(engine)
    return [name for name, body in BODIES.items() if body_of(engine, name) != body]


def summary(engine):
    token = engine.change_tokens("sda", 0, [0], NOW)
    return token, next(engine.packed("sda", 0).digests([0])), engine.hashes("sda", 0, "0")


@pytest.mark.sampled
@pytest.mark.parametrize(
    "damage",
    [
        remove_index,
        lambda root: index_of(root).write_bytes(b"not a database" * 1000),
        lambda root: os.truncate(index_of(root), 0),
        lambda root: os.truncate(index_of(root), 4096),
        lambda root: os.truncate(index_of(root), index_of(root).stat().st_size - 100),
        lambda root: (log_directory(root) / "head").unlink(),
    ],
    ids=["no index", "foreign index", "empty index", "truncated index", "short page", "no head"],
)
@pytest.mark.parametrize("is_restarted", [True, False], ids=["stopped", "running"])
def test_the_index_is_rebuilt_without_an_operator(filled, start, tmp_path, clock, damage, is_restarted):
    _, digest, hashes = summary(filled)
    damage(tmp_path)
    clock.advance(CHECK_INTERVAL_S)
    engine = start() if is_restarted else filled
    assert (missing(engine), summary(engine)[1:], is_stale(tmp_path)) == ([], (digest, hashes), False)
    assert missing(start()) == []


def test_an_index_from_an_earlier_time_is_rebuilt(filled, start, tmp_path):
    shutil.copy(index_of(tmp_path), tmp_path / "saved")
    for name in BODIES:
        filled.delete(address(name), ts(NOW + 1))
    maintain(filled)
    os.replace(tmp_path / "saved", index_of(tmp_path))
    assert missing(start()) == list(BODIES)


def settle_index(root):
    edit_index(root, "PRAGMA wal_checkpoint(TRUNCATE)")
    return index_of(root)


def test_a_damaged_key_of_the_index_hides_no_object(filled, start, tmp_path):
    index, key = settle_index(tmp_path), bytes.fromhex(address(3).hash_hex)
    assert key in index.read_bytes()
    index.write_bytes(index.read_bytes().replace(key, key[:-1] + bytes([key[-1] ^ 1])))
    assert body_of(start(), 3) == BODIES[3]


def test_an_index_to_which_a_release_without_checksums_has_written_is_usable(filled, start, tmp_path):
    program = "import sqlite3, sys; sqlite3.connect(sys.argv[1], isolation_level=None).execute(sys.argv[2])"
    subprocess.run([sys.executable, "-c", program, settle_index(tmp_path), "UPDATE progress SET floor = 1"], check=True)
    assert (missing(start()), is_stale(tmp_path)) == ([], False)


@pytest.mark.parametrize("bad_bytes", [1, 1 << 20], ids=["bad block", "failing drive"])
def test_a_rebuild_reads_past_a_bad_block_but_not_past_a_failing_drive(engine, start, tmp_path, monkeypatch, bad_bytes):
    for name in range(8):
        store(engine, name, b"body %d " % name * 2000)
    (volume,), pread = volumes(tmp_path), os.pread
    bad, inode = volume.read_bytes().index(bytes.fromhex(address(0).hash_hex)), volume.stat().st_ino

    def failing(fd, size, offset):
        is_bad = os.fstat(fd).st_ino == inode and offset < bad + bad_bytes and offset + size > bad
        if is_bad and any(pread(fd, 16, bad)):  # A write heals the block.
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        return pread(fd, size, offset)

    remove_index(tmp_path)
    engine = start()
    with monkeypatch.context() as patch:
        patch.setattr(os, "pread", failing)
        with suppress(DomainError):
            engine.open(address(7))
    lost = [name for name in range(8) if body_of(engine, name) is None]
    assert (lost, is_stale(tmp_path)) == (([0], True) if bad_bytes == 1 else ([], False))


def test_a_damaged_row_of_the_index_is_not_taken_for_a_damaged_object(filled, start, tmp_path):
    edit_index(tmp_path, "UPDATE objects SET row = zeroblob(46)")
    assert missing(start()) == []
    assert not (tmp_path / "sda" / "quarantined").exists()


def test_a_damaged_row_of_the_index_fails_only_its_own_write_of_a_batch(filled, start, tmp_path):
    edit_index(tmp_path, f"UPDATE objects SET row = zeroblob(46) WHERE key = x'{address(0).hash_hex}'")
    with start().batch("sda", 0) as batch:
        batch.expect([address(0), address(1)])
        with pytest.raises(DomainError):
            batch.delete(address(0), ts(NOW + 1))
        batch.delete(address(1), ts(NOW + 1))
    assert missing(start()) == [1]


def test_a_drive_serves_nothing_while_its_index_is_incomplete(filled, start, tmp_path, monkeypatch):
    monkeypatch.setattr(recovery, "STEP_RECORDS", 8)
    remove_index(tmp_path)
    for call in (lambda: start().open(address(29)), lambda: store(start(), 0, b""), lambda: summary(start())):
        with pytest.raises(DeviceUnavailable, match="being rebuilt"):
            call()
    assert missing(start()) == []


@pytest.mark.parametrize("place", ["header", "metadata", "body"])
def test_a_damaged_record_is_quarantined_alone(filled, tmp_path, place):
    before = summary(filled)
    flip(tmp_path, {"header": bytes.fromhex(address(3).hash_hex), "metadata": b"/c/3\x1f", "body": b"body 03"}[place])
    with pytest.raises(AuditFailure):
        filled.partition("sda", 0, "0").examine(address(3).hash_hex)
    with pytest.raises(Corrupt):
        filled.open(address(3))
    assert all(old != new for old, new in zip(before, summary(filled), strict=True))
    assert missing(filled) == [3]
    assert len(list((tmp_path / "sda/quarantined/objects" / address(3).hash_hex).iterdir())) == 1


@pytest.mark.parametrize("is_quarantined", [True, False])
def test_compaction_names_the_record_with_a_damaged_header(filled, tmp_path, is_quarantined):
    first = volumes(tmp_path)[0]
    flip_header(tmp_path, 0)
    if is_quarantined:
        with pytest.raises(Corrupt):
            filled.open(address(0))
    for name in range(1, 20):
        filled.delete(address(name), ts(NOW + 1))
    assert (missing(filled), first.exists(), is_stale(tmp_path)) == (list(range(20)), False, False)
    assert filled.drive("sda", 0).markers.hashes() == [address(0).hash_hex]


def test_the_audit_finds_a_damaged_tombstone(engine, tmp_path):
    engine.delete(address("gone"), ts(NOW))
    flip(tmp_path, b"/c/gone")
    with pytest.raises(AuditFailure) as caught:
        engine.partition("sda", 0, "0").examine(address("gone").hash_hex)
    assert engine.quarantine(address("gone"), caught.value.data.timestamp)
    assert engine.hashes("sda", 0, "0") == {}


def test_an_older_version_does_not_return_when_the_newer_one_is_quarantined(engine, start, tmp_path):
    store(engine, "o", b"first")
    store(engine, "o", b"second", NOW + 1)
    flip(tmp_path, b"second")
    with pytest.raises(Corrupt):
        engine.open(address("o"))
    remove_index(tmp_path)
    assert body_of(start(), "o") is None


@pytest.mark.parametrize("name", [3, 29], ids=["in the index", "in the tail"])
def test_a_damaged_header_hides_no_later_record_from_a_rebuild(filled, start, tmp_path, name):
    store(filled, "last", b"last")
    flip_header(tmp_path, name)
    if name == 3:
        remove_index(tmp_path)
    engine = start()
    assert (missing(engine), body_of(engine, "last"), is_stale(tmp_path)) == ([name], b"last", True)


def test_a_lost_overwrite_makes_the_drive_stale_before_the_older_version_is_served(engine, start, tmp_path, clock):
    states = SyncStateStore(tmp_path, tmp_path / "cache", "objects", clock)
    states.write(Fs(), "sda", SyncState(frozenset({"0"}), 1))
    store(engine, "o", b"first")
    size = end_of_log(tmp_path)
    store(engine, "o", b"second", NOW + 1)
    os.truncate(volumes(tmp_path)[0], size)
    restarted = start()
    assert states.has("sda", "0")
    with pytest.raises(DeviceUnavailable):
        restarted.open(address("o"))
    assert (states.has("sda", "0"), body_of(restarted, "o")) == (False, b"first")


@pytest.mark.sampled
@pytest.mark.parametrize("which", [0, -1], ids=["sealed", "last"])
@pytest.mark.parametrize("kept_bytes", [None, 0, 20, 200], ids=["removed", "emptied", "in a header", "in a body"])
def test_a_lost_volume_changes_the_token_and_the_hashes(filled, start, tmp_path, clock, which, kept_bytes):
    before, volume = summary(filled), volumes(tmp_path)[which]
    lost = [name for name, body in BODIES.items() if body in volume.read_bytes()]
    volume.unlink() if kept_bytes is None else os.truncate(volume, kept_bytes)
    clock.advance(CHECK_INTERVAL_S)
    with pytest.raises(DeviceUnavailable):
        summary(filled)
    assert all(old != new for old, new in zip(before, summary(filled), strict=True))
    assert lost and (missing(filled), is_stale(tmp_path)) == (lost, True)
    for name in lost:
        store(filled, name, BODIES[name])
    remove_index(tmp_path)
    assert missing(start()) == []


def test_a_volume_that_is_lost_together_with_the_index_is_noticed(filled, start, tmp_path):
    volumes(tmp_path)[1].unlink()
    remove_index(tmp_path)
    assert missing(start()) and is_stale(tmp_path)


def test_a_live_record_is_not_dropped_because_one_byte_says_that_it_is_erased(engine, start, tmp_path):
    store(engine, "o", b"body")
    with volumes(tmp_path)[0].open("r+b") as volume:
        volume.seek(records.ERASED_OFFSET)
        volume.write(bytes([records.ERASED]))
    remove_index(tmp_path)
    with pytest.raises(Corrupt):
        start().open(address("o"))


@pytest.mark.parametrize("kept_bytes", [1, 30, 70, 150])
def test_a_torn_write_is_cut_off_and_leaves_the_old_version(engine, start, tmp_path, kept_bytes):
    store(engine, "o", b"first")
    (volume,), head = volumes(tmp_path), log_directory(tmp_path) / "head"
    size, before = end_of_log(tmp_path), head.read_bytes()
    store(engine, "o", b"second" * 50, NOW + 1)
    whole = volume.read_bytes()
    volume.write_bytes(whole[: size + kept_bytes].ljust(len(whole), b"\0"))
    head.write_bytes(before)
    assert (body_of(start(), "o"), volume.stat().st_size, is_stale(tmp_path)) == (b"first", size, False)


def test_a_body_is_never_taken_for_a_record(engine, start, tmp_path):
    """The body is a copy of the volume itself, so its records even have the right salt."""
    store(engine, "victim", b"first")
    copy = volumes(tmp_path)[0].read_bytes()
    store(engine, "victim", b"second", NOW + 1)
    store(engine, "forgery", copy + records.filler(copy[:8], 0, 100))
    store(engine, "later", b"later")
    flip_header(tmp_path, "forgery")
    restarted = start()
    maintain(restarted)
    assert [body_of(restarted, name) for name in ("victim", "forgery", "later")] == [b"second", None, b"later"]


def test_a_volume_of_a_later_release_is_refused_and_left_alone(engine, start, tmp_path):
    store(engine, "o", b"body")
    later = log_directory(tmp_path) / f"00000002-{'0' * 16}.v2"
    later.write_bytes(b"unknown")
    with pytest.raises(DeviceUnavailable, match="format version 2"):
        start().open(address("o"))
    assert later.read_bytes() == b"unknown"


def test_a_replaced_drive_is_not_read_through_old_descriptors(filled, tmp_path):
    (tmp_path / "sda").rename(tmp_path / "old")
    (tmp_path / "sda").mkdir()
    assert (body_of(filled, 1), filled.partitions("sda", 0)) == (None, [])
    store(filled, 1, b"new")
    assert (body_of(filled, 1), len(volumes(tmp_path))) == (b"new", 1)


def test_compaction_does_not_trust_an_index_that_lacks_a_record(filled, start, tmp_path, clock):
    for name in range(1, 30):
        filled.delete(address(name), ts(NOW + 1))
    edit_index(tmp_path, f"DELETE FROM objects WHERE key = x'{address(0).hash_hex}'")
    edit_index(tmp_path, f"DELETE FROM replaced WHERE key = x'{address(0).hash_hex}'")
    first = volumes(tmp_path)[0]
    assert missing(filled) == list(range(1, 30))
    assert not first.exists()


def test_compaction_does_not_give_a_damaged_record_new_checksums(filled, tmp_path):
    flip(tmp_path, b"/c/0\x1f", 7)
    first = volumes(tmp_path)[0]
    for name in range(1, 30):
        filled.delete(address(name), ts(NOW + 1))
    maintain(filled)
    with pytest.raises(Corrupt):
        filled.open(address(0))
    assert not first.exists()
