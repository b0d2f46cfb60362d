"""The import's SQLite file, which records every write and holds the listings of the current bucket.

A write is recorded before it is sent and completed after its acknowledgement, so the import can always tell its own
versions from those of other clients. A record that a power failure loses only makes the import more careful, because it
never changes a version without a record.
"""

import json
import os
import sqlite3
import threading
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing
from dataclasses import replace
from itertools import islice
from pathlib import Path
from typing import Any

from objstore.client.copying.version import ListedObject
from objstore.migrate.importing.model import REHEARSED, ImportRecord, ObjectContent
from objstore.runtime.disk import presence

SOURCE, DESTINATION = 0, 1
_FORMAT = 1
_PAGE_ROWS = 1000
_TWINS = "twins {}"
"""The fact with the twins of an unacknowledged record. Release 0.4 could not read a further column."""
_TABLES = {"records", "facts", "listed", "work", "sqlite_sequence"}
_SCHEMA = f"""
PRAGMA locking_mode = EXCLUSIVE;
PRAGMA journal_mode = WAL;
PRAGMA synchronous = NORMAL;
CREATE TABLE IF NOT EXISTS records (
    number INTEGER PRIMARY KEY AUTOINCREMENT,
    bucket TEXT, key TEXT, source_id TEXT, identity TEXT, destination_id TEXT,
    etag TEXT, attributes TEXT, lost TEXT, is_complete INTEGER
);
CREATE INDEX IF NOT EXISTS records_by_key ON records (bucket, key);
CREATE TABLE IF NOT EXISTS facts (bucket TEXT, name TEXT, value TEXT, PRIMARY KEY (bucket, name)) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS listed (
    side INTEGER, key TEXT, position INTEGER, id TEXT, etag TEXT, size_bytes INTEGER, ticks INTEGER, is_latest INTEGER,
    PRIMARY KEY (key, side, position)
) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS work (key TEXT PRIMARY KEY) WITHOUT ROWID;
PRAGMA user_version = {_FORMAT};
"""
_KEYS = """
SELECT key FROM listed WHERE key > :after UNION SELECT key FROM records WHERE bucket = :bucket AND key > :after
ORDER BY key LIMIT :rows
"""
_OF_SOURCE = f"SELECT DISTINCT key FROM listed WHERE key > :after AND side = {SOURCE} ORDER BY key LIMIT :rows"
_UNLISTED = f"""
SELECT key FROM listed WHERE key > :after GROUP BY key HAVING min(side) = {DESTINATION} ORDER BY key LIMIT :rows
"""


class ImportJournal:
    """A thread-safe journal, which one process at a time can open. All methods raise sqlite3.Error."""

    def __init__(self, connection: sqlite3.Connection) -> None:
        self._connection = connection
        self._lock = threading.Lock()

    @classmethod
    def open(cls, path: Path, *, is_dry: bool = False) -> ImportJournal:
        """Opens the file, and creates it if necessary. A dry run gets a temporary copy. Also raises OSError."""
        if not (is_dry or presence.exists(path)):
            path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
            os.close(os.open(path, os.O_CREAT | os.O_WRONLY, 0o600))
        connection = sqlite3.connect("" if is_dry else path, timeout=0, isolation_level=None, check_same_thread=False)
        try:
            if is_dry and presence.exists(path):
                with closing(cls.open(path)) as original:
                    original._connection.backup(connection)
            version = connection.execute("PRAGMA user_version").fetchone()[0]
            tables = {name for (name,) in connection.execute("SELECT name FROM sqlite_master WHERE type = 'table'")}
            if version not in (0, _FORMAT) or tables - _TABLES:
                raise sqlite3.DatabaseError("the file is not an import's state file of this release")
            connection.executescript(_SCHEMA)
        except sqlite3.Error:
            connection.close()
            raise
        return cls(connection)

    def close(self) -> None:
        self._connection.close()

    def is_intact(self) -> bool:
        return self._rows("PRAGMA quick_check(1)", ()) == [("ok",)]

    # Records of writes

    def records(self, bucket: str, key: str) -> list[ImportRecord]:
        rows = self._rows("SELECT * FROM records WHERE bucket = ? AND key = ? ORDER BY number", (bucket, key))
        records = []
        for number, _, _, source_id, identity, copy_id, etag, text, lost, is_done in rows:
            content = ObjectContent(etag, json.loads(text), lost, is_done)
            twins = () if copy_id else tuple(json.loads(self.fact("", _TWINS.format(number)) or "[]"))
            records.append(ImportRecord(number, key, source_id, identity, copy_id, content, twins))
        return records

    def announce(
        self, bucket: str, version: ListedObject, content: ObjectContent, twins: Sequence[str] = ()
    ) -> ImportRecord:
        """Records a write that is about to be sent."""
        values, execute = (bucket, version.key, version.id, version.identity, ""), self._connection.execute
        with self._lock, self._connection:
            if twins:  # A single statement is a transaction by itself.
                execute("BEGIN")
            cursor = execute("INSERT INTO records VALUES (NULL, ?, ?, ?, ?, ?, ?, ?, ?, ?)", values + _columns(content))
            if twins:
                execute("INSERT INTO facts VALUES ('', ?, ?)", (_TWINS.format(cursor.lastrowid), json.dumps(twins)))
        return ImportRecord(cursor.lastrowid or 0, *values[1:], content, tuple(twins))

    def update(self, record: ImportRecord, destination_id: str, content: ObjectContent) -> ImportRecord:
        self._rows(
            "UPDATE records SET destination_id = ?, etag = ?, attributes = ?, lost = ?, is_complete = ? "
            "WHERE number = ?",
            (destination_id, *_columns(content), record.number),
        )
        self._forget_twins(record)
        return replace(record, destination_id=destination_id, content=content, twins=())

    def forget(self, record: ImportRecord) -> None:
        self._rows("DELETE FROM records WHERE number = ?", (record.number,))
        self._forget_twins(record)

    def disown(self, bucket: str, keys: Iterable[str], fact: tuple[str, str]) -> None:
        """Forgets all records of some keys and sets a fact of no bucket, in one transaction. It is durable."""
        with self._lock, self._connection:
            self._connection.execute("BEGIN")
            rows = ((bucket, key) for key in keys)
            self._connection.executemany("DELETE FROM records WHERE bucket = ? AND key = ?", rows)
            self._connection.execute("INSERT OR REPLACE INTO facts VALUES ('', ?, ?)", fact)
        self.sync()

    def sync(self) -> None:
        """Makes all earlier changes durable. No other connection can hold the checkpoint up."""
        self._rows("PRAGMA wal_checkpoint(FULL)", ())

    def _forget_twins(self, record: ImportRecord) -> None:
        if record.twins:
            self.set_fact("", _TWINS.format(record.number), "")

    def version_ids(self) -> Iterator[tuple[str, str, str, str]]:
        """Yields the bucket, the key and both ids of each imported version. No other thread may use the journal."""
        yield from self._connection.execute(
            "SELECT bucket, key, source_id, destination_id FROM records WHERE destination_id NOT IN ('', 'null', ?) "
            "ORDER BY bucket, key, number",
            (REHEARSED,),
        )

    # Named values of a bucket

    def fact(self, bucket: str, name: str) -> str:
        """Returns a value, or '' if it is not set."""
        rows = self._rows("SELECT value FROM facts WHERE bucket = ? AND name = ?", (bucket, name))
        return str(rows[0][0]) if rows else ""

    def facts(self, bucket: str, prefix: str) -> dict[str, str]:
        """Returns the values whose names have a prefix, by the rest of their names."""
        rows = self._rows("SELECT name, value FROM facts WHERE bucket = ?", (bucket,))
        return {name.removeprefix(prefix): value for name, value in rows if name.startswith(prefix)}

    def set_fact(self, bucket: str, name: str, value: str) -> None:
        if value:
            self._rows("INSERT OR REPLACE INTO facts VALUES (?, ?, ?)", (bucket, name, value))
        else:
            self._rows("DELETE FROM facts WHERE bucket = ? AND name = ?", (bucket, name))

    # The listings and the work of the current bucket

    def clear_listings(self) -> None:
        self._rows("DELETE FROM listed", ())
        self._rows("DELETE FROM work", ())

    def add_listing(self, side: int, versions: Iterable[ListedObject]) -> None:
        rows = ((side, version.key, position, *version[1:]) for position, version in enumerate(versions))
        self._insert("INSERT INTO listed VALUES (?, ?, ?, ?, ?, ?, ?, ?)", rows)

    def listed(self, key: str) -> tuple[list[ListedObject], list[ListedObject]]:
        """Returns a key's versions in the source and in the destination, in the order of their listings."""
        sides: tuple[list[ListedObject], list[ListedObject]] = [], []
        for row in self._rows("SELECT * FROM listed WHERE key = ? ORDER BY side, position", (key,)):
            sides[row[0]].append(ListedObject(key, *row[3:]))
        return sides

    def keys(self, bucket: str) -> Iterator[str]:
        """Yields every key that is in a listing or has a record."""
        return self._paged(_KEYS, bucket)

    def has_listed(self, side: int, key: str) -> bool:
        return bool(self._rows("SELECT 1 FROM listed WHERE key = ? AND side = ? LIMIT 1", (key, side)))

    def source_keys(self) -> Iterator[str]:
        """Yields the keys of the source's listing, in order."""
        return self._paged(_OF_SOURCE, "")

    def unlisted_keys(self) -> Iterator[str]:
        """Yields the keys that only the destination's listing has."""
        return self._paged(_UNLISTED, "")

    def add_work(self, keys: Iterable[str]) -> None:
        self._insert("INSERT INTO work VALUES (?)", ((key,) for key in keys))

    def work(self) -> Iterator[str]:
        return self._paged("SELECT key FROM work WHERE key > :after ORDER BY key LIMIT :rows", "")

    def _paged(self, statement: str, bucket: str) -> Iterator[str]:
        after = ""
        while rows := self._rows(statement, {"bucket": bucket, "after": after, "rows": _PAGE_ROWS}):
            yield from (key for (key,) in rows)
            after = rows[-1][0]

    def _insert(self, statement: str, rows: Iterator[Sequence[object]]) -> None:
        while page := list(islice(rows, _PAGE_ROWS)):
            with self._lock, self._connection:
                self._connection.execute("BEGIN")
                self._connection.executemany(statement, page)

    def _rows(self, statement: str, values: Sequence[object] | dict[str, object]) -> list[Any]:
        with self._lock:
            return self._connection.execute(statement, values).fetchall()


def _columns(content: ObjectContent) -> tuple[str, str, str, bool]:
    return content.etag, json.dumps(dict(content.attributes)), content.lost, content.is_complete
