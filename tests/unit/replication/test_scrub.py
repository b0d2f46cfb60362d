"""replication/scrub.py: which partitions are scrubbed next, and when all of them are."""

import pytest

from objstore.replication import scrub
from objstore.replication.scrub import DIRECTORIES_MAX, DIRECTORIES_PER_PASS, FULL_CHECKS_MAX, PAUSE_S, Scrubber
from tests.support.clock import SimClock


class Disk:
    """looked: (partition, whether quickly) of the last walk. lost: partitions in which something is found."""

    def __init__(self, monkeypatch, directories=100):
        self.files = 1000
        self.directories = directories
        self.looked = []
        self.lost = set()
        self.look_s = 0.0
        self.clock = SimClock()
        self.patrol = Scrubber(self.clock.monotonic)
        monkeypatch.setattr(scrub, "file_count", lambda path: self.files)

    def look(self, partition, is_quick):
        self.looked.append((partition, is_quick))
        self.clock.advance(self.look_s)
        return partition in self.lost, self.directories

    def walk(self, count, **options):
        self.looked.clear()
        return [partition for partition, _ in self.patrol.walk("/sda/objects", range(count), self.look, **options)]


@pytest.fixture
def disk(monkeypatch):
    return Disk(monkeypatch)


def test_all_partitions_have_their_turn(disk):
    seen = []
    for _ in range(4):
        disk.walk(20)
        seen += [partition for partition, _ in disk.looked]
    assert seen == list(range(20)) and DIRECTORIES_PER_PASS == 500


def test_a_small_disk_is_looked_at_whole_in_every_pass(disk):
    disk.lost = {1}
    assert disk.walk(4) == disk.walk(4) == [1]
    assert len(disk.looked) == 4


def test_where_files_have_gone_everything_is_looked_at_at_once(disk):
    disk.walk(50)
    disk.files -= 1
    disk.lost = {3, 40}
    assert sorted(disk.walk(50)) == [3, 40]
    disk.walk(50)
    assert len(disk.looked) == 5


def test_such_rounds_are_as_rare_as_they_are_dear(disk):
    disk.walk(50)
    for pause_s, expected in ((0.0, 50), (0.0, 5), (50 * 100 * PAUSE_S, 50)):
        disk.clock.advance(pause_s)
        disk.files -= 1
        disk.walk(50)
        assert len(disk.looked) == expected


def test_more_files_than_before_say_nothing(disk):
    disk.walk(50)
    disk.files += 7
    disk.walk(50)
    assert len(disk.looked) == 5


def test_a_round_of_a_large_disk_is_quick_after_a_while_and_ends(disk):
    disk.walk(10_000)
    disk.files -= 1
    disk.walk(10_000)
    assert sum(not is_quick for _, is_quick in disk.looked) == FULL_CHECKS_MAX // 100
    assert len(disk.looked) == DIRECTORIES_MAX // 100


def test_files_that_are_there_for_a_moment_are_not_counted(disk, monkeypatch):
    counts = iter([1000, 1001, 1001, 1000, 1001, 1000])
    monkeypatch.setattr(scrub, "file_count", lambda path: next(counts))
    for _ in range(3):
        disk.walk(50)
        assert len(disk.looked) == 5


def test_a_disk_that_cannot_be_asked_has_as_many_files_as_before(disk, monkeypatch):
    disk.walk(50)

    def fail(path):
        raise OSError(5, "Input/output error")

    monkeypatch.setattr(scrub, "file_count", fail)
    disk.walk(50)
    assert len(disk.looked) == 5


def test_the_files_of_a_real_disk_are_counted(tmp_path):
    assert scrub.file_count(str(tmp_path)) >= 0


def test_a_drive_that_is_being_written_is_looked_at_whole(disk):
    disk.lost = {3, 40}
    for _ in range(2):
        assert sorted(disk.walk(50, is_written=True)) == [3, 40]
    disk.walk(50)
    assert len(disk.looked) == 5


def test_slow_rounds_during_writes_are_cut_short_and_postponed(disk):
    disk.look_s = 0.25
    for pause_s, is_written, expected in ((0.0, True, 13), (20.0, True, 5), (10.0, False, 13)):
        disk.clock.advance(pause_s)
        disk.walk(50, is_written=is_written)
        assert len(disk.looked) == expected
