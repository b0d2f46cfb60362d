"""Decides when a stale member of an erasure-coded partition is in sync again (replication/backfill.py).

The other members' reconstructors rebuild its fragments. The member is in sync when it has its own fragment of
everything that they have. Equal digests prove that if all its fragments have its index. Otherwise it surveys the others
(replication/fragments/plan.py). It must hear from every member, or from k in-sync members if no replica is moving:
those include one of every quorum to which it can have belonged. It counts only members that regard it as a primary,
because their proxies could otherwise still acknowledge writes without it.
"""

import logging
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import chain

from objstore.backend.consistency.joint_quorum import replica_slots_of
from objstore.backend.consistency.quorum import fragment_read_quorum
from objstore.backend.peers.failure import NodeFailure
from objstore.core.errors import DomainError
from objstore.core.wire.replication.fragments import PARTITIONS_MAX, FragmentSummary
from objstore.object.passes.drive_jobs import groups
from objstore.object.passes.reconstruct.transfers import FragmentTransfers
from objstore.replication.backfill import StalePartitions
from objstore.replication.fragments.local import LocalFragments
from objstore.replication.fragments.plan import ObjectState, index_of, is_caught_up
from objstore.ring.model import ReplicaLocation
from objstore.runtime.clock import Clock

AWAITED_S = 600.0
_log = logging.getLogger("objstore.object-reconstructor")

Summaries = Mapping[int, FragmentSummary]
"""The summaries of one partition, by the drive IDs of the members that count."""


@dataclass(frozen=True, slots=True)
class CatchUpCheck:
    """The check for one policy."""

    transfers: FragmentTransfers
    policy_index: int
    clock: Clock
    _awaited_s: dict[tuple[str, int], float] = field(default_factory=dict, init=False)
    """Since when each empty partition of a drive has gone without a survey."""

    def __call__(self, lacking: StalePartitions, partitions: Sequence[int]) -> set[int]:
        """Returns the partitions for which the drive is now in sync. Raises OSError."""
        device = lacking.ring.devices[lacking.own]
        assert device is not None
        local, found = self.transfers.local(device.device, self.policy_index), set[int]()
        try:
            for some in groups(partitions, PARTITIONS_MAX):
                found |= self._check(local, lacking.own, {each: lacking.ring.members(each) for each in some})
        except DomainError as error:
            raise OSError(str(error)) from None
        return found

    def _check(self, local: LocalFragments, own_id: int, members: Mapping[int, Sequence[ReplicaLocation]]) -> set[int]:
        own = {each: next(node for node in nodes if node.id == own_id) for each, nodes in members.items()}
        responses = {
            each: found for each, found in self._query(own_id, members).items() if self._suffice(members[each], found)
        }
        indexes = {each: index_of(own[each]) for each in responses}
        local_summaries = self.transfers.own_summaries(local, indexes, self.clock)
        equal = {
            each
            for each in local_summaries
            if all(other.digest == local_summaries[each].digest for other in responses[each].values())
        }
        # Equal digests may hide fragments with the wrong index.
        run = self.transfers.threads.run
        equal = {each for each in sorted(equal) if run(local.device, local.has_only, each, indexes[each])}
        awaited = self._awaited(local, {each: responses[each] for each in local_summaries}, local_summaries)
        surveyed = {
            each: members[each]
            for each in responses
            if each not in equal
            and each not in awaited
            and self._has_everything(local, each, own[each], members[each], responses[each])
        }
        # A member may have lost its data during the survey.
        again = self._query(own_id, surveyed)
        return equal | {each for each in again if _in_sync(again[each]) >= _in_sync(responses[each])}

    def _awaited(
        self, local: LocalFragments, responses: Mapping[int, Summaries], own: Mapping[int, FragmentSummary]
    ) -> set[int]:
        """Returns the empty partitions on which k other members agree, and which therefore need no survey yet.

        Such surveys would take the time that the rebuild needs. The objects may all be lost, however, so the digests
        are trusted only for a while.
        """
        needed, now_s = fragment_read_quorum(self.transfers.schemes[self.policy_index]), self.clock.monotonic()
        differing = set()
        for partition, found in responses.items():
            digests = {each.digest for each in found.values()}
            if len(found) >= needed and len(digests) == 1 and own[partition].digest not in digests:
                differing.add(partition)
        empty = self.transfers.threads.run(local.device, _empty, local, differing) if differing else set()
        since = {each: self._awaited_s.pop((local.device, each), now_s) for each in responses}
        awaited = {each for each in empty if now_s - since[each] < AWAITED_S}
        self._awaited_s.update({(local.device, each): since[each] for each in awaited})
        return awaited

    def _query(self, own_id: int, members: Mapping[int, Sequence[ReplicaLocation]]) -> dict[int, Summaries]:
        responses = self.transfers.summaries(self.policy_index, own_id, members)
        found: dict[int, dict[int, FragmentSummary]] = {each: {} for each in members}
        for number, response in responses.items():
            if isinstance(response, NodeFailure):
                _log.warning("backfill: %s", response.reason)
                continue
            for partition, nodes in members.items():
                summary = response.get(partition)
                if summary is not None and summary.knows_requester and any(node.id == number for node in nodes):
                    found[partition][number] = summary
        return dict(found)

    def _suffice(self, members: Sequence[ReplicaLocation], responses: Summaries) -> bool:
        if len(responses) == len(members) - 1:
            return True
        is_moving = any(each.shares is not None for each in members)
        needed = fragment_read_quorum(self.transfers.schemes[self.policy_index])
        return not is_moving and len(_in_sync(responses)) >= needed

    def _has_everything(
        self,
        local: LocalFragments,
        partition: int,
        own: ReplicaLocation,
        members: Sequence[ReplicaLocation],
        responses: Summaries,
    ) -> bool:
        scheme, slots = self.transfers.schemes[self.policy_index], replica_slots_of(members)
        in_sync = {each.index or 0 for each in members if each.id in _in_sync(responses)}
        survey = self.transfers.survey(
            local, partition, own, [each for each in members if each.id in responses or each is own]
        )
        survey.compare()

        def has(state: ObjectState) -> bool:
            return is_caught_up(scheme, slots, state, own, in_sync)

        for states in chain(survey.absent(), survey.differing()):
            behind = {each.hash_hex: each for each in states if not has(each)}
            if behind:
                # A write in flight may have reached the other members first.
                now = self.transfers.threads.run(local.device, local.holdings, partition, list(behind))
                if not all(
                    has(replace(each, held={**each.held, own.id: now[each.hash_hex]})) for each in behind.values()
                ):
                    return False
        return not survey.failures


def _empty(local: LocalFragments, partitions: set[int]) -> set[int]:
    return {each for each in partitions if not local.partition(each).suffixes()}


def _in_sync(responses: Summaries) -> set[int]:
    return {number for number, summary in responses.items() if summary.is_in_sync}
