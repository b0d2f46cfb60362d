"""Reads from a database what its second copy holds (db/second_copy.py). The functions run inside a transaction."""

import json
from typing import Any

from objstore.core.wire.container_change import CLOSED_ITEM
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import metadata as meta
from objstore.storage.db.container import shards
from objstore.storage.db.container.generations import MARKER
from objstore.storage.db.second_copy import SavedSettings
from objstore.storage.db.stat_times import valid_time

_COLUMNS = "created_at, put_timestamp, delete_timestamp, status_changed_at, metadata"
_MAX_ROW = "coalesce((SELECT seq FROM sqlite_sequence WHERE name = '{}'), -1)"
_OF_ACCOUNT = f"SELECT account, '', {_COLUMNS}, 0, id, {_MAX_ROW.format('container')} FROM account_stat"
_OF_CONTAINER = (
    f"SELECT account, container, {_COLUMNS}, storage_policy_index, id, {_MAX_ROW.format('object')}, "
    "EXISTS (SELECT 1 FROM shard_range) FROM container_info"
)


def read_account_settings(connection: Connection, known: SavedSettings | None) -> SavedSettings | None:
    """Returns None if there is no stat row."""
    row = connection.execute(_OF_ACCOUNT).fetchone()
    return None if row is None else _settings(*row)


def read_container_settings(connection: Connection, known: SavedSettings | None) -> SavedSettings | None:
    """Works like read_account_settings(). The shard ranges are taken from `known` if only their counts have changed."""
    row = connection.execute(_OF_CONTAINER).fetchone()
    if row is None:
        return None
    settings = _settings(*row[:-1])
    if not row[-1]:
        return settings
    marker, own = shards.range_named(connection, MARKER), shards.own_range(connection)
    generation = "" if marker is None else marker.timestamp
    key = f"{generation} {shards.layout(connection)} {own and (own.timestamp, own.state, own.deleted)}"
    if known is not None and known.ranges_key == key:
        return settings._replace(generation=generation, ranges_key=key, ranges=known.ranges)
    live = shards.read_ranges(connection)
    ranges = json.dumps([*live, *filter(None, (own, marker))])
    return settings._replace(generation=generation, ranges_key=key, ranges=ranges)


def settings_of_stat(stat: Any, max_row: int) -> SavedSettings:
    """Returns the settings of a container without shard ranges, given its ContainerStat."""
    times = stat.created_at, stat.put_timestamp, stat.delete_timestamp, stat.status_changed_at
    return _settings(stat.account, stat.container, *times, stat.metadata, stat.storage_policy_index, stat.id, max_row)


def _settings(*row: Any) -> SavedSettings:
    account, container, created_at, put, delete, changed_at, metadata, *rest = row
    times = created_at, valid_time(put), valid_time(delete), changed_at
    return SavedSettings(account, container, *times, _lasting(metadata or ""), *rest)


def _lasting(text: str) -> str:
    """Returns the metadata without the item of a running deletion. Malformed text is returned as it is."""
    try:
        if CLOSED_ITEM in text:
            kept = {name: entry for name, entry in meta.parse(text).items() if name != CLOSED_ITEM}
            return meta.text_of(kept) if kept else ""
    except TypeError, ValueError:
        pass
    return text
