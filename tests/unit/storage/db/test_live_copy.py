"""A large database is copied and audited while it is being changed."""

import os
import random
from contextlib import closing, suppress
from pathlib import Path

import pytest

from objstore.storage.db import live_copy
from objstore.storage.db.connection import connect
from objstore.storage.db.file_copy import snapshot
from objstore.storage.db.maintenance import audit
from objstore.storage.db.maintenance.check import copy_problem, integrity_problem
from objstore.storage.db.rows import merge_object_rows
from tests.support.damage import damage, zeroed
from tests.support.databases import make_container, row

PIECE_BYTES = 16384


@pytest.fixture
def broker(tmp_path):
    broker = make_container(tmp_path)
    # So many pending rows would start a merge in the background, which could hold the lock while a test blocks.
    rows = [row(f"o{number:04}" * 10) for number in range(2000)]
    broker.database.write(lambda connection: merge_object_rows(connection, rows))
    return broker


def path_of(broker):
    return Path(broker.database.current())


def content(path):
    with closing(connect(str(path))) as connection:
        return [connection.execute(f"SELECT * FROM {table}").fetchall() for table in ("object", "container_stat")]


def copy_during(change, source, target, monkeypatch):
    """Copies a database in pieces, and calls change() after each."""
    sendfile = os.sendfile

    def slowly(out, into, offset, count):
        sent = sendfile(out, into, offset, min(count, PIECE_BYTES))
        change()
        return sent

    monkeypatch.setattr(live_copy.os, "sendfile", slowly)
    live_copy.copy(source, target)


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(3))
def test_the_copy_has_the_state_at_its_start(broker, tmp_path, monkeypatch, seed):
    chance, source, target = random.Random(seed), path_of(broker), tmp_path / "copy"
    before = content(source)
    broker.database.read(lambda connection: connection.execute("PRAGMA secure_delete = OFF").fetchall())

    def delete(connection):
        first = chance.randrange(2000)
        connection.execute("DELETE FROM object WHERE ROWID BETWEEN ? AND ?", (first, first + 300))

    def spill_and_fail(connection):
        connection.execute("PRAGMA cache_size = 2")
        connection.execute("PRAGMA cache_spill = 2")
        delete(connection)
        raise KeyError

    def change():
        with suppress(KeyError):
            broker.database.write(chance.choice([delete, delete, spill_and_fail]))
        broker.add_many([row(f"n{chance.random()}" * 3) for _ in range(100)])
        broker.database.flush()

    copy_during(change, source, target, monkeypatch)
    assert integrity_problem(str(target)) == "" and content(target) == before != content(source)
    assert [path.name for path in source.parent.iterdir() if path.name.endswith((".tmp", ".copying"))] == []


def test_a_writer_that_keeps_no_journal_is_noticed(broker, tmp_path, monkeypatch):
    with closing(connect(str(path_of(broker)))) as foreign, pytest.raises(live_copy._Disturbed):
        change = lambda: foreign.execute("DELETE FROM object WHERE ROWID = (SELECT max(ROWID) FROM object)")  # noqa: E731
        copy_during(change, path_of(broker), tmp_path / "copy", monkeypatch)


def test_the_next_writer_removes_what_a_killed_copier_has_left(broker):
    left = [path_of(broker).with_name(name) for name in (".copying", "x.db.1.journal.tmp")]
    for path in left:
        path.touch()
    broker.database.write(lambda connection: None)
    assert not any(path.exists() for path in left)


def test_a_child_process_copies_a_large_file_and_reports_its_errors(broker, tmp_path, monkeypatch):
    monkeypatch.setattr(live_copy, "LARGE_BYTES", 0)
    snapshot(str(path_of(broker)), str(tmp_path / "copy"))
    assert content(tmp_path / "copy") == content(path_of(broker))
    with pytest.raises(OSError, match="Is a directory"):
        snapshot(str(path_of(broker)), str(path_of(broker).parent))


def test_the_check_of_a_large_copy_tells_damage_from_its_own_failure(broker, monkeypatch, tmp_path):
    monkeypatch.setattr(live_copy, "LARGE_BYTES", 0)
    snapshot(str(path_of(broker)), copy := str(tmp_path / "copy"))
    assert copy_problem(copy) == ""
    damage(copy, "object", zeroed, leaves=1)
    assert "integrity check" in copy_problem(copy)
    Path(copy).write_bytes(b"no database" * 1000)
    assert "integrity check" in copy_problem(copy)
    with pytest.raises(OSError, match="unable to open"):
        copy_problem(str(path_of(broker).parent))


def test_writers_continue_during_the_audit_of_a_large_database(broker, monkeypatch):
    monkeypatch.setattr(live_copy, "LARGE_BYTES", 0)
    source, check = str(path_of(broker)), audit.problem_in

    def checking(connection):
        connection.execute("BEGIN")
        problem = check(connection)
        with closing(connect(source)) as writer:
            writer.execute("DELETE FROM object WHERE ROWID = 1")
        connection.execute("COMMIT")
        return problem

    with monkeypatch.context() as patch:
        patch.setattr(audit, "problem_in", checking)
        assert audit.audit(source, "containers") == audit.DatabaseAuditResult()
    damage(source, "object", zeroed, leaves=1)
    assert audit.audit(source, "containers").damage
    assert not list(Path(source).parent.glob("*.tmp"))
