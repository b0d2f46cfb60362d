"""The message for a file that a command could not examine, read or write."""

import os
import pwd
from contextlib import suppress
from pathlib import Path


def described(error: OSError) -> str:
    """Names the file and the cause. For a missing permission, it names the folder that is closed, and its owner."""
    path = Path(os.fsdecode(error.filename) if isinstance(error.filename, bytes) else str(error.filename))
    if isinstance(error, PermissionError):
        for each in (path, *path.absolute().parents):
            with suppress(OSError):
                owner = each.stat().st_uid
                advice = "check its mode" if owner == os.geteuid() else f"run this as its owner, {_user_name(owner)}"
                return f"{each}: {error.strerror}; {advice}"
    return f"{path}: {error.strerror}"


def _user_name(uid: int) -> str:
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return f"the user {uid}"
