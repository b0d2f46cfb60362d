"""Recognizes a drive that MinIO has formatted, and one whose data objstore moves. See doc/formats/takeover.md."""

import json
import os
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from objstore.runtime.disk import presence

SYSTEM_FOLDER = ".minio.sys"
OWN_FOLDER = ".objstore-drive"
"""The folder that `objstore server` uses as its drive after an import. MinIO ignores it, as no bucket has this name."""
FORMAT_FILE = f"{SYSTEM_FOLDER}/format.json"
MOVED_VERSION = "moved-to-objstore"
"""The version in that file from the beginning of a move on."""
MOVE_FILE, END_FILE = "moved", "imported"
"""The files in OWN_FOLDER that say that a move has begun, and that an import has ended."""
LOSSES_FILE = "not-imported"
RETRY_FILE, RETRY_NOTE = "retry", "retrying"
"""The files in OWN_FOLDER that say that some keys are still in MinIO's files, and that a start is working on them."""
HAS_GAP = "gap\n"
"""The content of RETRY_FILE if some of these keys have no damage markers."""
FORMAT_BYTES_MAX = 4 << 20


def is_minio_drive(path: Path) -> bool:
    return presence.is_usable_dir(path / SYSTEM_FOLDER)


def is_fenced(path: Path) -> bool:
    """Returns whether a move has made MinIO refuse a drive."""
    with suppress(OSError, ValueError, TypeError, LookupError), open(path / FORMAT_FILE, "rb") as file:
        return bool(json.loads(file.read(FORMAT_BYTES_MAX))["version"] == MOVED_VERSION)
    return False


def unfinished_move(data_directories: Iterable[Path]) -> str:
    """Returns why a cluster with these drives must not serve clients yet, or ""."""
    own = [each.parent for each in data_directories if each.parent.name == OWN_FOLDER]
    begun = [each for each in own if presence.is_usable_file(each / MOVE_FILE)]
    if any(presence.is_usable_file(each / END_FILE) for each in own):
        begun = [each for each in own if presence.is_usable_file(each / RETRY_NOTE)]
    if not begun:
        return ""
    return f"{begun[0].parent}: the move of MinIO's data has not ended; continue it with objstore server and its drives"


def awaiting_retry(data_directories: Iterable[Path], *, has_markers: bool) -> Path | None:
    """Returns the hidden folder of one of these drives, if keys get 503 because they are still in MinIO's files.

    has_markers: Whether the drives have damage markers. Clients' writes and an accepted loss end those of such keys.
    """
    for folder in (each.parent for each in data_directories if each.parent.name == OWN_FOLDER):
        with suppress(OSError):
            if (folder / RETRY_FILE).read_bytes() == HAS_GAP.encode() or has_markers:
                return folder
    return None


def moved_refusal(drive: Path) -> str:
    return f"{drive}: objstore has moved MinIO's data into {OWN_FOLDER}; serve it with objstore server and its drives"


def minio_refusal(path: Path) -> str:
    """Returns why a path must not be taken into use if it is on a drive of MinIO, and otherwise "".

    A folder inside such a drive counts too, even a missing one, because MinIO would regard it as a bucket.
    """
    real = Path(os.path.realpath(path.expanduser()))
    for folder in (real, *real.parents):
        if is_minio_drive(folder):
            if is_fenced(folder):
                return moved_refusal(folder)
            return (
                f"{folder}: holds MinIO's data ({SYSTEM_FOLDER}), which objstore has not touched; start objstore on an "
                f"empty drive, and copy the data with: objstore import {folder}"
            )
        if folder.name == OWN_FOLDER or os.path.ismount(folder):
            break
    return ""
