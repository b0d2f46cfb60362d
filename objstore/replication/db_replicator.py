"""The replicator of account or container databases: every database of this node's devices, brought to its other places.

One engine for both kinds (account/passes/replicate.py, container/passes/replicate.py); what differs is a Kindred.
Partitions whose databases were all found equal everywhere are one job together, a question to each other node whether
that is still so (replication/agreements.py). Of the others a job is one database:

    a primary's      goes to the other primaries; where a primary's disk is away, the next handoff stands in
    a handoff's      goes to all primaries, and is removed once each of them has said that it has it all
    long deleted     is removed once nobody else knows more of it; it is given to nobody who has it no more

A peer that is down, or lies, costs a failure and is tried again in the next pass. See doc/formats/rings.md and
doc/formats/databases.md.
"""

from __future__ import annotations

import logging
import sqlite3
from collections import Counter, deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Protocol

from objstore.core.errors import Corrupt, DeviceUnavailable, DomainError, NotFound
from objstore.core.stamps import UNSETTLED, is_same
from objstore.core.timestamp import Timestamp
from objstore.daemon.pass_ import FAILURES, Counts, Job, PassReport, Scope
from objstore.db import on_disk, outbound
from objstore.db.database import Database, Databases
from objstore.db.location import Location
from objstore.db.outbound import LocalState
from objstore.db.reclaim import Cutoffs, reclaim
from objstore.peers.db_replicas import Place
from objstore.replication.agreements import LIFE_S, Agreements
from objstore.replication.catching_up import CatchingUp, Lacking
from objstore.replication.db_plan import Fate, may_reclaim, may_remove_handoff
from objstore.replication.db_removal import remove_empty, remove_old_copies, remove_unchanged
from objstore.replication.db_sender import Report, Sender
from objstore.replication.patrol import Patrol
from objstore.ring.local import is_named_here, local_devices
from objstore.ring.model import Device, Node, Ring
from objstore.runtime.clock import Clock
from objstore.runtime.devices import Devices
from objstore.runtime.votes import WITHOUT_VOTE

_STATS = ("success", "diff", "no_change", "rsync", "remove", "empty", "rows")
"""What recon shows of a pass, by Swift's names: rows sent to a peer, nothing to send, a whole file sent (by whatever
means), databases removed, directories cleared."""
_LOOKS_PER_DATABASE = 5
"""Calls of the system, for the patrol."""
STAND_INS_MAX = 1
"""Handoffs that are given a database in the place of one primary whose disk is away, in one pass."""


@dataclass(slots=True)
class Together:
    """The databases of one partition in one pass. stamp: of the partition before any was looked at. left: how many are
    to be done. contents: on_disk.contents() of then. others: the stamps that the other nodes gave. is_equal: all so far
    were the same everywhere."""

    agreements: Agreements
    partition: int
    stamp: bytes
    left: int
    contents: bytes
    others: dict[int, tuple[Node, bytes]] = field(default_factory=dict)
    is_equal: bool = True

    def add(self, stamps: Sequence[tuple[Node, bytes]] | None) -> None:
        """One more is done. stamps: of the nodes that have the same of it; None when not all have."""
        self.left -= 1
        self.is_equal = self.is_equal and stamps is not None
        for node, stamp in stamps or ():
            self.is_equal = is_same(self.others.setdefault(node.id, (node, stamp))[1], stamp) and self.is_equal

    def conclude(self, stamp: bytes) -> None:
        """stamp: of the partition now."""
        if self.is_equal and is_same(stamp, self.stamp):
            self.agreements.note(self.partition, stamp, tuple(self.others.values()), self.contents)


@dataclass(frozen=True, slots=True)
class DatabaseJob(Job):
    """together: None when the database does not belong here."""

    location: Location
    together: Together | None = None


@dataclass(frozen=True, slots=True)
class CompareJob(Job):
    """partitions: whose databases were found equal everywhere, and have not changed here. suspects: others, from which
    something has vanished or which changed without a note."""

    path: str
    partitions: tuple[int, ...]
    suspects: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class CannotRead(Job):
    """A device that is away."""

    reason: str


@dataclass(frozen=True, slots=True)
class CatchUpJob(Job):
    """The device may lack something that it has acknowledged."""

    lacking: Lacking


ReplicateJob = DatabaseJob | CompareJob | CatchUpJob | CannotRead


@dataclass(frozen=True, slots=True)
class Options:
    """reclaim_age_s: how long deleted things are remembered. handoffs_only: leave what is at home alone.
    handoff_delete: how many primaries must have confirmed a handoff's; 0 for all."""

    reclaim_age_s: float = 604800.0
    handoffs_only: bool = False
    handoff_delete: int = 0


class Kindred(Protocol):
    """What replication does differently for one kind of database."""

    def prepare(self, database: Database, state: LocalState) -> Sequence[Location]:
        """Before it is sent; further databases on this device that were written to and shall be sent at once."""
        ...

    def may_go(self, connection: sqlite3.Connection) -> bool:
        """Whether nobody waits for anything of a long deleted one."""
        ...

    def settle(self, database: Database) -> None:
        """Afterwards, when other replicas may have changed it, or it has gone."""
        ...


@dataclass(slots=True)
class DatabaseReplicator:
    """A Pass. ring: whose devices and partitions count, asked again for every job. addresses, port: by which the ring
    names this node's devices. memory: a directory for what outlives a restart; None: nothing does. catching_up: None:
    nobody keeps votes."""

    name: str
    databases: Databases
    devices: Devices
    ring: Callable[[], Ring]
    addresses: frozenset[str]
    port: int
    sender: Sender
    kindred: Kindred
    clock: Clock
    logger: logging.Logger
    options: Options = field(default_factory=Options)
    memory: Path | None = None
    catching_up: CatchingUp | None = None
    _agreements: dict[str, Agreements] = field(default_factory=dict, init=False)
    _agreed_by: Ring | None = field(default=None, init=False)
    _patrol: Patrol[bool] = field(init=False)
    _changed: deque[tuple[CompareJob, int]] = field(default_factory=deque, init=False)

    def __post_init__(self) -> None:
        self._patrol = Patrol(self.clock.monotonic)

    def jobs(self, scope: Scope) -> Iterator[ReplicateJob]:
        ring, datadir = self.ring(), self.databases.kind.datadir
        self._changed.clear()
        if ring is not self._agreed_by:  # It may name other nodes.
            self._agreed_by = ring
            self._agreements.clear()
        for name in self._device_names(ring):
            if not scope.has_device(name):
                continue
            try:
                yield from self._jobs_of(ring, name, self.devices.path(name), scope)
            except (OSError, DeviceUnavailable) as error:
                # A directory that the ring does not name, and that is not a mount point, is not a disk that is away.
                if is_named_here(ring, self.addresses, name) or not isinstance(error, DeviceUnavailable):
                    yield CannotRead(f"{name}/{datadir}", name, str(error))

    def _device_names(self, ring: Ring) -> list[str]:
        """Of this node's devices: those that the ring names, and those on disk that it names no more (their databases
        have to move). None at all where the ring does not know this node: it may be another cluster's."""
        named = local_devices(ring, self.addresses, self.port)
        if not named:
            return []
        left = [name for name in self.devices.all_names() if not is_named_here(ring, self.addresses, name)]
        return sorted({*named, *left})

    def further_jobs(self) -> Iterator[DatabaseJob | CannotRead]:
        while self._changed:
            job, partition = self._changed.popleft()
            try:
                self.databases.threads.check(job.path)
                yield from self._in_partition(job.device, job.path, partition, self._agreements[job.device])
            except (OSError, DeviceUnavailable) as error:
                yield CannotRead(f"{job.device}/{self.databases.kind.datadir}/{partition}", job.device, str(error))

    def _jobs_of(
        self, ring: Ring, device: str, path: str, scope: Scope
    ) -> Iterator[DatabaseJob | CompareJob | CatchUpJob]:
        datadir, here = self.databases.kind.datadir, local_devices(ring, self.addresses, self.port).get(device)
        if here is not None:
            yield from self._votes_of(ring, device, here.id)
        found = [partition for partition in on_disk.partitions(path, datadir) if scope.has_partition(partition)]
        homes = {partition for partition in found if here is not None and _is_home(ring, partition, here.id)}
        # What does not belong here first: it takes room, and may be the only copy of what came meanwhile.
        for partition in (partition for partition in found if partition not in homes):
            yield from self._in_partition(device, path, partition, None)
        if self.options.handoffs_only or not homes:
            return
        agreements = self._agreements_on(device, ring)
        equal: list[int] = []
        others: list[int] = []
        for partition, stamp in zip(sorted(homes), self._stamps(path, sorted(homes)), strict=True):
            (equal if agreements.holds(partition, stamp) else others).append(partition)
        if equal:
            walk = self._patrol.walk(f"{path}/{datadir}", equal, self._look_at(path, agreements))
            suspects = {partition for partition, _ in walk}
            unchanged = tuple(partition for partition in equal if partition not in suspects)
            yield CompareJob(f"{device}/{datadir}: unchanged", device, path, unchanged, tuple(suspects))
        for partition in others:
            yield from self._in_partition(device, path, partition, agreements)

    def _votes_of(self, ring: Ring, device: str, own: int) -> Iterator[CatchUpJob]:
        if self.catching_up is None:
            return
        try:
            lacking = self.catching_up.lacking(device, ring, own)
        except OSError as error:
            self.logger.warning("device=%r problem=%r: its votes cannot be kept", device, str(error))
            return
        if lacking is not None:
            yield CatchUpJob(f"{device}/{self.databases.kind.datadir}: catching up", device, lacking)

    def _agreements_on(self, device: str, ring: Ring) -> Agreements:
        agreements = self._agreements.get(device)
        if agreements is None:
            agreements = self._agreements[device] = Agreements(self.clock.monotonic, life_s=self._life_s())
            if self.memory is not None:
                agreements.load(self._memory_of(self.memory, device), ring.members)
        return agreements

    def _memory_of(self, directory: Path, device: str) -> Path:
        return directory / f"{self.name}-{device}.agreements"

    def _in_partition(
        self, device: str, path: str, partition: int, agreements: Agreements | None
    ) -> Iterator[DatabaseJob]:
        """agreements: None when the partition does not belong here."""
        (stamp,) = self._stamps(path, (partition,))
        locations = list(on_disk.locations(path, self.databases.kind.datadir, partition))
        together = None
        if agreements is not None:
            together = Together(agreements, partition, stamp, len(locations), on_disk.contents(locations))
        for location in locations:
            key = f"{device}/{location.datadir}/{partition}/{location.hash}"
            yield DatabaseJob(key, device, location, together)

    def _look_at(self, path: str, agreements: Agreements) -> Callable[[int, bool], tuple[bool, int]]:
        """For the patrol: whether a partition holds something else than when it was compared, though its stamp is the
        same."""

        def look(partition: int, is_quick: bool) -> tuple[bool, int]:
            locations = list(on_disk.locations(path, self.databases.kind.datadir, partition))
            is_other = on_disk.contents(locations) != agreements.contents(partition)
            return is_other, _LOOKS_PER_DATABASE * len(locations)

        return look

    def _stamps(self, path: str, partitions: Sequence[int]) -> list[bytes]:
        return on_disk.stamps(path, self.databases.kind.datadir, partitions, self.clock.now().seconds)

    def _life_s(self) -> float:
        """Deletions are forgotten when their database is looked at: not long after their age."""
        return min(LIFE_S, self.options.reclaim_age_s / 7)

    def run(self, job: ReplicateJob) -> Counts:
        if isinstance(job, CannotRead):
            self.logger.error("device=%s problem=%r: its databases are not replicated", job.device, job.reason)
            return {FAILURES: 1}
        if isinstance(job, CompareJob):
            return self._compare(job)
        if isinstance(job, CatchUpJob):
            return self._catch_up(job)
        stamps: list[tuple[Node, bytes]] = []
        counts = self.replicate(job.location, stamps)
        if job.together is not None:
            job.together.add(stamps if counts.get("equal") else None)
            if not job.together.left:
                path = job.location.device_path
                (now,) = self.databases.threads.read(path, self._stamps, path, (job.together.partition,))
                job.together.conclude(now)
        return counts

    def _catch_up(self, job: CatchUpJob) -> Counts:
        assert self.catching_up is not None, "else there is no such job"
        try:
            run = partial(self.databases.threads.run, self.devices.path(job.device))
            return {WITHOUT_VOTE: self.catching_up.catch_up(job.device, job.lacking, run)}
        except OSError as error:
            self.logger.warning("job=%r problem=%r: not caught up", job.key, str(error))
            return {WITHOUT_VOTE: len(job.lacking.partitions), FAILURES: 1}

    def _compare(self, job: CompareJob) -> Counts:
        """Ask whether the other copies are as they were, too; those that are not have jobs of their own."""
        found = self._agreements[job.device].compare(job.partitions, self.sender.peers.stamps)
        for failure in found.failures:
            self.logger.warning("job=%r problem=%r: not replicated", job.key, failure.reason)
        for partition in job.suspects:
            # The others shall compare it, too.
            location = Location(job.path, self.databases.kind.datadir, str(partition), "")
            self.databases.threads.run_short(job.path, location.note_change)
        self._changed.extend((job, partition) for partition in sorted({*found.changed, *job.suspects}))
        return {"unchanged": len(job.partitions) - len(found.changed), FAILURES: len(found.failures)}

    def finished(self, report: PassReport) -> Mapping[str, object]:
        if self.memory is not None:
            for device, agreements in self._agreements.items():
                with suppress(OSError):
                    self.databases.threads.run(device, agreements.save, self._memory_of(self.memory, device))
        counts = report.counts
        stats = {"attempted": report.job_count, "start": report.started_s, "failure": counts.get(FAILURES, 0)}
        return {
            "replication_time": report.elapsed_s,
            "replication_last": report.started_s + report.elapsed_s,
            "replication_stats": {**stats, **{name: counts.get(name, 0) for name in _STATS}},
        }

    def replicate(self, location: Location, stamps: list[tuple[Node, bytes]] | None = None) -> Counts:
        """Bring one database to where it belongs. stamps: is given those of the nodes that have the same of it; where
        all have, "equal" is counted."""
        counts: Counter[str] = Counter()
        database = Database(self.databases, location)
        try:
            self._replicate(database, counts, [] if stamps is None else stamps)
        except NotFound:
            pass  # Removed meanwhile, or only leftovers: nothing to bring anywhere.
        except Corrupt:
            counts["quarantined"] += 1  # The other replicas bring a whole copy.
            counts[FAILURES] += 1
        except (DomainError, OSError, sqlite3.Error) as error:
            self.logger.warning("hash=%s device=%r problem=%s: left alone", location.hash, location.device, error)
            counts[FAILURES] += 1
        return dict(counts)

    def _replicate(self, database: Database, counts: Counter[str], stamps: list[tuple[Node, bytes]]) -> None:
        location = database.location
        before = self._long_ago()
        self.databases.threads.run(location.device_path, remove_old_copies, self.databases.fs, location, before.seconds)
        if not database.exists:
            if remove_empty(database):
                counts["empty"] += 1
            return
        counts["rows_reclaimed"] += reclaim(database, self.clock.now(), self.options.reclaim_age_s)
        state = self._state(database)
        more = self.kindred.prepare(database, state)
        if more:
            state = self._state(database)
        self._send(database, state, before, counts, stamps)
        self.kindred.settle(database)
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
        stamps: list[tuple[Node, bytes]],
    ) -> None:
        """Send to all primaries but this node; then see whether the database may go."""
        ring, location = self.ring(), database.location
        partition = ring.partition(bytes.fromhex(location.hash))
        here = local_devices(ring, self.addresses, self.port).get(location.device)
        is_home = here is not None and partition == int(location.partition) and _is_home(ring, partition, here.id)
        others = [node for node in ring.members(partition) if not is_home or here is None or node.id != here.id]
        is_over = self._is_over(database, state, before)
        stand_ins = _others(ring.handoffs(partition), here) if is_home and not is_over else iter(())
        fates = []
        for node in others:
            place = Place(node, partition, location.hash)
            is_far = here is not None and here.region != node.region
            report = self.sender.send(
                database, state, place, is_handoff=not is_home, may_create=not is_over, is_far=is_far
            )
            fates.append(report.fate)
            if report.stamp != UNSETTLED:
                stamps.append((node, report.stamp))
            self._count(report, place, counts)
            if report.fate is Fate.UNMOUNTED:
                self._send_to_stand_in(database, state, stand_ins, place, counts)
        counts["equal"] += is_home and len(stamps) == len(others)
        is_reclaimed = is_over and may_reclaim(fates, len(others))
        is_handed_back = not is_home and may_remove_handoff(fates, len(others), self.options.handoff_delete)
        if is_reclaimed or is_handed_back:
            # Only as it was when the others were asked: what they told us, or a client, since then keeps it.
            counts["remove"] += remove_unchanged(database, state.fingerprint)

    def _send_to_stand_in(
        self, database: Database, state: LocalState, stand_ins: Iterator[Node], place: Place, counts: Counter[str]
    ) -> None:
        for node in islice(stand_ins, STAND_INS_MAX):
            stand_in = replace(place, node=node)
            self._count(self.sender.send(database, state, stand_in), stand_in, counts)

    def _count(self, report: Report, place: Place, counts: Counter[str]) -> None:
        counts["rows"] += report.rows
        counts["rsync"] += report.files
        counts["diff"] += bool(report.rows)
        counts["no_change"] += report.fate is Fate.CONFIRMED and not report.rows
        if report.fate in (Fate.FAILED, Fate.UNMOUNTED):
            counts[FAILURES] += 1
            self.logger.warning("hash=%s peer=%s problem=%r: not replicated", place.hash, place, report.reason)
        else:
            counts["success"] += 1

    def _is_over(self, database: Database, state: LocalState, before: Timestamp) -> bool:
        """Whether it was deleted so long ago that it may be forgotten."""
        if not state.is_deleted or not "0" < state.delete_timestamp < before.internal:
            return False
        datadir = database.location.datadir
        return database.read(
            lambda connection: not outbound.has_rows(connection, datadir) and self.kindred.may_go(connection),
            fresh=False,
        )

    def _long_ago(self) -> Timestamp:
        return Cutoffs.of(self.clock.now(), self.options.reclaim_age_s).deleted


def _is_home(ring: Ring, partition: int, device_id: int) -> bool:
    if partition >= ring.partition_count:
        return False
    return any(node.id == device_id for node in ring.members(partition))


def _others(nodes: Iterator[Node], here: Device | None) -> Iterator[Node]:
    return (node for node in nodes if here is None or node.id != here.id)
