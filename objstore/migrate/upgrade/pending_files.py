"""Merges the pending files of Swift and of earlier releases into their databases, and removes them.

`<hash>.db.pending` is in a database's directory, and has rows that were acknowledged but not yet merged. Its records
are like those of the row journal (storage/db/pending/records.py), but have no checksums. A container's row may lack its
last three items, and an account's row its last one. Merged records may have been overwritten with ":" characters.

A crash can leave three things that are not records, and later appends may follow each of them:

    the beginning of a record     A write was cut short.
    zeros                         The file's size reached the drive before its data. They begin where the file ended
                                  before, whereas a zeroed block begins at a sector.
    the end of a record           The overwriting of merged records was cut short, so it follows the leading padding.

None of these is an acknowledged row that the database lacks. Anything else that cannot be read is damage, and gives the
replica a damage marker. doc/formats/databases.md lists the cases that this rule gets wrong.
"""

import base64
import errno
import logging
import os
import pickletools
import re
from collections.abc import Callable
from contextlib import closing, suppress
from itertools import batched, chain
from pathlib import Path
from typing import Any

import apsw

from objstore.core import pickles
from objstore.core.errors import Corrupt, NotFound
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.sql import Connection
from objstore.storage.db.account import broker as accounts
from objstore.storage.db.container import broker as containers
from objstore.storage.db.database import Database, Databases
from objstore.storage.db.errors import ReadFailed
from objstore.storage.db.kind import DatabaseKind
from objstore.storage.db.location import ACCOUNTS, Location, locations, partitions
from objstore.storage.db.lost_rows import keep_in_quarantine, mark_lost_rows
from objstore.storage.db.maintenance.audit import shows_damage
from objstore.storage.db.pending import records
from objstore.storage.db.pending.journal import journal_of
from objstore.storage.db.pending.records import SEPARATOR, UNREADABLE, ParsedRecords

_SUFFIX = ".pending"
_SYNCED_AT_ONCE = 500
_FIRST_ITEMS = 6
"""The number of items that every row has."""
_SECTOR_BYTES, _BLOCK_BYTES = 512, 4096
_BAD_BLOCK = frozenset({errno.EIO, errno.EBADMSG})
_is_text = re.compile(rb"[A-Za-z0-9+/=]*").fullmatch
_PICKLE_STARTS = (b"gAIo", b"gAJY")
"""The base64 of protocol 2 and of a long tuple's mark, or of a short tuple's first text."""
_OPCODE_BYTES = dict(
    zip(b"\x80(XTU\x8aJMKN\x88\x89qht\x87", (2, 1, 5, 5, 2, 2, 5, 3, 2, 1, 1, 1, 2, 2, 1, 1), strict=True)
)
"""The opcodes of a tuple of texts, integers and None, and their sizes with the argument or with its length."""
_HAVE_LENGTH = b"XTU\x8a"
_PICKLE_END = re.compile(rb"[t\x87]q.\.\Z", re.DOTALL)
_log = logging.getLogger("objstore.upgrade")


def merge_pending_files(drive: Path, fs: Fs | None = None) -> None:
    """Durably merges and removes all pending files of a drive that no server uses. It can be repeated.

    Raises DomainError or OSError.
    """
    for kind in (accounts.KIND, containers.KIND):
        with closing(Databases(kind, _log, fs)) as databases:
            found = (locations(str(drive), kind.datadir, each) for each in partitions(str(drive), kind.datadir))
            for some in batched(filter(_has_file, chain.from_iterable(found)), _SYNCED_AT_ONCE, strict=False):
                for location in some:
                    _merge(Database(databases, location))
                databases.fs.sync_directories(
                    [each.directory for each in some if databases.fs.unlink(pending_path(each))]
                )


def pending_path(location: Location) -> str:
    """Returns the path of the pending file, which is the same for every epoch of a sharded container."""
    return f"{location.new_path}{_SUFFIX}"


def parse(data: bytes, kind: DatabaseKind) -> ParsedRecords[Any]:
    """Reads the rows in the bytes of a pending file. What a crash has left does not count as damage."""
    later_items = (0,) if kind.datadir == ACCOUNTS else (0, None, None)

    def to_row(piece: bytes) -> Any:
        _check_memo(pickled := base64.b64decode(piece, validate=True))
        items = pickles.loads(pickled, encoding="utf-8")
        return kind.parse_row(items + later_items[len(items) - _FIRST_ITEMS :] if len(items) >= _FIRST_ITEMS else items)

    rows: list[Any] = []
    rest = data.lstrip(SEPARATOR)  # Each byte of leading padding would be a piece of its own.
    offset = padding_bytes = len(data) - len(rest)
    damaged_count = 0
    for piece in rest.split(SEPARATOR):
        try:
            if piece:
                rows.append(to_row(piece))
        except UNREADABLE:
            if not (offset == padding_bytes > 1 and _is_ending(piece)):
                salvaged, is_torn = _examine(piece, offset, to_row)
                rows += salvaged
                damaged_count += not is_torn
        offset += len(piece) + 1
    return ParsedRecords(rows, damaged_count)


def _has_file(location: Location) -> bool:
    return presence.is_file(pending_path(location))


def _merge(database: Database) -> None:
    location, fs, kind = database.location, database.shared.fs, database.shared.kind
    if not (data := _read(path := pending_path(location))):
        return
    found = parse(data, kind)

    def change(connection: Connection) -> str:
        kept = mark_lost_rows(fs, location, data, _SUFFIX) if found.damaged_count else ""
        # The journal's records are merged once more, because they are newer, and an account keeps the last counts.
        newer = records.parse(journal_of(location).read(fs, location), kind.parse_row)
        kind.merge_rows(connection, [*found.rows, *newer.rows])
        return kept

    try:
        if kept := database.write(change):
            _log.error("path=%r quarantined=%r: pending rows are damaged", path, kept)
    except NotFound:
        kept = keep_in_quarantine(fs, location, data, _SUFFIX)
        _log.warning("path=%r quarantined=%r: the pending rows have no database", path, kept)
    except Corrupt:
        pass  # The file is in quarantine with its database, which the replicators restore.
    except (ReadFailed, apsw.Error, ValueError, TypeError) as error:
        if isinstance(error, apsw.Error) and not shows_damage(error):
            raise
        # The auditor deals with the database. Its damage must not keep the whole drive out of service.
        kept = mark_lost_rows(fs, location, data, _SUFFIX)
        _log.error("path=%r quarantined=%r error=%r: the database is too damaged for its rows", path, kept, error)


def _read(path: str) -> bytes:
    """Returns a file's contents. A block that fails twice is replaced by bytes that no record has."""
    try:
        with open(path, "rb") as file:
            return file.read()
    except OSError as error:
        if error.errno not in _BAD_BLOCK:
            raise
    fd, blocks = os.open(path, os.O_RDONLY), []
    try:
        size_bytes = os.fstat(fd).st_size
        for offset in range(0, size_bytes, _BLOCK_BYTES):
            try:
                blocks.append(os.pread(fd, _BLOCK_BYTES, offset))
            except OSError as error:
                if error.errno not in _BAD_BLOCK:
                    raise
                blocks.append(b"\xff" * min(_BLOCK_BYTES, size_bytes - offset))
    finally:
        os.close(fd)
    return b"".join(blocks)


def _examine(piece: bytes, offset: int, to_row: Callable[[bytes], Any]) -> tuple[list[Any], bool]:
    """Returns the row of an unreadable piece if only zeros follow it, and whether a crash explains the piece."""
    written, rows = piece.rstrip(b"\0"), []
    with suppress(*UNREADABLE):
        rows.append(to_row(written))
    has_zeroed_block = len(written) < len(piece) and (offset + len(written)) % _SECTOR_BYTES == 0
    return rows, bool(offset and not has_zeroed_block and (rows or _is_beginning(written)))


def _is_beginning(piece: bytes) -> bool:
    """Returns whether an unreadable piece is the beginning of a record whose end was never written."""
    if not _is_text(piece) or not any(piece[:4] == start[: len(piece)] for start in _PICKLE_STARTS):
        return False
    if b"=" in piece:
        return piece.index(b"=") == len(piece) - 1 and len(piece) % 4 == 3  # The second "=" is missing.
    pickled = base64.b64decode(piece[: len(piece) // 4 * 4])
    return not _PICKLE_END.search(pickled) and _walk(pickled) >= len(pickled)


def _is_ending(piece: bytes) -> bool:
    """Returns whether an unreadable piece is the end of a record whose beginning has been overwritten."""
    # A whole record with one damaged byte still has three of the four first characters.
    is_whole = any(sum(map(int.__eq__, piece, start, strict=False)) >= len(start) - 1 for start in _PICKLE_STARTS)
    has_damaged_separator = piece[1:].startswith(_PICKLE_STARTS)
    return bool(_is_text(piece)) and not is_whole and not has_damaged_separator


def _walk(pickled: bytes) -> int:
    """Returns the offset after the opcodes with which the tuples begin. It is beyond the end if one is incomplete."""
    at, end = 0, len(pickled)
    while at < end and (size := _OPCODE_BYTES.get(opcode := pickled[at])):
        at += size + int.from_bytes(pickled[at + 1 : at + size], "little") if opcode in _HAVE_LENGTH else size
    return at


def _check_memo(pickled: bytes) -> None:
    """Raises ValueError for a large index into the memo, for which the unpickler would allocate up to 64 GiB."""
    if pickled[_walk(pickled) :] != b".":
        for opcode, index, _ in pickletools.genops(pickled):
            if opcode.name.endswith("PUT") and int(index or 0) > len(pickled):
                raise ValueError(f"the pickle has the index {index}")
