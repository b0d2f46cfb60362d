"""The block checksums of a .data file (storage/block_checksums.py), which are kept beside its metadata.

    user.swift.objstore_blocks    the table, with blocks large enough for it to fit beside the metadata on ext4
    .<name of the file>.blocks    the full table, only if the attribute's blocks would be larger than 1 MiB

Both can be derived from a verified body, so neither needs a sync or a lock, and a write does not fail for their sake.
Other software ignores the attribute. It takes the side file for a leftover of rsync, which it does not send and
eventually removes. See doc/decisions/0049-block-checksums.md.
"""

from collections.abc import Mapping
from contextlib import suppress

from objstore.runtime.disk.fs import Fs
from objstore.storage.block_checksums import BLOCK_BYTES_MIN, BlockChecksums
from objstore.storage.engine import CRC_HEADER, ETAG
from objstore.storage.files import metadata
from objstore.storage.resolve import BLOCKS, overflow_name

ATTRIBUTE = "swift.objstore_blocks"
"""rsync sets attributes in the order of their names. Where not all fit, this one must fail, and not the metadata."""
SHARED_BYTES = 3800
"""The limit for the metadata and the table together. It applies everywhere, because rsync may copy a file to ext4."""
FINE_BLOCK_BYTES = 1 << 20
"""The largest block that a short range should have to read."""
COARSE_BLOCK_BYTES = 16 << 20
"""The largest block in the attribute. Reading a larger one would delay a response too long."""


class FileChecksums:
    """The ChecksumStore of the file `name` in `directory`, which is open as `fd` and has this size and metadata."""

    __slots__ = ("_directory", "_fd", "_fs", "_headers", "_name", "_size")

    def __init__(self, fs: Fs, fd: int, directory: str, name: str, size: int, headers: Mapping[str, str]) -> None:
        self._fs = fs
        self._fd = fd
        self._directory = directory
        self._name = name
        self._size = size
        self._headers = headers

    def load(self) -> BlockChecksums | None:
        found = self._in_attribute()
        return (self._in_side_file() or found) if self._needs_side_file(found) else found

    def save(self, checksums: BlockChecksums) -> None:
        self.save_attribute(checksums)
        self.save_side_file(checksums)

    def save_attribute(self, checksums: BlockChecksums) -> None:
        """Stores the finest table that fits, if any."""
        if self._size > BLOCK_BYTES_MIN:
            self._fit(checksums, metadata.size(self._fs, self._fd), self._fs.get_attribute(self._fd, ATTRIBUTE))

    def save_first_attribute(self, checksums: BlockChecksums, metadata_bytes: int) -> bool:
        """Works like save_attribute() for a new file, and returns whether it needs save_side_file() too."""
        return self._size > BLOCK_BYTES_MIN and self._needs_side_file(self._fit(checksums, metadata_bytes, None))

    def _fit(self, checksums: BlockChecksums, metadata_bytes: int, stored: bytes | None) -> BlockChecksums | None:
        """Returns the table that the attribute has afterwards."""
        while checksums.block_bytes <= COARSE_BLOCK_BYTES:
            encoded = checksums.encode(self._identity)
            if encoded == stored or (len(encoded) <= SHARED_BYTES - metadata_bytes and self._set_attribute(encoded)):
                return checksums
            checksums = checksums.doubled()
        return None

    def save_side_file(self, checksums: BlockChecksums) -> None:
        """Stores the full table if the attribute is too coarse."""
        if self._size <= FINE_BLOCK_BYTES:
            return
        if self._needs_side_file(self._in_attribute()) and self._in_side_file() != checksums:
            self._fs.unlink(self._side_file)
            # Another process is writing the same table, or has removed the object.
            with suppress(FileExistsError, FileNotFoundError):
                self._fs.create_file(self._side_file, checksums.encode(self._identity))

    @property
    def _identity(self) -> bytes:
        return f"{self._headers.get(ETAG, '')} {self._headers.get(CRC_HEADER, '')}".encode(errors="replace")

    @property
    def _side_file(self) -> str:
        return f"{self._directory}/{overflow_name(self._name, BLOCKS)}"

    def _needs_side_file(self, in_attribute: BlockChecksums | None) -> bool:
        return (self._size if in_attribute is None else min(self._size, in_attribute.block_bytes)) > FINE_BLOCK_BYTES

    def _in_attribute(self) -> BlockChecksums | None:
        return BlockChecksums.decode(self._fs.get_attribute(self._fd, ATTRIBUTE), self._size, self._identity)

    def _in_side_file(self) -> BlockChecksums | None:
        return BlockChecksums.decode(self._fs.content(self._side_file), self._size, self._identity)

    def _set_attribute(self, encoded: bytes) -> bool:
        try:
            self._fs.set_attributes(self._fd, {ATTRIBUTE: encoded})
        except OSError as error:
            if error.errno not in metadata.DOES_NOT_FIT:
                raise
            return False
        return True
