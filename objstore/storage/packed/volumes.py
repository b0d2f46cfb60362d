"""The volumes of a log: their names, the manifest that lists them, and the scan of their records.

    <number, 8 hex digits>-<salt, 16 hex digits>.v1      a sequence of records (records.py)
    manifest                                             a line for each volume: its file name and its size

Only the volume with the highest number grows, and its size in the manifest is 0. The manifest distinguishes a volume
that compaction has removed from one that was lost or truncated.
"""

import os
import re
import sys
from collections.abc import Iterable, Iterator
from functools import partial
from typing import NamedTuple
from zlib import crc32

from objstore.runtime.disk.bad_blocks import content_around, read_around
from objstore.runtime.disk.finalizers import finalize
from objstore.runtime.disk.fs import Fs
from objstore.storage.packed.records import CHECKED_FROM, ERASED, HEADER, HEADER_BYTES, SALT_BYTES

MANIFEST = "manifest"
VERSION = 1
ENTRIES_MARK = "00000000-0000000000000000.v2"
"""An empty file that some logs have and list in their manifest. It is no volume, and is ignored."""
GAP = 0
"""The kind that a scan reports for bytes in which no record begins."""

_NAME = re.compile(r"([0-9a-f]{8})-([0-9a-f]{16})\.v([0-9]+)\Z")
_FIRST_READ_BYTES, _SCAN_BYTES = 1 << 12, 1 << 20
"""The reads of a scan grow from the first size to the second, and start over after each large record."""
_LARGE_BYTES = _SEARCH_BYTES = 1 << 16
_NAME_BYTES_MAX = 255


class Descriptor:
    """An open file that is closed with its last reference, so that no thread can lose it in the middle of a read."""

    __slots__ = ("fd",)

    def __init__(self, fd: int) -> None:
        self.fd = fd

    def __del__(self) -> None:
        if not sys.is_finalizing():
            finalize(partial(os.close, self.fd))


class UnknownVersion(Exception):
    """A later release has written the log."""


class Volume(NamedTuple):
    """One volume. `size` is its final size, or 0 while it grows."""

    number: int
    salt: bytes
    size: int = 0

    @classmethod
    def new(cls, number: int) -> Volume:
        return cls(number, os.urandom(SALT_BYTES))

    @classmethod
    def parse(cls, name: str, size: int = 0) -> Volume | None:
        """Returns None if the name is not that of a volume. Raises UnknownVersion."""
        matched = _NAME.match(name)
        if matched is None or name == ENTRIES_MARK:
            return None
        if int(matched[3]) != VERSION:
            raise UnknownVersion(f"{name} has format version {matched[3]}, but this release reads only {VERSION}")
        return cls(int(matched[1], 16), bytes.fromhex(matched[2]), size)

    @property
    def name(self) -> str:
        return f"{self.number:08x}-{self.salt.hex()}.v{VERSION}"


def read_manifest(fs: Fs, directory: str) -> dict[int, Volume] | None:
    """Returns the volumes by ascending number, or None if the manifest is missing or damaged."""
    lines, _, checksum = (content_around(fs, f"{directory}/{MANIFEST}") or b"").rpartition(b"crc32 ")
    if checksum != b"%08x\n" % crc32(lines):
        return None
    listed = (Volume.parse(name, int(size)) for name, size in map(str.split, lines.decode().splitlines()))
    return {volume.number: volume for volume in listed if volume is not None}


def write_manifest(fs: Fs, directory: str, volumes: Iterable[Volume]) -> None:
    """Durably replaces the manifest. This also makes the directory entries of new volumes durable."""
    lines = "".join(f"{volume.name} {volume.size}\n" for volume in sorted(volumes)).encode()
    fs.replace_file(f"{directory}/{MANIFEST}", lines + b"crc32 %08x\n" % crc32(lines))


def present_volumes(directory: str) -> dict[int, Volume]:
    """Returns the volumes in a directory by ascending number, with their actual sizes. Raises UnknownVersion."""
    found = {}
    for name in sorted(os.listdir(directory)):
        if (volume := Volume.parse(name)) is not None:
            found[volume.number] = volume._replace(size=os.stat(f"{directory}/{name}").st_size)
    return found


Scanned = tuple[int, int, int, bytes, bytes, int, int, bool]
"""The offset, size, kind, key, name, body size and time of writing of a record, and whether it is erased."""


def scan(fd: int, salt: bytes, offset: int, end: int) -> Iterator[Scanned]:
    """Yields the records between two offsets of a volume, and a GAP for each damaged range. Only headers are checked.

    A bad block counts as zeros. Raises OSError if more than that is unreadable, which is no evidence of damage.
    """
    block, block_at, refill_at, read_bytes = b"", offset, offset, _FIRST_READ_BYTES
    while offset < end:
        if offset >= refill_at:
            block, block_at = read_around(fd, min(read_bytes, end - offset), offset), offset
            refill_at = offset + read_bytes - HEADER_BYTES - _NAME_BYTES_MAX
            read_bytes = min(_SCAN_BYTES, 2 * read_bytes)
        at = offset - block_at
        if at + HEADER_BYTES <= len(block):
            _, state, crc, kind, name_size, metadata_size, body_size, _, _, key, written = HEADER.unpack_from(block, at)
            name_end = at + HEADER_BYTES + name_size
            size = HEADER_BYTES + name_size + metadata_size + body_size
            if kind and offset + size <= end and crc == crc32(block[at + CHECKED_FROM : name_end], offset):
                yield offset, size, kind, key, block[at + HEADER_BYTES : name_end], body_size, written, state == ERASED
                offset += size
                if size > _LARGE_BYTES:
                    read_bytes = _FIRST_READ_BYTES
                continue
        following = _next_header(fd, salt, offset + HEADER_BYTES, end)
        yield offset, following - offset, GAP, b"", b"", 0, 0, False
        offset = following


def _next_header(fd: int, salt: bytes, offset: int, end: int) -> int:
    """Returns the next offset at which a valid header begins, or `end`."""
    while offset < end:
        block = read_around(fd, min(_SEARCH_BYTES, end - offset), offset)
        at = block.find(salt)
        while at >= 0:
            header = read_around(fd, HEADER_BYTES + _NAME_BYTES_MAX, offset + at).ljust(HEADER_BYTES, b"\0")
            _, _, crc, kind, name_size, *_ = HEADER.unpack_from(header)
            if kind and crc == crc32(header[CHECKED_FROM : HEADER_BYTES + name_size], offset + at):
                return offset + at
            at = block.find(salt, at + 1)
        offset += _SEARCH_BYTES - SALT_BYTES
    return end
