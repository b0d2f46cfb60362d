"""Rows, which say where the live records of one object are, and the pure rules by which records change them.

A row is a sequence of entries, each of which is ENTRY followed by the record's name. Rows are bytes, because a process
keeps thousands of them and the index stores them as they are. An object without records has the empty row.

A position in a log is the number of a volume, shifted by OFFSET_BITS, plus an offset in that volume.
"""

import re
import struct
from collections.abc import Collection
from hashlib import md5
from typing import NamedTuple

from objstore.storage.packed.records import ALL_BUT, KEEP
from objstore.storage.resolve import resolve

OFFSET_BITS = 32
OFFSET_MASK = (1 << OFFSET_BITS) - 1
ENTRY = struct.Struct("<QIIQB")
"""The position, size, body size, time of writing and name size of a record."""
ENTRY_BYTES = ENTRY.size
NAME_SIZE_AT = ENTRY_BYTES - 1
NAME_BYTES_MAX = 255
_FRAGMENT_INDEX = re.compile(rb"#[0-9]+")
_COMMITTED = re.compile(
    rb".{%d}[\x17-\x19](?P<fragment>(?P<time>[0-9]{10}\.[0-9]{5})#(?P<index>0|[1-9][0-9]{0,2})\.data)"
    rb".{%d}\x18(?P<marker>(?P=time)\.durable)" % (NAME_SIZE_AT, NAME_SIZE_AT),
    re.DOTALL,
)
"""Two entries, each of which ends with the size of its name and the name."""


class Entry(NamedTuple):
    """One live record. written_ticks is the wall-clock time of its write."""

    position: int
    size: int
    body_size: int
    written_ticks: int
    name: str

    def encode(self) -> bytes:
        return ENTRY.pack(*self[:4], len(self.name)) + self.name.encode()


def entries_of(row: bytes) -> dict[str, Entry]:
    """Returns the entries of a row by name."""
    found, at = {}, 0
    while at < len(row):
        position, size, body_size, written_ticks, name_size = ENTRY.unpack_from(row, at)
        at += ENTRY_BYTES + name_size
        name = row[at - name_size : at].decode()
        found[name] = Entry(position, size, body_size, written_ticks, name)
    return found


def entry_of(row: bytes, name: str) -> Entry | None:
    """Returns the entry with this name, if there is one. It is usually the first."""
    if row and row[ENTRY_BYTES : ENTRY_BYTES + row[NAME_SIZE_AT]] == name.encode():
        position, size, body_size, written_ticks, _ = ENTRY.unpack_from(row)
        return Entry(position, size, body_size, written_ticks, name)
    return entries_of(row).get(name)


def names_of(row: bytes) -> tuple[str, ...]:
    if not row:
        return ()
    if len(row) == ENTRY_BYTES + row[NAME_SIZE_AT]:
        return (row[ENTRY_BYTES:].decode(),)
    if matched := _COMMITTED.fullmatch(row):
        return matched["fragment"].decode(), matched["marker"].decode()
    return tuple(map(bytes.decode, _encoded_names(row)))


def committed_index(row: bytes) -> int | None:
    """Returns the fragment's index if a row is just one fragment and its commit marker. None is always a safe result.

    Nearly every row of an erasure-coded policy has this form, and needs no parsing of timestamps.
    """
    matched = _COMMITTED.fullmatch(row)
    return None if matched is None else int(matched["index"])


def awaits_marker(row: bytes, marker: bytes) -> bool:
    """Returns whether a row is just the prepared fragment that this marker commits. False is always a safe result."""
    return _COMMITTED.fullmatch(row + ENTRY.pack(0, 0, 0, 0, len(marker)) + marker) is not None


def restricted(row: bytes, names: Collection[str]) -> bytes:
    """Returns the entries of a row that have one of these names."""
    return b"".join([entry.encode() for name, entry in entries_of(row).items() if name in names])


def applied(row: bytes, kind: int, entry: bytes) -> bytes:
    """Returns a row after a record of the kind ADDED or KEEP, which is given as an encoded entry."""
    if kind == KEEP:
        names = entry[ENTRY_BYTES:].decode()
        return restricted(row, entries_of(row).keys() - {names[1:]} if names.startswith(ALL_BUT) else names.split())
    both = row + entry
    return both if _COMMITTED.fullmatch(both) else restricted(both, resolve(entries_of(both)).names)


def fingerprint(key: bytes, row: bytes) -> int:
    """Returns 63 bits that depend on an object's key and on the names of its records, but not on their positions.

    They do not depend on the indexes of fragments either, so that all members of a partition have the same.
    """
    if len(row) == ENTRY_BYTES + row[NAME_SIZE_AT]:
        names = _FRAGMENT_INDEX.sub(b"#", row[ENTRY_BYTES:])
    elif matched := _COMMITTED.fullmatch(row):
        names = b"%b#.data %b" % matched.group("time", "marker")
    else:
        names = _FRAGMENT_INDEX.sub(b"#", b" ".join(sorted(_encoded_names(row))))
    return int.from_bytes(md5(key + names, usedforsecurity=False).digest()[:8]) >> 1


def _encoded_names(row: bytes) -> list[bytes]:
    names, end = [], 0
    while end < len(row):
        start, end = end + ENTRY_BYTES, end + ENTRY_BYTES + row[end + NAME_SIZE_AT]
        names.append(row[start:end])
    return names
