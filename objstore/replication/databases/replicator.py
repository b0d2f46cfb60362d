"""The replicator of account and container databases, which pushes every database on this node's drives to its replicas.

Both database types share this engine (account/passes/replicate.py, container/passes/replicate.py), and ReplicationHooks
holds the differences. A pass narrows a drive's primary partitions down in three stages:

1. One job checks the change tokens of all partitions that are cached as in sync (replication/in_sync_cache.py).
2. For the others, a job compares the summaries of the databases in many partitions (summaries.py).
3. A job visits each database that differs from a replica, has no summary, or is due for upkeep such as reclaiming.

Every database on a handoff is visited. A visit does the following:

- A database on a primary is pushed to the other primaries. If a primary's drive is unavailable, the next handoff is
  used instead.
- A database on a handoff is pushed to all primaries, and removed after each has confirmed that it has everything.
- A database in the partition of another power is moved within the drive (relocation.py).
- A database that was deleted long ago is removed once no other replica has newer data. It is never sent to a replica
  that has already removed it.

Every pass also tries to heal the incomplete replicas (healing.py), and a daily survey finds those that have vanished
(survey.py).

A peer that is down or sends an invalid response counts as a failure, and is retried in the next pass. See
doc/formats/rings.md and doc/formats/databases.md.
"""

import logging
import math
from collections import Counter, deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Protocol

import apsw

from objstore.backend.consistency.sync_state import STALE_PARTITIONS
from objstore.backend.daemon.pass_ import (
    DEFERRED,
    FAILURES,
    UNDELIVERED,
    Counts,
    Pass,
    PassReport,
    PassScope,
    RestRule,
    all_but,
)
from objstore.backend.peers.database_replication import DatabaseLocation
from objstore.core.change_tokens import UNSTABLE
from objstore.core.errors import Corrupt, DeviceUnavailable, DomainError, NotFound
from objstore.core.part_power import partition_at
from objstore.core.timestamp import Timestamp
from objstore.core.wire.replication.database_summaries import PARTITIONS_MAX
from objstore.replication.backfill import Backfill
from objstore.replication.databases.comparison import PartitionProgress, SummaryComparison
from objstore.replication.databases.healing import DatabaseHealer
from objstore.replication.databases.jobs import (
    DatabaseBackfillJob,
    DatabaseHealingJob,
    DatabaseJob,
    DatabaseLayoutJob,
    DatabaseSummaryJob,
    DatabaseTokenCheckJob,
    ReplicateJob,
    UnreadableDatabasesJob,
)
from objstore.replication.databases.plan import PeerStatus, may_reclaim, may_remove_handoff
from objstore.replication.databases.relocation import relocate, unmoved
from objstore.replication.databases.removal import remove_empty, remove_old_copies, remove_unchanged
from objstore.replication.databases.sender import DatabaseSender, SendResult
from objstore.replication.databases.survey import SURVEY_INTERVAL_S, unmatched
from objstore.replication.horizon import HorizonTracker
from objstore.replication.in_sync_cache import LIFE_S, InSyncCache
from objstore.replication.scrub import Scrubber
from objstore.ring.local import has_local_device_named, local_devices
from objstore.ring.model import Device, ReplicaLocation, Ring
from objstore.runtime.clock import Clock
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.drive_layout import is_record_due, write_layout
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import damage, losses, on_disk
from objstore.storage.db.database import Database, Databases
from objstore.storage.db.location import Location
from objstore.storage.db.maintenance.reclaim import Cutoffs, reclaim
from objstore.storage.db.replication import outbound
from objstore.storage.db.replication.outbound import LocalState
from objstore.storage.reclaim import retention_s

_STATS = ("success", "diff", "no_change", "rsync", "remove", "empty", "rows")
"""The counters that recon shows, by Swift's names.

diff: Exchanges that sent rows.
no_change: Exchanges with nothing to send.
rsync: Whole files sent, by any method.
remove: Databases removed.
empty: Empty directories removed.
"""
_CALLS_PER_DATABASE = 5
"""The number of system calls that the scrubber is charged for one database."""
_MOVED_AT_A_TIME = 100
_INSPECTED_AT_A_TIME = 20
HANDOFFS_MAX = 1
"""The number of handoffs that receive a database in one pass, in place of one primary whose drive is unavailable."""


@dataclass(frozen=True, slots=True)
class DatabaseReplicationOptions:
    """The options of a database replicator.

    reclaim_age_s: The time for which deletions are remembered.
    handoffs_only: Whether to skip databases for which this drive is a primary.
    handoff_delete: The number of primaries that must confirm a handoff's database before it is removed. 0 means all.
    is_strong: Whether the cluster has strong consistency.
    """

    reclaim_age_s: float = 604800.0
    handoffs_only: bool = False
    handoff_delete: int = 0
    is_strong: bool = True


class ReplicationHooks(Protocol):
    """The steps of replication that depend on the database type."""

    def prepare(self, database: Database, state: LocalState) -> Sequence[Location]:
        """Prepares a database for sending. Returns other databases on this drive that it changed, which are sent
        immediately."""
        ...

    def may_go(self, connection: Connection) -> bool:
        """Returns whether a database that was deleted long ago has no outstanding work, and so may be removed."""
        ...

    def after_exchange(self, database: Database) -> int | None:
        """Runs after the exchange, during which other replicas may have changed the database or it may have been
        removed. Returns the amount of deferred work, if there is any."""
        ...


@dataclass(slots=True)
class DatabaseReplicator(Pass[ReplicateJob]):
    """The Pass of the account replicator and the container replicator.

    ring: Returns the current ring. It is called for every job.
    addresses, port: The values by which the ring identifies this node's drives.
    memory: A directory for state that survives a restart, or None to keep none.
    catching_up: None if the sync state is not maintained.
    tracker: None to reclaim deletions by their age alone.
    """

    name: str
    databases: Databases
    devices: Devices
    ring: Callable[[], Ring]
    addresses: frozenset[str]
    port: int
    sender: DatabaseSender
    kindred: ReplicationHooks
    clock: Clock
    logger: logging.Logger
    options: DatabaseReplicationOptions = field(default_factory=DatabaseReplicationOptions)
    memory: Path | None = None
    catching_up: Backfill | None = None
    tracker: HorizonTracker | None = None
    rest_rule = RestRule(all_but("unchanged", "skipped", "equal", "success", "no_change"))
    _agreements: dict[str, InSyncCache] = field(default_factory=dict, init=False)
    _cached_ring: Ring | None = field(default=None, init=False)
    _surveyed_s: dict[str, float] = field(default_factory=dict, init=False)
    _is_once: bool = field(default=False, init=False)
    _scrubber: Scrubber[bool] = field(init=False)
    _comparison: SummaryComparison = field(init=False)
    _further: deque[Iterator[ReplicateJob]] = field(default_factory=deque, init=False)

    def __post_init__(self) -> None:
        self._scrubber = Scrubber(self.clock.monotonic)
        self._comparison = SummaryComparison(self.databases, self.clock, self._life_s() / 2)

    def jobs(self, scope: PassScope) -> Iterator[ReplicateJob]:
        ring, datadir = self.ring(), self.databases.kind.datadir
        self._further.clear()
        self._is_once = scope.is_once
        if ring is not self._cached_ring:  # The new ring may name different replicas.
            self._cached_ring = ring
            self._agreements.clear()
        for name in self._device_names(ring):
            if not scope.has_device(name):
                continue
            try:
                yield from self._jobs_of(ring, name, self.devices.path(name), scope)
                if self.tracker is not None and scope.partitions is None and not self.options.handoffs_only:
                    self.tracker.covered.add((datadir, name))
            except (OSError, DeviceUnavailable) as error:
                # A directory that is neither in the ring nor a mount point is not a missing drive.
                if has_local_device_named(ring, self.addresses, name) or not isinstance(error, DeviceUnavailable):
                    yield UnreadableDatabasesJob(f"{name}/{datadir}", name, str(error))

    def _device_names(self, ring: Ring) -> list[str]:
        """Returns this node's drives: those in the ring, and those that have left it and whose databases must move.

        Returns none if the ring does not name this node, because the ring may belong to another cluster.
        """
        named = local_devices(ring, self.addresses, self.port)
        if not named:
            return []
        left = [name for name in self.devices.all_names() if not has_local_device_named(ring, self.addresses, name)]
        return sorted({*named, *left})

    def further_jobs(self) -> Iterator[ReplicateJob]:
        while self._further:
            yield from self._further.popleft()

    def _jobs_of(self, ring: Ring, device: str, path: str, scope: PassScope) -> Iterator[ReplicateJob]:
        datadir, here = self.databases.kind.datadir, local_devices(ring, self.addresses, self.port).get(device)
        if scope.partitions is None and is_record_due(path, datadir, ring.power_state):
            yield DatabaseLayoutJob(f"{device}/{datadir}: layout", device, path)
        yield from self._healing_jobs(ring, device, path, scope)
        if here is not None:
            yield from self._backfill_jobs(ring, device, here.id)
        found = [partition for partition in on_disk.partitions(path, datadir) if scope.has_partition(partition)]
        primaries = {partition for partition in found if here is not None and _is_primary(ring, partition, here.id)}
        # Handoffs go first. They take up space, and may hold the only copy of recent writes.
        for partition in (partition for partition in found if partition not in primaries):
            for location in on_disk.locations(path, datadir, partition):
                yield _database_job(location)
        if self.options.handoffs_only or not primaries:
            return
        agreements = self._cache_of(device, ring)
        equal: list[int] = []
        others: list[int] = []
        for partition, stamp in zip(sorted(primaries), self._stamps(path, sorted(primaries)), strict=True):
            if scope.is_once or not self._comparison.is_left_out(path, partition, stamp):
                (equal if agreements.holds(partition, stamp) else others).append(partition)
        if equal:
            walk = self._scrubber.walk(
                f"{path}/{datadir}", equal, self._scrub_check(path, agreements), is_written=bool(others)
            )
            suspects = {partition for partition, _ in walk}
            unchanged = tuple(partition for partition in equal if partition not in suspects)
            yield DatabaseTokenCheckJob(f"{device}/{datadir}: unchanged", device, path, unchanged, tuple(suspects))
        elif not others:
            # All partitions are busy. A pass without any job would hold up a ring change (health/convergence.py).
            yield DatabaseTokenCheckJob(f"{device}/{datadir}: unchanged", device, path, (), ())
        yield from self._summary_jobs(device, path, others)

    def _healing_jobs(self, ring: Ring, device: str, path: str, scope: PassScope) -> Iterator[DatabaseHealingJob]:
        datadir, now_s = self.databases.kind.datadir, self.clock.monotonic()
        marked = damage.marked_databases(self.databases.fs, path, datadir)
        for name in marked:
            if scope.has_partition(partition := partition_at(name, ring.part_power)):
                location = Location(path, datadir, str(partition), name)
                yield DatabaseHealingJob(f"{device}/{datadir}/{partition}/{name}: healing", device, (location,))
        if scope.partitions is None and now_s - self._surveyed_s.get(device, -math.inf) >= SURVEY_INTERVAL_S:
            found = (each for each in unmatched(self.databases, path, ring.part_power) if each.hash not in marked)
            while some := tuple(islice(found, _INSPECTED_AT_A_TIME)):
                yield DatabaseHealingJob(f"{device}/{datadir}/{some[0].partition}/{some[0].hash}: survey", device, some)
            self._surveyed_s[device] = now_s

    def _summary_jobs(self, device: str, path: str, partitions: Sequence[int]) -> Iterator[DatabaseSummaryJob]:
        for start in range(0, len(partitions), PARTITIONS_MAX):
            some = tuple(partitions[start : start + PARTITIONS_MAX])
            yield DatabaseSummaryJob(f"{device}/{self.databases.kind.datadir}/{some[0]}-{some[-1]}", device, path, some)

    def _backfill_jobs(self, ring: Ring, device: str, own: int) -> Iterator[DatabaseBackfillJob]:
        if self.catching_up is None:
            return
        try:
            lacking = self.catching_up.lacking(device, ring, own)
        except OSError as error:
            self.logger.warning("device=%r problem=%r: cannot store the sync state", device, str(error))
            return
        if lacking is not None:
            yield DatabaseBackfillJob(f"{device}/{self.databases.kind.datadir}: backfill", device, lacking)

    def _cache_of(self, device: str, ring: Ring) -> InSyncCache:
        agreements = self._agreements.get(device)
        if agreements is None:
            agreements = self._agreements[device] = InSyncCache(self.clock.monotonic, life_s=self._life_s())
            if self.memory is not None:
                agreements.load(self._cache_path(self.memory, device), ring.members)
        return agreements

    def _cache_path(self, directory: Path, device: str) -> Path:
        return directory / f"{self.name}-{device}.agreements"

    def _scrub_check(self, path: str, agreements: InSyncCache) -> Callable[[int, bool], tuple[bool, int]]:
        """Returns the scrubber's check for a partition whose content has changed since its comparison, although its
        token has not."""

        def look(partition: int, is_quick: bool) -> tuple[bool, int]:
            locations = list(on_disk.locations(path, self.databases.kind.datadir, partition))
            is_other = on_disk.contents(locations) != agreements.contents(partition)
            return is_other, _CALLS_PER_DATABASE * len(locations)

        return look

    def _stamps(self, path: str, partitions: Sequence[int]) -> list[bytes]:
        return on_disk.change_tokens(path, self.databases.kind.datadir, partitions, self.clock.now().seconds)

    def _life_s(self) -> float:
        """Returns the lifetime of in-sync entries.

        Deletions are reclaimed only when their database is replicated, which should happen soon after reclaim_age.
        """
        return min(LIFE_S, self.options.reclaim_age_s / 7)

    def run(self, job: ReplicateJob) -> Counts:
        if isinstance(job, UnreadableDatabasesJob):
            self.logger.error("device=%s problem=%r: the drive's databases are not replicated", job.device, job.reason)
            return {FAILURES: 1}
        if isinstance(job, DatabaseTokenCheckJob):
            return self._compare(job)
        if isinstance(job, DatabaseSummaryJob):
            return self._compare_summaries(job)
        if isinstance(job, DatabaseBackfillJob):
            return self._backfill(job)
        if isinstance(job, DatabaseHealingJob):
            return self._heal(job)
        if isinstance(job, DatabaseLayoutJob):
            return self._lay_out(job)
        stamps: list[tuple[ReplicaLocation, bytes]] = []
        counts = self.replicate(job.location, stamps, job.silent)
        if job.together is not None:
            job.together.add(stamps if counts.get("equal") else None)
            if not job.together.left:
                path = job.location.device_path
                (now,) = self.databases.threads.read(path, self._stamps, path, (job.together.partition,))
                job.together.conclude(now)
        return counts

    def _backfill(self, job: DatabaseBackfillJob) -> Counts:
        assert self.catching_up is not None, "else there is no such job"
        try:
            run = partial(self.databases.threads.run, self.devices.path(job.device))
            return {STALE_PARTITIONS: self.catching_up.catch_up(job.device, job.lacking, run)}
        except OSError as error:
            self.logger.warning("job=%r problem=%r: backfill failed", job.key, str(error))
            return {STALE_PARTITIONS: len(job.lacking.partitions), FAILURES: 1}

    def _heal(self, job: DatabaseHealingJob) -> Counts:
        """A replica that stays incomplete is no failure, which would hold up ring changes for ever."""
        ring, counts = self.ring(), Counter[str]()
        if not (named := local_devices(ring, self.addresses, self.port)):
            return {DEFERRED: 1}  # The server's address has changed during the pass.
        healer, here = DatabaseHealer(self.sender.peers, self.options.is_strong), named.get(job.device)
        for location in job.locations:
            database = Database(self.databases, location, follows=True)
            try:
                if losses.inspect(database):
                    counts[
                        "healed" if healer.heal(database, ring, None if here is None else here.id) else "incomplete"
                    ] += 1
            except (DomainError, OSError, apsw.Error) as error:
                self.logger.warning("hash=%s device=%r problem=%s: not healed", location.hash, job.device, error)
                counts[FAILURES] += 1
        return dict(counts)

    def _lay_out(self, job: DatabaseLayoutJob) -> Counts:
        """Moves all of a drive's databases to the ring's power, and reports that to the ring coordinator."""
        state, datadir, counts = self.ring().power_state, self.databases.kind.datadir, Counter[str]()
        threads, found = self.databases.threads, unmoved(job.path, datadir, state.power)
        try:
            while some := threads.run(job.path, lambda: list(islice(found, _MOVED_AT_A_TIME))):
                for location in some:
                    counts.update(self.replicate(location))
            if not counts[FAILURES]:
                threads.run(job.path, write_layout, self.databases.fs, job.path, datadir, state)
        except (OSError, DomainError) as error:
            return self.run(UnreadableDatabasesJob(job.key, job.device, str(error)))
        return dict(counts)

    def _compare(self, job: DatabaseTokenCheckJob) -> Counts:
        """Checks the peers' change tokens, and queues jobs for the partitions that have changed."""
        found = self._agreements[job.device].compare(job.partitions, self.sender.peers.stamps)
        for failure in found.failures:
            self.logger.warning("job=%r problem=%r: not replicated", job.key, failure.reason)
        for partition in job.suspects:
            # Change the token, so that the peers compare the partition too.
            location = Location(job.path, self.databases.kind.datadir, str(partition), "")
            self.databases.threads.run_short(job.path, location.note_change)
        self._further.append(self._summary_jobs(job.device, job.path, sorted({*found.changed, *job.suspects})))
        return {"unchanged": len(job.partitions) - len(found.changed), FAILURES: len(found.failures)}

    def _compare_summaries(self, job: DatabaseSummaryJob) -> Counts:
        """Compares the databases of some partitions, and queues jobs for those that need a visit."""
        ring, now = self.ring(), self.clock.now()
        here = local_devices(ring, self.addresses, self.port).get(job.device)
        others = {number: list(_others(iter(_members(ring, number)), here)) for number in job.partitions}
        try:
            cutoffs = Cutoffs.of(now, self._age_s(now))
            found = self._comparison.compare(
                job.path, others, self.sender.peers, cutoffs, ring.part_power, may_postpone=not self._is_once
            )
        except (OSError, DomainError) as error:
            return self.run(UnreadableDatabasesJob(job.key, job.device, str(error)))
        for failure in found.failures.values():
            self.logger.warning("job=%r problem=%r: not replicated", job.key, failure.reason)
        for each in found.partitions:
            local = each.local
            progress = PartitionProgress(
                self._agreements[job.device], local.number, local.stamp, len(each.visits) + 1, local.contents
            )
            progress.add(each.stamps)
            if each.visits:
                self._further.append(self._visits(job.path, progress, each.visits, frozenset(found.failures)))
            else:
                progress.conclude(local.stamp)
        self._further.append(self._summary_jobs(job.device, job.path, job.partitions[len(found.partitions) :]))
        counts = dict.fromkeys(("success", "no_change"), found.equal_replicas)
        counts |= {"postponed": found.postponed} if found.postponed else {}
        return {**counts, "skipped": found.skipped, FAILURES: len(found.failures)}

    def _visits(
        self, path: str, progress: PartitionProgress, hashes: Sequence[str], silent: frozenset[int]
    ) -> Iterator[DatabaseJob]:
        for name in hashes:
            location = Location(path, self.databases.kind.datadir, str(progress.partition), name)
            yield _database_job(location, progress, silent)

    def _age_s(self, now: Timestamp) -> float:
        """Returns the age at which deletions are reclaimed."""
        age_s = self.options.reclaim_age_s
        return age_s if self.tracker is None else retention_s(age_s, now, self.tracker.horizon())

    def finished(self, report: PassReport) -> Mapping[str, object]:
        if self.tracker is not None:
            self.tracker.finished(report, {self.databases.kind.datadir: self.ring()})
        if self.memory is not None:
            for device, agreements in self._agreements.items():
                with suppress(OSError):
                    self.databases.threads.run(device, agreements.save, self._cache_path(self.memory, device))
        counts = report.counts
        attempted = report.job_count + counts.get("skipped", 0) + counts.get("postponed", 0)
        stats = {"attempted": attempted, "start": report.started_s, "failure": counts.get(FAILURES, 0)}
        return {
            "replication_time": report.elapsed_s,
            "replication_last": report.started_s + report.elapsed_s,
            "replication_stats": {**stats, **{name: counts.get(name, 0) for name in _STATS}},
        }

    def replicate(
        self,
        location: Location,
        stamps: list[tuple[ReplicaLocation, bytes]] | None = None,
        silent: frozenset[int] = frozenset(),
    ) -> Counts:
        """Replicates one database.

        stamps: Receives the tokens of the peers whose replicas are identical. If all are, the counter "equal" is
        incremented.
        silent: The drive IDs of the peers to leave out.
        """
        counts: Counter[str] = Counter()
        database = Database(self.databases, location)
        try:
            self._replicate(database, counts, [] if stamps is None else stamps, silent)
        except NotFound:
            pass  # The database was removed meanwhile, or only leftovers remain.
        except Corrupt:
            counts["quarantined"] += 1  # The other replicas restore the database.
            counts[FAILURES] += 1
        except (DomainError, OSError, apsw.Error) as error:
            self.logger.warning("hash=%s device=%r problem=%s: database skipped", location.hash, location.device, error)
            counts[FAILURES] += 1
        return dict(counts)

    def _replicate(
        self,
        database: Database,
        counts: Counter[str],
        stamps: list[tuple[ReplicaLocation, bytes]],
        silent: frozenset[int],
    ) -> None:
        location, now = database.location, self.clock.now()
        left_s, age_s = now.seconds - self.options.reclaim_age_s, self._age_s(now)
        self.databases.threads.run(location.device_path, remove_old_copies, self.databases.fs, location, left_s)
        losses.inspect(database)
        if not database.exists:
            if remove_empty(database):
                counts["empty"] += 1
            return
        power = self.ring().part_power
        if location.is_of_other_power(power) and (moved := relocate(database, power, now.seconds)):
            self.kindred.after_exchange(moved)
            self.kindred.after_exchange(database)
            counts.update(("relocated", DEFERRED))  # This pass may have listed its new partition already.
            return
        counts["rows_reclaimed"] += reclaim(database, now, age_s)
        state = self._state(database)
        more = self.kindred.prepare(database, state)
        if more:
            state = self._state(database)
        self._send(database, state, Cutoffs.of(now, age_s).deleted, counts, stamps, silent)
        if deferred := self.kindred.after_exchange(database):
            counts[DEFERRED] += deferred
        for other in more:
            counts.update(self.replicate(other))

    def _state(self, database: Database) -> LocalState:
        datadir = database.location.datadir
        database.flush()
        return database.read(lambda connection: outbound.local_state(connection, datadir))

    def _send(
        self,
        database: Database,
        state: LocalState,
        before: Timestamp,
        counts: Counter[str],
        stamps: list[tuple[ReplicaLocation, bytes]],
        silent: frozenset[int],
    ) -> None:
        """Sends the database to all other primaries, and then removes it if that is allowed."""
        ring, location = self.ring(), database.location
        partition = ring.partition(bytes.fromhex(location.hash))
        if location.is_of_other_power(ring.part_power):
            if not Database(self.databases, location.under(ring.part_power)).exists:
                # The ring has just changed. This drive's server would find this very copy, and confirm it.
                counts[DEFERRED] += 1
                return
        if not (named := local_devices(ring, self.addresses, self.port)):
            # The server's address has changed during the pass, so one of the primaries may be this very drive.
            counts[DEFERRED] += 1
            return
        here = named.get(location.device)
        is_primary = here is not None and partition == int(location.partition) and _is_primary(ring, partition, here.id)
        others = [node for node in ring.members(partition) if not is_primary or here is None or node.id != here.id]
        is_reclaimable = self._is_reclaimable(database, state, before)
        # A peer whose horizon is later may have removed it. A new copy there would be sent back here, and so on.
        aged = Cutoffs.of(self.clock.now(), self.options.reclaim_age_s).deleted
        may_create = not is_reclaimable and not (_is_deleted_before(state, aged) and state.shard_max_row < 0)
        handoffs = _others(ring.handoffs(partition), here) if is_primary and may_create else iter(())
        send, statuses = partial(self.sender.send, database, state, reclaimed_before=before), []
        for node in (node for node in others if node.id not in silent):
            place = DatabaseLocation(node, partition, location.hash)
            is_far = here is not None and here.region != node.region
            report = send(place, is_handoff=not is_primary, may_create=may_create, is_far=is_far)
            statuses.append(report.fate)
            if report.stamp != UNSTABLE:
                stamps.append((node, report.stamp))
            self._count(report, place, counts)
            if report.fate is PeerStatus.UNMOUNTED:
                self._send_to_handoff(database, state, handoffs, place, counts)
        counts["equal"] += is_primary and len(stamps) == len(others)
        is_reclaimed = is_reclaimable and may_reclaim(statuses, len(others))
        is_handed_back = not is_primary and may_remove_handoff(statuses, len(others), self.options.handoff_delete)
        if is_reclaimed or is_handed_back:
            # Any change since the exchange began, by a peer or by a client, prevents the removal.
            counts["remove"] += remove_unchanged(database, state.fingerprint)

    def _send_to_handoff(
        self,
        database: Database,
        state: LocalState,
        handoffs: Iterator[ReplicaLocation],
        place: DatabaseLocation,
        counts: Counter[str],
    ) -> None:
        for node in islice(handoffs, HANDOFFS_MAX):
            handoff = replace(place, node=node)
            self._count(self.sender.send(database, state, handoff), handoff, counts)

    def _count(self, report: SendResult, place: DatabaseLocation, counts: Counter[str]) -> None:
        counts["rows"] += report.rows
        counts["rsync"] += report.files
        counts["diff"] += bool(report.rows)
        counts["no_change"] += report.fate is PeerStatus.CONFIRMED and not report.rows
        if report.fate in (PeerStatus.BEHIND, PeerStatus.POSTPONED) and not report.has_ranges_only:
            counts[DEFERRED] += 1
        if report.fate is PeerStatus.UNMOUNTED:
            counts[UNDELIVERED] += 1
        if report.fate in (PeerStatus.FAILED, PeerStatus.UNMOUNTED):
            counts[FAILURES] += 1
            self.logger.warning("hash=%s peer=%s problem=%r: not replicated", place.hash, place, report.reason)
        else:
            counts["success"] += 1

    def _is_reclaimable(self, database: Database, state: LocalState, before: Timestamp) -> bool:
        """Returns whether the database was deleted so long ago that it may be reclaimed."""
        if not _is_deleted_before(state, before) or database.loss():
            return False
        datadir = database.location.datadir
        return database.read(
            lambda connection: not outbound.has_rows(connection, datadir) and self.kindred.may_go(connection),
            fresh=False,
        )


def _database_job(
    location: Location, together: PartitionProgress | None = None, silent: frozenset[int] = frozenset()
) -> DatabaseJob:
    key = f"{location.device}/{location.datadir}/{location.partition}/{location.hash}"
    return DatabaseJob(key, location.device, location, together, silent)


def _is_deleted_before(state: LocalState, before: Timestamp) -> bool:
    return state.is_deleted and "0" < state.delete_timestamp < before.internal


def _is_primary(ring: Ring, partition: int, device_id: int) -> bool:
    return any(node.id == device_id for node in _members(ring, partition))


def _members(ring: Ring, partition: int) -> Sequence[ReplicaLocation]:
    return ring.members(partition) if partition < ring.partition_count else ()


def _others(nodes: Iterator[ReplicaLocation], here: Device | None) -> Iterator[ReplicaLocation]:
    return (node for node in nodes if here is None or node.id != here.id)
