"""Merges the timestamps, metadata, rows and whole files that another replica sends, for both kinds of database.

The functions run inside a transaction (Database.write), or on a file that no other connection has opened yet. See
doc/formats/databases.md.
"""

import os
import time
import uuid
from collections.abc import Callable
from contextlib import closing
from functools import partial
from itertools import count
from typing import Any

import apsw

from objstore.core.object_row import ObjectRow
from objstore.core.wire.replication.replicate_database import DatabaseState
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import metadata as meta
from objstore.storage.db.account import broker
from objstore.storage.db.connection import connect, identity_of, is_operational, retry_while_busy
from objstore.storage.db.container import seals, shards, stat_changes
from objstore.storage.db.container import stat as container_stat
from objstore.storage.db.container.moved import move_in
from objstore.storage.db.container.origins import merge_copied_rows, read_origins
from objstore.storage.db.database import Database
from objstore.storage.db.errors import MissingStat
from objstore.storage.db.location import ACCOUNTS, CONTAINERS
from objstore.storage.db.merge import ContainerRow
from objstore.storage.db.replication.policy_conflict import PolicyClaim, winner
from objstore.storage.db.rows import merge_container_rows, merge_object_rows
from objstore.storage.db.stat_times import raise_time, valid_time
from objstore.storage.db.sync_points import INCOMING, max_row, note_original, raise_sync_points, sync_point, sync_points

_STAT = {ACCOUNTS: "account_stat", CONTAINERS: "container_info"}
_ROWS = {ACCOUNTS: "container", CONTAINERS: "object"}
_COPIED_AT_ONCE = 1000
_MERGED_AGAIN_MAX = 100_000
_serials = count()


def merge_remote_state(connection: Connection, datadir: str, remote: DatabaseState, now: str) -> None:
    """Merges a remote replica's timestamps, metadata and policy. If its rows equal ours, raises its sync point."""
    before = _info(connection, datadir)
    _merge_timestamps(connection, datadir, remote, now)
    known = meta.parse(before.metadata)
    merged = meta.merged(known, remote.metadata)
    if merged != known:
        connection.execute(f"UPDATE {_STAT[datadir]} SET metadata = ?", (meta.text_of(merged),))
        if datadir == CONTAINERS:
            stat_changes.restart_sync(connection, known, merged)
            stat_changes.follow_move(connection, known, merged)
    if datadir == CONTAINERS:
        _resolve_policy(connection, before, remote, now)
    if before.hash == remote.hash:
        raise_sync_points(connection, [(remote.id, remote.max_row)])


def is_behind(connection: Connection, datadir: str, remote: DatabaseState) -> bool:
    """Returns whether merge_remote_state() would change anything. Replicas usually agree, and then nothing is
    written."""
    ours = _info(connection, datadir)
    known = meta.parse(ours.metadata)
    return (
        remote.created_at < ours.created_at
        or remote.put_timestamp > valid_time(ours.put_timestamp)
        or remote.delete_timestamp > ours.delete_timestamp
        or meta.merged(known, remote.metadata) != known
        or (datadir == CONTAINERS and remote.policy_index not in (None, ours.storage_policy_index))
        or (ours.hash == remote.hash and sync_point(connection, remote.id) < remote.max_row)
    )


def sync_reply(connection: Connection, datadir: str, remote_id: str, db_state: str) -> dict[str, Any]:
    """Returns the local state as the response to a `sync` from the replica with the id `remote_id`."""
    reply: dict[str, Any] = {
        **_info(connection, datadir)._asdict(),
        "max_row": max_row(connection, _ROWS[datadir]),
        "point": sync_point(connection, remote_id),
    }
    if datadir == ACCOUNTS:
        reply["count"] = reply.pop("container_count") or 0
        del reply["status"]
    else:
        reply["count"] = reply.pop("object_count")
        del reply["reconciler_sync_point"], reply["unlisted_count"], reply["has_entries"]
        reply["db_state"] = db_state
        reply["shard_max_row"] = max_row(connection, "shard_range")
    return reply


def assign_new_id(connection: Connection, datadir: str, device: str) -> None:
    """Turns a copied file into a replica of its own: it gets a new id, and all of the sender's rows count as merged."""
    stat = _STAT[datadir]
    row = connection.execute(f"SELECT id FROM {stat}").fetchone()
    if row is None:
        raise MissingStat
    last = max_row(connection, _ROWS[datadir])
    raise_sync_points(connection, [(row[0], last)])
    note_original(connection, row[0], last)
    connection.execute(f"UPDATE {stat} SET id = ?", (f"{uuid.uuid4()}-{device}",))
    if datadir == CONTAINERS:
        connection.execute(
            "UPDATE container_info SET reported_put_timestamp = '0', reported_delete_timestamp = '0', "
            "reported_object_count = 0, reported_bytes_used = 0"
        )


def merge_database_file(connection: Connection, other: Connection, datadir: str, now: str, after: int) -> None:
    """Merges another replica's file into this one. `other` is only read, and only its rows above ROWID `after`."""
    theirs = _info(other, datadir)
    points = sync_points(other, INCOMING)
    remote = DatabaseState(
        max_row=-1,
        hash="",
        id=theirs.id,
        created_at=theirs.created_at,
        put_timestamp=theirs.put_timestamp,
        delete_timestamp=theirs.delete_timestamp,
        metadata=meta.parse(theirs.metadata),
    )
    _absorb_rows(connection, other, datadir, after)
    _merge_timestamps(connection, datadir, remote, now)
    ours = _info(connection, datadir)
    merged = meta.merged(meta.parse(ours.metadata), remote.metadata)
    connection.execute(f"UPDATE {_STAT[datadir]} SET metadata = ?", (meta.text_of(merged),))
    raise_sync_points(connection, points)
    if datadir == CONTAINERS:
        stat_changes.follow_move(connection, meta.parse(ours.metadata), merged)
        seals.add_ranges(
            connection, [each._replace(fence=0, seal=0) for each in seals.read_ranges(other) if each.closed]
        )
        shards.merge_ranges(connection, shards.read_ranges(other, with_deleted=True, with_own=True))
        connection.execute("UPDATE container_info SET x_container_sync_point1 = -1, x_container_sync_point2 = -1")


def _absorb_rows(
    connection: Connection, other: Connection, datadir: str, after: int, through: int = (1 << 63) - 1
) -> int:
    """Merges the rows above `after` and returns the last ROWID. Reads in batches, so that writers never wait long."""
    kind: type[ContainerRow] | type[ObjectRow] = ContainerRow if datadir == ACCOUNTS else ObjectRow
    merge: Any = merge_container_rows if datadir == ACCOUNTS else merge_object_rows
    query = f"SELECT ROWID, {', '.join(kind._fields)} FROM {_ROWS[datadir]} "
    query += f"WHERE ROWID > ? AND ROWID <= {through} ORDER BY ROWID LIMIT ?"
    while rows := retry_while_busy(lambda: other.execute(query, (after, _COPIED_AT_ONCE)).fetchall(), time.sleep):  # noqa: B023
        merge(connection, [kind._make(row[1:]) for row in rows])
        after = rows[-1][0]
    return after


def install(database: Database, arrived: str, final_name: str | None) -> bool:
    """Implements complete_rsync: a file that was copied to the drive's tmp/ becomes the database.

    Returns False if the database already exists or the file is missing. The work runs in native threads, and is durable
    on return.
    """
    location, fs = database.location, database.shared.fs
    if database.exists or not database.read_in_thread(presence.is_file, arrived):
        return False
    target = f"{location.directory}/{final_name}" if final_name else location.new_path
    own = own_path(arrived)

    def prepare() -> bool:
        if not _take(fs, arrived, own):
            return False
        try:
            _change_file(fs, own, partial(assign_new_id, datadir=location.datadir, device=location.device))
        except apsw.Error as error:
            if not is_operational(error) or presence.is_dir(os.path.dirname(own)):
                raise
            return False  # The drive was removed after the check above.
        fs.make_directories(location.directory)
        return True

    def move() -> bool:
        if not (is_installed := database.name_first_file(own, target)):
            fs.unlink(own)
        return is_installed

    return database.shared.threads.run(location.device_path, prepare) and database.locked(move)


def install_merged(database: Database, arrived: str, now: str) -> bool:
    """Implements rsync_then_merge: merges the database into a file in tmp/, which then replaces the database.

    Most rows are merged without the lock. Concurrent writers wait only while the rows that they added meanwhile are
    merged.
    """
    location, fs = database.location, database.shared.fs
    database.flush()
    current = database.current()
    if current is None or not database.read_in_thread(presence.is_file, arrived):
        return False
    identity = database.read_in_thread(identity_of, current)
    own = own_path(arrived)

    def prepare() -> int | None:
        if not _take(fs, arrived, own):
            return None

        def change(connection: Connection) -> int:
            assign_new_id(connection, location.datadir, location.device)
            absorb = partial(_absorb_rows, connection, other, location.datadir)
            fenced = seals.to_take_over(connection, retry_while_busy(partial(seals.read_ranges, other), time.sleep))
            known = _known_rows(connection, other, location.datadir)
            copied = retry_while_busy(partial(read_origins, other), time.sleep)
            if known < 0 and not {each.id for each in copied} <= {each.id for each in read_origins(connection)}:
                known = merge_copied_rows(connection, copied, absorb)  # This shard has another source too.
            last = absorb(known)
            seals.add_ranges(connection, fenced)
            return last

        with closing(retry_while_busy(lambda: connect(current), time.sleep)) as other:
            return _change_file(fs, own, change)

    def replace(after: int) -> bool:
        if location.current() != current or identity_of(current) != identity:
            fs.unlink(own)
            return False
        with closing(retry_while_busy(lambda: connect(current), time.sleep)) as other:
            _change_file(
                fs, own, lambda connection: merge_database_file(connection, other, location.datadir, now, after)
            )
        fs.rename_durable(own, current)
        return True

    merged = database.shared.threads.run(location.device_path, prepare)
    return merged is not None and database.locked(lambda: replace(merged))


def _known_rows(connection: Connection, other: Connection, datadir: str) -> int:
    """Returns the ROWID up to which a received file has the rows of `other`, or -1 if they are few enough to merge."""
    own_id, last = retry_while_busy(lambda: (_info(other, datadir).id, max_row(other, _ROWS[datadir])), time.sleep)
    point = sync_point(connection, own_id)
    return point if _MERGED_AGAIN_MAX < point <= last else -1


def own_path(arrived: str) -> str:
    """Returns the path to which one request moves a received file.

    A replicator and a read repair that send a database at the same time use the same name. Under that name, one request
    could still be writing to a file that the other has installed.
    """
    return f"{arrived}.{os.getpid()}.{next(_serials)}"


def _take(fs: Fs, arrived: str, own: str) -> bool:
    """Returns False if another request has taken the file."""
    try:
        fs.rename(arrived, own)
    except FileNotFoundError:
        return False
    return True


def _change_file[T](fs: Fs, path: str, change: Callable[[Connection], T]) -> T:
    """Runs one transaction on a file that is not in use yet, and then syncs the file."""
    connection = connect(path)
    try:
        # A peer's file may use another journal mode. With this one, the file alone is the whole database.
        connection.execute("PRAGMA journal_mode = DELETE")
        connection.execute("BEGIN IMMEDIATE")
        value = change(connection)
        connection.execute("COMMIT")
    except apsw.Error, OSError:
        fs.unlink(path)  # A later transfer has another name, so failed ones would fill the drive.
        raise
    finally:
        connection.close()
    fd = os.open(path, os.O_RDONLY)
    try:
        fs.sync(fd)
    finally:
        os.close(fd)
    return value


def _info(connection: Connection, datadir: str) -> Any:
    return broker.read_info(connection) if datadir == ACCOUNTS else container_stat.read_info(connection)


def _merge_timestamps(connection: Connection, datadir: str, remote: DatabaseState, now: str) -> None:
    """Keeps the oldest creation and the newest PUT and DELETE, and records the time if the status changes as a
    result."""
    stat = _STAT[datadir]
    was_deleted = _info(connection, datadir).is_deleted
    connection.execute(f"UPDATE {stat} SET created_at = min(created_at, ?)", (remote.created_at,))
    raise_time(connection, stat, "put_timestamp", remote.put_timestamp)
    raise_time(connection, stat, "delete_timestamp", remote.delete_timestamp)
    info = _info(connection, datadir)
    if info.is_deleted != was_deleted:
        connection.execute(f"UPDATE {stat} SET status_changed_at = ?", (now,))
    if datadir == ACCOUNTS and info.was_deleted and not info.is_marked_deleted:
        # Only a DELETE sets an account's delete timestamp. A replica that missed the DELETE is marked deleted here,
        # even if it still has containers, so that its reaper does its share of the work.
        connection.execute(
            "UPDATE account_stat SET status = ?, status_changed_at = delete_timestamp", (broker.DELETED,)
        )


def _resolve_policy(
    connection: Connection, before: container_stat.ContainerStat, remote: DatabaseState, now: str
) -> None:
    """before: The local state without the remote timestamps, with which it would pass for the remote's recreation."""
    if remote.policy_index is None or remote.status_changed_at is None:
        return
    info = container_stat.read_info(connection)
    if info.storage_policy_index == remote.policy_index or move_in(info.metadata) is not None:
        return
    ours = PolicyClaim(
        info.storage_policy_index,
        before.put_timestamp,
        before.delete_timestamp,
        before.status_changed_at,
        before.object_count,
    )
    theirs = PolicyClaim(
        remote.policy_index,
        remote.put_timestamp,
        remote.delete_timestamp,
        remote.status_changed_at,
        remote.object_count or 0,
    )
    if winner(ours, theirs) is theirs:
        stat_changes.set_policy(connection, info, remote.policy_index, max(now, remote.status_changed_at))
