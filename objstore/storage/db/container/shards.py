"""The table of shard ranges (core/wire/shard_range.py), and the rules that merge two reports of one range.

For each part of a range, the newer timestamp wins. Of two states with the same timestamp, the higher one wins.
generations.py has the further rules for a table that objstore's sharder manages.
"""

import hashlib
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple
from urllib.parse import unquote

from objstore.core.entry_bounds import routing_name
from objstore.core.names import RESERVED
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.wire.shard_range import IN_USE, MOVING_OUT, UPDATING, ShardRange, ShardState
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import metadata as meta
from objstore.storage.db.container.generations import MARKER, MapState, with_latest_counts
from objstore.storage.db.container.schema import SHARD_COLUMNS

STATS = frozenset({ShardState.ACTIVE, ShardState.SHARDING, ShardState.SHRINKING})

QUOTED_ROOT = "X-Container-Sysmeta-Shard-Quoted-Root"
_ROOT_NAMES = (QUOTED_ROOT, "X-Container-Sysmeta-Shard-Root")
_SELECT = f"SELECT {', '.join(SHARD_COLUMNS)} FROM shard_range"
_INSERT = f"INSERT INTO shard_range ({', '.join(SHARD_COLUMNS)}) VALUES ({', '.join('?' * len(SHARD_COLUMNS))})"
_NAMES_PER_STATEMENT = 500
_OWN_NAME = "(SELECT account || '/' || container FROM container_info)"
_IS_RECLAIMABLE = f"deleted = 1 AND timestamp < ? AND name NOT IN ({_OWN_NAME}, '{MARKER}')"


class CountsResult(NamedTuple):
    """The outcome of a report of counts. All fields are empty unless objstore manages the root.

    later: The latest timestamp of other counts that were kept instead of the reported ones.
    removed: The shards that have left the map.
    """

    generation: str = ""
    later: str = ""
    removed: Sequence[str] = ()


def merge_shard(stored: ShardRange | None, incoming: ShardRange) -> ShardRange:
    """Merges two reports of the range with one name."""
    if stored is None or incoming.timestamp > stored.timestamp:
        return incoming
    if incoming.timestamp < stored.timestamp:
        return stored
    counts = incoming if incoming.meta_timestamp > stored.meta_timestamp else stored
    state = incoming if _state_key(incoming) > _state_key(stored) else stored
    result = stored._replace(
        deleted=max(stored.deleted, incoming.deleted),
        object_count=counts.object_count,
        bytes_used=counts.bytes_used,
        tombstones=counts.tombstones,
        meta_timestamp=counts.meta_timestamp,
        state=state.state,
        state_timestamp=state.state_timestamp,
        epoch=state.epoch,
    )
    # "reported" stays true only if the result is exactly what was reported to the root.
    reported = [side.reported for side in (stored, incoming) if _reportable(side) == _reportable(result)]
    return result._replace(reported=max(reported, default=0))


def with_gap_filled(ranges: Sequence[ShardRange], own: ShardRange | None, after: str, before: str) -> list[ShardRange]:
    """Returns the ordered ranges, followed by the container's own range for any requested names beyond the last one."""
    if own is None:
        return list(ranges)
    last = ranges[-1].upper if ranges else max(own.lower, after)
    if ranges and not last:
        return list(ranges)
    end = min(filter(None, (own.upper, before)), default="")
    if end and end <= last:
        return list(ranges)
    return [*ranges, own._replace(lower=last)]


def is_root(info: Any) -> bool:
    """Returns whether a container, given by its ContainerStat, is not a shard of another container."""
    return bool(root_of(info) == info.path)


def root_of(info: Any) -> str:
    """Returns account/container of a shard's root, or the container's own path if it is not a shard."""
    path: str = info.path
    if "-Shard-" not in (info.metadata or ""):
        return path
    metadata = meta.parse(info.metadata)
    for name in _ROOT_NAMES:
        value = metadata.get(name, ["", ""])[0]
        if value:
            return unquote(value) if "Quoted" in name else value
    return path


# Tables


def read_ranges(connection: Connection, *, with_deleted: bool = False, with_own: bool = False) -> list[ShardRange]:
    """Returns the ranges in order. The container's own range is included only if `with_own` is true."""
    conditions = [] if with_deleted else ["deleted = 0"]
    if not with_own:
        conditions.append(f"name != {_OWN_NAME}")
    where = f" WHERE {' AND '.join(conditions)}" if conditions else ""
    found = [ShardRange._make(row) for row in connection.execute(_SELECT + where)]
    return sorted(found, key=lambda item: item.order)


def own_range(connection: Connection) -> ShardRange | None:
    """Returns the container's own range, or None if it has never been stored."""
    row = connection.execute(f"{_SELECT} WHERE name = {_OWN_NAME}").fetchone()
    return None if row is None else ShardRange._make(row)


def range_named(connection: Connection, name: str) -> ShardRange | None:
    row = connection.execute(f"{_SELECT} WHERE name = ?", (name,)).fetchone()
    return None if row is None else ShardRange._make(row)


def map_state(connection: Connection) -> MapState:
    """Returns the summary of the table. It is in the last row, unless another program has written since."""
    rows = connection.execute(f"{_SELECT} ORDER BY ROWID DESC LIMIT 1").fetchall()
    if rows and rows[0][0] == MARKER:
        return MapState.of_marker(ShardRange._make(rows[0]))
    if not rows or range_named(connection, MARKER) is None:
        return MapState()
    return MapState.of_table(_table(connection), _own_name(connection))


def is_plain_shard(connection: Connection) -> bool:
    """Returns whether the only row is the container's own range, and is active."""
    rows = connection.execute(f"SELECT name = {_OWN_NAME}, deleted, state, epoch FROM shard_range LIMIT 2").fetchall()
    return rows == [(1, 0, ShardState.ACTIVE, None)]


def has_ranges(connection: Connection) -> bool:
    return connection.execute("SELECT 1 FROM shard_range LIMIT 1").fetchone() is not None


def layout(connection: Connection) -> str:
    """Returns a hash of the bounds and states of the shards, or "" if all rows belong in this database.

    Replicas do not exchange rows once sharding has begun, so a quorum read compares this hash instead of their rows.
    """
    if not has_ranges(connection):
        return ""
    if (managed := map_state(connection)).generation:
        return managed.generation if managed.is_retired else ""
    ranges, own = read_ranges(connection), own_range(connection)
    is_moving_out = own is not None and own.state in MOVING_OUT
    if not any(is_moving_out or item.state in IN_USE for item in ranges):
        return ""
    description = repr([(item.name, item.lower, item.upper, item.state) for item in ranges])
    return hashlib.md5(description.encode(), usedforsecurity=False).hexdigest()


def is_finished(connection: Connection) -> bool:
    """Returns whether some replica has moved all its rows to the shards, whose counts are then the container's."""
    own = own_range(connection)
    # The own range is active again while the last shard is shrunk into its root.
    if own is None or own.epoch is None or own.state not in (ShardState.SHARDED, ShardState.ACTIVE):
        return False
    return bool(read_ranges(connection))


def any_shard_has_objects(connection: Connection) -> bool:
    """Returns whether any shard held an object when it last reported."""
    return any(item.object_count > 0 and item.state in IN_USE for item in read_ranges(connection))


def awaits_rows(connection: Connection) -> bool:
    """Returns whether this is a shard that may still receive older rows from the container that is being sharded."""
    own = own_range(connection)
    return own is not None and own.state in (ShardState.CREATED, ShardState.CLEAVED)


def range_for_update(connection: Connection, name: str) -> ShardRange | None:
    """Returns the shard that receives the updates of a name, or None."""
    if RESERVED in name:
        name = routing_name(_own_name(connection), name)
    row = connection.execute(
        f"{_SELECT} WHERE deleted = 0 AND state IN ({','.join(str(int(state)) for state in UPDATING)}) "
        f"AND lower < ? AND (upper = '' OR upper >= ?) AND name != {_OWN_NAME} "
        "ORDER BY upper = '', upper, state, lower, name LIMIT 1",
        (name, name),
    ).fetchone()
    return None if row is None else ShardRange._make(row)


def usage(connection: Connection) -> tuple[int, int]:
    """Returns the objects and bytes in the shards, as they last reported."""
    row = connection.execute(
        f"SELECT coalesce(sum(object_count), 0), coalesce(sum(bytes_used), 0) FROM shard_range WHERE deleted = 0 "
        f"AND state IN ({','.join(str(int(state)) for state in STATS)}) AND name != {_OWN_NAME}"
    ).fetchone()
    return int(row[0]), int(row[1])


def unlisted_count(connection: Connection) -> int:
    """Returns how many of the objects in usage() are not listed."""
    return sum(item.unlisted_count for item in read_ranges(connection) if item.state in STATS)


def merge_ranges(connection: Connection, incoming: Iterable[ShardRange]) -> None:
    """Merges reported ranges into the table."""
    _store(connection, range_changes(connection, incoming))


def range_changes(
    connection: Connection, incoming: Iterable[ShardRange], reclaimed_before: Timestamp = ZERO
) -> list[ShardRange]:
    """Returns the rows that merging these ranges would store, in that order.

    Without a generation, the container's own range is never replaced by one without an epoch if it has an epoch,
    because that would undo a sharding that has begun.

    reclaimed_before: Older deletions are not brought back, or replicas would keep returning them to each other.
    """
    stored, own_name, incoming = _table(connection), _own_name(connection), list(incoming)
    generation = max((item.timestamp for item in (*stored.values(), *incoming) if item.name == MARKER), default="")
    table = dict(stored)
    for item in incoming:
        known = table.get(item.name)
        if known is None and item.name not in (own_name, MARKER):
            if item.timestamp < (reclaimed_before.normal if item.deleted else generation):
                continue
        elif known is not None and item.name == own_name and known.epoch and not item.epoch and not generation:
            continue
        merged = merge_shard(known, item)
        table[item.name] = with_latest_counts(merged, known, item) if generation and known else merged
    for name, item in table.items():
        if not item.deleted and item.timestamp < generation and name != own_name:
            table[name] = item._replace(deleted=1, timestamp=generation)
    changes = [item for name, item in table.items() if item != stored.get(name) and name != MARKER]
    state = MapState.of_table(table, own_name)
    if state.generation and (changes or state != map_state(connection)):
        return [*changes, state.marker()]
    return changes


def merge_counts(connection: Connection, incoming: Iterable[ShardRange]) -> CountsResult:
    """Merges only the counts of these ranges. A range that is not stored is ignored, so a report cannot revive it."""
    state, later, removed = map_state(connection), "", []
    for item in incoming:
        known = range_named(connection, item.name)
        if known is None or known.deleted:
            # A shard is created with the timestamp of a generation that has it.
            removed += [item.name] if item.timestamp <= state.generation else []
        elif item.meta_timestamp > known.meta_timestamp and item.name != _own_name(connection):
            counted = with_latest_counts(known, item)._replace(reported=0)
            if state.generation and known.state == ShardState.ACTIVE:
                state = state._replace(
                    object_count=state.object_count + item.object_count - known.object_count,
                    bytes_used=state.bytes_used + item.bytes_used - known.bytes_used,
                    unlisted_count=state.unlisted_count + item.unlisted_count - known.unlisted_count,
                )
            _store(connection, [counted, state.marker()] if state.generation else [counted])
        elif state.generation and _counts(known) != _counts(item):
            later = max(later, known.meta_timestamp)
    return CountsResult(state.generation, later, removed)


def has_reclaimable(connection: Connection, cutoff: Timestamp) -> bool:
    """Returns whether reclaim() would remove a range."""
    query = f"SELECT 1 FROM shard_range WHERE {_IS_RECLAIMABLE} LIMIT 1"
    return connection.execute(query, (cutoff.internal,)).fetchone() is not None


def reclaim(connection: Connection, cutoff: Timestamp) -> None:
    """Removes the ranges that were deleted before `cutoff`, except the container's own range."""
    connection.execute(f"DELETE FROM shard_range WHERE {_IS_RECLAIMABLE}", (cutoff.internal,))


def _own_name(connection: Connection) -> str:
    return str(connection.execute(f"SELECT {_OWN_NAME}").fetchone()[0])


def _table(connection: Connection) -> dict[str, ShardRange]:
    """Returns all rows by name, with any duplicates merged."""
    table: dict[str, ShardRange] = {}
    for item in map(ShardRange._make, connection.execute(_SELECT)):
        table[item.name] = merge_shard(table.get(item.name), item)
    return table


def _store(connection: Connection, rows: Sequence[ShardRange]) -> None:
    """Replaces rows. Names have no index, so the table is scanned once for all of them."""
    names = [item.name for item in rows]
    for start in range(0, len(names), _NAMES_PER_STATEMENT):
        some = names[start : start + _NAMES_PER_STATEMENT]
        connection.execute(f"DELETE FROM shard_range WHERE name IN ({', '.join('?' * len(some))})", some)
    connection.executemany(_INSERT, rows)


def _counts(item: ShardRange) -> tuple[int, int, int]:
    return item.object_count, item.bytes_used, item.unlisted_count


def _state_key(item: ShardRange) -> tuple[str, int]:
    return item.state_timestamp, item.state


def _reportable(item: ShardRange) -> tuple[object, ...]:
    return item.object_count, item.bytes_used, item.tombstones, item.state, item.epoch, item.deleted
