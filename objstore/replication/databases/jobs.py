"""The jobs of a pass of the database replicator (replicator.py)."""

from dataclasses import dataclass

from objstore.backend.daemon.pass_ import PassJob
from objstore.replication.backfill import StalePartitions
from objstore.replication.databases.comparison import PartitionProgress
from objstore.storage.db.location import Location


@dataclass(frozen=True, slots=True)
class DatabaseJob(PassJob):
    """The replication of one database.

    together: None if this drive is not a primary of the database.
    silent: The drive IDs of the peers that have just failed to respond, and are left out.
    """

    location: Location
    together: PartitionProgress | None = None
    silent: frozenset[int] = frozenset()


@dataclass(frozen=True, slots=True)
class DatabaseSummaryJob(PassJob):
    """A comparison of the databases in some primary partitions with those of the peers."""

    path: str
    partitions: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class DatabaseTokenCheckJob(PassJob):
    """A check of change tokens with the peers.

    partitions: The partitions that are cached as in sync and have not changed locally.
    suspects: Cached partitions in which the scrubber has found an out-of-band change.
    """

    path: str
    partitions: tuple[int, ...]
    suspects: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class UnreadableDatabasesJob(PassJob):
    """A job that reports an unavailable or unreadable drive."""

    reason: str


@dataclass(frozen=True, slots=True)
class DatabaseBackfillJob(PassJob):
    """The backfill of a drive that may lack data that it has acknowledged."""

    lacking: StalePartitions


@dataclass(frozen=True, slots=True)
class DatabaseLayoutJob(PassJob):
    """The work of a drive for a new state of the ring's partition power."""

    path: str


@dataclass(frozen=True, slots=True)
class DatabaseHealingJob(PassJob):
    """The inspection of databases that have markers or do not match their second copies, and their healing."""

    locations: tuple[Location, ...]


ReplicateJob = (
    DatabaseJob
    | DatabaseHealingJob
    | DatabaseSummaryJob
    | DatabaseTokenCheckJob
    | DatabaseBackfillJob
    | DatabaseLayoutJob
    | UnreadableDatabasesJob
)
