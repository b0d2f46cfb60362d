"""Both engines while the partition power rises, with processes whose rings differ."""

import errno
import random
import shutil
import threading
from hashlib import md5

import pytest

from objstore.core.errors import Conflict, PowerMismatch, Promised
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.fragments import CommitResult
from objstore.core.wire.staging import StagedBody
from objstore.runtime.checksum import crc32c
from objstore.runtime.disk.fs import Fs
from objstore.storage import inspection
from objstore.storage.packed.local_reader import PackedReader
from tests.support.fragments import archive_of, prepared, store_fragment
from tests.support.growing import address, process, read, strays, sweep
from tests.support.objects import LARGE_METADATA, put, ts
from tests.support.packed import NOW, lower_threshold

FILE = b"F" * 70_000
NAMES = range(24)
MOVING = next(name for name in NAMES if address(name, 2).partition == "3")


@pytest.fixture(params=["files", "packed"])
def start(request, tmp_path, monkeypatch):
    lower_threshold(monkeypatch)
    return lambda power, fs=None, root=tmp_path: process(root, request.param, power, fs)


def body(name):
    return b"%d" % name + (FILE if name % 2 else b"")


def fill(engine, power):
    for name in NAMES:
        put(engine, address(name, power), body(name), NOW)
    engine.delete(address(1, power), ts(NOW + 1))
    engine.post(address(3, power), ts(NOW + 1), {"x-object-meta-a": "b"}, None)
    return contents(engine, power)


def contents(engine, power):
    return [(read(engine, address(name, power)), engine.live(address(name, power)).names) for name in NAMES]


def hashes(engine, power):
    found = {each: engine.hashes("sda", 0, str(each)) for each in range(1 << power)}
    assert {str(each) for each in found if found[each]} <= set(engine.partitions("sda", 0))
    return found


def link_all(engine, power):
    sweep(engine, power, power + 1)
    for name in NAMES:
        engine.link_ahead(address(name, power), power + 1)


@pytest.mark.sampled
@pytest.mark.parametrize("has_record", [True, False], ids=["record", "no record"])
@pytest.mark.parametrize(("old", "new"), [(0, 1), (2, 4), pytest.param(1, 6, marks=pytest.mark.long)])
@pytest.mark.parametrize("first", ["reads", "hashes", "sweep"])
def test_a_drive_that_has_missed_increases_equals_one_that_began_with_the_power(
    start, tmp_path, old, new, first, has_record
):
    expected = fill(start(old), old)
    hashes(start(old), old)
    if not has_record:
        shutil.rmtree(tmp_path / "sda" / "layout")
    fresh, engine = start(new, root=tmp_path / "fresh"), start(new)
    fill(fresh, new)
    assert set(fresh.partitions("sda", 0)) <= set(engine.partitions("sda", 0))
    if first == "reads":
        assert contents(engine, new) == expected
    elif first == "hashes":
        assert hashes(engine, new) == hashes(fresh, new)
    sweep(engine, new)
    assert strays(tmp_path / "sda", new) == [] and engine.placement("sda", 0).is_settled
    assert hashes(engine, new) == hashes(fresh, new) and contents(engine, new) == expected


def test_a_process_with_the_old_ring_serves_objects_but_no_partitions(start):
    behind = start(2)
    expected = fill(behind, 2)
    assert contents(behind, 3) == expected
    sweep(start(3), 3, 3)
    assert contents(behind, 2) == expected
    put(behind, address(5, 2), FILE, NOW + 2)
    assert read(start(3), address(5, 3)) == FILE
    partition = behind.partition("sda", 0, "1")
    for call in (
        lambda: behind.hashes("sda", 0, "1"),
        partition.suffixes,
        lambda: partition.remove_confirmed("abc", [], None),
    ):
        with pytest.raises(PowerMismatch):
            call()


@pytest.mark.parametrize("headers", [{}, LARGE_METADATA], ids=["attributes", "overflow"])
@pytest.mark.parametrize("is_staged", [False, True], ids=["direct", "staged"])
def test_an_upload_that_spans_an_increase_is_checked_and_stored_in_the_new_place(start, tmp_path, headers, is_staged):
    behind, at = start(2), address(MOVING, 2)
    with behind.stage(at, len(FILE), "t") if is_staged else behind.create(at, len(FILE)) as writer:
        writer.write(FILE)
        if is_staged:
            writer.share()
        with behind.resume(at, StagedBody("t", len(FILE), crc32c(FILE))) if is_staged else writer as last:
            put(start(3), at, FILE + b"newer", NOW + 1)
            sweep(start(3), 3)
            with pytest.raises(Conflict):
                last.commit(ts(NOW), {"etag": "x"}, order=WriteOrder.LAST)
            last.commit(ts(NOW + 2), {"etag": "x", **headers}, order=WriteOrder.LAST)
    assert read(start(3), at) == FILE and strays(tmp_path / "sda", 3) == []


def test_a_file_that_moves_between_its_link_and_its_sync_is_synced_in_the_new_place(start, tmp_path):
    at, synced = address(MOVING, 2), []

    class Overtaken(Fs):
        def sync_directories(self, paths):
            if not synced and len(list(tmp_path.rglob("*.data"))) == 2:
                synced.append(sweep(start(3), 3))
            super().sync_directories(paths)
            synced.extend(paths if synced else ())

    put(start(2), at, FILE + b"old", NOW)
    put(start(2, Overtaken()), at, FILE, NOW + 1)
    (file,) = tmp_path.rglob("*.data")
    assert str(file.parent) in synced and read(start(3), at) == FILE and strays(tmp_path / "sda", 3) == []


def test_a_promise_outlasts_the_move_of_its_object(start):
    behind, ahead, at = start(2), start(3), address(MOVING, 2)
    put(behind, at, FILE, NOW)
    behind.promise(at, ts(NOW + 2), ts(NOW), ts(NOW))
    with pytest.raises(Promised):
        ahead.delete(at, ts(NOW + 1))
    with ahead.batch("sda", 0) as batch:
        assert batch.stat(at).size == len(FILE)
        batch.delete(at, ts(NOW + 2), order=WriteOrder.PROMISED)
    assert read(behind, at) == ts(NOW + 2)


def test_a_batch_sees_files_that_have_not_moved_yet(start, tmp_path):
    at = address(MOVING, 3)
    put(start(2), at, FILE, NOW + 1)
    with (engine := start(3)).batch("sda", 0) as batch:
        with pytest.raises(Conflict):
            batch.delete(at, ts(NOW), order=WriteOrder.LAST)
        batch.delete(at, ts(NOW + 2))
    while engine.maintain("sda", 0):
        pass
    assert not list(tmp_path.rglob("*.data"))


@pytest.mark.parametrize("size", [10, len(FILE)])
def test_a_fragment_that_was_prepared_under_the_old_power_is_committed_under_the_new(start, size):
    behind, at = start(2), address(MOVING, 2)
    store_fragment(behind, at, prepared(ts(NOW)), FILE[:size])
    sweep(start(3), 3)
    assert behind.commit_version(at, ts(NOW)) is CommitResult.COMMITTED
    assert archive_of(start(3), at) == FILE[:size] and not behind.abort_version(at, ts(NOW))


def test_quarantine_finds_an_object_that_has_moved(start):
    put(start(2), address(MOVING, 2), FILE, NOW)
    sweep(start(3), 3)
    assert start(2).quarantine(address(MOVING, 2), ts(NOW)) and read(start(3), address(MOVING, 3)) is None


@pytest.mark.parametrize("power", [2, 3], ids=["cancelled", "increased"])
def test_second_links_are_invisible_and_bring_nothing_back(start, tmp_path, power):
    engine, fresh = start(2), start(power, root=tmp_path / "fresh")
    fill(engine, 2)
    before = hashes(engine, 2)
    link_all(engine, 2)
    assert strays(tmp_path / "sda", 2) and hashes(engine, 2) == before
    assert all(int(each) < 4 for each in engine.partitions("sda", 0))
    fill(fresh, power)
    for each in (engine, fresh):
        each.delete(address(5, 2), ts(NOW + 2))
        put(each, address(7, 2), b"small", NOW + 2)
    after = start(power)
    assert contents(after, power) == contents(fresh, power)
    sweep(after, power, power)
    assert hashes(after, power) == hashes(fresh, power) and contents(after, power) == contents(fresh, power)
    assert strays(tmp_path / "sda", power) == []


def test_a_discarded_fragment_does_not_return_from_a_second_link(start):
    engine, at = start(2), address(MOVING, 2)
    store_fragment(engine, at, prepared(ts(NOW)), FILE)
    link_all(engine, 2)
    assert engine.discard_version(at, ts(NOW)) and not start(3).live(at).names


def test_a_write_that_swift_has_made_only_in_the_new_place_wins(start, tmp_path):
    at = address(MOVING, 3)
    swift = process(tmp_path, "files", None)
    put(swift, address(MOVING, 2), FILE, NOW)
    swift.delete(at, ts(NOW + 1))
    assert read(start(3), at) == ts(NOW + 1) and strays(tmp_path / "sda", 3) == []


def test_a_local_reader_never_reports_a_moved_object_as_missing(start, tmp_path):
    reader, old, new = PackedReader(str(tmp_path / "sda"), 0), address(MOVING, 2), address(MOVING, 3)
    put(start(2), old, FILE, NOW)

    def found(at):
        try:
            return reader.live(at).data is not None
        except BlockingIOError:
            return "declined"

    assert (found(old), found(new)) == (True, "declined")
    start(3).placement("sda", 0)
    assert (found(old), found(new)) == ("declined", "declined")
    sweep(start(3), 3)
    assert (found(old), found(new)) == ("declined", True)


def test_a_full_drive_keeps_its_power_and_its_objects(start):
    class Full(Fs):
        def replace_file(self, *_, **__):
            raise OSError(errno.ENOSPC, "full")

    expected = fill(start(2), 2)
    assert contents(start(3, Full()), 3) == expected
    with pytest.raises(PowerMismatch):
        start(3, Full()).placement("sda", 0)


def test_inspection_numbers_packed_partitions_by_the_new_power(tmp_path):
    for name in NAMES:
        put(process(tmp_path, "packed", 2), address(name, 2), b"x", NOW)
    sweep(process(tmp_path, "packed", 3), 3)
    found = inspection.partitions(tmp_path / "sda" / "objects")
    assert set(found) == {address(name, 3).partition for name in NAMES}


@pytest.mark.parametrize("seed", [0, pytest.param(1, marks=pytest.mark.long)])
def test_concurrent_writers_read_their_writes_through_three_increases(start, tmp_path, seed):
    power, errors, is_done, expected = [1], [], threading.Event(), {}

    def write(number):
        chance, lag = random.Random(seed * 10 + number), number % 2
        engine = start(lambda: max(1, power[0] - lag))
        try:
            for count in range(1, 100_000):
                name, at = f"{number}-{chance.randrange(6)}", ts(NOW + count / 1000)
                place = address(name, chance.randrange(1, 5))
                assert read(engine, place) == expected.get(name)
                if chance.random() < 0.3:
                    engine.delete(place, at, order=WriteOrder.LAST)
                    expected[name] = at
                else:
                    data = expected[name] = b"%d" % count + chance.choice([b"", FILE])
                    engine.store(place, data, crc32c(data), at, {"etag": md5(data).hexdigest()}, order=WriteOrder.LAST)
                progress.release()
                if is_done.is_set():
                    return
        except Exception as error:
            errors.append(error)
            progress.release(1000)

    progress = threading.Semaphore(0)
    threads = [threading.Thread(target=write, args=(number,)) for number in range(4)]
    for thread in threads:
        thread.start()
    try:
        for new in (2, 3, 4):
            while progress.acquire(blocking=False) and not errors:
                pass
            assert all(progress.acquire(timeout=30) for _ in range(25))
            power[0] = new
            if new != 3:
                hashes(start(new), new) if seed else sweep(start(new), new)
    finally:
        is_done.set()
        for thread in threads:
            thread.join()
    assert errors == []
    engine = start(4)
    sweep(engine, 4)
    assert {name: read(engine, address(name, 4)) for name in expected} == expected
    assert strays(tmp_path / "sda", 4) == []
