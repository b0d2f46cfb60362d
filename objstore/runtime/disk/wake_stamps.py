"""The times that a node's processes share about the use of its drives, as empty files in its recon cache.

    <recon_cache_path>/activity          when a server has last received a WAKE request
    <recon_cache_path>/awake-<drive>     when the drive has last completed a probe, and so was spinning

Reading a time needs no I/O, even if the recon cache is on a sleeping drive.
"""

import os
import time
from contextlib import suppress
from pathlib import Path

ACTIVITY = "activity"
AWAKE_S = 120.0
"""A drive with an older stamp may be asleep."""
_TRUSTED_S = 2 * 86_400.0
"""A cluster whose drives may sleep wakes them every day."""


def of_drive(name: str) -> str:
    return f"awake-{name}"


def touch(directory: Path, stamp: str) -> None:
    """Sets a stamp to the present, unless the directory cannot be written."""
    with suppress(OSError):
        try:
            os.utime(directory / stamp)
        except FileNotFoundError:
            directory.mkdir(parents=True, exist_ok=True)
            (directory / stamp).touch()


def time_s(directory: Path, stamp: str) -> float | None:
    """Returns the Unix time of a stamp, or None if it is missing."""
    try:
        return os.stat(directory / stamp).st_mtime
    except OSError:
        return None


def age_s(directory: Path, stamp: str) -> float | None:
    """Returns the age of a stamp, or None if nothing keeps it up to date."""
    at_s = time_s(directory, stamp)
    return None if at_s is None or (found_s := abs(time.time() - at_s)) > _TRUSTED_S else found_s
