"""An object may be packed, in files, or move between the two, and replicas agree whatever its form."""

import shutil
from contextlib import nullcontext, suppress
from pathlib import Path

import pytest

from objstore.core.entries import entry_name
from objstore.storage import inspection
from objstore.storage.engine import Absent
from objstore.storage.files.engine import DiskEngine
from objstore.storage.packed import keys
from objstore.storage.packed.local_reader import PackedReader
from objstore.storage.packed.records import BODY_BYTES_MAX
from objstore.storage.packed.tail import LogTail
from tests.support.drive_objects import DriveObjects
from tests.support.objects import copy_files, directory_of, make_address, make_disk_engine, make_packed_engine, put, ts
from tests.support.packed import LARGE, NOW, address, body_of, log_directory, pack_files, remove_index, store


def files(root):
    return sorted(path.name for path in root.glob("sda/objects/*/???/*/*"))


def packed_count(root):
    return DriveObjects(root / "sda").packed_count()


def fill(engine):
    store(engine, "small", b"small", **{"x-object-meta-a": "\x1f\xff\n"})
    store(engine, "posted", b"posted")
    engine.post(address("posted"), ts(NOW + 1), {"content-type": "a/b"}, ts(NOW + 1))
    engine.post(address("posted"), ts(NOW + 2), {"x-object-meta-b": "2"}, None)
    store(engine, "large", LARGE)
    engine.post(address("large"), ts(NOW + 1), {"x-object-meta-c": "3"}, None)
    engine.delete(address("deleted"), ts(NOW, 7))


def contents(engine):
    found = []
    for name in ("small", "posted", "large", "deleted"):
        replica = engine.partition("sda", 0, "0").open_replica(address(name).hash_hex)
        found.append((replica.name, replica.times, replica.data, replica.meta, body_of(engine, name)))
        replica.close()
    return found, engine.hashes("sda", 0, "0")


@pytest.mark.parametrize("size", [BODY_BYTES_MAX, BODY_BYTES_MAX + 1])
@pytest.mark.parametrize("is_announced", [True, False])
def test_the_size_of_an_upload_decides_its_form(engine, tmp_path, size, is_announced):
    with engine.create(address("o"), size if is_announced else None) as writer:
        writer.write(LARGE[:1000])
        writer.write(LARGE[1000:size])
        writer.commit(ts(NOW), {})
    assert (body_of(engine, "o"), len(files(tmp_path))) == (LARGE[:size], size > BODY_BYTES_MAX)


def test_a_new_version_removes_the_old_one_of_the_other_form(engine, tmp_path):
    counts = []
    for at, body in enumerate([b"small", LARGE, b"small again", LARGE, None]):
        engine.delete(address("o"), ts(NOW + at)) if body is None else store(engine, "o", body, NOW + at)
        counts.append((packed_count(tmp_path), len(files(tmp_path))))
        assert body_of(engine, "o") == body
    assert counts == [(1, 0), (0, 1), (1, 0), (0, 1), (1, 0)]


@pytest.mark.parametrize(("power", "expected"), [(None, (1, ["5"])), (0, (0, ["0"]))], ids=["no ring", "a ring"])
def test_the_partition_of_an_address_counts_only_without_a_ring(start, tmp_path, power, expected):
    engine = start(power=power)
    put(engine, make_address(partition="5"))
    assert (len(files(tmp_path)), engine.partitions("sda", 0)) == expected


def test_the_partition_power_can_grow_without_touching_the_log(engine, start):
    for name in range(20):
        store(engine, name, b"body")
    grown = start(power=1)
    halves = [sorted(grown.partition("sda", 0, half).scan()[0]) for half in "01"]
    assert halves[0] + halves[1] == sorted(address(name).hash_hex for name in range(20))
    assert halves[0][-1] < "8" <= halves[1][0] and sorted(grown.partitions("sda", 0)) == ["0", "1"]


@pytest.mark.parametrize("file_at", [NOW - 1, NOW + 1], ids=["older", "newer"])
def test_a_file_that_rsync_brings_competes_with_the_record(engine, tmp_path, clock, file_at):
    peer = make_disk_engine(tmp_path / "peer", clock)
    store(peer, "o", b"file", file_at)
    engine.delete(address("o"), ts(NOW))
    shutil.copytree(directory_of(tmp_path / "peer", address("o")), directory_of(tmp_path, address("o")))
    peer.delete(address("o"), ts(NOW))
    assert body_of(engine, "o") == body_of(peer, "o")
    assert engine.hashes("sda", 0, "0") == peer.hashes("sda", 0, "0")
    assert packed_count(tmp_path) + len(files(tmp_path)) == 1


def test_small_files_are_read_in_place_and_can_be_packed(start, tmp_path, clock):
    plain = make_disk_engine(tmp_path, clock)
    fill(plain)
    before, packing = contents(plain), start()
    assert contents(packing) == before
    assert (pack_files(packing), pack_files(packing), len(files(tmp_path))) == (3, 0, 2)
    assert contents(packing) == before


@pytest.mark.parametrize("in_files", ["*", "*.data", "*.meta"])
def test_an_object_that_a_conversion_has_left_in_both_forms_is_whole(engine, tmp_path, clock, in_files):
    peer = make_disk_engine(tmp_path / "peer", clock)
    for each in (engine, peer):
        fill(each)
    for name in ("small", "posted", "deleted"):
        copy_files(directory_of(tmp_path / "peer", address(name)), directory_of(tmp_path, address(name)), in_files)
    assert contents(engine) == contents(peer)
    for each in (engine, peer):
        each.post(address("posted"), ts(NOW + 3), {"x-object-meta-b": "3"}, None)
        store(each, "small", b"replaced", NOW + 3)
    assert contents(engine) == contents(peer)


def test_a_corrupt_file_is_not_packed(start, tmp_path, clock):
    store(make_disk_engine(tmp_path, clock), "o", b"good")
    next(directory_of(tmp_path, address("o")).iterdir()).write_bytes(b"evil")
    assert (pack_files(start()), packed_count(tmp_path)) == (0, 0)


def test_digests_depend_on_the_objects_but_not_on_their_history(engine, start, tmp_path, clock):
    other = make_packed_engine(tmp_path / "other", clock)
    store(other, "small", b"older", NOW - 1)
    for each in (engine, other):
        fill(each)
    remove_index(tmp_path)
    digest = next(start().packed("sda", 0).digests([0]))
    assert digest == next(other.packed("sda", 0).digests([0]))
    other.post(address("small"), ts(NOW + 5), {}, None)
    assert digest != next(other.packed("sda", 0).digests([0]))


def test_a_digest_hashes_the_files_once_while_the_records_do_not_change(engine, monkeypatch):
    fill(engine)
    calls, hashes = [], DiskEngine.hashes
    monkeypatch.setattr(DiskEngine, "hashes", lambda *args, **options: calls.append(1) or hashes(*args, **options))
    next(engine.packed("sda", 0).digests([0]))
    assert len(calls) == 1


def test_a_digest_does_not_overlook_an_object_that_leaves_the_log(engine, start, tmp_path, clock, monkeypatch):
    lacking = make_packed_engine(tmp_path / "other", clock)
    for each in (engine, lacking):
        store(each, "large", LARGE)
    store(engine, "small", b"small")
    without_it, hashes = next(lacking.packed("sda", 0).digests([0])), DiskEngine.hashes

    def hash_and_replace(*args, **options):
        monkeypatch.undo()
        found = hashes(*args, **options)
        store(start(), "small", LARGE, NOW + 1)
        return found

    monkeypatch.setattr(DiskEngine, "hashes", hash_and_replace)
    assert next(engine.packed("sda", 0).digests([0])) != without_it


def test_another_process_reads_both_forms_without_a_lock(engine, tmp_path):
    reader = PackedReader(str(tmp_path / "sda"), 0)
    with suppress(BlockingIOError):  # The kernel need not have cached that a name is missing.
        assert reader.open(address("small")) == Absent()
    fill(engine)
    with engine.batch("sda", 0) as batch:
        batch.delete(address("small"), ts(NOW + 9))
        for name in ("small", "posted", "large"):
            with reader.open(address(name)) as stored:
                assert stored.body.pread(stored.size, 0) == body_of(engine, name)
    assert reader.open(address("small")) == Absent(ts(NOW + 9))


@pytest.mark.parametrize(("old", "new"), [(LARGE, b"small"), (b"small", LARGE)], ids=["into the log", "out of it"])
@pytest.mark.parametrize("is_after_listing", [False, True])
def test_another_process_finds_a_null_entry_that_changes_its_form_meanwhile(
    engine, tmp_path, monkeypatch, old, new, is_after_listing
):
    store(engine, "other", b"creates the log")
    store(engine, "o", old)
    store(engine, entry_name("o", ts(NOW - 1)), b"so that one row does not decide", NOW - 1)
    reader, list_directories = PackedReader(str(tmp_path / "sda"), 0), keys.DriveKey.list_directories

    def interleaved(key):
        monkeypatch.undo()
        listed = list_directories(key)
        store(engine, "o", new, NOW + 1)
        return listed if is_after_listing else list_directories(key)

    monkeypatch.setattr(keys.DriveKey, "list_directories", interleaved)
    latest, stored = reader.latest_entry(address("o"), True)
    with stored:
        assert (latest.head.position, stored.size) == (ts(NOW + 1).ticks, len(new))


def test_another_process_does_not_trust_a_head_that_a_power_failure_has_set_back(engine, start, tmp_path):
    store(engine, "o", b"first")
    head = log_directory(tmp_path) / "head"
    before = head.read_bytes()
    store(engine, "o", b"second", NOW + 1)
    head.write_bytes(before)
    reader = PackedReader(str(tmp_path / "sda"), 0)
    with pytest.raises(BlockingIOError):
        reader.live(address("o"))
    assert body_of(start(), "o") == b"second"
    assert reader.live(address("o")).timestamp == ts(NOW + 1)


@pytest.mark.parametrize("cause", ["overwritten", "deleted", "lost"])
def test_a_large_put_whose_directory_disappears_succeeds_only_if_a_record_has_replaced_it(start, monkeypatch, cause):
    engine, other = start(), start()
    store(engine, "o", b"old", NOW)
    sync, directory = engine.fs.sync_directories, engine.drive("sda", 0).look(address("o")).directory

    def interleaved(paths):
        if directory in paths:
            monkeypatch.undo()
            if cause == "overwritten":
                store(other, "o", b"new", NOW + 2)
            elif cause == "deleted":
                other.delete(address("o"), ts(NOW + 2))
            else:
                shutil.rmtree(directory)
        sync(paths)

    monkeypatch.setattr(engine.fs, "sync_directories", interleaved)
    with pytest.raises(FileNotFoundError) if cause == "lost" else nullcontext():
        store(engine, "o", LARGE, NOW + 1)
    assert body_of(engine, "o") == {"overwritten": b"new", "deleted": None, "lost": b"old"}[cause]


def test_the_inspector_closes_its_files_at_once_so_that_the_drive_can_be_unmounted(engine, tmp_path):
    store(engine, "o", b"body")
    drive = shutil.copytree(tmp_path / "sda", tmp_path / "copy")
    assert inspection.partitions(drive / "objects") and inspection.packed_records(drive, 0, address("o").hash_hex)
    assert not [each for each in Path("/proc/self/fd").iterdir() if each.resolve().is_relative_to(drive)]


def test_status_counts_partitions_without_replaying_a_long_tail(tmp_path, monkeypatch):
    engine, top = make_packed_engine(tmp_path, power=10), tmp_path / "sda" / "objects"

    def add(names):
        for name in names:
            partition = str(int(address(name).hash_hex[:8], 16) >> 22)
            put(engine, make_address(str(name), partition=partition), bytes(4096))

    add(range(20))
    assert inspection.estimated_partition_count(top) == len(inspection.partitions(top)) > 10
    add(range(20, 600))
    with monkeypatch.context() as patch:
        patch.delattr(LogTail, "add")
        estimate = inspection.estimated_partition_count(top)
    assert 100 < estimate < len(inspection.partitions(top))


def test_the_inspector_sees_packed_objects(engine, tmp_path):
    store(engine, "o", b"body")
    engine.post(address("o"), ts(NOW + 1), {"x-object-meta-a": "1"}, None)
    drive, hash_hex = tmp_path / "sda", address("o").hash_hex
    assert inspection.partitions(drive / "objects") == ["0"]
    assert inspection.estimated_bytes(drive / "objects", 10, 100) > 0
    assert [each[1:] for each in inspection.sample_names(drive, 1)] == [("/AUTH_v/c/o", hash_hex)]
    assert [timestamp for _, timestamp in inspection.sample_timestamps(drive, 5)] == [ts(NOW), ts(NOW + 1)]
    data, posted = inspection.packed_records(drive, 0, hash_hex)
    assert (list(data.content.body()), posted.content.headers["x-object-meta-a"]) == ([b"body"], "1")
