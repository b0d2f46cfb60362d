"""A database finds a row by its imported id without reading the history of its key."""

from contextlib import closing

import pytest

from objstore.core.wire.shard_range import ShardRange, ShardState
from objstore.storage.db.connection import connect
from objstore.storage.db.container import imported_ids, shard_files
from objstore.storage.db.container.broker import KIND
from objstore.storage.db.maintenance.audit import reindex
from tests.support import entry_rows
from tests.support.databases import NOW, make_container
from tests.support.entry_rows import listed, removal, version


def imported(key, number, imported_id, more=""):
    return version(key, number)._replace(etag=f"{'0' * 32}; imported_id={imported_id}{more}")


def found(connection, imported_id):
    query = {"prefix": "k\0", "reverse": True, "is_of_versions": True, "imported_id": imported_id}
    return [item["name"] for item in listed(connection, **query)]


def test_only_the_live_rows_of_the_key_with_exactly_this_id_are_found():
    rows = [imported("k", 1, "ab"), imported("k", 2, "abc"), imported("k", 3, "ab", "; placed=COLD")]
    others = [imported("j", 1, "ab"), version("k", 4), imported("k", 5, "ab"), removal(version("k", 5))]
    with closing(entry_rows.database(*rows, *others)) as connection:
        assert found(connection, "ab") == [rows[0].name, rows[2].name]
        connection.execute("DROP INDEX objstore_imported_ids")
        assert found(connection, "ab") == [rows[0].name, rows[2].name]


@pytest.mark.parametrize("wanted", ["id-1", "id-2000", "missing"])
def test_the_cost_does_not_depend_on_the_history(wanted):
    steps = []
    with closing(
        entry_rows.database(*(imported("k", number, f"id-{number}") for number in range(1, 2001)))
    ) as connection:
        connection.set_progress_handler(lambda: bool(steps.append(1)), 100)
        assert len(found(connection, wanted)) == (wanted != "missing")
    assert len(steps) < 10


def test_a_database_without_such_rows_has_no_index():
    with closing(entry_rows.database(version("k", 1))) as connection:
        assert not imported_ids.has_index(connection)


def test_a_shard_and_a_repaired_database_have_the_index(tmp_path):
    broker = make_container(tmp_path)
    broker.add_many([imported("k", 1, "ab")])
    broker.database.flush()
    shard = ShardRange(".shards_AUTH_v/c-1", NOW.normal, "j", "k", 0, 0, "0", 0, ShardState.FOUND, "0", None, 0, -1)
    shard_files.build_shard(broker.database.current(), str(tmp_path / "shard.db"), shard)
    with closing(connect(str(tmp_path / "shard.db"))) as connection:
        assert imported_ids.has_index(connection)
        connection.execute("BEGIN")
        assert reindex(connection, KIND) == ""
        assert imported_ids.has_index(connection) and found(connection, "ab") == [version("k", 1).name]
