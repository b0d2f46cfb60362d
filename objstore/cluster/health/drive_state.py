"""Inspection of one drive: whether it is usable, how full it is, and its async pendings and damaged items.

The functions only read, and the count of async pendings is bounded. Any call blocks for as long as the drive stalls.
"""

import os
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from objstore.backend.daemon.audit_record import verification_of
from objstore.cluster.health.rules import DriveSnapshot
from objstore.cluster.local.drive_contents import partition_count
from objstore.core.timestamp import InvalidTimestamp, Timestamp
from objstore.ring.identity.drive_label import DIRECTORY as LABELS
from objstore.runtime.disk import presence
from objstore.runtime.disk.bad_blocks import beginning_around
from objstore.runtime.disk.damage_census import marked_hashes
from objstore.runtime.disk.devices import is_mounted, lacks_inodes
from objstore.runtime.disk.drive_layout import DIRECTORY as LAYOUT
from objstore.runtime.disk.shared_space import SpacePool
from objstore.storage.inspection import occupied_space
from objstore.storage.quarantine import quarantined

PENDING_COUNTED = 20_000
"""Maximum number of async pendings counted on a drive. A larger number is reported as "at least" this many."""


def inspect_drive(node: str, path: Path, mount_check: bool, *, may_estimate: bool = False) -> DriveSnapshot:
    """Inspects the drive at `path`. Errors are not raised, but returned in the `problem` field.

    may_estimate: Whether the number of partitions may overlook recent writes, which makes the call faster.
    """
    if not presence.is_usable_dir(path):
        where = os.readlink(path) if presence.is_symlink(path) else os.path.normpath(path)
        return DriveSnapshot(node, path.name, f"missing: {where} does not exist")
    if mount_check and not is_mounted(path):
        return DriveSnapshot(node, path.name, f"unmounted: nothing is mounted at {os.path.normpath(path)}")
    try:
        status, file_system = os.statvfs(path), SpacePool.of(path).name
        pending, is_bound_reached, oldest_s = count_async_pendings(path)
        quarantined_count, partitions = sum(quarantined(path).values()), _partitions(path, may_estimate)
        verification, damaged = verification_of(path, time.time()), tuple(marked_hashes(path))
        if problem := layout_problem(path):
            return DriveSnapshot(node, path.name, f"unreadable: {problem}")
    except OSError as error:
        return DriveSnapshot(node, path.name, f"unreadable: {error.strerror or error}")
    return DriveSnapshot(
        node,
        path.name,
        size=status.f_blocks * status.f_frsize,
        avail=status.f_bavail * status.f_frsize,
        partitions=partitions,
        quarantined=quarantined_count,
        pending=pending,
        is_bound_reached=is_bound_reached,
        pending_oldest_s=oldest_s,
        file_system=file_system,
        lacks_inodes=lacks_inodes(status),
        labelled_s=_labelled_s(path),
        verification=verification,
        damaged=damaged,
    )


def layout_problem(drive: Path) -> str:
    """Returns why the servers cannot read how a drive is laid out, or "". They then refuse its data."""
    for path in sorted((drive / LAYOUT).glob("[!.]*")):
        try:
            with suppress(FileNotFoundError):
                beginning_around(str(path), 1)
        except OSError as error:
            return f"{LAYOUT}/{path.name}: {error.strerror}"
    return ""


def _labelled_s(path: Path) -> float | None:
    try:
        return os.stat(path / LABELS).st_mtime
    except OSError:
        return None


def count_async_pendings(device: Path, bound: int = PENDING_COUNTED) -> tuple[int, bool, float | None]:
    """Returns the number of async pendings on a drive, whether the bound was reached, and the time of the oldest.

    Raises OSError if the drive cannot be read.
    """
    count, oldest = 0, None
    for name in _pending_names(device):
        if count >= bound:
            return count, True, oldest
        count += 1
        try:
            written_s = Timestamp.parse(name.partition("-")[2]).seconds
        except InvalidTimestamp:
            continue
        oldest = written_s if oldest is None else min(oldest, written_s)
    return count, False, oldest


def _pending_names(device: Path) -> Iterator[str]:
    for top in os.listdir(device):
        if top == "async_pending" or top.startswith("async_pending-"):
            for suffix in os.listdir(device / top):
                try:
                    yield from os.listdir(device / top / suffix)
                except FileNotFoundError, NotADirectoryError:  # The updater removes directories that it has emptied.
                    continue


def _partitions(device: Path, may_estimate: bool) -> int:
    """Counts the partitions of accounts, containers and the objects of every policy."""
    return sum(
        _partitions_in(device / top, may_estimate)
        for top in os.listdir(device)
        if top in ("accounts", "containers", "objects") or top.startswith("objects-")
    )


def _partitions_in(top: Path, may_estimate: bool) -> int:
    try:
        return partition_count(top, may_estimate=may_estimate)
    except BlockingIOError:
        # After a power failure, the packed log cannot be listed until a server has used it, which recovers it.
        if not may_estimate:
            raise
        occupied_space(top, ())  # This raises OSError for a log that no recovery can read.
        return 1
