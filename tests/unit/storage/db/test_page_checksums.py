"""Damage to a database's pages is an error, and never a wrong row."""

import os
import shutil
import sqlite3
import subprocess
import sys
from contextlib import closing
from itertools import product
from pathlib import Path

import apsw
import pytest

from objstore.container.template import ContainerTemplate
from objstore.core.errors import Corrupt
from objstore.core.listing import Selection
from objstore.core.wire.shard_range import ShardRange
from objstore.runtime.disk import sql
from objstore.storage.db import live_copy
from objstore.storage.db.connection import connect, identity_of, is_corrupt
from objstore.storage.db.container.shard_files import build_shard
from objstore.storage.db.file_copy import snapshot
from objstore.storage.db.maintenance import vacuum
from objstore.storage.db.maintenance.audit import audit
from objstore.storage.db.maintenance.check import copy_problem, received_file_problem
from objstore.storage.db.maintenance.snapshot import read_snapshot
from objstore.storage.db.page_checksums import has_checksums
from objstore.storage.db.replication import inbound
from objstore.storage.db.rows import merge_object_rows
from tests.support.databases import NOW, SECRETS, make_account, make_container, row, without_checksums

PAGE = 4096
LONG_SETTING = {"X-Container-Sysmeta-Long": ["value" * 3000, NOW.internal]}


def filled(directory, count=300, is_plain=False):
    directory.mkdir(exist_ok=True)
    broker = make_container(directory, create=False)
    if is_plain:
        with without_checksums():
            broker.create("AUTH_v", "c", NOW, NOW, 0, LONG_SETTING)
    else:
        ContainerTemplate().create(broker, "AUTH_v", "c", NOW, 0, LONG_SETTING)
    rows = [row(f"o{number:05}" * 20) for number in range(count)]
    broker.database.write(lambda connection: merge_object_rows(connection, rows))
    return broker


def path_of(broker):
    return broker.database.current()


def wrong_pages(path):
    """Returns the numbers of the pages whose checksums do not match."""
    data = Path(path).read_bytes()
    with closing(connect(":memory:")) as connection:
        return [
            at // PAGE + 1
            for at in range(0, len(data), PAGE)
            if connection.execute("SELECT verify_checksum(?)", (data[at : at + PAGE],)).fetchone() != (1,)
        ]


def is_protected(path):
    return has_checksums(path) and wrong_pages(path) == []


def flip(path, offset, mask=1):
    with open(path, "r+b") as file:
        os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, offset)[0] ^ mask]), offset)


def contents(path):
    with closing(connect(path)) as connection:
        queries = ("* FROM object", "name FROM object WHERE deleted = 0 ORDER BY name", "* FROM container_stat")
        return [connection.execute(f"SELECT {query}").fetchall() for query in queries]


def remove_most(broker):
    broker.database.write(lambda connection: connection.execute("DELETE FROM object WHERE ROWID % 100 != 7"))


def test_new_databases_have_checksums(tmp_path):
    for broker in (make_container(tmp_path, "built"), make_account(tmp_path), filled(tmp_path)):
        assert is_protected(path_of(broker)) and Path(path_of(broker)).read_bytes()[20] == 8


def test_a_flipped_bit_in_any_page_fails_the_audit_and_never_changes_a_row(tmp_path):
    path = path_of(filled(tmp_path))
    expected = contents(path)
    for offset in range(PAGE - 100, os.path.getsize(path), PAGE):
        flip(path, offset)
        assert audit(path, "containers").damage, offset
        try:
            assert contents(path) == expected
        except apsw.Error as error:
            assert is_corrupt(error)
        flip(path, offset)


def test_damage_to_the_header_is_detected(tmp_path):
    """The last four bytes name the writer, and nothing depends on them but the checksums themselves."""
    path = path_of(filled(tmp_path, 3))
    for offset, mask in product(range(96), (1, 8, 128)):
        flip(path, offset, mask)
        with pytest.raises(apsw.Error) as caught:
            contents(path)
        assert is_corrupt(caught.value), (offset, mask)
        flip(path, offset, mask)


@pytest.mark.parametrize("mask", [1, 8])
def test_damage_to_the_reserved_bytes_of_a_plain_file_is_detected(tmp_path, mask):
    flip(path := path_of(filled(tmp_path, 3, is_plain=True)), 20, mask)
    assert audit(path, "containers").damage


def test_an_open_handle_does_not_write_after_the_reserved_bytes_have_changed(tmp_path):
    broker = filled(tmp_path, 3)
    with closing(connect(path := path_of(broker))) as other:
        other.execute("UPDATE container_info SET status = 'x'")
    flip(path, 20, 8)
    with pytest.raises(Corrupt):
        broker.database.write(lambda connection: connection.execute("UPDATE container_info SET status = ''"))


@pytest.mark.parametrize("is_plain", [True, False])
def test_a_file_that_ends_within_a_page_is_damaged(tmp_path, is_plain):
    path = path_of(filled(tmp_path, is_plain=is_plain))
    os.truncate(path, os.path.getsize(path) + 10)
    assert not audit(path, "containers").damage
    os.truncate(path, os.path.getsize(path) - 30)
    assert audit(path, "containers").damage == "the file ends within a page"


def test_a_request_quarantines_a_database_with_a_wrong_checksum(tmp_path):
    broker = filled(tmp_path)
    broker.database.shared.handles.close()
    flip(path := path_of(broker), Path(path).read_bytes().rindex(b"o00299"))
    with pytest.raises(Corrupt, match="checksum"):
        broker.listing(Selection(limit=1000), 0)
    assert not broker.database.exists


@pytest.mark.parametrize("large_bytes", [0, live_copy.LARGE_BYTES], ids=["child process", "thread"])
@pytest.mark.parametrize("is_plain", [True, False])
def test_snapshots_and_shards_have_checksums_if_their_source_has(tmp_path, monkeypatch, large_bytes, is_plain):
    monkeypatch.setattr(live_copy, "LARGE_BYTES", large_bytes)
    path, copy, shard = path_of(filled(tmp_path, is_plain=is_plain)), f"{tmp_path}/a", f"{tmp_path}/b"
    snapshot(path, copy)
    at = NOW.internal
    build_shard(copy, shard, ShardRange(".shards_AUTH_v/c-1", at, "", "", 0, 0, at, 0, 20, at, None, 0, -1))
    assert [is_protected(each) for each in (copy, shard)] == [not is_plain] * 2
    assert contents(shard)[0] == contents(path)[0]


@pytest.mark.parametrize("large_bytes", [0, live_copy.LARGE_BYTES], ids=["child process", "thread"])
def test_no_copy_certifies_a_damaged_page(tmp_path, monkeypatch, large_bytes):
    monkeypatch.setattr(live_copy, "LARGE_BYTES", large_bytes)
    broker, copy = filled(tmp_path), f"{tmp_path}/copy"
    flip(path := path_of(broker), Path(path).read_bytes().index(b"valuevalue"))
    assert received_file_problem(path, SECRETS, broker.database.location.hash)
    try:
        snapshot(path, copy)
    except apsw.Error as error:
        assert is_corrupt(error)
    else:
        assert copy_problem(copy)


def test_a_damaged_free_page_does_not_matter(tmp_path):
    broker = filled(tmp_path)
    remove_most(broker)
    data = Path(path := path_of(broker)).read_bytes()
    trunk = (int.from_bytes(data[32:36]) - 1) * PAGE
    for at in range(trunk + 8, trunk + 8 + 4 * int.from_bytes(data[trunk + 4 : trunk + 8]), 4):
        flip(path, (int.from_bytes(data[at : at + 4]) - 1) * PAGE + 100)
    assert wrong_pages(path) and not audit(path, "containers").damage
    snapshot(path, copy := f"{tmp_path}/copy")
    assert is_protected(copy) and contents(copy) == contents(path)
    broker.database.shared.handles.close()
    broker.database.write(lambda connection: merge_object_rows(connection, [row(f"{n}" * 99) for n in range(400)]))
    assert is_protected(path)


@pytest.mark.parametrize("is_plain", [True, False])
def test_a_vacuum_neither_adds_nor_removes_checksums(tmp_path, monkeypatch, is_plain):
    monkeypatch.setattr(live_copy, "LARGE_BYTES", 0)
    broker = filled(tmp_path, 1000, is_plain)
    remove_most(broker)
    assert vacuum.vacuum(broker.database)
    assert is_protected(path_of(broker)) == (not is_plain)


@pytest.mark.parametrize("large_bytes", [0, live_copy.LARGE_BYTES], ids=["from a snapshot", "under the lock"])
def test_added_checksums_cover_a_file_beyond_the_cache_and_keep_its_rowids(tmp_path, monkeypatch, large_bytes):
    monkeypatch.setattr(live_copy, "LARGE_BYTES", large_bytes)
    monkeypatch.setattr("objstore.storage.db.connection.SPILL_PAGES", 10)
    broker = filled(tmp_path, 2000, is_plain=True)
    broker.database.write(lambda connection: connection.execute("DELETE FROM object WHERE ROWID % 4 = 0"))
    broker.add(row("pending"))
    before = contents(path := path_of(broker))
    assert vacuum.add_checksums(broker.database, path, identity_of(path))
    assert is_protected(path) and contents(path) == before
    newest = broker.database.read(lambda each: each.execute("SELECT max(ROWID), name FROM object").fetchone())
    assert newest == (2001, "pending")


def test_a_busy_file_gets_checksums_under_the_lock_unless_it_is_too_large(tmp_path, monkeypatch):
    def copy_and_write(source, target):
        snapshot(source, target)
        with closing(connect(source)) as writer:
            writer.execute("DELETE FROM object WHERE ROWID = (SELECT min(ROWID) FROM object)")

    monkeypatch.setattr(live_copy, "LARGE_BYTES", 0)
    monkeypatch.setattr(vacuum, "snapshot", copy_and_write)
    path = path_of(broker := filled(tmp_path, is_plain=True))
    with monkeypatch.context() as small:
        small.setattr(vacuum, "LOCKED_BYTES_MAX", 0)
        assert not vacuum.add_checksums(broker.database, path, identity_of(path))
    assert vacuum.add_checksums(broker.database, path, identity_of(path))
    assert is_protected(path) and broker.info().object_count == 298


@pytest.mark.parametrize("large_bytes", [0, live_copy.LARGE_BYTES], ids=["from a snapshot", "under the lock"])
def test_a_file_that_has_replaced_the_verified_one_gets_no_checksums(tmp_path, monkeypatch, large_bytes):
    monkeypatch.setattr(live_copy, "LARGE_BYTES", large_bytes)
    path = path_of(broker := filled(tmp_path, 3, is_plain=True))
    verified = identity_of(path)
    os.rename(shutil.copy(path, f"{path}.new"), path)
    assert not vacuum.add_checksums(broker.database, path, verified) and not has_checksums(path)


@pytest.mark.parametrize("is_plain", [True, False])
@pytest.mark.parametrize("is_merge", [False, True])
def test_a_received_file_neither_gains_nor_loses_checksums(tmp_path, is_plain, is_merge):
    snapshot(path_of(filled(tmp_path / "sender", is_plain=is_plain)), arrived := f"{tmp_path}/arrived")
    receiver = make_container(tmp_path, create=is_merge)
    if is_merge:
        assert inbound.install_merged(receiver.database, arrived, NOW.internal)
    else:
        assert inbound.install(receiver.database, arrived, None)
    assert is_protected(path_of(receiver)) == (not is_plain) and receiver.info().object_count == 300


WRITER = """
import sqlite3, sys
from objstore.storage.db.connection import chexor
from objstore.storage.db.merge import ObjectRow
from objstore.storage.db.rows import merge_object_rows
connection = sqlite3.connect(sys.argv[1])
connection.create_function("chexor", 3, chexor)
with connection:
    merge_object_rows(connection, [ObjectRow(f"{n}" * 99, "1700000005.00000", 1, "a/b", "e", 0, 0) for n in range(50)])
"""
has_other_sqlite = pytest.mark.skipif(
    sqlite3.sqlite_version_info == (sql.VERSION // 10**6, sql.VERSION // 1000 % 1000, sql.VERSION % 1000),
    reason="a write by the same version of SQLite cannot be told from damage",
)


@has_other_sqlite
@pytest.mark.parametrize("is_open", [False, True])
def test_a_write_through_sqlite3_ends_the_checksums_and_loses_nothing(tmp_path, is_open):
    broker = filled(tmp_path)
    if not is_open:
        broker.database.shared.handles.close()
    subprocess.run([sys.executable, "-c", WRITER, path := path_of(broker)], check=True)
    assert len(wrong_pages(path)) > 1 and read_snapshot(Path(path)).stat["object_count"] == 350
    broker.add(row("later"))
    assert broker.info().object_count == 351
    assert not has_checksums(path) and not audit(path, "containers").damage
    assert vacuum.add_checksums(broker.database, path, identity_of(path)) and is_protected(path)


def test_a_file_from_another_version_of_apsw_is_still_verified(tmp_path, monkeypatch):
    monkeypatch.setattr(sql, "VERSION", sql.VERSION - 1000)
    path = path_of(filled(tmp_path))
    flip(path, Path(path).read_bytes().rindex(b"o00299"))
    assert has_checksums(path) and audit(path, "containers").damage
