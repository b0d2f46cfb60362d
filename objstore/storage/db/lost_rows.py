"""Records that a replica which stays in service has lost some of its rows. See doc/formats/databases.md."""

import hashlib

from objstore.runtime.disk.fs import Fs
from objstore.storage.db import damage
from objstore.storage.db.location import Location


def mark_lost_rows(fs: Fs, location: Location, evidence: bytes, suffix: str) -> str:
    """Durably creates the marker, and then keeps the damaged bytes in quarantine. Returns their path there.

    The caller may discard the rows only afterwards. A repeated call adds nothing. Blocks, and raises OSError or
    LockTimeout.

    suffix: The end of the name of the quarantined file.
    """
    damage.mark(fs, location, damage.Loss.ROWS)
    return keep_in_quarantine(fs, location, evidence, suffix)


def keep_in_quarantine(fs: Fs, location: Location, evidence: bytes, suffix: str) -> str:
    """Works like mark_lost_rows(), but creates no marker."""
    digest = hashlib.md5(evidence, usedforsecurity=False).hexdigest()
    directory = f"{location.device_path}/quarantined/{location.datadir}/{location.hash}-{digest}"
    fs.make_directories(directory)
    fs.replace_file(path := f"{directory}/{location.hash}.db{suffix}", evidence, mode=0o600)
    return path
