"""Durability, groups, stale reads, replaced files and broken ones, on real SQLite."""

import errno
import gc
import json
import os
import subprocess
import sys
import threading
import time
from contextlib import closing
from pathlib import Path

import apsw
import pytest

from objstore.core.errors import Corrupt, InsufficientStorage, LockTimeout, NotFound
from objstore.core.listing import Selection
from objstore.runtime import green
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.sql import Connection, error_with
from objstore.runtime.process.idle import IDLE_RESOURCES
from objstore.storage.db.account.broker import AccountBroker
from objstore.storage.db.connection import Handle, connect, identity_of
from objstore.storage.db.database import Database
from objstore.storage.db.pending import records
from objstore.storage.db.pending.journal import RowJournal, pending_bytes
from tests.support.databases import (
    NOW,
    SECRETS,
    account_databases,
    container_databases,
    device,
    make_account,
    make_container,
    row,
    time_of,
)
from tests.support.recording_fs import RecordingFs
from tests.support.storage_nodes import eventually

PAGE = Selection(limit=10000)


class CountingFs(Fs):
    """Counts data syncs; each takes a while in which others run, as in servers, so that they queue behind it."""

    def __init__(self):
        super().__init__(time.sleep)
        self.syncs = 0
        self.hold_s = 0.0

    def sync_data(self, fd):
        self.syncs += 1
        green.sleep(self.hold_s)
        super().sync_data(fd)


class FailingFs(Fs):
    """Once it is failing, raises `code` for every modification."""

    code = 0

    def _fail(self):
        if self.code:
            raise OSError(self.code, os.strerror(self.code))

    def sync_data(self, fd):
        self._fail()
        super().sync_data(fd)

    def make_directories(self, path):
        self._fail()
        return super().make_directories(path)

    def acquire(self, fd, path, timeout_s):
        self._fail()
        super().acquire(fd, path, timeout_s)


def names(broker, policy=0):
    return [item["name"] for item in json.loads(broker.listing(PAGE, policy))]


def pending_size(broker):
    return pending_bytes(broker.database.location)


def stored_records(broker):
    """Returns the records that another process would find."""
    location = broker.database.location
    return RowJournal(location.device_path, location.datadir).read_unrepaired(location)


@pytest.mark.parametrize("code", [errno.EIO, errno.EROFS, errno.ENOSPC], ids=["failing", "read-only", "full"])
@pytest.mark.parametrize(
    "change",
    [
        lambda broker: broker.add(row("p")),
        lambda broker: broker.database.write(lambda connection: None),
        lambda broker: broker.create("AUTH_v", "c", NOW, NOW, 0),
        lambda broker: broker.database.locked(lambda: None),
    ],
    ids=["row", "write", "create", "replace"],
)
def test_a_disk_that_takes_nothing_is_told_from_a_mistake_of_ours(tmp_path, code, change):
    """The server answers 507, and callers leave the device alone."""
    fs = FailingFs(time.sleep)
    broker = make_container(tmp_path, databases=container_databases(fs))
    broker.add(row("o"))
    fs.code = code
    with pytest.raises(InsufficientStorage, match="sda1|pending"):
        change(broker)
    fs.code = 0
    assert names(broker) == ["o"]


def test_merged_rows_that_cannot_be_removed_from_the_journal_fail_no_read(tmp_path):
    fs = FailingFs(time.sleep)
    broker = make_container(tmp_path, databases=container_databases(fs))
    broker.add(row("o"))
    fs.code = errno.EIO
    assert broker.info().object_count == 1 and pending_size(broker)
    fs.code = 0
    assert names(broker) == ["o"] and not pending_size(broker)


def test_a_database_that_may_only_be_read_takes_nothing(tmp_path):
    """As on a disk that was mounted again read-only after an error: SQLite finds out when it writes."""
    broker = make_container(tmp_path)

    def write(connection):
        raise error_with(apsw.SQLITE_READONLY, "attempt to write a readonly database")

    with pytest.raises(InsufficientStorage, match="sda1"):
        broker.database.write(write)


def test_a_journal_that_cannot_be_created_is_a_failure_of_the_drive(tmp_path):
    """A drive that had no free inode can have some again by the time the error is examined."""
    broker = make_container(tmp_path)
    broker.add(row("o"))
    (path,) = broker.database.location.files()
    journal = Path(f"{path}-journal")
    journal.unlink(missing_ok=True)
    journal.symlink_to(tmp_path / "absent" / "journal")
    with pytest.raises(InsufficientStorage, match="unable to open"):
        broker.database.write(lambda connection: None)
    journal.unlink()
    assert names(broker) == ["o"]


def test_row_is_on_disk_when_add_returns(tmp_path):
    broker = make_container(tmp_path)
    broker.add(row("o"))
    rows, _ = records.parse(stored_records(broker), records.object_row)
    assert rows == [row("o")]


@pytest.mark.parametrize("is_left_to_us", [True, False])
def test_a_commit_is_durable_before_its_pending_rows_go(tmp_path, is_left_to_us):
    """RHEL builds SQLite so that it removes the journal without syncing the directory: a power cut brings it back."""
    fs = RecordingFs()
    databases = container_databases(fs)
    databases.syncs_directory = is_left_to_us
    broker = make_container(tmp_path, databases=databases)
    broker.add(row("o"))
    fs.events.clear()
    removal, forget = ("remove records",), databases.unbuilt.forget
    databases.unbuilt.forget = lambda *given: fs.events.append(removal) or forget(*given)
    broker.database.flush()
    directory = broker.database.location.directory
    synced = [event for event in fs.events[: fs.events.index(removal)] if event[0].startswith("sync")]
    assert synced == [("sync directory", directory)] * is_left_to_us and not pending_size(broker)


def test_reader_sees_rows_that_are_only_pending(tmp_path):
    broker = make_container(tmp_path)
    broker.add(row("b"))
    broker.add(row("a"))
    assert broker.info().object_count == 2
    assert names(broker) == ["a", "b"]
    assert pending_size(broker) == 0


def test_rows_that_arrive_together_share_one_sync(tmp_path):
    fs = CountingFs()
    broker = make_container(tmp_path, databases=container_databases(fs))
    fs.hold_s = 0.05
    tasks = [green.spawn(broker.add, row(f"o{number:02d}")) for number in range(40)]
    for task in tasks:
        task.join()
    assert fs.syncs <= 3
    assert len(names(broker)) == 40


def test_every_writer_of_a_failed_group_hears_of_it(tmp_path):
    class Broken(CountingFs):
        def sync_data(self, fd):
            raise OSError(errno.EIO, os.strerror(errno.EIO))

    broker = make_container(tmp_path, databases=container_databases(Broken()))
    tasks = [green.spawn(broker.add, row(f"o{number}")) for number in range(3)]
    for task in tasks:
        with pytest.raises(InsufficientStorage, match="Input/output"):
            task.join()
    healthy = make_container(tmp_path, create=False)
    healthy.add(row("later"))
    assert "later" in names(healthy) and not healthy.database.loss()


def test_many_pending_rows_are_merged_by_their_writer(tmp_path):
    broker = make_container(tmp_path)
    rows = [row(f"{'n' * 200}{number}") for number in range(500)]
    broker.add_many(rows)
    deadline = time.monotonic() + 10
    while pending_size(broker) and time.monotonic() < deadline:
        green.sleep(0.005)
    assert pending_size(broker) == 0
    assert broker.info(fresh=False).object_count == 500


def test_merge_that_crashed_before_the_removal_of_its_records_is_harmless(tmp_path):
    broker = make_container(tmp_path)
    broker.add(row("o", size=5))
    data = stored_records(broker)
    before = broker.info()
    broker.database.append([data])
    assert broker.info() == before


def test_change_that_fails_leaves_nothing(tmp_path):
    broker = make_container(tmp_path)
    broker.add(row("o"))

    def change(connection):
        connection.execute("UPDATE container_info SET status = 'half'")
        raise RuntimeError("stop")

    with pytest.raises(RuntimeError):
        broker.database.write(change)
    assert pending_size(broker) > 0
    assert broker.info().status == "" and broker.info().object_count == 1


def test_reader_takes_stale_data_when_another_holds_the_lock(tmp_path):
    broker = make_container(tmp_path)
    broker.add(row("o"))
    with closing(connect(broker.database.location.new_path)) as other:
        other.execute("BEGIN IMMEDIATE")
        assert broker.info().object_count == 0
    assert broker.info().object_count == 1


def test_whoever_changes_or_replaces_a_database_gives_up_when_another_writes(tmp_path):
    broker = make_container(tmp_path)
    other = connect(broker.database.location.new_path)
    other.execute("BEGIN IMMEDIATE")
    for change in (
        lambda: broker.database.write(lambda connection: None, timeout_s=0.01),
        lambda: broker.database.locked(lambda: None, timeout_s=0.01),
    ):
        with pytest.raises(LockTimeout):
            change()
    other.close()
    broker.database.write(lambda connection: None, timeout_s=0.01)


def test_rows_are_taken_while_a_change_goes_on(tmp_path):
    broker, has_begun, may_end = make_container(tmp_path), threading.Event(), threading.Event()

    def change(connection):
        has_begun.set()
        assert may_end.wait(60)

    broker.add(row("before"))
    task = green.spawn(broker.database.write, change)
    while not has_begun.is_set():
        green.sleep(0.001)
    broker.add(row("meanwhile"))
    assert broker.info(fresh=False).object_count == 0
    may_end.set()
    task.join()
    assert broker.info(fresh=False).object_count == 1
    waiting, _ = records.parse(stored_records(broker), records.object_row)
    assert [one.name for one in waiting] == ["meanwhile"]
    broker.add(row("after"))
    assert names(broker) == ["after", "before", "meanwhile"]
    assert pending_size(broker) == 0


def test_two_databases_objects_share_one_file(tmp_path):
    one, two = make_container(tmp_path), make_container(tmp_path, create=False)
    one.add(row("a"))
    two.add(row("b"))
    assert names(one) == names(two) == ["a", "b"]


OTHER_PROCESS = """
import sys
from pathlib import Path
from tests.support.databases import make_container, row
broker = make_container(Path(sys.argv[1]), create=False)
for number in range(50):
    broker.add(row(f"{sys.argv[2]}{number:02d}"))
    if number % 10 == 0:
        broker.info()
"""


def test_several_processes_share_one_database(tmp_path):
    broker = make_container(tmp_path)
    root = Path(__file__).parents[4]
    others = [subprocess.Popen([sys.executable, "-c", OTHER_PROCESS, str(tmp_path), name], cwd=root) for name in "xy"]
    for number in range(50):
        broker.add(row(f"here{number:02d}"))
        broker.info()
    assert [other.wait(timeout=60) for other in others] == [0, 0]
    assert len(names(broker)) == 150


def test_creation_by_two_is_one(tmp_path):
    one, two = make_container(tmp_path), make_container(tmp_path, create=False)
    before = one.info().id
    assert two.create("AUTH_v", "c", time_of(5), NOW, 1) is False
    assert two.info().id == before
    assert [name for name in os.listdir(two.database.location.directory) if name.endswith(".tmp")] == []


def test_creation_that_fails_leaves_no_database(tmp_path):
    class NoRename(Fs):
        def rename(self, source, target):
            raise OSError(errno.EIO, os.strerror(errno.EIO))

    broker = make_container(tmp_path, databases=container_databases(NoRename(time.sleep)), create=False)
    with pytest.raises(InsufficientStorage, match="Input/output"):
        broker.create("AUTH_v", "c", NOW, NOW, 0)
    assert not broker.exists
    with pytest.raises(NotFound):
        broker.info()


def test_row_for_no_database_is_not_found_and_makes_nothing(tmp_path):
    broker = make_container(tmp_path, create=False)
    with pytest.raises(NotFound):
        broker.add(row("o"))
    assert not os.path.exists(broker.database.location.directory)


def test_replaced_file_is_noticed(tmp_path):
    broker = make_container(tmp_path)
    first = broker.info().id
    path = broker.database.location.new_path
    copy = f"{path}.copy"
    Path(copy).write_bytes(Path(path).read_bytes())
    connection = Connection(copy)
    with connection:
        connection.execute("UPDATE container_info SET id = 'another'")
    connection.close()
    os.rename(copy, path)
    assert (first != "another", broker.info().id) == (True, "another")
    broker.add(row("o"))
    assert broker.info().object_count == 1


@pytest.mark.parametrize(
    "spoil",
    [
        lambda path: Path(path).write_bytes(b"this is no database at all" * 100),
        lambda path: Path(path).write_bytes(b""),
        lambda path: os.truncate(path, 5000),
        lambda path: execute(path, "DELETE FROM container_info"),
        lambda path: execute(path, "DROP TABLE object"),
    ],
    ids=["foreign", "empty", "cut", "no stat row", "no table"],
)
def test_broken_database_is_quarantined(tmp_path, spoil):
    broker = make_container(tmp_path)
    location = broker.database.location
    spoil(location.new_path)
    with pytest.raises((Corrupt, NotFound)):
        broker.info()
        broker.listing(PAGE, 0)
    assert not os.path.exists(location.directory)
    assert os.listdir(f"{location.device_path}/quarantined/containers") == [location.hash]


def test_second_quarantine_of_one_name_gets_another(tmp_path):
    broker = make_container(tmp_path)
    location = broker.database.location
    for _ in range(2):
        Path(location.new_path).write_bytes(b"junk" * 1000)
        with pytest.raises(Corrupt):
            broker.info()
        assert broker.create("AUTH_v", "c", NOW, NOW, 0)
    moved = sorted(os.listdir(f"{location.device_path}/quarantined/containers"))
    assert len(moved) == 2 and moved[1].startswith(f"{location.hash}-")


def test_broken_account_is_quarantined_among_accounts(tmp_path):
    broker = make_account(tmp_path)
    execute(broker.database.location.new_path, "DELETE FROM account_stat")
    with pytest.raises(Corrupt):
        broker.info()
    assert os.listdir(f"{broker.database.location.device_path}/quarantined/accounts")


def execute(path, *statements):
    connection = connect(path)
    for statement in statements:
        connection.execute(statement)
    connection.close()


def test_container_of_before_policies_is_migrated_and_keeps_its_rows(tmp_path):
    broker = make_container(tmp_path)
    broker.add_many([row("a", size=3), row("b", size=4)])
    before = broker.info()
    execute(
        broker.database.location.new_path,
        "DROP VIEW container_stat",
        "CREATE TABLE container_stat AS SELECT account, container, created_at, put_timestamp, delete_timestamp, "
        "reported_put_timestamp, reported_delete_timestamp, reported_object_count, reported_bytes_used, hash, id, "
        "status, status_changed_at, metadata, 2 AS object_count, 7 AS bytes_used FROM container_info",
        "DROP TABLE container_info",
        "DROP TABLE policy_stat",
        "DROP TRIGGER object_insert_policy_stat",
        "DROP TRIGGER object_delete_policy_stat",
        "DROP TABLE shard_range",
        "ALTER TABLE object DROP COLUMN storage_policy_index",
    )
    fresh = make_container(tmp_path, create=False)
    assert fresh.info() == before
    fresh.add(row("c"))
    assert names(fresh) == ["a", "b", "c"]


@pytest.mark.parametrize("is_changed_first", [False, True], ids=["read", "changed"])
def test_account_of_before_policy_counts_is_migrated(tmp_path, is_changed_first):
    broker = make_account(tmp_path)
    execute(
        broker.database.location.new_path,
        "INSERT INTO container (name, put_timestamp, delete_timestamp, object_count, bytes_used) "
        "VALUES ('c', '1700000000.00000', '0', 3, 30)",
        "DROP TRIGGER container_insert_ps",
        "DROP TRIGGER container_delete_ps",
        "DROP TABLE policy_stat",
        "ALTER TABLE container DROP COLUMN storage_policy_index",
    )
    broker = make_account_again(tmp_path)
    if is_changed_first:
        broker.post({"X-Account-Meta-A": ["1", time_of(1).internal]}, lambda metadata: None)
    assert broker.state().policies[0].container_count == 1
    assert broker.state().policies[0].bytes_used == 30


def make_account_again(tmp_path):
    return AccountBroker(account_databases().at(device(tmp_path), "7", SECRETS.hash_path("AUTH_v")))


def test_reserved_names_are_hidden_unless_asked_for(tmp_path):
    broker = make_container(tmp_path)
    broker.add_many([row("\0hidden\0x"), row("shown")])
    assert names(broker) == ["shown"]
    everything = Selection(limit=10, allow_reserved=True)
    assert [item["name"] for item in json.loads(broker.listing(everything, 0))] == ["\0hidden\0x", "shown"]


def test_two_policies_keep_rows_apart(tmp_path):
    broker = make_container(tmp_path, policy_index=1)
    broker.add_many([row("o", policy=1, size=5), row("o", policy=0, size=7), row("p", policy=0)])
    assert (names(broker, 0), names(broker, 1)) == (["o", "p"], ["o"])
    assert broker.info().bytes_used == 5
    assert broker.policies()[0].object_count == 2
    assert broker.delete(time_of(9)).is_empty is False


def test_a_handle_that_is_lost_in_a_cycle_closes_its_connection(tmp_path):
    path = make_container(tmp_path).database.location.new_path
    lost = [Handle(path, connect(path), identity_of(path))]
    lost.append(lost)
    del lost
    # From Python 3.13 on a connection that is freed while it is open warns, and a warning fails the test.
    gc.collect()


def test_an_idle_handle_does_not_keep_the_space_of_a_removed_file(tmp_path, monkeypatch):
    def is_open():
        return any(os.path.realpath(fd) == f"{path} (deleted)" for fd in Path("/proc/self/fd").iterdir())

    broker = make_container(tmp_path)
    broker.info()
    os.unlink(path := broker.database.current())
    shared = broker.database.shared
    assert shared in IDLE_RESOURCES.live()
    shared.release_idle()
    assert is_open()
    monkeypatch.setattr("objstore.storage.db.connection.IDLE_S", 0)
    shared.release_idle()
    eventually(lambda: not is_open(), "the handle is closed")


def test_readers_that_wait_for_one_writer_share_a_transaction(tmp_path, monkeypatch):
    broker, transactions = make_container(tmp_path), []
    database, transact = broker.database, Database._transact
    monkeypatch.setattr(Database, "_transact", lambda *given: transactions.append(1) or transact(*given))
    broker.add_many([row("a")])
    with database.shared.writers.held(database.location.directory, 1):
        readers = [green.spawn(database.flush) for _ in range(4)]
        eventually(lambda: len(database.shared.writers._waiters[database.location.directory]) == 4, "all wait")
    for reader in readers:
        reader.join()
    assert len(transactions) == 1 and broker.state(fresh=False).info.object_count == 1


def test_a_large_transaction_does_not_stay_in_memory(tmp_path):
    with closing(connect(str(tmp_path / "file"), create=True)) as connection:
        connection.execute("BEGIN")
        connection.execute("CREATE TABLE large AS SELECT zeroblob(40000000)")
        assert (tmp_path / "file").stat().st_size > 0
