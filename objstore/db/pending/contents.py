"""Reads the rows in the bytes of a pending file, and tells what a crash has left from damage. Pure.

A crash can leave three things that are not records, and later appends may follow each of them:

    the beginning of a record     A write was cut short.
    zeros                         The file's size reached the drive before its data. They begin where the file ended
                                  before, whereas a zeroed block begins at a sector.
    the end of a record           The overwriting of merged records was cut short, so it follows the leading padding.

None of these is an acknowledged row that the database lacks. Anything else that cannot be read is damage.
doc/formats/databases.md lists the cases that this rule gets wrong.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from objstore.db.pending import codec

_SECTOR_BYTES = 512
_UNREADABLE = (ValueError, TypeError, AttributeError, OverflowError)
"""A damaged record in a pending file can hold any values."""


@dataclass(slots=True)
class PendingContents[Row]:
    """rows: In order of arrival.
    torn_count: The number of places that a crash explains.
    damaged_count: The number of places at which acknowledged rows may be lost.
    """

    rows: list[Row]
    torn_count: int = 0
    damaged_count: int = 0


def read_contents[Row](
    data: bytes, to_row: Callable[[tuple[Any, ...]], Row], verified: bytes = b""
) -> PendingContents[Row]:
    """to_row: Raises ValueError or TypeError for a malformed tuple.
    verified: Further records, from the row journal. Its checksums leave no torn ones.
    """
    found: PendingContents[Row] = PendingContents([])
    records = data.lstrip(codec.SEPARATOR)  # Each byte of leading padding would be a piece of its own.
    offset = padding_bytes = len(data) - len(records)
    for piece in records.split(codec.SEPARATOR):
        try:
            if piece:
                found.rows.append(to_row(codec.items_of(piece)))
        except _UNREADABLE:
            if offset == padding_bytes > 1 and codec.is_ending(piece):
                found.torn_count += 1
            else:
                _add_unreadable(found, piece, offset, to_row)
        offset += len(piece) + 1
    for piece in filter(None, verified.split(codec.SEPARATOR)):
        try:
            found.rows.append(to_row(codec.items_of(piece, is_verified=True)))
        except _UNREADABLE:
            found.damaged_count += 1
    return found


def _add_unreadable[Row](
    found: PendingContents[Row], piece: bytes, offset: int, to_row: Callable[[tuple[Any, ...]], Row]
) -> None:
    written = piece.rstrip(b"\0")
    is_record = False
    with suppress(*_UNREADABLE):
        found.rows.append(to_row(codec.items_of(written)))
        is_record = True
    has_zeroed_block = len(written) < len(piece) and (offset + len(written)) % _SECTOR_BYTES == 0
    if offset and not has_zeroed_block and (is_record or codec.is_beginning(written)):
        found.torn_count += 1
    else:
        found.damaged_count += 1
