"""Reads nominated versions by quorum and sends them to one destination."""

import logging
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Protocol

from objstore.client.copying.ledger import StoredLedger
from objstore.client.copying.stores import (
    PRESENT,
    ChangeResult,
    KeyLedger,
    MeteredSource,
    Outcome,
    Source,
    SourceUnavailable,
    Target,
)
from objstore.client.copying.version import ObjectVersion, VersionKind
from objstore.client.errors import ClientError
from objstore.core.bucket_replication.progress import Nomination, ReplicationFlow
from objstore.core.bucket_replication.rules import ReplicationRules
from objstore.core.bucket_replication.targets import OBJSTORE, ReplicationTarget
from objstore.core.entries import null_name
from objstore.core.replicas import is_converted, is_replacement, is_void
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.version_names import NULL
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.object_read import CHANGED
from objstore.core.wire.row_feed import LARGE_BYTES, lane_of
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import INFO, Environ
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.replication_targets import REPLICATION_TARGETS, ReplicationTargetService
from objstore.jobs.copier.expirations import RemoteExpiration, expirations_at
from objstore.jobs.copier.exports import ExportCheck
from objstore.jobs.copier.nominations import deletion_of, is_behind_row, is_for_site, wanted_form
from objstore.jobs.copier.settings import ContainerCopierSettings
from objstore.proxy.bucket_replication.service import replication_of
from objstore.proxy.bucket_replication.state import ACCOUNT, ReplicationUnavailable
from objstore.proxy.object_layer.replicas.source import LocalSource
from objstore.runtime.concurrency.bounded_map import bounded_map

BATCH_KEYS = 64
UNSEEN = ChangeResult(Outcome.UNAVAILABLE, "the object's replicas do not have the change of its row")
POSTPONED = ChangeResult(Outcome.UNAVAILABLE, "")
"""The key belongs to another node, or is being sent at present."""
_UNEXPECTED = ChangeResult(Outcome.REFUSED, "an unexpected error has occurred; see the log of container-copier")
_READS_AT_ONCE = 8
_TARGETS_CACHED_S = 2.0
_log = logging.getLogger("objstore.container-copier")


class Connect(Protocol):
    def __call__(self, target: ReplicationTarget, flow: ReplicationFlow, ledger: KeyLedger) -> Target: ...


@dataclass(slots=True)
class CopierContext:
    """What the flows of a node share.

    client: A pipeline with the filters of LocalSource.
    environ: The result of its services().
    connect: Opens the Target of a flow. It raises ClientError.
    meter: Is called with a target and a number of bytes, and waits for the target's bandwidth limit.
    counts: The counters since the daemon last collected them.
    expirations: Reads the lifecycle rules of a target's bucket. It raises ClientError.
    auth: Returns the services of a pipeline with this node's auth filters. It raises ConfigError.
    """

    settings: ContainerCopierSettings
    client: InternalClient
    environ: Environ
    connect: Connect
    meter: Callable[[ReplicationTarget, int], None]
    counts: Counter[str] = field(default_factory=Counter)
    expirations: Callable[[ReplicationTarget, str], Sequence[RemoteExpiration]] = expirations_at
    auth: Callable[[], Environ] | None = None


class FlowSender:
    """The methods raise ClientError or TargetsUnavailable if the destination as a whole cannot be used.

    lanes: The lanes whose keys this node may send.
    keys: The keys that are being sent. A store with its own ids must get the versions of a key from one caller.
    sent: The `count` and the `bytes` of the changes that the destination has accepted since the caller cleared it.
    """

    def __init__(self, context: CopierContext, flow: ReplicationFlow) -> None:
        self.lanes = 0
        self.keys: set[str] = set()
        self.sent: Counter[str] = Counter()
        self.ledger = StoredLedger(context.client, f"/v1/{ACCOUNT}/ids-{flow.id}")
        self._context = context
        self._flow = flow
        self._opened: tuple[ReplicationTarget, Target] | None = None

    def target(self) -> tuple[ReplicationTarget, Target]:
        targets: ReplicationTargetService = self._context.environ[REPLICATION_TARGETS]
        flow, defined = self._flow, targets.all(_TARGETS_CACHED_S).get(self._flow.target)
        if defined is None or defined.endpoint != flow.endpoint:
            raise ClientError(f"the target {flow.target} has been removed, or has got another endpoint")
        if not defined.serves(flow.account, flow.bucket, flow.destination):
            raise ClientError(f"the target {flow.target} is not offered to this bucket")
        if self._opened is None or self._opened[0] != defined:
            self.close()
            self._opened = defined, self._context.connect(defined, flow, self.ledger)
        return self._opened

    def close(self) -> None:
        if (opened := self._opened) is not None:
            self._opened = None
            opened[1].close()

    def send(self, rules: ReplicationRules, nominations: Sequence[Nomination]) -> dict[Nomination, ChangeResult]:
        """Returns the result of each nomination that is not done. One that the rules do not want is done."""
        by_key: dict[str, list[Nomination]] = {}
        for nomination in nominations:
            by_key.setdefault(nomination.key, []).append(nomination)
        batches: list[list[Nomination]] = [[]]
        for own in by_key.values():
            if len(batches[-1]) >= BATCH_KEYS or sum(each.size_bytes for each in batches[-1]) > LARGE_BYTES:
                batches.append([])
            batches[-1] += own
        results = bounded_map(self._context.settings.concurrency, partial(self._send_batch, rules), batches)
        return {nomination: result for some in results for nomination, result in some.items() if not result.is_done}

    def is_wanted(self, rules: ReplicationRules, nomination: Nomination) -> bool:
        """Reads a version, and returns whether send() would send it."""
        source = LocalSource(self._context.client, self._flow.account, self._flow.bucket)
        return self._read(source, rules, nomination) != PRESENT

    def mark_hidden(self, key: str) -> None:
        """Makes a deletion without a marker reach the destination. An expiry since the flow began stays here."""
        flow = self._flow
        try:
            LocalSource(self._context.client, flow.account, flow.bucket).mark_hidden(key, flow.since_s)
        except SourceUnavailable as error:  # The next comparison repeats it.
            _log.warning("bucket=%r key=%r problem=%r: its deletion is not replicated", flow.bucket, key, str(error))

    def _send_batch(self, rules: ReplicationRules, batch: Sequence[Nomination]) -> dict[Nomination, ChangeResult]:
        keys = {each.key for each in batch if self.lanes >> lane_of(each.key) & 1} - self.keys
        self.keys |= keys
        try:
            own = [each for each in batch if each.key in keys]
            return dict.fromkeys(batch, POSTPONED) | (self._apply(rules, own) if own else {})
        finally:
            self.keys -= keys

    def _apply(self, rules: ReplicationRules, batch: Sequence[Nomination]) -> dict[Nomination, ChangeResult]:
        context, flow, (defined, target) = self._context, self._flow, self.target()
        source = LocalSource(context.client, flow.account, flow.bucket, with_bodies=True)
        read = bounded_map(_READS_AT_ONCE, partial(self._read, source, rules), batch)
        # Several rows can lead to the same state of a version.
        changes = {_identity(each): each for each in read if isinstance(each, ObjectVersion)}
        metered = MeteredSource(source, partial(context.meter, defined))
        applied = dict(zip(changes, _results(target, list(changes.values()), metered), strict=True))
        for identity, result in applied.items():
            context.counts[result.outcome.value] += 1
            if result.outcome is Outcome.APPLIED:
                self.sent.update(count=1, bytes=changes[identity].size_bytes)
        if applied and not any(result.is_done for result in applied.values()):
            target.check()  # If this raises, the destination has failed and not the objects.
        results = [applied[_identity(each)] if isinstance(each, ObjectVersion) else each for each in read]
        return dict(zip(batch, results, strict=True))

    def _read(self, source: Source, rules: ReplicationRules, nomination: Nomination) -> ObjectVersion | ChangeResult:
        """Returns what to send, or the result if there is nothing."""
        is_objstore = self._opened is not None and self._opened[0].kind == OBJSTORE
        if is_objstore and nomination.is_deleted and is_replacement(Timestamp.parse(nomination.written)):
            # The removal could arrive before the successor, whose merge removes the earlier null versions itself.
            successor = self._read_version(source, rules, Nomination(nomination.key, NULL, is_new=nomination.is_new))
            if isinstance(successor, ChangeResult):
                if not successor.is_done:
                    return successor
            elif successor.time > Timestamp.parse(nomination.version_id) and not successor.is_update:
                # A marker may be that of a lifecycle rule, which only a site gets.
                if successor.kind is VersionKind.OBJECT or is_for_site(rules):
                    return successor
        return self._read_version(source, rules, nomination)

    def _read_version(
        self, source: Source, rules: ReplicationRules, nomination: Nomination
    ) -> ObjectVersion | ChangeResult:
        flow = self._flow
        try:
            version = source.version(nomination.key, nomination.version_id)
            if is_behind_row(version, nomination):
                stored = self._last_change(nomination)
                if stored.ticks >= Timestamp.parse(nomination.changed).ticks:
                    version = source.version(nomination.key, nomination.version_id)
                elif nomination.is_deleted and not stored.is_set():
                    bucket = replication_of(self._context.environ).followed_bucket(flow.account, flow.bucket)
                    version = deletion_of(nomination, has_versions=bucket.has_versions)
                else:
                    return UNSEEN
        except (SourceUnavailable, ReplicationUnavailable) as error:
            return ChangeResult(Outcome.UNAVAILABLE, str(error))
        except Exception:  # The job boundary: one object that cannot be interpreted must not hold up the others.
            _log.exception("bucket=%r key=%r: unexpected error in reading", flow.bucket, nomination.key)
            return _UNEXPECTED
        keeps_class = self._opened is not None and self._opened[0].kind == OBJSTORE
        if version is None:
            return PRESENT
        wanted_by = partial(wanted_form, version, nomination, keeps_class=keeps_class)
        return (
            ExportCheck(flow, self._context.environ, self._context.auth).exported(version, rules, wanted_by) or PRESENT
        )

    def _last_change(self, nomination: Nomination) -> Timestamp:
        """Returns the timestamp of the version's last write or deletion, or ZERO."""
        environ, flow = self._context.environ, self._flow
        name = nomination.row_name
        if name == nomination.key and environ[INFO].container(environ, flow.account, flow.bucket).has_versions:
            name = null_name(name)
        found = environ[INFO].stored_object(environ, flow.account, flow.bucket, name)
        if not is_success(found.status) and found.status != HTTPStatus.NOT_FOUND:
            raise SourceUnavailable(f"too few object servers have responded (status {found.status})")
        changed = timestamp_in(found.headers, CHANGED)
        return ZERO if is_converted(changed) or is_void(changed) else changed


def _results(target: Target, changes: Sequence[ObjectVersion], source: Source) -> list[ChangeResult]:
    try:
        return target.apply(changes, source) if changes else []
    except ClientError:
        raise
    except Exception:  # The job boundary: a bug that one version provokes must not hold up the others.
        if len(changes) > 1:
            return [result for change in changes for result in _results(target, [change], source)]
        _log.exception("key=%r: unexpected error in sending", changes[0].key)
        return [_UNEXPECTED]


def _identity(version: ObjectVersion) -> tuple[object, ...]:
    return version.key, version.id, version.kind, version.time, version.last_change, version.is_update
