r"""The names and stored values of a bucket's snapshots. Pure. See doc/decisions/0066-snapshots.md.

    \0snapshots\0BUCKET     the hidden container
        \0\0catalog         the SnapshotCatalog, which the bucket repeats in its metadata
        \0KEY               the KeyPins of a key that has changed since a snapshot, as the content type

A snapshot has the version that a key's pins name for it. Without such a pin, it has the key's current version.
"""

import json
import math
import re
from collections.abc import Collection, Mapping, Sequence
from functools import lru_cache
from itertools import pairwise
from time import gmtime, strftime
from typing import NamedTuple

from objstore.core import long_values
from objstore.core.errors import BadRequest, DomainError
from objstore.core.names import RESERVED

SNAPSHOTS_MAX = 200
"""The limit for one bucket. The pins of a key must fit into one header."""
INTERVAL_MIN_S = 300
PERIOD_MAX_S = 100 * 366 * 86400
SCHEDULE_FIELDS = {"every": "EverySeconds", "keep": "KeepCount", "keep-for": "KeepSeconds"}
"""The parameter and the element for each field of SnapshotSchedule in the S3 API."""
CATALOG = "objstore-snapshots"
"""The system metadata with the catalog."""
CATALOG_NAME = f"{RESERVED}{RESERVED}catalog"
SNAPSHOTS_PREFIX = f"{RESERVED}snapshots{RESERVED}"
READS_SNAPSHOT = "objstore.reads_snapshot"
"""The environ key of the name of the snapshot that a listing shows instead of the bucket."""
ABSENT, UNDECIDED = "-", "?"
"""The states of a key besides a version id and plain_state()."""
_PLAIN = "n"
_PINS_TYPE = "pins/"
_NAME = r"[a-z][a-z0-9]*(?:-[a-z0-9]+)*"
_NAME_LENGTH_MAX = 32
_ALIAS_SUFFIX = "-s3alias"
"""S3 reserves this suffix, so no bucket can be created with it."""


class SnapshotRefused(DomainError):
    """A request conflicts with the snapshots of a bucket. `code` is the S3 error."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.code = code


class BucketSnapshot(NamedTuple):
    """epoch: The revision of the catalog that added it. It orders the snapshots, whatever the clocks say.
    is_ready: Whether every proxy knows it. Until then it keeps versions, but cannot be read.
    seal: If the bucket had entries when it became ready, the number of the seal that fixes its rows. Otherwise 0.
    """

    name: str
    epoch: int
    created_s: int
    is_scheduled: bool = False
    is_ready: bool = False
    seal: int = 0


class SnapshotSchedule(NamedTuple):
    """A scheduled snapshot is deleted when it exceeds `keep_count` or `keep_s`, of which one may be 0 for no limit."""

    every_s: int
    keep_count: int
    keep_s: int

    def check(self) -> None:
        """Raises BadRequest."""
        if not INTERVAL_MIN_S <= self.every_s <= PERIOD_MAX_S or self.keep_s > PERIOD_MAX_S:
            raise BadRequest("The interval must be at least 5 minutes, and no period may exceed 100 years.")
        counts = [each for each in (self.keep_count, -(-self.keep_s // self.every_s)) if each]
        if not counts:
            raise BadRequest("A schedule needs a number of snapshots or a time for which to keep them.")
        if min(counts) >= SNAPSHOTS_MAX:
            raise BadRequest(f"The schedule would keep {min(counts)} snapshots, and may keep {SNAPSHOTS_MAX - 1}.")


class SnapshotCatalog(NamedTuple):
    """The snapshots of a bucket, oldest first.

    stamp_ticks: The timestamp of its copies in the containers' metadata. It grows with the revision.
    scheduled_s: The time of the last scheduled snapshot, which may have been deleted.
    attempt: The number of the last attempt to seal the bucket's rows, or 0. No earlier attempt can still succeed.
    """

    revision: int = 0
    stamp_ticks: int = 0
    snapshots: tuple[BucketSnapshot, ...] = ()
    schedule: SnapshotSchedule | None = None
    scheduled_s: int = 0
    attempt: int = 0

    @property
    def latest_seal(self) -> int:
        return max((each.seal for each in self.snapshots), default=0)

    def named(self, name: str) -> BucketSnapshot | None:
        return next((each for each in self.snapshots if each.name == name), None)

    def readable(self, name: str) -> BucketSnapshot:
        """Raises SnapshotRefused."""
        found = self.named(name)
        if found is None or not found.is_ready:
            raise SnapshotRefused("NoSuchBucket", f"The bucket has no snapshot {name!r}.")
        return found

    def adding(self, name: str, now_s: int, *, is_scheduled: bool = False) -> SnapshotCatalog:
        """Adds a snapshot, which replaces an unfinished one of that name. Raises SnapshotRefused."""
        if (found := self.named(name)) is not None and found.is_ready:
            raise SnapshotRefused("SnapshotAlreadyExists", f"The bucket already has a snapshot {name!r}.")
        others = self.without({name}).snapshots
        if len(others) >= SNAPSHOTS_MAX:
            why = f"A bucket can have at most {SNAPSHOTS_MAX} snapshots. Delete one first."
            raise SnapshotRefused("TooManySnapshots", why)
        return self._replace(snapshots=(*others, BucketSnapshot(name, self.revision + 1, now_s, is_scheduled)))

    def without(self, names: Collection[str]) -> SnapshotCatalog:
        return self._replace(snapshots=tuple(each for each in self.snapshots if each.name not in names))

    def ready_until(self, epoch: int, seal: int = 0) -> SnapshotCatalog:
        """Makes snapshots ready, unless another attempt has followed the one that has created their seal."""
        if seal and seal != self.attempt:
            return self
        ready = (
            each if each.is_ready or each.epoch > epoch else each._replace(is_ready=True, seal=seal)
            for each in self.snapshots
        )
        return self._replace(snapshots=tuple(ready))

    def is_ready_until(self, epoch: int) -> bool:
        return all(each.is_ready or each.epoch > epoch for each in self.snapshots)

    def attempting(self, epoch: int) -> SnapshotCatalog:
        """Begins an attempt if snapshots need one. Its number also exceeds those of a deleted bucket of this name."""
        return self if self.is_ready_until(epoch) else self._replace(attempt=self.stamp_ticks + 1)

    def adding_due(self, now_s: int) -> SnapshotCatalog:
        """Adds the snapshot of the current interval if it is missing. Raises SnapshotRefused."""
        if self.schedule is None or now_s - now_s % self.schedule.every_s <= self.scheduled_s:
            return self
        name = strftime("auto-%Y%m%d-%H%M", gmtime(now_s))
        return self.adding(name, now_s, is_scheduled=True)._replace(scheduled_s=now_s)

    def without_outdated(self, now_s: int) -> SnapshotCatalog:
        """Removes the scheduled snapshots that the schedule does not keep. The newest one always stays."""
        if self.schedule is None:
            return self
        _, keep_count, keep_s = self.schedule
        own = [each for each in reversed(self.snapshots) if each.is_scheduled and each.is_ready]
        aged = [each for each in own[1:] if 0 < keep_s <= now_s - each.created_s]
        return self.without({each.name for each in (*aged, *own[keep_count or len(own) :])})

    def next_change_s(self) -> float:
        """Returns the time at which the schedule adds or removes the next snapshot, or infinity without one."""
        if self.schedule is None:
            return math.inf
        every_s, _, keep_s = self.schedule
        older = [each for each in self.snapshots if each.is_scheduled and each.is_ready and keep_s][:-1]
        return min([(self.scheduled_s // every_s + 1) * every_s, *(each.created_s + keep_s for each in older)])

    def pieces(self) -> dict[str, str]:
        """Returns the items of system metadata that store it."""
        snapshots = [each if each.seal else each[:-1] for each in self.snapshots]
        fields = [*self[:2], snapshots, *self[3 : None if self.attempt else -1]]
        return long_values.split_long_value(CATALOG, json.dumps(fields, separators=(",", ":")))


class KeyPins(NamedTuple):
    """The former states of one key, as (epoch, state) in ascending order. Only the last one can be UNDECIDED.

    A pin applies to the snapshots up to its epoch that no earlier pin applies to.
    """

    pins: tuple[tuple[int, str], ...] = ()

    @classmethod
    def load(cls, content_type: str) -> KeyPins:
        items = (item.partition(":") for item in content_type.removeprefix(_PINS_TYPE).split(",") if item)
        return cls(tuple((int(epoch), state) for epoch, _, state in items))

    def dump(self) -> str:
        return _PINS_TYPE + ",".join(f"{epoch}:{state}" for epoch, state in self.pins)

    def state_in(self, epoch: int) -> str | None:
        """Returns the key's state in a snapshot, or None if it has not changed since."""
        return next((state for until, state in self.pins if until >= epoch), None)

    def opened(self, epoch: int, catalog: SnapshotCatalog) -> KeyPins:
        """Returns the pins that the catalog's snapshots need, and an UNDECIDED one that covers `epoch`."""
        needed = {next((pin for pin in self.pins if pin[0] >= each.epoch), None) for each in catalog.snapshots}
        kept = (pin for pin in self.pins if pin in needed and pin[1] != UNDECIDED)
        return KeyPins((*kept, (max([epoch, *(until for until, _ in self.pins)]), UNDECIDED)))

    def decided(self, state: str, earlier: Sequence[tuple[int, str]] = ()) -> KeyPins:
        """earlier: The epoch and the state of snapshots that the UNDECIDED pin covers, and that may have another."""
        own = [*earlier, (self.pins[-1][0], state)]
        return KeyPins((*self.pins[:-1], *(pin for pin, later in pairwise(own) if pin[1] != later[1]), own[-1]))

    def undecided_among(self, catalog: SnapshotCatalog) -> list[BucketSnapshot]:
        """Returns the snapshots that the last pin covers."""
        after = self.pins[-2][0] if len(self.pins) > 1 else 0
        return [each for each in catalog.snapshots if after < each.epoch <= self.pins[-1][0]]

    def is_obsolete(self, catalog: SnapshotCatalog) -> bool:
        """Returns whether no snapshot needs these pins. They may be for snapshots that are newer than the catalog."""
        last = self.pins[-1][0]
        return last <= catalog.revision and all(each.epoch > last for each in catalog.snapshots)


_NO_CATALOG = SnapshotCatalog()


def catalog_of(sysmeta: Mapping[str, str]) -> SnapshotCatalog:
    """Returns the catalog in the system metadata of a container, or in that of the catalog's own object."""
    first = sysmeta.get(CATALOG)
    if not first:
        return _NO_CATALOG
    return _parsed(tuple((name, sysmeta.get(name, "")) for name in long_values.piece_names(CATALOG, first)))


@lru_cache(maxsize=256)
def _parsed(pieces: tuple[tuple[str, str], ...]) -> SnapshotCatalog:
    revision, ticks, listed, schedule, *numbers = json.loads(long_values.joined(CATALOG, dict(pieces)) or "")[:6]
    snapshots = tuple(BucketSnapshot(*each[:6]) for each in listed)
    return SnapshotCatalog(revision, ticks, snapshots, schedule and SnapshotSchedule(*schedule[:3]), *numbers)


def plain_state(written: str) -> str:
    """Returns the state for an object from before versioning. Its version id is not known until it is replaced."""
    return _PLAIN + written


def is_plain_state(state: str) -> bool:
    return state.startswith(_PLAIN)


def snapshots_container(bucket: str) -> str:
    return SNAPSHOTS_PREFIX + bucket


def is_snapshot_name(text: str) -> bool:
    return len(text) <= _NAME_LENGTH_MAX and re.fullmatch(_NAME, text) is not None


def check_snapshot_name(text: str) -> None:
    """Raises BadRequest."""
    if not is_snapshot_name(text):
        rule = f"Use up to {_NAME_LENGTH_MAX} lower-case letters, digits and single hyphens, and begin with a letter."
        raise BadRequest(f"{text[:64]!r} is not a valid name for a snapshot. {rule}")


def alias_of(bucket: str, name: str) -> str:
    """Returns the name of the read-only bucket that shows a snapshot."""
    return f"{bucket}--{name}{_ALIAS_SUFFIX}"


def parse_alias(alias: str) -> tuple[str, str] | None:
    """Returns the bucket and the snapshot's name, or None for the name of an ordinary bucket."""
    if not alias.endswith(_ALIAS_SUFFIX):
        return None
    bucket, _, name = alias.removesuffix(_ALIAS_SUFFIX).rpartition("--")
    return (bucket, name) if bucket and is_snapshot_name(name) else None
