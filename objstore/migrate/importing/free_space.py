"""Checks that MinIO's drives have space for a second copy of their data, or for its move."""

import os
from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from functools import cache, partial
from pathlib import Path
from typing import NamedTuple

from objstore.core.sizes import describe_size
from objstore.migrate.importing.drives.volume import VolumeKey
from objstore.migrate.importing.moving.key_files import freed_bytes, is_elsewhere
from objstore.migrate.importing.takeover_errors import TakeoverError
from objstore.migrate.importing.takeover_files import MANUAL, MOVE, VARIABLE
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.shared_space import SpacePool
from objstore.runtime.disk.whole_sync import sync_file_systems
from objstore.runtime.polling import polls

_VERSION_BYTES = 4096
"""An allowance for each replica or fragment of a version: its metadata, its rows in listings and the import's state."""
_RESERVE = 0.02
"""The share of a file system that must stay free. It is twice the servers' default, since drives fill unevenly."""
_SERVERS_RESERVE = 0.01
_MARKER_BYTES = 10 << 10
"""A damage marker has two folders, and its placeholder has a row."""
_POLL_S = 0.5
_DRIVE_BYTES = 24 << 20
"""What an empty drive takes: the packed engine's reserve, the databases, the configuration and the logs."""
_LISTED_BYTES = 512
"""A version's share of the import's state during a move, which forgets each key that it has removed."""
_BATCH_BYTES_MAX = 1 << 30
_ENLARGE = "enlarge it, or start objstore on other drives and copy the data with objstore import"


class Redundancy(NamedTuple):
    """The bytes that a policy stores for each byte of an object, and the number of its replicas or fragments."""

    factor: float
    copies: float


def check_free_space(drives: Sequence[Path], versions: int, size_bytes: int, redundancy: Redundancy) -> None:
    """Raises TakeoverError unless each file system has space for its share of the data that it does not have yet.

    drives: The folders that receive the data. They need not exist.
    """
    factor, copies = redundancy
    share_bytes = (size_bytes * factor + versions * copies * _VERSION_BYTES) / len(drives)
    advice = (
        f"alternatively, set {VARIABLE}={MOVE}, which removes MinIO's files of each key once its copy is verified; "
        f"this ends the way back to MinIO (see {MANUAL})"
    )
    try:
        for folders in _by_pool(drives).values():
            _require_space(folders, share_bytes * len(folders), "import", advice)
    except OSError as error:
        raise TakeoverError(f"{error.filename}: the free space is unknown ({error.strerror})") from None


class MoveSpace:
    """The space that a move needs on each file system, whatever the order of its keys.

    It is what the keys that grow will take, and the copy of the largest key while MinIO's files of it still exist.

    minios: MinIO's drives.
    drives: As in check_free_space().
    """

    def __init__(self, minios: Sequence[Path], drives: Sequence[Path], redundancy: Redundancy) -> None:
        self._minios = {each: SpacePool.of(each) for each in minios}
        self._factor, self._copies = redundancy
        self._drive_count = len(drives)
        self._by_pool = _by_pool(drives)
        self._growth: dict[tuple[str, bool], float] = defaultdict(float)
        """By file system, separately for the keys that grow and that shrink in total."""
        self._largest_bytes, self._versions = 0.0, 0
        self._may_lag = True
        self._is_elsewhere = cache(partial(is_elsewhere, minios))

    def add(self, bucket: str, key: VolumeKey) -> None:
        versions = [each for each, _ in key.versions if not each.refusal]
        objects = sum(len(each.layout.parts) + ("-" in each.etag) if each.layout else 1 for each in versions)
        stored_bytes = (
            sum(each.size_bytes for each in versions) * self._factor + objects * self._copies * _VERSION_BYTES
        )
        growth = {pool: stored_bytes * len(own) / self._drive_count for pool, own in self._by_pool.items()}
        if versions and len(versions) == len(key.versions) and not self._is_elsewhere(bucket):
            directories = [each.layout.folder for each in versions if each.layout]
            for drive, own in self._minios.items():
                growth[own.name] = growth.get(own.name, 0) - freed_bytes(drive, own, bucket, key.name, directories)
        for pool, size_bytes in growth.items():
            self._growth[pool, sum(growth.values()) > 0] += size_bytes
        self._largest_bytes = max(self._largest_bytes, stored_bytes)
        self._versions += len(versions)

    def check(self) -> None:
        """Raises TakeoverError or OSError."""
        for pool, folders in self._by_pool.items():
            growth_bytes = sum(max(self._growth[pool, grows], 0) for grows in (True, False))
            peak_bytes = self._largest_bytes * self._largest_share(folders)
            own_bytes = _DRIVE_BYTES * len(folders) + _LISTED_BYTES * self._versions
            cause = (
                f"the data grows by {describe_size(growth_bytes)} with objstore's redundancy and metadata, and with "
                f"the files that snapshots or links keep; the "
                f"copy of the largest key takes {describe_size(peak_bytes)} before its files are removed"
            )
            _require_space(folders, growth_bytes + peak_bytes + own_bytes, "move", cause)

    def room_bytes(self) -> int:
        """Returns the size of the objects whose copies take at most half of what is free now. Raises OSError."""
        limits = [float(_BATCH_BYTES_MAX)]
        for folders in self._by_pool.values():
            free_bytes, total_bytes = _free_space(folders)
            limits.append(
                (free_bytes - total_bytes * _SERVERS_RESERVE) / 2 / self._factor / self._largest_share(folders)
            )
        return int(min(limits))

    def stored_bytes(self, size_bytes: int) -> int:
        return int(size_bytes * self._factor)

    def has_room_for(self, size_bytes: int) -> bool:
        """Returns whether the servers would accept objects of this size now. Raises OSError."""
        if not self._has_room(size_bytes * self._factor, _SERVERS_RESERVE) and self._may_lag:
            sync_file_systems(self._minios)  # Some file systems count removed files as free only afterwards.
        self._may_lag = self._has_room(size_bytes * self._factor, _SERVERS_RESERVE)
        return self._may_lag

    def await_room(self, size_bytes: int, patience_s: float) -> bool:
        """Returns whether has_room_for() has become true in time. Raises OSError."""
        return any(self.has_room_for(size_bytes) for _ in polls(patience_s, _POLL_S))

    def has_room_for_markers(self, count: int) -> bool:
        """Returns whether the placeholders of so many versions leave most of the servers' reserve. Raises OSError."""
        return self._has_room(count * self._copies * _MARKER_BYTES, _SERVERS_RESERVE * 0.6)

    def _has_room(self, stored_bytes: float, reserve: float) -> bool:
        for folders in self._by_pool.values():
            free_bytes, total_bytes = _free_space(folders)
            if stored_bytes * self._largest_share(folders) > free_bytes - total_bytes * reserve:
                return False
        return True

    def _largest_share(self, folders: Sequence[Path]) -> float:
        """Returns how much of an object's replicas or fragments can be on these drives."""
        return min(len(folders) / self._copies, 1.0)


def _require_space(folders: Sequence[Path], size_bytes: float, what: str, more: str) -> None:
    """Raises TakeoverError unless the folders' file system can take this much, counting what they already have.

    what: The name of the operation in the message.
    more: The message's second line.
    """
    free_bytes, total_bytes = _free_space(folders)
    needed = int(size_bytes + total_bytes * _RESERVE)
    if needed > free_bytes and (needed := needed - sum(map(_used_bytes, folders))) > free_bytes:
        raise TakeoverError(
            f"{folders[0].parent}: the {what} needs {describe_size(needed)} on this file system, but only "
            f"{describe_size(free_bytes)} are free; {_ENLARGE}",
            more,
        )


def _by_pool(drives: Sequence[Path]) -> dict[str, list[Path]]:
    found: dict[str, list[Path]] = defaultdict(list)
    for drive in drives:
        found[SpacePool.of(_existing(drive)).name].append(drive)
    return found


def _free_space(folders: Sequence[Path]) -> tuple[int, int]:
    """Returns the free and the total bytes of a pool. A quota can give one of its datasets less than the others."""
    return min(Fs().free_space(str(_existing(each))) for each in folders)


def _existing(path: Path) -> Path:
    return next(each for each in (path, *path.parents) if presence.exists(each))


def _used_bytes(folder: Path) -> int:
    """Returns the size of what an interrupted import has stored."""
    total = 0
    for parent, _, names in os.walk(folder):
        for name in names:
            with suppress(OSError):
                total += os.lstat(os.path.join(parent, name)).st_blocks * 512
    return total
