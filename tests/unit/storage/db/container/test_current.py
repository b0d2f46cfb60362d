"""The current rows that a bucket's database derives from its entries."""

import json
from contextlib import ExitStack, closing

import pytest

from objstore.container.account_update import update_of
from objstore.core.bucket_move import MOVE_HEADER, move_towards
from objstore.core.entries import HIDDEN_PARAMETER, entry_id, is_shown
from objstore.core.listing import Selection
from objstore.core.replicas import postponed_tombstone
from objstore.core.wire.row_feed import RowQuery, lane_of
from objstore.core.wire.shard_range import ShardRange, ShardState
from objstore.storage.db import metadata as meta
from objstore.storage.db.connection import chexor_all, connect
from objstore.storage.db.container import current, entry_sql, listing, shard_files
from objstore.storage.db.container.feed import read_feed
from objstore.storage.db.container.stat import read_info
from objstore.storage.db.container.stat_changes import set_policy, update_metadata
from objstore.storage.db.location import CONTAINERS
from objstore.storage.db.maintenance.audit import miscount, recount
from objstore.storage.db.maintenance.reclaim import reclaim
from objstore.storage.db.maintenance.snapshot import read_snapshot
from objstore.storage.db.rows import merge_object_rows
from tests.support import entry_rows
from tests.support.databases import NOW, make_container, row, time_of
from tests.support.entry_rows import MARKER_TYPE, hidden, listed, marker, removal, version

V1, V2, M3 = version("k", 1), version("k", 2), marker("k", 3)
POSTPONED = row("k")._replace(created_at=postponed_tombstone(time_of(1), time_of(9)).internal)


@pytest.fixture
def database():
    with ExitStack() as stack:
        yield lambda *rows, **names: stack.enter_context(closing(entry_rows.database(*rows, **names)))


def ids(connection, **query):
    return [item.get("version_id", "null") for item in listed(connection, **query)]


def schema(connection):
    return sorted(connection.execute("SELECT name, sql FROM sqlite_master"))


@pytest.mark.parametrize(
    ("rows", "expected"),
    [
        pytest.param([V1, V2], 2, id="the newest version"),
        pytest.param([V1, V2, removal(V2)], 1, id="its predecessor"),
        pytest.param([V1, M3], None, id="a marker"),
        pytest.param([V1, M3, removal(M3)], 1, id="a removed marker"),
        pytest.param([V1, V2, hidden(V2)], None, id="a hidden version"),
        pytest.param([V1, V2, hidden(V1)], 2, id="a hidden noncurrent version"),
        pytest.param([V1, row("k", 2)], "null", id="a later null entry"),
        pytest.param([V2, row("k", 2)], 2, id="the id wins a tie"),
        pytest.param([V2, POSTPONED], 2, id="a null entry that was stored late"),
        pytest.param([V2, hidden(row("k", 1))], 2, id="a POST does not move the null entry"),
        pytest.param([V1, row("k", 2), row("k", 3, deleted=1)], 1, id="a removed null entry"),
        pytest.param([row("k", 1), M3, removal(M3)], "null", id="the object from before versioning"),
        pytest.param([hidden(row("k", 1))], None, id="a hidden null entry without any version"),
    ],
)
@pytest.mark.parametrize("step", [1, -1], ids=["in order", "reversed"])
def test_the_current_row_is_the_latest_live_entry(database, rows, expected, step):
    connection = database()
    for each in rows[::step]:
        merge_object_rows(connection, [each])
    wanted = [] if expected is None else [expected if expected == "null" else time_of(expected).normal]
    assert (ids(connection), read_info(connection).listed_count) == (wanted, len(wanted))


def test_write_times_list_the_id_of_a_version_that_was_stored_later(database):
    connection = database(V1._replace(created_at=time_of(9).internal))
    assert listed(connection)[0]["last_modified"] == time_of(9).isoformat
    assert listed(connection, has_write_times=True)[0]["last_modified"] == time_of(1).isoformat


def test_the_stored_rows_begin_with_the_null_entry_and_its_position(database):
    connection = database(V1, M3, POSTPONED, row("l", 5))
    found = [(item["name"], item.get("position")) for item in listed(connection, is_of_versions=True)]
    assert found == [("k", time_of(1).normal), (M3.name, None), (V1.name, None), ("l", time_of(5).normal)]
    assert [item["name"] for item in listed(connection, is_of_versions=True, marker="k\0:")] == ["l"]
    assert listed(database(row("l", 5)), is_of_versions=True)[0]["position"] == time_of(5).normal


@pytest.mark.parametrize(
    ("account", "container", "stored"),
    [
        ("AUTH_a", "c", row("k")),
        ("AUTH_a", "archive", row("001k/1700000000.00000")._replace(content_type=MARKER_TYPE)),
        ("AUTH_a", "\0versions\0c", M3._replace(name=f"\0{M3.name}")),
        (".shards_AUTH_a", "\0versions\0c-1", hidden(V1._replace(name=f"\0{V1.name}"))),
        (".misplaced_objects", "3600", M3),
        (".shards_.bodies", "c-1", M3),
    ],
)
def test_other_databases_keep_their_schema_and_list_their_rows(database, account, container, stored):
    connection = database(stored, account=account, container=container)
    assert schema(connection) == schema(database())
    assert [item["name"] for item in listed(connection, allow_reserved=True)] == [stored.name]


@pytest.mark.parametrize("name", [V1.name, f"é{V1.name}", "k", "k\0", V1.name[1:], f"\0{V1.name}", f"a\0{V1.name}",
                                  V1.name[:-1], f"{V1.name}0", f"{V1.name[:-1]}x", f"k\0{'0' * 16}"])  # fmt: skip
def test_sql_recognizes_the_same_names_as_entries(database, name):
    query = f"SELECT {entry_sql.has_id('it')} FROM (SELECT ? AS name) it"
    assert database().execute(query, (name,)).fetchone()[0] == (entry_id(name) is not None)


@pytest.mark.parametrize(
    "text", ["a/b", MARKER_TYPE, MARKER_TYPE.replace(";", "; "), f"x{MARKER_TYPE}", f"a/b{HIDDEN_PARAMETER};c=d"]
)
def test_sql_shows_the_same_content_types(database, text):
    query = f"SELECT {entry_sql.is_unshown('it')} FROM (SELECT ? AS content_type) it"
    assert database().execute(query, (text,)).fetchone()[0] == (not is_shown(text))


def test_the_replication_hash_covers_only_the_stored_rows(database):
    rows = [V1, M3, row("l")]
    assert read_info(database(*rows)).hash == chexor_all("0", [(each.name, each.created_at) for each in rows])


def test_a_misplaced_version_is_not_current_until_the_policy_changes(database):
    connection = database(V1, version("k", 2, policy=1))
    assert ids(connection) == [time_of(1).normal]
    assert [item["name"] for item in listed(connection, policy=1)] == [V2.name]
    set_policy(connection, read_info(connection), 1, NOW.internal)
    assert (ids(connection, policy=1), miscount(connection, CONTAINERS)) == ([time_of(2).normal], "")


@pytest.mark.parametrize("is_misplaced", [False, True])
def test_the_entries_of_both_policies_compete_in_a_moved_container(database, is_misplaced):
    other = version("k", 2, policy=1)
    connection = database(V1, *[other] * is_misplaced)
    record = meta.with_timestamp([(MOVE_HEADER, move_towards(None, 0, 1).dump())], time_of(1))
    update_metadata(connection, read_info(connection), record)
    merge_object_rows(connection, [other, V1._replace(created_at=time_of(5).internal, storage_policy_index=1)])
    info = read_info(connection)
    assert (ids(connection, policy=None), info.listed_count, info.object_count) == ([time_of(2).normal], 1, 2)
    assert miscount(connection, CONTAINERS) == ""


@pytest.mark.parametrize(
    "damage",
    [
        "DELETE FROM objstore_current WHERE deleted = 1",
        "UPDATE objstore_current SET row_id = 1",
        "INSERT INTO objstore_current VALUES (1, 'x', 1, 1)",
        "UPDATE objstore_entries SET shown_count = 7",
    ],
)
def test_the_audit_finds_and_rebuilds_wrong_current_rows(database, damage):
    connection = database(V1, M3, version("l", 1))
    connection.execute(damage)
    assert miscount(connection, CONTAINERS).startswith("current rows")
    recount(connection, CONTAINERS)
    assert (miscount(connection, CONTAINERS), [item["name"] for item in listed(connection)]) == ("", ["l"])


def test_all_entries_of_a_key_are_in_its_lane(database):
    rows = [row("k"), *(version("k", at) for at in range(2, 9))]
    assert len(read_feed(database(*rows), RowQuery(lanes=1 << lane_of("k"), limit=99)).rows) == len(rows)


def test_a_bucket_with_only_markers_is_not_empty(tmp_path):
    broker = make_container(tmp_path)
    broker.add_many([V1, removal(V1), M3])
    assert reclaim(broker.database, time_of(1000), 1) <= 1
    assert not broker.delete(time_of(200)).is_empty
    assert update_of(broker.info()).object_count == 0
    assert read_snapshot(tmp_path / broker.database.current()).shown_count == 0


def test_a_marker_revives_a_deleted_bucket_for_its_account_too(tmp_path):
    broker = make_container(tmp_path)
    assert broker.delete(time_of(1)).is_deleted
    broker.add(M3)
    assert broker.info().is_revived and update_of(broker.info()).object_count == 1


@pytest.mark.parametrize("is_large", [False, True])
def test_a_range_copy_takes_the_entries_of_its_last_key_along(tmp_path, monkeypatch, is_large):
    monkeypatch.setattr(shard_files, "is_large", lambda path: is_large)
    broker = make_container(tmp_path)
    broker.add_many([version("j", 1), V1, V2, version("l", 1)])
    broker.database.flush()
    shard = ShardRange(".shards_AUTH_v/c-1", NOW.normal, "j", "k", 0, 0, "0", 0, ShardState.FOUND, "0", None, 0, -1)
    shard_files.build_shard(broker.database.current(), str(tmp_path / "shard.db"), shard)
    with closing(connect(str(tmp_path / "shard.db"))) as connection:
        assert [item["name"] for item in listed(connection, is_of_versions=True)] == [V2.name, V1.name]
        assert (ids(connection), miscount(connection, CONTAINERS)) == ([time_of(2).normal], "")


def test_a_page_has_no_digest_if_it_passes_too_many_markers(database, monkeypatch):
    monkeypatch.setattr(listing, "UNSHOWN_MAX", 2)
    connection = database(version("a", 1), *(marker(key, 1) for key in "bcd"))
    first, whole = (listing.read_page(connection, Selection(limit), 0, with_unshown=True) for limit in (1, 2))
    assert (first.unshown, whole.unshown, len(json.loads(whole.body))) == (b"", None, 1)


def steps(connection, work):
    """Returns the number of instructions that SQLite executes."""
    counted = []
    connection.set_progress_handler(lambda: bool(counted.append(None)), 1)
    work(connection)
    connection.set_progress_handler(None, 1)
    return len(counted)


LATEST = version("k", 9000)
BACKGROUNDS = {
    "versions": lambda at: version("k", at),
    "tombstones": lambda at: removal(version("k", at), 9999),
    "deleted keys": lambda at: marker(f"a{at}", at),
}
WORK = {
    "add": lambda connection: merge_object_rows(connection, [version("k", 9001)]),
    "add an old version": lambda connection: merge_object_rows(connection, [version("k", 0.5)]),
    "remove": lambda connection: merge_object_rows(connection, [removal(LATEST, 9999)]),
    "list": lambda connection: listed(connection),
    "list in reverse with a delimiter": lambda connection: listed(connection, delimiter="/", reverse=True),
    "digest": lambda connection: listing.read_page(connection, Selection(9), 0, with_unshown=True),
    "count": read_info,
}


@pytest.mark.parametrize("background", BACKGROUNDS)
def test_work_does_not_grow_with_the_history(database, background, monkeypatch):
    monkeypatch.setattr(listing, "UNSHOWN_MAX", 2)
    # With SQLite 3.54, a removal takes a constant number of steps fewer if the database has only a few rows.
    short, long = (database(LATEST, *map(BACKGROUNDS[background], range(1, count))) for count in (100, 1500))
    assert current.is_derived(long)
    for name, work in WORK.items():
        assert steps(long, work) <= 1.1 * steps(short, work), name
