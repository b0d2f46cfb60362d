"""The queries that read one page of a container's listing."""

from __future__ import annotations

import sqlite3

from objstore.core.listing import Selection
from objstore.db import listing_row
from objstore.db.walk import walk

OF_POLICY = " AND storage_policy_index = ?"
_LIST = "SELECT {json} FROM object"
_LIST_OF_PATH = "SELECT name, {json} FROM object"
_LIST_TREE = "SELECT name, CASE WHEN instr(substr(name, ?), ?) THEN NULL ELSE {json} END FROM object"
"""Selects only the name of an object in a subdirectory, which saves reading its table row and building its JSON."""
_HAS_OTHERS = "SELECT 1 FROM policy_stat WHERE object_count > 0 AND storage_policy_index != ?"


def read_listing(connection: sqlite3.Connection, selection: Selection, policy_index: int | None) -> bytes:
    """Returns one page of the rows of a policy, or of all policies for None, as a JSON list."""
    select, where = _LIST, "" if policy_index is None else OF_POLICY
    values: list[int | str] = [] if policy_index is None else [policy_index]
    # To find subdirectories, walk() needs the name as a column of its own.
    if selection.path is not None or selection.is_of_versions:
        select = _LIST_OF_PATH
    elif selection.delimiter:
        select, values = _LIST_TREE, [len(selection.prefix) + 1, selection.delimiter]
        if policy_index is not None and connection.execute(_HAS_OTHERS, (policy_index,)).fetchone():
            values.append(policy_index)
        else:
            where = ""  # Without this condition, SQLite reads names from the index alone.
    select = select.format(json=listing_row.JSON_WITH_WRITE_TIME if selection.has_write_times else listing_row.JSON)
    return listing_row.joined(walk(connection, select, where, tuple(values), selection))
