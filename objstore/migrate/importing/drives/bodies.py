"""Reads the body of a version from its shards.

Each block of a part is cut into k pieces of equal length. A shard, in a file or inline, has a hash and one piece for
each block. A block is read together with one spare piece, and is intact if the parity fits. Otherwise the hashes show
which pieces are. Without a spare piece nothing could be repaired, so the caller chooses between the slow hashes and a
check of its own.
"""

import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from itertools import chain, islice
from typing import NamedTuple

from objstore.client.copying.errors import NotCopyable
from objstore.migrate.importing.drives.highway_hash import HASH_BYTES, shard_hash
from objstore.migrate.importing.drives.reed_solomon import interpolated
from objstore.migrate.importing.drives.xl_meta import FILE_NAME, ShardLayout, XlVersion


class DamagedBody(NotCopyable):
    """Too few shards of a body are intact."""


class ShardPlace(NamedTuple):
    """folder: The key's folder on one drive. inline_offset: Where the shard begins in xl.meta, if it is there."""

    folder: str
    inline_offset: int | None


class DriveVersion(NamedTuple):
    """A version, and the places of its shards by their index."""

    described: XlVersion
    shards: Mapping[int, ShardPlace]


class _Piece(NamedTuple):
    shard: int
    hash: bytes
    data: bytes


def read_body(version: DriveVersion, span: range | None = None, *, is_strict: bool) -> Iterator[bytes]:
    """Yields a body or a range of it, one block at a time. Raises NotCopyable.

    is_strict: The hashes verify the blocks that have no spare piece. Otherwise the caller must verify the body.
    """
    layout, part_start = version.described.layout, 0
    if version.described.refusal or layout is None:
        raise NotCopyable(version.described.refusal or "it is a delete marker")
    span = range(version.described.size_bytes) if span is None else span
    for number, size_bytes in layout.parts:
        start, stop = max(span.start - part_start, 0), min(span.stop - part_start, size_bytes)
        part_start += size_bytes
        if start < stop:
            with closing(_PartShards(layout, version.shards, number, is_strict)) as shards:
                for offset in range(start - start % layout.block_bytes, stop, layout.block_bytes):
                    block = shards.block(offset // layout.block_bytes, min(layout.block_bytes, size_bytes - offset))
                    yield block[max(start - offset, 0) : stop - offset]


class _PartShards:
    """The shards of one part. Their files are opened when they are first needed."""

    def __init__(self, layout: ShardLayout, places: Mapping[int, ShardPlace], number: int, is_strict: bool) -> None:
        self._layout, self._places, self._number, self._is_strict = layout, places, number, is_strict
        self._order = sorted(places)
        self._fds: dict[int, int] = {}

    def close(self) -> None:
        for fd in self._fds.values():
            os.close(fd)

    def block(self, number: int, size_bytes: int) -> bytes:
        count = self._layout.data_count
        readable = self._pieces(number, -(-size_bytes // count))
        pieces = list(islice(readable, count + 1))
        needs_hashes = not _has_parity(pieces) if len(pieces) > count else self._is_strict
        if needs_hashes:
            pieces = list(islice(self._intact(chain(pieces, readable)), count + 1))
            if len(pieces) > count and not _has_parity(pieces):  # A hash does not tell whose shard it is.
                raise DamagedBody(f"its body is damaged: the shards of part {self._number} do not belong together")
        if len(pieces) < count:
            raise DamagedBody(f"its body is damaged: part {self._number} has {len(pieces)} of {count} necessary shards")
        chosen = {each.shard: each.data for each in pieces[:count]}
        return b"".join(interpolated(chosen, shard) for shard in range(count))[:size_bytes]

    def _pieces(self, number: int, size_bytes: int) -> Iterator[_Piece]:
        offset = number * (HASH_BYTES - (-self._layout.block_bytes // self._layout.data_count))
        for shard in list(self._order):
            stored = b""
            with suppress(OSError):
                start = (self._places[shard].inline_offset or 0) + offset
                stored = os.pread(self._fd(shard), HASH_BYTES + size_bytes, start)
            # After a power failure, all shards may consist of zeros, and their parity would fit.
            if len(stored) == HASH_BYTES + size_bytes and any(stored[:HASH_BYTES]):
                yield _Piece(shard, stored[:HASH_BYTES], stored[HASH_BYTES:])

    def _intact(self, pieces: Iterable[_Piece]) -> Iterator[_Piece]:
        for piece in pieces:
            if shard_hash(piece.data) == piece.hash:
                yield piece
            else:  # The next blocks try this shard last, so that they need no hashes if the others are intact.
                self._order.remove(piece.shard)
                self._order.append(piece.shard)

    def _fd(self, shard: int) -> int:
        if shard not in self._fds:
            folder, inline_offset = self._places[shard]
            name = f"{self._layout.folder}/part.{self._number}" if inline_offset is None else FILE_NAME
            self._fds[shard] = os.open(f"{folder}/{name}", os.O_RDONLY | os.O_CLOEXEC)
        return self._fds[shard]


def _has_parity(pieces: Sequence[_Piece]) -> bool:
    """Returns whether the last of k + 1 pieces follows from the others."""
    *others, last = pieces
    return interpolated({each.shard: each.data for each in others}, last.shard) == last.data
