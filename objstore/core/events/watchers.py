"""The clients that listen to the events of a bucket or an account, and the mark that makes writers look for them.

A mark is the item WATCHED in the system metadata of the bucket or the account: the time at which it ends, a hyphen and
a random part. Every new watcher changes it, so that no writer goes on using a list of watchers without the new one.
See doc/decisions/0036-events.md.
"""

from collections.abc import Mapping
from typing import NamedTuple

from objstore.core.events import rules
from objstore.core.events.record import ObjectEvent

WATCHED = "objstore-watched"
WATCH_LEASE_S = 60.0
"""The time for which a watcher gets events unless its proxy renews it."""
BUCKET_CREATED, BUCKET_REMOVED = "BucketCreated:*", "BucketRemoved:*"
WATCH_TYPES: Mapping[str, frozenset[str]] = {
    **rules.EVENT_TYPES,
    **{f"s3:{name}": frozenset({name}) for name in (BUCKET_CREATED, BUCKET_REMOVED)},
}
"""The event types that a watcher can name, each with the events that it covers."""
_AS_REMOVAL = {rules.EXPIRED: rules.DELETE, rules.EXPIRED_MARKER: rules.MARKER}


class EventWatcher(NamedTuple):
    """One listening client.

    bucket: The bucket, or "" for all buckets of the account.
    events: The names of the events that it wants.
    inbox: The inbox of the worker that serves the client (core/wire/event_queue.py).
    until_s: The end of its lease, in Unix seconds.
    """

    account: str
    bucket: str
    events: tuple[str, ...]
    prefix: str = ""
    suffix: str = ""
    id: str = ""
    inbox: str = ""
    until_s: float = 0.0

    def seen(self, event: ObjectEvent) -> ObjectEvent | None:
        """Returns an event as the watcher gets it, or None if the watcher does not want it.

        MinIO reports an expiration as a removal, and `mc mirror --watch` listens only for that.
        """
        if event.account != self.account or self.bucket not in ("", event.bucket):
            return None
        if not (event.key.startswith(self.prefix) and event.key.endswith(self.suffix)):
            return None
        if event.name in self.events:
            return event
        removal = _AS_REMOVAL.get(event.name, "")
        return event._replace(name=removal) if removal in self.events else None


def watch_mark(until_s: float, unique: str) -> str:
    return f"{int(until_s)}-{unique}"


def marked_until_s(marks: str) -> int:
    """Returns the time at which the last of some marks ends, or 0. Spaces separate the marks."""
    ends = (mark.partition("-")[0] for mark in marks.split())
    return max((int(end) for end in ends if end.isdecimal()), default=0)


def marks_in(sysmeta: Mapping[str, str], now_s: float) -> str:
    """Returns the marks in system metadata, or "" if all have ended."""
    marks = sysmeta.get(WATCHED, "")
    return marks if marks and marked_until_s(marks) > now_s else ""
