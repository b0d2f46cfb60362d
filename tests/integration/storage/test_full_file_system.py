"""Databases, packed logs and log files on a real file system without free blocks or inodes."""

import logging
import shutil
from contextlib import suppress

import pytest

from objstore.core.errors import DriveFull
from objstore.runtime import green
from objstore.runtime.telemetry.logs import RotatedFile
from objstore.storage.db.database import STALE_READ_WAIT_S
from objstore.storage.packed.index import Index, PassiveIndex
from tests.support.clock import SimClock
from tests.support.databases import make_container, row
from tests.support.mounts import Filler, Mount
from tests.support.objects import make_packed_engine
from tests.support.packed import NOW, body_of, index_of, shrink_limits, store

each_shortage = pytest.mark.parametrize("takes", ["blocks", "inodes"])


@pytest.fixture
def root(tmp_path):
    with Mount(tmp_path, tmp_path / "drive", "tmpfs", 4 << 20, inodes=100) as mount:
        yield mount.point


def start(root):
    return make_packed_engine(root, SimClock(NOW + 100), None)


@each_shortage
def test_a_query_sees_pending_rows_and_changes_nothing(root, takes):
    broker = make_container(root)
    broker.add_many([row(f"o{number}") for number in range(300)])
    (file,) = root.rglob("*.db")
    before = file.read_bytes()
    with Filler([root], takes):
        assert broker.info().object_count == 300
        with pytest.raises(DriveFull):
            broker.database.read(lambda connection: None)
        assert file.read_bytes() == before
    assert broker.info().object_count == 300 and file.read_bytes() != before


def test_a_query_on_a_full_drive_waits_for_another_one_instead_of_missing_rows(root):
    broker = make_container(root)
    broker.add(row("o"))
    with Filler([root]):
        with broker.database.shared.writers.held(broker.database.location.directory, 1):
            reader = green.spawn(broker.info)
            with suppress(green.TimedOut), green.deadline(3 * STALE_READ_WAIT_S):
                reader.join()
        assert reader.join().object_count == 1


@each_shortage
@pytest.mark.parametrize("has_wal", [False, True], ids=["closed", "killed"])
def test_packed_objects_are_read_without_space_and_written_when_it_returns(root, tmp_path, monkeypatch, takes, has_wal):
    shrink_limits(monkeypatch)
    if has_wal:
        monkeypatch.setattr(Index, "shrink_journal", lambda self: None)
    writer = start(tmp_path / "source")
    for number in range(20):
        store(writer, number, b"%d" % number)
    # A copy of an open log is what a killed process leaves.
    left_out = ["*-shm"] if has_wal else ["*-shm", "*-wal"]
    shutil.copytree(tmp_path / "source" / "sda", root / "sda", ignore=shutil.ignore_patterns(*left_out))
    (root / "sda" / "votes" / "objects.head").unlink()
    (root / "sda" / "votes" / "objects.head").hardlink_to(index_of(root).with_name("head"))
    engine, index = start(root), index_of(root)
    with Filler([root], takes):
        assert [body_of(engine, number) for number in range(21)] == [*(b"%d" % n for n in range(20)), None]
        assert engine.partitions("sda", 0) == ["0"]
        assert isinstance(engine.drive("sda", 0).log.view().index, PassiveIndex)
    other = start(root)
    for number in range(10, 30):
        store(other, number, b"new", at=NOW + 1)
    store(engine, 30, b"new")
    assert [body_of(engine, number) for number in range(9, 31)] == [b"9"] + [b"new"] * 21
    assert index_of(root) == index, "the index was not rebuilt"


@each_shortage
def test_a_log_that_could_not_be_created_does_not_fail_reads(root, takes):
    engine = start(root)
    (root / "sda" / "objects" / "packed").mkdir(parents=True)
    with Filler([root], takes):
        with pytest.raises(DriveFull):
            store(engine, "o", b"body")
        assert body_of(engine, "o") is None
    store(engine, "o", b"body")
    assert body_of(engine, "o") == b"body"


@each_shortage
def test_a_log_file_reports_the_lines_that_it_has_dropped(root, takes, capsys):
    handler = RotatedFile(root / "server.log")
    with Filler([root], takes):
        for _ in range(3):
            handler.handle(logging.makeLogRecord({"msg": "lost", "levelname": "INFO", "name": "test"}))
    handler.handle(logging.makeLogRecord({"msg": "kept", "levelname": "INFO", "name": "test"}))
    handler.close()
    notice, last = (root / "server.log").read_text().strip().splitlines()
    assert "lines=3: log lines were dropped" in notice and last.endswith("kept")
    assert capsys.readouterr().err == ""
