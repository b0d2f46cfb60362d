"""The decisions of fragment repair for one object, from what the members of its partition have. Pure.

Every member that has the newest committed version or tombstone can bring it to the others. A member that has the very
fragment that is missing copies it, and no other member rebuilds it. Otherwise the work is the *share* of one of the
members, which the partition's number selects, and the others do it only after their own shares.
"""

from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass
from functools import cached_property
from typing import NamedTuple

from objstore.backend.consistency.fragment_quorum import FragmentQuorum
from objstore.backend.consistency.joint_quorum import ReplicaSlots
from objstore.backend.consistency.quorum import fragment_read_quorum
from objstore.core.policy import ErasureScheme
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.wire.fragments import Fragment
from objstore.core.wire.replication.fragments import Holding
from objstore.ring.model import ReplicaLocation

NOTHING = Holding()


def index_of(member: ReplicaLocation) -> int:
    """Returns the index of the fragments that belong on a member. Both members of a moving replica have the same."""
    index = member.index if member.shares is None else member.shares
    assert index is not None, "a handoff has no index"
    return index


def is_regular(holding: Holding, index: int) -> bool:
    """Returns whether all fragments of an object on a member are committed, and have that member's index."""
    return all(each.is_committed and each.index == index for each in holding.versions.fragments)


@dataclass(frozen=True)
class ObjectState:
    """What the members that have responded have of one object.

    held: The holdings, by drive ID.
    """

    hash_hex: str
    members: Sequence[ReplicaLocation]
    held: Mapping[int, Holding]

    @cached_property
    def newest(self) -> Timestamp:
        """The timestamp of the newest committed version or tombstone, or ZERO."""
        return max((each.versions.times.data for each in self.held.values()), default=ZERO)

    @cached_property
    def is_deleted(self) -> bool:
        newest = self.newest
        return any(each.versions.deleted == newest for each in self.held.values())

    def unsettled(self) -> list[Timestamp]:
        """Returns the versions that are prepared somewhere, and neither committed nor superseded. Newest first."""
        newest = self.newest
        return sorted({at for each in self.held.values() for at in each.versions.prepared if at > newest}, reverse=True)

    def of(self, member: ReplicaLocation) -> Holding:
        return self.held.get(member.id, NOTHING)

    def indexes(self, timestamp: Timestamp) -> set[int]:
        """Returns the indexes of a version that exist, prepared or committed."""
        return {index for each in self.held.values() for index in each.versions.indexes(timestamp)}

    def holders(self, timestamp: Timestamp) -> list[ReplicaLocation]:
        """Returns the members that have a fragment of a version."""
        return [each for each in self.members if self.of(each).versions.indexes(timestamp)]

    def has_own(self, member: ReplicaLocation, timestamp: Timestamp) -> bool:
        """Returns whether a member has the fragment of a version that belongs on it."""
        return index_of(member) in self.of(member).versions.indexes(timestamp)


class Repair(NamedTuple):
    """What one drive can bring to one member.

    fragment: The drive's fragment, which is copied if its index is the target's. None stands for the tombstone.
    is_own_share: Whether no other member is expected to do this first.
    lacks_fragment: Whether the target needs a fragment, and not merely a commit, a tombstone or a POST.
    """

    target: ReplicaLocation
    fragment: Fragment | None
    is_own_share: bool
    lacks_fragment: bool


def tolerance(scheme: ErasureScheme, state: ObjectState) -> int:
    """Returns how many more fragments the object can lose. It is negative if the object cannot be read now.

    A tombstone, and an object that is only prepared, count as complete.
    """
    newest = state.newest
    if not newest.is_set() or state.is_deleted:
        return scheme.parity_fragments
    return len(state.indexes(newest)) - fragment_read_quorum(scheme)


def is_accountable(state: ObjectState, own: ReplicaLocation, partition: int) -> bool:
    """Returns whether this member is the one whose share the object is."""
    newest = state.newest
    able = [each for each in state.members if state.of(each).versions.times.data == newest]
    return able[partition % len(able)].id == own.id


def repairs(scheme: ErasureScheme, state: ObjectState, own: ReplicaLocation, partition: int) -> list[Repair]:
    """Returns what this member can bring to the members that lack it. It may be one of those itself."""
    local, newest = state.of(own), state.newest
    if not newest.is_set() or local.versions.times.data != newest:
        return []
    is_own_share = is_accountable(state, own, partition)
    if local.versions.committed is None:
        behind = [each for each in state.members if state.of(each).versions.deleted != newest]
        return [Repair(each, None, is_own_share, False) for each in behind]
    if state.is_deleted:
        return []  # A tombstone supersedes a version with the same timestamp.
    indexes, found = local.versions.indexes(newest), []
    existing = state.indexes(newest)
    may_rebuild = len(existing) >= fragment_read_quorum(scheme)
    for member in state.members:
        index, remote = index_of(member), state.of(member)
        fragment = Fragment(newest, index if index in indexes else indexes[0])
        if state.has_own(member, newest):
            if member.id != own.id and (remote.versions.committed != newest or _lacks_post(remote, local)):
                found.append(Repair(member, fragment, is_own_share, False))
        elif index in indexes:
            found.append(Repair(member, fragment, True, True))
        elif may_rebuild and index not in existing:
            found.append(Repair(member, fragment, is_own_share, True))
        elif may_rebuild and member.id == own.id and _is_on_its_member(state, index):
            # Digests leave out the index, so the other member of this moving replica sees no reason to copy it.
            found.append(Repair(member, fragment, False, True))
    return found


def _is_on_its_member(state: ObjectState, index: int) -> bool:
    return any(index_of(each) == index and state.has_own(each, state.newest) for each in state.members)


def surplus(state: ObjectState, own: ReplicaLocation) -> list[tuple[Fragment, ReplicaLocation]]:
    """Returns this member's committed fragments that belong on another one, each with that primary.

    They stay until both members have their own, so that their removal lowers neither's claim to be in sync.
    """
    primaries = {each.index: each for each in state.members if each.shares is None and each.id != own.id}
    return [
        (fragment, primaries[fragment.index])
        for fragment in state.of(own).versions.fragments
        if fragment.is_committed
        and fragment.index != index_of(own)
        and fragment.index in primaries
        and state.has_own(own, fragment.timestamp)
    ]


def quorum_of(scheme: ErasureScheme, slots: ReplicaSlots, state: ObjectState, in_sync: Set[int]) -> FragmentQuorum:
    """Returns the view that a quorum read would have of the object. in_sync: The positions of the in-sync members."""
    quorum = FragmentQuorum(scheme, slots)
    for member in state.members:
        if member.index is not None:
            quorum.record(member.index, state.of(member).versions, in_sync)
    return quorum


def is_caught_up(
    scheme: ErasureScheme, slots: ReplicaSlots, state: ObjectState, own: ReplicaLocation, in_sync: Set[int]
) -> bool:
    """Returns whether a stale member has all that it can have acknowledged of an object, judging by the others.

    That includes a version that it may have prepared, because a read would otherwise rule that version out. An object
    that cannot be rebuilt although every member has responded does not keep the member stale.

    in_sync: The positions of the other members that are in sync.
    """
    local, newest = state.of(own), state.newest
    lacking = [each for each in state.unsettled() if not state.has_own(own, each)]
    if lacking and any(map(quorum_of(scheme, slots, state, in_sync).may_be_committed, lacking)):
        return False
    if not newest.is_set() or state.is_deleted:
        return local.versions.times.data == newest
    if not state.has_own(own, newest):
        is_complete = len(state.held) == slots.member_count
        return is_complete and tolerance(scheme, state) < 0 and index_of(own) not in state.indexes(newest)
    return local.versions.committed == newest and not any(_lacks_post(local, each) for each in state.held.values())


def _lacks_post(one: Holding, other: Holding) -> bool:
    times = one.versions.times
    return times.touched < other.versions.times.touched or max(one.typed, times.data) < other.typed
