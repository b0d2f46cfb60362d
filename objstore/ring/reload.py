"""A ring that is reloaded when its file changes, because operators replace ring files while servers run.

There is no background task: an access checks the file with stat(), at most once per interval. An invalid file never
replaces a valid ring. See doc/formats/rings.md.
"""

import logging
import math
import os
from collections.abc import Callable, Iterable
from pathlib import Path

from objstore.ring.formats.ring_file import RingFileError, load_shared
from objstore.ring.lookup import primary_ids
from objstore.ring.model import ReplicaLocation, Ring
from objstore.runtime.clock import Clock, SystemClock

CHECK_INTERVAL_S = 15.0
GRACE_INTERVALS = 2
"""The number of intervals after a ring file arrives for which the previous placement of a moving replica still counts.

One interval lets the file reach every other node, and one lets the processes there reload it. A partition that has
gained a replica likewise serves proxies with the previous ring for that long.
"""
_IN_FLIGHT_INTERVALS = 1 / 3
"""The time in which the last writes of such proxies finish. The backfill of the added replica waits for them."""

_logger = logging.getLogger(__name__)


class ReloadingRing:
    """The ring in a file, which is loaded again when the file has changed.

    problem_of: Returns why a ring must not be used, or "" if it may.
    """

    def __init__(
        self,
        path: str | Path,
        interval_s: float = CHECK_INTERVAL_S,
        clock: Clock | None = None,
        problem_of: Callable[[Ring], str] = lambda ring: "",
    ) -> None:
        self._problem_of = problem_of
        self.path = Path(path)
        self._interval_s = interval_s
        self._clock = clock or SystemClock()
        self._ring: Ring | None = None
        self._earlier: Ring | None = None
        """During the grace period, the oldest ring that proxies may still use."""
        self._checked_s = 0.0
        self._missed_s = self._known_s = self._grace_end_s = -math.inf
        # The file's signature at the last attempt to load it, so that an invalid file is read and reported only once.
        self._signature: tuple[int, ...] | None = None

    @property
    def current(self) -> Ring:
        """The current ring. Raises RingFileError only if no ring has been loaded yet, so access it once at startup."""
        now = self._clock.monotonic()
        if self._ring is None:
            self._signature = self._file_signature()
            self._ring = self._load()
            self._checked_s = now
            self._begin_grace()
        elif now - self._checked_s >= self._interval_s:
            self._checked_s = now
            self._refresh(self._ring)
        return self._ring

    def expire(self) -> None:
        """Makes the next access check the file."""
        self._checked_s = -math.inf

    def find(self) -> Ring | None:
        """Returns the current ring, or None while there is no valid one. A missing ring is retried once per
        interval."""
        if self._ring is None and self._clock.monotonic() - self._missed_s < self._interval_s:
            return None
        try:
            return self.current
        except RingFileError:
            self._missed_s = self._clock.monotonic()
            return None

    def drives(self, device_ids: Iterable[int]) -> list[ReplicaLocation]:
        """Returns the known ones of the drives that a caller names. If its ring may be newer, the file is checked."""
        wanted, ring = list(device_ids), self.find()
        if ring is None:
            return []
        if any(each >= len(ring.devices) or ring.devices[each] is None for each in wanted):
            self.expire()
            ring = self.current
        found = (ring.devices[each] for each in wanted if each < len(ring.devices))
        return [ReplicaLocation(device) for device in found if device is not None]

    def named_primaries(self, digest: bytes) -> tuple[list[int], int]:
        """Returns the ids that a server reports as the primaries of a name, and the number of primaries that a proxy's
        ring must have (backend/consistency/in_sync_replicas.py). Without a ring, there are no ids.

        During the grace period they include the source of a moving replica, so that a proxy with the previous ring
        keeps all three of its replicas. After that, such a proxy can no longer form a quorum with the source.
        """
        ring = self.find()
        if ring is None:
            return [], 0
        partition = ring.partition(digest)
        ids = primary_ids(ring.rows, partition)
        required, earlier = len(ids), self._earlier
        if (earlier is not None or partition in ring.moves) and self._clock.monotonic() < self._grace_end_s:
            if earlier is not None:
                required = min(required, len(primary_ids(earlier.rows, earlier.partition(digest))))
            if partition in ring.moves:
                ids.append(ring.moves[partition].source)
        return ids, required

    def established_primary(self, partition: int, device_id: int, power: int | None = None) -> ReplicaLocation | None:
        """Returns a drive's replica if every process that follows this file regards it as a primary of the partition.

        The result is None for a while after the file has changed, and during the grace period of a moving or added
        replica. It is also None if the caller states the `power` by which it numbers partitions, and the ring has
        another.
        """
        ring = self.find()
        if ring is None or self._clock.monotonic() < self._known_s or partition >= ring.partition_count:
            return None
        if power not in (None, ring.part_power):
            return None
        if partition in ring.moves and self._clock.monotonic() < self._grace_end_s:
            return None
        if self._has_just_grown(ring, partition):
            return None
        return next((node for node in ring.primaries(partition) if node.id == device_id), None)

    def _has_just_grown(self, ring: Ring, partition: int) -> bool:
        earlier = self._earlier
        if earlier is None or self._is_earlier_ring_unused():
            return False
        before = primary_ids(earlier.rows, partition * earlier.partition_count // ring.partition_count)
        return len(before) < len(ring.primaries(partition))

    def _is_earlier_ring_unused(self) -> bool:
        return self._clock.monotonic() >= self._grace_end_s + _IN_FLIGHT_INTERVALS * self._interval_s

    def _refresh(self, old: Ring) -> None:
        if self._is_earlier_ring_unused():
            self._earlier = None
        # The signature is taken before reading, so a file that is replaced in between is reloaded at the next check.
        signature = self._file_signature()
        if signature == self._signature:
            return
        self._signature = signature
        try:
            self._ring = self._load()
        except RingFileError as error:
            _logger.error("ring not reloaded, keeping the one in use: %s version=%s", error, old.version)
            return
        if self._earlier is None or self._clock.monotonic() >= self._grace_end_s:
            self._earlier = old
        self._known_s = self._clock.monotonic() + self._interval_s - self.file_age_s()
        self._begin_grace()
        _logger.info("ring reloaded: path=%s version=%s was=%s", self.path, self._ring.version, old.version)

    def _load(self) -> Ring:
        ring = load_shared(self.path)
        if problem := self._problem_of(ring):
            raise RingFileError(self.path, problem)
        return ring

    def _begin_grace(self) -> None:
        """Starts the grace period. It runs from the arrival of the file, so it ends at the same time in every
        worker."""
        self._grace_end_s = self._clock.monotonic() + GRACE_INTERVALS * self._interval_s - self.file_age_s()

    def file_age_s(self) -> float:
        """Returns the time since the file was put in place, or 0 if that is unknown."""
        try:
            return max(0.0, self._clock.now().seconds - os.stat(self.path).st_ctime)
        except OSError:
            return 0.0

    def _file_signature(self) -> tuple[int, ...] | None:
        """Returns a value that changes with every replacement, even by an older file, or None if there is no file."""
        try:
            status = os.stat(self.path)
        except OSError:
            return None
        return status.st_mtime_ns, status.st_size, status.st_ino
