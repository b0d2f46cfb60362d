"""The periods for which a bucket may have lost versions to its lifecycle rules or its trash.

A read by time would return an older version in the place of a lost one, so it is refused within such a gap. The daemon
records a gap before it removes a version. The present rules imply further ones, because an earlier release, another
site or the source of an import may have applied them without a record here.
"""

import hashlib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple
from urllib.parse import quote, unquote

from objstore.core.lifecycle.rules import DAY_S, LifecycleRule, LifecycleRules, stored_lifecycle
from objstore.core.lifecycle.trash import Trash, stored_trash

_STORED = "objstore-history-gap"
"""The name of the system metadata with a gap of all keys, and the beginning of the other gaps' names."""
_STORED_MAX, _PREFIX_CHARACTERS = 8, 40


class HistoryGap(NamedTuple):
    """Keys with this prefix may have lost a version that was current between two Unix times."""

    since_s: float
    until_s: float
    prefix: str

    def dump(self) -> str:
        return f"{self.since_s:.5f} {self.until_s:.5f} {quote(self.prefix)}".rstrip()

    @classmethod
    def parse(cls, text: str) -> HistoryGap:
        since, until, *prefix = text.split()
        return cls(float(since), float(until), unquote("".join(prefix)))

    def covers(self, other: HistoryGap) -> bool:
        return self.since_s <= other.since_s and other.until_s <= self.until_s and other.prefix.startswith(self.prefix)


def gap_at(sysmeta: Mapping[str, str], at_s: float, now_s: float, name: str, *, is_prefix: bool) -> HistoryGap | None:
    """Returns the gap that ends last among those that affect a key, or any key with a prefix, at a time."""
    found = (
        gap
        for gap in (*_recorded(sysmeta).values(), *_implied(sysmeta, now_s, name))
        if gap.since_s <= at_s < gap.until_s
        if name.startswith(gap.prefix) or (is_prefix and gap.prefix.startswith(name))
    )
    return max(found, key=lambda gap: gap.until_s, default=None)


def record_of(
    sysmeta: Mapping[str, str], rules: Sequence[LifecycleRule], trash: Trash | None, lost_s: float, now_s: float
) -> tuple[str, HistoryGap] | None:
    """Returns the item to store, if any, before one of these rules removes a version that was current until `lost_s`.

    The gap reaches as far as the rules' days do, so that the other removals of a pass need no further change. Without
    days, it reaches ahead by a tenth of its age.
    """
    days, recorded = min(rule.noncurrent_days or 0 for rule in rules), _recorded(sysmeta)
    prefix = min((rule.prefix or "" for rule in rules), key=len)[:_PREFIX_CHARACTERS]
    since_s = trash.since_s if trash is not None and all(map(trash.is_own, rules)) else 0.0
    needed = HistoryGap.parse(HistoryGap(since_s, lost_s, prefix).dump())
    if any(gap.covers(needed) for gap in recorded.values()):
        return None
    until_s = max(lost_s, now_s - days * DAY_S if days else lost_s + (now_s - lost_s) / 10)
    name = f"{_STORED}-{hashlib.sha256(f'{days} {since_s} {prefix}'.encode()).hexdigest()[:12]}"
    if name in recorded or len(recorded) < _STORED_MAX:
        return name, needed._replace(until_s=until_s)
    return _STORED, HistoryGap(0.0, until_s, "")


def _recorded(sysmeta: Mapping[str, str]) -> dict[str, HistoryGap]:
    return {name: HistoryGap.parse(text) for name, text in sysmeta.items() if name.startswith(_STORED)}


def _implied(sysmeta: Mapping[str, str], now_s: float, name: str) -> Iterator[HistoryGap]:
    with suppress(ValueError):  # The daemon cannot apply such settings either.
        stored, trash = stored_lifecycle(sysmeta) or LifecycleRules(()), stored_trash(sysmeta)
        for rule in stored.enabled if trash is None else trash.extended(stored.enabled):
            if rule.noncurrent_days:
                yield HistoryGap(0.0, now_s - rule.noncurrent_days * DAY_S, rule.prefix or "")
        if trash is not None and trash.is_on and not trash.yields_to(stored.for_key(name)):
            yield HistoryGap(trash.since_s, now_s - trash.days * DAY_S, "")
