"""The function through which all data is written to a descriptor.

write() and pwrite() may take only a part of the data, for example when the drive fills up or a signal arrives, and
report that only through their result. tests/unit/test_checked_writes.py keeps other modules from calling them.
"""

import errno
import os


def write_all(fd: int, data: bytes | bytearray | memoryview, offset: int | None = None) -> None:
    """Writes all of the data, at an offset or else at the descriptor's position.

    Raises OSError, after which any first part of the data may have been written.
    """
    rest = memoryview(data)
    while rest:
        count = os.write(fd, rest) if offset is None else os.pwrite(fd, rest, offset + len(data) - len(rest))
        if not count:
            raise OSError(errno.EIO, "a write made no progress")
        rest = rest[count:]
