"""Tells a block that stays unreadable from a passing failure of the drive, by an attribute of the file.

The functions block. They get the wall-clock time, so that the auditor may be restarted between its attempts.
"""

from contextlib import suppress

from objstore.storage.db import attributes
from objstore.storage.db.connection import identity_of

PERMANENT_S = 60.0
"""The least time between two failed audits that condemn a file. A reset of a drive or of its link takes less."""
_ATTRIBUTE = "unreadable"


def note_failure(path: str, now_s: float) -> bool:
    """Records that an audit could not read a file. Returns whether none has succeeded for PERMANENT_S."""
    key = str(identity_of(path)[1])
    first_s = attributes.read(path, _ATTRIBUTE, key)
    if isinstance(first_s, int | float) and first_s <= now_s:
        return now_s - first_s >= PERMANENT_S
    attributes.write(path, _ATTRIBUTE, key, now_s)
    return False


def note_success(path: str) -> None:
    if attributes.stored(path, _ATTRIBUTE):
        with suppress(OSError):
            attributes.remove(path, _ATTRIBUTE)
