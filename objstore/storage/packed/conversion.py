"""Moves the objects of a partition into the form that the engine wants.

An object is durable in its new form before it is removed from the old one. A crash in between leaves it in both, which
readers tolerate, and the next conversion completes the move. Timestamps and visible names stay the same, so neither
replication nor a promise notices anything.
"""

import os
from collections.abc import Iterator
from functools import partial
from hashlib import md5
from itertools import islice
from typing import NamedTuple

from objstore.runtime.checksum import crc32c
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import CONTENT_LENGTH, CRC_ETAG, CRC_HEADER, ETAG, TIMESTAMP, data_headers
from objstore.storage.files import audit, removal
from objstore.storage.files.metadata import BadMetadata
from objstore.storage.files.reader import read_metadata
from objstore.storage.fragments import is_committed, unmarked
from objstore.storage.integrity import body_problem
from objstore.storage.packed.archive_etags import add_archive_etags
from objstore.storage.packed.drive import PolicyDrive
from objstore.storage.packed.objects import ObjectParts, consistently
from objstore.storage.packed.records import ADDED, BODY_BYTES_MAX, ONLY, Record, encode_metadata
from objstore.storage.packed.rows import names_of
from objstore.storage.replicas import DamagedObject
from objstore.storage.resolve import DATA, DURABLE, committed_name

BATCH_OBJECTS, BATCH_BYTES = 128, 2 << 20
"""The objects that share one sync of the log end at either limit."""


class _Move(NamedTuple):
    """An object as it was read, with the content of the records or files that move, by name."""

    address: ObjectAddress
    parts: ObjectParts
    records: dict[str, Record]


class Conversion:
    """One pass over the objects that a partition has in the unwanted form when the first step is taken."""

    def __init__(self, drive: PolicyDrive, partition: str) -> None:
        self._drive = drive
        self._partition = partition
        self._moves = self._packable() if drive.is_packing else self._unpackable()
        needs_etags = not drive.is_packing and drive.policy_index in drive.files.erasure_coded
        self._completed = add_archive_etags(drive, partition) if needs_etags else iter(())

    def step(self, limit: int) -> int:
        """Moves up to `limit` objects, and returns their number. It is 0 only at the end of the pass."""
        moved = 0
        while moved < limit and (moves := self._next_moves(min(limit - moved, BATCH_OBJECTS))):
            moved += self._pack(moves) if self._drive.is_packing else self._unpack(moves)
        return moved or sum(1 for _ in islice(self._completed, 1))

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
                    packed.append(parts)
        for parts in packed:
            directory = os.path.dirname(os.path.dirname(parts.directory))
            removal.remove_superseded(drive.fs, directory, parts.key.hex(), parts.files, is_copy=True)
        return len(packed)

    def _unpackable(self) -> Iterator[_Move]:
        drive = self._drive
        for key in list(drive.partition_rows(self._partition)):
            address = drive.address(self._partition, key.hex())
            drive.settle(address)
            try:
                parts, records = consistently(partial(drive.look, address), _read_records)
            except DamagedObject:
                drive.quarantine_if(address, _has_damaged_record)
                continue
            if records:
                yield _Move(address, parts, records)

    def _unpack(self, moves: list[_Move]) -> int:
        drive, moved = self._drive, 0
        for address, parts, records in moves:
            live = parts.live
            # The data goes first, because the file engine may reclaim an old POST that has none.
            bodies = live.fragments or (live.data,)
            for file in filter(None, (*bodies, live.tombstone, live.content_type_meta, live.meta)):
                if file.name in records:
                    name, (path, headers, body, crc) = file.name, records[file.name]
                    if file in live.fragments:
                        # Swift needs the ETag of an archive. A file records its commit in its name, without a marker.
                        headers.setdefault(ETAG, md5(body, usedforsecurity=False).hexdigest())
                        if is_committed(live, file.timestamp) and file in unmarked(live, file.timestamp):
                            name = committed_name(name)
                    if file in bodies:
                        headers = data_headers(file.timestamp, headers, len(body), crc)
                    headers = {TIMESTAMP: file.timestamp.internal, **headers}
                    drive.files.restore(address._replace(name=path), name, headers, body)
            if live.data is not None and live.markers:
                drive.files.commit_version(address, live.data.timestamp)
        with drive.log.begin() as transaction:
            for _, parts, records in moves:
                present = names_of(transaction.row(parts.key))
                if not records.keys().isdisjoint(present):
                    transaction.keep(parts.key, [name for name in present if name not in records])
                    moved += 1
        return moved


def _is_corrupt(headers: dict[str, str], body: bytes, crc: int) -> bool:
    md5_hex = md5(body, usedforsecurity=False).hexdigest()
    return headers.get(CONTENT_LENGTH) != str(len(body)) or bool(body_problem(headers, md5_hex=md5_hex, crc32c=crc))


def _read_records(parts: ObjectParts) -> tuple[ObjectParts, dict[str, Record]]:
    return parts, {name: record for name in names_of(parts.row) if (record := parts.record(name)) is not None}


def _has_damaged_record(parts: ObjectParts) -> bool:
    try:
        _read_records(parts)
    except DamagedObject:
        return True
    return False
