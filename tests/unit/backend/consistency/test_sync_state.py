"""backend/consistency/sync_state.py: the partitions for which a drive is in sync, and the detection of lost data."""

import os
import shutil

import pytest

from objstore.backend.consistency.sync_state import NONE, REMEMBERED_S, SyncState, SyncStateStore, distrust, mark_stale
from objstore.runtime.disk.fs import Fs
from tests.support.clock import SimClock


class Drive:
    """d1 of a node, on which partitions 0 and 3 have been marked."""

    def __init__(self, root):
        self.clock = SimClock()
        self.path, self.memory = root / "devices" / "d1", root / "cache"
        self.path.mkdir(parents=True)
        self.memory.mkdir()
        self.mark("0", "3")

    def mark(self, *partitions):
        return self.votes().write(Fs(), "d1", SyncState(frozenset(partitions), 8))

    def votes(self, datadir="objects"):
        """As another process has them."""
        return SyncStateStore(self.path.parent, self.memory, datadir, self.clock)

    def has(self, votes=None):
        """Returns the partitions that are in sync."""
        votes = votes or self.votes()
        return [partition for partition in range(8) if votes.has("d1", str(partition))]


@pytest.fixture
def drive(tmp_path):
    return Drive(tmp_path)


def emptied(drive):
    shutil.rmtree(drive.path)
    drive.path.mkdir()


def filled_again(drive):
    emptied(drive)
    (drive.path / "objects" / "0").mkdir(parents=True)


def copied(drive):
    shutil.copytree(drive.path, drive.path.with_name("copy"))
    shutil.rmtree(drive.path)
    drive.path.with_name("copy").rename(drive.path)


def older(drive):
    """As a snapshot of the file system has it, inodes and all."""
    held = drive.path.with_name("held")
    held.mkdir()
    os.link(drive.path / "votes" / "objects", held / "objects")
    drive.mark("0", "3")
    drive.mark("0", "3")
    (held / "objects").replace(drive.path / "votes" / "objects")


def long_away(drive):
    """Nothing but its age then shows that the drive may be an old copy."""
    (drive.memory / "votes-d1-objects").unlink()
    drive.clock.advance(REMEMBERED_S + 1)


def damaged(drive):
    (drive.path / "votes" / "objects").write_bytes(b"\xff\n")


def added(drive):
    mark_stale(Fs(), drive.path)


LOST = [emptied, filled_again, copied, older, long_away, damaged, added]


@pytest.mark.parametrize("what", LOST)
def test_a_drive_that_may_have_lost_data_is_stale(drive, what):
    running = drive.votes()
    assert drive.has(running) == [0, 3]
    what(drive)
    assert drive.has() == []
    assert drive.votes().ballot("d1") == NONE
    if what not in (long_away, older):  # Who runs knows that he was here, and the files of the time before.
        assert drive.has(running) == []


@pytest.mark.parametrize("what", LOST)
def test_it_has_those_again_that_are_written_then(drive, what):
    running = drive.votes()
    what(drive)
    drive.mark("3")
    assert drive.has(running) == drive.has() == [3]


def test_a_recorded_drive_stays_in_sync_through_a_long_stop_or_a_jump_of_the_clock(drive):
    drive.clock.advance(50 * REMEMBERED_S)
    assert drive.has() == [0, 3]


def test_no_flipped_bit_or_truncation_puts_another_partition_in_sync(drive):
    drive.votes().write(Fs(), "d1", SyncState(frozenset({"0", "3", "12"}), 16))
    file = drive.path / "votes" / "objects"
    intact = file.read_bytes()
    flips = [(at, 1 << bit) for at in range(len(intact)) for bit in range(8)]
    damaged = [intact[:at] + bytes([intact[at] ^ bit]) + intact[at + 1 :] for at, bit in flips]
    for content in (*damaged, *(intact[:size] for size in range(len(intact)))):
        file.write_bytes(content)
        state = drive.votes().ballot("d1")
        assert state == NONE or (state.partitions, state.count) == ({"0", "3", "12"}, 16), content


def test_a_file_without_a_checksum_is_that_of_an_earlier_release(drive):
    file = drive.path / "votes" / "objects"
    file.write_text("".join(file.read_text().splitlines(keepends=True)[:2]))
    assert drive.has() == [0, 3]


def test_a_drive_that_was_never_marked_is_in_sync_for_everything(drive):
    assert drive.has(drive.votes("containers")) == list(range(8))
    assert drive.votes("containers").ballot("d1") is None


def test_a_drive_counts_alone_where_the_node_remembers_nothing(drive):
    shutil.rmtree(drive.memory)
    assert drive.has() == [0, 3]
    drive.mark("4")
    assert drive.has() == [4]


def test_a_file_that_was_not_put_in_place_changes_nothing(drive):
    class Full(Fs):
        def rename_durable(self, source, target):
            raise OSError("cut off")

    with pytest.raises(OSError):
        drive.votes().write(Full(), "d1", SyncState(frozenset("5"), 8))
    assert drive.has() == [0, 3]
    assert os.listdir(drive.path / "votes") == ["objects"]


@pytest.mark.parametrize(
    "count, partitions",
    [(8, {0, 2, 3}), (16, {0, 1, 4, 5, 6, 7}), (32, {0, 1, 2, 3, *range(8, 16)}), (4, {1}), (2, set())],
)
def test_the_same_hashes_are_in_sync_under_any_power(count, partitions):
    assert SyncState(frozenset({"0", "2", "3"}), 8).under(count) == set(map(str, partitions))


@pytest.mark.parametrize("first, is_covered", [("00", True), ("1f", True), ("20", False), ("7f", True), ("80", False)])
def test_a_hash_is_looked_up_under_the_power_of_the_sync_state(first, is_covered):
    assert SyncState(frozenset({"0", "2", "3"}), 8).covers(first + "0" * 30) == is_covered


class ObservedFs(Fs):
    """Calls observe() before and after each step that other processes can see."""

    def __init__(self, observe):
        super().__init__()
        self._observe = observe

    def replace_file(self, *arguments, **options):
        self._observe()
        super().replace_file(*arguments, **options)
        self._observe()

    def rename_durable(self, *arguments, **options):
        self._observe()
        super().rename_durable(*arguments, **options)
        self._observe()


@pytest.mark.parametrize("before", ["untracked", "unrecorded", "recorded"])
def test_a_drive_stays_in_sync_while_its_state_is_written(drive, before):
    """If another drive has failed, even a moment as a stale replica fails requests."""
    if before != "recorded":
        (drive.memory / "votes-d1-objects").unlink()
    if before == "untracked":
        emptied(drive)
    seen = []
    fs = ObservedFs(lambda: seen.append(drive.votes().has("d1", "3")))
    drive.votes().write(fs, "d1", SyncState(frozenset({"0", "3"}), 8))
    assert seen and all(seen)
    emptied(drive)
    assert drive.has() == []


@pytest.mark.parametrize(
    ("labelled_s", "has_state", "is_announced", "expected"),
    [
        (None, False, False, True),
        (60, False, False, True),
        (-60, False, True, True),
        (-60, False, False, False),
        (60, True, False, False),
    ],
    ids=["blank", "blank, and labelled since", "announced", "without its sync state", "labelled for a new policy"],
)
def test_a_replacement_is_told_from_a_drive_that_lost_its_state(drive, labelled_s, has_state, is_announced, expected):
    record = drive.memory / "votes-d1-objects"
    if not has_state:
        emptied(drive)
    if is_announced:
        mark_stale(Fs(), drive.path)
    if labelled_s is not None:
        (drive.path / "identity").mkdir()
        os.utime(drive.path / "identity", (0, record.stat().st_mtime + labelled_s))
    assert drive.votes().is_replacement("d1") == expected
    record.unlink()
    assert not drive.votes().is_replacement("d1")


@pytest.mark.parametrize("write_count", [1, 3])
def test_an_added_drive_that_loses_its_state_is_no_replacement(drive, write_count):
    mark_stale(Fs(), drive.path)
    os.utime(drive.path / "votes" / "new", (0, 0))
    for _ in range(2):
        for _ in range(write_count):
            drive.mark("3")
        (drive.path / "votes" / "objects").unlink()
        assert drive.has() == [] and not drive.votes().is_replacement("d1")
    mark_stale(Fs(), drive.path)
    assert drive.votes().is_replacement("d1")


def test_a_drive_that_returns_after_its_absence_was_recorded_is_still_in_sync(drive):
    distrust(Fs(), drive.memory, "d1", ["objects", "containers"])
    assert drive.has() == [0, 3] and drive.has(drive.votes("containers")) == []


def exchange(drive):
    """Exchanges the drive with a spare one, which is blank the first time."""
    spare, passing = drive.path.with_name("spare"), drive.path.with_name("passing")
    spare.mkdir(exist_ok=True)
    drive.path.rename(passing)
    spare.rename(drive.path)
    passing.rename(spare)


@pytest.mark.parametrize("write_count", [1, 2, 3])
def test_a_drive_that_returns_after_another_was_used_is_a_stale_replacement(drive, write_count):
    for _ in range(3):
        exchange(drive)
        assert drive.votes().is_replacement("d1") and drive.has() == []
        for _ in range(write_count):
            drive.mark("3")
        assert not drive.votes().is_replacement("d1") and drive.has() == [3]


@pytest.mark.parametrize("what", [copied, older, long_away, damaged])
def test_the_same_drive_is_no_replacement_although_it_is_stale(drive, what):
    drive.mark("0", "3")
    what(drive)
    assert drive.has() == [] and not drive.votes().is_replacement("d1")


@pytest.mark.parametrize("write_count", [0, 1, 3])
def test_no_damage_to_the_record_makes_a_drive_a_replacement(drive, write_count):
    record = drive.memory / "votes-d1-objects"
    older_record = record.read_bytes()
    for _ in range(write_count):
        drive.mark("0", "3")
    intact = record.read_bytes()
    flips = [(at, 1 << bit) for at in range(len(intact)) for bit in range(8)]
    flipped = [intact[:at] + bytes([intact[at] ^ bit]) + intact[at + 1 :] for at, bit in flips]
    for content in (*flipped, *(intact[:size] for size in range(len(intact))), bytes(len(intact)), older_record):
        record.write_bytes(content)
        assert not drive.votes().is_replacement("d1"), content


def test_a_drive_stays_in_sync_after_several_interrupted_writes(drive):
    class Failing(Fs):
        def rename_durable(self, source, target):
            if target.endswith("votes/objects"):
                raise OSError("cut off")
            super().rename_durable(source, target)

    for _ in range(3):
        with pytest.raises(OSError):
            drive.votes().write(Failing(), "d1", SyncState(frozenset("5"), 8))
    assert drive.has() == [0, 3]


def test_a_drive_is_no_replacement_while_its_damaged_state_is_written_again(drive, monkeypatch):
    drive.mark("0", "3")
    damaged(drive)
    votes, read = drive.votes(), SyncStateStore._recorded

    def read_before_a_write(name):
        recorded = read(votes, name)
        drive.mark()
        return recorded

    monkeypatch.setattr(votes, "_recorded", read_before_a_write)
    assert not votes.is_replacement("d1")
