"""The progress of an import over all its buckets, and the time that is left."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping

from objstore.client.transfer.workers import TransferProgress
from objstore.cluster.health.rules import duration
from objstore.core.sizes import describe_size

_KEY_BYTES = 256 << 10
"""A key takes about as long as this many bytes of a large body."""
_MEASURED_S, _MEASURED_SHARE = 30.0, 0.1
"""There is no estimate before this time or this share of the work, because the start is slower than the rest."""


class OverallProgress:
    """verb: What the pass does, such as `importing`.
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

    def update(self, bucket: str, progress: TransferProgress) -> None:
        """Whatever a pass does not plan to copy counts as done, but not towards the speed."""
        if progress is not self._current:
            self._earlier_work, self._current = self._work, progress
        left = progress.files - progress.files_done, progress.size_bytes - progress.done_bytes
        before = self._left.get(bucket, (0, 0))
        self._left[bucket] = max(min(left[0], before[0]), 0), max(min(left[1], before[1]), 0)

    def finish(self, bucket: str) -> None:
        self._left.pop(bucket, None)

    def report(self) -> tuple[dict[str, object], str]:
        """Returns the fields of a JSON event, and the same as one line."""
        keys_left, bytes_left = (sum(each[at] for each in self._left.values()) for at in (0, 1))
        keys, size_bytes, work_left = self._keys - keys_left, self._bytes - bytes_left, _work(keys_left, bytes_left)
        elapsed_s = self._now() - self._began_s
        is_measured = self._work and (elapsed_s >= _MEASURED_S or self._work >= work_left * _MEASURED_SHARE)
        left_s = round(elapsed_s * work_left / self._work) if is_measured else None
        percent = 100 * _work(keys, size_bytes) // max(_work(self._keys, self._bytes), 1)
        text = f"{self._verb}: {percent} %, {keys} of {self._keys} keys, "
        text += f"{describe_size(size_bytes)} of {describe_size(self._bytes)}"
        values: dict[str, object] = {"step": self._verb, "keys_done": keys, "keys": self._keys}
        values |= {"bytes_done": size_bytes, "bytes": self._bytes, "seconds_left": left_s}
        return values, text if left_s is None else f"{text}, about {duration(left_s)} left"

    @property
    def _work(self) -> int:
        current = self._current
        return self._earlier_work + (_work(current.files_done, current.done_bytes) if current else 0)


def _work(keys: int, size_bytes: int) -> int:
    return keys * _KEY_BYTES + size_bytes
