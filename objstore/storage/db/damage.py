"""The damage markers of databases (runtime/disk/damage_markers.py). See doc/decisions/0084-lost-databases.md.

    <hash>.db            the replica may lack settings and rows
    <hash>.db.pending    it may lack rows, but it has its settings
    unidentified         the drive may have lost any database of which it has no file; the hash is UNKNOWN_HASH

A replica with a marker is *incomplete*, whether or not it has a file. The modification time of a marker is that of the
latest loss, so that a repair which began earlier cannot end it. The functions block, and raise OSError or LockTimeout.
"""

import os
import time
from collections.abc import Mapping
from contextlib import AbstractContextManager, suppress
from enum import IntEnum

from objstore.runtime.disk.damage_markers import UNIDENTIFIED, UNKNOWN_HASH, DamageMarkers
from objstore.runtime.disk.fs import Fs
from objstore.storage.db.location import Location, is_hash

_LOCK_TIMEOUT_S = 10.0

MarkerTimes = Mapping[str, int]
"""The modification time of each marker of a replica, in nanoseconds, by name."""


class Loss(IntEnum):
    """What a replica may lack of that which it has acknowledged. Each value includes the lower ones."""

    NONE = 0
    ROWS = 1
    SETTINGS = 2


def loss_of(fs: Fs, location: Location) -> Loss:
    """A healthy drive pays for one failed lookup."""
    if not (markers := _markers(fs, location)).exist():
        return Loss.NONE
    if not (names := markers.of(location.hash)):
        return Loss.SETTINGS if markers.of(UNKNOWN_HASH) and not _has_file(location) else Loss.NONE
    return Loss.ROWS if names == [marker_name(location, Loss.ROWS)] and _has_file(location) else Loss.SETTINGS


def has_any_marker(fs: Fs, location: Location) -> bool:
    """Returns whether any database of this kind on the drive may have a marker. That is a single lookup."""
    return _markers(fs, location).exist()


def marked_databases(fs: Fs, device_path: str, datadir: str) -> list[str]:
    """Returns the sorted hashes of the databases that may have markers of their own."""
    hashes = DamageMarkers(fs, device_path, datadir).hashes()
    return [each for each in hashes if is_hash(each) and each != UNKNOWN_HASH]


def marker_name(location: Location, loss: Loss) -> str:
    assert loss is not Loss.NONE
    return f"{location.hash}.db.pending" if loss is Loss.ROWS else f"{location.hash}.db"


def mark(fs: Fs, location: Location, loss: Loss) -> None:
    """Durably records a loss. The caller may discard the damaged data only afterwards."""
    name, now_ns = marker_name(location, loss), time.time_ns()
    with _locked(fs, location):
        _markers(fs, location).add(location.hash, [name])
        os.utime(_markers(fs, location).path(location.hash, name), ns=(now_ns, now_ns))


def has_unidentified(fs: Fs, device_path: str, datadir: str) -> bool:
    return UNIDENTIFIED in DamageMarkers(fs, device_path, datadir).of(UNKNOWN_HASH)


def marker_times(fs: Fs, location: Location) -> MarkerTimes:
    """Returns the value that a repair reads before it begins, and later passes to end_markers()."""
    found, markers = {}, _markers(fs, location)
    for name in markers.of(location.hash):
        with suppress(FileNotFoundError):
            found[name] = os.stat(markers.path(location.hash, name)).st_mtime_ns
    return found


def end_markers(fs: Fs, location: Location, times: MarkerTimes) -> bool:
    """Durably removes these markers, unless one has been renewed or removed since. Returns whether it has."""
    with _locked(fs, location):
        if not times.items() <= marker_times(fs, location).items():
            return False
        _markers(fs, location).remove(location.hash, times)
    return True


def _has_file(location: Location) -> bool:
    return bool(location.files() or location.elsewhere())


def _markers(fs: Fs, location: Location) -> DamageMarkers:
    return DamageMarkers(fs, location.device_path, location.datadir)


def _locked(fs: Fs, location: Location) -> AbstractContextManager[None]:
    """The directories of the markers come and go, so the lock is on the data directory."""
    fs.make_directories(directory := f"{location.device_path}/{location.datadir}")
    return fs.lock_directory(directory, _LOCK_TIMEOUT_S)
