"""The rules for reclaiming tombstones and POSTs without data, which every engine applies.

A tombstone is reclaimed when it has reached the reclaim age, but it ages only while every drive is replicated. The
horizon is the time up to which that is known (replication/horizon.py). Deletions in databases follow the same rule.
"""

import math
from typing import NamedTuple

from objstore.core.timestamp import TICKS_PER_SECOND, Timestamp
from objstore.runtime.confirmed_time import confirmed_s
from objstore.storage.resolve import LiveSet, ObjectFile

RECLAIM_AGE_S = 604_800.0
_SETTLING_MAX_S = 3600.0
_SETTLINGS_BEHIND = 4
"""The horizon of a healthy cluster is up to two settling times and two passes behind. Up to this many, all nodes
reclaim by the clock alone, and therefore at the same moment."""


def settling_s(reclaim_age_s: float) -> float:
    """Returns the least time between the two passes that advance the horizon, in which queued updates are delivered."""
    return min(_SETTLING_MAX_S, reclaim_age_s / (2 * _SETTLINGS_BEHIND))


def retention_s(reclaim_age_s: float, now: Timestamp, horizon_s: float) -> float:
    """Returns the age up to which deletions are kept: the reclaim age, plus the horizon's overdue time."""
    horizon_s = min(horizon_s, confirmed_s(now.seconds))
    return reclaim_age_s + max(0.0, now.seconds - horizon_s - _SETTLINGS_BEHIND * settling_s(reclaim_age_s))


def no_horizon() -> float:
    """The horizon of an engine that has no other replicas to wait for, and reclaims by age alone."""
    return math.inf


class CleaningRules(NamedTuple):
    """The inputs that determine which files have expired.

    now: The wall-clock time.
    reclaim_age_s: How long a tombstone is kept, from retention_s().
    """

    now: Timestamp
    reclaim_age_s: float

    @classmethod
    def of(cls, now: Timestamp, reclaim_age_s: float, horizon_s: float) -> CleaningRules:
        return cls(now, retention_s(reclaim_age_s, now, horizon_s))

    def is_reclaimable(self, file: ObjectFile) -> bool:
        return (self.now.ticks - file.timestamp.ticks) / TICKS_PER_SECOND > self.reclaim_age_s


def reclaimable(live: LiveSet, rules: CleaningRules) -> list[ObjectFile]:
    """Returns the tombstones, and the POSTs and commit markers without data, that are older than the reclaim age.

    A prepared fragment never expires, because it may be what remains of an acknowledged write.
    """
    lone = [marker for marker in live.markers if live.data is None or marker.timestamp != live.data.timestamp]
    is_orphaned = live.data is None and not live.fragments
    candidates = (live.tombstone, *((live.meta, live.content_type_meta) if is_orphaned else ()), *lone)
    return [file for file in candidates if file is not None and rules.is_reclaimable(file)]
