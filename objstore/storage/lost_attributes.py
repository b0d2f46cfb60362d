"""The search for proof that a whole drive has lost its extended attributes (ring/identity/attribute_mark.py)."""

import errno
from itertools import islice
from pathlib import Path

from objstore.runtime.disk.fs import Fs
from objstore.storage.inspection import object_files

_EXAMINED_MAX = 64
"""If this many object files in a row have no attributes, the others are not examined."""
_DATABASES = ("accounts/*/*/*/*.db", "containers/*/*/*/*.db")


def stripped_file(drive: Path) -> Path | None:
    """Returns an object file without extended attributes, but only if the whole drive has lost them.

    One file that has any refutes that. A drive without object files has lost nothing that it needs. Raises OSError.
    """
    stripped = []
    for file in islice(object_files(drive), _EXAMINED_MAX):
        if _has_attributes(file):
            return None
        stripped.append(file)
    # A lone file may be damaged by itself. Databases often have attributes too, although they do not need them.
    databases = (file for pattern in _DATABASES for file in islice(drive.glob(pattern), _EXAMINED_MAX))
    if not stripped or (len(stripped) == 1 and any(map(_has_attributes, databases))):
        return None
    return stripped[0]


def _has_attributes(file: Path) -> bool:
    """A file that has just been removed, or cannot be read, proves no loss, and so counts as having them."""
    try:
        return bool(Fs().attribute_names(str(file)))
    except OSError as error:
        return error.errno != errno.EOPNOTSUPP
