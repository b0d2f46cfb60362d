"""Writes share syncs, keep their own results, and are invisible until they are durable."""

import errno
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from objstore.core.errors import InsufficientStorage, Promised
from objstore.runtime.checksum import crc32c
from objstore.runtime.disk.fs import Fs
from objstore.storage.files import removal
from objstore.storage.packed import objects
from objstore.storage.packed.aborts import AbortCensus
from objstore.storage.packed.compaction import MERGE_AFTER_S
from objstore.storage.packed.index import Index
from objstore.storage.promises import HELD_S
from tests.support.objects import ts
from tests.support.packed import LARGE, NOW, address, body_of, pack_files, shrink_limits, store
from tests.support.recording_fs import RecordingFs


def test_a_batch_costs_one_write_and_one_sync(start):
    fs = RecordingFs()
    engine = start(fs)
    store(engine, "first", b"")
    fs.events.clear()
    with engine.batch("sda", 0) as batch:
        for name in range(8):
            batch.store(address(name), b"body", crc32c(b"body"), ts(NOW), {})
    assert [event[0] for event in fs.events] == ["write", "sync"]


def test_a_record_is_invisible_until_it_is_synced(engine, start):
    class Watching(Fs):
        def sync_data(self, fd):
            seen.append(body_of(engine, "o"))

    store(engine, "o", b"old")
    seen = []
    store(start(Watching()), "o", b"new", NOW + 1)
    assert (seen, body_of(engine, "o")) == ([b"old"], b"new")


@pytest.mark.parametrize("effect", ["write", "sync"])
def test_a_batch_that_the_drive_fails_stores_nothing(engine, start, effect):
    store(engine, "o", b"old")
    failing = start(RecordingFs(fail={effect: OSError(errno.EIO, "Input/output error")}))
    with pytest.raises(InsufficientStorage), failing.batch("sda", 0) as batch:
        batch.delete(address("o"), ts(NOW + 1))
    assert body_of(start(), "o") == body_of(failing, "o") == b"old"


def test_a_failure_before_a_large_write_fails_the_whole_batch(engine, start):
    store(engine, "o", b"old")
    failing = start(RecordingFs(fail={"sync": OSError(errno.EIO, "Input/output error")}))
    with pytest.raises(InsufficientStorage), failing.batch("sda", 0) as batch:
        batch.delete(address("o"), ts(NOW + 1))
        with pytest.raises(InsufficientStorage):
            batch.store(address("large"), LARGE, crc32c(LARGE), ts(NOW), {})


def test_a_promise_of_another_process_blocks_a_write(engine, start, clock):
    other = start()
    for each in (engine, other):
        store(each, "first", b"")
    clock.advance(HELD_S)
    other.promise(address("o"), ts(NOW + 5), ts(0), ts(0))
    with pytest.raises(Promised):
        store(engine, "o", b"early")


def test_waiting_writes_share_the_next_sync(start):
    class Stalling(Fs):
        def acquire(self, fd, path, timeout_s):
            arrived.add(threading.get_ident())
            super().acquire(fd, path, timeout_s)

        def sync_data(self, fd):
            syncs.append(fd)

    arrived, syncs = set(), []
    engine = start(Stalling())
    store(engine, "first", b"")
    syncs.clear()
    with ThreadPoolExecutor(8) as pool, engine.batch("sda", 0) as batch:
        batch.stat(address("first"))
        writes = [pool.submit(store, engine, name, b"body") for name in range(8)]
        deadline = time.monotonic() + 8
        while len(arrived) < 9 and time.monotonic() < deadline:
            time.sleep(0.001)
    assert [write.result() for write in writes] == [None] * 8
    assert (len(syncs), {body_of(engine, name) for name in range(8)}) == (1, {b"body"})


@pytest.mark.long
def test_readers_never_miss_an_acknowledged_write_during_compaction_and_packing(start, clock, monkeypatch):
    shrink_limits(monkeypatch)
    acknowledged, is_done = dict.fromkeys(range(4), 0), threading.Event()
    writing, reading = (start(), start(writes_files=True)), start()

    def write(name, versions):
        for version in versions:
            store(writing[version % 2], name, b"%06d" % version + (LARGE if version % 5 == 4 else b""), NOW + version)
            acknowledged[name] = version

    def read():
        while not is_done.is_set():
            for name, version in list(acknowledged.items()):
                assert int(body_of(reading, name)[:6]) >= version

    def reorganize():
        engine = start()
        while not is_done.is_set():
            clock.advance(MERGE_AFTER_S)
            engine.maintain("sda", 0)
            pack_files(engine)

    for name in acknowledged:
        write(name, [0])
    with ThreadPoolExecutor(7) as pool:
        background = [pool.submit(each) for each in (read, read, reorganize)]
        try:
            list(pool.map(write, range(4), [range(1, 400)] * 4))
        finally:
            is_done.set()
        assert [each.result() for each in background] == [None] * 3


@pytest.mark.parametrize("merges", [False, True])
@pytest.mark.parametrize("count", range(1, 8))
def test_a_read_finds_an_object_that_changes_its_form_at_every_step_of_the_lookup(start, monkeypatch, count, merges):
    writing, reading = start(), start()
    store(writing, 0, b"small", NOW)
    list_files, versions = objects.file_names, list(range(1, count + 1))

    def overwrite(body):
        if versions and body_of(writing, 0) != body:
            store(writing, 0, body, NOW + versions.pop(0))
            if merges:
                writing.drive("sda", 0).log.seal()

    def interleaved(directory):
        with monkeypatch.context() as patch:
            patch.setattr(objects, "file_names", list_files)
            overwrite(b"small")
            found = list_files(directory)
            overwrite(LARGE)
        return found

    monkeypatch.setattr(objects, "file_names", interleaved)
    with reading.open(address(0)) as stored:
        assert stored.timestamp == ts(NOW + count)
        assert stored.body.pread(stored.size, 0) == (LARGE if count % 2 else b"small")


def test_a_file_that_is_packed_and_arrives_again_during_a_read_is_not_taken_for_damage(start):
    packing, with_files, attempts = start(), start(writes_files=True), iter([True, False])
    store(with_files, 0, b"body")

    def read(parts):
        if not next(attempts):
            return parts.metadata(parts.names[0])[0]
        pack_files(packing)
        try:
            return parts.metadata(parts.names[0])[0]
        finally:
            store(with_files, 0, b"body")

    assert objects.consistently(lambda: packing.drive("sda", 0).look(address(0)), read) == address(0).name


def test_the_expected_objects_of_a_batch_are_looked_up_together(engine, monkeypatch):
    store(engine, "indexed", b"1")
    engine.drive("sda", 0).log.seal()
    store(engine, "recent", b"22")
    indexed, recent, new = addresses = [address(name) for name in ("indexed", "recent", "new")]
    monkeypatch.setattr(Index, "row", None)
    with engine.batch("sda", 0) as batch:
        batch.expect(addresses)
        assert (batch.stat(indexed).size, batch.stat(recent).size, batch.stat(new).timestamp) == (1, 2, None)
        batch.store(new, b"333", crc32c(b"333"), ts(NOW), {})
        assert batch.stat(new).size == 3


def test_an_abort_is_noticed_at_once_and_for_as_long_as_it_exists(tmp_path, monkeypatch):
    directory, now_s = tmp_path / "tmp", time.time()
    census = AbortCensus(str(directory))
    assert not census.may_have_aborts()
    directory.mkdir()
    (directory / "abort-x").touch()
    assert census.may_have_aborts()
    monkeypatch.setattr(time, "time", lambda: now_s + 3600)
    assert census.may_have_aborts() and census.may_have_aborts()
    directory.rename(tmp_path / "old")
    directory.mkdir()
    (directory / "promise-x").touch()
    assert not census.may_have_aborts()


def post_without_settling(start, monkeypatch):
    """Changes a small object that is a file. Returns an engine, and a function that ends the write."""
    engine, settling = start(), []
    store(start(writes_files=True), 0, b"body")
    drive = engine.drive("sda", 0)
    with monkeypatch.context() as patch:
        patch.setattr(drive, "settle_after", lambda *arguments: settling.append(arguments))
        engine.post(address(0), ts(NOW + 1), {"x-object-meta-colour": "red"}, None)
    return engine, lambda: drive.settle_after(*settling.pop())


def test_a_post_that_settles_while_its_file_is_packed_survives(start, monkeypatch):
    engine, settle = post_without_settling(start, monkeypatch)
    remove = removal.remove_packed

    def remove_late(*arguments):
        settle()
        remove(*arguments)

    monkeypatch.setattr(removal, "remove_packed", remove_late)
    assert pack_files(start()) == 1
    with engine.open(address(0)) as stored:
        assert (stored.timestamp, stored.body.pread(stored.size, 0)) == (ts(NOW + 1), b"body")


def test_a_post_that_settles_after_an_interrupted_packing_survives(start, monkeypatch):
    class Failing(Fs):
        def discard(self, path):
            if path.endswith(".data"):
                raise OSError(errno.EIO, "Input/output error")
            return super().discard(path)

    engine, settle = post_without_settling(start, monkeypatch)
    with pytest.raises((OSError, InsufficientStorage)):
        pack_files(start(Failing()))
    settle()
    with engine.open(address(0)) as stored:
        assert (stored.timestamp, stored.body.pread(stored.size, 0)) == (ts(NOW + 1), b"body")
