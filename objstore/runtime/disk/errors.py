"""Translation of the errors of a full or failing drive into InsufficientStorage.

The server then responds with 507, and its callers use another drive. Other OSErrors, such as a missing file or too many
open files, are not caused by the drive and pass unchanged. See doc/formats/servers.md.
"""

import errno
import os
from collections.abc import Iterator
from contextlib import contextmanager

from objstore.core.errors import DriveFull, InsufficientStorage

NO_SPACE = frozenset({errno.ENOSPC, errno.EDQUOT})
_DRIVE_ERRNOS = NO_SPACE | {errno.EIO, errno.EROFS, errno.EOPNOTSUPP, errno.E2BIG, errno.ENXIO, errno.ENODEV}


class disk_errors:
    """A context manager that turns the errors of a full or failing drive into InsufficientStorage."""

    __slots__ = ("_device",)

    def __init__(self, device: str) -> None:
        self._device = device

    def __enter__(self) -> None:
        return None

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        if isinstance(error, OSError) and error.errno in _DRIVE_ERRNOS:
            where = error.filename or "open file"
            failure = DriveFull if error.errno in NO_SPACE else InsufficientStorage
            raise failure(self._device, f"{os.strerror(error.errno)} ({where})") from error


def is_read_error(error: BaseException) -> bool:
    """Returns whether an error of a read is the one that a bad block causes, before or after its translation."""
    return any(isinstance(each, OSError) and each.errno == errno.EIO for each in (error, error.__cause__))


@contextmanager
def unless_full() -> Iterator[None]:
    """Ends its block silently if the file system has no space. This is for writes that a process can do without."""
    try:
        yield
    except OSError as error:
        if error.errno not in NO_SPACE:
            raise
