"""The permissions of files with secrets. Only their owner may change them, and only the owner's group may read them.

Hosts widen them without being asked: Kubernetes applies `fsGroup` to a whole volume, and NTFS and the shared folders of
Docker Desktop show one mode for all files.
"""

from __future__ import annotations

import os
import stat
from pathlib import Path

from objstore.runtime.disk import presence

TOO_OPEN = stat.S_IWGRP | stat.S_IRWXO
_OWNER_ONLY = 0o600


def restrict_to_owner(path: Path) -> tuple[bool, str]:
    """Gives a file mode 600 if its mode is too open. Returns whether it is protected now, and a message for the user.

    The message is "" if the file is missing or was protected already. A symbolic link is not followed for the change,
    because whoever could write to its folder would choose the target.
    """
    try:
        status = path.stat()
    except OSError:  # The code that reads the file reports this.
        return True, ""
    if not (stat.S_ISREG(status.st_mode) and status.st_mode & TOO_OPEN):
        return True, ""
    mode = f"{stat.S_IMODE(status.st_mode):o}"
    if reason := "it is a symbolic link" if presence.is_symlink(path) else _change_mode(path):
        return False, f"{path} has secrets, and its mode {mode} cannot be changed to 600 ({reason})"
    return True, f"{path} has secrets, so its mode was changed from {mode} to 600"


def _change_mode(path: Path) -> str:
    """Returns the reason for a failure, or ""."""
    try:
        fd = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
        try:
            os.fchmod(fd, _OWNER_ONLY)
            return "the file system ignores modes" if os.fstat(fd).st_mode & TOO_OPEN else ""
        finally:
            os.close(fd)
    except OSError as error:
        return error.strerror or str(error)
