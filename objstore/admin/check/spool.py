"""The SQLite file in which a check keeps all that grows with the cluster, so that it can also be resumed.

Each step stores its results and the check's state in one transaction. The file is private to one release.
"""

import json
import sqlite3
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import asdict, dataclass, field
from enum import IntEnum
from pathlib import Path
from typing import Any, NamedTuple

_CACHE_KIB = 16 << 10
_SCHEMA = """
CREATE TABLE IF NOT EXISTS state (json TEXT);
CREATE TABLE IF NOT EXISTS replicas (path TEXT, drive TEXT, json TEXT, PRIMARY KEY (path, drive));
CREATE TABLE IF NOT EXISTS containers (path TEXT PRIMARY KEY) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS rows (hash BLOB, policy INTEGER, timestamp TEXT, path TEXT, contents INTEGER);
CREATE TABLE IF NOT EXISTS posts (hash BLOB PRIMARY KEY, timestamp TEXT, path TEXT) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS objects (
    hash BLOB, policy INTEGER, timestamp TEXT, path TEXT, bucket TEXT, use INTEGER, used_bytes INTEGER,
    alias BLOB, size INTEGER, etag TEXT, part_bytes INTEGER, PRIMARY KEY (hash, policy)) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS refs (source BLOB, kind INTEGER, target BLOB, size INTEGER, etag TEXT);
CREATE TABLE IF NOT EXISTS latest (key BLOB PRIMARY KEY, rank INTEGER, current BLOB) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS queued (hash BLOB PRIMARY KEY) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS suspects (
    kind INTEGER, key TEXT, path TEXT, reads INTEGER DEFAULT 0, round INTEGER DEFAULT 0, seen TEXT DEFAULT '[]',
    PRIMARY KEY (kind, key)) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS unreadable (hash BLOB PRIMARY KEY, cause TEXT) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS strays (drive TEXT, path TEXT, used_bytes INTEGER, PRIMARY KEY (drive, path));
CREATE TABLE IF NOT EXISTS markers (
    datadir TEXT, hash TEXT, drive TEXT, family BLOB, path TEXT, PRIMARY KEY (hash, datadir, drive));
CREATE INDEX IF NOT EXISTS markers_by_family ON markers (family);
CREATE INDEX IF NOT EXISTS markers_by_path ON markers (path);
CREATE INDEX IF NOT EXISTS markers_by_drive ON markers (datadir, drive);
CREATE TABLE IF NOT EXISTS used_containers (
    path TEXT, policy INTEGER, object_count INTEGER, PRIMARY KEY (path, policy));
CREATE TABLE IF NOT EXISTS damaged_listings (path TEXT PRIMARY KEY, root TEXT, marker_times TEXT, unreadable TEXT);
CREATE TABLE IF NOT EXISTS losses (
    kind INTEGER, key TEXT, path TEXT, reads INTEGER, identity TEXT, is_dependent INTEGER);
CREATE TABLE IF NOT EXISTS findings (
    severity TEXT, kind TEXT, account TEXT, bucket TEXT, key TEXT, version_id TEXT,
    is_repairable INTEGER, is_repaired INTEGER, json TEXT);
CREATE INDEX IF NOT EXISTS findings_by_bucket ON findings (account, bucket, key);
"""


class SuspectKind(IntEnum):
    """run.py has the order of their verification."""

    LISTING = 0
    """The key is the path of a database."""
    OBJECT = 1
    """The key is the hash of an object."""
    UNUSED = 2
    """The key is the alias of a multipart upload, or the hash of a body."""
    DAMAGED_CONTAINER = 3
    DAMAGED_ACCOUNT = 4
    """For both, the key is the hash of a database that has damage markers or no replica."""


class Suspect(NamedTuple):
    """reads: Whether a copy was corrupt, which only a read may show again.
    seen: The fingerprints of the previous round's findings, as JSON.
    """

    key: str
    path: str
    reads: bool
    seen: str


@dataclass(slots=True)
class CheckState:
    """The state of a check.

    identity: The release, the cluster and the options. Only a check with the same identity continues this one.
    step: The number of finished steps (run.py).
    cursor: Where the next step continues, or None at its start.
    sample: A random number that selects the objects to read.
    drives: The labels of all drives at the start.
    mounts: The host and the path of each drive that has responded, by its label.
    expiry_queue: The settings of the expiry queue, as the object servers have them.
    silent: The reason for each silent drive, by its label.
    counts: The numbers of the things that were checked.
    used_bytes: The space outside live objects, by the key of its SpaceUse.
    unidentified: The ring and the label of each drive whose lost writes only the listings can identify.
    scans_drives: Whether all objects on the drives are read, and not only the listed ones.
    """

    identity: str
    started_s: float
    sample: int
    step: int = 0
    cursor: Any = None
    drives: list[str] = field(default_factory=list)
    mounts: dict[str, str] = field(default_factory=dict)
    expiry_queue: Sequence[Any] = ()
    silent: dict[str, str] = field(default_factory=dict)
    counts: dict[str, int] = field(default_factory=dict)
    used_bytes: dict[str, int] = field(default_factory=dict)
    unidentified: list[Sequence[str]] = field(default_factory=list)
    scans_drives: bool = True

    def count(self, name: str, number: int = 1) -> None:
        self.counts[name] = self.counts.get(name, 0) + number

    def use(self, key: str, size_bytes: int) -> None:
        self.used_bytes[key] = self.used_bytes.get(key, 0) + size_bytes


class CheckSpool:
    """One connection. Every method raises sqlite3.Error."""

    def __init__(self, connection: sqlite3.Connection) -> None:
        self._connection = connection

    @classmethod
    def open(cls, path: Path, *, sorts_beside: bool = False) -> CheckSpool:
        """sorts_beside: Puts SQLite's temporary files into the file's directory, which affects the whole process."""
        connection = sqlite3.connect(path)
        try:
            if sorts_beside:
                connection.execute("PRAGMA temp_store_directory = '{}'".format(str(path.parent).replace("'", "''")))
            connection.execute("PRAGMA journal_mode = WAL")
            connection.execute("PRAGMA synchronous = NORMAL")
            connection.execute(f"PRAGMA cache_size = -{_CACHE_KIB}")
            connection.executescript(_SCHEMA)
        except BaseException:
            connection.close()
            raise
        return cls(connection)

    @staticmethod
    def remove(path: Path) -> None:
        for suffix in ("", "-wal", "-shm"):
            Path(f"{path}{suffix}").unlink(missing_ok=True)

    def close(self) -> None:
        """Discards what has not been committed."""
        self._connection.close()

    def state(self) -> CheckState | None:
        stored = self.value("SELECT json FROM state")
        return None if stored is None else CheckState(**json.loads(stored))

    def commit(self, state: CheckState) -> None:
        self.run("DELETE FROM state")
        self.run("INSERT INTO state VALUES (?)", json.dumps(asdict(state)))
        self._connection.commit()

    def run(self, statement: str, *values: object) -> int:
        """Returns the number of changed rows."""
        return self._connection.execute(statement, values).rowcount

    def run_many(self, statement: str, rows: Iterable[Sequence[object]]) -> None:
        self._connection.executemany(statement, rows)

    def rows(self, query: str, *values: object) -> Iterator[Any]:
        return self._connection.execute(query, values)

    def value(self, query: str, *values: object) -> Any:
        """Returns the first column of the first row, or None."""
        row = self._connection.execute(query, values).fetchone()
        return None if row is None else row[0]

    def objects_in(self, container: str) -> Iterator[tuple[bytes, int, str]]:
        """Yields the hash, the policy and the path of each object and each row of a container."""
        for table in ("objects", "rows"):
            self.run(f"CREATE INDEX IF NOT EXISTS {table}_by_path ON {table} (path)")
        own = "SELECT hash, policy, path FROM {} WHERE path > ? AND path < ?"
        bounds = f"{container}/", f"{container}0"
        return self.rows(f"{own.format('objects')} UNION {own.format('rows')}", *bounds, *bounds)

    def suspect(self, kind: SuspectKind, key: str, path: str = "", *, reads: bool = False) -> None:
        self.run(
            "INSERT INTO suspects (kind, key, path, reads) VALUES (?, ?, ?, ?) ON CONFLICT (kind, key) "
            "DO UPDATE SET path = max(path, excluded.path), reads = max(reads, excluded.reads)",
            kind, key, path, reads,
        )  # fmt: skip
