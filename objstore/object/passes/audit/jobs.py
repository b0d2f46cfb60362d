"""The jobs of the object auditor."""

from dataclasses import dataclass
from enum import Enum

from objstore.backend.daemon.pass_ import PassJob


class AuditMode(Enum):
    """The type of scan. Its value appears in the names of state files and recon entries."""

    ALL = "ALL"
    EMPTY_ONES = "ZBF"


@dataclass(frozen=True, slots=True)
class PartitionAuditJob(PassJob):
    """The audit of one partition.

    problem: An error in the state file through which the job was found. It is logged when the job runs.
    is_files_only: Whether other jobs cover the packed objects.
    """

    mode: AuditMode
    policy_index: int
    partition: str
    problem: str = ""
    is_files_only: bool = False


@dataclass(frozen=True, slots=True)
class ExtentAuditJob(PassJob):
    """The audit of the packed objects in one extent (storage/packing.py). `following` is 0 for the last one."""

    policy_index: int
    extent: int
    following: int


@dataclass(frozen=True, slots=True)
class SweepJob(PassJob):
    """The removal of old temporary files from one drive.

    paths: The old files in the drive's tmp directories.
    problem: The error to log if they cannot be listed.
    """

    paths: tuple[str, ...] = ()
    problem: str = ""


AuditorJob = PartitionAuditJob | ExtentAuditJob | SweepJob
