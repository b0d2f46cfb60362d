"""A scanner opens a database again only after it has changed."""

import os
import time
from pathlib import Path

import pytest

from objstore.storage.db import scanner
from objstore.storage.db.container.stat import read_info
from objstore.storage.db.location import CONTAINERS
from objstore.storage.db.scanner import DatabaseScanner, UnreadableDatabase, read_file
from tests.support.clock import SimClock
from tests.support.databases import make_container, row


class Counting:
    """A scanner of object counts that records the databases it opens."""

    def __init__(self):
        self.clock = SimClock(time.time() + 1000)
        self.opened = []
        self.scanner = DatabaseScanner(self._count, self.clock)

    def _count(self, location):
        self.opened.append(location)
        return read_file(location.new_path, read_info).object_count

    def matches(self, location):
        self.opened.clear()
        return self.scanner.matches(location.device_path, CONTAINERS, int(location.partition))


def test_only_the_changed_database_of_a_partition_is_opened(tmp_path):
    changed, _ = make_container(tmp_path, "a"), make_container(tmp_path, "b")
    counting, location = Counting(), changed.database.location
    assert (counting.matches(location), len(counting.opened)) == ((), 2)
    assert (counting.matches(location), counting.opened) == ((), [])
    changed.add(row("o"))
    changed.database.flush()
    assert (counting.matches(location), counting.opened) == ((location,), [location])
    counting.clock.advance(scanner.LIFE_S)
    assert (counting.matches(location), len(counting.opened)) == ((location,), 2)


def test_the_result_for_a_database_that_has_just_changed_is_not_kept(tmp_path):
    counting, location = Counting(), make_container(tmp_path).database.location
    counting.clock.seconds = os.stat(location.new_path).st_mtime + 0.5
    assert [counting.scanner.result(location) for _ in range(2)] == [0, 0]
    assert len(counting.opened) == 2


def test_an_unreadable_database_is_reported_in_every_pass(tmp_path):
    counting, location = Counting(), make_container(tmp_path).database.location
    Path(location.new_path).write_bytes(b"x" * 5000)
    for _ in range(2):
        assert counting.matches(location) == (location,)
        with pytest.raises(UnreadableDatabase):
            counting.scanner.result(location)
