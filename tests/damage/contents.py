"""Reads what a drive holds without the servers, and without changing it. Damaged parts are left out."""

import json
import os
import re
import sqlite3
from collections.abc import Iterator
from contextlib import closing, suppress
from dataclasses import dataclass, field
from hashlib import sha256
from pathlib import Path
from typing import NamedTuple
from zlib import crc32

from objstore.core import pickles
from objstore.runtime.checksum import crc32c
from objstore.storage.db.location import Location
from objstore.storage.db.pending.journal import RowJournal
from objstore.storage.db.pending.records import parse as parse_rows
from objstore.storage.packed import records
from objstore.storage.packed.records import HEADER, HEADER_BYTES
from tests.damage.read_errors import readable_bytes

_METADATA = "user.swift.metadata"
_TIME = slice(16)
"""The part of a name or of a column that has the time of the data, without an offset or later times."""
_SHARD_RANGES = "SELECT name, lower, upper, deleted, state FROM shard_range"
_TOTALS = (
    (
        "SELECT total(object_count), total(bytes_used) FROM policy_stat",
        "SELECT total(NOT deleted), total(size) FROM object",
    ),
    (
        "SELECT total(container_count), total(bytes_used) FROM account_stat",
        "SELECT total(NOT deleted), total(bytes_used) FROM container",
    ),
)
"""For a container and for an account, the queries of the stored totals and of the true ones."""


class LogRecord(NamedTuple):
    """digest: The checksums of its metadata and its body, or None if either does not match."""

    kind: int
    key: str
    name: str
    path: str
    digest: tuple[int, int] | None
    start: int
    metadata_at: int
    body_at: int
    end: int

    @property
    def is_write(self) -> bool:
        return self.kind in (records.ONLY, records.ADDED)


class StoredWrite(NamedTuple):
    """A file or a record. `key` is the directory of its policy and its hash."""

    key: tuple[str, str]
    name: str
    path: str
    digest: object


class Fact(NamedTuple):
    """A row, a setting or a column of the stat row. The replicas of a database must agree on these."""

    kind: str
    name: str
    value: object


@dataclass
class DatabaseContents:
    """path: The account and the container that the file names.
    is_sound: It passes SQLite's check, and its totals are those of its rows.
    """

    path: str = ""
    facts: set[Fact] = field(default_factory=set)
    is_sound: bool = False


@dataclass
class DriveContents:
    """objects: The live writes of each object whose newest write is no tombstone.
    databases: By hash.
    quarantined: The hashes in quarantine.
    configuration: The digest of its copy of the configuration, or "" if that is not intact.
    """

    objects: dict[tuple[str, str], set[StoredWrite]]
    databases: dict[str, DatabaseContents]
    quarantined: set[str]
    configuration: str

    @classmethod
    def of(cls, drive: Path) -> DriveContents:
        objects = {key: own for directory in sorted(drive.glob("objects*")) for key, own in _objects(directory)}
        databases = {each.parent.name: each for each in sorted(drive.glob("[ac]*s/*/*/*/*.db"))}
        quarantined = {each.name[:32] for each in drive.glob("quarantined/*/*")}
        contents = {name: _database(path) for name, path in databases.items()}
        return cls(objects, contents, quarantined, _sealed_digest(drive / "configuration/sealed"))


def drives_of(root: Path) -> dict[str, DriveContents]:
    """Returns the contents of each node's drive."""
    return {drive.parent.name: DriveContents.of(drive) for drive in sorted(root.glob("nodes/*/*"))}


def _sealed_digest(path: Path) -> str:
    first, _, rest = path.read_bytes().partition(b"\n") if path.exists() else (b"", b"", b"")
    is_intact = first == b"objstore-configuration 1 " + sha256(rest).hexdigest().encode()
    return json.loads(rest.partition(b"\n")[0])["digest"] if is_intact else ""


# Objects


def log_records(volume: Path) -> Iterator[LogRecord]:
    """Yields the records whose headers are intact, except the erased ones."""
    data, salt, at = readable_bytes(volume), bytes.fromhex(volume.stem.partition("-")[2]), 0
    while 0 <= (at := data.find(salt, at)) <= len(data) - HEADER_BYTES:
        _, state, crc, kind, name_size, metadata_size, body_size, *sums, key, _ = HEADER.unpack_from(data, at)
        metadata_at = at + HEADER_BYTES + name_size
        if crc != crc32(data[at + records.CHECKED_FROM : metadata_at], at):
            at += 1
            continue
        body_at, end = metadata_at + metadata_size, metadata_at + metadata_size + body_size
        metadata, name = data[metadata_at:body_at], data[at + HEADER_BYTES : metadata_at].decode()
        is_intact = kind != records.FILLER and sums == [crc32(metadata), crc32c(data[body_at:end])]
        path = metadata.partition(b"\x1f")[0].decode(errors="replace")
        if state != records.ERASED:
            yield LogRecord(
                kind, key.hex(), name, path, tuple(sums) if is_intact else None, at, metadata_at, body_at, end
            )
        at = end


def object_path(file: Path) -> str:
    try:
        return pickles.loads(os.getxattr(file, _METADATA))[b"name"].decode()
    except Exception:  # The attribute is missing or damaged.
        return ""


def _objects(directory: Path) -> Iterator[tuple[tuple[str, str], set[StoredWrite]]]:
    found: dict[str, dict[str, StoredWrite]] = {}
    for record in (each for volume in sorted(directory.glob("packed/*.v1")) for each in log_records(volume)):
        own = found.setdefault(record.key, {})
        for name in [name for name in own if _removes(record, name)]:
            del own[name]
        if record.is_write:
            own[record.name] = StoredWrite((directory.name, record.key), record.name, record.path, record.digest)
    for file in sorted(directory.glob("[0-9]*/*/*/[0-9]*")):
        digest = crc32(file.read_bytes()), _METADATA in os.listxattr(file) and crc32(os.getxattr(file, _METADATA))
        write = StoredWrite((directory.name, file.parent.name), file.name, object_path(file), digest)
        found.setdefault(file.parent.name, {})[file.name] = write
    for key, own in found.items():
        newest = max((name for name in own if name.endswith((".data", ".ts"))), key=_order, default=".ts")
        if not newest.endswith(".ts"):
            yield (directory.name, key), {each for name, each in own.items() if name[_TIME] >= newest[_TIME]}


def _order(name: str) -> tuple[str, bool]:
    return re.match(r"[\d.]{16}(_\w+)?", name)[0], name.endswith(".ts")


def _removes(record: LogRecord, name: str) -> bool:
    if record.kind != records.KEEP:
        return record.kind == records.ONLY
    return name == record.name[1:] if record.name.startswith(records.ALL_BUT) else name not in record.name.split()


# Databases


def pending_rows(data: bytes) -> list[tuple]:
    """Returns the items of each intact record in a row journal's data."""
    return parse_rows(data, tuple).rows


def _database(path: Path) -> DatabaseContents:
    found, rows = DatabaseContents(), []
    is_account = path.parents[3].name == "accounts"
    with closing(sqlite3.connect(":memory:")) as connection:
        connection.text_factory = lambda text: text.decode(errors="replace")
        with suppress(sqlite3.Error, MemoryError, UnicodeDecodeError, ValueError, TypeError, AttributeError):
            connection.deserialize(path.read_bytes())
            columns = "put_timestamp, delete_timestamp" if is_account else "created_at, size, content_type, etag"
            rows += connection.execute(
                f"SELECT name, {columns}, deleted FROM {'container' if is_account else 'object'}"
            )
            _add_stat_row(found, connection, is_account)
            for name, *value in () if is_account else connection.execute(_SHARD_RANGES):
                found.facts.add(Fact("shard range", str(name), tuple(value)))
            totals = [connection.execute(each).fetchall() for each in _TOTALS[is_account]]
            found.is_sound = (
                connection.execute("PRAGMA integrity_check").fetchall() == [("ok",)] and totals[0] == totals[1]
            )
    location = Location(str(path.parents[4]), path.parents[3].name, path.parents[2].name, path.parent.name)
    unmerged = RowJournal(location.device_path, location.datadir).read_unrepaired(location)
    for items in pending_rows(unmerged):
        if len(items) >= 6:
            rows.append((*items[:3], items[5]) if is_account else items[:6])
    newest = {str(row[0]): row for row in sorted(rows, key=lambda row: str(row[1])[_TIME])}
    for name, (_, time, *rest, deleted) in newest.items():
        value = str(time)[_TIME], *(str(each)[_TIME] if is_account else str(each) for each in rest)
        found.facts.add(Fact("deleted row" if deleted else "row", name, value))
    return found


def _add_stat_row(found: DatabaseContents, connection: sqlite3.Connection, is_account: bool) -> None:
    path, table = ("account", "account_stat") if is_account else ("account || '/' || container", "container_info")
    query = f"SELECT {path}, delete_timestamp, metadata FROM {table}"
    found.path, deleted, metadata = connection.execute(query).fetchone()
    with suppress(ValueError, TypeError):
        deleted = float(deleted[_TIME])  # Replication changes its form.
    found.facts.add(Fact("deletion", str(found.path), deleted))
    for name, item in json.loads(metadata or "{}").items():
        found.facts.add(Fact("setting", f"{found.path} {name}", str(item)))
