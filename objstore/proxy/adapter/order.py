"""The order of a write among the other writes of its name, and the timestamp that expresses it.

Timestamps come from clocks that may be wrong, so each order names the stored write that it has to follow.
"""

from dataclasses import dataclass
from random import randrange

from objstore.core.replicas import EXPIRY_OFFSET, JITTER_OFFSETS, postponed_tombstone
from objstore.core.timestamp import TICKS_PER_SECOND, Timestamp
from objstore.core.version_names import BACKDATE_MAX_S, backdated_timestamp, follow_up_timestamp
from objstore.runtime.clock import Clock

_JITTER_TICKS = 2000
"""The most by which an id exceeds its predecessor when the clock is behind: 20 ms. On average that is about the time of
a write, so the ids of a busy object do not run ahead of the clock."""
REPLICA_BACKDATE_S = 900.0
"""The greatest age of a tombstone for another cluster's deletion. It must reach every drive before it is reclaimed."""


@dataclass(frozen=True, slots=True)
class Exactly:
    """The write keeps a timestamp that already exists, such as that of the original of a copy."""

    stamp: Timestamp


@dataclass(frozen=True, slots=True)
class AsNewVersion:
    """The write has the id of a new version as its timestamp. It is superseded if another write has that id too."""

    stamp: Timestamp


@dataclass(frozen=True, slots=True)
class Correcting:
    """The write directly follows the change `after`, so that an upload that ends in the meantime wins.

    most_s: The most by which a tombstone may be backdated.
    """

    after: Timestamp
    most_s: float = BACKDATE_MAX_S


@dataclass(frozen=True, slots=True)
class Replicating:
    """The write has the `time` that another cluster gave it, unless it must be later to follow the change `after`.

    keeps_position: The offset of a later timestamp records `time`, which so remains the position of a null entry.
    """

    time: Timestamp
    after: Timestamp
    keeps_position: bool = False

    def earliest(self, clock: Clock, *, is_deletion: bool) -> Timestamp:
        following = Timestamp(self.after.ticks + 1)
        return backdated_timestamp(following, clock.now(), REPLICA_BACKDATE_S) if is_deletion else following

    def keeps_time(self, clock: Clock, *, is_deletion: bool) -> bool:
        return self.time >= self.earliest(clock, is_deletion=is_deletion)


@dataclass(frozen=True, slots=True)
class Expiring:
    """The tombstone supersedes the change `changed`, but no upload that is in progress.

    most_s: The most by which the tombstone may be backdated.
    clock: The lifecycle daemon's clock, which is never ahead of the other nodes.
    is_marked: The offset shows that a lifecycle rule has left the tombstone.
    """

    changed: Timestamp
    most_s: float
    clock: Clock
    is_marked: bool = False


Order = Exactly | AsNewVersion | Correcting | Replicating | Expiring | None
"""With None, the write follows all writes that have ended. The proxy finds its timestamp."""


def timestamp_for(order: Order, clock: Clock, *, is_deletion: bool) -> Timestamp | None:
    """Returns the timestamp of a write, or None if that is left to the proxy."""
    if isinstance(order, Expiring):
        stamp = backdated_timestamp(follow_up_timestamp(order.changed), order.clock.now(), order.most_s)
        return Timestamp(stamp.ticks, stamp.offset | EXPIRY_OFFSET) if order.is_marked else stamp
    if isinstance(order, Replicating):
        earliest = order.earliest(clock, is_deletion=is_deletion)
        if is_deletion:
            return postponed_tombstone(order.time, earliest)
        # Two transfers of one version get different timestamps, because they are encrypted with different keys.
        if order.keeps_position and order.time < earliest:
            # This offset has no room for a random part, so the clock tells a retry apart. The write is conditional.
            return postponed_tombstone(order.time, max(earliest, Timestamp(clock.now().ticks - TICKS_PER_SECOND)))
        return Timestamp(max(order.time, earliest).ticks, randrange(2, JITTER_OFFSETS))
    if not isinstance(order, Correcting):
        return None if order is None else order.stamp
    # Concurrent callers get different offsets, because replicas would keep different writes with one timestamp. The
    # offset does not accumulate, because its upper half belongs to moves (backend/consistency/object_forms.py).
    stamp = Timestamp(order.after.ticks + 1, randrange(2, JITTER_OFFSETS))
    if not is_deletion:
        return stamp
    return Timestamp(backdated_timestamp(stamp, clock.now(), order.most_s).ticks, stamp.offset)


def next_version_id(last_change: Timestamp, now: Timestamp) -> Timestamp:
    """Returns the id for a version that follows a change. The jitter gives concurrent writes different ids."""
    return now if now > last_change else Timestamp(last_change.ticks + randrange(1, _JITTER_TICKS))
