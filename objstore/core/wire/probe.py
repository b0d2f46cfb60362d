"""PROBE: whether a drive can serve reads and writes. Pure.

    PROBE /device

    204                                 the drive accepts writes
    507 with X-Objstore-Readable: yes   the drive is full or read-only
    507                                 the drive is missing, not mounted or out of service

The first two responses also have these headers:

    X-Objstore-Space: <bytes> <id>      the free space above the reserve, and the ID of the drive's file system
    X-Objstore-Disks: <host> <disk> …   the fields of DriveDisks, percent-encoded; absent if the host has no ID
    X-Objstore-Stale: replaced | held   see Staleness; absent if the drive is in sync

proxy/server/readiness/ and proxy/server/consistency/row_quorum.py send the request, and http/wsgi/drive_probe.py
handles it.
"""

from collections.abc import Mapping
from enum import StrEnum
from typing import NamedTuple
from urllib.parse import quote, unquote

from objstore.core.disks import DriveDisks

METHOD = "PROBE"
READABLE = "x-objstore-readable"
_SPACE = "x-objstore-space"
_DISKS = "x-objstore-disks"
STALE = "x-objstore-stale"


class Staleness(StrEnum):
    """Why a drive does not count towards all majorities until it has been backfilled (consistency/sync_state.py)."""

    REPLACED = "replaced"
    """It lacks the data of the drive that it has replaced."""
    HELD = "held"
    """It has its data, but may have lost recent writes."""


class DriveSpace(NamedTuple):
    """The space for new objects on a drive. Drives of one machine with the same `file_system` share it."""

    free_bytes: int
    file_system: str

    @classmethod
    def of(cls, headers: Mapping[str, str]) -> DriveSpace | None:
        """Parses a response. Returns None if the server does not report the space."""
        size, _, file_system = headers.get(_SPACE, "").partition(" ")
        return cls(int(size), file_system) if size.isascii() and size.isdigit() and len(size) < 30 else None

    def headers(self) -> dict[str, str]:
        return {_SPACE: f"{self.free_bytes} {self.file_system}"}


def disks_of(headers: Mapping[str, str]) -> DriveDisks | None:
    """Parses a response. Returns None if the server does not report the disks."""
    words = [unquote(word) for word in headers.get(_DISKS, "").split()]
    return DriveDisks(words[0], frozenset(words[1:])) if words else None


def disk_headers(disks: DriveDisks) -> dict[str, str]:
    return {_DISKS: " ".join(map(quote, (disks.host, *sorted(disks.names))))} if disks.host else {}
