"""The scrub schedule, which selects the partitions that a pass inspects for out-of-band removals.

Every pass sees what change tokens reveal, such as a missing partition, suffix or drive. An object or database that has
vanished from its directory is visible only in that directory, and inspecting a million directories in every pass would
keep a core busy. The scrubber therefore works in three ways:

- Every pass inspects the next few partitions, about DIRECTORIES_PER_PASS directories. That covers all of a small node.
- If the file system holds fewer files than in the previous pass, a full round inspects all partitions. Directories
  beyond FULL_CHECKS_MAX get only a quick check, and those beyond DIRECTORIES_MAX get none. Other programs may remove
  files from the same file system, so the next full round waits PAUSE_S for each directory that this one inspected.
- Writes add files, and so hide a loss from that count. A drive that is being written therefore gets a full round in
  every pass, unless such rounds would take more than BUSY_SHARE of the time.

The auditors eventually read everything, and find data that is present but damaged.
"""

import math
import os
import time
from bisect import bisect_right
from collections.abc import Callable, Generator, Iterator, Sequence

DIRECTORIES_PER_PASS = 500
FULL_CHECKS_MAX = 10_000
DIRECTORIES_MAX = 300_000
"""About one second of work if the directories are cached."""
PAUSE_S = 0.002
BUSY_SHARE = 0.1
BUSY_ROUND_S = 3.0
"""The longest round during writes. Directories that are not cached would otherwise delay the pass by minutes."""
_SAMPLES = 3
_SAMPLES_APART_S = 0.01

type Look[F] = Callable[[int, bool], tuple[F, int]]
"""Inspects a partition, given its number and whether a quick check suffices. Returns the findings, which are falsy if
there are none, and the number of directories inspected."""


class Scrubber[F]:
    """The scrub schedule of one process. Its methods block, so they must run in a native thread."""

    def __init__(self, monotonic: Callable[[], float]) -> None:
        self._monotonic = monotonic
        self._last: dict[str, int] = {}
        self._file_counts: dict[str, int] = {}
        self._misses_files: set[str] = set()
        self._paused_until_s: dict[str, float] = {}
        self._written: set[str] = set()
        self._resting_until_s: dict[str, float] = {}

    def walk(
        self, place: str, partitions: Sequence[int], look: Look[F], *, is_written: bool = False
    ) -> Iterator[tuple[int, F]]:
        """Inspects the partitions that are due, and yields those with findings.

        place: The directory that holds the partitions.
        partitions: The partition numbers, in ascending order.
        is_written: Whether any of the drive's partitions has changed since the previous pass.
        """
        if is_written:
            self._written.add(place)
        began_s = self._monotonic()
        if self._is_round_due(place):
            self._written.discard(place)
            inspected = yield from self._inspect(place, partitions, look, DIRECTORIES_MAX)
            self._paused_until_s[place] = self._monotonic() + inspected * PAUSE_S
        elif place in self._written and began_s >= self._resting_until_s.get(place, 0.0):
            self._written.discard(place)
            yield from self._inspect(place, partitions, look, DIRECTORIES_MAX, began_s + BUSY_ROUND_S)
            self._resting_until_s[place] = began_s + (self._monotonic() - began_s) / BUSY_SHARE
        else:
            yield from self.rotate(place, partitions, look)

    def rotate(self, place: str, partitions: Sequence[int], look: Look[F]) -> Iterator[tuple[int, F]]:
        """Works like walk(), but only ever inspects the next few partitions."""
        yield from self._inspect(place, partitions, look, DIRECTORIES_PER_PASS)

    def _inspect(
        self, place: str, partitions: Sequence[int], look: Look[F], most: int, until_s: float = math.inf
    ) -> Generator[tuple[int, F], None, int]:
        """Returns the number of directories inspected."""
        first, inspected = bisect_right(partitions, self._last.get(place, -1)), 0
        for partition in (*partitions[first:], *partitions[:first]):
            if inspected >= most or (inspected >= DIRECTORIES_PER_PASS and self._monotonic() > until_s):
                break
            is_quick = inspected >= FULL_CHECKS_MAX
            found, count = look(partition, is_quick)
            inspected += count
            if not is_quick:
                self._last[place] = partition
            if found:
                yield partition, found
        return inspected

    def _is_round_due(self, place: str) -> bool:
        before = self._file_counts.get(place)
        count = _stable_file_count(place, before)
        self._file_counts[place] = count
        if before is not None and count < before:
            self._misses_files.add(place)
        if place not in self._misses_files or self._monotonic() < self._paused_until_s.get(place, 0.0):
            return False
        self._misses_files.discard(place)
        return True


def file_count(path: str) -> int:
    """Returns the number of inodes in use on a path's file system, or 0 if it does not count them. Raises OSError."""
    found = os.statvfs(path)
    return found.f_files - found.f_ffree


def _stable_file_count(path: str, before: int | None) -> int:
    """Returns the lowest of several file counts, to exclude the temporary files that writers create."""
    try:
        count = file_count(path)
        for _ in range(_SAMPLES if before not in (None, count) else 0):
            time.sleep(_SAMPLES_APART_S)
            count = min(count, file_count(path))
    except OSError:
        return before or 0  # The jobs on this drive report its errors.
    return count
