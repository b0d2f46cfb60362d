"""The header of a fragment, which is liberasurecode's, and the seal that objstore puts into its unused checksum slots.

    offset  bytes  field (little-endian)
     0       4     fragment index
     4       4     size of the payload
     8       4     size of the backend's metadata: 0
    12       8     size of the segment
    20       1     checksum type: 1, which means none
    21       4     the library's own checksum of the payload: unused
    25       4     seal: "OSF1"
    29      12     seal: the start of the MD5 of the object from its first byte to the end of this segment
    41       4     seal: the CRC32C of the CRC32Cs of the segment's k data payloads
    45       4     seal: the number of the segment
    49       4     seal: the CRC32C of the payload, followed by bytes 0 to 48
    53       6     a flag, the backend and its version
    59       8     the magic number and the library's version
    67       4     the CRC32 of bytes 0 to 58
    71       9     padding

Bytes 29 to 44 identify the write, and are equal in all fragments of a segment. They depend only on the object's
content, so a repeated write and a rebuild produce the same archives. Swift ignores the seal, and writes zeros there.
"""

import struct
import zlib
from collections.abc import Sequence

from objstore.runtime.checksum import crc32c

HEADER_BYTES = 80
DIGEST_BYTES = 12
_MARK = b"OSF1"
_MAGIC = 0x0B0C5ECC
_SEAL_START, _SEAL_CRC, _SEAL_END, _SUMMED_END, _HEADER_CRC = 25, 49, 53, 59, 67
_NO_SEAL = bytes(_SEAL_END - _SEAL_START)
_FIELDS = struct.Struct("<IIIQ5x4s16sII6xI4xI9x")
_SIZES = struct.Struct("<I4xQ")
_WORD = struct.Struct("<I")

Buffer = bytes | bytearray | memoryview


class BadFragment(Exception):
    """A fragment is damaged, or is not the one that was expected. `index` is None if the culprit is unknown."""

    def __init__(self, index: int | None, number: int, reason: str) -> None:
        super().__init__(f"{'a fragment' if index is None else f'fragment {index}'} of segment {number} {reason}")
        self.index = index


def write_identity(digest: bytes, data_crcs: Sequence[int]) -> bytes:
    """Returns the identity of a segment, from the object's MD5 so far and the CRC32Cs of the data payloads."""
    return digest[:DIGEST_BYTES] + _WORD.pack(crc32c(struct.pack(f"<{len(data_crcs)}I", *data_crcs)))


def resized_headers(fragments: Sequence[bytes], payload_size: int, segment_size: int) -> list[bytes]:
    """Returns the library's headers of these fragments with other sizes. sealed_header() renews their checksums."""
    sizes = _SIZES.pack(payload_size, segment_size)
    return [each[: _WORD.size] + sizes + each[_WORD.size + _SIZES.size : HEADER_BYTES] for each in fragments]


def sealed_header(fragment: bytes, identity: bytes, number: int, payload_crc: int) -> bytes:
    """Returns the header of a fragment that the library has made, with a seal."""
    start = b"".join((fragment[:_SEAL_START], _MARK, identity, _WORD.pack(number)))
    summed = b"".join((start, _WORD.pack(crc32c(start, payload_crc)), fragment[_SEAL_END:_SUMMED_END]))
    checksum = _WORD.pack(zlib.crc32(summed))
    return b"".join((summed, fragment[_SUMMED_END:_HEADER_CRC], checksum, fragment[_HEADER_CRC + 4 : HEADER_BYTES]))


def has_seal(header: bytes) -> bool:
    """Returns whether a fragment's header claims to have a seal."""
    return header[_SEAL_START : _SEAL_START + len(_MARK)] == _MARK


def verified_identity(fragment: Buffer, index: int, number: int, segment_size: int) -> bytes | None:
    """Verifies a fragment, and returns the identity of its write, or None if it has no seal. Raises BadFragment."""
    view = memoryview(fragment)
    header = bytes(view[:HEADER_BYTES])
    found_index, size, _, found_segment_size, mark, identity, found_number, crc, magic, header_crc = _FIELDS.unpack(
        header
    )
    if magic != _MAGIC or (size, found_segment_size) != (len(view) - HEADER_BYTES, segment_size):
        raise BadFragment(index, number, "has a damaged header")
    if found_index != index:
        raise BadFragment(index, number, f"has the index {found_index}")
    if header[_SEAL_START:_SEAL_END] == _NO_SEAL:
        return None  # Old releases of the library compute another CRC of the header, so the library checks that.
    if mark != _MARK or header_crc != zlib.crc32(header[:_SUMMED_END]):
        raise BadFragment(index, number, "has a damaged header")
    if found_number != number:
        raise BadFragment(index, number, f"belongs to segment {found_number}")
    if crc != crc32c(header[:_SEAL_CRC], crc32c(view[HEADER_BYTES:])):
        raise BadFragment(index, number, "does not match its checksum")
    return bytes(identity)
