"""Reads one page of a listing from the index on (deleted, name). Every listing uses this module.

Rows are read in order from a bound, and only until the page is full. With a delimiter, the names inside a subdirectory
are skipped. If there are many, a new query seeks past them, so the cost of a page depends on the items that it shows
and not on those that it hides. See doc/formats/servers.md and doc/formats/databases.md.
"""

from dataclasses import dataclass
from typing import Any

from objstore.core.listing import Selection, after_prefix
from objstore.runtime.disk.sql import Connection, Cursor
from objstore.storage.db.connection import read_transaction

_STEPS_MAX = 8
"""The largest number of a subdirectory's rows to skip one by one. A new query costs as much as this many rows."""
_TRY_EVERY = 16
"""In a run of long subdirectories, one in this many is still read row by row, because the next ones may be short."""
_AFTER_RESERVED = "\x01"

Row = tuple[Any, ...]


@dataclass(slots=True)
class _Bounds:
    """A range of names. A bound of None is unlimited, and an open bound excludes its value. Seeking narrows a bound."""

    lower: str | None
    lower_open: bool
    upper: str | None
    upper_open: bool

    def where(self) -> tuple[str, list[str]]:
        text, values = "", []
        if self.lower is not None:
            text += f" AND name {'>' if self.lower_open else '>='} ?"
            values.append(self.lower)
        if self.upper is not None:
            text += f" AND name {'<' if self.upper_open else '<='} ?"
            values.append(self.upper)
        return text, values

    def raise_lower(self, value: str, is_open: bool) -> None:
        if self.lower is None or value > self.lower or (value == self.lower and is_open):
            self.lower, self.lower_open = value, is_open

    def reduce_upper(self, value: str, is_open: bool) -> None:
        if self.upper is None or value < self.upper or (value == self.upper and is_open):
            self.upper, self.upper_open = value, is_open


def walk(
    connection: Connection, select: str, where: str, values: tuple[Any, ...], selection: Selection
) -> list[Row | str]:
    """Returns one page in order. Rows are tuples that begin with the name, and subdirectories are strings.

    select: `SELECT name, … FROM table`.
    where: Further conditions to follow `deleted = 0`.
    values: The values of the placeholders in both.
    """
    prefix, delimiter = selection.scope
    bounds = _bounds(selection, prefix)
    if selection.limit <= 0 or bounds is None:
        return []
    query = _Query(connection, f"{select} WHERE deleted = 0{where}", values, selection.reverse)
    if not delimiter:
        return query.rows(bounds, selection.limit).fetchall()
    with read_transaction(connection):
        return _walk_tree(query, bounds, prefix, delimiter, selection)


def rows_and_tombstones(
    connection: Connection, select: str, where: str, values: tuple[Any, ...], selection: Selection
) -> list[Row]:
    """Returns up to selection.limit live rows, followed by up to as many tombstones. Ignores delimiter and path."""
    bounds = _bounds(selection, selection.prefix)
    if bounds is None:
        return []
    queries = [
        _Query(connection, f"{select} WHERE deleted = {flag}{where}", values, selection.reverse) for flag in "01"
    ]
    with read_transaction(connection):
        return [row for query in queries for row in query.rows(bounds, selection.limit)]


def tombstones(connection: Connection, select: str, selection: Selection) -> list[Row]:
    """Returns up to selection.limit rows with `deleted = 1`, including those in subdirectories."""
    bounds = _bounds(selection, selection.scope[0])
    query = _Query(connection, f"{select} WHERE deleted = 1", (), selection.reverse)
    return [] if bounds is None else query.rows(bounds, selection.limit).fetchall()


@dataclass(frozen=True, slots=True)
class _Query:
    connection: Connection
    text: str
    values: tuple[Any, ...]
    reverse: bool

    def rows(self, bounds: _Bounds, limit: int) -> Cursor:
        where, values = bounds.where()
        order = " ORDER BY name DESC LIMIT ?" if self.reverse else " ORDER BY name LIMIT ?"
        return self.connection.execute(self.text + where + order, (*self.values, *values, limit))


def _bounds(selection: Selection, prefix: str) -> _Bounds | None:
    """Returns the range of names of a selection, or None if the range is empty."""
    first, last = selection.marker, selection.end_marker
    if selection.reverse:
        first, last = last, first
    bounds = _Bounds(None, False, None, False)
    if not selection.allow_reserved:
        bounds.raise_lower(_AFTER_RESERVED, False)
    if first:
        bounds.raise_lower(first, True)
    if last:
        bounds.reduce_upper(last, True)
    if prefix:
        bounds.raise_lower(prefix, False)
        beyond = after_prefix(prefix)
        if beyond is not None:
            bounds.reduce_upper(beyond, True)
    if bounds.lower is not None and bounds.upper is not None and bounds.lower >= bounds.upper:
        return None
    return bounds


def _walk_tree(query: _Query, bounds: _Bounds, prefix: str, delimiter: str, selection: Selection) -> list[Row | str]:
    """Returns a page with a delimiter, which collapses subdirectories, or with a path, which omits them."""
    items: list[Row | str] = []
    is_path = selection.path is not None
    # A subdirectory that equals a marker is not part of the page, although the names below it are within the bounds.
    outside = {selection.marker, selection.end_marker}
    # After each long subdirectory, fewer rows of the next one are skipped before seeking, down to almost none.
    steps_max, queries = _STEPS_MAX, 0
    while True:
        hidden, steps = "", 0
        queries += 1
        seeks_at_once = not steps_max and queries % _TRY_EVERY
        for row in query.rows(bounds, -1):
            name = row[0]
            at = name.find(delimiter, len(prefix))
            subdir = name[: at + len(delimiter)] if at >= 0 else ""
            if subdir and selection.is_of_versions:
                subdir = selection.subdir_of(name)
            if not subdir or (is_path and subdir == name):
                if not (is_path and name == prefix):
                    items.append(row)
            elif subdir == hidden:
                steps += 1
                if steps > steps_max:
                    steps_max //= 2
                    break
            else:
                if hidden:
                    steps_max = min(2 * steps_max + 1, _STEPS_MAX)
                hidden, steps = subdir, 0
                if not is_path and subdir not in outside:
                    items.append(subdir)
            if len(items) >= selection.limit:
                return items
            if hidden and seeks_at_once:
                break
        else:
            return items
        if not _seek_past(bounds, hidden, is_path, selection.reverse):
            return items


def _seek_past(bounds: _Bounds, subdir: str, is_path: bool, reverse: bool) -> bool:
    """Narrows the bounds to the names that follow a subdirectory. Returns False if there can be none."""
    if reverse:
        # With a path, an object that has exactly the name of the subdirectory is listed.
        bounds.reduce_upper(subdir, not is_path)
        return True
    beyond = after_prefix(subdir)
    if beyond is None:
        return False
    bounds.raise_lower(beyond, False)
    return True
