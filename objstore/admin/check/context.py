"""What the steps of one check share."""

import json
from dataclasses import dataclass
from functools import lru_cache
from typing import NamedTuple

from objstore.admin.check.drives import ClusterDrives, RingDrive
from objstore.admin.check.listings import ListingReader, ListingState
from objstore.admin.check.options import CheckOptions
from objstore.admin.check.references import BucketContext
from objstore.admin.check.spool import CheckSpool, CheckState
from objstore.core.timestamp import Timestamp
from objstore.core.wire.check import DatabaseDescription
from objstore.core.wire.expiry_queue import ExpiryQueue
from objstore.runtime.clock import Clock

_SAMPLE_SPACE = 1 << 32
_DATABASES_REMEMBERED = 1024


class StepProgress(NamedTuple):
    """What a step yields when its results so far can be committed. `share` is the finished part, if that is known."""

    cursor: object = None
    share: float | None = None


@dataclass
class CheckContext:
    options: CheckOptions
    state: CheckState
    spool: CheckSpool
    drives: ClusterDrives
    clock: Clock

    def __post_init__(self) -> None:
        self.listings = ListingReader(self.drives)
        # The scan has read the expiry queue since the start. deletions.py reads what was added later.
        self.queue_read_s, self.is_queue_current = self.state.started_s, False
        self.drives.unidentified = self.state.unidentified
        self._corrupt = frozenset(self.options.corrupt)
        self.scanned = lru_cache(_DATABASES_REMEMBERED)(self._scanned)

    @property
    def expiry_queue(self) -> ExpiryQueue:
        return ExpiryQueue(self.drives.cluster.secrets, *self.state.expiry_queue)

    @property
    def started(self) -> Timestamp:
        return Timestamp.from_seconds(self.state.started_s)

    def is_rebuilt(self, path: str) -> bool:
        """Returns whether a database is known to lack rows. It has one finding, instead of one for each row."""
        return self.spool.value("SELECT 1 FROM damaged_listings WHERE path = ?", path) is not None

    def lacks_rows_of(self, path: str) -> bool:
        """Returns whether is_rebuilt() is true of a database that should list an object."""
        account, container, name = path.split("/", 2)
        root = f"{account}/{container}"
        return self.is_rebuilt(root) or any(map(self.is_rebuilt, self.scanned(root).databases_of(name)))

    def digest(self, path: str) -> bytes:
        return self.drives.cluster.secrets.digest(*path.split("/", 2))

    def is_sampled(self, hash_hex: str) -> bool:
        """Returns whether the bytes of an object are read. Each check draws another sample."""
        if hash_hex in self._corrupt:
            return True
        share = self.options.read_share
        return share > 0 and (int(hash_hex[-8:], 16) + self.state.sample) % _SAMPLE_SPACE < share * _SAMPLE_SPACE

    def is_settled(self, timestamp: str) -> bool:
        """Returns whether the daemons have had the time to pass on a change with this timestamp."""
        grace_s = self.options.grace_s
        return not grace_s or Timestamp.parse(timestamp).seconds + grace_s <= self.clock.now().seconds

    def bucket_context(self, account: ListingState, bucket: ListingState) -> BucketContext:
        return BucketContext(bucket.sysmeta, account.is_deleted, self.clock.now().seconds)

    def _scanned(self, path: str) -> ListingState:
        """Returns a database as the scan has found it."""
        found = self.spool.rows("SELECT drive, json FROM replicas WHERE path = ?", path)
        return ListingState(
            path, {RingDrive(*json.loads(drive)): DatabaseDescription(*json.loads(text)) for drive, text in found}
        )
