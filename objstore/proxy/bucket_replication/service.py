"""The operations on a bucket's replication: its registration, its status, and requests for comparisons."""

import json
import math
import os
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from objstore.backend.consistency.quorum import majority
from objstore.core.bucket_replication.progress import (
    Nomination,
    ReplicationFlow,
    earliest_point_s,
    selection_of,
    uncompared,
)
from objstore.core.bucket_replication.rules import BucketChange, Destination, ReplicationRules, stored_replication
from objstore.core.bucket_replication.status import (
    COMPLETED,
    FAILED,
    FIRST_COPY,
    PENDING,
    RESYNC,
    DestinationStatus,
    FailedChange,
)
from objstore.core.errors import NotFound
from objstore.core.info import ContainerInfo
from objstore.core.names import quoted
from objstore.core.timestamp import TICKS_PER_SECOND, Timestamp, decode
from objstore.core.wire.container_change import OF_METADATA
from objstore.core.wire.row_feed import KEEP_DELETIONS, Cursors, RowQuery, lane_of, row_id_of
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.replication_targets import ReplicationTargetService, TargetsUnavailable
from objstore.http.wsgi.unsent_deletions import BUCKET_REPLICATION
from objstore.proxy.authz.removal import is_unavailable
from objstore.proxy.bucket_replication.feed import BucketFeed, databases_of
from objstore.proxy.bucket_replication.state import FlowSnapshot, ReplicationState, ReplicationUnavailable

FAILURES_SHOWN = 100
_BACKLOG_COUNTED = 10_000
_SILENT_S = 120.0
"""The age of the last heartbeat at which the status says that no daemon runs."""
_CACHED_S, _CACHED_MAX = 0.5, 1000
_TARGETS_CACHED_S = 2.0
_OTHER_TARGET = "The target has been removed, or has just got another endpoint."
_NOT_REGISTERED = "The rules were stored without being registered. Set them again."


class FollowedBucket(NamedTuple):
    """The settings that decide what a bucket's rows mean. `rules` is None if it has none or is gone."""

    rules: ReplicationRules | None
    databases: list[str]
    has_versions: bool


def replication_of(environ: Environ) -> BucketReplication:
    found: BucketReplication = environ[BUCKET_REPLICATION](environ)
    return found


@dataclass(slots=True)
class BucketReplication:
    """There is one instance per worker. The methods raise ReplicationUnavailable, and none performs authorization.

    info_of: Returns the info of a container, given its account and its name.
    """

    state: ReplicationState
    feed: BucketFeed
    info_of: Callable[[str, str], ContainerInfo]
    targets: ReplicationTargetService
    _cached: dict[tuple[str, str], tuple[float, list[FlowSnapshot]]] = field(default_factory=dict, init=False)

    def prepare(self, account: str, bucket: str, rules: ReplicationRules, *, with_past: bool = False) -> None:
        """Registers the new destinations of rules. The caller stores the rules afterwards.

        with_past: They get the existing rows too, which include those of deletions.
        """
        former, databases = self.read_bucket(account, bucket)
        found = list(self.feed.ask(databases, RowQuery(), with_destinations=True))
        floor = {reply.id: reply.through for each in found for reply in each.replies if reply.id and not with_past}
        flows = self.state.flows(account, bucket)
        kept = {flow.destination for flow in flows}.intersection(former.destinations if former else ())
        for destination in [each for each in rules.destinations if each not in kept]:
            own = [rule for rule in rules.rules if rule.destination == destination]
            settled = [selection_of(rule) for rule in own if not rule.copies_existing]
            since_s, endpoint = max(rule.since_s for rule in own), self.endpoint_of(destination.target, 0.0)
            flow = ReplicationFlow(
                self.state.new_flow_id(flows), account, bucket, *destination, endpoint, floor, since_s, settled
            )
            self.state.register(flow)
            for each in found:
                self.keep_deletions(flow, each.path, each.share_of(floor))

    def resync(self, account: str, bucket: str, destination: Destination) -> str:
        """Requests a comparison that copies what is missing, and returns its id. Raises NotFound."""
        flow = replace(self._flow(account, bucket, destination), resync=os.urandom(8).hex())
        self.state.register(flow)
        return flow.resync

    def verify(self, account: str, bucket: str, destination: Destination) -> str:
        """Requests a comparison that only reports, and returns its id. Raises NotFound."""
        flow = replace(self._flow(account, bucket, destination), verification=os.urandom(8).hex())
        self.state.register(flow)
        return flow.verification

    def status(self, account: str, bucket: str) -> list[DestinationStatus]:
        rules, _ = self.read_bucket(account, bucket)
        if rules is None:
            return []
        flows = {flow.destination: flow for flow in self.state.flows(account, bucket)}
        last_s = max((each.serial for each in self.state.heartbeats()), default=0) / TICKS_PER_SECOND
        has_daemon = self.state.clock.now().seconds - last_s < _SILENT_S
        return [
            replace(self.status_of(flows[each]), has_daemon=has_daemon)
            if each in flows
            else DestinationStatus(each, has_daemon=has_daemon, error=_NOT_REGISTERED)
            for each in rules.destinations
        ]

    def status_of(self, flow: ReplicationFlow) -> DestinationStatus:
        now_s = self.state.clock.now().seconds
        if not self._is_current(flow, 0.0):
            return DestinationStatus(flow.destination, behind_s=max(now_s - flow.since_s, 0.0), error=_OTHER_TARGET)
        stored, databases = self.read_bucket(flow.account, flow.bucket)
        rules, snapshot = flow.rules_in(stored), self.state.snapshot(flow, _BACKLOG_COUNTED)
        points, count, size_bytes = [], 0, 0
        for part in snapshot.parts(rules):
            point_s, is_idle = now_s, True
            for each in self.feed.ask(databases, RowQuery(part.cursors, part.lanes, is_count=True)):
                # A replica that has just been replaced counts all its rows.
                replies = sorted(each.replies, key=lambda reply: reply.row_count)
                usual = replies[majority(len(replies)) - 1]
                count, size_bytes = count + usual.row_count, size_bytes + usual.size_bytes
                point_s = min(point_s, *(reply.now_s for reply in replies))
                is_idle &= each.is_complete and not replies[-1].row_count
            points.append(point_s if is_idle else part.point_s)
        # Several rows and a comparison can nominate the same version.
        failed = {each.nomination[:2]: each for each in snapshot.backlog if each.reason}
        others = [each for each in snapshot.backlog if each.nomination[:2] not in failed]
        waiting = {each.nomination[:2]: each.nomination.size_bytes for each in others}
        points += [each.point_s for each in others]
        oldest_s = min((each for each in points if each is not None), default=flow.since_s)
        whole, open_goals = snapshot.joined(rules), uncompared(flow, rules, snapshot.repair)
        others_point_s = earliest_point_s(points) if snapshot.has_all and not open_goals else None
        return DestinationStatus(
            flow.destination,
            recovery_point_s=earliest_point_s([others_point_s, *(each.point_s for each in snapshot.backlog)]),
            others_point_s=others_point_s,
            behind_s=max(now_s - oldest_s, 0.0) if count or waiting else 0.0,
            pending_count=count + len(waiting),
            pending_bytes=size_bytes + sum(waiting.values()),
            sent_count=whole.sent_count,
            sent_bytes=whole.sent_bytes,
            failed_count=len(failed),
            failed_bytes=sum(each.nomination.size_bytes for each in failed.values()),
            failures=tuple(FailedChange(*name, failed[name].reason) for name in sorted(failed)[:FAILURES_SHOWN]),
            copying=RESYNC if flow.resync in open_goals else FIRST_COPY if open_goals else "",
            is_paused=not rules.enabled,
            error=whole.error,
            repair=snapshot.repair.comparison if snapshot.repair else None,
            verification=snapshot.verification,
        )

    def version_status(
        self,
        account: str,
        bucket: str,
        rules: ReplicationRules,
        change: BucketChange,
        version_id: str,
        changed: Timestamp,
    ) -> str | None:
        """Returns PENDING, COMPLETED or FAILED for a version, or None if no rule applies to it. It does not raise.

        changed: The timestamp of the version's last change, or ZERO.
        """
        wanting = rules.wanting(change._replace(at_s=math.inf))
        if not wanting:
            return None
        try:
            known = {each.flow.destination: each for each in self._snapshots(account, bucket)}
            found = {
                self._version_status(known[each], rules, change, version_id, changed) if each in known else PENDING
                for each in wanting
            }
        except ReplicationUnavailable:
            return PENDING
        return next((each for each in (FAILED, PENDING, None) if each in found), COMPLETED)

    def read_bucket(self, account: str, bucket: str) -> tuple[ReplicationRules | None, list[str]]:
        """Returns the rules and the databases of followed_bucket()."""
        return self.followed_bucket(account, bucket)[:2]

    def followed_bucket(self, account: str, bucket: str) -> FollowedBucket:
        info = self.info_of(account, bucket)
        if is_unavailable(info):
            raise ReplicationUnavailable(f"Too few container servers of the bucket are available ({info.status}).")
        try:
            rules = stored_replication(info.sysmeta) if info.exists else None
        except ValueError as error:
            raise ReplicationUnavailable(f"The replication rules cannot be read: {error}.") from None
        return FollowedBucket(rules, databases_of(account, bucket, info), info.has_versions)

    def endpoint_of(self, target: str, age_s_max: float) -> str:
        """Returns the endpoint of a target, or "" if there is no such target."""
        try:
            found = self.targets.all(age_s_max).get(target)
        except TargetsUnavailable as error:
            raise ReplicationUnavailable(str(error)) from None
        return found.endpoint if found else ""

    def keep_deletions(self, flow: ReplicationFlow, path: str, cursors: Cursors | None) -> None:
        """Makes a database keep the rows of deletions that follow the cursors. None ends that."""
        value = "" if cursors is None else json.dumps(cursors, separators=(",", ":"))
        headers = dict([*self.state.headers.items(), OF_METADATA, (KEEP_DELETIONS + flow.id, value)])
        response = self.state.client.request("POST", f"/v1/{path}", headers=headers)
        response.discard()
        if not response.is_success and response.status != HTTPStatus.NOT_FOUND:
            raise ReplicationUnavailable(f"The database {quoted(path)} cannot be changed ({response.status}).")

    def _is_current(self, flow: ReplicationFlow, age_s_max: float) -> bool:
        return bool(flow.endpoint) and flow.endpoint == self.endpoint_of(flow.target, age_s_max)

    def _flow(self, account: str, bucket: str, destination: Destination) -> ReplicationFlow:
        rules, _ = self.read_bucket(account, bucket)
        flows = [flow for flow in self.state.flows(account, bucket) if flow.destination == destination]
        if not flows or not flows[-1].rules_in(rules).rules:
            raise NotFound(str(destination))
        return flows[-1]

    def _snapshots(self, account: str, bucket: str) -> list[FlowSnapshot]:
        now_s = self.state.clock.monotonic()
        until_s, found = self._cached.get((account, bucket), (-math.inf, []))
        if now_s >= until_s:
            found = [
                self.state.snapshot(flow)
                for flow in self.state.flows(account, bucket)
                if self._is_current(flow, _TARGETS_CACHED_S)
            ]
            if len(self._cached) >= _CACHED_MAX:
                self._cached.clear()
            self._cached[account, bucket] = now_s + _CACHED_S, found
        return found

    def _version_status(
        self, snapshot: FlowSnapshot, rules: ReplicationRules, change: BucketChange, version_id: str, changed: Timestamp
    ) -> str | None:
        flow, key = snapshot.flow, change.key
        rules = flow.rules_in(rules)
        backlog = snapshot.backlog if snapshot.has_all else self.state.backlog_of_key(flow, key)
        if entries := [each for each in backlog if each.nomination[:2] == (key, version_id)]:
            return FAILED if any(each.reason for each in entries) else PENDING
        (progress,) = snapshot.parts(rules, 1 << lane_of(key))
        name = Nomination(key, version_id).row_name
        passed = (
            row.row_id > row_id_of(flow.floor[reply.id]) if reply.id in flow.floor else None
            for reply in self.feed.find(f"{flow.account}/{flow.bucket}", name, progress.cursors)
            for row in reply.rows
            if row.row_id <= row_id_of(reply.start) and decode(row.created_at)[2].ticks >= changed.ticks
        )
        for is_new in passed:
            rule = rules.wanting(change._replace(at_s=max(change.at_s, flow.since_s) if is_new else change.at_s))
            if not rule or (is_new is False and selection_of(rule[flow.destination]) in flow.settled):
                return None
            selection = selection_of(rule[flow.destination])
            is_followed = is_new and selection in flow.settled
            return PENDING if not is_followed and selection in uncompared(flow, rules, snapshot.repair) else COMPLETED
        return PENDING
