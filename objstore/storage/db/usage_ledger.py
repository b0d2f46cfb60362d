"""DIR/cache/usage.db, in which the workers of a proxy add up the usage of users and buckets. All functions block.

    totals    kind, name, the day of its last request, and the counters since the name was admitted
    days      day, kind, name, and that day's counters

Each kind has a bounded number of names. A new name takes the place of the one that has been idle longest, whose days
remain. If all have been used today, it counts as OTHER.

The counts until the modification time of usage.damaged are lost. It is an earlier ledger, or empty.
"""

import contextlib
import os
import time
from collections.abc import Collection, Mapping, Sequence
from contextlib import closing
from pathlib import Path

import apsw

from objstore.core.usage import DAYS_KEPT, OTHER, UsageCounts, day_of
from objstore.runtime.confirmed_time import confirmed_s
from objstore.runtime.disk import presence
from objstore.runtime.disk.sql import Connection
from objstore.storage.db.connection import connect, is_corrupt, is_read_failure, retry_while_busy

_BUSY_S = 2.0
_COUNTERS = ", ".join(UsageCounts._fields)
_ADDITIONS = ", ".join(f"{name} = {name} + excluded.{name}" for name in UsageCounts._fields)
_SUMS = ", ".join(f"sum({name})" for name in UsageCounts._fields)
_SCHEMA = (
    f"CREATE TABLE IF NOT EXISTS totals (day, kind, name, {_COUNTERS}, PRIMARY KEY (kind, name)) WITHOUT ROWID",
    f"CREATE TABLE IF NOT EXISTS days (day, kind, name, {_COUNTERS}, PRIMARY KEY (day, kind, name)) WITHOUT ROWID",
)
_INSERT = "INSERT INTO {} VALUES (?, ?, ?, ?, ?, ?, ?) ON CONFLICT DO UPDATE SET day = excluded.day, " + _ADDITIONS

UsageRows = dict[str, dict[str, tuple[int, ...]]]
"""The counters by kind and name."""


class UsageLedger:
    """Methods raise apsw.Error, Busy or OSError."""

    def __init__(self, path: Path) -> None:
        self._path, self._lost = path, path.with_suffix(".damaged")

    def add(
        self, day: int, rows: Mapping[str, Mapping[str, Sequence[int]]], confirmed: Collection[str], names_max: int
    ) -> None:
        """Adds counters, given by kind and name. A damaged file is renamed, so that the next call starts a new one.

        confirmed: The names that are known to exist. Any other is skipped unless the ledger has it already.
        """

        def attempt() -> None:
            with closing(connect(str(self._path), create=True)) as connection:
                connection.execute("PRAGMA synchronous = NORMAL")
                connection.execute("BEGIN IMMEDIATE")
                for statement in _SCHEMA:
                    connection.execute(statement)
                for kind, counts in rows.items():
                    places = _places(connection, day, kind, counts, confirmed, names_max)
                    values = [(day, kind, place, *counts[name]) for name, place in places.items()]
                    connection.executemany(_INSERT.format("totals"), values)
                    connection.executemany(_INSERT.format("days"), values)
                today = day_of(confirmed_s(day * 86_400))
                connection.execute("DELETE FROM days WHERE day < ?", (today - DAYS_KEPT,))
                connection.execute("COMMIT")

        self._path.parent.mkdir(exist_ok=True)
        try:
            retry_while_busy(attempt, time.sleep, _BUSY_S)
        except apsw.Error as error:
            if is_corrupt(error) or is_read_failure(error):
                with contextlib.suppress(FileNotFoundError):
                    os.replace(self._path, self._lost)
            raise

    def note_if_missing(self) -> None:
        """Records that a directory which has served requests no longer has their counts."""
        if not presence.exists(self._path):
            self._path.parent.mkdir(exist_ok=True)
            self._lost.touch()

    def lost_until(self) -> int:
        """Returns the last day whose counts have been lost, or 0."""
        return day_of(self._lost.stat().st_mtime) if presence.exists(self._lost) else 0

    def totals(self) -> UsageRows:
        """Returns counters that never decrease while their name has its place."""
        return self._read(f"SELECT kind, name, {_COUNTERS} FROM totals")

    def between(self, first_day: int, last_day: int) -> UsageRows:
        query = f"SELECT kind, name, {_SUMS} FROM days WHERE day BETWEEN ? AND ? GROUP BY kind, name"
        return self._read(query, first_day, last_day)

    def _read(self, query: str, *values: int) -> UsageRows:
        def attempt() -> UsageRows:
            found: UsageRows = {}
            with closing(connect(str(self._path))) as connection:
                if connection.execute("SELECT 1 FROM sqlite_master").fetchone():
                    for kind, name, *numbers in connection.execute(query, values):
                        found.setdefault(kind, {})[name] = tuple(numbers)
            return found

        return retry_while_busy(attempt, time.sleep, _BUSY_S) if presence.exists(self._path) else {}


def _places(
    connection: Connection,
    day: int,
    kind: str,
    names: Collection[str],
    confirmed: Collection[str],
    names_max: int,
) -> dict[str, str]:
    """Returns the row that each name counts in, and removes the idle names that have to make way."""
    query = "SELECT name, day FROM totals WHERE kind = ? AND name != ? ORDER BY day"
    known: dict[str, int] = dict(connection.execute(query, (kind, OTHER)))
    new = [name for name in names if name not in known and name in confirmed]
    idle = [name for name, last_day in known.items() if last_day < day and name not in names]
    evicted = idle[: max(0, len(known) + len(new) - names_max)]
    connection.executemany("DELETE FROM totals WHERE kind = ? AND name = ?", [(kind, name) for name in evicted])
    free = names_max - len(known) + len(evicted)
    places = {name: name for name in names if name in known}
    return places | {name: name if index < free else OTHER for index, name in enumerate(new)}
