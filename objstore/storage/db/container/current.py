"""The current row of each key, which a database derives from its entries (core/entries.py).

A database gains these tables with its first entry. Triggers then maintain them in the transaction of any change, with a
few seeks for each row, however long its key's history is. See doc/formats/databases.md.

    objstore_current    the key, rank (entry_sql.py) and ROWID of each current row; `deleted` is 1 if it is not shown
    objstore_entries    one row: the policy whose rows count, or NULL for all, and the number of shown current rows

The shown rows are one range of the first table, so a listing never passes a delete marker. Two views without rows serve
the triggers as procedures. A row that is inserted into objstore_offer becomes current if it has the greatest rank. One
that is inserted into objstore_withdrawal is replaced by its successor if it was current.
"""

from collections.abc import Iterable

from objstore.core.entries import HIDDEN_PARAMETER, entry_id
from objstore.core.entry_bounds import is_of_bucket
from objstore.core.names import RESERVED
from objstore.core.object_row import ObjectRow
from objstore.runtime.disk.sql import Connection
from objstore.storage.db.container import entry_sql as sql
from objstore.storage.db.container.moved import spans_policies

TABLES = ("objstore_current", "objstore_entries")
IS_DERIVED = "EXISTS (SELECT 1 FROM sqlite_master WHERE name = 'objstore_entries')"


def _counts(row: str) -> str:
    """Selects the live rows that the listing has. Misplaced rows are left to the reconciler."""
    policy = f"{row}.storage_policy_index"
    return f"{row}.deleted = 0 AND {policy} = coalesce((SELECT storage_policy_index FROM objstore_entries), {policy})"


def _null_of(key: str) -> str:
    return f"FROM object other WHERE {_counts('other')} AND other.name = {key}"


def _newest_of(key: str, before: str = "") -> str:
    entries = sql.is_entry_of("other", key, before)
    return f"FROM object other WHERE {_counts('other')} AND {entries} ORDER BY other.name LIMIT 1"


def _is_latest_null(row: str) -> str:
    return f"coalesce((SELECT {sql.id_rank('other')} {_newest_of(f'{row}.name')}), -1) < {sql.null_rank(row)}"


_OTHER_HALF = "FROM objstore_current WHERE deleted = 1 - new.deleted AND name = new.name"
_SAME_HALF = "FROM objstore_current WHERE deleted = new.deleted AND name = new.name"
_SUCCESSOR = f"""coalesce(
    (SELECT ROWID FROM object own WHERE {_counts("own")} AND name = new.name AND {_is_latest_null("own")}),
    (SELECT ROWID {_newest_of("new.name")}))"""
_TABLES = {
    "objstore_current": """(deleted INTEGER, name TEXT, rank INTEGER, row_id INTEGER, PRIMARY KEY (deleted, name))
        WITHOUT ROWID""",
    "objstore_entries": "(storage_policy_index INTEGER, shown_count INTEGER)",
}
_VIEWS = dict.fromkeys(("objstore_offer", "objstore_withdrawal"), "AS SELECT * FROM objstore_current WHERE 0")
_TRIGGERS = {
    "objstore_object_insert": f"""AFTER INSERT ON object WHEN {_counts("new")} BEGIN INSERT INTO objstore_offer
        VALUES ({sql.is_unshown("new")}, {sql.key_of("new")}, {sql.rank_of("new")}, new.ROWID); END""",
    "objstore_object_delete": f"""AFTER DELETE ON object WHEN old.deleted = 0 BEGIN INSERT INTO objstore_withdrawal
        VALUES ({sql.is_unshown("old")}, {sql.key_of("old")}, NULL, old.ROWID); END""",
    "objstore_offered": f"""INSTEAD OF INSERT ON objstore_offer
        WHEN NOT EXISTS (SELECT 1 {_OTHER_HALF} AND rank >= new.rank) BEGIN
        DELETE {_OTHER_HALF};
        UPDATE objstore_entries SET shown_count = shown_count
            + CASE WHEN new.deleted THEN -changes() ELSE NOT EXISTS (SELECT 1 {_SAME_HALF}) END;
        INSERT INTO objstore_current VALUES (new.deleted, new.name, new.rank, new.row_id) ON CONFLICT (deleted, name)
            DO UPDATE SET rank = excluded.rank, row_id = excluded.row_id WHERE excluded.rank > rank; END""",
    # A WHEN clause that reads objstore_current would make SQLite pass the successor through a temporary table.
    "objstore_withdrawn": f"""INSTEAD OF INSERT ON objstore_withdrawal BEGIN
        DELETE {_SAME_HALF} AND row_id = new.row_id;
        SELECT RAISE(IGNORE) WHERE NOT changes();
        INSERT INTO objstore_current SELECT {sql.is_unshown("object")}, new.name, {sql.rank_of("object")}, ROWID
            FROM object WHERE ROWID = {_SUCCESSOR};
        UPDATE objstore_entries SET shown_count = shown_count - 1 + new.deleted
            + EXISTS (SELECT 1 FROM objstore_current WHERE deleted = 0 AND name = new.name); END""",
}
_OWN_KEY = sql.key_before_id("own")
_EXPECTED = f"""SELECT {sql.is_unshown("own")} AS deleted, {sql.key_of("own")} AS name, {sql.rank_of("own")} AS rank,
    own.ROWID AS row_id FROM object own WHERE {_counts("own")} AND CASE WHEN {sql.has_id("own")}
    THEN NOT EXISTS (SELECT 1 {_newest_of(_OWN_KEY, before="own.name")})
        AND NOT EXISTS (SELECT 1 {_null_of(_OWN_KEY)} AND {sql.null_rank("other")} > {sql.id_rank("own")})
    ELSE {_is_latest_null("own")} END"""
"""Finds the current rows in one pass over the index. GROUP BY would sort all rows in memory."""
_SHOWN = "SELECT count(*) FROM objstore_current WHERE deleted = 0"
_UNLISTED = """SELECT coalesce(sum(object_count), 0) - (SELECT shown_count FROM objstore_entries) FROM policy_stat
    WHERE storage_policy_index = coalesce((SELECT storage_policy_index FROM objstore_entries), storage_policy_index)"""


def is_derived(connection: Connection) -> bool:
    return bool(connection.execute(f"SELECT {IS_DERIVED}").fetchone()[0])


def may_derive(connection: Connection) -> bool:
    """Returns whether this is the database of a bucket or of one of its shards."""
    found = connection.execute("SELECT account, container FROM container_info").fetchone()
    return found is not None and is_of_bucket("/".join(found))


def has_entries(rows: Iterable[ObjectRow]) -> bool:
    """Returns whether rows or tombstones of a bucket show that it has entries.

    A delete marker without an id does not show that, because the archives of legacy versioning list such objects. As a
    null entry, it therefore needs HIDDEN_PARAMETER too.
    """
    return any((RESERVED in row.name and entry_id(row.name)) or HIDDEN_PARAMETER in row.content_type for row in rows)


def are_first_entries(connection: Connection, rows: Iterable[ObjectRow]) -> bool:
    return has_entries(rows) and not is_derived(connection) and may_derive(connection)


def prepare_for(connection: Connection, rows: Iterable[ObjectRow]) -> None:
    """Derives the current rows if these rows, which are about to be inserted, are the database's first entries."""
    if are_first_entries(connection, rows):
        derive(connection)


def derive(connection: Connection) -> None:
    """Creates the tables or replaces their content, inside a transaction. This reads every live row."""
    for name in _TRIGGERS:
        connection.execute(f"DROP TRIGGER IF EXISTS {name}")
    for kind, definitions in (("TABLE", _TABLES), ("VIEW", _VIEWS)):
        for name, definition in definitions.items():
            connection.execute(f"DROP {kind} IF EXISTS {name}")
            connection.execute(f"CREATE {kind} {name} {definition}")
    connection.execute("INSERT INTO objstore_entries VALUES (?, 0)", (_listed_policy(connection),))
    # A damaged index can have let a name in twice, until the auditor merges its rows.
    connection.execute(f"INSERT OR IGNORE INTO objstore_current {_EXPECTED}")
    connection.execute(f"UPDATE objstore_entries SET shown_count = ({_SHOWN})")
    for name, definition in _TRIGGERS.items():
        connection.execute(f"CREATE TRIGGER {name} {definition}")


def follow_policy(connection: Connection) -> None:
    """Adapts the current rows after a change of the container's policy, or of the record of its move (moved.py)."""
    if not is_derived(connection) or (before := policy_of(connection)) == (after := _listed_policy(connection)):
        return
    used = connection.execute("SELECT storage_policy_index FROM policy_stat WHERE object_count > 0").fetchall()
    if any((before in (None, index)) != (after in (None, index)) for (index,) in used):
        derive(connection)
    else:
        connection.execute("UPDATE objstore_entries SET storage_policy_index = ?", (after,))


def policy_of(connection: Connection) -> int | None:
    """Returns the policy from whose rows the current ones are derived, or None for all policies."""
    index: int | None = connection.execute("SELECT storage_policy_index FROM objstore_entries").fetchone()[0]
    return index


def unlisted_count(connection: Connection) -> int:
    """Returns the number of live rows that are noncurrent or not shown."""
    return int(connection.execute(_UNLISTED).fetchone()[0])


def mismatch(connection: Connection) -> str:
    """Describes how the tables differ from what the rows imply, or returns "". This reads every live row."""
    if connection.execute("SELECT * FROM objstore_entries").fetchall() != [
        (_listed_policy(connection), *connection.execute(_SHOWN).fetchone())
    ]:
        return "current rows: their count or their policy is wrong"
    is_kept = "(SELECT rank, row_id FROM objstore_current WHERE deleted = due.deleted AND name = due.name)"
    query = f"SELECT count(*), total({is_kept} = (due.rank, due.row_id)) FROM ({_EXPECTED}) due"
    expected, correct = connection.execute(query).fetchone()
    (kept,) = connection.execute("SELECT count(*) FROM objstore_current").fetchone()
    return "" if kept == expected == correct else f"current rows: {kept} kept, {correct:.0f} of {expected} correct"


def _listed_policy(connection: Connection) -> int | None:
    query = "SELECT account, metadata, storage_policy_index FROM container_info"
    account, metadata, index = connection.execute(query).fetchone()
    return None if spans_policies(account, metadata) else int(index)
