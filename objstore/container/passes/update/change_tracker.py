"""Tracks the databases that have not changed since they were found up to date, so that a pass need not open them.

An unchanged database still becomes due from time to time: one interval after its last change, and then whenever its age
has grown by AGE_FACTOR. daemon.py explains why. A change never postpones a due time, because many changes cause no
report: a replicator, for example, stores its sync points in the database.

A partition in which nothing is due is skipped by its change token (runtime/disk/change_tokens.py), without checking its
databases.
"""

import math
from typing import NamedTuple

from objstore.core.change_tokens import is_same
from objstore.storage.db.location import Location
from objstore.storage.db.on_disk import FileSignature

AGE_FACTOR = 4
REMEMBERED_MAX = 100_000
"""The number of databases that a process tracks, at about 300 bytes each. Any others are opened in every pass."""


class _Quiet(NamedTuple):
    """An idle partition: its change token, the period in which nothing is due (in wall-clock time), and its
    databases."""

    stamp: bytes
    noted_s: float
    due_s: float
    directories: tuple[str, ...]


class DatabaseChangeTracker:
    """The signatures and due times of the databases that were found up to date.

    again_s: The time from a change until an up-to-date database first becomes due; 0 means never.
    settled_s: A wall-clock time. An earlier process found every database up to date that has not changed since then.
    started_s: The wall-clock time at which this process started. No earlier process has repeated a later change.
    """

    def __init__(
        self, limit: int = REMEMBERED_MAX, again_s: float = 0.0, settled_s: float = 0.0, started_s: float = math.inf
    ) -> None:
        self._limit = limit
        self._started_ns = started_s * 1e9
        self._again_s = again_s
        self._clean_pass_ns = (settled_s - 1.0) * 1e9
        self._signatures: dict[str, FileSignature] = {}
        self._due_s: dict[str, tuple[float, float]] = {}
        self._quiet: dict[str, _Quiet] = {}
        self._reports: dict[str, int] = {}

    def quiet(
        self, partition_path: str, stamp: bytes, now_s: float, *, may_repeat: bool = True
    ) -> tuple[str, ...] | None:
        """Returns the databases of a partition that can be skipped, or None if it has to be checked.

        stamp: The partition's current change token.
        may_repeat: If false, a partition is also skipped if reports of it are due for a repetition.
        """
        known = self._quiet.get(partition_path)
        if known is None or not is_same(stamp, known.stamp):
            return None
        if may_repeat and not known.noted_s <= now_s < known.due_s:
            return None
        return known.directories

    def note_quiet(self, partition_path: str, stamp: bytes, now_s: float, directories: tuple[str, ...]) -> None:
        """Records that no database of a partition has changed or is due. `stamp` was taken before they were checked."""
        due_s = min((self._due_s[each][1] for each in directories if each in self._due_s), default=math.inf)
        self._quiet[partition_path] = _Quiet(stamp, now_s, due_s, directories)

    def is_unchanged(self, location: Location, now: FileSignature) -> bool:
        return self._signatures.get(location.directory) == now

    def predates_clean_pass(self, location: Location, now: FileSignature) -> bool:
        """Returns whether a database is new to this process, and has not changed since the last clean pass."""
        return location.directory not in self._signatures and now.newest_ns < self._clean_pass_ns

    def is_due(self, location: Location, now_s: float) -> bool:
        """Returns whether an unchanged database is due for another report. `now_s` is the wall-clock time.

        If the clock has been set back, the recorded due time may be years away, so the database is due at once.
        """
        noted_s, due_s = self._due_s.get(location.directory, (-math.inf, math.inf))
        return now_s >= due_s or now_s < noted_s

    def remember(self, location: Location, before: FileSignature, now_s: float, rank: int = 0) -> None:
        """Records that a database was up to date.

        before: Its signature from before the check.
        now_s: The wall-clock time of the check.
        rank: The number of other replicas that also report it, and sooner.
        """
        if not before.is_stable(now_s):
            return
        age_s = now_s - before.newest_ns / 1e9
        if location.directory in self._signatures or len(self._signatures) < self._limit:
            has_changed = not self.is_unchanged(location, before)
            pending = self._due_s.get(location.directory) if has_changed else None
            is_first = has_changed and before.newest_ns >= self._started_ns
            self._signatures[location.directory] = before
            if self._again_s:
                # Later waits depend only on the age, so they need no history, and a restart does not reset them.
                wait_s = max(self._again_s, 0 if is_first else age_s * (AGE_FACTOR - 1)) * AGE_FACTOR**rank
                self._due_s[location.directory] = now_s, min(now_s + wait_s, pending[1] if pending else math.inf)

    def note_report(self, location: Location, fingerprint: bytes) -> bool:
        """Records a database's last acknowledged report. Returns whether it follows another one that was recorded."""
        known = self._reports.pop(location.directory, None)
        if fingerprint and len(self._reports) < self._limit:
            self._reports[location.directory] = hash(fingerprint)
        return bool(fingerprint) and known not in (None, hash(fingerprint))

    def forget_others(self, directories: set[str]) -> None:
        """Forgets the databases that a complete pass did not find."""
        for directory in self._signatures.keys() - directories:
            del self._signatures[directory]
            self._due_s.pop(directory, None)
        self._reports = {directory: each for directory, each in self._reports.items() if directory in directories}
        for place in [place for place, known in self._quiet.items() if not directories.issuperset(known.directories)]:
            del self._quiet[place]
