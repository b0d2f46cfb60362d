"""The pure rules for reclaiming tombstones and POSTs without data, which every engine applies."""

from __future__ import annotations

from typing import NamedTuple

from objstore.core.timestamp import TICKS_PER_SECOND, Timestamp
from objstore.storage.resolve import LiveSet, ObjectFile

RECLAIM_AGE_S = 604_800.0


class CleaningRules(NamedTuple):
    """The inputs that determine which files have expired.

    now: The wall-clock time.
    reclaim_age_s: How long a tombstone is kept. It must be the same on every node, or deleted objects can reappear.
    """

    now: Timestamp
    reclaim_age_s: float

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
