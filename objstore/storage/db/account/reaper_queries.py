"""The queries of the reapers: whether an account is deleted, and which containers it has.

These functions only read. They block and open their own connections, because they run in a native thread, where the
handles of Database may not be used. They do not see pending rows, which the next pass finds. See
doc/formats/databases.md.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial

from objstore.core.timestamp import Timestamp
from objstore.runtime.disk.sql import Connection
from objstore.storage.db.account.broker import DELETED, AccountStat, read_info
from objstore.storage.db.location import Location
from objstore.storage.db.scanner import UnreadableDatabase, read_file
from objstore.storage.db.stat_times import valid_time

NAMES_AT_ONCE = 1000
_NAMES = "SELECT name, object_count FROM container WHERE deleted = 0 AND name > ? ORDER BY name LIMIT ?"


@dataclass(frozen=True, slots=True)
class DeletedAccount:
    account: str
    since: Timestamp


def deleted_account(location: Location) -> DeletedAccount | None:
    """Returns the account if this replica is marked deleted, or None if it is missing or live.

    Raises UnreadableDatabase, also if the deletion has no valid time after the account's creation.
    """
    info = _info(location)
    if info is None or info.status != DELETED:
        return None
    # The creation has the server's time, and the PUT that of the proxy. A PUT can also follow the deletion.
    if info.delete_timestamp <= min(valid_time(info.created_at), valid_time(info.put_timestamp)):
        raise UnreadableDatabase(f"{location.directory}: the account's deletion has no valid time")
    return DeletedAccount(info.account, Timestamp.parse(info.delete_timestamp))


def live_account(location: Location) -> str | None:
    """Returns the name of a live account, or None if it is missing or deleted. Raises UnreadableDatabase."""
    info = _info(location)
    return None if info is None or info.is_deleted else info.account


def _info(location: Location) -> AccountStat | None:
    """Returns the stat row, or None if there is no database. Raises UnreadableDatabase."""
    path = location.current()
    return None if path is None else read_file(path, read_info)


def containers_of(location: Location) -> Iterator[tuple[str, int]]:
    """Yields the name and the last reported object count of each live container, reading one page at a time.

    Raises UnreadableDatabase.
    """
    marker = ""
    while True:
        path = location.current()
        if path is None:
            return
        found = read_file(path, partial(_names, marker=marker))
        yield from found
        if len(found) < NAMES_AT_ONCE:
            return
        marker = found[-1][0]


def _names(connection: Connection, marker: str) -> list[tuple[str, int]]:
    return [(name, count or 0) for name, count in connection.execute(_NAMES, (marker, NAMES_AT_ONCE))]
