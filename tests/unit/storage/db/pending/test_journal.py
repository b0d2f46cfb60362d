"""The row journal keeps acknowledged records through crashes and bad blocks, and reports what it cannot keep."""

import errno
import itertools
import os
import random
import shutil
import subprocess
import sys
import time
from pathlib import Path

import pytest

from objstore.core.errors import Damaged, DriveFull, NotFound
from objstore.core.listing import Selection
from objstore.core.part_power import partition_at
from objstore.replication.databases.relocation import relocate
from objstore.replication.databases.removal import remove_unchanged
from objstore.runtime import green
from objstore.runtime.disk.fs import Fs
from objstore.storage.db import second_copy
from objstore.storage.db.container.broker import KIND, ContainerBroker
from objstore.storage.db.damage import Loss
from objstore.storage.db.database import Databases
from objstore.storage.db.location import CONTAINERS
from objstore.storage.db.on_disk import file_signature
from objstore.storage.db.pending import journal, journal_file
from objstore.storage.db.pending.journal import JournalAppend, RowJournal
from objstore.storage.db.pending.journal_file import ADD, STRIPE_BYTES, Frame
from objstore.storage.db.replication.outbound import local_state
from tests.support.databases import LOGGER, NOW, SECRETS, device, row
from tests.support.recording_fs import RecordingFs

SECTOR = 512


def frames_of(chance, count, size_max=1500):
    return [Frame(ADD, f"7/{n:032x}", chance.randbytes(chance.randrange(size_max)), n) for n in range(count)]


def appended(data, frames, tmp_path):
    """Returns a journal's bytes after a write of more frames."""
    (path := tmp_path / "journal").write_bytes(data)
    found, fd = journal_file.parse(data), os.open(path, os.O_RDWR)
    journal_file.write(Fs(), fd, journal_file.encode(frames, found.salt, found.end), found.end)
    os.close(fd)
    return path.read_bytes()


@pytest.mark.parametrize("seed", range(20))
def test_any_sectors_of_an_interrupted_write_are_no_loss(seed, tmp_path):
    chance = random.Random(seed)
    old, new = frames_of(chance, chance.choice((0, 3, 38))), frames_of(chance, 4)
    before = journal_file.new_file(old, 8000)
    after = appended(before, new, tmp_path)
    assert journal_file.parse(after).frames == old + new and journal_file.parse(after).is_regular
    for share in (0.1, 0.5, 0.9, 0.9):
        sectors = (
            (after if chance.random() < share else before)[at : at + SECTOR] for at in range(0, len(after), SECTOR)
        )
        found = journal_file.parse(data := b"".join(sectors))
        assert not found.has_loss and found.frames[: len(old)] == old
        assert set(found.frames[len(old) :]) <= set(new) and found.is_regular == (data in (before, after))


@pytest.mark.parametrize("size", [1, SECTOR, 4096, STRIPE_BYTES])
def test_one_bad_place_loses_nothing_and_two_copies_of_it_are_a_loss(size):
    chance = random.Random(size)
    intact = journal_file.new_file(frames := frames_of(chance, 50), 8000)
    end = journal_file.parse(intact).end
    for offset in (0, end - 1, *(chance.randrange(end) for _ in range(12))):
        data, start = bytearray(intact), 2 * (offset - offset % size) - (offset - offset % size) % STRIPE_BYTES
        for number, at in enumerate(chance.sample([start, start + STRIPE_BYTES], 2)):
            data[at : at + size] = bytes([data[at] ^ 4]) if size == 1 else bytes(size)
            found = journal_file.parse(bytes(data))
            assert not found.is_regular and found.has_loss == bool(number)
            assert set(found.frames) <= set(frames) if number else found.frames == frames


def test_a_truncation_is_a_loss_unless_a_whole_copy_remains():
    intact = journal_file.new_file(frames := frames_of(random.Random(1), 60), 8000)
    end = journal_file.parse(intact).end
    assert STRIPE_BYTES < end < 2 * STRIPE_BYTES - 600
    for size in range(0, len(intact), 1024):
        found = journal_file.parse(intact[:size])
        assert not found.is_regular and (found.has_loss or found.frames == frames)
        assert not found.has_loss or size < STRIPE_BYTES + end + 8


@pytest.fixture
def make(tmp_path):
    def make(name, fs=None, power=2):
        databases = shared.setdefault(fs, Databases(KIND, LOGGER, fs or Fs(time.sleep)))
        hash_hex = SECRETS.hash_path("AUTH_v", name)
        broker = ContainerBroker(databases.at(device(tmp_path), str(partition_at(hash_hex, power)), hash_hex))
        broker.create("AUTH_v", name, NOW, NOW, 0)
        return broker

    shared = {}
    yield make
    for each in shared.values():
        each.close()


def names_in(broker):
    return [each.name for each in broker.live_rows(Selection(10_000), 0)]


def path_of(broker):
    return Path(journal.journal_of(broker.database.location).path)


def restart():
    journal.journal_at.cache_clear()


def test_the_rows_of_many_buckets_share_one_sync_and_no_file_grows(make):
    brokers = [make(f"c{number}", fs) for fs in [RecordingFs()] for number in range(20)]
    brokers[0].add(row("first"))
    events, size = brokers[0].database.shared.fs.events, path_of(brokers[0]).stat().st_size
    events.clear()
    for task in [green.spawn(broker.add, row(f"o{number}")) for number, broker in enumerate(brokers)]:
        task.join()
    assert [kind for kind, *_ in events if kind.startswith("sync")] == ["sync"]
    assert path_of(brokers[0]).stat().st_size == size
    restart()
    assert [names_in(each) for each in brokers[:3]] == [["first", "o0"], ["o1"], ["o2"]]


def test_a_missing_database_fails_only_its_own_rows(make):
    present, missing = make("a"), make("b")
    shutil.rmtree(missing.database.location.directory)
    task = green.spawn(present.add, row("o"))
    with pytest.raises(NotFound):
        missing.add(row("o"))
    task.join()
    assert names_in(present) == ["o"] and not journal.pending_bytes(missing.database.location)


def test_a_full_journal_passes_its_unmerged_rows_on_and_stays_small(make):
    quiet, busy = make("quiet"), make("busy")
    quiet.add(row("kept"))
    inodes = set()
    for batch in range(60):
        busy.add_many([row(f"{batch}-{number}" + "x" * 900) for number in range(30)])
        busy.database.flush()
        inodes.add(path_of(busy).read_bytes()[:8])
    restart()
    assert len(inodes) > 4 and path_of(busy).stat().st_size <= 2 * (journal.SPARE_BYTES_MAX + 3 * STRIPE_BYTES)
    assert journal.pending_bytes(quiet.database.location) and not journal.pending_bytes(busy.database.location)
    assert names_in(quiet) == ["kept"] and busy.info().object_count == 1800


def test_a_process_sees_what_others_append_merge_and_replace(make):
    location = make("c").database.location
    views, chance, expected, fs = (
        [RowJournal(location.device_path, CONTAINERS) for _ in "abc"],
        random.Random(5),
        b"",
        Fs(),
    )
    for number in range(300):
        if chance.random() < 0.8:
            data = b":%d" % number * chance.choice((1, 10, 3000))
            chance.choice(views).append(fs, [JournalAppend(location, data)])
            expected += data
        else:
            merged = expected[: chance.choice((len(expected), len(expected) // 2))]
            chance.choice(views).remove_merged(fs, location, merged)
            expected = expected[len(merged) :]
        view = chance.choice(views)
        assert (view.peek(location).size, view.read(fs, location)) == (len(expected), expected)


WRITER = """
import sys
from objstore.storage.db.location import Location
from objstore.storage.db.pending.journal import JournalAppend, journal_of
from objstore.runtime.disk.fs import Fs
location = Location(*sys.argv[2:])
for number in range(10**9):
    journal_of(location).append(Fs(), [JournalAppend(location, f":{sys.argv[1]}-{number}-{'x' * 700}".encode())])
    print(f"{sys.argv[1]}-{number}", flush=True)
"""


def test_killed_writers_lose_nothing_that_they_have_acknowledged(make):
    location, fs, merged = make("c").database.location, Fs(), set()
    place = location.device_path, location.datadir, location.partition, location.hash
    commands = ([sys.executable, "-c", WRITER, name, *place] for name in "abc")
    writers, rows = (
        [subprocess.Popen(each, stdout=subprocess.PIPE, text=True) for each in commands],
        journal.journal_of(location),
    )

    def merge():
        data = rows.read(fs, location)
        merged.update(each.rpartition("-")[0] for each in data.decode().split(":")[1:])
        rows.remove_merged(fs, location, data)

    acknowledged = set()
    try:
        for writer in itertools.islice(itertools.cycle(writers), 30):
            acknowledged.update(writer.stdout.readline().strip() for _ in range(20))
            merge()
    finally:
        for writer in writers:
            writer.kill()
            acknowledged.update(line.strip() for line in writer.communicate()[0].splitlines(True) if line[-1] == "\n")
    merge()
    assert len(acknowledged) >= 600 and acknowledged <= merged


def harm(path, how):
    data = path.read_bytes()
    if how == "missing":
        return path.unlink()
    if how == "missing folder":
        return shutil.rmtree(path.parent)
    zeroed = {"one copy": [0], "both copies": [0, STRIPE_BYTES], "truncated": []}[how]
    for at in zeroed:
        data = data[: at + 64] + bytes(SECTOR) + data[at + 64 + SECTOR :]
    return path.write_bytes(data if zeroed else data[:100])


@pytest.mark.parametrize("how", ["one copy", "both copies", "truncated", "missing", "missing folder"])
def test_damage_is_repaired_from_the_other_copy_or_marks_the_listings(make, how):
    written, other = make("a"), make("b")
    written.add(row("o"))
    harm(path_of(written), how)
    restart()
    assert journal.pending_bytes(other.database.location)
    for broker in (other, written):
        broker.database.flush()
        assert broker.database.loss() is (Loss.NONE if how == "one copy" else Loss.ROWS)
    assert names_in(written) == ["o"] * (how == "one copy")
    assert journal_file.parse(path_of(written).read_bytes()).is_regular


@pytest.mark.parametrize("how", ["one copy", "both copies"])
def test_a_full_drive_keeps_a_damaged_journal_and_never_hides_its_loss(make, how):
    make("a").add(row("o"))
    broker = make("a", RecordingFs(fail={"write": OSError(errno.ENOSPC, "full")}))
    harm(path_of(broker), how)
    restart()
    with pytest.raises(DriveFull):
        broker.add(row("later"))
    data = journal.journal_of(location := broker.database.location).read(broker.database.shared.fs, location)
    assert data.endswith(journal.LOST) == (how == "both copies") and data


def test_a_row_changes_the_signature_of_its_database_only(make):
    locations = [(broker := make(name)).database.location for name in "ab"]
    before = [file_signature(each) for each in locations]
    broker.add(row("o"))
    assert [file_signature(each) == known for each, known in zip(locations, before, strict=True)] == [True, False]


def test_a_database_with_rows_in_the_journal_is_not_removed(make):
    broker = make("c")

    def fingerprint():
        return broker.database.read(lambda connection: local_state(connection, CONTAINERS), fresh=False).fingerprint

    broker.add(row("o"))
    assert not remove_unchanged(broker.database, fingerprint())
    broker.database.flush()
    assert remove_unchanged(broker.database, fingerprint()) and not broker.exists


def test_rows_follow_their_database_to_another_partition(make):
    broker = make("c", power=2)
    source = broker.database.location
    broker.add(row("o"))
    moved = relocate(broker.database, 9, time.time())
    restart()
    assert moved.location != source and not journal.pending_bytes(source) and names_in(ContainerBroker(moved)) == ["o"]


def test_short_writes_lose_no_row(make, monkeypatch):
    broker, names, pwrite = make("c"), [f"o{number:02}" for number in range(10)], os.pwrite
    monkeypatch.setattr(os, "pwrite", lambda fd, data, offset: pwrite(fd, data[: len(data) // 2 + 1], offset))
    for name in names:
        broker.add(row(name))
    restart()
    assert names_in(broker) == names and broker.database.loss() is Loss.NONE


class FailedSync(Fs):
    """Fails one sync. As in Linux, its pages stay readable until they are evicted, and no later sync writes them."""

    def __init__(self, path):
        super().__init__()
        self._path, self._durable = path, path.read_bytes()

    def sync_data(self, fd):
        cached, self._inode = self._path.read_bytes(), os.fstat(fd).st_ino
        self._lost = [at for at in range(0, len(cached), SECTOR) if cached[at:][:SECTOR] != self._durable[at:][:SECTOR]]
        raise OSError(errno.EIO, "failed")

    def evict(self):
        with open(self._path, "r+b") as file:
            for at in self._lost if os.fstat(file.fileno()).st_ino == self._inode else ():
                os.pwrite(file.fileno(), self._durable[at : at + SECTOR], at)


@pytest.mark.parametrize("next_writer", ["the same", "a running one", "a new one"])
def test_no_row_is_appended_behind_a_failed_sync(make, next_writer):
    location, fs = make("c").database.location, Fs()
    failed, running, new, reader = (RowJournal(location.device_path, CONTAINERS) for _ in range(4))
    failed.append(fs, [JournalAppend(location, b":first")])
    assert running.read(fs, location) == reader.read(fs, location) == b":first"
    with pytest.raises(OSError, match="failed"):
        failed.append(failing := FailedSync(Path(failed.path)), [JournalAppend(location, b":" * 3000)])
    writer = {"the same": failed, "a running one": running, "a new one": new}[next_writer]
    with open(failed.path, "rb"):  # The inode's number must not be reused.
        for _ in range(5):
            writer.append(fs, [JournalAppend(location, b":acknowledged")])
        failing.evict()
    data = reader.read(fs, location)
    assert data.startswith(b":first") and data.endswith(b":acknowledged" * 5)


def test_a_sync_acknowledges_nothing_if_that_of_an_earlier_row_has_failed_meanwhile(make):
    """Linux does not report the error through a descriptor that was opened after another one had received it."""
    location = make("c").database.location
    first, second = (RowJournal(location.device_path, CONTAINERS) for _ in range(2))
    first.append(Fs(), [JournalAppend(location, b":first")])

    class Overtaken(Fs):
        def sync_data(self, fd):
            with pytest.raises(OSError, match="failed"):
                first.read(FailedSync(Path(first.path)), location, is_durable=True)

    with pytest.raises(OSError, match="a sync has failed"):
        second.append(Overtaken(), [JournalAppend(location, b":second")])
    second.append(Fs(), [JournalAppend(location, b":third")])
    assert first.read(Fs(), location).endswith(b":third")


def test_a_full_drive_serves_its_rows_after_a_failed_sync(make):
    (broker := make("c")).add(row("o"))
    location, full = broker.database.location, OSError(errno.ENOSPC, "full")
    rows = RowJournal(location.device_path, CONTAINERS)
    before = rows.read(Fs(), location)
    with pytest.raises(OSError, match="full"):
        rows.append(RecordingFs(fail={"sync": full}), [JournalAppend(location, b":later")])
    assert rows.read(RecordingFs(fail={"write": full}), location, is_durable=True).startswith(before)


def witness_of(broker):
    return Path(broker.database.location.device_path, second_copy.DIRECTORY, CONTAINERS, journal.WITNESS)


def test_the_journal_of_an_earlier_release_gets_its_witness_at_the_next_write(make):
    (broker := make("c")).add(row("o"))
    witness_of(broker).unlink()
    restart()
    assert names_in(broker) == ["o"] and broker.database.loss() is Loss.NONE and witness_of(broker).exists()


def test_a_journal_that_an_earlier_release_has_removed_is_no_loss(make):
    """Release 0.6 does not know the witness, but removes every file from the directory of the second copies."""
    (broker := make("c")).add(row("o"))
    broker.database.flush()
    shutil.rmtree(path_of(broker).parent)
    shutil.rmtree(witness_of(broker).parent)
    restart()
    broker.add(row("p"))
    assert names_in(broker) == ["o", "p"] and broker.database.loss() is Loss.NONE


def test_without_space_for_the_marker_the_records_stay_and_no_listing_has_a_gap(make):
    class Full(Fs):
        def create_file(self, path, data, mode=0o644):
            raise OSError(errno.ENOSPC, "No space left on device")

    (broker := make("c", Full())).database.append([journal.LOST])
    with pytest.raises(DriveFull):
        broker.database.flush()
    with pytest.raises(Damaged):
        names_in(broker)
    assert journal.pending_bytes(broker.database.location) == len(journal.LOST)
