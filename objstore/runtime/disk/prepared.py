"""Prepared space, which follows the records of a packed volume or of a row journal.

A sync of a growing file must also commit its size, which costs a hard disk a seek and a second flush. Small
transactions therefore overwrite space that an earlier sync has written. fallocate() would not do, because the first
write to its extents changes their state.

Each sector of that space repeats a word that is derived from the file's salt and from the sector's number. A sector
that no write has reached thus differs from a zeroed one, and from anything that a client can store.
See doc/formats/packed.md.
"""

import os
from contextlib import suppress

from objstore.runtime.disk.bad_blocks import read_around
from objstore.runtime.disk.fs import Fs

SECTOR_BYTES, _WORD_BYTES = 512, 8
BYTES_MIN, BYTES_MAX = 16 << 10, 2 << 20
"""A volume is extended by its own size, within these limits."""
TRANSACTION_BYTES_MAX = 128 << 10
"""Space is prepared only while the mean transaction is smaller, because each byte of it is written twice."""


def pattern(salt: bytes, start: int, end: int) -> bytes:
    """Returns the content of prepared space between two offsets."""
    base, first = ~int.from_bytes(salt, "little") % (1 << 64), start // SECTOR_BYTES
    words = ((base ^ number).to_bytes(_WORD_BYTES, "little") for number in range(first, -(-end // SECTOR_BYTES)))
    sectors = b"".join([word * (SECTOR_BYTES // _WORD_BYTES) for word in words])
    return sectors[start % SECTOR_BYTES : end - first * SECTOR_BYTES]


def word_at(salt: bytes, offset: int) -> bytes:
    """Returns the eight bytes of prepared space at an offset that is a multiple of eight."""
    return (~int.from_bytes(salt, "little") % (1 << 64) ^ offset // SECTOR_BYTES).to_bytes(_WORD_BYTES, "little")


def extend(fs: Fs, fd: int, salt: bytes, end: int) -> None:
    """Appends prepared space at the descriptor's position, `end`. The caller syncs it. Any part of it is valid."""
    size = end + min(max(end, BYTES_MIN), BYTES_MAX)
    with suppress(OSError):
        fs.write(fd, pattern(salt, end, size))


def is_unused(fd: int, salt: bytes, start: int, end: int) -> bool:
    """Returns whether a range is intact prepared space, or is empty."""
    return end - start <= BYTES_MAX and read_around(fd, end - start, start) == pattern(salt, start, end)


def has_unused_sector(fd: int, salt: bytes, start: int, end: int) -> bool:
    """Returns whether a write that began in a range has missed one of the sectors that end in it."""
    ends = range(start - start % SECTOR_BYTES + SECTOR_BYTES, end + 1, SECTOR_BYTES)
    return any(is_unused(fd, salt, max(start, each - _WORD_BYTES), each) for each in ends)


def has_records_until(fd: int, salt: bytes, end: int) -> bool:
    """Returns False if the volume is truncated before an offset, or is an older copy that has prepared space there."""
    start = max(0, end - _WORD_BYTES)
    return os.fstat(fd).st_size >= end and not (end and is_unused(fd, salt, start, end))


def ends_at(fd: int, salt: bytes, end: int, size: int) -> bool:
    """Returns whether the records of a volume of this size end at an offset. It looks only beside that offset."""
    if size <= end:
        return size == end
    start = max(0, end - _WORD_BYTES)
    found, unused = (
        read_around(fd, end + _WORD_BYTES - start, start),
        pattern(salt, start, min(size, end + _WORD_BYTES)),
    )
    return found[end - start :] == unused[end - start :] and not (end and found == unused)
