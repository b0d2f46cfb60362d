"""The rows of the account .events, which holds the targets of events and a queue for each of them.

The rows have no objects. Their content is JSON in the etag column, which a removal clears.

    container       row                          content
    targets         target/NAME                  an EventTarget
    targets         report/NAME                  a DeliveryReport
    queue-NAME      1795238402.12345-RANDOM      an ObjectEvent; the content type tells an intent from an event
    watchers        ACCOUNT/ID                   an EventWatcher
    queue-.inboxes  INBOX/1795238402.12345-RANDOM    an ObjectEvent for the watchers of one proxy worker

An entry of a queue is written as an intent before its change, and is overwritten with the event afterwards. The
timestamps of its states follow from the one in its name, so that no clock decides between them:

    +0  intent      +1  intent withdrawn or recovered      +2  event      +3 or later  event delivered

An event therefore supersedes the withdrawal of its intent. See doc/decisions/0036-events.md.
"""

import json
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, field
from typing import Any, NamedTuple

from objstore.core.events.record import ObjectEvent
from objstore.core.events.targets import EventTarget
from objstore.core.events.watchers import WATCH_LEASE_S, EventWatcher
from objstore.core.timestamp import Timestamp
from objstore.core.wire.container_update import ContainerUpdate

EVENTS_ACCOUNT = ".events"
REGISTRY = "targets"
WATCHERS = "watchers"
INBOXES = ".inboxes"
"""Takes the place of a target's name for the queue that all inboxes share. No target can have this name."""
_INTENT, _EVENT, _JSON = "application/x-event-intent", "application/x-event", "application/json"
_POLICY = 0
AUDIT_BATCH = "application/x-audit-batch"
"""The content type of an entry that holds lines of the audit log instead of an event (audit_batch.py)."""


class DeliveryReport(NamedTuple):
    """The last sign of life of the daemon that delivers a target's events. `error` is its last failure, or ""."""

    node: str
    at_s: float
    error: str = ""


@dataclass(frozen=True, slots=True)
class TargetRegistry:
    """The content of the container `targets`, by target name. It includes removed targets."""

    targets: dict[str, EventTarget] = field(default_factory=dict)
    reports: dict[str, DeliveryReport] = field(default_factory=dict)

    @property
    def live(self) -> dict[str, EventTarget]:
        return {name: target for name, target in self.targets.items() if not target.is_removed}


class QueuedEvent(NamedTuple):
    """An entry of a queue. `event` is None if this release cannot read the entry, or if it has `audit_batch`."""

    target: str
    name: str
    event: ObjectEvent | None
    is_intent: bool = False
    audit_batch: str = ""

    @property
    def queued_at(self) -> Timestamp:
        return Timestamp.parse(self.name.rpartition("/")[2].partition("-")[0])

    def row(self) -> ContainerUpdate:
        assert self.event is not None
        at = Timestamp(self.queued_at.ticks + (0 if self.is_intent else 2))
        kind = _INTENT if self.is_intent else _EVENT
        return _row(queue_of(self.target), self.name, at, self.event._asdict(), kind)

    def removal(self, now: Timestamp) -> ContainerUpdate:
        ticks = self.queued_at.ticks
        # The tombstone of an old event gets the current time, or it would be reclaimed before every replica has it.
        at = Timestamp(ticks + 1 if self.is_intent else max(ticks + 3, now.ticks))
        return ContainerUpdate("DELETE", EVENTS_ACCOUNT, queue_of(self.target), self.name, _POLICY, at)


def queue_of(target: str) -> str:
    return f"queue-{target}"


def queued_event(target: str, row: Mapping[str, Any]) -> QueuedEvent:
    """Parses a row of a queue's listing."""
    if row["content_type"] == AUDIT_BATCH:
        return QueuedEvent(target, row["name"], None, audit_batch=row["hash"])
    try:
        content = json.loads(row["hash"])
        event = ObjectEvent(**{name: content[name] for name in ObjectEvent._fields if name in content})
    except ValueError, TypeError:
        event = None
    return QueuedEvent(target, row["name"], event, row["content_type"] == _INTENT)


def target_row(target: EventTarget, at: Timestamp) -> ContainerUpdate:
    return _row(REGISTRY, f"target/{target.name}", at, asdict(target))


def report_row(target: str, report: DeliveryReport, at: Timestamp) -> ContainerUpdate:
    return _row(REGISTRY, f"report/{target}", at, report._asdict())


def registry_of(rows: Iterable[Mapping[str, Any]]) -> TargetRegistry:
    """Parses the listing of the registry. Rows and fields of later releases are ignored."""
    registry = TargetRegistry()
    for row in rows:
        kind, _, name = row["name"].partition("/")
        if kind == "target":
            content = json.loads(row["hash"])
            known = {key: content[key] for key in EventTarget.__dataclass_fields__ if key in content}
            known["accounts"] = tuple(content["accounts"])
            registry.targets[name] = EventTarget(**known)
        elif kind == "report":
            content = json.loads(row["hash"])
            registry.reports[name] = DeliveryReport(*(content[key] for key in DeliveryReport._fields))
    return registry


def inbox_entry_name(inbox: str, now: Timestamp, unique: str) -> str:
    return f"{inbox}/{now.normal}-{unique}"


def watcher_row(watcher: EventWatcher) -> ContainerUpdate:
    """Returns the row of a new or renewed watcher. Its timestamp is the beginning of the lease."""
    at = Timestamp.from_seconds(watcher.until_s - WATCH_LEASE_S)
    return _row(WATCHERS, f"{watcher.account}/{watcher.id}", at, watcher._asdict())


def watcher_removal(watcher: EventWatcher, now: Timestamp) -> ContainerUpdate:
    row = watcher_row(watcher)
    at = Timestamp(max(row.timestamp.ticks, now.ticks) + 1)
    return ContainerUpdate("DELETE", EVENTS_ACCOUNT, WATCHERS, row.obj, _POLICY, at)


def watcher_of(row: Mapping[str, Any]) -> EventWatcher:
    """Parses a row of the container of watchers. Fields of later releases are ignored."""
    content = json.loads(row["hash"])
    known = {name: content[name] for name in EventWatcher._fields if name in content}
    return EventWatcher(**{**known, "events": tuple(content["events"])})


def _row(container: str, name: str, at: Timestamp, content: Mapping[str, Any], kind: str = _JSON) -> ContainerUpdate:
    text = json.dumps(content, separators=(",", ":"))
    return ContainerUpdate("PUT", EVENTS_ACCOUNT, container, name, _POLICY, at, 0, kind, text)
