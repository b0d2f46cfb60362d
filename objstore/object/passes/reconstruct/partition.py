"""The assessment and the repair of one partition, by one of its members."""

from __future__ import annotations

import logging
import random
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from objstore.core.policy import ErasureScheme
from objstore.daemon.pass_ import FAILURES
from objstore.object.passes.reconstruct.report import POSTPONED, PartitionHealth
from objstore.object.passes.reconstruct.transfers import CONFIRMING, FragmentTransfers
from objstore.object.passes.replicate.handoff import LOCK_TIMEOUT_S
from objstore.replication.fragments.local import LocalFragments
from objstore.replication.fragments.plan import ObjectState, index_of, is_accountable, repairs, surplus, tolerance
from objstore.replication.fragments.push import REBUILT, Delivery, PushOutcome
from objstore.replication.fragments.survey import Survey
from objstore.replication.objects.ssync_sender import SsyncPartition
from objstore.ring.model import ReplicaLocation
from objstore.runtime.clock import Clock
from objstore.storage.address import ObjectAddress
from objstore.wire.replication.ssync import Purpose

IN_FLIGHT_S = 2.0
"""A younger version may still be on its way to some members, and does not count as degraded."""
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
    """

    health: PartitionHealth
    needs: Counter[Urgency] = field(default_factory=Counter)
    has_prepared: bool = False
    tokens: list[tuple[ReplicaLocation, bytes]] | None = None
    missing: int = 0


def tolerance_among(scheme: ErasureScheme, responding: Iterable[ReplicaLocation]) -> int:
    """Returns the tolerance of a partition whose objects are complete on the members that respond."""
    return len({index_of(each) for each in responding}) - scheme.data_fragments


@dataclass(frozen=True, slots=True)
class MemberPartition:
    """One partition on a drive that is its member. The methods raise DomainError or OSError for that drive.

    counts: The job's counters, which the methods update.
    """

    transfers: FragmentTransfers
    local: LocalFragments
    number: int
    own: ReplicaLocation
    members: Sequence[ReplicaLocation]
    clock: Clock
    random: random.Random
    counts: Counter[str]

    @property
    def scheme(self) -> ErasureScheme:
        return self.transfers.schemes[self.local.policy_index]

    @property
    def subject(self) -> SsyncPartition:
        return SsyncPartition(self.local.policy_index, str(self.number))

    def assess(self, overlooked: Sequence[str] = ()) -> Assessment:
        """Finds what the members lack. `overlooked` names local suffixes whose cached hashes are invalid."""
        return self._survey(overlooked, lambda states: None)

    def repair(self, urgency: Urgency, on_batch: Callable[[], None]) -> Assessment:
        """Makes the repairs that are at least this urgent, and returns the state after them."""
        before = self.counts.copy()

        def repair_batch(states: Sequence[ObjectState]) -> None:
            self._push(states, urgency)
            if urgency.tolerance >= self.scheme.parity_fragments:
                self._remove_surplus(states)
            on_batch()

        found = self._survey((), repair_batch)
        done = self.counts - before
        if not done["sessions"]:
            return found
        if 0 < found.missing == done[REBUILT] == found.needs.total() and not done[FAILURES]:
            return Assessment(PartitionHealth(self.scheme.parity_fragments), has_prepared=found.has_prepared)
        return self.assess()

    def deliver(self, node: ReplicaLocation, some: Sequence[Delivery], purpose: Purpose | None = None) -> PushOutcome:
        outcome = self.transfers.deliver(node, self.local.device, self.subject, some, purpose)
        self.counts.update(outcome.counts, sessions=1)
        for reason in [*outcome.problems, *([outcome.failure.reason] if outcome.failure else [])]:
            self._fail(reason)
        return outcome

    def _survey(self, overlooked: Sequence[str], visit: Callable[[Sequence[ObjectState]], None]) -> Assessment:
        survey = self.transfers.survey(self.local, self.number, self.own, self.members)
        survey.compare(overlooked)
        if survey.is_empty:
            return Assessment(PartitionHealth(self.scheme.parity_fragments), tokens=[])
        found = Assessment(PartitionHealth(tolerance_among(self.scheme, survey.responding)))
        for states in survey.differing():
            for state in states:
                self._note(state, found)
            visit(states)
        for failure in survey.failures.values():
            self._fail(failure.reason)
            self.counts[POSTPONED] += failure.is_postponed
        found.tokens = self._tokens(survey)
        return found

    def _tokens(self, survey: Survey) -> list[tuple[ReplicaLocation, bytes]] | None:
        tokens = [(each, survey.tokens[each.id]) for each in self.members if each.id in survey.tokens]
        return tokens if len(tokens) == len(self.members) - 1 else None

    def _note(self, state: ObjectState, found: Assessment) -> None:
        scheme, health, left = self.scheme, found.health, tolerance(self.scheme, state)
        for repair in repairs(scheme, state, self.own, self.number):
            found.needs[Urgency(left, not repair.is_own_share)] += repair.lacks_fragment
        found.missing += max(0, scheme.parity_fragments - left)
        found.has_prepared |= bool(state.of(self.own).versions.prepared)
        if surplus(state, self.own):
            found.needs[Urgency(scheme.parity_fragments, False)] += 0
        if left < scheme.parity_fragments and abs(self.clock.now().seconds - state.newest.seconds) >= IN_FLIGHT_S:
            health.tolerance = min(health.tolerance, left)
            if is_accountable(state, self.own, self.number):
                health.by_missing[scheme.parity_fragments - left] += 1
                health.lost += left < 0 and len(state.held) == len(self.members)

    def _push(self, states: Sequence[ObjectState], urgency: Urgency) -> None:
        by_target: dict[int, tuple[ReplicaLocation, list[Delivery]]] = {}
        order = self.random.sample(self.members, len(self.members))
        for state in states:
            left = tolerance(self.scheme, state)
            for target, fragment, is_own_share, _ in repairs(self.scheme, state, self.own, self.number):
                if Urgency(left, not is_own_share) <= urgency:
                    holders = {each.id for each in state.holders(state.newest)} - {self.own.id, target.id}
                    sources = [each for each in order if each.id in holders]
                    if target.id != self.own.id and state.of(target).versions.indexes(state.newest):
                        sources.append(target)  # It has a fragment that belongs on another member.
                    delivery = Delivery(state.hash_hex, state.of(self.own), fragment, sources)
                    by_target.setdefault(target.id, (target, []))[1].append(delivery)
        for target, deliveries in by_target.values():
            self.deliver(target, deliveries)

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
