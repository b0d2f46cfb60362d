"""The state of a bucket's replication, as it is shown to users."""

from dataclasses import dataclass
from typing import NamedTuple

from objstore.core.bucket_replication.rules import Destination

PENDING, COMPLETED, FAILED = "PENDING", "COMPLETED", "FAILED"
FIRST_COPY, RESYNC = "first copy", "resync"


class FailedChange(NamedTuple):
    key: str
    version_id: str
    reason: str


@dataclass(frozen=True, slots=True)
class BucketComparison:
    """A comparison of a bucket's listing with that of a destination.

    id: The id of the resync or verification that it serves, or "".
    marker: The last key that has been compared.
    checked_count: The versions in the source.
    missing_count, missing_bytes: Those of them that the rules want and the destination lacks.
    expired_count: Those that it lacks and that its own lifecycle rules may have removed. Only a resync copies them.
    extra_count: The keys that only the destination has. They are never deleted.
    missing: The first missing versions, each as a key and a version id.
    ended_s: None while the comparison runs.
    """

    id: str = ""
    started_s: float = 0.0
    marker: str = ""
    checked_count: int = 0
    missing_count: int = 0
    missing_bytes: int = 0
    expired_count: int = 0
    extra_count: int = 0
    missing: tuple[tuple[str, str], ...] = ()
    ended_s: float | None = None


@dataclass(frozen=True, slots=True)
class DestinationStatus:
    """The state of one destination of a bucket. Times are Unix seconds.

    recovery_point_s: Every change that was acknowledged before this time, and that the enabled rules want, is at the
    destination. It is None if there is no such time yet.
    others_point_s: The same without the failed changes.
    behind_s: The time for which changes other than failed ones have been pending at most.
    pending_count, pending_bytes: The changes that have not been examined or sent yet. Large counts are estimates.
    sent_count, sent_bytes: An estimate of the changes that the destination has accepted.
    failures: The first of the failed changes, which are being retried.
    copying: FIRST_COPY or RESYNC while existing objects are being copied, and otherwise "".
    is_paused: All rules for the destination are disabled.
    has_daemon: A daemon has reported recently.
    error: The reason why nothing can be sent at present, or "".
    repair: The running or last comparison that copies what is missing: the first copy, a resync or a periodic one.
    verification: The running or last comparison that only reports.
    """

    destination: Destination
    recovery_point_s: float | None = None
    others_point_s: float | None = None
    behind_s: float = 0.0
    pending_count: int = 0
    pending_bytes: int = 0
    sent_count: int = 0
    sent_bytes: int = 0
    failed_count: int = 0
    failed_bytes: int = 0
    failures: tuple[FailedChange, ...] = ()
    copying: str = ""
    is_paused: bool = False
    has_daemon: bool = False
    error: str = ""
    repair: BucketComparison | None = None
    verification: BucketComparison | None = None
