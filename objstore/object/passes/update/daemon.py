"""The object updater, which sends the container updates in async_pending to the container servers.

If a server was killed before it could store an update, the updater first recreates it
(object/passes/update/unreported.py). A job consists of the pending rows of one container on one drive. The rows are
sent to each of the container's primaries that does not have them yet, in one UPDATE if the rows allow it, and
individually otherwise. A file is removed when every primary has accepted its row. Until then, it records which ones
have. See doc/formats/objects.md and doc/formats/servers.md.
"""

import logging
import os
import uuid
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from objstore.backend.daemon.context import DaemonContext
from objstore.backend.daemon.interleave import interleaved
from objstore.backend.daemon.pace import Pacer
from objstore.backend.daemon.pass_ import FAILURES, Counts, Pass, PassJob, PassReport, PassScope, RestRule, all_but
from objstore.backend.daemon.recon import QUARANTINED_ITEMS
from objstore.backend.peers.container_rows import ContainerRows, RowResponse
from objstore.backend.peers.node_client import NodeClient, Timeouts
from objstore.backend.peers.unresponsive import UnresponsiveServers
from objstore.core.errors import DeviceUnavailable
from objstore.core.hashing import HashSecrets
from objstore.core.policy import Policies
from objstore.core.wire.container_update import Redirect
from objstore.core.wire.expiry_queue import ExpiryQueue
from objstore.core.wire.request import POLICY_INDEX
from objstore.http.client.peer_identity import current_identity
from objstore.http.client.pool import ConnectionPool
from objstore.http.status import HTTPStatus
from objstore.object.passes.local_rings import LocalServer, ObjectRings
from objstore.object.passes.update.batch import UpdateBatch
from objstore.object.passes.update.new_versions import NewVersions
from objstore.object.passes.update.oldest import OldestPending
from objstore.object.passes.update.outlived import OutlivedWrites
from objstore.object.passes.update.plan import UpdateDecision, container_of, decide, groups, is_held
from objstore.object.passes.update.resend import ResendRowsJob, RowResender
from objstore.object.passes.update.settings import ObjectUpdaterSettings
from objstore.object.passes.update.unreported import UnreportedRows
from objstore.replication.fragments.containers import ContainerChecks
from objstore.ring.model import ReplicaLocation, Ring
from objstore.ring.part_powers import part_powers
from objstore.ring.policy_rings import policy_ring
from objstore.ring.reload import ReloadingRing
from objstore.runtime import green
from objstore.runtime.clock import Clock
from objstore.runtime.config.settings import reads
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.interfaces import local_addresses
from objstore.storage.drive import DriveDirectories
from objstore.storage.engine import Engines
from objstore.storage.engines import EngineContext, engines_for
from objstore.storage.outbox import pending
from objstore.storage.outbox.intent_markers import boot_id
from objstore.storage.outbox.pending_scan import AsyncPending, BadPendingFile, PendingWindow, windows
from objstore.storage.quarantine import move_to_quarantine, quarantined

_log = logging.getLogger("objstore.object-updater")


@dataclass(frozen=True, slots=True)
class SendRowsJob(PassJob):
    """The delivery of one container's pending rows.

    policy_index: The policy of the async_pending directory.
    container_path: The account/container of the database.
    is_deferred: Whether the container's rate limit has already postponed the job.
    """

    policy_index: int
    container_path: str
    rows: tuple[AsyncPending, ...]
    is_deferred: bool = False


@dataclass(frozen=True, slots=True)
class CleanupJob(PassJob):
    """The removal of superseded files, corrupt files and empty directories from some suffix directories."""

    policy_index: int
    superseded: tuple[str, ...] = ()
    corrupt: tuple[BadPendingFile, ...] = ()
    empty: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class UnreadableUpdatesJob(PassJob):
    reason: str


@dataclass(frozen=True, slots=True)
class UnreportedRowsJob(PassJob):
    """The recovery of updates after a server was killed with open changes on this drive."""


UpdateJob = UnreportedRowsJob | ResendRowsJob | SendRowsJob | CleanupJob | UnreadableUpdatesJob


@dataclass(frozen=True, slots=True)
class UpdaterLimits:
    """The rate limits per container.

    rows_per_s: The limit for one container. 0 means none.
    buckets: The number of rate limiters, which the containers share by hash.
    deferred_max: The number of deferred rows kept in memory.
    deferred_s: The time after the start of a pass until which deferred rows may be sent.
    """

    rows_per_s: float = 0.0
    buckets: int = 1000
    deferred_max: int = 10_000
    deferred_s: float = 300.0


@dataclass(slots=True)
class ObjectUpdater(Pass[UpdateJob]):
    """The Pass of the object updater.

    ring: Returns the current container ring.
    resender: Sends each row a second time, in case it was lost with a drive.
    outlived: Rolls back the writes whose container has been deleted.
    new_versions: Holds back the rows of versions whose ids can be withdrawn.
    """

    devices: Devices
    policies: Policies
    secrets: HashSecrets
    ring: Callable[[], Ring]
    peers: ContainerRows
    clock: Clock
    limits: UpdaterLimits = UpdaterLimits()
    oldest: OldestPending = field(default_factory=OldestPending)
    fs: Fs = field(default_factory=Fs)
    queue: ExpiryQueue | None = None
    name: str = "object-updater"
    rest_rule = RestRule(all_but("resent"))
    part_power: Callable[[int], int | None] = lambda policy_index: None
    resender: RowResender | None = None
    outlived: OutlivedWrites | None = None
    new_versions: NewVersions | None = None
    _threads: DeviceThreads = field(init=False)
    _engines: Engines = field(init=False)
    _paces: dict[int, Pacer] = field(default_factory=dict, init=False)
    # The hub appends and counts, and the discovery thread pops.
    _deferred: deque[SendRowsJob] = field(default_factory=deque, init=False)
    _deferred_count: int = field(default=0, init=False)
    _deferred_until: float = field(default=0.0, init=False)
    _set_aside: int = field(default=0, init=False)

    def __post_init__(self) -> None:
        self._threads = DeviceThreads(2, self.devices.root)
        context = EngineContext(self.devices, self.secrets, self.clock, self.fs, part_power=self.part_power)
        self._engines = engines_for(self.policies, context)

    # Job discovery

    def jobs(self, scope: PassScope) -> Iterator[UpdateJob]:
        self._deferred.clear()
        self._deferred_count = 0
        self._deferred_until = self.clock.monotonic() + self.limits.deferred_s
        names = [name for name in self.devices.all_names() if scope.has_device(name)]
        self._set_aside = sum(map(self._quarantined_on, names))
        yield from interleaved(self._jobs_of(name, scope) for name in names)
        # Rows that are deferred after this loop ends stay on disk until the next pass.
        while self._deferred:
            yield self._deferred.popleft()

    def _quarantined_on(self, device: str) -> int:
        """Returns the number of quarantined objects of all policies."""
        try:
            found = quarantined(self.devices.path(device))
        except OSError, DeviceUnavailable:
            return 0
        return sum(found.get(policy.directory("objects"), 0) for policy in self.policies)

    def _jobs_of(self, device: str, scope: PassScope) -> Iterator[UpdateJob]:
        try:
            layout = DriveDirectories(self.devices.path(device))
            if scope.partitions is None and self._unreported_rows(device).is_due():
                yield UnreportedRowsJob(f"{device}/untold", device)
            if (
                scope.partitions is None
                and self.resender is not None
                and (job := self.resender.job(device)) is not None
            ):
                yield job
            for policy in self.policies:
                if scope.has_policy(policy.index):
                    for window in windows(layout.pending(policy.index)):
                        yield from self._jobs_in(device, policy.index, window, scope)
        except (OSError, DeviceUnavailable) as error:
            yield UnreadableUpdatesJob(f"{device}/async_pending", device, str(error))

    def _jobs_in(self, device: str, policy_index: int, window: PendingWindow, scope: PassScope) -> Iterator[UpdateJob]:
        base = f"{device}/async_pending/{policy_index}"
        if window.superseded or window.corrupt or window.empty:
            yield CleanupJob(
                f"{base}/tidy",
                device,
                policy_index,
                tuple(window.superseded),
                tuple(window.corrupt),
                tuple(window.empty),
            )
        for unread in window.unreadable:
            yield UnreadableUpdatesJob(unread.path, device, unread.reason)
        now_s = self.clock.now().seconds
        for number, (path, rows) in enumerate(groups(row for row in window.waiting if not is_held(row, now_s))):
            if scope.partitions is None or scope.has_partition(self._partition(self.ring(), path)):
                yield SendRowsJob(f"{base}/{path}#{number}", device, policy_index, path, rows)

    # Job execution

    def run(self, job: UpdateJob) -> Counts:
        if isinstance(job, SendRowsJob):
            return self._send(job)
        if isinstance(job, UnreportedRowsJob):
            count = self._threads.run(job.device, self._unreported_rows(job.device).run)
            if count:
                _log.warning(
                    "device=%s rows=%d: recovered container updates that a stopped server had not sent",
                    job.device,
                    count,
                )
            return {"told_again": count}
        if isinstance(job, ResendRowsJob):
            assert self.resender is not None
            return self.resender.run(
                job, self._threads.read(job.device, self._unreported_rows, job.device), self._threads
            )
        if isinstance(job, CleanupJob):
            counts = self._threads.run(job.device, self._clean_up, job)
            for corrupt in job.corrupt:
                _log.error("path=%r reason=%r: quarantined an invalid update", corrupt.path, corrupt.reason)
            return counts
        _log.error("device=%s path=%r error=%r: pending updates cannot be read", job.device, job.key, job.reason)
        return {FAILURES: 1}

    def _unreported_rows(self, device: str) -> UnreportedRows:
        """Returns the recovery for a drive. Raises DeviceUnavailable."""
        layout, queue = DriveDirectories(self.devices.path(device)), self.queue or ExpiryQueue(self.secrets)
        return UnreportedRows(self.fs, layout, device, self._engines, self.secrets, queue, boot_id())

    def finished(self, report: PassReport) -> Mapping[str, object]:
        now = self.clock.now().seconds
        left = report.counts.get("left", 0) + self._deferred_count
        entries = {
            "object_updater_sweep": report.elapsed_s,
            "object_updater_stats": self.oldest.stats(now),
            "object_updater_last": now,
            "async_pending": left,
            "async_pending_last": now,
            QUARANTINED_ITEMS: self._set_aside,
        }
        self.oldest.clear()
        return entries

    def _send(self, job: SendRowsJob) -> dict[str, int]:
        if job.is_deferred:
            self._deferred_count -= len(job.rows)
        allowed = self._allowed(job)
        counts = {"rows": len(allowed), "success": 0, "redirects": 0, FAILURES: 0, "left": 0}
        if rest := job.rows[len(allowed) :]:
            counts["deferrals"] = len(rest)
            counts["left"] += self._defer(replace(job, rows=rest, is_deferred=True))
        if self.outlived is not None:
            sendable, rolled_back = self.outlived.sift(job.policy_index, allowed)
            counts["left"] += len(allowed) - len(sendable) - len(rolled_back)
            allowed = sendable
            if rolled_back:
                counts["rolled_back"] = len(rolled_back)
                done = [UpdateDecision(None)] * len(rolled_back)
                self._threads.run(job.device, self._apply_decisions, job, rolled_back, done)
        if self.new_versions is not None:
            sendable = self.new_versions.sendable(job.policy_index, allowed, self.clock.now().seconds)
            counts["left"] += len(allowed) - len(sendable)
            allowed = sendable
        if not allowed:
            return counts
        redirected = self._send_to(job, job.container_path, allowed, counts)
        by_path: dict[str, list[AsyncPending]] = {}
        for row in redirected:
            by_path.setdefault(container_of(row.update), []).append(row)
        for path, rows in by_path.items():
            # Follow one redirect per pass. A row that is redirected again waits for the next pass.
            counts[FAILURES] += len(again := self._send_to(job, path, rows, counts))
            counts["left"] += len(again)
        return counts

    def _allowed(self, job: SendRowsJob) -> Sequence[AsyncPending]:
        """Returns the rows that this container's rate limit allows now."""
        if not self.limits.rows_per_s:
            return job.rows
        bucket = self.secrets.digest(*job.container_path.split("/"))[0:4]
        number = int.from_bytes(bucket, "big") % self.limits.buckets
        pace = self._paces.setdefault(number, Pacer(self.limits.rows_per_s))
        if job.is_deferred:
            self._throttle(pace)
        now = self.clock.monotonic()
        rows = job.rows[: pace.allowance(now)]
        pace.charge(now, len(rows))
        return rows

    def _throttle(self, pace: Pacer) -> None:
        """Waits for the rate limit. A deferred job that was requeued at once would spin."""
        while (now := self.clock.monotonic()) < self._deferred_until and (wait_s := pace.wait_s(now)) > 0:
            green.sleep(min(wait_s, self._deferred_until - now, 1.0))

    def _defer(self, job: SendRowsJob) -> int:
        """Defers rows to the end of the pass. Returns the number that exceed the limits and so wait for the next
        pass."""
        is_late = self.clock.monotonic() >= self._deferred_until
        if is_late or self._deferred_count + len(job.rows) > self.limits.deferred_max:
            return len(job.rows)
        self._deferred.append(job)
        self._deferred_count += len(job.rows)
        return 0

    def _send_to(
        self, job: SendRowsJob, path: str, rows: Sequence[AsyncPending], counts: dict[str, int]
    ) -> list[AsyncPending]:
        """Sends rows to one database, and updates or removes their files. Returns the redirected rows with their new
        targets."""
        ring = self.ring()
        partition = self._partition(ring, path)
        nodes = ring.primaries(partition)
        batch = UpdateBatch(job.policy_index, rows)
        tasks = [green.spawn(self._send_to_node, node, partition, path, batch) for node in nodes]
        responses: list[list[RowResponse | None]] = [task.join() for task in tasks]
        ids = [node.id for node in nodes]
        decisions = [self._decide(row, ids, [each[number] for each in responses]) for number, row in enumerate(rows)]
        self._threads.run(job.device, self._apply_decisions, job, rows, decisions)
        redirected = []
        for row, decision in zip(rows, decisions, strict=True):
            if decision.update is None:
                counts["success"] += 1
            elif decision.is_redirected:
                counts["redirects"] += 1
                redirected.append(AsyncPending(row.path, row.timestamp, decision.update))
            else:
                counts[FAILURES] += 1
                counts["left"] += 1
                self.oldest.note(row.timestamp, row.update.account, row.update.container)
        return redirected

    def _send_to_node(
        self, node: ReplicaLocation, partition: int, path: str, batch: UpdateBatch
    ) -> list[RowResponse | None]:
        """Returns the replica's response for each row, or None for a row that it already has."""
        rows = batch.rows
        responses: list[RowResponse | None] = [None] * len(rows)
        missing = [number for number, row in enumerate(rows) if node.id not in row.update.successes]
        batched = batch.batchable(missing)
        if len(batched) > 1:
            response = self.peers.send_many(node, partition, path, *batch.update(batched))
            if response is not None:
                for number in batched:
                    responses[number] = response
        for number in missing:
            if responses[number] is None:
                update = rows[number].update
                headers = {POLICY_INDEX: str(batch.policy_index), **update.headers}
                responses[number] = self.peers.send(node, partition, update.op, f"{path}/{update.obj}", headers)
        return responses

    def _decide(self, row: AsyncPending, ids: Sequence[int], responses: Sequence[RowResponse | None]) -> UpdateDecision:
        accepted: list[int] = []
        redirects: dict[int, Redirect] = {}
        for node_id, response in zip(ids, responses, strict=True):
            if response is not None and response.is_success:
                accepted.append(node_id)
            elif response is not None and response.redirect is not None:
                redirects[node_id] = response.redirect
        is_missing = any(each is not None and each.status == HTTPStatus.NOT_FOUND for each in responses)
        return decide(row.update, ids, accepted, redirects, is_missing=is_missing)

    def _partition(self, ring: Ring, path: str) -> int:
        return ring.partition(self.secrets.digest(*path.split("/")))

    # Disk work, in a thread of the drive

    def _apply_decisions(
        self, job: SendRowsJob, rows: Sequence[AsyncPending], decisions: Sequence[UpdateDecision]
    ) -> None:
        layout = DriveDirectories(self.devices.path(job.device))
        for row, decision in zip(rows, decisions, strict=True):
            if decision.update is None:
                self.fs.unlink(row.path)
            elif decision.update is not row.update:
                pending.rewrite(self.fs, layout, job.policy_index, row.path, decision.update)

    def _clean_up(self, job: CleanupJob) -> dict[str, int]:
        """Runs a cleanup job. Raises OSError, which the runner counts."""
        for path in job.superseded:
            self.fs.unlink(path)
        for corrupt in job.corrupt:
            layout = DriveDirectories(self.devices.path(job.device))
            move_to_quarantine(self.fs, corrupt.path, layout.quarantine(job.policy_index), lambda: uuid.uuid4().hex)
        for directory in job.empty:
            self._remove_if_old(directory)
        return {"superseded": len(job.superseded), "quarantined": len(job.corrupt)}

    def _remove_if_old(self, directory: str) -> None:
        """Removes an empty directory, unless an object server has just created it for an update."""
        try:
            age_s = self.clock.now().seconds - os.stat(directory).st_mtime
        except FileNotFoundError:
            return
        if age_s > EMPTY_AGE_S:
            self.fs.remove_directory(directory)


EMPTY_AGE_S = 60.0


@reads(ObjectUpdaterSettings)
def factory(surroundings: DaemonContext[ObjectUpdaterSettings]) -> ObjectUpdater:
    settings, cluster, clock = surroundings.settings, surroundings.cluster, surroundings.clock
    ring = ReloadingRing(cluster.swift_dir / "container.ring.gz")
    calls = NodeClient(
        "object-updater",
        Timeouts(settings.conn_timeout, settings.node_timeout),
        ConnectionPool(current_identity()),
        unresponsive=UnresponsiveServers.of(current_identity()),
    )
    peers, resender = ContainerRows(calls), None
    rings = {policy.index: policy_ring(cluster.swift_dir, policy) for policy in cluster.policies}
    if settings.resend_interval:
        ip, port = surroundings.address
        resender = RowResender(
            settings.resend_interval,
            settings.recon_directory,
            LocalServer(local_addresses(ip), port),
            ObjectRings(cluster.swift_dir, cluster.policies),
            lambda: ring.current,
            cluster.secrets,
            calls,
            peers,
            clock,
        )
    return ObjectUpdater(
        surroundings.devices,
        cluster.policies,
        cluster.secrets,
        lambda: ring.current,
        peers,
        clock,
        UpdaterLimits(
            settings.max_objects_per_container_per_second,
            settings.per_container_ratelimit_buckets,
            settings.max_deferred_updates,
            settings.interval,
        ),
        OldestPending(settings.async_tracker_max_entries, settings.async_tracker_dump_count),
        resender=resender,
        outlived=OutlivedWrites(ContainerChecks(calls, ring, cluster.secrets), lambda index: rings[index].current),
        new_versions=NewVersions(calls, cluster.secrets, lambda index: rings[index].current),
        part_power=part_powers(cluster.swift_dir, cluster.policies),
        queue=ExpiryQueue(
            cluster.secrets, settings.expiring_objects_account_name, settings.expiring_objects_container_divisor
        ),
    )
