"""A bucket's lifecycle rules as values, and their stored form.

The S3 API validates and stores the rules (proxy/s3/operations/lifecycle.py), and the container-lifecycle daemon applies
them. They are stored in the container's system metadata `objstore-lifecycle`, as a long value (core/long_values.py):

    {"rules": [{"id": "logs", "prefix": "logs/", "days": 30}], "transition_minimum": "all_storage_classes_128K"}

A rule has the fields of LifecycleRule that differ from their defaults. A reader rejects a rule with a field that it
does not know, because the field might narrow what the rule removes.
"""

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, fields
from functools import lru_cache
from typing import Any, Literal, NamedTuple

from objstore.core.long_values import joined, piece_names

STORED = "objstore-lifecycle"
STORED_PIECES_MAX = 20
"""Enough for 1,000 rules with random ids and prefixes. A request between servers may have 128 KiB of headers."""
DAY_S = 86400.0
TRANSITION_MINIMUMS = ("all_storage_classes_128K", "varies_by_storage_class")
"""The values of x-amz-transition-default-minimum-object-size, of which the first is the default."""

FilterForm = Literal["Filter", "And", "Prefix"]


class Transition(NamedTuple):
    """A Transition or a NoncurrentVersionTransition, whose `days` count from the time at which it became noncurrent.

    date_s: Takes the place of `days`, for current versions only.
    kept_versions: NewerNoncurrentVersions.
    """

    storage_class: str
    days: int | None = None
    date_s: int | None = None
    kept_versions: int | None = None

    def due_s(self, since_s: float, day_s: float = DAY_S) -> float:
        """Returns the time at which it is due. With 0 days, that is at once, as in MinIO."""
        if self.date_s is not None:
            return self.date_s
        return midnight_after(since_s, self.days, day_s) if self.days else since_s


@dataclass(frozen=True, slots=True)
class LifecycleRule:
    """One rule. None means that the client left the element out.

    form: The element in which the client wrote the conditions. Terraform expects to read back the same one.
    size_above, size_below: Exclusive bounds, in bytes.
    days, date_s: When the current version expires. The date is in Unix seconds.
    removes_markers: ExpiredObjectDeleteMarker.
    kept_versions: NewerNoncurrentVersions. Without noncurrent_days, older versions are due at once, as in MinIO.
    """

    id: str
    is_enabled: bool = True
    form: FilterForm = "Filter"
    prefix: str | None = None
    tags: tuple[tuple[str, str], ...] = ()
    size_above: int | None = None
    size_below: int | None = None
    days: int | None = None
    date_s: int | None = None
    removes_markers: bool | None = None
    noncurrent_days: int | None = None
    kept_versions: int | None = None
    abort_days: int | None = None
    transitions: tuple[Transition, ...] = ()
    noncurrent_transitions: tuple[Transition, ...] = ()

    @property
    def expires_objects(self) -> bool:
        return self.days is not None or self.date_s is not None

    @property
    def removes_versions(self) -> bool:
        return self.noncurrent_days is not None or self.kept_versions is not None

    @property
    def has_size_filter(self) -> bool:
        return self.size_above is not None or self.size_below is not None

    def matches_size(self, size_bytes: int) -> bool:
        return (self.size_above is None or size_bytes > self.size_above) and (
            self.size_below is None or size_bytes < self.size_below
        )

    def matches_tags(self, tags: Mapping[str, str]) -> bool:
        return all(tags.get(key) == value for key, value in self.tags)

    def expiry_s(self, modified_s: float, day_s: float = DAY_S) -> float | None:
        """Returns the time at which an object that was last modified at `modified_s` expires, or None for never."""
        return self.date_s if self.days is None else midnight_after(modified_s, self.days, day_s)

    def removal_s(self, noncurrent_s: float, day_s: float) -> float:
        """Returns the time at which a version that has been noncurrent since `noncurrent_s` is old enough to remove."""
        return (
            noncurrent_s if self.noncurrent_days is None else midnight_after(noncurrent_s, self.noncurrent_days, day_s)
        )


class LifecycleRules:
    """The rules of one bucket, with an index of the enabled ones by prefix.

    transition_minimum: One of TRANSITION_MINIMUMS.
    """

    def __init__(self, rules: Iterable[LifecycleRule], transition_minimum: str = TRANSITION_MINIMUMS[0]) -> None:
        self.rules = tuple(rules)
        self.transition_minimum = transition_minimum
        self.enabled = tuple(rule for rule in self.rules if rule.is_enabled)
        self._by_prefix: dict[str, list[LifecycleRule]] = {}
        for rule in self.enabled:
            self._by_prefix.setdefault(rule.prefix or "", []).append(rule)
        self._lengths = sorted({len(prefix) for prefix in self._by_prefix})

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, LifecycleRules):
            return False
        return self is other or (self.rules, self.transition_minimum) == (other.rules, other.transition_minimum)

    def __hash__(self) -> int:
        return hash(self.rules)

    def for_key(self, key: str) -> list[LifecycleRule]:
        """Returns the enabled rules whose prefix matches a key."""
        found: list[LifecycleRule] = []
        for length in self._lengths:
            if length > len(key):
                break
            found += self._by_prefix.get(key[:length], ())
        return found

    def first_expiry(
        self, key: str, modified_s: float, size_bytes: int, tags: Mapping[str, str]
    ) -> tuple[float, LifecycleRule] | None:
        """Returns the earliest time at which a rule expires an object, with that rule, or None."""
        found = [
            (at_s, rule)
            for rule in self.for_key(key)
            if (at_s := rule.expiry_s(modified_s)) is not None
            if rule.matches_size(size_bytes) and rule.matches_tags(tags)
        ]
        return min(found, key=lambda pair: pair[0], default=None)

    def first_abort(self, key: str, started_s: float, day_s: float = DAY_S) -> tuple[float, LifecycleRule] | None:
        """Returns the earliest time at which a rule aborts a multipart upload, with that rule, or None."""
        found = [
            (midnight_after(started_s, rule.abort_days, day_s), rule)
            for rule in self.for_key(key)
            if rule.abort_days is not None
        ]
        return min(found, key=lambda pair: pair[0], default=None)

    def dump(self) -> str:
        rules = [
            {each.name: value for each in fields(rule) if (value := getattr(rule, each.name)) != each.default}
            for rule in self.rules
        ]
        content = {"rules": rules, "transition_minimum": self.transition_minimum}
        return json.dumps(content, ensure_ascii=False, separators=(",", ":"))

    @classmethod
    def load(cls, text: str) -> LifecycleRules:
        """Parses the result of dump(). Raises ValueError."""
        try:
            content = json.loads(text)
            return cls(map(_loaded_rule, content["rules"]), content["transition_minimum"])
        except (TypeError, KeyError, AttributeError) as error:
            raise ValueError(f"not a list of lifecycle rules that this release knows: {error}") from None


def midnight_after(start_s: float, days: int, day_s: float = DAY_S) -> float:
    """Adds days to a time and rounds the result up to the next midnight UTC, as S3 does."""
    return (start_s // day_s + days + 1) * day_s


def covering_prefixes(rules: Iterable[LifecycleRule]) -> list[str]:
    """Returns the fewest prefixes, in order, whose listings include every key that one of the rules matches."""
    found: list[str] = []
    for prefix in sorted({rule.prefix or "" for rule in rules}):
        if not (found and prefix.startswith(found[-1])):
            found.append(prefix)
    return found


def stored_lifecycle(sysmeta: Mapping[str, str]) -> LifecycleRules | None:
    """Returns the rules in a container's system metadata, or None. Raises ValueError if they cannot be read."""
    first = sysmeta.get(STORED)
    if not first:
        return None
    return _loaded(tuple([(name, sysmeta.get(name, "")) for name in piece_names(STORED, first)]))


def _loaded_rule(stored: dict[str, Any]) -> LifecycleRule:
    stored["tags"] = tuple((key, value) for key, value in stored.get("tags", ()))
    for name in ("transitions", "noncurrent_transitions"):
        stored[name] = tuple(Transition(*each) for each in stored.get(name, ()))
    return LifecycleRule(**stored)


@lru_cache(maxsize=256)
def _loaded(pieces: tuple[tuple[str, str], ...]) -> LifecycleRules:
    """Parses the rules once, because every S3 read and write of an object in the bucket needs them."""
    return LifecycleRules.load(joined(STORED, dict(pieces)) or "")
