"""Translation of the errors of a full or failing drive into InsufficientStorage.

The server then responds with 507, and its callers avoid the drive for a while. Other OSErrors, such as a missing file
or too many open files, are not caused by the drive and pass unchanged. See doc/formats/servers.md.
"""

from __future__ import annotations

import errno
import os

from objstore.core.errors import InsufficientStorage

_DRIVE_ERRNOS = frozenset(
    {errno.ENOSPC, errno.EDQUOT, errno.EIO, errno.EROFS, errno.EOPNOTSUPP, errno.E2BIG, errno.ENXIO, errno.ENODEV}
)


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
            raise InsufficientStorage(self._device, f"{os.strerror(error.errno)} ({where})") from error
