"""Views and logged changes, which see pending rows without a commit, and must agree with a commit."""

import os
import random
from contextlib import closing
from pathlib import Path

import pytest

from objstore.core.entries import entry_name
from objstore.core.listing import Selection
from objstore.core.wire.container_change import confirmed
from objstore.runtime import green
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import database as database_module
from objstore.storage.db.container.broker import page_of
from objstore.storage.db.container.stat import closed_at, read_info
from objstore.storage.db.database import Database
from objstore.storage.db.pending import records
from objstore.storage.db.pending.journal import JournalAppend, RowJournal, journal_of
from tests.support.databases import container_databases, make_container, row, time_of
from tests.support.storage_nodes import eventually
from tests.unit.storage.db.test_database import CountingFs, pending_size

PAGE = Selection(limit=100)


def viewed(broker, selection=PAGE):
    def read(connection, state):
        return page_of(connection, selection, 0, with_unshown=True, with_seal=False)

    return broker.view(read, is_complete=True)


def stored(broker):
    """Returns the content of the database's directory, apart from the lock."""
    directory = Path(broker.database.location.directory)
    return {path.name: path.read_bytes() for path in directory.iterdir() if path.suffix}


@pytest.mark.parametrize("seed", range(8))
def test_a_view_equals_the_result_of_a_merge_and_writes_nothing(tmp_path, seed):
    rng, broker = random.Random(seed), make_container(tmp_path)

    def add_some():
        for _ in range(rng.randint(1, 12)):
            key, at = rng.choice(["a", "b/1", "b/2", "c/d/e", "f"]), rng.randint(1, 9)
            name = entry_name(key, time_of(at)) if seed % 2 and rng.random() < 0.7 else key
            broker.add(row(name, at + rng.randint(0, 2), deleted=int(rng.random() < 0.3)))

    broker.add(row(entry_name("first", time_of(1)) if seed % 2 else "first"))
    for _ in range(4):
        broker.database.flush()
        add_some()
        selection = Selection(rng.randint(1, 5), delimiter=rng.choice(["", "/"]), reverse=rng.random() < 0.5)
        before, found = stored(broker), viewed(broker, selection)
        assert stored(broker) == before and pending_size(broker)
        broker.database.flush()
        assert viewed(broker, selection) == found


def test_a_commit_after_a_view_has_a_journal_on_the_drive(tmp_path):
    broker = make_container(tmp_path)
    broker.add(row("o"))
    viewed(broker)
    assert broker.database.write(lambda _: os.path.exists(f"{broker.database.location.new_path}-journal"))


@pytest.mark.parametrize(
    "rows",
    [[row(f"o{number}") for number in range(100)], [row(entry_name("o", time_of(1)))]],
    ids=["many rows", "the first entry"],
)
def test_a_view_commits_what_would_be_costly_to_repeat(tmp_path, rows):
    broker = make_container(tmp_path)
    broker.add_many(rows)
    assert viewed(broker)[0].info.object_count == len(rows)
    assert not pending_size(broker)


def test_repeated_views_start_a_merge(tmp_path):
    broker = make_container(tmp_path)
    broker.add(row("o"))
    eventually(lambda: viewed(broker)[0].info.object_count == 1 and not pending_size(broker), "the row is merged")


def test_a_complete_view_waits_for_another_writer(tmp_path, monkeypatch):
    monkeypatch.setattr(database_module, "STALE_READ_WAIT_S", 0.0)
    broker = make_container(tmp_path)
    broker.add(row("o"))
    with closing(Connection(broker.database.location.new_path)) as other:
        other.execute("BEGIN IMMEDIATE")
        complete = green.spawn(viewed, broker)
        assert broker.view(lambda *_: None, is_complete=False)[0].info.object_count == 0
        assert not complete.is_done
    assert complete.join()[0].info.object_count == 1


def test_a_view_syncs_the_rows_of_a_writer_that_may_have_been_killed(tmp_path):
    fs = CountingFs()
    fs.sync_data = lambda fd: synced.append(fd)
    synced, broker = [], make_container(tmp_path, databases=container_databases(fs))
    broker.add(row("own"))
    viewed(broker)
    assert len(synced) == 1
    location, killed = broker.database.location, Fs()
    killed.sync_data = lambda fd: None
    other = RowJournal(location.device_path, location.datadir)
    other.append(killed, [JournalAppend(location, records.object_record(row("unsynced")))])
    assert (viewed(broker)[0].info.object_count, len(synced)) == (2, 2)


STEPS = {
    "close": lambda broker, at: broker.close(time_of(at), "yes", if_empty=False),
    "close if empty": lambda broker, at: broker.close(time_of(at), "yes", if_empty=True),
    "reopen": lambda broker, at: broker.close(time_of(at), "", if_empty=False),
    "delete": lambda broker, at: broker.delete(time_of(at), is_final=True),
    "confirm": lambda broker, at: broker.delete(confirmed(time_of(at)), is_final=True),
    "add": lambda broker, at: broker.add(row("o", at)),
    "remove": lambda broker, at: broker.add(row("o", at, deleted=1)),
    "claim": lambda broker, at: broker.add_if_first(row(f"o/{at}", at), Selection(9, prefix="o")),
    "create": lambda broker, at: broker.put(time_of(at), {f"X-{at}": ["v", time_of(at).internal]}, len, None, 0),
}


@pytest.mark.parametrize("seed", range(12))
def test_logged_steps_have_the_effect_of_committed_ones_even_if_they_are_merged_twice(tmp_path, monkeypatch, seed):
    rng, logged = random.Random(seed), make_container(tmp_path)
    (tmp_path / "other").mkdir()
    committed = make_container(tmp_path / "other")
    log = Database.log

    def commit_or_log(database, change, **options):
        if database == committed.database:
            return database.write(lambda connection: change(connection)[0])
        return log(database, change, **options)

    monkeypatch.setattr(Database, "log", commit_or_log)
    same_id = "UPDATE container_info SET id = 'id'"
    for broker in (logged, committed):
        broker.database.write(lambda connection: connection.execute(same_id))
    location = logged.database.location
    for position in range(14):
        step, at = STEPS[rng.choice(list(STEPS))], max(1, position + rng.randint(-3, 3))
        before = journal_of(location).read_unrepaired(location)
        assert step(logged, at) == step(committed, at)
        if before and not pending_size(logged) and rng.random() < 0.5:
            logged.database.append([before])  # The server was killed between the commit and their removal.
        assert viewed(logged) == viewed(committed)
    assert logged.database.read(read_info) == committed.database.read(read_info)


def test_the_deletion_of_a_container_needs_no_commit(tmp_path):
    broker = make_container(tmp_path)
    before = stored(broker)
    for name in ("add", "remove", "close if empty", "delete", "confirm"):
        STEPS[name](broker, {"add": 1, "remove": 2, "close if empty": 3}.get(name, 4))
    assert stored(broker) == before
    restarted = make_container(tmp_path, create=False)
    assert restarted.info().delete_timestamp == confirmed(time_of(4)).internal


def test_a_container_with_objects_stays_open(tmp_path):
    broker = make_container(tmp_path)
    broker.add(row("o"))
    assert closed_at(STEPS["close if empty"](broker, 2)) == ""
    assert closed_at(STEPS["close"](broker, 3)) == time_of(3).internal


def test_steps_are_committed_if_container_sync_would_miss_them(tmp_path):
    broker = make_container(tmp_path)
    broker.post(None, {"X-Container-Sync-Key": ["key", time_of(1).internal]}, len)
    for name in ("close", "delete"):
        STEPS[name](broker, 2 if name == "close" else 3)
        assert not pending_size(broker)
    assert broker.info(fresh=False).is_deleted


def test_one_of_several_workers_gets_a_claim(tmp_path):
    make_container(tmp_path)
    workers = [make_container(tmp_path, create=False) for _ in range(4)]
    for name in range(10):
        rivals = Selection(9, prefix=f"{name}/")
        tasks = [green.spawn(each.add_if_first, row(f"{name}/{at}"), rivals) for at, each in enumerate(workers)]
        assert [task.join() for task in tasks].count(None) == 1
