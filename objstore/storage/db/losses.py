"""Finds what a replica of a database has lost, restores its settings from the second copy, and ends its markers.

Servers and replicators call inspect() before they rely on a replica. These functions run on the event loop, and raise
the errors of Database. See doc/decisions/0084-lost-databases.md.
"""

import json
import os
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any

from objstore.core.errors import Corrupt, InsufficientStorage, LockTimeout, NotFound
from objstore.core.timestamp import Timestamp
from objstore.core.wire.replication.replicate_database import DatabaseState
from objstore.core.wire.shard_range import ShardRange
from objstore.runtime.disk.errors import disk_errors
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import damage, second_copy
from objstore.storage.db import metadata as meta
from objstore.storage.db.account import broker as account
from objstore.storage.db.connection import read_transaction
from objstore.storage.db.container import broker as container
from objstore.storage.db.container import shards, stat_changes
from objstore.storage.db.damage import Loss, MarkerTimes
from objstore.storage.db.database import Database
from objstore.storage.db.database_writer import LOCK_TIMEOUT_S
from objstore.storage.db.location import ACCOUNTS, Location
from objstore.storage.db.replication import inbound
from objstore.storage.db.second_copy import SavedSettings

_Signature = tuple[str, int, int, int]
"""The path, inode, size and change time of a database's current file. A restore from a backup keeps the modification
time."""
FirstLook = tuple[Loss, _Signature | None]
"""What the markers say, and the signature of a file that has yet to be compared with its copy."""


def inspect(database: Database, first_look: FirstLook | None = None) -> Loss:
    """Returns what a replica may lack, after it has been compared with its second copy.

    A replica that has vanished or is older than its copy gets a marker. Lost settings are restored from a valid copy,
    and a copy that is missing, damaged or outdated is written again. While the file stays the same, this costs two
    system calls.

    first_look: The result of look(), from a caller that has just needed a thread of the drive anyway.
    """
    loss, unverified = first_look or database.read_in_thread(look, database)
    if unverified is not None:
        with suppress(NotFound, Corrupt):
            if loss is not Loss.SETTINGS and _compare(database):
                database.verified = unverified
                return loss
        loss = database.loss()
    if loss is Loss.SETTINGS:
        with suppress(NotFound, Corrupt, InsufficientStorage):
            _restore(database)
        loss = database.loss()
    return loss


def mark(database: Database, loss: Loss) -> None:
    """Durably records that a replica may lack what it has acknowledged. It need not have a file."""
    _on_drive(database, damage.mark, database.shared.fs, database.location, loss)


def inherit(database: Database, loss: Loss) -> None:
    """Marks a replica for the loss of the one whose place it takes. Its own copy cannot vouch for lost settings."""
    fs = database.shared.fs

    def change(location: Location) -> None:
        with fs.lock(location.lock_path, LOCK_TIMEOUT_S):
            second_copy.remove(fs, location)
            damage.mark(fs, location, loss)

    if loss is Loss.SETTINGS and database.exists:
        _on_drive(database, change, database.location)
    else:
        mark(database, loss)


def marker_times(database: Database) -> MarkerTimes:
    """Returns the markers of a replica, with the time of each loss. See end_loss()."""
    return database.read_in_thread(damage.marker_times, database.shared.fs, database.location)


def end_loss(database: Database, times: MarkerTimes | None = None) -> bool:
    """Declares a replica complete again, by removing its markers. Returns False if it has had another loss meanwhile.

    Call inspect() and then marker_times() before a repair. Then give the replica all that it may lack, through ordinary
    requests, and pass those times here. Without them, all markers end, as they must when an operator accepts the loss.

    A replica with Loss.ROWS has a file with its settings, and accepts rows. With Loss.SETTINGS, it may have no file. A
    PUT with the header of core/wire/incomplete.py creates one. If it still has none here, it says 404 from now on.

    Each replica has its own markers. One that stays incomplete heals by itself once enough of the others are complete.
    """
    fs, times = database.shared.fs, marker_times(database) if times is None else times
    path = database.current()

    def end(location: Location) -> bool:
        if second_copy.has_vanished(location):
            second_copy.remove(fs, location)
        if not damage.end_markers(fs, location, times):
            return False
        if path is not None:
            with suppress(FileNotFoundError):
                os.utime(path)  # The updater has skipped the file, and must now report it.
        location.note_change()
        return True

    return _on_drive(database, end, database.location) and inspect(database) is Loss.NONE


def look(database: Database) -> FirstLook:
    """Performs the first step of inspect(). Unlike the other functions, it runs in a native thread."""
    shared, location, verified = database.shared, database.location, database.verified
    signature = None
    if verified is None or _signature(verified[0]) != verified:
        if (path := location.current()) is not None:
            signature = _signature(path)
        elif second_copy.has_vanished(location) or shared.unbuilt.is_older_than_copy(location):
            if not damage.marker_times(shared.fs, location):
                damage.mark(shared.fs, location, Loss.SETTINGS)
    return damage.loss_of(shared.fs, location), signature


def _signature(path: str) -> _Signature | None:
    try:
        status = os.stat(path)
    except FileNotFoundError, NotADirectoryError:
        return None
    return path, status.st_ino, status.st_size, status.st_ctime_ns


def _compare(database: Database) -> bool:
    """Updates the copy, or marks a database that lacks what the copy has. Returns whether they now agree."""
    fs, read_settings = database.shared.fs, database.shared.kind.read_settings

    def read(connection: Connection) -> tuple[SavedSettings | None, SavedSettings | None]:
        saved = second_copy.read(fs, database.location)  # It must be read first, because it is written last.
        with read_transaction(connection):
            return saved, read_settings(connection, saved)

    def read_with_pending(connection: Connection, files: Sequence[str]) -> SavedSettings | None:
        with read_transaction(connection):
            return read_settings(connection, saved)

    try:
        saved, committed = database.read(read, fresh=False)
    except InsufficientStorage:  # The schema is older than any copy, and the drive has no space to migrate it.
        return False
    if committed is None or committed == saved:
        return committed is not None
    # The deletion of a container may be pending.
    if (latest := database.view(read_with_pending, is_complete=True)) is None or latest.id != committed.id:
        return False
    latest = latest._replace(max_row=committed.max_row)
    if saved is None or latest.covers(saved):
        with suppress(LockTimeout, InsufficientStorage):  # A read must not fail because of the copy.
            if latest != saved:
                _on_drive(database, database.update_copy, latest)
        return True
    if latest.id != saved.id and database.read_in_thread(second_copy.has_twin, database.location):
        return True
    database.shared.logger.error("path=%r: the database is older than its settings' copy", database.location.directory)
    mark(database, Loss.SETTINGS)
    return False


def _restore(database: Database) -> None:
    """Gives a replica the settings of a valid copy. It then lacks only rows."""
    fs, datadir, times = database.shared.fs, database.location.datadir, marker_times(database)
    saved = database.read_in_thread(second_copy.read, fs, database.location)
    if saved is None or not times:
        return
    # An older file would assign ROWIDs again that the other replicas have passed, so every file gets a new ID.
    new_id = container.new_replica_id(database)

    def merge(connection: Connection) -> None:
        found = database.shared.kind.read_settings(connection, saved)
        if found is None or found[:2] != saved[:2]:
            raise ValueError("the stat row belongs to another database")
        connection.execute(f"UPDATE {database.shared.kind.stat_table} SET id = ?", (new_id,))
        _merge(connection, datadir, saved)

    if database.exists or not _create(database, saved, new_id):
        try:
            database.write(merge)
        except (TypeError, ValueError) as error:
            database.quarantine(database.current() or database.location.new_path, str(error))
            _create(database, saved, new_id)
    mark(database, Loss.ROWS)
    name = damage.marker_name(database.location, Loss.SETTINGS)
    if name in times and _on_drive(database, damage.end_markers, fs, database.location, {name: times[name]}):
        database.shared.logger.warning(
            "path=%r: the settings are restored from their copy", database.location.directory
        )
    if datadir != ACCOUNTS:
        container.ContainerBroker(database).update_sync_link()


def _create(database: Database, saved: SavedSettings, new_id: str) -> bool:
    """Creates a database from its copy. Returns False if it already exists."""
    location = database.location
    if not database.create(lambda connection: _initialize(connection, location.datadir, saved, new_id)):
        return False

    def read_epoch(connection: Connection) -> str | None:
        own = shards.own_range(connection) if shards.is_finished(connection) else None
        return own and own.epoch

    def rename() -> None:
        if location.files() == [location.new_path]:
            database.shared.fs.rename_durable(location.new_path, f"{location.directory}/{location.hash}_{epoch}.db")

    # Only the name of its file shows that Swift's sharder has finished with a container.
    if saved.ranges and not saved.generation and (epoch := database.read(read_epoch, fresh=False)):
        database.locked(rename)
    return True


def _initialize(connection: Connection, datadir: str, saved: SavedSettings, new_id: str) -> None:
    put, created = Timestamp.parse(saved.put_timestamp), Timestamp.parse(saved.created_at)
    if datadir == ACCOUNTS:
        account.initialize(connection, saved.account, put, created, new_id, {})
    else:
        stat_changes.initialize(
            connection, saved.account, saved.container, put, created, saved.policy_index, new_id, {}
        )
    _merge(connection, datadir, saved)
    table = "account_stat" if datadir == ACCOUNTS else "container_info"
    connection.execute(f"UPDATE {table} SET status_changed_at = ?", (saved.status_changed_at,))


def _merge(connection: Connection, datadir: str, saved: SavedSettings) -> None:
    """Merges the copy like the state of another replica."""
    times = saved.created_at, saved.put_timestamp, saved.delete_timestamp
    state = DatabaseState(
        -1, "", "", *times, meta.parse(saved.metadata), saved.status_changed_at, 0, saved.policy_index
    )
    inbound.merge_remote_state(connection, datadir, state, saved.status_changed_at)
    if saved.ranges:
        shards.merge_ranges(connection, map(ShardRange._make, json.loads(saved.ranges)))


def _on_drive[T](database: Database, function: Callable[..., T], *arguments: Any) -> T:
    with disk_errors(database.location.device):
        return database.shared.threads.run_short(database.location.device_path, function, *arguments)
