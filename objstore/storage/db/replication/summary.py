"""Reads what the daemons must know to decide whether a database needs a visit. See doc/formats/databases.md.

Opening a database costs twenty times as much as reading an attribute, and several processes need the same facts. The
first one that reads them therefore stores them in an attribute of the file (storage/db/attributes.py). Its key has the
file's inode, size and modification time, which any writer changes. It also has the kernel's boot ID, because a power
failure can keep a write and lose its modification time.

"Shard ranges" below do not include the only range of an ordinary shard, which is its own.

The functions block, and run in native threads.
"""

import os
import time
import zlib
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from hashlib import blake2b
from typing import Any, NamedTuple

from objstore.core.bucket_move import MOVE_HEADER
from objstore.core.errors import InsufficientStorage, LockTimeout
from objstore.core.wire.replication.database_summaries import DatabaseSummary
from objstore.runtime.disk.change_tokens import STABLE_AFTER_S, boot_id
from objstore.runtime.disk.errors import disk_errors
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import attributes
from objstore.storage.db import metadata as meta
from objstore.storage.db.connection import read_transaction
from objstore.storage.db.container import misplaced, shards
from objstore.storage.db.container.broker import KIND
from objstore.storage.db.container.stat import ContainerStat, read_info, with_last_report
from objstore.storage.db.container.stat_changes import SYNC_TO
from objstore.storage.db.database import STALE_READ_WAIT_S, Database, Databases
from objstore.storage.db.location import CONTAINERS, Location
from objstore.storage.db.maintenance.reclaim import OldestEntries, oldest_entries
from objstore.storage.db.pending.journal import pending_bytes
from objstore.storage.db.replication.outbound import local_state
from objstore.storage.db.saved_settings import settings_of_stat
from objstore.storage.db.scanner import UnreadableDatabase, read_file
from objstore.storage.db.second_copy import SavedSettings
from objstore.storage.db.unbuilt import UnbuiltDatabases

_ATTRIBUTE = "summary"
_FORMAT = 2
"""Increase this with any change of the fields of an Overview, or of their meaning."""
_WRITER_WAIT_S = 0.1
_LINKED = frozenset({SYNC_TO.lower(), MOVE_HEADER.lower()})
_unbuilt = UnbuiltDatabases(KIND, Fs())


class LocalSummary(NamedTuple):
    """The summary of a replica on this node.

    points: The incoming sync points, each with the number of its replica as in DatabaseSummary.
    has_upkeep: Whether the container may have misplaced rows to queue, or a link to maintain (sync_links.py).
    """

    shared: DatabaseSummary
    points: tuple[tuple[int, int], ...]
    oldest: OldestEntries
    has_upkeep: bool


class Overview(NamedTuple):
    """The content of the attribute. `stat` is None for an account."""

    summary: LocalSummary
    stat: ContainerStat | None


def summary_of(location: Location) -> LocalSummary | None:
    """Returns the summary without pending rows, or None if the database is missing or has shard ranges.

    Raises UnreadableDatabase or OSError.
    """
    files = location.files()
    found = _overview(files[0], location.datadir) if len(files) == 1 else None
    return found and found.summary


def container_stat_of(location: Location) -> ContainerStat | None:
    """Returns the same as ContainerBroker.info(), or None if only a broker can read the database.

    That is the case if the database has pending rows or shard ranges, or is missing, locked, old or damaged.
    """
    try:
        files = location.files()
        found = _overview(files[0], CONTAINERS) if len(files) == 1 and not pending_bytes(location) else None
    except UnreadableDatabase, OSError:
        return None
    return with_last_report(found.stat, files[0]) if found and found.stat else None


def committed_stat_of(path: str) -> ContainerStat | None:
    """Returns the stat row of a container's file, without its pending rows and without its last report.

    Returns None if the file has shard ranges, or is missing, locked, old or damaged.
    """
    try:
        found = _overview(path, CONTAINERS)
    except UnreadableDatabase, OSError:
        return None
    return found and found.stat


def unbuilt_stat_of(location: Location) -> ContainerStat | None:
    """Returns the stat row of an unbuilt container. Look for its file afterwards, because it may just have got one."""
    return _unbuilt.peek(location, read_info)


def committed_settings_of(path: str) -> SavedSettings | None:
    """Works like committed_stat_of(), but returns what the second copy of the settings should hold."""
    try:
        found = _overview(path, CONTAINERS)
    except UnreadableDatabase, OSError:
        return None
    return settings_of_stat(found.stat, found.summary.shared.max_row) if found and found.stat else None


def merge_pending(database: Database) -> Overview | None:
    """Merges the pending rows, and stores and returns the overview while the database is still open.

    Returns None if the database has shard ranges or malformed metadata, is locked, or cannot be changed. Unlike the
    other functions, this one runs on the event loop. Raises NotFound or Corrupt.
    """
    location = database.location

    def identify(connection: Connection) -> tuple[list[str], int]:
        files = location.files()
        return files, os.stat(files[-1]).st_ino if files else 0

    def read(connection: Connection) -> Overview | None:
        with read_transaction(connection):  # Its lock keeps writers out until the overview is stored.
            found = read_overview(connection, location.datadir)
            if found is not None:
                store(files[0], inode, found)
        return found and found._replace(stat=found.stat and with_last_report(found.stat, files[0]))

    try:
        files, inode = database.write(identify, timeout_s=STALE_READ_WAIT_S)
        return database.read(read, path=files[0], fresh=False) if len(files) == 1 else None
    except LockTimeout, InsufficientStorage, ValueError:
        return None


def build_together(databases: Databases, locations: Sequence[Location]) -> None:
    """Builds those databases of one drive that are unbuilt, with their overviews. This runs on the event loop."""
    first = locations[0]

    def describe(connection: Connection) -> Callable[[str, int], None]:
        found = read_overview(connection, first.datadir)
        return lambda path, inode: None if found is None else store(path, inode, found)

    with disk_errors(first.device):
        databases.threads.run(first.device_path, databases.unbuilt.build, locations, describe)


def store(path: str, inode: int, overview: Overview) -> None:
    """Stores the overview of the file with this inode, which no writer can change during the call.

    A later write within the same tick of the file system's clock would leave the modification time as it is, so the
    time is set back by a nanosecond. A file system that counts in seconds gets no attribute here.
    """
    with suppress(OSError):
        status = os.stat(path)
        if status.st_ino == inode and status.st_mtime_ns % 10**9:
            attributes.remove(path, _ATTRIBUTE)  # Its key may have the same time.
            os.utime(path, ns=(status.st_atime_ns, status.st_mtime_ns - 1))
            if (status := os.stat(path)).st_ino == inode:
                attributes.write(path, _ATTRIBUTE, _key(status), overview)


def read_overview(connection: Connection, datadir: str) -> Overview | None:
    """Reads the overview in the caller's transaction. Returns None if the database has shard ranges."""
    summary = _read(connection, datadir)
    return summary and Overview(summary, read_info(connection) if datadir == CONTAINERS else None)


def _overview(path: str, datadir: str) -> Overview | None:
    status = os.stat(path)
    if (stored := _decoded(attributes.read(path, _ATTRIBUTE, _key(status)))) is not None:
        return stored
    is_stable = abs(time.time() - status.st_mtime) >= STABLE_AFTER_S
    found = read_file(path, partial(read_overview, datadir=datadir), _WRITER_WAIT_S)
    if found is not None and is_stable:
        attributes.write(path, _ATTRIBUTE, _key(status), found)
    return found


def _key(status: os.stat_result) -> str:
    return f"{_FORMAT} {boot_id()} {status.st_ino} {status.st_size} {status.st_mtime_ns}"


def _decoded(value: Any) -> Overview | None:
    """Converts the parsed JSON of an Overview. Returns None for anything else."""
    try:
        (shared, points, oldest, has_upkeep), stat = value
        summary = LocalSummary(DatabaseSummary(*shared), tuple(map(tuple, points)), OldestEntries(*oldest), has_upkeep)
        return Overview(summary, stat and ContainerStat(*stat))
    except TypeError, ValueError:
        return None


def _read(connection: Connection, datadir: str) -> LocalSummary | None:
    state = local_state(connection, datadir)
    if state.shard_max_row >= 0 and not shards.is_plain_shard(connection):
        return None
    metadata = meta.parse(state.metadata)
    times = state.created_at, state.put_timestamp, state.delete_timestamp
    replicated = state.names, state.hash, times, sorted(metadata.items()), state.policy_index, state.status
    own = repr(shards.own_range(connection)) if state.shard_max_row >= 0 else ""
    digest = blake2b((ascii(replicated) + own).encode(), digest_size=16).hexdigest()
    is_linked = any(name.lower() in _LINKED for name in metadata)
    return LocalSummary(
        DatabaseSummary(digest, _number(state.id), state.max_row),
        tuple((_number(remote_id), point) for remote_id, point in state.followed),
        oldest_entries(connection, datadir, metadata, state.delete_timestamp if state.is_deleted else None),
        datadir == CONTAINERS and (is_linked or misplaced.has_other_policies(connection)),
    )


def _number(replica_id: str) -> int:
    return zlib.crc32(ascii(replica_id)[1:-1].encode())
