"""Recognizes a drive that MinIO has formatted. objstore cannot read such a drive, and must never write to it."""

from __future__ import annotations

import os
from pathlib import Path

_MARKER = ".minio.sys"


def minio_refusal(path: Path) -> str:
    """Returns why a path must not be taken into use if it is on a drive of MinIO, and otherwise "".

    A folder inside such a drive counts too, even a missing one, because MinIO would regard it as a bucket.
    """
    real = Path(os.path.realpath(path.expanduser()))
    for folder in (real, *real.parents):
        if os.path.isdir(folder / _MARKER):
            return (
                f"{folder}: holds MinIO's data ({_MARKER}), which objstore cannot read and has not touched; start "
                "objstore on an empty drive, run MinIO on this one, give it the alias old in mc, and copy the buckets "
                "with: objstore import mc:old"
            )
        if os.path.ismount(folder):
            break
    return ""
