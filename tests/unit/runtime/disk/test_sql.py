"""Connection behaves like sqlite3 in autocommit mode."""

import sqlite3
import subprocess
import sys
import threading
from contextlib import closing

import pytest

from objstore.db.connection import connect, is_busy, is_corrupt, is_missing
from objstore.runtime.disk.sql import Connection

BAD_TEXT = "SELECT 'a' UNION ALL SELECT CAST(x'ff' AS TEXT)"


@pytest.fixture
def both():
    with closing(Connection(":memory:")) as ours, closing(sqlite3.connect(":memory:", isolation_level=None)) as theirs:
        for connection in (ours, theirs):
            connection.executescript("CREATE TABLE t (a UNIQUE, b); SELECT 1; INSERT INTO t VALUES (1, 2), (3, 4)")
            connection.create_function("inverse", 1, lambda value: 1 / value)
        yield ours, theirs


def outcome(use, connection):
    try:
        return use(connection)
    except Exception as error:
        return type(error), getattr(error, "sqlite_errorcode", None), getattr(error, "sqlite_errorname", None)


def in_block(connection):
    with pytest.raises(KeyError), connection:
        connection.execute("BEGIN")
        connection.execute("DELETE FROM t")
        raise KeyError
    with connection:
        connection.execute("BEGIN")
        connection.execute("INSERT INTO t VALUES (5, 6)")
    return connection.in_transaction, connection.execute("SELECT * FROM t").fetchall()


def piecemeal(connection):
    cursor = connection.cursor()
    cursor.execute("SELECT a FROM t UNION ALL SELECT b FROM t")
    return cursor.description[0][0], next(cursor), cursor.fetchmany(2), cursor.fetchone(), cursor.fetchone()


USES = {
    "bindings": lambda c: c.execute("SELECT ?, ?, ?, ?", (True, "a\0b", b"\xff", None)).fetchall(),
    "named bindings": lambda c: c.execute("SELECT :a", {"a": 1, "unused": 2}).fetchall(),
    "surrogate": lambda c: c.execute("SELECT ?", ("\udcff",)),
    "large integer": lambda c: c.execute("SELECT ?", (1 << 63,)),
    "syntax": lambda c: c.execute("SELEC"),
    "constraint": lambda c: c.executemany("INSERT INTO t VALUES (?, 0)", [(2,), (1,)]),
    "failing function": lambda c: list(c.execute("SELECT inverse(3 - a) FROM t")),
    "failing generator": lambda c: c.executemany("INSERT INTO t VALUES (?, 0)", ((7 / n,) for n in (1, 0))),
    "rowcount": lambda c: c.execute("DELETE FROM t").rowcount,
    "lastrowid": lambda c: c.execute("INSERT INTO t VALUES (7, 8)").lastrowid,
    "no transaction": lambda c: (c.commit(), c.rollback(), c.total_changes),
    "block": in_block,
    "cursor": piecemeal,
}


@pytest.mark.parametrize("name", USES)
def test_results_and_errors_equal_those_of_sqlite3(both, name):
    ours, theirs = both
    assert outcome(USES[name], ours) == outcome(USES[name], theirs)


@pytest.mark.parametrize("fetch", [list, lambda rows: rows.fetchall(), lambda rows: (rows.fetchone(), rows.fetchone())])
def test_text_that_is_not_utf8_is_damage(both, fetch):
    with pytest.raises(sqlite3.DatabaseError) as caught:
        fetch(both[0].execute(BAD_TEXT))
    assert is_corrupt(caught.value)


def test_a_missing_file_and_a_closed_connection_raise_the_errors_of_sqlite3(tmp_path):
    with pytest.raises(sqlite3.OperationalError) as caught:
        connect(f"{tmp_path}/a?mode=rwc")
    assert is_missing(caught.value) and not list(tmp_path.iterdir())
    connection = Connection(":memory:")
    connection.close()
    with pytest.raises(sqlite3.ProgrammingError):
        connection.execute("SELECT 1")


def test_a_discarded_cursor_releases_its_lock(tmp_path):
    with closing(connect(f"{tmp_path}/a", create=True)) as reader, closing(connect(f"{tmp_path}/a")) as writer:
        writer.executescript("CREATE TABLE t (a); INSERT INTO t VALUES (1), (2), (3)")
        kept = reader.execute("SELECT a FROM t")
        with pytest.raises(sqlite3.OperationalError) as caught:
            writer.execute("DELETE FROM t WHERE a = 3")
        assert is_busy(caught.value)
        del kept
        reader.execute("SELECT a FROM t").fetchone()
        for _ in reader.execute("SELECT a FROM t"):
            break
        assert writer.execute("DELETE FROM t").rowcount == 3


def test_other_threads_run_while_a_statement_waits(tmp_path):
    with closing(connect(f"{tmp_path}/a", create=True)) as holder:
        holder.execute("BEGIN IMMEDIATE")
        with closing(Connection(tmp_path / "a", timeout_s=60)) as waiter:
            has_begun = threading.Event()
            waiter.set_trace_callback(lambda statement: has_begun.set())
            thread = threading.Thread(target=waiter.execute, args=("BEGIN IMMEDIATE",))
            thread.start()
            has_begun.wait()
            holder.rollback()
            thread.join()
            assert waiter.in_transaction


def test_its_locks_exclude_the_sqlite_of_another_process(tmp_path):
    other = "import sqlite3, sys; sqlite3.connect(sys.argv[1], timeout=0).execute('BEGIN IMMEDIATE')"
    with closing(connect(f"{tmp_path}/a", create=True)) as holder:
        holder.execute("BEGIN IMMEDIATE")
        result = subprocess.run([sys.executable, "-I", "-S", "-c", other, tmp_path / "a"], capture_output=True)
    assert b"database is locked" in result.stderr


@pytest.mark.parametrize("open_target", [Connection, sqlite3.connect])
def test_a_backup_takes_the_arguments_and_the_targets_of_sqlite3(open_target):
    steps = []
    with closing(Connection(":memory:")) as source, closing(open_target(":memory:")) as target:
        source.execute("CREATE TABLE t AS SELECT 7")
        source.backup(target, pages=1, progress=lambda *step: steps.append(step))
        assert steps == [(sqlite3.SQLITE_OK, 1, 2), (sqlite3.SQLITE_DONE, 0, 2)]
        assert target.execute("SELECT * FROM t").fetchall() == [(7,)]


@pytest.mark.parametrize("last", ["", "SELECT * FROM t", "VACUUM", "BEGIN; CREATE TABLE u (a)"])
def test_closing_a_replaced_file_leaves_the_journal_of_its_successor_alone(tmp_path, last):
    path = tmp_path / "a.db"
    with closing(Connection(path, "rwc")) as first:
        first.execute("CREATE TABLE t (a)")
    old = Connection(path)
    old.executescript(f"{last}; ROLLBACK" if last.startswith("BEGIN") else last)
    path.rename(tmp_path / "old.db")
    with closing(Connection(path, "rwc")) as new:
        new.executescript("PRAGMA synchronous = OFF; CREATE TABLE t (a); BEGIN; INSERT INTO t VALUES (1)")
        old.close()
        assert (tmp_path / "a.db-journal").exists()
