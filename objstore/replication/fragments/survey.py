"""The survey of an erasure-coded partition, which finds out what each member has of the objects that differ.

It compares suffix hashes without their fragment indexes. A member whose hash of a suffix equals the local one has the
same objects, and one without the suffix has none. Only the remaining members are asked for an inventory, so a survey
after the loss of a drive needs none. A member whose digest has just shown its hashes is not asked at all. The objects
are yielded in batches, which bounds the memory.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple, Protocol

from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.fragment_calls import FragmentCalls
from objstore.backend.peers.object_replication import ReplicateCalls
from objstore.core.wire.replication.fragments import Holding, without_index
from objstore.replication.fragments.local import LocalFragments, holdings_of
from objstore.replication.fragments.plan import NOTHING, ObjectState, index_of, is_regular
from objstore.replication.objects.drive_source import inventories
from objstore.ring.model import ReplicaLocation
from objstore.runtime.disk.device_threads import DeviceThreads

BATCH_OBJECTS = 2000
BATCH_SUFFIXES = 1024
FOREIGN_SUFFIXES = 32
"""The most suffixes in a batch of which the local drive has nothing, so that their size is unknown."""


class CallGuard(Protocol):
    def call[T](self, node: ReplicaLocation, request: Callable[[], T | NodeFailure]) -> T | NodeFailure:
        """Makes a request to a member, unless its server has recently timed out."""


class KnownMembers(NamedTuple):
    """What an exchange of digests has shown about the other members, by drive ID.

    It only saves requests in finding repairs. No drive becomes in sync by it, and no partition is cached as in sync.

    equal: Those that have the same objects as the local drive.
    empty: Those that have none.
    """

    equal: frozenset[int] = frozenset()
    empty: frozenset[int] = frozenset()


NONE_KNOWN = KnownMembers()


@dataclass
class Survey:
    """One survey by one member. Its methods raise DomainError or OSError for the local drive.

    members: All members, including `own`.
    failures: The failures of the members that have not responded, by drive ID.
    tokens: The change tokens of the other members whose suffix hashes all equal the local ones, by drive ID.
    """

    local: LocalFragments
    threads: DeviceThreads
    hash_calls: ReplicateCalls
    calls: FragmentCalls
    guard: CallGuard
    partition: int
    own: ReplicaLocation
    members: Sequence[ReplicaLocation]
    failures: dict[int, NodeFailure] = field(default_factory=dict)
    tokens: dict[int, bytes] = field(default_factory=dict)
    _hashes: dict[int, dict[str, str]] = field(default_factory=dict)

    @property
    def responding(self) -> list[ReplicaLocation]:
        return [each for each in self.members if each.id not in self.failures]

    def compare(self, recalculate: Sequence[str] = (), known: KnownMembers = NONE_KNOWN) -> None:
        """Fetches the suffix hashes of all members. `recalculate` names local suffixes whose hashes are invalid."""
        tokens, others = {}, [each for each in self.members if each.id != self.own.id]
        unknown = [each for each in others if each.id not in known.equal and each.id not in known.empty]
        for member in unknown:
            where = member, self.local.policy_index, str(self.partition)
            remote = self._request(member, partial(self.hash_calls.suffix_hashes, *where))
            if remote is not None:
                self._hashes[member.id], tokens[member.id] = _comparable(remote.by_suffix, member), remote.stamp
        if others and not unknown:
            # There is nothing to compare the hashes with, so they are not computed.
            own = dict.fromkeys(self.threads.run(self.local.device, self.local.partition(self.partition).suffixes), "")
        else:
            hashes = self.threads.run(self.local.device, self.local.hashes, self.partition, recalculate)
            own = _comparable(hashes, self.own)
        self._hashes |= dict.fromkeys((self.own.id, *known.equal), own) | {each: {} for each in known.empty}
        self.tokens = {number: token for number, token in tokens.items() if self._hashes[number] == own}

    @property
    def is_empty(self) -> bool:
        """Whether the local drive has nothing of the partition."""
        return not self._own_hashes

    def differing(self) -> Iterator[list[ObjectState]]:
        """Lazily yields the objects in the local suffixes that are not equal on all members that have responded."""
        own = self._own_hashes
        suffixes = sorted(each for each in own if any(one.get(each) != own[each] for one in self._hashes.values()))
        some: list[str] = []
        held: dict[str, Holding] = {}
        stored = self.local.partition(self.partition)
        for suffix, replicas in inventories(self.threads, self.local.device, stored, suffixes):
            some.append(suffix)
            held |= holdings_of(replicas)
            if len(held) >= BATCH_OBJECTS or len(some) >= BATCH_SUFFIXES:
                yield self._states(some, held)
                some, held = [], {}
        if some:
            yield self._states(some, held)

    def absent(self) -> Iterator[list[ObjectState]]:
        """Lazily yields the objects in the suffixes that only other members have."""
        suffixes = sorted(set().union(*self._hashes.values()) - self._own_hashes.keys())
        for first in range(0, len(suffixes), FOREIGN_SUFFIXES):
            yield self._states(suffixes[first : first + FOREIGN_SUFFIXES], {})

    @property
    def _own_hashes(self) -> dict[str, str]:
        return self._hashes[self.own.id]

    def _states(self, suffixes: Sequence[str], own: Mapping[str, Holding]) -> list[ObjectState]:
        # A prepared fragment may have arrived since the hashes were compared, so it is never presumed on a member.
        # Neither is a fragment with the wrong index, which a digest does not show.
        unsettled = {hash_hex[-3:] for hash_hex, holding in own.items() if not is_regular(holding, index_of(self.own))}
        listed: dict[int, tuple[set[str], Mapping[str, Holding]]] = {}
        for member in self.responding:
            hashes = self._hashes[member.id]
            wanted = [s for s in suffixes if s in hashes and (hashes[s] != self._own_hashes.get(s) or s in unsettled)]
            if member.id != self.own.id:
                listed[member.id] = set(wanted), self._inventory(member, wanted) if wanted else {}
        members = self.responding
        others = [each for each in members if each.id != self.own.id]
        found = []
        for hash_hex in sorted(set(own).union(*(listed[each.id][1] for each in others))):
            suffix, held = hash_hex[-3:], {self.own.id: own.get(hash_hex, NOTHING)}
            for member in others:
                covered, inventory = listed[member.id]
                if suffix not in self._hashes[member.id]:
                    held[member.id] = NOTHING
                elif suffix not in covered:
                    held[member.id] = _with_index(held[self.own.id], index_of(self.own), index_of(member))
                else:
                    held[member.id] = inventory.get(hash_hex, NOTHING)
            found.append(ObjectState(hash_hex, members, held))
        return found

    def _inventory(self, member: ReplicaLocation, suffixes: Sequence[str]) -> Mapping[str, Holding]:
        """Returns nothing for a member that fails, which no longer counts as responding."""
        call = partial(self.calls.inventory, member, self.local.policy_index, self.partition, suffixes)
        return self._request(member, call) or {}

    def _request[T](self, member: ReplicaLocation, call: Callable[[], T | NodeFailure]) -> T | None:
        result = self.guard.call(member, call)
        if isinstance(result, NodeFailure):
            self.failures[member.id] = result
            return None
        return result


def _comparable(hashes: Mapping[str, str], member: ReplicaLocation) -> dict[str, str]:
    return {suffix: without_index(digest, index_of(member)) for suffix, digest in hashes.items()}


def _with_index(holding: Holding, old: int, new: int) -> Holding:
    """Returns the holding of a member whose suffix hash equals that of this holding's drive."""
    fragments = tuple(each._replace(index=new) if each.index == old else each for each in holding.versions.fragments)
    return holding._replace(versions=holding.versions._replace(fragments=fragments))
