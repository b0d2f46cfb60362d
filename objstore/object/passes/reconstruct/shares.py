"""Tells from digests alone that the rebuild of a partition is the share of other members. Pure.

After the loss of a drive, every partition differs on every member. A survey by each of them, and a second one to take
over, would cost several times as much as the rebuild of a small partition. A member therefore leaves a partition
unsurveyed until it has finished its own share. A wrong guess only changes the order of the work.

The digests also tell a survey of such a partition what most members have, so that it needs few requests or none.
"""

from collections.abc import Mapping, Sequence, Set

from objstore.core.policy import ErasureScheme
from objstore.core.wire.replication.fragments import FragmentSummary
from objstore.object.passes.reconstruct.partition import Urgency, tolerance_among
from objstore.replication.fragments.plan import index_of
from objstore.replication.fragments.survey import NONE_KNOWN, KnownMembers
from objstore.ring.model import ReplicaLocation
from objstore.storage.packing import EMPTY_DIGEST


def known_members(own: FragmentSummary, others: Mapping[int, FragmentSummary]) -> KnownMembers:
    """Returns what the digests show if only stale members differ, and nothing otherwise. others: By drive ID."""
    differing = {number: each for number, each in others.items() if each.digest != own.digest}
    if not differing or any(each.is_in_sync for each in differing.values()):
        return NONE_KNOWN
    empty = frozenset(number for number, each in differing.items() if each.digest == EMPTY_DIGEST)
    return KnownMembers(frozenset(others.keys() - differing.keys()), empty)


def takeover_urgency(
    scheme: ErasureScheme,
    partition: int,
    own: ReplicaLocation,
    responding: Sequence[ReplicaLocation],
    equal: Set[int],
    stale: Set[int],
) -> Urgency | None:
    """Returns the urgency of taking the partition over, or None if this member must survey it now.

    responding: The members that have responded, including `own`, in the order of the ring.
    equal: The IDs of the other members that have the same digest as `own`.
    stale: The IDs of the members that are not in sync.
    """
    able = [each for each in responding if each.id == own.id or each.id in equal]
    lacking = [each for each in responding if each.id != own.id and each.id not in equal]
    left = tolerance_among(scheme, able)
    if not lacking or left < 0 or any(each.id not in stale for each in lacking):
        return None
    # As in plan.repairs(), the holder of the very fragment copies it, and the partition's number selects a rebuilder.
    holders = {index_of(each): each for each in able}
    senders = {holders.get(index_of(each), able[partition % len(able)]).id for each in lacking}
    return None if own.id in senders else Urgency(left, True)
