"""The notification rules of a bucket, which are stored in its system metadata.

The S3 API validates and stores the rules (proxy/s3/operations/notifications.py). No two rules with the same target
overlap, so a target gets an event at most once.
"""

import json
from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import NamedTuple

from objstore.core.events.targets import target_name_in
from objstore.core.long_values import joined, piece_names

NOTIFICATIONS = "objstore-notifications"
"""The name of the rules in the container's system metadata. A bucket without rules has no such item."""
PUT, POST, COPY = "ObjectCreated:Put", "ObjectCreated:Post", "ObjectCreated:Copy"
COMPLETE = "ObjectCreated:CompleteMultipartUpload"
DELETE, MARKER = "ObjectRemoved:Delete", "ObjectRemoved:DeleteMarkerCreated"
EXPIRED, EXPIRED_MARKER = "LifecycleExpiration:Delete", "LifecycleExpiration:DeleteMarkerCreated"
CREATED_EVENTS = (PUT, POST, COPY, COMPLETE)
GET, HEAD, ATTRIBUTES = "ObjectAccessed:Get", "ObjectAccessed:Head", "ObjectAccessed:Attributes"
RETENTION, LEGAL_HOLD = "ObjectAccessed:GetRetention", "ObjectAccessed:GetLegalHold"
_ACCESS_EVENTS = (GET, HEAD, ATTRIBUTES, RETENTION, LEGAL_HOLD)
"""These are an extension of MinIO's."""
_EVENTS = (*CREATED_EVENTS, DELETE, MARKER, EXPIRED, EXPIRED_MARKER, *_ACCESS_EVENTS)
EVENT_TYPES: Mapping[str, frozenset[str]] = {
    **{
        f"s3:{group}:*": frozenset(name for name in _EVENTS if name.startswith(group))
        for group in ("ObjectCreated", "ObjectRemoved", "LifecycleExpiration", "ObjectAccessed")
    },
    **{f"s3:{name}": frozenset({name}) for name in _EVENTS},
}
"""The event types that a rule can name, each with the events that it covers."""


class NotificationRule(NamedTuple):
    """One rule.

    arn: The target's ARN, as the client wrote it.
    types: Keys of EVENT_TYPES.
    prefix, suffix: The conditions on the key, or None if the rule has none.
    form: The kind of the rule's XML element: Queue, Topic or CloudFunction. It has no effect.
    """

    id: str
    arn: str
    types: tuple[str, ...]
    prefix: str | None = None
    suffix: str | None = None
    form: str = "Queue"

    @property
    def target(self) -> str:
        return target_name_in(self.arn) or ""

    @property
    def events(self) -> frozenset[str]:
        return _events_of(self.types)

    def matches(self, event: str, key: str) -> bool:
        return key.startswith(self.prefix or "") and key.endswith(self.suffix or "") and event in self.events

    def overlaps(self, other: NotificationRule) -> bool:
        """Returns whether both rules would send some event to the same target."""
        short_prefix, long_prefix = sorted((self.prefix or "", other.prefix or ""), key=len)
        short_suffix, long_suffix = sorted((self.suffix or "", other.suffix or ""), key=len)
        shares_keys = long_prefix.startswith(short_prefix) and long_suffix.endswith(short_suffix)
        return shares_keys and self.target == other.target and not self.events.isdisjoint(other.events)

    def repeats(self, other: NotificationRule) -> bool:
        """Returns whether the other rule already sends all of this rule's events to its target."""
        has_keys = (self.prefix or "").startswith(other.prefix or "") and (self.suffix or "").endswith(
            other.suffix or ""
        )
        return has_keys and self.target == other.target and self.events <= other.events


def dump_notification_rules(rules: Sequence[NotificationRule]) -> str:
    """Returns the text to store, which is empty if there are no rules."""
    return json.dumps([rule._asdict() for rule in rules], separators=(",", ":")) if rules else ""


def stored_notification_rules(sysmeta: Mapping[str, str]) -> tuple[NotificationRule, ...]:
    """Returns the rules in a container's system metadata. Raises ValueError if they are damaged."""
    first = sysmeta.get(NOTIFICATIONS)
    if not first:
        return ()
    return _parsed(tuple((name, sysmeta.get(name, "")) for name in piece_names(NOTIFICATIONS, first)))


def matching_rules(sysmeta: Mapping[str, str], event: str, key: str) -> list[NotificationRule]:
    """Returns the rules that an event matches. Raises ValueError if the stored rules are damaged."""
    return [rule for rule in stored_notification_rules(sysmeta) if rule.matches(event, key)]


@lru_cache(maxsize=256)
def _events_of(types: tuple[str, ...]) -> frozenset[str]:
    return frozenset[str]().union(*(EVENT_TYPES.get(name, ()) for name in types))


@lru_cache(maxsize=256)
def _parsed(pieces: tuple[tuple[str, str], ...]) -> tuple[NotificationRule, ...]:
    try:
        items = json.loads(joined(NOTIFICATIONS, dict(pieces)) or "[]")
        return tuple(NotificationRule(**{**item, "types": tuple(item["types"])}) for item in items)
    except (TypeError, KeyError) as error:
        raise ValueError(f"unexpected structure: {error}") from None
