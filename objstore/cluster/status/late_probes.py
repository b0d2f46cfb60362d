"""Tells a server that is late from one that is down, by the time for which it has not responded.

A probe that times out may only have met a busy machine. Its drive is in an unknown state until nothing has been heard
for DOWN_AFTER_S. The ring coordinator knows that time for whole nodes. For single servers and drives, and for clusters
without a coordinator, each run of status leaves it to the next in DIR/run/late.json, which exists only meanwhile:

    {"10.0.0.2:6200/d1": [1795238410, 1795238430]}        the first and the last probe that has timed out
"""

import json
import os
import threading
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from objstore.cluster.health.availability import DOWN_AFTER_S, DrivePlace, ProbeResult
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.net.listen import Address, format_address

FILE_NAME = "late.json"
FORGET_AFTER_S = 600.0
"""Timeouts that are further apart are separate incidents."""
_WRITE_S = 1.0
"""DIR/run may be on the very drive that is late."""


def late_places(
    run: Path,
    results: Mapping[DrivePlace, ProbeResult],
    silent_s: Mapping[Address, float],
    now_s: float,
    *,
    is_final: bool = False,
) -> set[DrivePlace]:
    """Returns the drives whose probes have timed out, but that do not count as down yet. It raises nothing.

    silent_s: The time since the coordinator last heard from the node of each server, for those that it has missed.
    is_final: Whether these timeouts were long enough to count at once, also for later runs.
    """
    known = _read(run / FILE_NAME)
    times = {key: pair for key, pair in known.items() if abs(now_s - pair[1]) <= FORGET_AFTER_S}
    late = set()
    for place, result in results.items():
        key = f"{format_address(place[0])}/{place[1]}"
        first_s = min(now_s - DOWN_AFTER_S * is_final, times.pop(key, [now_s])[0])
        if result.has_timed_out:
            times[key] = [first_s, now_s]
            if max(now_s - first_s, silent_s.get(place[0], 0.0)) < DOWN_AFTER_S:
                late.add(place)
    if times != known and call_with_timeout({"": lambda: _write(run / FILE_NAME, times)}, _WRITE_S).get("") is False:
        return set()  # Without the file, they would stay late for ever.
    return late


def _read(path: Path) -> dict[str, list[float]]:
    try:
        return {key: [float(first), float(last)] for key, (first, last) in json.loads(path.read_bytes()).items()}
    except OSError, ValueError, TypeError, AttributeError:
        return {}


def _write(path: Path, times: Mapping[str, list[float]]) -> bool:
    """Returns whether it has succeeded. Several runs of status may write at once, and the file needs no sync."""
    draft = path.with_name(f".{path.name}.{threading.get_native_id()}")
    try:
        if times:
            draft.write_text(json.dumps(times))
            os.replace(draft, path)
        else:
            path.unlink(missing_ok=True)
    except OSError:
        with suppress(OSError):
            draft.unlink()
        return False
    return True
