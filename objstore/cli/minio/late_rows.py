"""Waits until the listings of a restarted cluster show all of its objects.

After a kill or a power cut, the object updater has yet to send the rows of the last writes. An import that listed the
buckets before that would copy those objects again, and its conditional writes would be refused.
"""

import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from objstore.cluster.health.drive_state import count_async_pendings
from objstore.runtime.disk.fs import Fs
from objstore.storage.drive import DriveDirectories
from objstore.storage.outbox.intent_markers import abandoned, boot_id

_POLL_S = 0.5
_STALLED_S = 60.0
"""Rows for a missing or full drive cannot be delivered. The import then goes on, and reports the keys that fail."""
_COUNTED = 1_000_000


def await_late_rows(drives: Sequence[Path], notice: Callable[[str], None]) -> None:
    """Returns when no drive has undelivered rows, or when their delivery has stalled."""
    last, deadline_s = None, 0.0
    while any(backlog := [each for drive in drives for each in _backlog(drive)]):
        if last is None:
            notice("waiting until the listings show the last writes of the previous start")
        if backlog != last:
            last, deadline_s = backlog, time.monotonic() + _STALLED_S
        elif time.monotonic() >= deadline_s:
            return
        time.sleep(_POLL_S)


def _backlog(drive: Path) -> tuple[int, ...]:
    """Returns how many stopped servers may have left writes without rows on a drive, and how many rows are pending.

    The updater stores the rows before it removes a marker, so the markers are read first.
    """
    with suppress(OSError):
        markers = abandoned(Fs(), DriveDirectories(str(drive)), boot_id())
        return sum(each.since_ns is not None for each in markers), count_async_pendings(drive, _COUNTED)[0]
    return ()
