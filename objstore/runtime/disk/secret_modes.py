"""The permissions of files with secrets, and of folders with users' data. Only their owner may change them, and only
the owner's group may read them.

Hosts widen them without being asked: Kubernetes applies `fsGroup` to a whole volume, and NTFS and the shared folders of
Docker Desktop show one mode for all files.
"""

import os
import re
import stat
from pathlib import Path

from objstore.runtime.disk import presence

TOO_OPEN = stat.S_IWGRP | stat.S_IRWXO
_OWNER_ONLY, _FOLDER_OF_OWNER = 0o600, 0o700
_has_users_data = re.compile(
    r"(objects|tmp|async_pending)(-[0-9]+)?|accounts|containers|row_journal|settings|quarantined|untold"
).fullmatch
"""The folders of a drive (doc/formats/names.md) that have bodies, names or settings."""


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
    if reason := "it is a symbolic link" if presence.is_symlink(path) else _change_mode(path, _OWNER_ONLY):
        return False, f"{path} has secrets, and its mode {mode} cannot be changed to 600 ({reason})"
    return True, f"{path} has secrets, so its mode was changed from {mode} to 600"


def close_folder(path: Path) -> str:
    """Gives a folder mode 700 if everyone can enter it. Returns a message if that fails, and otherwise "".

    A folder that is open only to its group stays so, because the operator or `fsGroup` has chosen that group.
    """
    try:
        status = path.lstat()
    except OSError:  # The code that uses the folder reports this.
        return ""
    is_open = stat.S_ISDIR(status.st_mode) and status.st_mode & stat.S_IRWXO
    if is_open and (reason := _change_mode(path, _FOLDER_OF_OWNER)):
        return f"{path} is open to all users of this machine, and its mode cannot be changed to 700 ({reason})"
    return ""


def close_drive(drive: Path) -> list[str]:
    """Applies close_folder() to the folders of a drive, but not to the drive, which may be shared. Raises OSError."""
    return [text for name in os.listdir(drive) if _has_users_data(name) and (text := close_folder(drive / name))]


def close_new_files() -> None:
    """Keeps other users out of what this process creates, unless its umask already does."""
    if (inherited := os.umask(0o077)) & stat.S_IRWXO == stat.S_IRWXO:
        os.umask(inherited)


def _change_mode(path: Path, mode: int) -> str:
    """Returns the reason for a failure, or ""."""
    try:
        fd = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
        try:
            os.fchmod(fd, mode)
            return "the file system ignores modes" if os.fstat(fd).st_mode & TOO_OPEN else ""
        finally:
            os.close(fd)
    except OSError as error:
        return error.strerror or str(error)
