"""The CHECK operations of the account server and the container server. See doc/formats/check.md.

They read a database as a client's request does: pending rows are merged first, and a damaged file is quarantined. A
replica with an unreadable block counts as missing, and INSPECT tells the two apart.
"""

import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import islice
from typing import Any

from objstore.backend.dbserver.server import DatabaseServer
from objstore.backend.inventory.audits import AuditOperations, require_valid_settings
from objstore.backend.inventory.formats import compare
from objstore.backend.inventory.handler import BUDGET_S, CheckHandler, page_size
from objstore.backend.inventory.markers import MarkerOperations
from objstore.backend.inventory.restoration import DatabaseRestoration
from objstore.core.errors import Corrupt, NotFound
from objstore.core.part_power import partition_at
from objstore.core.timestamp import InvalidTimestamp, Timestamp, decode
from objstore.core.wire.check import CheckOperation, DatabaseDescription, ListedRow, RowContents
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import losses, on_disk
from objstore.storage.db import metadata as meta
from objstore.storage.db.account import broker as accounts
from objstore.storage.db.connection import read_transaction
from objstore.storage.db.container import shards
from objstore.storage.db.container.broker import SHARDED, SHARDING, ContainerBroker
from objstore.storage.db.database import Database
from objstore.storage.db.errors import ReadFailed
from objstore.storage.db.location import ACCOUNTS, Location

_OBJECTS = """SELECT name, CAST(created_at AS BLOB), deleted, CAST(storage_policy_index AS INTEGER),
    CAST(size AS INTEGER), CAST(etag AS BLOB), CAST(content_type AS BLOB) FROM object"""
"""The casts let a damaged row be reported like any other."""
_CONTAINERS = """SELECT name, CAST(max(put_timestamp, delete_timestamp) AS BLOB), deleted,
    CAST(storage_policy_index AS INTEGER) FROM container"""
_is_plain = re.compile(r"[0-9]{10}\.[0-9]{5}").fullmatch
"""Matches a timestamp without an offset, and without those of a POST."""

RowPage = tuple[list[ListedRow], str | None]


def database_check_handler(server: DatabaseServer) -> CheckHandler:
    reader = _DatabaseReader(server)
    operations: dict[CheckOperation, Any] = {
        CheckOperation.DATABASES: reader.databases,
        CheckOperation.SUMMARIES: reader.summaries,
        CheckOperation.CONTENTS: reader.contents,
        CheckOperation.COMPARE: partial(compare, server),
        **AuditOperations(server, reader.database).by_operation(),
    }

    def read(device: str, function: Any) -> Any:
        return server.databases.threads.read(server.devices.path(device), function)

    def run(device: str, function: Any) -> Any:
        return server.databases.threads.run(server.devices.path(device), function)

    operations |= MarkerOperations(server.devices, run, {server.databases.kind.datadir: server.votes}).by_operation()
    operations |= DatabaseRestoration(server).by_operation()
    return CheckHandler(server.devices, server.clock, read, operations)


@dataclass(frozen=True, slots=True)
class _DatabaseReader:
    server: DatabaseServer

    def databases(self, device: str, first: Sequence[Any], limit: int) -> object:
        """Returns the drive's databases from a partition and a hash on, and the place at which more follow."""
        path, limit = self.server.devices.path(device), page_size(limit)
        locations = self.server.databases.threads.read(path, self._locations, path, tuple(first), limit + 1)
        until_s = self.server.clock.monotonic() + BUDGET_S
        found: list[DatabaseDescription] = []
        for count, location in enumerate(locations):
            if count == limit or (count and self.server.clock.monotonic() > until_s):
                return [found, _place(location)]
            described = self._described(Database(self.server.databases, location, follows=True))
            if described is not None and self._hash_of(described.path) == location.hash:
                found.append(described)
        return [found, None]

    def summaries(self, device: str, paths: Sequence[str]) -> list[DatabaseDescription | None]:
        return [self._described(self.database(device, path)) for path in paths]

    def contents(self, device: str, queries: Sequence[Sequence[Any]]) -> list[RowPage | None]:
        """Returns a page for each query of a path, a first name, an end and a limit, or None without the database."""
        return [self._page(self.database(device, path), *bounds) for path, *bounds in queries]

    def _locations(self, path: str, first: tuple[Any, ...], limit: int) -> list[Location]:
        datadir = self.server.databases.kind.datadir
        numbers = (each for each in on_disk.partitions(path, datadir) if (each,) >= first[:1])
        found = (each for number in numbers for each in on_disk.locations(path, datadir, number))
        return list(islice((each for each in found if _place(each) >= first), limit))

    def _hash_of(self, path: str) -> str:
        return self.server.secrets.hash_path(*path.split("/", 1))

    def database(self, device: str, path: str) -> Database:
        hash_hex = self._hash_of(path)
        partition = partition_at(hash_hex, self.server.ring.current.part_power)
        return self.server.databases.at(self.server.devices.path(device), str(partition), hash_hex)

    def _described(self, database: Database) -> DatabaseDescription | None:
        try:
            if not database.exists:
                losses.inspect(database)  # It may have vanished.
            require_valid_settings(database)
            losses.inspect(database)
            return _account(database) if database.location.datadir == ACCOUNTS else _container(database)
        except NotFound, Corrupt, ReadFailed:
            return None

    def _page(self, database: Database, first: str, end: str | None, limit: int) -> RowPage | None:
        select, limit = _CONTAINERS if database.location.datadir == ACCOUNTS else _OBJECTS, page_size(limit)
        read = partial(_read_rows, select=select, first=first, end=end, limit=limit + 1)
        try:
            retiring, found = database.files()[:-1], database.query(read)
            for path in retiring:  # While Swift shards a container, both files have rows.
                with suppress(NotFound):
                    found += database.read(read, path=path, fresh=False)
        except NotFound, Corrupt, ReadFailed:
            return None
        found.sort(key=lambda row: row[:4])
        if len(found) <= limit:
            return found, None
        # A name can have a row for each policy, and they must share a page.
        following = found[limit].name if found[limit].name != found[0].name else found[0].name + "\0"
        return [row for row in found if row.name < following], following


def _place(location: Location) -> tuple[int, str, str]:
    """Returns the key by which on_disk.py orders the databases of a drive."""
    return int(location.partition), location.hash[-3:], location.hash


def _account(database: Database) -> DatabaseDescription:
    info = database.query(accounts.read_info)
    times = info.put_timestamp, info.delete_timestamp
    return DatabaseDescription(info.account, info.account, *times, info.is_deleted, info.hash, _items(info.metadata))


def _container(database: Database) -> DatabaseDescription:
    broker = ContainerBroker(database)
    state = broker.state()
    info, ranges = state.info, broker.shard_ranges()[0] if state.layout or state.generation else []
    return DatabaseDescription(
        info.path,
        shards.root_of(info),
        info.put_timestamp,
        info.delete_timestamp,
        state.is_gone,
        # The digest of a container that Swift is sharding covers only one of its files.
        info.id if state.sharding == SHARDING else info.hash,
        _items(info.metadata),
        info.storage_policy_index,
        state.generation,
        state.is_retired or state.sharding == SHARDED,
        [(each.name, each.lower, each.upper, each.state) for each in ranges],
        info.count_to_report if shards.is_root(info) else info.object_count,
        info.bytes_used,
    )


def _items(text: str) -> dict[str, list[str]]:
    return {name.lower(): entry for name, entry in meta.parse(text).items()}


def _read_rows(connection: Connection, select: str, first: str, end: str | None, limit: int) -> list[ListedRow]:
    """Returns up to `limit` live rows, and as many of deletions."""
    bounds = (first,) if end is None else (first, end)
    query = f"{select} WHERE deleted = ? AND name >= ?{'' if end is None else ' AND name < ?'} ORDER BY name LIMIT ?"
    with read_transaction(connection):
        return [_listed(*row) for flag in (0, 1) for row in connection.execute(query, (flag, *bounds, limit))]


def _listed(name: str, stored_times: bytes | None, deleted: int, policy: int | None, *columns: Any) -> ListedRow:
    times = _text(stored_times)
    contents: Sequence[Any] = ()
    if columns and not deleted:
        contents = RowContents(columns[0] or 0, _text(columns[1]), _text(columns[2]), times)
    return ListedRow(name, times if _is_plain(times) else _data_time(times), bool(deleted), policy or 0, contents)


def _text(stored: bytes | None) -> str:
    return (stored or b"").decode(errors="replace")


def _data_time(times: str) -> str:
    try:
        return decode(times)[0].internal
    except InvalidTimestamp:
        return Timestamp(0).internal
