"""The progress of an import over all its buckets, and the time that is left."""

import time
from collections.abc import Callable, Mapping

from objstore.client.transfer.workers import TransferProgress
from objstore.cluster.health.rules import duration
from objstore.core.sizes import describe_size

_KEY_BYTES = 256 << 10
"""A key takes about as long as this many bytes of a large body."""
_MEASURED_S, _MEASURED_SHARE = 30.0, 0.1
"""There is no estimate before this time of copying or this share of the work, because the start is slower."""
_BUCKET_KEYS = 1000
"""A bucket's settings count as a listing of this many keys. The weight is a guess, and affects only the estimate."""


class OverallProgress:
    """Estimates copies and listings separately, because a bucket is listed whole before and after its keys are copied.

    verb: What the pass does, such as `importing`.
    totals: The number of keys and their bytes, by bucket.
    """

    def __init__(
        self, verb: str, totals: Mapping[str, tuple[int, int]], now: Callable[[], float] = time.monotonic
    ) -> None:
        self._verb, self._now, self._began_s = verb, now, now()
        self._keys, self._bytes = sum(each[0] for each in totals.values()), sum(each[1] for each in totals.values())
        self._left = dict(totals)
        self._current: TransferProgress | None = None
        self._earlier_work = 0
        self._updated_s, self._copying_s = self._began_s, 0.0
        self._listings_left = {bucket: [keys + _BUCKET_KEYS] * 2 for bucket, (keys, _) in totals.items()}
        self._listed = 0

    def update(self, bucket: str, progress: TransferProgress) -> None:
        """Whatever a pass does not plan to copy counts as done, but not towards the speed."""
        before_s, self._updated_s = self._updated_s, self._now()
        if progress is self._current:
            self._copying_s += self._updated_s - before_s
        else:
            self._earlier_work, self._current = self._work, progress
            if listings := self._listings_left.get(bucket):
                self._listed += listings.pop()
        left = progress.files - progress.files_done, progress.size_bytes - progress.done_bytes
        before = self._left.get(bucket, (0, 0))
        self._left[bucket] = max(min(left[0], before[0]), 0), max(min(left[1], before[1]), 0)

    def finish(self, bucket: str) -> None:
        self._left.pop(bucket, None)
        # A pass that is not final lists once. A bucket that an earlier run has finished is not listed at all.
        if len(listings := self._listings_left.pop(bucket, [])) == 1:
            self._listed += listings.pop()

    def report(self, *, is_listing: bool = False) -> tuple[dict[str, object], str]:
        """Returns the fields of a JSON event, and the same as one line. There is no estimate during a listing."""
        keys_left, bytes_left = (sum(each[at] for each in self._left.values()) for at in (0, 1))
        keys, size_bytes = self._keys - keys_left, self._bytes - bytes_left
        left_s = None if is_listing else self._left_s(_work(keys_left, bytes_left))
        percent = 100 * _work(keys, size_bytes) // max(_work(self._keys, self._bytes), 1)
        text = f"{self._verb}: {percent} %, {keys} of {self._keys} keys, "
        text += f"{describe_size(size_bytes)} of {describe_size(self._bytes)}"
        values: dict[str, object] = {"step": self._verb, "keys_done": keys, "keys": self._keys}
        values |= {"bytes_done": size_bytes, "bytes": self._bytes, "seconds_left": left_s}
        if is_listing:
            return values, f"{text}, comparing the listings"
        return values, text if left_s is None else f"{text}, about {duration(left_s)} left"

    def _left_s(self, work_left: int) -> int | None:
        if not self._work or (self._copying_s < _MEASURED_S and self._work < work_left * _MEASURED_SHARE):
            return None
        listing_s = self._updated_s - self._began_s - self._copying_s
        to_list = sum(map(sum, self._listings_left.values()))
        return round(self._copying_s * work_left / self._work + listing_s * to_list / max(self._listed, 1))

    @property
    def _work(self) -> int:
        current = self._current
        return self._earlier_work + (_work(current.files_done, current.done_bytes) if current else 0)


def _work(keys: int, size_bytes: int) -> int:
    return keys * _KEY_BYTES + size_bytes
