"""The queries that read one page of a container's listing.

The ordinary listing of a database with entries has the current rows (current.py), under the names of their keys. Any
other listing has the stored rows.
"""

import hashlib
from dataclasses import replace
from typing import NamedTuple

from objstore.core.listing import MARK, POSITION, VERSION_ID_KEY, Selection
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import listing_row
from objstore.storage.db.connection import read_transaction
from objstore.storage.db.container import current, imported_ids
from objstore.storage.db.container import entry_sql as sql
from objstore.storage.db.walk import Row, tombstones, walk

OF_POLICY = " AND storage_policy_index = ?"
UNSHOWN_MAX = 2000
"""The most unshown current rows that the digest of a page covers. They cost as much as a tenth of a full page."""

_LIST = "SELECT {json} FROM {table}"
_LIST_OF_PATH = "SELECT name, {json} FROM {table}"
_LIST_TREE = "SELECT name, CASE WHEN instr(substr(name, ?), ?) THEN NULL ELSE {json} END FROM {table}"
"""Selects only the name of an object in a subdirectory, which saves reading its table row and building its JSON."""
_LAST_CHARACTER = "\U0010ffff"
_HAS_OTHERS = "SELECT 1 FROM policy_stat WHERE object_count > 0 AND storage_policy_index != ?"
_CURRENT = """(SELECT objstore_current.*, created_at, size, content_type, etag, storage_policy_index
    FROM objstore_current CROSS JOIN object ON object.ROWID = row_id)"""

_PLAIN = {False: listing_row.JSON, True: listing_row.JSON_WITH_WRITE_TIME}
"""The JSON of a row, by Selection.has_write_times. The next two tables have the same keys."""
_ID = {VERSION_ID_KEY: sql.id_text("rank / 2")}
_OF_CURRENT = {
    key: f"CASE WHEN rank % 2 THEN {listing_row.json_of(_ID | times)} ELSE {_PLAIN[key]} END"
    for key, times in ((False, {}), (True, {"last_modified": sql.iso_time("rank / 2")}))
}
_POSITION = {POSITION: sql.id_text(sql.null_ticks("object"))}
_MARK = {MARK: "CAST(substr(created_at, instr(created_at, '@') + 1) AS INTEGER)"}
_WITH_POSITION = {
    key: f"""CASE WHEN NOT {sql.has_nul("object")} THEN {listing_row.json_of(_POSITION | times)}
        WHEN instr(created_at, '@') THEN {listing_row.json_of(_MARK | times)} ELSE {_PLAIN[key]} END"""
    for key, times in ((False, {}), (True, {"last_modified": listing_row.DATA_TIME}))
}


class ListingPage(NamedTuple):
    """A page as a JSON list.

    unshown: The digest of the unshown current rows in the page's range, or b"" if there are none. It is None if there
    are more than UNSHOWN_MAX.
    seal: The seal of the replica (seals.py), if it was requested.
    """

    body: bytes
    unshown: bytes | None = b""
    seal: int = 0


def read_listing(connection: Connection, selection: Selection, policy_index: int | None) -> bytes:
    """Returns one page of the rows of a policy, or of all policies for None, as a JSON list."""
    return read_page(connection, selection, policy_index, with_unshown=False).body


def read_page(
    connection: Connection, selection: Selection, policy_index: int | None, *, with_unshown: bool
) -> ListingPage:
    """Works like read_listing(). Without with_unshown, the result has only a body."""
    with read_transaction(connection):
        if not _lists_current(connection, selection, policy_index):
            has_positions = selection.is_of_versions and current.may_derive(connection)
            json = (_WITH_POSITION if has_positions else _PLAIN)[selection.has_write_times]
            return ListingPage(listing_row.joined(_items(connection, selection, policy_index, "object", json)))
        items = _items(connection, selection, policy_index, _CURRENT, _OF_CURRENT[selection.has_write_times])
        return ListingPage(listing_row.joined(items), _unshown(connection, selection, items) if with_unshown else b"")


def _lists_current(connection: Connection, selection: Selection, policy_index: int | None) -> bool:
    """Misplaced rows have no current rows, so a listing of their policy has their stored names."""
    if selection.is_of_versions or not current.is_derived(connection):
        return False
    return policy_index is None or current.policy_of(connection) in (None, policy_index)


def _items(
    connection: Connection, selection: Selection, policy_index: int | None, table: str, json: str
) -> list[Row | str]:
    select, where = _LIST_OF_PATH if table is _CURRENT else _LIST, "" if policy_index is None else OF_POLICY
    values: list[int | str] = [] if policy_index is None else [policy_index]
    if selection.is_of_versions and selection.imported_id:
        where, values = where + imported_ids.WITH_ID, [*values, selection.imported_id]
    # To find subdirectories, walk() needs the name as a column of its own.
    if selection.path is not None or selection.is_of_versions:
        select = _LIST_OF_PATH
    elif selection.delimiter:
        select, values = _LIST_TREE, [len(selection.prefix) + 1, selection.delimiter]
        if policy_index is not None and connection.execute(_HAS_OTHERS, (policy_index,)).fetchone():
            values.append(policy_index)
        else:
            where = ""  # Without this condition, SQLite reads names from the index alone.
    return walk(connection, select.format(json=json, table=table), where, tuple(values), selection)


def _unshown(connection: Connection, selection: Selection, items: list[Row | str]) -> bytes | None:
    """Returns ListingPage.unshown. The range of a full page ends at its last item."""
    if len(items) >= selection.limit:
        if not items:
            return b""
        last = items[-1] if isinstance(items[-1], str) else items[-1][0]
        # The keys inside the last subdirectory cannot change the page, because one of them is shown.
        is_subdir = isinstance(items[-1], str) and selection.reverse
        selection = replace(selection, end_marker=last + _LAST_CHARACTER if is_subdir else last)
    found = tombstones(connection, "SELECT name, rank FROM objstore_current", replace(selection, limit=UNSHOWN_MAX + 1))
    if len(found) > UNSHOWN_MAX:
        return None
    return hashlib.md5(ascii(found).encode(), usedforsecurity=False).digest() if found else b""
