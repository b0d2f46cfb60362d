"""Finds the structures in a file, so that a seed can choose one instead of a byte.

The parsers follow doc/formats and https://www.sqlite.org/fileformat2.html, and expect an undamaged file.
"""

import os
import re
import struct
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

from objstore.runtime.disk import prepared
from objstore.storage.db.pending import journal_file
from tests.damage.contents import log_records, object_path, pending_rows

_FRAMES = {
    journal_file.START: "start",
    journal_file.ADD: "rows",
    journal_file.REPLACE: "merge",
    journal_file.CREATE: "creation",
}


class Region(NamedTuple):
    """Some bytes of a file, or of one of its extended attributes.

    subject: What the bytes describe. It is the same in each replica or fragment.
    """

    structure: str
    subject: str
    start: int
    end: int
    attribute: str = ""


Parser = Callable[[Path], Iterator[Region]]

_RECORD_KINDS = {".data": "object", ".meta": "POST", ".ts": "tombstone"}
_STAT_TABLES = ("account_stat", "container_info")
_SQLITE_HEADER_BYTES = 100
_INTERIOR_INDEX, _INTERIOR_TABLE, _LEAF_INDEX, _LEAF_TABLE = 2, 5, 10, 13
_SETTING = re.compile(rb'"([^"]+)": ?\["((?:[^"\\]|\\.)*)", ?"([^"]+)"\]')
_CONSTRAINTS = ("PRIMARY", "UNIQUE", "CHECK")


def of_plain_file(path: Path) -> Iterator[Region]:
    if size := path.stat().st_size:
        yield Region("content", "", 0, size)


def of_settings(path: Path) -> Iterator[Region]:
    for line in re.finditer(rb"^(?:(\[.+\])|(\w+) = (.+))$", path.read_bytes(), re.MULTILINE):
        for group, structure in enumerate(("section", "name", "value"), 1):
            if line[group]:
                yield Region(structure, (line[1] or line[2]).decode(), *line.span(group))


def of_object_file(path: Path) -> Iterator[Region]:
    subject = object_path(path)
    if size := path.stat().st_size:
        yield Region("body", subject, 0, size)
    for name in sorted(os.listxattr(path)):
        yield Region(f"attribute {name.rpartition('.')[2]}", subject, 0, len(os.getxattr(path, name)), name)


def of_volume(path: Path) -> Iterator[Region]:
    end = 0
    for record in log_records(path):
        end = record.end
        kind = next((kind for suffix, kind in _RECORD_KINDS.items() if record.name.endswith(suffix)), "")
        if not record.is_write or not kind:
            yield Region("other record", f"{record.key} {record.name[:16]}", record.start, record.metadata_at)
            continue
        kind = "register" if record.path.startswith("/.") and kind == "object" else kind
        subject = f"{record.path} {record.name[:16]}"
        yield Region(f"{kind} header", subject, record.start, record.metadata_at)
        yield Region(f"{kind} metadata", subject, record.metadata_at, record.body_at)
        if record.end > record.body_at:
            yield Region(f"{kind} body", subject, record.body_at, record.end)
    data, salt = path.read_bytes(), bytes.fromhex(path.stem.partition("-")[2])
    if end < len(data) and data[end:] == prepared.pattern(salt, end, len(data)):
        yield Region("prepared space", "", end, len(data))


def of_row_journal(path: Path) -> Iterator[Region]:
    """The regions are those of the frames that are not yet superseded, in both copies, and of the space after them."""
    found, offset, regions = journal_file.parse(path.read_bytes()), 0, {}
    for frame in (journal_file.Frame(journal_file.START, "", bytes(8), 0), *found.frames):
        start, offset = offset, offset + journal_file.size_of([frame])
        if frame.kind == journal_file.REPLACE:
            regions.pop(frame.key, None)
        subject = " ".join(f"{items[0]} {items[1][:16]}" for items in pending_rows(frame.data))
        regions.setdefault(frame.key, []).append((_FRAMES[frame.kind], subject, start, offset))
    stripe = journal_file.STRIPE_BYTES
    for structure, subject, start, end in [*sum(regions.values(), []), ("prepared space", "", offset, offset + 512)]:
        at, size = 2 * start - start % stripe, min(end - start, stripe - start % stripe)
        yield Region(structure, subject, at, at + size)
        yield Region(f"second copy of {structure}", subject, at + stripe, at + stripe + size)


def of_database(path: Path) -> Iterator[Region]:
    for name in sorted(os.listxattr(path)):
        yield Region("attribute", name, 0, len(os.getxattr(path, name)), name)
    if not (data := path.read_bytes()):
        return
    yield Region("header", "", 0, _SQLITE_HEADER_BYTES)
    file = _SqliteFile(data)
    for fields in file.cells(1):
        kind, name, _, root, sql = (file.value(each) for each in fields)
        yield Region("schema", name, fields[0].start, fields[-1].end)
        if root:
            yield from (Region("page header", name, *span) for span in file.page_headers(root))
            for cell in file.cells(root):
                if kind == "index":
                    subject = " ".join(each for each in map(file.value, cell) if isinstance(each, str))
                    yield Region("index entry", f"{name} {subject}", cell[0].start, cell[-1].end)
                else:
                    yield from _of_row(file, name, _columns(sql), cell)


def _of_row(file: _SqliteFile, table: str, columns: list[str], cell: list[_Field]) -> Iterator[Region]:
    values = dict(zip(columns, cell, strict=False))
    structure = "stat row" if table in _STAT_TABLES else f"table {table}"
    row = file.value(values["name"]) if "name" in values else ""
    for column, field in values.items():
        if column == "metadata":
            for item in _SETTING.finditer(file.data, field.start, field.end):
                for group, part in enumerate(("name", "value", "timestamp"), 1):
                    if item[group]:
                        yield Region(f"setting {part}", item[1].decode(), *item.span(group))
        elif field.end > field.start:
            yield Region(structure, f"{row} {column}".strip(), field.start, field.end)
        elif field.serial_type:  # The integers 0 and 1, such as a deletion's flag, are stored in their type.
            yield Region(structure, f"{row} {column}".strip(), field.type_at, field.type_at + 1)


def _columns(sql: str) -> list[str]:
    body = re.sub(r"\([^()]*\)", "", sql[sql.index("(") + 1 : sql.rindex(")")])
    return [name for each in body.split(",") if (name := each.split()[0]) not in _CONSTRAINTS]


class _Field(NamedTuple):
    serial_type: int
    type_at: int
    start: int
    end: int


class _SqliteFile:
    def __init__(self, data: bytes) -> None:
        self.data = data
        self._page_bytes = int.from_bytes(data[16:18])
        self._usable_bytes = self._page_bytes - data[20]

    def page_headers(self, root: int) -> Iterator[tuple[int, int]]:
        """Yields the header and the cell pointers of each page of a tree."""
        return ((header, pointers + 2 * len(cells)) for _, header, pointers, cells in self._pages(root))

    def cells(self, root: int) -> Iterator[list[_Field]]:
        """Yields the fields of each record of a tree, as far as they are not on overflow pages."""
        for kind, _, _, cells in self._pages(root):
            for at in cells if kind != _INTERIOR_TABLE else ():
                size, at = self._varint(at + 4 * (kind == _INTERIOR_INDEX))
                at = self._varint(at)[1] if kind == _LEAF_TABLE else at
                yield list(self._fields(at, at + self._local_bytes(size, kind)))

    def value(self, field: _Field) -> str | int:
        content = self.data[field.start : field.end]
        return content.decode(errors="replace") if field.serial_type >= 12 else int.from_bytes(content)

    def _pages(self, number: int) -> Iterator[tuple[int, int, int, list[int]]]:
        page = (number - 1) * self._page_bytes
        header = page + _SQLITE_HEADER_BYTES * (number == 1)
        kind, _, count = struct.unpack_from(">BHH", self.data, header)
        is_interior = kind in (_INTERIOR_INDEX, _INTERIOR_TABLE)
        pointers = header + (12 if is_interior else 8)
        cells = [page + each for each in struct.unpack_from(f">{count}H", self.data, pointers)]
        yield kind, header, pointers, cells
        for at in (*cells, header + 8) if is_interior else ():
            yield from self._pages(int.from_bytes(self.data[at : at + 4]))

    def _local_bytes(self, size: int, kind: int) -> int:
        usable = self._usable_bytes
        most = usable - 35 if kind == _LEAF_TABLE else (usable - 12) * 64 // 255 - 23
        least = (usable - 12) * 32 // 255 - 23
        part = least + (size - least) % (usable - 4)
        return size if size <= most else part if part <= most else least

    def _fields(self, start: int, end: int) -> Iterator[_Field]:
        header_bytes, at = self._varint(start)
        value_at = start + header_bytes
        while at < start + header_bytes:
            (serial_type, at), type_at = self._varint(at), at
            size = (serial_type - 12) // 2 if serial_type >= 12 else (0, 1, 2, 3, 4, 6, 8, 8, 0, 0)[serial_type]
            yield _Field(serial_type, type_at, min(value_at, end), min(value_at + size, end))
            value_at += size

    def _varint(self, at: int) -> tuple[int, int]:
        value = 0
        for place in range(at, at + 8):
            value = value << 7 | self.data[place] & 0x7F
            if self.data[place] < 0x80:
                return value, place + 1
        return value << 8 | self.data[at + 8], at + 9
