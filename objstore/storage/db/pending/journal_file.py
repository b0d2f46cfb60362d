"""The format of a row journal (journal.py), and the rule that tells a crash from damage. See doc/formats/databases.md.

The file has a fixed size, and holds two copies of one sequence of frames, in alternating stripes. Prepared space
follows the frames. Offsets count within one copy.

A frame is acknowledged only when both copies are durable, and it counts if either is intact. If neither is, it was
either interrupted or is lost. An interrupted write has left a sector of prepared space in at least one copy.
"""

import os
import struct
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple
from zlib import crc32

from objstore.runtime.disk.bad_blocks import read_around
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.prepared import SECTOR_BYTES, pattern, word_at

STRIPE_BYTES = 32 << 10
"""The copies are too far apart to share a bad block, and close enough for a hard disk to write both in one turn."""
WORD_BYTES = SALT_BYTES = 8
START, ADD, REPLACE, CREATE = 1, 2, 3, 4
"""START has the size of one copy. ADD appends records to those of a database, and REPLACE takes their place. CREATE has
the first records of a database that is unbuilt (storage/db/unbuilt.py) until the next REPLACE."""

_HEADER = struct.Struct("<8sHHIQ")
_CRC_BYTES = 4
_HEADER_BYTES = _HEADER.size + _CRC_BYTES


class Frame(NamedTuple):
    """key: The partition and the hash of a database, with a slash between them.
    written_ns: The wall-clock time of the write.
    """

    kind: int
    key: str
    data: bytes
    written_ns: int


@dataclass(slots=True)
class JournalContents:
    """capacity: The size of one copy, or 0 if that is unknown.
    end: The offset after the last frame.
    is_regular: Whether the copies are equal and intact, so that frames may be appended.
    has_loss: Whether acknowledged frames may be missing.
    """

    salt: bytes = b""
    capacity: int = 0
    frames: list[Frame] = field(default_factory=list)
    end: int = 0
    is_regular: bool = False
    has_loss: bool = False


def size_of(frames: Iterable[Frame]) -> int:
    return sum([_frame_bytes(len(frame.key.encode()) + len(frame.data)) for frame in frames])


def encode(frames: Iterable[Frame], salt: bytes, offset: int) -> bytes:
    """Returns the bytes of frames that begin at an offset. They are valid nowhere else."""
    pieces = []
    for kind, text, data, written_ns in frames:
        key = text.encode()
        header = _HEADER.pack(salt, kind, len(key), len(data), written_ns)
        size, crc = _frame_bytes(len(key) + len(data)), crc32(header, offset)
        body = (key + data).ljust(size - _HEADER_BYTES - _CRC_BYTES, b"\0")
        pieces += [header, crc.to_bytes(_CRC_BYTES, "little"), body, crc32(body, crc).to_bytes(_CRC_BYTES, "little")]
        offset += size
    return b"".join(pieces)


def new_file(frames: Sequence[Frame], spare_bytes: int) -> bytes:
    """Returns a whole journal with these frames, and with at least this much prepared space."""
    salt, start_bytes = os.urandom(SALT_BYTES), _frame_bytes(WORD_BYTES)
    capacity = -(-(start_bytes + size_of(frames) + spare_bytes + WORD_BYTES) // STRIPE_BYTES) * STRIPE_BYTES
    data = encode([Frame(START, "", capacity.to_bytes(WORD_BYTES, "little"), 0), *frames], salt, 0)
    data += pattern(salt, len(data), capacity)
    return b"".join(2 * data[at : at + STRIPE_BYTES] for at in range(0, capacity, STRIPE_BYTES))


def write(fs: Fs, fd: int, data: bytes, offset: int) -> None:
    """Writes both copies, without a sync. Readers follow the first, so that is written last."""
    pieces = _pieces(offset, offset + len(data))
    for copy in (STRIPE_BYTES, 0):
        for start, size, position in pieces:
            fs.write_at(fd, data[start - offset : start - offset + size], position + copy)


def read(fd: int, start: int, end: int) -> bytes:
    """Returns a range of the first copy, with zeros in place of bad pages."""
    data = b""
    for _, size, position in _pieces(start, end):
        data += read_around(fd, size, position)
    return data


def decode(data: bytes, at: int, salt: bytes, offset: int) -> tuple[Frame | None, int]:
    """Returns the frame at an index of `data` if it is intact, and its size, or the header's if that is not intact.

    offset: That of the frame in its copy.
    """
    header = data[at : at + _HEADER.size]
    crc = crc32(header, offset)
    if not header.startswith(salt) or data[at + _HEADER.size : at + _HEADER_BYTES] != crc.to_bytes(4, "little"):
        return None, _HEADER_BYTES
    _, kind, key_size, data_size, written_ns = _HEADER.unpack(header)
    size = _frame_bytes(key_size + data_size)
    body = data[at + _HEADER_BYTES : at + size - _CRC_BYTES]
    if data[at + size - _CRC_BYTES : at + size] != crc32(body, crc).to_bytes(_CRC_BYTES, "little"):
        return None, size
    return Frame(kind, body[:key_size].decode(), body[key_size : key_size + data_size], written_ns), size


def parse(data: bytes) -> JournalContents:
    """Reads a whole journal."""
    copies = [
        b"".join(data[at : at + STRIPE_BYTES] for at in range(first, len(data), 2 * STRIPE_BYTES))
        for first in (0, STRIPE_BYTES)
    ]
    for copy in copies:
        start, offset = decode(copy, 0, salt := copy[:SALT_BYTES], 0)
        if start is not None:
            found = JournalContents(salt, int.from_bytes(start.data, "little"), end=offset)
            found.is_regular = len(data) == 2 * found.capacity and copies[0] == copies[1]
            _add_frames(found, copies)
            return found
    return JournalContents(has_loss=True)


def _add_frames(found: JournalContents, copies: Sequence[bytes]) -> None:
    salt, offset = found.salt, found.end
    while offset >= 0:
        frame, size = decode(copies[0], offset, salt, offset)
        if frame is None:
            frame, other_size = decode(copies[1], offset, salt, offset)
            size = max(size, other_size)
        if frame is not None:
            found.frames.append(frame)
            found.end = offset = offset + size
        elif found.is_regular and copies[0][offset:] == pattern(salt, offset, found.capacity):
            return
        else:
            found.is_regular = False
            found.has_loss |= not any(_has_unused_sector(copy, salt, offset, offset + size) for copy in copies)
            offset = min((at for copy in copies if (at := _next_frame(copy, salt, offset)) >= 0), default=-1)


def _next_frame(copy: bytes, salt: bytes, after: int) -> int:
    """Returns the offset of the next intact frame, or -1."""
    while (after := copy.find(salt, after + 1)) >= 0 and decode(copy, after, salt, after)[0] is None:
        pass
    return after


def _has_unused_sector(copy: bytes, salt: bytes, start: int, end: int) -> bool:
    """Returns whether a write of this range has missed a sector, or has stopped before the last word of one."""
    ends = (*range(start - start % SECTOR_BYTES + SECTOR_BYTES, end, SECTOR_BYTES), end + -end % WORD_BYTES)
    words = (start, *(each - WORD_BYTES for each in ends))
    return any(copy[at : at + WORD_BYTES] == word_at(salt, at) for at in words)


def _frame_bytes(content_bytes: int) -> int:
    size = _HEADER_BYTES + content_bytes + _CRC_BYTES
    return size + -size % WORD_BYTES


def _pieces(start: int, end: int) -> list[tuple[int, int, int]]:
    """Divides a range by stripes. Returns the offset, the size and the first copy's place in the file of each piece."""
    found = []
    while start < end:
        size = min(end - start, STRIPE_BYTES - start % STRIPE_BYTES)
        found.append((start, size, 2 * start - start % STRIPE_BYTES))
        start += size
    return found
