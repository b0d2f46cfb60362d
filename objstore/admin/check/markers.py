"""Finds, names, creates and ends the damage markers of all drives (runtime/disk/damage_markers.py).

A marker has only the hash of what was lost. The scan takes the name from the rows, and the verification from any copy.
"""

import json
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from objstore.admin.check.context import CheckContext, StepProgress
from objstore.admin.check.drives import RingDrive, ring_of_datadir
from objstore.core.entries import entry_name, key_of
from objstore.core.hashing import entry_digest, entry_ticks
from objstore.core.policy import Policy
from objstore.core.timestamp import InvalidTimestamp, Timestamp
from objstore.core.wire.check import PAGE_ITEMS_MAX, CheckOperation
from objstore.core.wire.fragments import Fragment
from objstore.storage.resolve import data_name

OF_OBJECTS = "datadir LIKE 'objects%'"
_HASHES_AT_ONCE = 1000


class DriveMarkers(NamedTuple):
    """The markers that one drive has for one hash."""

    drive: RingDrive
    datadir: str
    hash_hex: str
    names: Sequence[str]


def scan_markers(context: CheckContext) -> Iterator[StepProgress]:
    """Lists the markers of each drive once, although up to three servers use it."""
    drives, mounts = context.drives, context.state.mounts
    usable = [each for each in drives.all() if each.label not in drives.silent]
    in_rings = {(mounts[each.label], each.ring): each for each in usable if each.label in mounts}
    by_mount = {mount: each for (mount, _), each in in_rings.items()}
    cursors = context.state.cursor or {mount: [] for mount in by_mount}

    def read(drive: RingDrive) -> bool:
        mount = mounts[drive.label]
        page = drives.call(drive, CheckOperation.MARKERS, after=cursors[mount], limit=PAGE_ITEMS_MAX)
        found, cursors[mount] = page or ((), None)
        rows = (
            (datadir, each, json.dumps(in_rings.get((mount, ring_of_datadir(datadir)), drive)), _family(each))
            for datadir, each in found
        )
        context.spool.run_many("INSERT OR IGNORE INTO markers VALUES (?, ?, ?, ?, '')", rows)
        return True

    while drives.each([each for mount, each in by_mount.items() if cursors.get(mount) is not None], read):
        yield StepProgress(cursors)


def note_markers(context: CheckContext, markers: Iterable[DriveMarkers], path: str) -> None:
    """Adds markers to those that the scan has found."""
    rows = ((each.datadir, each.hash_hex, json.dumps(each.drive), _family(each.hash_hex), path) for each in markers)
    context.spool.run_many("INSERT OR REPLACE INTO markers VALUES (?, ?, ?, ?, ?)", rows)


def name_markers(context: CheckContext, paths: Iterable[str]) -> None:
    """Gives the markers of these objects their names, and also those of other entries of the same keys."""
    spool = context.spool
    if spool.value(f"SELECT 1 FROM markers WHERE path = '' AND {OF_OBJECTS}") is None:
        return
    for path in paths:
        query = f"SELECT DISTINCT hash FROM markers WHERE family = ? AND path = '' AND {OF_OBJECTS}"
        for (hash_hex,) in list(spool.rows(query, _family(context.drives.hash_of(path)))):
            own = next((each for each in _relatives(path, hash_hex) if context.drives.hash_of(each) == hash_hex), "")
            spool.run("UPDATE markers SET path = ? WHERE hash = ?", own, hash_hex)


def read_markers(context: CheckContext, datadir: str, hashes: Sequence[str]) -> dict[str, list[DriveMarkers]]:
    """Reads the markers of some hashes from all drives of their ring, and from any other on which the scan saw some."""
    drives, found = context.drives, defaultdict[str, list[DriveMarkers]](list)
    seen = context.spool.rows("SELECT DISTINCT drive FROM markers WHERE datadir = ?", datadir)
    asked = {*drives.of_ring(ring_of_datadir(datadir)), *(RingDrive(*json.loads(each)) for (each,) in seen)}
    for start in range(0, len(hashes), _HASHES_AT_ONCE):
        some = hashes[start : start + _HASHES_AT_ONCE]
        results = drives.each(
            sorted(asked),
            partial(drives.call, operation=CheckOperation.MARKERS_OF, datadir=datadir, hashes=some),
        )
        for drive, by_hash in results.items():
            for hash_hex, names in by_hash.items():
                found[hash_hex].append(DriveMarkers(drive, datadir, hash_hex, names))
    return found


def marker_of_data(context: CheckContext, policy: Policy, hash_hex: str, drive: RingDrive, written: Timestamp) -> str:
    """Returns the name that a member has for a write. A read of fragments would ignore the name of a replica."""
    if policy.erasure is None:
        return data_name(written)
    members = context.drives.ring(policy.ring_name).members(context.drives.partition(policy.ring_name, hash_hex))
    index = next((each.index or 0 for each in members if each.id == drive.id), 0)
    return data_name(written, Fragment(written, index, is_committed=True))


def create_markers(context: CheckContext, markers: Iterable[DriveMarkers]) -> bool:
    """Returns whether any drive has stored its markers."""
    return any(_change(context, CheckOperation.MARK, markers))


def end_markers(context: CheckContext, markers: Iterable[DriveMarkers]) -> None:
    _change(context, CheckOperation.UNMARK, markers)


def _change(context: CheckContext, operation: CheckOperation, markers: Iterable[DriveMarkers]) -> list[object]:
    return [
        context.drives.call(each.drive, operation, datadir=each.datadir, items=[(each.hash_hex, each.names)])
        for each in markers
    ]


def _family(hash_hex: str) -> bytes:
    """Returns a value that all entries of a key share."""
    return entry_digest(bytes.fromhex(hash_hex), 0)


def _relatives(path: str, hash_hex: str) -> list[str]:
    """Returns the names that a hash can have if it belongs to the same key as a path.

    The entry comes last, because one can be derived from any hash, also from that of the key itself.
    """
    account, container, name = path.split("/", 2)
    names = [name, key_of(name)]
    with suppress(InvalidTimestamp, ValueError):
        names.append(entry_name(key_of(name), Timestamp(entry_ticks(bytes.fromhex(hash_hex)))))
    return [f"{account}/{container}/{each}" for each in names]
