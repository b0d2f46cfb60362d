"""Shard ranges, which map the rows of a container that is too large for one database to other containers.

    > GET /device/partition/account/container?states=listing
    > X-Backend-Record-Type: shard                       list ranges instead of objects
    > X-Backend-Record-Shard-Format: namespace           only name, lower and upper; by default, all fields
    > X-Backend-Override-Deleted: true                   respond even if the container is deleted

    < 200, X-Backend-Record-Type: shard; the format is echoed
    < a JSON list of ranges

    > PUT /device/partition/account/container            a report of ranges
    > X-Backend-Record-Type: shard
    > X-Backend-Objstore-Counts-Only: yes                update only the counts, and only of ranges that are stored
    > a JSON list of ranges

    < 202; 404 if the container does not exist
    < X-Objstore-Later                                   a managed root has kept other counts, with this timestamp
    < a JSON list of names                               the reported shards that have left a managed root's map

    > GET /device/partition/account/container?marker=…   the rows that are still in a sharded container, in both files
    > X-Backend-Record-Type: objstore-row                limit, marker, end_marker, prefix and reverse apply

    < 200, X-Backend-Record-Type: objstore-row
    < a JSON list of rows as in an UPDATE (container_update.py), tombstones included

`states` is a comma-separated list of state names. The aliases `listing`, `updating` and `auditing` select the ranges
that are read, written and audited. marker, end_marker and reverse work as for objects.

A range covers lower < name <= upper, where '' is unbounded. `timestamp` versions lower, upper and deleted;
`meta_timestamp` versions the counts; and `state_timestamp` versions state and epoch. A container's own range is the one
with the container's name. In a bucket, the bounds apply to the key of an entry (core/entry_bounds.py).

`object_count` counts all live rows. A negative `tombstones` means unknown, and a value below -1 states how
many of these rows are not listed.
"""

import json
from collections.abc import Iterable, Mapping
from enum import IntEnum
from typing import Any, NamedTuple

from objstore.core.entry_bounds import routing_name, stored_bounds
from objstore.core.errors import BadRequest
from objstore.core.http.headers import is_true, title
from objstore.core.names import SHARDS_PREFIX
from objstore.core.timestamp import Timestamp
from objstore.core.wire.container_info import RECORD_TYPE
from objstore.core.wire.header_values import Header

_FORMAT = "x-backend-record-shard-format"
_COUNTS_ONLY = "x-backend-objstore-counts-only"
ROWS = "objstore-row"
WANTS_ROWS, OF_RANGES = (title(RECORD_TYPE), ROWS), (title(RECORD_TYPE), "shard")
BOUNDS_ONLY, COUNTS_ONLY = (title(_FORMAT), "namespace"), (title(_COUNTS_ONLY), "yes")
_INTEGERS = ("object_count", "bytes_used", "deleted", "state", "reported", "tombstones")


class ShardState(IntEnum):
    FOUND = 10
    CREATED = 20
    CLEAVED = 30
    ACTIVE = 40
    SHRINKING = 50
    SHARDING = 60
    SHARDED = 70
    SHRUNK = 80


UPDATING = frozenset({ShardState.CREATED, ShardState.CLEAVED, ShardState.ACTIVE, ShardState.SHARDING})
LISTING = frozenset({ShardState.CLEAVED, ShardState.ACTIVE, ShardState.SHRINKING, ShardState.SHARDING})
AUDITING = UPDATING | {ShardState.SHARDED, ShardState.SHRINKING, ShardState.SHRUNK}
IN_USE = UPDATING | LISTING
"""States of a range whose shard may hold current rows."""
MOVING_OUT = frozenset({ShardState.SHRINKING, ShardState.SHRUNK, ShardState.SHARDING, ShardState.SHARDED})
"""States of a container's own range in which its rows belong in other containers."""


class ShardRange(NamedTuple):
    """A shard range, with the columns of the container's table. Timestamps are in normal form."""

    name: str
    timestamp: str
    lower: str
    upper: str
    object_count: int
    bytes_used: int
    meta_timestamp: str
    deleted: int
    state: int
    state_timestamp: str
    epoch: str | None
    reported: int
    tombstones: int

    @property
    def unlisted_count(self) -> int:
        """The rows in object_count that are noncurrent entries, or current ones that are not shown."""
        return max(-1 - self.tombstones, 0)

    def with_counts(self, object_count: int, bytes_used: int, unlisted_count: int) -> ShardRange:
        tombstones = -1 - unlisted_count if unlisted_count else max(self.tombstones, -1)
        return self._replace(object_count=object_count, bytes_used=bytes_used, tombstones=tombstones)

    def with_stored_bounds(self) -> ShardRange:
        """Returns the range with bounds that can be compared with the stored names of entries."""
        lower, upper = stored_bounds(self.name, self.lower, self.upper)
        return self._replace(lower=lower, upper=upper)

    def covers(self, name: str) -> bool:
        name = routing_name(self.name, name)
        return self.lower < name and (not self.upper or name <= self.upper)

    def overlaps(self, after: str, before: str) -> bool:
        """Returns whether the range may contain a name between `after` and `before`, where '' is unbounded."""
        return (not self.upper or self.upper > after) and (not before or self.lower < before)

    @property
    def order(self) -> tuple[bool, str, int, str, str]:
        """The sort key, which orders by upper bound and puts unbounded ranges last."""
        return (not self.upper, self.upper, self.state, self.lower, self.name)


def shard_range_of(item: Any) -> ShardRange:
    """Parses a JSON object, in which missing numbers have defaults. Raises BadRequest."""
    if not isinstance(item, Mapping):
        raise BadRequest("Invalid shard range: not an object")
    try:
        times = {key: Timestamp.parse(item[key]).normal for key in ("timestamp", "meta_timestamp", "state_timestamp")}
        epoch = item.get("epoch")
        numbers = {key: int(item.get(key, -1 if key == "tombstones" else 0)) for key in _INTEGERS}
        texts = {key: str(item[key]) for key in ("name", "lower", "upper")}
        for text in texts.values():
            text.encode()
        ShardState(numbers["state"])
        fields: dict[str, Any] = {**times, **numbers, **texts}
        return ShardRange(**fields, epoch=None if epoch is None else Timestamp.parse(epoch).normal)
    except (KeyError, ValueError, TypeError, AttributeError) as error:
        raise BadRequest(f"Invalid shard range: {error!r}") from None


def encode(ranges: Iterable[ShardRange]) -> bytes:
    return json.dumps([item._asdict() for item in ranges]).encode()


def decode(body: bytes) -> list[ShardRange]:
    """Parses the ranges in the body of a response. Raises BadRequest."""
    try:
        return [shard_range_of(item) for item in json.loads(body)]
    except (ValueError, TypeError) as error:
        raise BadRequest(f"Invalid shard ranges: {error!r}") from None


def removed_in(body: bytes) -> list[str]:
    """Parses the response to a report of counts. Only a managed root names shards in it."""
    try:
        found = json.loads(body)
    except ValueError, RecursionError:
        return []
    return [name for name in found if isinstance(name, str)] if isinstance(found, list) else []


def may_hold_rows(name: str, root: str) -> bool:
    """Returns whether the container `name` is `root` or could be one of its shards. Both are account/container.

    A range that names a container of another account is never followed.
    """
    account, _, container = name.partition("/")
    is_shard = account == f"{SHARDS_PREFIX}{root.partition('/')[0]}" and container != "" and "/" not in container
    return is_shard or name == root


def is_counts_only(header: Header) -> bool:
    return is_true(header(_COUNTS_ONLY))


def wants_rows(header: Header) -> bool:
    return header(RECORD_TYPE) == ROWS


def is_of_ranges(header: Header) -> bool:
    """Returns whether a GET requests ranges, or a PUT carries them."""
    return (header(RECORD_TYPE) or "").lower() == "shard"


def overrides_deleted(header: Header) -> bool:
    return is_true(header("x-backend-override-deleted")) and bool(header(RECORD_TYPE))


class RangeFormat(NamedTuple):
    """The format of a response with ranges. is_full includes all fields."""

    is_full: bool

    @classmethod
    def to(cls, header: Header) -> RangeFormat:
        return cls((header(_FORMAT) or "full").lower() != "namespace")

    def headers(self) -> dict[str, str]:
        return {RECORD_TYPE: "shard", _FORMAT: "full" if self.is_full else "namespace"}

    def encode(self, ranges: Iterable[ShardRange]) -> bytes:
        return json.dumps([self._item(item) for item in ranges]).encode()

    def _item(self, item: ShardRange) -> Mapping[str, Any]:
        if not self.is_full:
            return {"name": item.name, "lower": item.lower, "upper": item.upper}
        return {**item._asdict(), "last_modified": Timestamp.parse(item.timestamp).isoformat}


def states_of(parameter: str) -> tuple[frozenset[int], bool, bool]:
    """Parses a `states` parameter, where an empty value selects any state. Raises BadRequest for an unknown state.

    Returns the states, whether the container's own range is included, and whether that range fills gaps.
    """
    chosen: set[int] = set()
    with_own = fill = False
    for name in parameter.split(",") if parameter else ():
        match name.strip().lower():
            case "listing":
                chosen, fill = chosen | LISTING, True
            case "updating":
                chosen, fill = chosen | UPDATING, True
            case "auditing":
                chosen, with_own = chosen | AUDITING, True
            case single if single.upper() in ShardState.__members__:
                chosen.add(ShardState[single.upper()])
            case other:
                raise BadRequest(f"Bad state {other!r}")
    return frozenset(chosen), with_own, fill
