"""Packs the objects of a partition that are files although they are small (replication/objects/leftover_files.py).

An object is durable in the log before its files are removed. A crash in between leaves it in both forms, which readers
tolerate. Timestamps and visible names stay the same, so neither replication nor a promise notices anything.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from hashlib import md5
from itertools import islice
from typing import NamedTuple

from objstore.runtime.checksum import crc32c
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import CONTENT_LENGTH, CRC_ETAG, CRC_HEADER, TIMESTAMP
from objstore.storage.files import audit, removal
from objstore.storage.files.metadata import BadMetadata
from objstore.storage.files.reader import read_metadata
from objstore.storage.integrity import body_problem
from objstore.storage.packed.drive import PolicyDrive
from objstore.storage.packed.objects import ObjectParts
from objstore.storage.packed.records import ADDED, BODY_BYTES_MAX, ONLY, Record, encode_metadata
from objstore.storage.packed.rows import names_of
from objstore.storage.resolve import DATA, DURABLE

BATCH_OBJECTS, BATCH_BYTES = 128, 2 << 20
"""The objects that share one sync of the log end at either limit."""


class _Move(NamedTuple):
    """An object as it was read, with the content of the files that move, by name."""

    address: ObjectAddress
    parts: ObjectParts
    records: dict[str, Record]


class SmallFiles:
    """One pass over the objects that a partition has as small files when the first step is taken."""

    def __init__(self, drive: PolicyDrive, partition: str) -> None:
        self._drive = drive
        self._partition = partition
        self._moves = self._packable()

    def step(self, limit: int) -> int:
        """Packs up to `limit` objects, and returns their number. It is 0 only at the end of the pass."""
        moved = 0
        while moved < limit and (moves := self._next_moves(min(limit - moved, BATCH_OBJECTS))):
            moved += self._pack(moves)
        return moved

    def _next_moves(self, count: int) -> list[_Move]:
        moves, size_bytes = [], 0
        for move in islice(self._moves, count):
            moves.append(move)
            size_bytes += sum(len(record.body) for record in move.records.values())
            if size_bytes >= BATCH_BYTES:
                break
        return moves

    def _packable(self) -> Iterator[_Move]:
        drive = self._drive
        drive.places.gather(self._partition)
        hashes, errors = audit.hash_directories(f"{drive.top}/{self._partition}")
        if errors:
            raise errors[0]
        for hash_hex in hashes:
            address = drive.address(self._partition, hash_hex)
            if drive.holds(self._partition, bytes.fromhex(hash_hex)):
                drive.settle(address)
                parts = drive.look(address)
                if records := self._read_files(parts):
                    yield _Move(address, parts, records)

    def _read_files(self, parts: ObjectParts) -> dict[str, Record]:
        """Returns the live files of an object, or {} if they must stay. Corrupt ones are left to the auditor."""
        live, found = parts.live, {}
        if live.unexpected or any((parts.body_size(name) or 0) > BODY_BYTES_MAX for name in live.names):
            return {}
        for name in (name for name in live.names if name in parts.files):
            if name.endswith(DURABLE):
                found[name] = Record("", {}, b"", 0)
                continue
            try:
                path, headers = read_metadata(parts.fs, parts.directory, name)
            except BadMetadata, FileNotFoundError:
                return {}
            body = (parts.fs.content(f"{parts.directory}/{name}") or b"") if name.endswith(DATA) else b""
            crc = crc32c(body)
            if self._drive.hash_of(path) != parts.key.hex() or (
                name.endswith(DATA) and _is_corrupt(headers, body, crc)
            ):
                return {}
            derived = (CONTENT_LENGTH, CRC_HEADER, CRC_ETAG, TIMESTAMP) if name.endswith(DATA) else ()
            found[name] = Record(path, {key: headers[key] for key in headers if key not in derived}, body, crc)
        return found

    def _pack(self, moves: list[_Move]) -> int:
        drive, packed = self._drive, []
        drive.files.free_space.take(
            drive.layout.path, sum(len(each.body) for m in moves for each in m.records.values())
        )
        with drive.log.begin() as transaction:
            for address, parts, records in moves:
                now = drive.look_within(transaction, address)
                if (now.row, now.files) == (parts.row, parts.files):
                    kind = ONLY if len(parts.live.names) == 1 else ADDED
                    for name, (path, headers, body, crc) in records.items():
                        metadata = encode_metadata(path, headers, body)
                        transaction.add(kind, now.key, name.encode(), metadata, body, crc, transaction.now_ticks)
                    packed.append((parts, set(records)))
        for parts, names in packed:
            directory = os.path.dirname(os.path.dirname(parts.directory))
            removal.remove_packed(drive.fs, directory, parts.key.hex(), parts.files, self._holding(parts.key, names))
        return len(packed)

    @contextmanager
    def _holding(self, key: bytes, names: set[str]) -> Iterator[bool]:
        """Holds the log's lock, and yields whether an object still has these records.

        The write of a file ends by removing the record of the same name (PolicyDrive.settle()), which may be its copy.
        """
        with self._drive.log.begin() as transaction:
            yield names <= set(names_of(transaction.row(key)))


def _is_corrupt(headers: dict[str, str], body: bytes, crc: int) -> bool:
    md5_hex = md5(body, usedforsecurity=False).hexdigest()
    return headers.get(CONTENT_LENGTH) != str(len(body)) or bool(body_problem(headers, md5_hex=md5_hex, crc32c=crc))
