"""Recognizes a drive that MinIO has formatted. objstore writes to such a drive only below one hidden folder."""

from __future__ import annotations

import os
from pathlib import Path

SYSTEM_FOLDER = ".minio.sys"
OWN_FOLDER = ".objstore-drive"
"""The folder that `objstore server` uses as its drive after an import. MinIO ignores it, as no bucket has this name."""


def is_minio_drive(path: Path) -> bool:
    return os.path.isdir(path / SYSTEM_FOLDER)


def minio_refusal(path: Path) -> str:
    """Returns why a path must not be taken into use if it is on a drive of MinIO, and otherwise "".

    A folder inside such a drive counts too, even a missing one, because MinIO would regard it as a bucket.
    """
    real = Path(os.path.realpath(path.expanduser()))
    for folder in (real, *real.parents):
        if is_minio_drive(folder):
            return (
                f"{folder}: holds MinIO's data ({SYSTEM_FOLDER}), which objstore has not touched; start objstore on an "
                f"empty drive, and copy the data with: objstore import {folder}"
            )
        if folder.name == OWN_FOLDER or os.path.ismount(folder):
            break
    return ""
