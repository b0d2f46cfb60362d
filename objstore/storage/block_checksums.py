"""The block checksums of a body, with which a read verifies any range without reading the rest. The module is pure.

The checksum of a block is the CRC32C of the body from its first byte to the end of that block. Any run of blocks is
therefore verified in one pass that starts from the checksum before it, every second checksum is the table for blocks of
twice the size, and the last one is the CRC32C of the whole body.

    bytes   the encoded table (big-endian)
    1       the binary logarithm of the block size
    4 * n   the checksums
    4       the CRC32C of "<size> <ETag> <the metadata's CRC32C>" and of the bytes above

The last field binds the table to one body. A table that is damaged, or belongs to another body, counts as missing.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Protocol

from objstore.core.http.ranges import ByteSpan
from objstore.runtime.checksum import EMPTY, crc32c

BLOCK_BYTES_MIN = 1 << 16
"""The size of the smallest block. The CRC32C in the metadata is all that a body of up to this size needs."""
BLOCKS_MAX = 8192
"""The block size doubles until a body has no more blocks than this. A body of 5 GiB has blocks of 1 MiB."""
_CRC_BYTES = 4


@dataclass(frozen=True, slots=True)
class BlockChecksums:
    """The table of a body of `size` bytes. block_bytes is a power of two, and the last block may be shorter."""

    size: int
    block_bytes: int
    crcs: bytes

    @classmethod
    def of_one_block(cls, size: int, crc: int) -> BlockChecksums:
        """Returns the table of a body of which only the whole CRC32C is known."""
        return cls(size, 1 << size.bit_length(), crc.to_bytes(_CRC_BYTES))

    @classmethod
    def decode(cls, encoded: bytes | None, size: int, identity: bytes) -> BlockChecksums | None:
        """Returns the table that encode() wrote with this identity, or None for anything else."""
        if not encoded or encoded[-_CRC_BYTES:] != _seal(encoded[:-_CRC_BYTES], size, identity):
            return None
        found = cls(size, 1 << encoded[0], encoded[1:-_CRC_BYTES])
        return found if len(found.crcs) == -(-size // found.block_bytes) * _CRC_BYTES else None

    def encode(self, identity: bytes) -> bytes:
        content = bytes([self.block_bytes.bit_length() - 1]) + self.crcs
        return content + _seal(content, self.size, identity)

    def covering(self, span: ByteSpan) -> ByteSpan:
        """Returns the whole blocks that contain a span."""
        block = self.block_bytes
        return ByteSpan(span.start // block * block, min(self.size, -(-span.stop // block) * block))

    def crc_before(self, offset: int) -> int:
        """Returns the CRC32C of the bytes before an offset, which is the start of a block or the end of the body."""
        end = -(-offset // self.block_bytes) * _CRC_BYTES
        return int.from_bytes(self.crcs[end - _CRC_BYTES : end]) if end else EMPTY

    def read_verified(self, buffer: memoryview, span: ByteSpan, fill: Callable[[memoryview, int], bool]) -> bool:
        """Reads a span into a buffer of its size, and returns whether the blocks that contain it are intact.

        fill: Fills a buffer from an offset of the body, and returns whether that has succeeded.
        """
        blocks = self.covering(span)
        before, after = (memoryview(bytearray(size)) for size in (span.start - blocks.start, blocks.stop - span.stop))
        crc = self.crc_before(blocks.start)
        for part, offset in ((before, blocks.start), (buffer, span.start), (after, span.stop)):
            if part and not fill(part, offset):
                return False
            crc = crc32c(part, crc)
        return crc == self.crc_before(blocks.stop)

    def doubled(self) -> BlockChecksums:
        """Returns the table for blocks of twice the size."""
        last = self.crcs[-_CRC_BYTES:] if len(self.crcs) // _CRC_BYTES % 2 else b""
        return BlockChecksums(self.size, 2 * self.block_bytes, _every_second(self.crcs) + last)


class BlockHasher:
    """Computes the CRC32C and the block checksums of a body in one pass. It takes pieces of any size."""

    __slots__ = ("_block_bytes", "_crcs", "crc32c", "size")

    def __init__(self) -> None:
        self.size = 0
        self.crc32c = EMPTY
        self._block_bytes = BLOCK_BYTES_MIN
        self._crcs = bytearray()

    @classmethod
    def after(cls, checksums: BlockChecksums) -> BlockHasher:
        """Returns a hasher in the state that it has after the body of a table."""
        hasher, size = cls(), checksums.size
        hasher.size, hasher.crc32c, hasher._block_bytes = size, checksums.crc_before(size), checksums.block_bytes
        hasher._crcs += checksums.crcs[: size // checksums.block_bytes * _CRC_BYTES]
        return hasher

    def update(self, data: bytes | bytearray | memoryview) -> None:
        view, crc, start = memoryview(data), self.crc32c, 0
        while self.size + len(view) > BLOCKS_MAX * self._block_bytes:
            self._block_bytes, self._crcs = 2 * self._block_bytes, bytearray(_every_second(self._crcs))
        block, crcs = self._block_bytes, self._crcs
        for end in range(block - self.size % block, len(view) + 1, block):
            crc, start = crc32c(view[start:end], crc), end
            crcs += crc.to_bytes(_CRC_BYTES)
        self.crc32c = crc32c(view[start:], crc)
        self.size += len(view)

    @property
    def checksums(self) -> BlockChecksums:
        """The table of the bytes so far."""
        last = self.crc32c.to_bytes(_CRC_BYTES) if self.size % self._block_bytes else b""
        return BlockChecksums(self.size, self._block_bytes, bytes(self._crcs) + last)


class ChecksumStore(Protocol):
    """The place where an engine keeps the block checksums of an open body. Both methods may wait for the drive."""

    def load(self) -> BlockChecksums | None:
        """Returns the table, or None if there is no valid one. Raises OSError."""

    def save(self, checksums: BlockChecksums) -> None:
        """Keeps the table unless it is there already. Raises OSError.

        The caller must have verified the bytes from which it computed the table against the body's CRC32C or ETag.
        """


def _seal(content: bytes, size: int, identity: bytes) -> bytes:
    return crc32c(content, crc32c(b"%d %b" % (size, identity))).to_bytes(_CRC_BYTES)


def _every_second(crcs: bytes | bytearray) -> bytes:
    return memoryview(crcs).cast("I")[1::2].tobytes()
