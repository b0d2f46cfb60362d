"""Finds the names at which a container can be split, in reads so short that its clients do not wait."""

from functools import partial

from objstore.core.wire.sharding import NEWEST_MAX, POINTS_MAX, NameSurvey
from objstore.runtime.disk.sql import Connection
from objstore.storage.db.database import Database

READ_ROWS = 10_000
"""The number of index entries that one read passes, which takes about a millisecond."""
_NEWEST_ROWS = 1000
_NAMES = "SELECT name FROM object WHERE deleted = ? AND name > ? ORDER BY name LIMIT ?"


def survey(database: Database, step: int) -> NameSurvey:
    """Raises NotFound, Corrupt or LockTimeout."""
    newest = database.query(_newest)
    name_count, points = _walk(database, 0, step)
    tombstone_count, _ = _walk(database, 1, 1 << 62)
    return NameSurvey(name_count, tombstone_count, points[: min(max(name_count - 1, 0) // step, POINTS_MAX)], newest)


def _newest(connection: Connection) -> list[str]:
    rows = connection.execute("SELECT name, deleted FROM object ORDER BY ROWID DESC LIMIT ?", (_NEWEST_ROWS,))
    return [name for name, deleted in rows.fetchall() if not deleted][:NEWEST_MAX]


def _walk(database: Database, deleted: int, step: int) -> tuple[int, list[str]]:
    """Returns the number of live rows or of tombstones, and every step-th name among them."""
    total, after, points = 0, "", list[str]()
    while True:
        count = min(READ_ROWS, step - total % step if len(points) < POINTS_MAX else READ_ROWS)
        passed, after = database.read(partial(_skip, deleted=deleted, after=after, count=count), fresh=False)
        total += passed
        if passed < count:
            return total, points
        if total % step == 0 and len(points) < POINTS_MAX:
            points.append(after)


def _skip(connection: Connection, deleted: int, after: str, count: int) -> tuple[int, str]:
    """Returns the number of names that follow `after`, up to `count`, and the last one if there are that many."""
    if found := connection.execute(f"{_NAMES} OFFSET ?", (deleted, after, 1, count - 1)).fetchall():
        return count, found[0][0]
    (passed,) = connection.execute(f"SELECT count(*) FROM ({_NAMES})", (deleted, after, count - 1)).fetchone()
    return passed, after
