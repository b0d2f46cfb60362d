"""The durable state of replication as values. See doc/formats/bucket-replication.md.

A flow is the replication of one bucket to one destination.
"""

import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from objstore.core.bucket_replication.rules import Destination, ReplicationRule, ReplicationRules
from objstore.core.bucket_replication.status import BucketComparison
from objstore.core.entries import entry_name
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import NULL


@dataclass(frozen=True, slots=True)
class ReplicationFlow:
    """The registration of a flow.

    id: It differs each time that the bucket gets the destination, and a later one sorts after an earlier one.
    endpoint: That of the target, or "" while there is no such target. Progress says nothing about another endpoint.
    floor: The cursors of the rows that existed then.
    since_s: The latest since_s of the first rules.
    settled: The selections of those rules that want no existing objects, and so need no first copy.
    resync, verification: The ids of the last requests, or "".
    """

    id: str
    account: str
    bucket: str
    target: str
    target_bucket: str
    endpoint: str
    floor: Mapping[str, int]
    since_s: float
    settled: Sequence[str] = ()
    resync: str = ""
    verification: str = ""

    @property
    def destination(self) -> Destination:
        return Destination(self.target, self.target_bucket)

    def rules_in(self, rules: ReplicationRules | None) -> ReplicationRules:
        """Returns those of the bucket's rules that lead to this destination."""
        return ReplicationRules(each for each in (rules.rules if rules else ()) if each.destination == self.destination)


@dataclass(frozen=True, slots=True)
class LaneProgress:
    """The statement that the rows of some lanes, up to the cursors, are delivered, unwanted or in the backlog.

    A statement stays true, so a reader may use any of them. That with the greatest serial number is the best.

    point_s: The rows include all changes that were acknowledged before this time.
    disabled: The ids of the rules that were disabled while rows were passed.
    paused, paused_point_s: The cursors and the time at which the first of them was disabled.
    error: The reason why the cursors cannot advance, or "".
    sent_count, sent_bytes: What the destination has accepted. They are estimates once lanes have changed hands.
    """

    lanes: int
    cursors: Mapping[str, int]
    point_s: float | None = None
    disabled: Sequence[str] = ()
    paused: Mapping[str, int] = field(default_factory=dict)
    paused_point_s: float | None = None
    error: str = ""
    sent_count: int = 0
    sent_bytes: int = 0
    serial: int = 0

    @property
    def needed(self) -> Mapping[str, int]:
        """The cursors after which a rule may still need rows."""
        return self.paused if self.disabled else self.cursors

    @property
    def needed_point_s(self) -> float | None:
        return self.paused_point_s if self.disabled else self.point_s

    def reduced(self, lanes: int) -> LaneProgress:
        share = (self.lanes & lanes).bit_count() / self.lanes.bit_count()
        sent_count, sent_bytes = round(self.sent_count * share), round(self.sent_bytes * share)
        return replace(self, lanes=self.lanes & lanes, sent_count=sent_count, sent_bytes=sent_bytes)

    def under(self, rules: ReplicationRules) -> LaneProgress:
        """Returns the progress for the current rules. A rule that is enabled again gets the rows that it has missed."""
        disabled = [rule.id for rule in rules.rules if not rule.is_enabled]
        if disabled == list(self.disabled):
            return self
        now = replace(
            self, disabled=disabled, paused=self.needed if disabled else {}, paused_point_s=self.needed_point_s
        )
        # A rule that is gone may have been renamed.
        is_resumed = not set(self.disabled) <= set(disabled)
        return replace(now, cursors=self.paused, point_s=self.paused_point_s) if is_resumed else now


class Nomination(NamedTuple):
    """A version that may have to be sent. Only a read of the version decides that.

    written, changed: The timestamps of the data and of the last change in its row, or "" if a comparison has found it.
    is_new: The change counts as made while the rules applied, whatever its time.
    """

    key: str
    version_id: str
    size_bytes: int = 0
    written: str = ""
    changed: str = ""
    is_deleted: bool = False
    is_new: bool = True

    @property
    def row_name(self) -> str:
        """The name of the version's row in its bucket."""
        return self.key if self.version_id == NULL else entry_name(self.key, Timestamp.parse(self.version_id))


@dataclass(frozen=True, slots=True)
class BacklogEntry:
    """A nomination that the cursors have passed before it was delivered.

    point_s: The recovery point that the entry does not spoil.
    reason: Why it has failed, or "" if it is only waiting.
    due_s: The time of the next attempt.
    serial: The timestamp of its row, in ticks.
    """

    nomination: Nomination
    point_s: float | None
    reason: str = ""
    attempts: int = 0
    due_s: float = 0.0
    serial: int = 0


@dataclass(frozen=True, slots=True)
class RepairState:
    """The running or last comparison that copies what is missing.

    goal: The selections of the rules, and the id of the resync, for which it runs.
    done: Those for which a comparison has ended.
    """

    comparison: BucketComparison
    goal: Sequence[str] = ()
    done: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class CopierHeartbeat:
    """What one node's daemon is doing.

    process: A random id, so that the removal of an earlier process's row cannot hide this one's.
    serial: The time in ticks. Other nodes only watch whether it changes.
    lanes: The lanes on which it works, by flow id.
    busy: The flows that all nodes should share.
    sending: The targets with a bandwidth limit to which it is sending.
    """

    process: str
    serial: int
    lanes: Mapping[str, int] = field(default_factory=dict)
    busy: Sequence[str] = ()
    sending: Sequence[str] = ()


def selection_of(rule: ReplicationRule) -> str:
    """Returns a digest of what a rule selects from the stored versions."""
    since_s = 0.0 if rule.copies_existing else rule.since_s
    selection = rule.prefix or "", rule.tags, rule.priority, rule.form, rule.copies_markers, since_s
    text = ascii(selection) + (" without KMS" if rule.skips_kms_objects else "")
    return hashlib.blake2b(text.encode(), digest_size=6).hexdigest()


def uncompared(flow: ReplicationFlow, rules: ReplicationRules, repair: RepairState | None) -> set[str]:
    """Returns the selections of the enabled rules, and the id of a resync, that await the end of a comparison."""
    wanted = {*map(selection_of, rules.enabled), flow.resync} - {""}
    return wanted.difference(repair.done if repair else flow.settled)


def earliest_point_s(points: Sequence[float | None]) -> float | None:
    known = [each for each in points if each is not None]
    return min(known) if len(known) == len(points) else None
