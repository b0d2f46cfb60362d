"""The assessment and the repair of partitions, by one of their members.

The objects of a partition are scattered over the whole log. The repairs of many partitions are therefore collected, and
then made in the order of the log, in sessions that share their syncs.
"""

import logging
import random
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import NamedTuple

from objstore.backend.daemon.pass_ import FAILURES, UNDELIVERED
from objstore.core.policy import ErasureScheme
from objstore.core.wire.replication.ssync import Purpose
from objstore.object.passes.reconstruct.report import POSTPONED, PartitionHealth
from objstore.object.passes.reconstruct.transfers import CONFIRMING, FragmentTransfers
from objstore.object.passes.replicate.handoff import LOCK_TIMEOUT_S
from objstore.replication.fragments.local import LocalFragments
from objstore.replication.fragments.plan import (
    ObjectState,
    Repair,
    index_of,
    is_accountable,
    repairs,
    surplus,
    tolerance,
)
from objstore.replication.fragments.push import Delivery, PushOutcome
from objstore.replication.fragments.survey import NONE_KNOWN, KnownMembers, Survey
from objstore.replication.objects.ssync_sender import SsyncPartition
from objstore.ring.model import ReplicaLocation
from objstore.runtime.clock import Clock
from objstore.storage.address import ObjectAddress

IN_FLIGHT_S = 2.0
"""A younger version may still be on its way to some members, and does not count as degraded."""
COLLECTED_MAX = 20_000
"""The repairs that are put in order at a time. Each takes about 1 KB of memory."""
_SESSION_RECORDS, _SESSION_FILES = 1024, 32
"""A session keeps other senders from its drive."""
_log = logging.getLogger("objstore.object-reconstructor")


class Urgency(NamedTuple):
    """The order of repairs: first by the fragments that an object can still lose, and then the node's own share."""

    tolerance: int
    is_takeover: bool


@dataclass(slots=True)
class Assessment:
    """The result of a survey.

    needs: For each urgency with any work, the number of fragments to send.
    has_prepared: Whether this drive has prepared a version that some member lacks.
    tokens: If all members are equal, each other member with its change token.
    missing: The number of fragments that exist on no member that has responded.
    repair_count: The number of repairs that this member can make, including those without a fragment.
    """

    health: PartitionHealth
    needs: Counter[Urgency] = field(default_factory=Counter)
    has_prepared: bool = False
    tokens: list[tuple[ReplicaLocation, bytes]] | None = None
    missing: int = 0
    repair_count: int = 0


class _Planned(NamedTuple):
    """An object with its tolerance, and with what this member can bring to the others."""

    state: ObjectState
    tolerance: int
    repairs: list[Repair]


def tolerance_among(scheme: ErasureScheme, responding: Iterable[ReplicaLocation]) -> int:
    """Returns the tolerance of a partition whose objects are complete on the members that respond."""
    return len({index_of(each) for each in responding}) - scheme.data_fragments


@dataclass(frozen=True, slots=True)
class MemberPartition:
    """One partition on a drive that is its member. The methods raise DomainError or OSError for that drive.

    counts: The job's counters, which the methods update.
    known: What digests have just shown about the other members.
    """

    transfers: FragmentTransfers
    local: LocalFragments
    number: int
    own: ReplicaLocation
    members: Sequence[ReplicaLocation]
    clock: Clock
    random: random.Random
    counts: Counter[str]
    known: KnownMembers = NONE_KNOWN

    @property
    def scheme(self) -> ErasureScheme:
        return self.transfers.schemes[self.local.policy_index]

    @property
    def subject(self) -> SsyncPartition:
        return SsyncPartition(self.local.policy_index, str(self.number))

    def assess(self, overlooked: Sequence[str] = ()) -> Assessment:
        """Finds what the members lack. `overlooked` names local suffixes whose cached hashes are invalid."""
        return self._survey(overlooked, lambda planned: None)

    def repair(self, urgency: Urgency, on_batch: Callable[[], None]) -> Assessment:
        """Makes the repairs that are at least this urgent, and returns the state after them."""
        return repair_together([self], urgency, on_batch)[self.number]

    def deliver(self, node: ReplicaLocation, some: Sequence[Delivery], purpose: Purpose | None = None) -> PushOutcome:
        outcome = self.transfers.deliver(node, self.local.device, self.subject, some, purpose)
        self.counts.update(outcome.counts, sessions=1)
        for reason in [*outcome.problems, *([outcome.failure.reason] if outcome.failure else [])]:
            self._fail(reason)
        if outcome.failure is not None:
            self.counts[UNDELIVERED] += 1
        return outcome

    def _survey(self, overlooked: Sequence[str], visit: Callable[[Sequence[_Planned]], None]) -> Assessment:
        survey = self.transfers.survey(self.local, self.number, self.own, self.members)
        survey.compare(overlooked, self.known)
        if survey.is_empty:
            return Assessment(PartitionHealth(self.scheme.parity_fragments), tokens=[])
        found = Assessment(PartitionHealth(tolerance_among(self.scheme, survey.responding)))
        for states in survey.differing():
            planned = [self._planned(state) for state in states]
            for each in planned:
                self._note(each, found)
            visit(planned)
        for failure in survey.failures.values():
            self._fail(failure.reason)
            self.counts[POSTPONED] += failure.is_postponed
        found.tokens = self._tokens(survey)
        return found

    def _tokens(self, survey: Survey) -> list[tuple[ReplicaLocation, bytes]] | None:
        tokens = [(each, survey.tokens[each.id]) for each in self.members if each.id in survey.tokens]
        return tokens if len(tokens) == len(self.members) - 1 else None

    def _planned(self, state: ObjectState) -> _Planned:
        return _Planned(state, tolerance(self.scheme, state), repairs(self.scheme, state, self.own, self.number))

    def _note(self, planned: _Planned, found: Assessment) -> None:
        scheme, health, (state, left, possible) = self.scheme, found.health, planned
        for repair in possible:
            rank = left if repair.lacks_fragment else min(left, self._known_tolerance())
            found.needs[Urgency(rank, not repair.is_own_share)] += repair.lacks_fragment
        found.repair_count += len(possible)
        found.missing += max(0, scheme.parity_fragments - left)
        found.has_prepared |= bool(state.of(self.own).versions.prepared)
        if surplus(state, self.own):
            found.needs[Urgency(scheme.parity_fragments, False)] += 0
        if left < scheme.parity_fragments and abs(self.clock.now().seconds - state.newest.seconds) >= IN_FLIGHT_S:
            health.tolerance = min(health.tolerance, left)
            if is_accountable(state, self.own, self.number):
                health.by_missing[scheme.parity_fragments - left] += 1
                health.lost += left < 0 and len(state.held) == len(self.members)

    def _known_tolerance(self) -> int:
        """Returns the urgency of what a stale member lacks besides fragments, such as tombstones.

        If they came after its fragments, the other members would take the whole partition over first (shares.py).
        """
        if not any(self.known):
            return self.scheme.parity_fragments
        equal = (each for each in self.members if each.id == self.own.id or each.id in self.known.equal)
        return tolerance_among(self.scheme, equal)

    def _deliveries(self, planned: Sequence[_Planned], urgency: Urgency) -> Iterator[tuple[ReplicaLocation, Delivery]]:
        order = self.random.sample(self.members, len(self.members))
        for state, left, possible in planned:
            for target, fragment, is_own_share, lacks_fragment in possible:
                if Urgency(left, not is_own_share) <= urgency or (is_own_share and not lacks_fragment):
                    holders = {each.id for each in state.holders(state.newest)} - {self.own.id, target.id}
                    sources = [each for each in order if each.id in holders]
                    if target.id != self.own.id and state.of(target).versions.indexes(state.newest):
                        sources.append(target)  # It has a fragment that belongs on another member.
                    place = self.number, index_of(target)
                    yield target, Delivery(state.hash_hex, state.of(self.own), fragment, sources, place)

    def _remove_surplus(self, states: Sequence[ObjectState]) -> None:
        """Removes the fragments that belong on other primaries, once those have confirmed them."""
        by_target: dict[int, tuple[ReplicaLocation, list[Delivery]]] = {}
        for state in states:
            for fragment, target in surplus(state, self.own):
                delivery = Delivery(state.hash_hex, state.of(self.own), fragment)
                by_target.setdefault(target.id, (target, []))[1].append(delivery)
        local, threads = self.local, self.transfers.threads
        for target, deliveries in by_target.values():
            # The lock keeps this drive from confirming the fragment to a member that relies on it in the same way.
            with threads.holding(local.device, local.partition(self.number).replicating(LOCK_TIMEOUT_S)):
                outcome = self.deliver(target, deliveries, CONFIRMING)
                for each in deliveries:
                    if outcome.failure is None and each.hash_hex in outcome.present and each.fragment is not None:
                        address = ObjectAddress(local.device, str(self.number), local.policy_index, "", each.hash_hex)
                        threads.run(local.device, local.engine.remove_fragment, address, each.fragment)
                        self.counts["remove"] += 1

    def _fail(self, reason: str) -> None:
        self.counts[FAILURES] += 1
        _log.warning(
            "device=%s policy=%d partition=%d: %s", self.local.device, self.local.policy_index, self.number, reason
        )


def repair_together(
    partitions: Sequence[MemberPartition],
    urgency: Urgency,
    on_batch: Callable[[], None],
    has_time: Callable[[], bool] = lambda: True,
) -> dict[int, Assessment]:
    """Works like MemberPartition.repair() for partitions of one drive and policy, which share their counters.

    has_time: Returns False when no further session may begin. The result then lacks the unfinished partitions.
    """
    first, found = partitions[0], {}
    pending, failures = _PendingRepairs(first, on_batch, has_time), first.counts[FAILURES]

    def visit(partition: MemberPartition, planned: Sequence[_Planned]) -> None:
        pending.add(partition._deliveries(planned, urgency))
        states = [each.state for each in planned]
        may_remove = urgency.tolerance >= partition.scheme.parity_fragments
        if may_remove and any(surplus(each, partition.own) for each in states):
            pending.deliver()
            partition._remove_surplus(states)
            pending.touched.add(partition.number)

    for partition in partitions:
        if has_time():
            found[partition.number] = partition._survey((), partial(visit, partition))
    pending.deliver()
    is_clean = first.counts[FAILURES] == failures
    for partition in (each for each in partitions if each.number in found):
        before = found.pop(number := partition.number)
        if number not in pending.touched:
            found[number] = before
        elif is_clean and 0 < before.repair_count == pending.sent[number] and before.missing == pending.rebuilt[number]:
            found[number] = Assessment(PartitionHealth(first.scheme.parity_fragments), has_prepared=before.has_prepared)
        elif number not in pending.skipped:
            found[number] = replace(partition, known=NONE_KNOWN).assess()
    return found


class _PendingRepairs:
    """The deliveries that surveys have collected.

    touched, skipped: The partitions that have had any, and those for which some have come too late.
    sent, rebuilt: The number of objects that were sent, and of the rebuilt fragments among them, by partition.
    """

    def __init__(self, sender: MemberPartition, on_batch: Callable[[], None], has_time: Callable[[], bool]) -> None:
        self._sender = sender
        self._on_batch = on_batch
        self._has_time = has_time
        self._by_target: dict[int, tuple[ReplicaLocation, dict[str, Delivery]]] = {}
        self.touched: set[int] = set()
        self.skipped: set[int] = set()
        self.sent: Counter[int] = Counter()
        self.rebuilt: Counter[int] = Counter()

    def add(self, deliveries: Iterable[tuple[ReplicaLocation, Delivery]]) -> None:
        for target, each in deliveries:
            self._by_target.setdefault(target.id, (target, {}))[1][each.hash_hex] = each
        if sum(len(some) for _, some in self._by_target.values()) >= COLLECTED_MAX:
            self.deliver()

    def deliver(self) -> None:
        by_target, self._by_target, local = self._by_target, {}, self._sender.local
        for target, deliveries in by_target.values():
            placed = {hash_hex: each.place[0] for hash_hex, each in deliveries.items() if each.place}
            self.touched.update(placed.values())
            packed = self._sender.transfers.threads.read(local.device, local.in_storage_order, placed)
            files = sorted(placed.keys() - set(packed))
            for hashes in (*_slices(packed, _SESSION_RECORDS), *_slices(files, _SESSION_FILES)):
                if not self._has_time():
                    self.skipped.update(placed[each] for each in hashes)
                else:
                    outcome = self._sender.deliver(target, [deliveries[each] for each in hashes])
                    self.sent.update(placed[each] for each in outcome.sent)
                    self.rebuilt.update(placed[each] for each in outcome.rebuilt)
                    self._on_batch()


def _slices(hashes: Sequence[str], size: int) -> Iterator[Sequence[str]]:
    return (hashes[first : first + size] for first in range(0, len(hashes), size))
