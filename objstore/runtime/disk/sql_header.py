"""What the header of a database file says about its page checksums. Pure. See doc/formats/databases.md.

SQLite's extension cksumvfs computes and verifies checksums if byte 20 reserves 8 bytes of each page. The application ID
says the same a second time, so that damage to that byte cannot switch the verification off. It also has the version of
the SQLite that added the checksums, and every writer leaves its own version at byte 96.
"""

from enum import Enum
from typing import NamedTuple

HEADER_BYTES = 100
CHECKSUM_BYTES = 8
SUSPENDED_ID = int.from_bytes(b"none")
"""The application ID of a file that has room for checksums, but does not promise that they are right."""

_MAGIC = b"SQLite format 3\0"
_CHECKSUMS_TAG = ord("S")
_PAGE_SIZE, _RESERVED, _APPLICATION_ID, _WRITER = slice(16, 18), 20, slice(68, 72), slice(96, 100)
_VERSION_BITS = 24


class PageFormat(Enum):
    PLAIN = "plain"
    CHECKSUMS = "checksums"
    SUSPENDED = "suspended"


class FileHeader(NamedTuple):
    """writer: The version number of the SQLite that last changed the file."""

    page_bytes: int
    reserved_bytes: int
    application_id: int
    writer: int

    @property
    def page_format(self) -> PageFormat:
        if self.reserved_bytes != CHECKSUM_BYTES:
            return PageFormat.PLAIN
        return PageFormat.SUSPENDED if self.application_id == SUSPENDED_ID else PageFormat.CHECKSUMS

    @property
    def is_consistent(self) -> bool:
        """Whether the reserved bytes agree with the application ID. With checksums, that of page 1 covers both."""
        is_ours = self.application_id == SUSPENDED_ID or self.application_id >> _VERSION_BITS == _CHECKSUMS_TAG
        return self.reserved_bytes == CHECKSUM_BYTES or (self.reserved_bytes == 0 and not is_ours)

    def has_other_writer(self, own_version: int) -> bool:
        """Returns whether the last writer is neither this SQLite nor the one that added the checksums."""
        is_ours = self.application_id >> _VERSION_BITS == _CHECKSUMS_TAG
        return is_ours and self.writer != own_version and checksums_id(self.writer) != self.application_id


def parse(data: bytes) -> FileHeader | None:
    """Returns None if the data is not the beginning of a database, which SQLite will notice too."""
    if len(data) < HEADER_BYTES or not data.startswith(_MAGIC):
        return None
    size = int.from_bytes(data[_PAGE_SIZE])
    numbers = int.from_bytes(data[_APPLICATION_ID]), int.from_bytes(data[_WRITER])
    return FileHeader(65536 if size == 1 else size, data[_RESERVED], *numbers)


def checksums_id(version: int) -> int:
    """Returns the application ID of a file that gets its checksums from this version of SQLite."""
    return _CHECKSUMS_TAG << _VERSION_BITS | version


def with_application_id(first_page: bytes, application_id: int) -> bytes:
    return first_page[: _APPLICATION_ID.start] + application_id.to_bytes(4) + first_page[_APPLICATION_ID.stop :]
