"""The jobs of the reconstructor, apart from those that it shares with the replicator (../drive_jobs.py)."""

from dataclasses import dataclass

from objstore.backend.daemon.pass_ import PassJob
from objstore.object.passes.reconstruct.partition import Urgency
from objstore.replication.fragments.survey import NONE_KNOWN, KnownMembers


@dataclass(frozen=True, slots=True)
class SummaryJob(PassJob):
    """An exchange of digests for partitions whose members probably match."""

    policy_index: int
    partitions: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class FragmentSurveyJob(PassJob):
    """The survey of a partition whose members differ.

    overlooked: The suffixes with out-of-band changes, whose cached hashes are invalid.
    known: What the digests have shown.
    """

    policy_index: int
    partition: int
    overlooked: tuple[str, ...] = ()
    known: KnownMembers = NONE_KNOWN


@dataclass(frozen=True, slots=True)
class FragmentRepairJob(PassJob):
    """The repairs of one partition that are at least this urgent.

    share: The number of fragments that it adds to the node's progress.
    more: The jobs of further partitions of the drive and policy, which are repaired together with this one.
    is_for_stale: Whether a stale member lacks any of them, so that an exchange of digests saves requests.
    """

    policy_index: int
    partition: int
    urgency: Urgency
    share: int
    more: tuple[FragmentRepairJob, ...] = ()
    is_for_stale: bool = False


@dataclass(frozen=True, slots=True)
class TakeoverJob(PassJob):
    """The repair of those partitions in the shares of other members (shares.py) whose digests still differ."""

    policy_index: int
    partitions: tuple[int, ...]
    urgency: Urgency


@dataclass(frozen=True, slots=True)
class FragmentHandoffJob(PassJob):
    """The move of a partition of which the drive is no member."""

    policy_index: int
    partition: int
    urgency: Urgency
