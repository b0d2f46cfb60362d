"""Reads the stat row from a quarantined database that SQLite may no longer open. It changes nothing.

The row is the only cell of its table's root page, which is among the file's first pages. It can therefore be found
without the header and the schema. The layout is in https://www.sqlite.org/fileformat2.html, sections 1.6, 1.7 and 2.1.
Nothing verifies the values, so an operator has to confirm them.
"""

import os
import struct
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

_PAGE_SIZES = (4096, 1024)
"""SQLite's default, and that of its releases before 3.12."""
_RESERVED_BYTES = (0, 8)
"""At the end of each page, without and with checksums."""
_PAGES_SEARCHED = 64
_TABLE_LEAF = 0x0D
_PAYLOAD_BYTES_MAX = 16 << 20
_INTEGER_BYTES = {1: 1, 2: 2, 3: 3, 4: 4, 5: 6, 6: 8}

Value = int | str | None


def quarantined_files(drive: str, datadir: str, hash_hex: str) -> list[Path]:
    """Returns the files that were quarantined as this database, the one that was written last first."""
    found = Path(drive, "quarantined", datadir).glob(f"{hash_hex}*/{hash_hex}*.db")
    return sorted(found, key=lambda path: path.stat().st_mtime_ns, reverse=True)


def single_rows(path: Path) -> Iterator[list[Value]]:
    """Yields the row of each early page that has exactly one. Unreadable pages are skipped. Raises OSError."""
    with open(path, "rb", buffering=0) as file:
        for size in _PAGE_SIZES:

            def read(number: int, size: int = size) -> bytes:
                return os.pread(file.fileno(), size, (number - 1) * size)

            for number in range(2, _PAGES_SEARCHED):
                for reserved in _RESERVED_BYTES:
                    with suppress(OSError, ValueError, IndexError, struct.error):
                        yield _values(_only_payload(read, number, size - reserved))


def _only_payload(read: Callable[[int], bytes], number: int, usable: int) -> bytes:
    page = read(number)
    kind, cell_count, offset = struct.unpack_from(">BxxHxxxH", page)
    if (kind, cell_count) != (_TABLE_LEAF, 1):
        raise ValueError("no table with a single row")
    size, offset = _varint(page, offset)
    _, offset = _varint(page, offset)  # The ROWID
    local, most, least = size, usable - 35, (usable - 12) * 32 // 255 - 23
    if size > most:
        local = least + (size - least) % (usable - 4)
        local = local if local <= most else least
    payload, link = page[offset : offset + local], page[offset + local : offset + local + 4]
    while len(payload) < size <= _PAYLOAD_BYTES_MAX:
        page = read(struct.unpack(">I", link)[0])
        payload, link = payload + page[4:usable], page[:4]
    return payload[:size]


def _values(payload: bytes) -> list[Value]:
    """Decodes a record. The stat rows have no reals and no blobs."""
    position, offset = _varint(payload, 0)
    header_end, values = position, list[Value]()
    while offset < header_end:
        kind, offset = _varint(payload, offset)
        size = (kind - 12) // 2 if kind >= 12 else _INTEGER_BYTES.get(kind, 0)
        data, position = payload[position : position + size], position + size
        if kind >= 12:
            values.append(data.decode(errors="replace"))
        else:
            values.append(int.from_bytes(data, signed=True) if size else {8: 0, 9: 1}.get(kind))
    return values


def _varint(data: bytes, offset: int) -> tuple[int, int]:
    """Returns a number and the offset after it. The numbers of a stat row have at most eight bytes."""
    value = 0
    for end in range(offset, offset + 8):
        value = value << 7 | data[end] & 0x7F
        if data[end] < 0x80:
            return value, end + 1
    raise ValueError("the number is too long")
