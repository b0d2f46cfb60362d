"""The CHECK operations that find what a database has lost, and restore it. See doc/formats/check.md."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from objstore.backend.dbserver.server import DatabaseServer
from objstore.backend.inventory.handler import page_size
from objstore.core.errors import BadRequest, Corrupt, NotFound
from objstore.core.listing import Selection
from objstore.core.object_row import ObjectRow
from objstore.core.part_power import partition_at
from objstore.core.timestamp import InvalidTimestamp, Timestamp, decode, mark_of, with_mark
from objstore.core.wire.check import CheckOperation, DatabaseSettings, RowTimes
from objstore.core.wire.shard_range import ShardRange
from objstore.runtime.disk.sql import Connection
from objstore.storage.address import is_hash
from objstore.storage.db import losses
from objstore.storage.db import metadata as meta
from objstore.storage.db.account.broker import AccountBroker
from objstore.storage.db.container import current, imported_ids
from objstore.storage.db.container.broker import ContainerBroker, new_replica_id
from objstore.storage.db.container.schema import INFO_COLUMNS
from objstore.storage.db.container.shard_files import initialize_shard
from objstore.storage.db.damage import Loss, marker_name
from objstore.storage.db.database import Database
from objstore.storage.db.errors import ReadFailed
from objstore.storage.db.location import ACCOUNTS
from objstore.storage.db.salvage import Value, quarantined_files, single_rows
from objstore.storage.db.stat_times import valid_time

_ACCOUNT_COLUMNS = {"account": 0, "put_timestamp": 2, "delete_timestamp": 3, "metadata": 11}
_CONTAINER_COLUMNS = {
    name: INFO_COLUMNS.index(name) for name in (*_ACCOUNT_COLUMNS, "container", "storage_policy_index")
}
_INSERT_ROW = f"INSERT INTO object ({', '.join(ObjectRow._fields)}) VALUES (?, ?, ?, ?, ?, ?, ?)"


@dataclass(frozen=True, slots=True)
class DatabaseRestoration:
    server: DatabaseServer

    def by_operation(self) -> dict[CheckOperation, Any]:
        return {
            CheckOperation.ROW_TIMES: self.row_times,
            CheckOperation.INSPECT: self.inspect,
            CheckOperation.END_LOSS: self.end_loss,
            CheckOperation.SALVAGE: self.salvage,
            CheckOperation.RECREATE: self.recreate,
            CheckOperation.REPLACE_ROW: self.replace_row,
        }

    def row_times(self, device: str, queries: Sequence[Sequence[Any]]) -> list[list[RowTimes]]:
        """Returns the rows and the deletions after a name, for each query of a path, that name and a limit."""
        found = []
        for path, after, limit in queries:
            rows = ContainerBroker(self._database(device, path)).rows(
                Selection(page_size(limit), marker=after, allow_reserved=True), None
            )
            found.append(list(map(_times_of, rows)))
        return found

    def inspect(self, device: str, hash_hex: str, reads: bool, repairs: bool) -> tuple[Mapping[str, int], bool]:
        """Restores a replica's settings if they are lost. Returns its markers' times, and whether it is unreadable.

        reads: Reads all pages, and not only those of the settings.
        repairs: Quarantines an unreadable file. No server does that by itself, because the error may pass.
        """
        database, statement = self._at(device, hash_hex), "PRAGMA quick_check" if reads else "PRAGMA schema_version"
        try:
            with suppress(NotFound, Corrupt):
                database.read(lambda connection: connection.execute(statement).fetchall(), fresh=False)
            losses.inspect(database)
        except ReadFailed as error:
            if not repairs:
                return losses.marker_times(database), True
            database.quarantine(database.current() or database.location.new_path, str(error))
            losses.inspect(database)
        return losses.marker_times(database), False

    def end_loss(self, device: str, hash_hex: str, times: Mapping[str, int] | None) -> bool:
        """Ends a replica's markers, unless it has had another loss since inspect() returned these times."""
        return losses.end_loss(self._at(device, hash_hex), times)

    def salvage(self, device: str, hash_hex: str) -> object:
        """Returns a list with the settings in each quarantined file of a database, as far as they can be read."""
        drive = self._at(device, hash_hex).location.device_path
        return self.server.databases.threads.run(drive, self._salvaged, drive, hash_hex)

    def recreate(self, device: str, settings: Sequence[Any], root: str, bounds: Sequence[str]) -> object:
        """Gives a replica these settings unless it has a file. It then lacks only rows. Returns its markers' times.

        root, bounds: For a shard, its root and its lower and upper bound. Otherwise they are empty.
        """
        own = DatabaseSettings(*settings)
        database = self._database(device, own.path)
        losses.mark(database, Loss.ROWS)
        self._create(database, own, root, bounds)
        name = marker_name(database.location, Loss.SETTINGS)
        if name in (times := losses.marker_times(database)):
            losses.end_loss(database, {name: times[name]})
        return losses.marker_times(database)

    def _create(self, database: Database, own: DatabaseSettings, root: str, bounds: Sequence[str]) -> bool:
        created, now = Timestamp.parse(own.put_timestamp), self.server.clock.now()
        items = {name: list(entry) for name, entry in (own.metadata or {}).items()}
        if database.location.datadir == ACCOUNTS:
            return AccountBroker(database).create(own.path, created, now, items)
        if not root:
            account, container = own.path.split("/")
            return ContainerBroker(database).create(account, container, created, now, own.policy_index, items)
        at, new_id = created.normal, new_replica_id(database)
        shard = ShardRange(own.path, at, bounds[0], bounds[1], 0, 0, at, 0, 0, at, None, 0, -1)
        return database.create(lambda connection: initialize_shard(connection, shard, root, own.policy_index, new_id))

    def replace_row(self, device: str, path: str, name: str, until: str, row: Mapping[str, Any] | None) -> bool:
        """Removes the rows of a name up to a timestamp, and inserts another one unless a later row exists.

        It leaves no row of a deletion, which the daemons would pass on to other clusters.
        """
        last, new = Timestamp.parse(until), None if row is None else ObjectRow(**row)
        self._database(device, path).write(lambda connection: _replace_row(connection, name, last, new))
        return True

    def _salvaged(self, drive: str, hash_hex: str) -> list[DatabaseSettings]:
        datadir, found = self.server.databases.kind.datadir, list[DatabaseSettings]()
        for file in quarantined_files(drive, datadir, hash_hex):
            with suppress(OSError):
                rows = (_settings_in(row, is_account=datadir == ACCOUNTS) for row in single_rows(file))
                own = [each for each in rows if each and self._hash_of(each.path) == hash_hex]
                found += sorted(own, key=lambda each: each.metadata is None)[:1]
        return found

    def _hash_of(self, path: str) -> str:
        return self.server.secrets.hash_path(*path.split("/", 1))

    def _database(self, device: str, path: str) -> Database:
        return self._at(device, self._hash_of(path))

    def _at(self, device: str, hash_hex: str) -> Database:
        if not is_hash(hash_hex):
            raise BadRequest("Expected a hash of 32 hexadecimal digits.")
        partition = partition_at(hash_hex, self.server.ring.current.part_power)
        return self.server.databases.at(self.server.devices.path(device), str(partition), hash_hex)


def _times_of(row: ObjectRow) -> RowTimes:
    try:
        written, _, changed = decode(row.created_at)
    except InvalidTimestamp:
        written = changed = Timestamp(0)
    return RowTimes(row.name, written.internal, changed.internal, bool(row.deleted), row.storage_policy_index)


def _settings_in(row: Sequence[Value], *, is_account: bool) -> DatabaseSettings | None:
    columns = _ACCOUNT_COLUMNS if is_account else _CONTAINER_COLUMNS
    if len(row) <= max(columns.values()):
        return None
    values = {name: row[index] for name, index in columns.items()}
    path = str(values["account"]) if is_account else f"{values['account']}/{values['container']}"
    times, policy = (valid_time(values[name]) for name in ("put_timestamp", "delete_timestamp")), 0
    if isinstance(index := values.get("storage_policy_index"), int):
        policy = index
    return DatabaseSettings(path, next(times), next(times), policy, _metadata_in(values["metadata"]))


def _metadata_in(text: Value) -> meta.Metadata | None:
    with suppress(ValueError, TypeError):
        items = meta.parse(text if isinstance(text, str) else "null")
        if all(valid_time(at) == at for _, at in items.values()):
            return items
    return None


def _replace_row(connection: Connection, name: str, last: Timestamp, new: ObjectRow | None) -> None:
    query = "SELECT ROWID, created_at FROM object WHERE deleted IN (0, 1) AND name = ?"
    stored = connection.execute(query, (name,)).fetchall()
    old = [(row_id, times) for row_id, times in stored if not _is_after(times, last)]
    connection.executemany("DELETE FROM object WHERE ROWID = ?", [(row_id,) for row_id, _ in old])
    if new is not None and len(old) == len(stored):
        # The mark decides which snapshots have an entry, so a new one must not replace it.
        mark = max((mark_of(times) for _, times in old), default=0)
        current.prepare_for(connection, [new])
        imported_ids.prepare_for(connection, [new])
        connection.execute(_INSERT_ROW, new._replace(created_at=with_mark(new.created_at, mark)))


def _is_after(times: str, last: Timestamp) -> bool:
    try:
        return decode(times)[0] > last
    except InvalidTimestamp:
        return False
