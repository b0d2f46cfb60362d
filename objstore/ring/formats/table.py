"""The assignment table of a ring file: rows of drive ids, validated against the list of drives.

This module sets the size limits. A size that a file declares is accepted only if a real cluster could need it.
"""

import sys
from array import array
from collections.abc import Iterable, Sequence

from objstore.core.part_power import HASH_BITS
from objstore.ring.formats.device_fields import device_of
from objstore.ring.model import Device, InvalidRing, Row

# This fits 2^24 partitions with 4 replicas and 4-byte ids, several hundred times the largest cluster that we know.
MAX_TABLE_BYTES = 256 << 20
MAX_REPLICAS = 1024
TYPECODES = {2: "H", 4: "I", 8: "Q"}


def full_table_bytes(part_shift: int, row_count: int, id_bytes: int) -> int:
    """Returns the size of a table whose rows are all full. Raises InvalidRing if it exceeds the limits."""
    if not 1 <= row_count <= MAX_REPLICAS:
        raise InvalidRing(f"replica_count is {row_count}: expected 1 to {MAX_REPLICAS}")
    size = row_count * id_bytes << (HASH_BITS - part_shift)
    if size > MAX_TABLE_BYTES:
        raise InvalidRing(f"announces a table of {size} bytes: the limit is {MAX_TABLE_BYTES}")
    return size


def rows_of(data: bytes, part_shift: int, id_bytes: int, byteorder: str) -> list[Row[int]]:
    """Splits a table into rows, of which only the last may be short. `data` has whole ids and at least one full row."""
    row_bytes = id_bytes << (HASH_BITS - part_shift)
    rows = []
    view = memoryview(data)
    for start in range(0, len(data), row_bytes):
        row: Row[int] = array(TYPECODES[id_bytes])
        row.frombytes(view[start : start + row_bytes])
        if byteorder != sys.byteorder:
            row.byteswap()
        rows.append(row)
    return rows


def bytes_of(rows: Iterable[Row[int]], id_bytes: int, byteorder: str) -> bytes:
    """Joins rows into a table. Raises InvalidRing if an id does not fit."""
    pieces = []
    for row in rows:
        try:
            copy = array(TYPECODES[id_bytes], row)
        except OverflowError:
            raise InvalidRing(f"has device ids beyond {id_bytes} bytes: write it as version 2 with wider ids") from None
        if byteorder != sys.byteorder:
            copy.byteswap()
        pieces.append(copy.tobytes())
    return b"".join(pieces)


def checked_devices(raw: object) -> tuple[Device | None, ...]:
    """Parses a JSON list of drives, in which null is a removed drive. Raises InvalidRing."""
    if not isinstance(raw, list):
        raise InvalidRing("the list of devices is not a list")
    return tuple(None if fields is None else device_of(fields, index) for index, fields in enumerate(raw))


def check_assignment(rows: Sequence[Row[int]], devices: Sequence[Device | None]) -> None:
    """Checks that every entry refers to a drive. Raises InvalidRing, which names a partition where one does not."""
    for used in set[int]().union(*rows):
        if used >= len(devices) or devices[used] is None:
            number = next(number for number, row in enumerate(rows) if used in row)
            fault = "which does not exist"
            if used == (1 << 8 * rows[0].itemsize) - 1:
                fault = 'which means "not assigned yet"'
            raise InvalidRing(f"partition {rows[number].index(used)}, replica {number} is on device {used}, {fault}")
