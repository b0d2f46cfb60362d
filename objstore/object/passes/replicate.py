"""object-replicator: brings what lies on this node's devices to where the rings say that it belongs.

A job is one partition of one policy on one device. A primary compares suffix hashes with the other primaries and brings
them what they lack. Partitions that were found equal everywhere are one job together, a question to each other node
whether that is still so (replication/agreements.py). Those that have changed are surveyed, many in one job, before any
is compared by itself (object/survey.py). A handoff brings everything to all primaries and then removes its own copy:

    1. it holds the partition's replication lock, so that it cannot take its own copy for another one
    2. a batch of objects is offered to every primary; what a primary wants is sent, then offered once more
    3. an object counts as confirmed by a primary only when that has said, asked for a confirmation, that it wants
       nothing of it (object/handlers/ssync.py: then it is readable there, and synced)
    4. what every primary has confirmed is removed, if its directory still holds exactly what was offered

The source of a moving replica (ring/moves.py) acts as a primary until the ring no longer lists the move.

A crash anywhere leaves too many copies, never too few. Digests decide what is worth looking at; they never decide that
anything is removed. See doc/formats/replication.md.
"""

from __future__ import annotations

import logging
import random
from collections import Counter, deque
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from objstore.core.errors import DeviceUnavailable, DomainError
from objstore.core.policy import Policies, policy_directory
from objstore.core.stamps import is_same
from objstore.daemon.pass_ import FAILURES, Counts, Job, PassReport, Scope
from objstore.object.passes.absences import Absences
from objstore.object.passes.deliver import Deliverer, Delivery
from objstore.object.passes.here import Here, RingBook
from objstore.object.survey import Alike, summarise, survey
from objstore.peers.failure import NodeFailure
from objstore.peers.node_client import Reply
from objstore.peers.replicate import RemoteHashes, ReplicateCalls
from objstore.replication.agreements import Agreements
from objstore.replication.catching_up import CatchingUp, Lacking
from objstore.replication.in_band import Subject
from objstore.replication.patrol import Patrol
from objstore.replication.plan import (
    batches,
    confirmations_needed,
    differing,
    removable,
    role_of,
)
from objstore.ring.model import Node, Ring
from objstore.runtime.clock import Clock
from objstore.runtime.device_threads import DeviceThreads
from objstore.runtime.votes import WITHOUT_VOTE
from objstore.storage.engine import Engine
from objstore.storage.layout import DeviceLayout
from objstore.storage.partitions import PartitionPlaces
from objstore.storage.removal import remove_confirmed, remove_partition
from objstore.storage.replica import Replica, inventory, suffixes
from objstore.storage.unreported import boot_id, unsafe_since
from objstore.wire.summaries import PARTITIONS_MAX, Summary

_log = logging.getLogger("objstore.object-replicator")
_LOCK_TIMEOUT_S = 5.0
_NOTHING_DONE = dict.fromkeys(("attempted", "hashmatch", "remove", "rsync", "success", "suffix_sync"), 0)
"""Counts that recon tools look for whether or not there was anything to count."""
CONFIRMED_AT_ONCE = 500
"""Objects of a handoff that are brought home together: a primary opens and syncs each before it confirms them."""


@dataclass(frozen=True, slots=True)
class PartitionJob(Job):
    """partition: the name of its directory. overlooked: suffixes whose digests cannot be believed."""

    policy_index: int
    partition: str
    overlooked: tuple[str, ...] = ()

    @property
    def subject(self) -> Subject:
        return Subject(self.policy_index, self.partition)


@dataclass(frozen=True, slots=True)
class CompareJob(Job):
    """partitions: of which all copies were found equal, and the one here has not changed."""

    policy_index: int
    partitions: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class SurveyJob(Job):
    """partitions: of which the device was a primary when they were found; their copies are likely to be alike."""

    policy_index: int
    partitions: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class CatchUpJob(Job):
    """The device may lack something that it has acknowledged."""

    policy_index: int
    lacking: Lacking


@dataclass(frozen=True, slots=True)
class OutOfService(Job):
    """A drive of the rings that the pass has to leave out, so that it does not count as complete."""

    reason: str


ReplicateJob = PartitionJob | CompareJob | SurveyJob | CatchUpJob | OutOfService


@dataclass(frozen=True, slots=True)
class ReplicationRules:
    """handoffs_first: partitions that do not belong here go before all others. handoff_delete: how many primaries must
    confirm before a handoff's copy goes; 0: all of them."""

    handoffs_first: bool = False
    handoff_delete: int = 0


@dataclass
class ObjectReplicator:
    """One pass after another over a node's devices. random: the order of partitions, so that two nodes do not walk in
    step. memory: a directory for what outlives a restart; None: nothing does. catching_up: by policy index."""

    engine: Engine
    places: PartitionPlaces
    policies: Policies
    rings: RingBook
    here: Here
    calls: ReplicateCalls
    deliverer: Deliverer
    threads: DeviceThreads
    clock: Clock
    rules: ReplicationRules = ReplicationRules()
    random: random.Random = field(default_factory=random.Random)
    memory: Path | None = None
    catching_up: Mapping[int, CatchingUp] = field(default_factory=dict)
    name: str = "object-replicator"

    def __post_init__(self) -> None:
        self._scope = Scope()
        self.absences = Absences(self.clock)
        self._patrol: Patrol[tuple[str, ...]] = Patrol(self.clock.monotonic)
        self._agreements: dict[tuple[str, int], Agreements] = {}
        self._agreed_by: dict[int, Ring] = {}
        self._changed: deque[ReplicateJob] = deque()

    # Finding

    def jobs(self, scope: Scope) -> Iterator[ReplicateJob]:
        self._scope = scope
        self._changed.clear()
        rings = self.rings.seen
        if not any(self.here.has_any_of(ring) for ring in rings.values()):
            return  # finished() says so.
        devices = [device for device in self.places.devices.names() if scope.has_device(device)]
        left_out = [device for device in self.places.devices.all_names() if device not in devices]
        yield from self._out_of_service(scope, rings.values(), among=left_out)
        later: list[ReplicateJob] = []
        for policy in self.policies:
            ring = rings.get(policy.index)
            if ring is None or not scope.has_policy(policy.index) or _is_growing(ring):
                continue
            for device in devices:
                yield from self._votes_of(device, policy.index, ring)
                try:
                    for job in self._of_device(device, policy.index, ring, scope):
                        if self.rules.handoffs_first and not self._is_handoff(job, ring):
                            later.append(job)
                        else:
                            yield job
                except DeviceUnavailable:
                    continue
                except OSError as error:
                    yield OutOfService(_place(device, policy.index), device, str(error))
        yield from later
        yield from self._out_of_service(scope, rings.values(), among=devices)

    def _out_of_service(self, scope: Scope, rings: Collection[Ring], among: Sequence[str]) -> Iterator[OutOfService]:
        for device in filter(scope.has_device, among):
            try:
                self.threads.check(device)
            except DeviceUnavailable as error:
                if any(self.here.id_of(ring, device) is not None for ring in rings):
                    yield OutOfService(device, device, str(error))

    def _votes_of(self, device: str, policy_index: int, ring: Ring) -> Iterator[CatchUpJob]:
        own, catching_up = self.here.id_of(ring, device), self.catching_up.get(policy_index)
        if own is None or catching_up is None:
            return
        try:
            lacking = catching_up.lacking(device, ring, own)
        except OSError as error:
            _log.warning("device=%s: its votes cannot be kept: %s", device, error)
            return
        if lacking is not None:
            yield CatchUpJob(f"{_place(device, policy_index)}: catching up", device, policy_index, lacking)

    def further_jobs(self) -> Iterator[ReplicateJob]:
        while self._changed:
            yield self._changed.popleft()

    def _of_device(self, device: str, policy_index: int, ring: Ring, scope: Scope) -> Iterator[ReplicateJob]:
        found = [int(name) for name in self.places.on_device(device, policy_index)]
        partitions = sorted(filter(scope.has_partition, found))
        agreements = self._agreements_on(device, policy_index, ring)
        stamps = self.places.stamps(device, policy_index, partitions, self.clock.now().seconds)
        overlooked = self._overlooked(device, policy_index, partitions)
        equal: list[int] = []
        others: list[int] = []
        for partition, stamp in zip(partitions, stamps, strict=True):
            is_equal = partition not in overlooked and agreements.holds(partition, stamp)
            (equal if is_equal else others).append(partition)
        if equal:
            yield CompareJob(f"{_place(device, policy_index)}: unchanged", device, policy_index, tuple(equal))
        self.random.shuffle(others)
        surveyed = []
        for partition in others:
            if partition in overlooked or self._peers(device, ring, partition) is None:
                yield _partition_job(device, policy_index, partition, overlooked.get(partition, ()))
            else:
                surveyed.append(partition)
        yield from _survey_jobs(device, policy_index, surveyed)

    def _peers(self, device: str, ring: Ring, partition: int) -> Sequence[Node] | None:
        """The other primaries; None where the device is none."""
        if partition >= ring.partition_count:
            return None
        role = role_of(ring.members(partition), lambda node: self.here.is_device(node, device))
        return None if role.is_handoff else role.peers

    def _agreements_on(self, device: str, policy_index: int, ring: Ring) -> Agreements:
        """None under another ring: it may name other nodes."""
        if self._agreed_by.get(policy_index) is not ring:
            self._agreed_by[policy_index] = ring
            for key in [key for key in self._agreements if key[1] == policy_index]:
                del self._agreements[key]
        agreements = self._agreements.get((device, policy_index))
        if agreements is None:
            agreements = Agreements(self.clock.monotonic, self.random.uniform)
            self._agreements[device, policy_index] = agreements
            if self.memory is not None:
                memory = self._memory_of(self.memory, device, policy_index)
                agreements.load(memory, partial(self._primaries_with, device, ring))
        return agreements

    def _primaries_with(self, device: str, ring: Ring, partition: int) -> Sequence[Node]:
        """Of a partition, if the device is one of them: a handoff has to bring home what it has, however equal it was
        under the ring before."""
        found = ring.members(partition)
        return found if any(self.here.is_device(node, device) for node in found) else ()

    def _memory_of(self, directory: Path, device: str, policy_index: int) -> Path:
        return directory / f"{self.name}-{device}-{policy_index}.agreements"

    def _overlooked(self, device: str, policy_index: int, partitions: list[int]) -> dict[int, tuple[str, ...]]:
        def look(partition: int, is_quick: bool) -> tuple[tuple[str, ...], int]:
            try:
                found = self.engine.overlooked(device, policy_index, str(partition), is_quick=is_quick)
            except (DomainError, OSError):
                return (), 1  # Then it has no stamp either, and a job that says why.
            return found.suffixes, found.looks

        return dict(self._patrol.walk(self.places.root(device, policy_index), partitions, look)) if partitions else {}

    def _is_handoff(self, job: ReplicateJob, ring: Ring) -> bool:
        if not isinstance(job, PartitionJob):
            return False
        number = int(job.partition)
        return number < ring.partition_count and self._peers(job.device, ring, number) is None

    # Doing

    def run(self, job: ReplicateJob) -> Counts:
        if isinstance(job, OutOfService):
            _log.warning("job=%s: not replicated: %s", job.key, job.reason)
            return {FAILURES: 1}
        if isinstance(job, CatchUpJob):
            return self._catch_up(job)
        if isinstance(job, SurveyJob):
            return self._survey(job)
        return self._compare(job) if isinstance(job, CompareJob) else self._replicate(job)

    def _catch_up(self, job: CatchUpJob) -> Counts:
        try:
            run = partial(self.threads.run, job.device)
            return {WITHOUT_VOTE: self.catching_up[job.policy_index].catch_up(job.device, job.lacking, run)}
        except OSError as error:
            _log.warning("job=%s: %s", job.key, error)
            return {WITHOUT_VOTE: len(job.lacking.partitions), FAILURES: 1}

    def _compare(self, job: CompareJob) -> Counts:
        """Ask whether the other copies are as they were, too; those that are not have jobs of their own."""

        def ask(node: Node, partition: int, question: bytes) -> Reply | NodeFailure:
            absent = self.absences.of(node)
            if absent is not None:
                return absent
            answer = self.calls.stamps(node, job.policy_index, partition, question)
            self.absences.note(node, answer if isinstance(answer, NodeFailure) else None)
            return answer

        found = self._agreements[job.device, job.policy_index].compare(job.partitions, ask)
        for failure in found.failures:
            _log.warning("job=%s: %s", job.key, failure.reason)
        self._changed.extend(_survey_jobs(job.device, job.policy_index, [*found.changed]))
        count = len(job.partitions) - len(found.changed)
        return {"attempted": count, "success": count, "hashmatch": found.same, FAILURES: len(found.failures)}

    def _survey(self, job: SurveyJob) -> Counts:
        alike = self._alike(job)
        counts = Counter(attempted=len(alike), success=len(alike))
        agreements = self._agreements.get((job.device, job.policy_index))
        for partition, found in alike.items():
            counts["hashmatch"] += len(found.others)
            if agreements is not None:
                agreements.note(partition, found.own, found.others)
        for partition in job.partitions:
            if partition not in alike:
                counts.update(self._replicate(_partition_job(job.device, job.policy_index, partition)))
        return counts

    def _alike(self, job: SurveyJob) -> Mapping[int, Alike]:
        def ask(node: Node, partitions: Sequence[int]) -> Mapping[int, Summary]:
            if self.absences.of(node) is not None:
                return {}
            answer = self.calls.summaries(node, job.policy_index, partitions)
            self.absences.note(node, answer if isinstance(answer, NodeFailure) else None)
            return {} if isinstance(answer, NodeFailure) else answer

        ring = self.rings.current(job.policy_index)
        if ring is None:
            return {}
        peers = {each: nodes for each in job.partitions if (nodes := self._peers(job.device, ring, each)) is not None}
        own = self.threads.run(
            job.device, summarise, self.engine, self.places, self.clock, job.device, job.policy_index, [*peers]
        )
        return survey(own, peers, ask)

    def _replicate(self, job: PartitionJob) -> Counts:
        counts: Counter[str] = Counter(attempted=1)
        ring = self.rings.current(job.policy_index)
        number = int(job.partition)
        if ring is None or number >= ring.partition_count:
            self._fail(counts, job, "the ring has no such partition; it is left as it is")
            return counts
        role = role_of(ring.members(number), lambda node: self.here.is_device(node, job.device))
        try:
            if role.is_handoff:
                self._revert(job, role.peers, counts)
            else:
                self._mend(job, ring, role.peers, counts)
        except (DomainError, OSError) as error:
            self._fail(counts, job, str(error))
        if not counts[FAILURES]:
            counts["success"] += 1
        return counts

    def _mend(self, job: PartitionJob, ring: Ring, peers: tuple[Node, ...], counts: Counter[str]) -> None:
        """A primary: bring every other primary what it lacks. One whose disk is away is stood in for by a handoff."""
        number, agreements = int(job.partition), self._agreements.get((job.device, job.policy_index))
        before = self._stamp(job)
        if job.overlooked:
            self.threads.run(
                job.device, self.engine.invalidate, job.device, job.policy_index, job.partition, job.overlooked
            )
        local = self._hashes(job, relist=True)
        equal: list[tuple[Node, bytes]] = []
        stand_ins = (node for node in ring.handoffs(number) if not self.here.is_device(node, job.device))
        # Of nothing there is nothing to bring.
        waiting, left = deque(peers if local else ()), len(peers)
        while waiting:
            node = waiting.popleft()
            remote = self._remote_hashes(node, job)
            if isinstance(remote, NodeFailure):
                self._fail(counts, job, remote.reason)
                if remote.is_unmounted and left:
                    left -= 1
                    waiting.extend(filter(None, [next(stand_ins, None)]))
                continue
            wanting = differing(local, remote.by_suffix)
            if wanting:
                # Ours may be the stale ones: a file can have been brought here since they were computed.
                local = self._hashes(job, wanting)
                wanting = differing(local, remote.by_suffix)
            if local == remote.by_suffix:
                equal.append((node, remote.stamp))
            if not wanting:
                counts["hashmatch"] += 1
                continue
            counts["suffix_sync"] += len(wanting)
            self._note(counts, job, self.deliverer.bring(node, job.device, job.subject, wanting))
        if agreements is not None and len(equal) == len(peers if local else ()) and is_same(self._stamp(job), before):
            agreements.note(number, before, equal)

    def _revert(self, job: PartitionJob, primaries: tuple[Node, ...], counts: Counter[str]) -> None:
        """A handoff: bring everything home, then remove what all primaries have."""
        counts["handoffs"] += 1
        lock = self.places.replicating(job.device, job.policy_index, job.partition, _LOCK_TIMEOUT_S)
        with self.threads.holding(job.device, lock) as path:
            # Cleans up what is superseded or reclaimable, so that nobody is offered it.
            old = self.threads.run(job.device, self.engine.overlooked, job.device, job.policy_index, job.partition)
            self._hashes(job, old.suffixes, relist=True)
            names = self.threads.run(job.device, suffixes, path)
            for batch in batches(((suffix, self._inventory(job, path, suffix)) for suffix in names), CONFIRMED_AT_ONCE):
                self._bring_home(job, path, primaries, batch, counts)
            if not counts[FAILURES]:
                counts["partitions_removed"] += self.threads.run(job.device, remove_partition, self.places.fs, path)

    def _bring_home(
        self, job: PartitionJob, path: str, primaries: tuple[Node, ...], batch: list[Replica], counts: Counter[str]
    ) -> None:
        confirmed = []
        for node in primaries:
            absent = self.absences.of(node)
            if absent is None:
                delivery = self.deliverer.confirm(node, job.device, job.subject, batch)
                self.absences.note(node, delivery.failure)
            else:
                delivery = Delivery(failure=absent)
            self._note(counts, job, delivery)
            confirmed.append(delivery.confirmed)
        needed = confirmations_needed(len(primaries), self.rules.handoff_delete)
        for suffix, replicas in removable(batch, confirmed, needed).items():
            counts["remove"] += self.threads.run(job.device, self._remove, job.device, path, suffix, replicas)

    def _remove(self, device: str, path: str, suffix: str, replicas: list[Replica]) -> int:
        """In a native thread. What was named a moment ago, its row not safe yet, is for the next pass."""
        fs = self.places.fs
        since_ns = unsafe_since(fs, DeviceLayout(self.places.devices.path(device)), boot_id())
        return remove_confirmed(fs, path, suffix, replicas, since_ns)

    def _remote_hashes(self, node: Node, job: PartitionJob) -> RemoteHashes | NodeFailure:
        absent = self.absences.of(node)
        if absent is not None:
            return absent
        found = self.calls.suffix_hashes(node, job.policy_index, job.partition)
        self.absences.note(node, found if isinstance(found, NodeFailure) else None)
        return found

    def _hashes(self, job: PartitionJob, recalculate: tuple[str, ...] = (), *, relist: bool = False) -> dict[str, str]:
        return self.threads.run(
            job.device,
            lambda: self.engine.hashes(job.device, job.policy_index, job.partition, recalculate, relist=relist),
        )

    def _stamp(self, job: PartitionJob) -> bytes:
        now_s = self.clock.now().seconds
        (stamp,) = self.threads.run(
            job.device, self.places.stamps, job.device, job.policy_index, (int(job.partition),), now_s
        )
        return stamp

    def _inventory(self, job: PartitionJob, path: str, suffix: str) -> list[Replica]:
        return self.threads.run(job.device, inventory, path, suffix)

    def _note(self, counts: Counter[str], job: PartitionJob, delivery: Delivery) -> None:
        counts.update(delivery.counts)
        if delivery.failure is not None:
            self._fail(counts, job, delivery.failure.reason)

    def _fail(self, counts: Counter[str], job: PartitionJob, reason: str) -> None:
        counts[FAILURES] += 1
        _log.warning("job=%s: %s", job.key, reason)

    # Reporting

    def finished(self, report: PassReport) -> Mapping[str, object]:
        self.deliverer.forget_failures()
        if self.memory is not None:
            for (device, policy_index), agreements in self._agreements.items():
                with suppress(OSError):
                    # The file is in the recon cache, not on the drive.
                    self.threads.run("", agreements.save, self._memory_of(self.memory, device, policy_index))
        for policy in self.policies:
            self.rings.current(policy.index)
        if not any(self.here.has_any_of(ring) for ring in self.rings.seen.values()):
            _log.error("no device of the rings is at %s: nothing is replicated; see bind_ip and bind_port", self.here)
        if not self._scope.is_everything:
            return {}
        ended_s, minutes = report.started_s + report.elapsed_s, report.elapsed_s / 60
        counted = {name: count for name, count in report.counts.items() if name != FAILURES}
        failures = report.counts.get(FAILURES, 0)
        stats = {**_NOTHING_DONE, **counted, "failure": failures, "start": report.started_s}
        return {
            "replication_stats": stats,
            "replication_time": minutes,
            "replication_last": ended_s,
            "object_replication_time": minutes,
            "object_replication_last": ended_s,
        }


def _partition_job(device: str, policy_index: int, partition: int, overlooked: tuple[str, ...] = ()) -> PartitionJob:
    return PartitionJob(f"{_place(device, policy_index)}/{partition}", device, policy_index, str(partition), overlooked)


def _survey_jobs(device: str, policy_index: int, partitions: Sequence[int]) -> Iterator[SurveyJob | PartitionJob]:
    for first in range(0, len(partitions), PARTITIONS_MAX):
        some = tuple(partitions[first : first + PARTITIONS_MAX])
        if len(some) == 1:
            yield _partition_job(device, policy_index, some[0])
        else:
            yield SurveyJob(f"{_place(device, policy_index)}: {some[0]} and others", device, policy_index, some)


def _place(device: str, policy_index: int) -> str:
    return f"{device}/{policy_directory('objects', policy_index)}"


def _is_growing(ring: Ring) -> bool:
    """While the partition power is being raised objects stand in two partitions: nothing is moved then."""
    return ring.next_part_power is not None
