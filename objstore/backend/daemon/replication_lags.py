"""The lags of replicated buckets, as the container-copier reports them in container.recon for metrics and status."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from objstore.backend.daemon.event_backlogs import REPORT_AGE_MAX_S

REPLICATED_BUCKETS = "replicated_buckets"


class ReplicationLag(NamedTuple):
    """The state of one destination of a bucket, which only one node reports.

    bucket: The account and the bucket, with a slash between them.
    error: The reason why the destination or one of the failed changes fails, or "".
    """

    bucket: str
    destination: str
    pending_count: int
    pending_bytes: int
    failed_count: int
    behind_s: float
    error: str
    reported_s: float


def replication_lags(recon: Mapping[str, Any], now_s: float) -> list[ReplicationLag]:
    """Returns the recent reports in the content of container.recon. Malformed content yields none."""
    try:
        items = recon.get(REPLICATED_BUCKETS, ())
        found = [ReplicationLag(*(item[key] for key in ReplicationLag._fields)) for item in items]
        return [each for each in found if now_s - each.reported_s < REPORT_AGE_MAX_S]
    except TypeError, KeyError:
        return []
