"""Measures everything on a drive but the live files of objects, which census.py measures. See doc/formats/names.md.

The walk proceeds in the order of the names, so a page continues where the previous one has ended. It follows no link,
changes nothing, and blocks on the drive.
"""

import os
import re
import stat
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from enum import StrEnum

from objstore.core.part_power import is_partition_of
from objstore.storage.address import is_hash, is_partition, is_suffix
from objstore.storage.census import BLOCK_BYTES
from objstore.storage.drive import PACKED, SYNC_STATES
from objstore.storage.resolve import resolve

_OF_POLICY = re.compile(r"(objects|tmp|async_pending)(?:-([0-9]+))?")
_VOLUME = re.compile(r"[0-9a-f]{8}-[0-9a-f]{16}\.v[0-9]+")
_BESIDE_VOLUMES = re.compile(r"\..*|(manifest|head|reserve|index-|[0-9a-f]{8}-).*")
_BOOKKEEPING = re.compile(
    rf"{SYNC_STATES}|identity|configuration|layout|untold|damaged|settings|(sync|moving)_containers|lost\+found"
    r"|\.(objstore.*|lock.*|relink.*|ismount|probe.*)"
)
_AUDITORS_STATE = re.compile(r"\.?auditor_status.*")
_BESIDE_OBJECTS = re.compile(rf"\.lock.*|\.?hashes\..*|{_AUDITORS_STATE.pattern}|\.?relink\..*")
_OF_WRITE_ORDER = re.compile(r"promise-|abort-")
_DATABASES = ("accounts", "containers")
_HASH_DEPTH = 4
"""The length of the path of a hash directory: the top directory, the partition, the suffix and the hash."""

Parts = tuple[str, ...]


class FileUse(StrEnum):
    LOG = "log"
    """The volumes of a packed log, with their live and dead records."""
    LISTINGS = "listings"
    TEMPORARY = "temporary"
    SUPERSEDED = "superseded"
    """Files that a daemon will remove."""
    QUARANTINE = "quarantine"
    BOOKKEEPING = "bookkeeping"
    STRAY = "stray"


@dataclass(slots=True)
class SpacePage:
    """strays: The bytes of the STRAY files, by their topmost path that has no place in the layout.
    following: The path at which the next page begins, or None at the end.
    """

    used_bytes: Counter[FileUse] = field(default_factory=Counter)
    strays: Counter[str] = field(default_factory=Counter)
    following: Parts | None = None


def space_page(drive: str, policies: Collection[int], first: Sequence[str], limit: int, old_s: float) -> SpacePage:
    """Measures up to `limit` files and directories, from the path `first` on. Raises OSError.

    policies: The policies whose rings have this drive. The objects of any other are strays.
    old_s: The wall-clock time after which a process may still be writing a temporary or stray file.
    """
    page = SpacePage()
    for count, (parts, status, is_superseded) in enumerate(_walk(drive, (), tuple(first), policies)):
        if count == limit:
            page.following = parts
            break
        use, depth = (FileUse.SUPERSEDED, 0) if is_superseded else _use_of(parts, policies)
        size_bytes = status.st_blocks * BLOCK_BYTES
        if stat.S_ISDIR(status.st_mode):
            use = use if use in (FileUse.LISTINGS, FileUse.QUARANTINE) else FileUse.BOOKKEEPING
        elif use is FileUse.TEMPORARY and status.st_mtime <= old_s:
            use = FileUse.SUPERSEDED
        elif use is FileUse.STRAY and status.st_mtime > old_s:
            use = FileUse.TEMPORARY
        page.used_bytes[use] += size_bytes
        if use is FileUse.STRAY:
            page.strays["/".join(parts[:depth])] += size_bytes
    return page


def _walk(
    drive: str, parent: Parts, first: Parts, policies: Collection[int]
) -> Iterator[tuple[Parts, os.stat_result, bool]]:
    """Yields each entry below a directory, and whether it is a superseded file of an object."""
    try:
        names = os.listdir("/".join((drive, *parent)))
    except FileNotFoundError, NotADirectoryError:
        return
    except PermissionError:
        if _use_of(parent or ("",), policies)[0] is FileUse.BOOKKEEPING:
            return  # Only root may read lost+found.
        raise
    superseded: Sequence[str] = ()
    if len(parent) == _HASH_DEPTH and _is_of_policies(parent[0], policies) and _placed_depth(parent) == _HASH_DEPTH:
        live = resolve(names)
        names, superseded = [*live.obsolete, *live.unexpected], live.obsolete
    for name in sorted(names):
        parts = (*parent, name)
        if parts < first[: len(parts)]:
            continue
        try:
            status = os.lstat("/".join((drive, *parts)))
        except FileNotFoundError, NotADirectoryError:
            continue
        if parts >= first:
            yield parts, status, name in superseded
        if stat.S_ISDIR(status.st_mode):
            yield from _walk(drive, parts, first, policies)


def _use_of(parts: Parts, policies: Collection[int]) -> tuple[FileUse, int]:
    """Returns the use of a path, and for a stray the length of its topmost unknown part."""
    top = parts[0]
    kind = matched[1] if (matched := _OF_POLICY.fullmatch(top)) else top
    if kind in _DATABASES and len(parts) == 2 and _AUDITORS_STATE.fullmatch(parts[1]):
        return FileUse.BOOKKEEPING, 0
    if kind == "objects":
        return _use_among_objects(parts, is_in_ring=_is_of_policies(top, policies))
    if kind in _DATABASES:
        depth = _placed_depth(parts)
        is_known = depth >= min(len(parts), _HASH_DEPTH) or parts[-1].startswith(".lock")
        return (FileUse.LISTINGS, 0) if is_known else (FileUse.STRAY, depth + 1)
    if kind in ("async_pending", "row_journal"):
        return FileUse.LISTINGS, 0
    if kind == "tmp":
        return FileUse.BOOKKEEPING if _OF_WRITE_ORDER.match(parts[-1]) else FileUse.TEMPORARY, 0
    if kind == "quarantined":
        return FileUse.QUARANTINE, 0
    return (FileUse.BOOKKEEPING, 0) if _BOOKKEEPING.fullmatch(top) else (FileUse.STRAY, 1)


def _use_among_objects(parts: Parts, *, is_in_ring: bool) -> tuple[FileUse, int]:
    if parts[1:2] == (PACKED,):
        if not _VOLUME.fullmatch(parts[-1]):
            return (FileUse.BOOKKEEPING, 0) if _BESIDE_VOLUMES.fullmatch(parts[-1]) else (FileUse.STRAY, 3)
        return (FileUse.LOG, 0) if is_in_ring else (FileUse.STRAY, 1)
    if len(parts) < _HASH_DEPTH and _BESIDE_OBJECTS.fullmatch(parts[-1]):
        return FileUse.BOOKKEEPING, 0
    if len(parts) == _HASH_DEPTH + 1 and parts[-1].startswith(".") and is_in_ring:
        return FileUse.TEMPORARY, 0  # The daemons remove what an interrupted write or transfer has left.
    return FileUse.STRAY, _placed_depth(parts) + 1 if is_in_ring else 1


def _is_of_policies(top: str, policies: Collection[int]) -> bool:
    matched = _OF_POLICY.fullmatch(top)
    return matched is not None and matched[1] == "objects" and int(matched[2] or 0) in policies


def _placed_depth(parts: Parts) -> int:
    """Returns how many parts of a path fit the form top/partition/suffix/hash."""
    _, partition, suffix, hash_hex = (*parts, "", "", "")[:_HASH_DEPTH]
    if not is_partition(partition):
        return 1
    if not is_suffix(suffix):
        return 2
    return (
        _HASH_DEPTH if is_hash(hash_hex) and hash_hex.endswith(suffix) and is_partition_of(partition, hash_hex) else 3
    )
