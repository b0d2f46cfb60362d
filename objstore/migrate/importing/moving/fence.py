"""Makes MinIO, and the import of release 0.5, refuse a drive: its format file gets a version that neither knows."""

import json
import stat
from pathlib import Path

from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.minio_drives import FORMAT_FILE, MOVED_VERSION


def fence(drive: Path, fs: Fs) -> None:
    """Is durable when it returns, and keeps all other fields. Raises OSError or ValueError."""
    path = drive / FORMAT_FILE
    content = json.loads(path.read_bytes())
    if content["version"] != MOVED_VERSION:
        fenced = json.dumps(content | {"version": MOVED_VERSION}, separators=(",", ":"))
        fs.replace_file(str(path), fenced.encode(), stat.S_IMODE(path.stat().st_mode))
    else:
        fs.sync_directory(str(path.parent))  # An earlier start may have been killed before this sync.
