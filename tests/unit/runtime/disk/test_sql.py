"""The errors, the locks and the closing of a connection."""

import subprocess
import sys
import threading
from contextlib import closing

import apsw
import pytest

from objstore.runtime.disk.sql import WRONG_CHECKSUM, Connection, result_code
from objstore.runtime.disk.sql_header import SUSPENDED_ID
from objstore.storage.db.connection import connect, is_busy, is_corrupt, is_missing

FETCHES = {
    "iteration": list,
    "fetchall": lambda rows: rows.fetchall(),
    "fetchone": lambda rows: (rows.fetchone(), rows.fetchone()),
    "next": lambda rows: (next(rows), next(rows)),
    "get": lambda rows: rows.get,
}
fetches = pytest.mark.parametrize("fetch", FETCHES.values(), ids=FETCHES)


@pytest.fixture
def connection():
    with closing(Connection(":memory:")) as connection:
        connection.execute("CREATE TABLE t (a); INSERT INTO t VALUES (1), (0)")
        connection.create_scalar_function("inverse", lambda value: 1 / value, 1)
        yield connection


@fetches
def test_text_that_is_not_utf8_is_damage(connection, fetch):
    with pytest.raises(apsw.CorruptError) as caught:
        fetch(connection.execute("SELECT 'a' UNION ALL SELECT CAST(x'ff' AS TEXT)"))
    assert is_corrupt(caught.value)


@fetches
def test_a_value_that_a_function_rejects_fails_the_statement(connection, fetch):
    with pytest.raises(apsw.SQLError, match="ZeroDivisionError"):
        fetch(connection.execute("SELECT inverse(a) FROM t"))


def test_a_function_also_fails_a_change(connection):
    with pytest.raises(apsw.SQLError):
        connection.execute("UPDATE t SET a = inverse(a)")
    with pytest.raises(apsw.SQLError):
        connection.executemany("INSERT INTO t VALUES (inverse(?))", [(1,), (0,)])


def test_an_error_of_the_caller_is_unchanged(connection):
    with pytest.raises(ZeroDivisionError):
        connection.executemany("INSERT INTO t VALUES (?)", ((7 / n,) for n in (1, 0)))
    with pytest.raises(UnicodeEncodeError):
        connection.execute("SELECT ?", ("\udcff",))


def test_a_wrong_checksum_keeps_its_code_when_it_passes_through_another_connection(tmp_path):
    for name in ("source", "target"):
        with closing(Connection(tmp_path / name, "rwc")) as connection:
            connection.enable_checksums()
            connection.execute("CREATE TABLE t (a)")
            connection.executemany("INSERT INTO t VALUES (?)", [("a" * 3000,), ("b" * 3000,), ("last" * 750,)])
            if name == "target":
                connection.execute(f"PRAGMA application_id = {SUSPENDED_ID}")
    (tmp_path / "source").write_bytes((tmp_path / "source").read_bytes().replace(b"last", b"lost", 1))
    with (
        closing(Connection(tmp_path / "source")) as source,
        closing(Connection(tmp_path / "target")) as target,
        pytest.raises(apsw.IOError, match="wrong checksum") as caught,
    ):
        target.executemany("INSERT INTO t VALUES (?)", iter(source.execute("SELECT a FROM t")))
    assert result_code(caught.value) == WRONG_CHECKSUM


def test_a_missing_file_is_not_created_by_a_name_that_looks_like_a_uri(tmp_path):
    with pytest.raises(apsw.CantOpenError) as caught:
        connect(f"{tmp_path}/a?mode=rwc")
    assert is_missing(caught.value) and not list(tmp_path.iterdir())


def test_a_closed_connection_is_not_damage(connection):
    rows = connection.execute("SELECT a FROM t")
    connection.close()
    for use in (rows.fetchall, lambda: connection.execute("SELECT 1")):
        with pytest.raises(apsw.Error) as caught:
            use()
        assert result_code(caught.value) == apsw.SQLITE_MISUSE


def test_a_discarded_cursor_releases_its_lock(tmp_path):
    with closing(connect(f"{tmp_path}/a", create=True)) as reader, closing(connect(f"{tmp_path}/a")) as writer:
        writer.execute("CREATE TABLE t (a); INSERT INTO t VALUES (1), (2), (3)")
        kept = reader.execute("SELECT a FROM t")
        with pytest.raises(apsw.BusyError) as caught:
            writer.execute("DELETE FROM t WHERE a = 3")
        assert is_busy(caught.value)
        del kept
        reader.execute("SELECT a FROM t").fetchone()
        for _ in reader.execute("SELECT a FROM t"):
            break
        writer.execute("DELETE FROM t")
        assert writer.changes() == 3


def test_other_threads_run_while_a_statement_waits(tmp_path):
    with closing(connect(f"{tmp_path}/a", create=True)) as holder:
        holder.execute("BEGIN IMMEDIATE")
        with closing(Connection(tmp_path / "a", timeout_s=60)) as waiter:
            has_begun = threading.Event()
            waiter.exec_trace = lambda *_: has_begun.set() or True
            thread = threading.Thread(target=waiter.execute, args=("BEGIN IMMEDIATE",))
            thread.start()
            has_begun.wait()
            holder.roll_back()
            thread.join()
            assert waiter.in_transaction


def test_its_locks_exclude_the_sqlite_of_another_process(tmp_path):
    other = "import sqlite3, sys; sqlite3.connect(sys.argv[1], timeout=0).execute('BEGIN IMMEDIATE')"
    with closing(connect(f"{tmp_path}/a", create=True)) as holder:
        holder.execute("BEGIN IMMEDIATE")
        result = subprocess.run([sys.executable, "-I", "-S", "-c", other, tmp_path / "a"], capture_output=True)
    assert b"database is locked" in result.stderr


@pytest.mark.parametrize("last", ["", "SELECT * FROM t", "VACUUM", "BEGIN; CREATE TABLE u (a)"])
def test_closing_a_replaced_file_leaves_the_journal_of_its_successor_alone(tmp_path, last):
    path = tmp_path / "a.db"
    with closing(Connection(path, "rwc")) as first:
        first.execute("CREATE TABLE t (a)")
    old = Connection(path)
    old.execute(f"{last}; ROLLBACK" if last.startswith("BEGIN") else last).fetchall()
    path.rename(tmp_path / "old.db")
    with closing(Connection(path, "rwc")) as new:
        new.execute("PRAGMA synchronous = OFF; CREATE TABLE t (a); BEGIN; INSERT INTO t VALUES (1)")
        old.close()
        assert (tmp_path / "a.db-journal").exists()
