"""The drives that a node's processes have taken out of service, as files in its recon cache.

    <recon_cache_path>/failed-drive-<name>        the reason, one line

A process rewrites the file while its breaker is open (drive_health.py) and removes it when the breaker closes. A file
that is not rewritten expires, so one that a killed process left behind does no harm. `objstore status`, recon and the
metrics read these files, and so can name a hung drive without touching it.
"""

import os
import time
from contextlib import suppress
from pathlib import Path

from objstore.runtime.disk import presence

REFRESH_S = 2.0
EXPIRY_S = 15.0
_PREFIX = "failed-drive-"


def publish(directory: Path, drive: str, problem: str) -> None:
    """Records a drive's problem, or clears the record if `problem` is "". Raises OSError."""
    path = directory / f"{_PREFIX}{drive}"
    if not problem:
        path.unlink(missing_ok=True)
        return
    temporary = directory / f".{path.name}.{os.getpid()}"
    temporary.write_text(f"{problem}\n", encoding="utf-8")
    temporary.replace(path)


def read(directory: Path) -> dict[str, str]:
    """Returns the reason for each failed drive, by name. The result is empty if the directory cannot be read."""
    found = {}
    with suppress(OSError):
        for path in presence.matching(directory, f"{_PREFIX}*"):
            with suppress(OSError):
                if abs(time.time() - path.stat().st_mtime) < EXPIRY_S:
                    found[path.name.removeprefix(_PREFIX)] = path.read_text("utf-8", "replace").strip()
    return found
