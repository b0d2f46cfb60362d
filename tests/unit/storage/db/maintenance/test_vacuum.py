"""A large database that is mostly free pages shrinks, and loses neither a row nor its place in replication."""

import os
from contextlib import closing
from pathlib import Path

import pytest

from objstore.core.listing import Selection
from objstore.storage.db import live_copy
from objstore.storage.db.connection import connect
from objstore.storage.db.maintenance import vacuum
from objstore.storage.db.maintenance.check import integrity_problem
from objstore.storage.db.rows import merge_object_rows
from tests.support.database_dump import dump
from tests.support.databases import make_container, row


@pytest.fixture
def broker(tmp_path, monkeypatch):
    monkeypatch.setattr(live_copy, "LARGE_BYTES", 0)
    broker = make_container(tmp_path)
    # So many pending rows would start a merge in the background, which could hold the lock while a test blocks.
    rows = [row(f"o{number:04}" * 10) for number in range(2000)]
    broker.database.write(lambda connection: merge_object_rows(connection, rows))
    return broker


def remove_most(broker):
    broker.database.write(lambda connection: connection.execute("DELETE FROM object WHERE ROWID NOT IN (7, 900)"))
    return Path(broker.database.current())


def test_a_full_database_is_left_alone(broker):
    assert not vacuum.vacuum(broker.database)


def test_the_file_shrinks_and_keeps_its_content(broker):
    path = remove_most(broker)
    before, status = dump(path), os.stat(path)
    assert vacuum.vacuum(broker.database)
    assert sorted(dump(path)) == sorted(before) and integrity_problem(str(path)) == ""
    assert os.stat(path).st_size < status.st_size / 4 and os.stat(path).st_mode == status.st_mode
    broker.add(row("later"))
    assert broker.database.read(lambda each: each.execute("SELECT max(ROWID) FROM object").fetchone()) == (2001,)


def test_a_pending_row_survives(broker):
    remove_most(broker)
    broker.add(row("pending"))
    assert vacuum.vacuum(broker.database)
    assert b"pending" in broker.listing(Selection(limit=10), 0)


def test_a_commit_during_the_copy_is_not_lost(broker, monkeypatch):
    path, snapshot = remove_most(broker), vacuum.snapshot

    def copy_and_write(source, target):
        snapshot(source, target)
        with closing(connect(source)) as writer:
            writer.execute("DELETE FROM object WHERE ROWID = 7")

    monkeypatch.setattr(vacuum, "snapshot", copy_and_write)
    assert not vacuum.vacuum(broker.database)
    assert broker.info().object_count == 1 and not list(path.parent.glob("*.tmp"))
