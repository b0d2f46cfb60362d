"""Tells damage to a file in DIR/etc from an edit, by the checksums of the files that were last copied to the drives.

An edit changes a file's modification time, and a failing disk does not. A file is therefore damaged if it has its
recorded time but another content, or if reading it fails with an I/O error. So is a missing file that a cluster cannot
do without, or that records a restriction. DIR/etc/.generation.files has the record:

    <SHA-256 of the rest>\\n
    {"folder": <inode of DIR/etc>, "files": {"<path>": [<SHA-256>, <modification time in ns>, <inode>, <mode>]}}

Without an intact record, no file counts as damaged.
"""

import errno
import json
import math
import stat
from collections.abc import Collection, Iterable
from hashlib import sha256
from pathlib import Path
from typing import NamedTuple

from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs

RECORD_FILE = ".generation.files"
"""Every release leaves a name that begins with .generation out of its copies."""
MISSING = "is missing"
_CHANGED = "is damaged (its content has changed, but not its modification time)"
_UNREADABLE = "is damaged (it cannot be read)"
_ESSENTIAL = frozenset({
    "swift.conf", "recovery.key", "kms.key", "cluster.key",
    "cluster.json", "config.json", "declared.json", "options.json", "users.json",
})  # fmt: skip
_PAIRED = {".builder": ".ring.gz", ".ring.gz": ".builder"}
"""A ring and its builder are only removed together."""


class RecordedFile(NamedTuple):
    digest: str
    modified_ns: int
    inode: int
    mode: int


class DamagedFile(NamedTuple):
    """name: The path in DIR/etc. symptom: Completes the sentence "the file …"."""

    name: str
    symptom: str
    recorded: RecordedFile

    def describe(self, etc: Path) -> str:
        return f"{etc / self.name} {self.symptom}"


def record_checksums(etc: Path, names: Iterable[str], fs: Fs) -> None:
    """Records the files among these paths as intact. Raises OSError."""
    files = {}
    for name in sorted(name for name in names if presence.is_file(etc / name)):
        # In this order, an edit in between leaves an outdated time, and so does not look like damage.
        status, digest = (etc / name).stat(), digest_of((etc / name).read_bytes())
        files[name] = RecordedFile(digest, status.st_mtime_ns, status.st_ino, stat.S_IMODE(status.st_mode))
    content = json.dumps({"folder": etc.stat().st_ino, "files": files}).encode()
    fs.update_file(str(etc / RECORD_FILE), b"%s\n%s" % (digest_of(content).encode(), content), 0o600)


def damaged_files(etc: Path, within: str = "", size_bytes_max: float = math.inf) -> list[DamagedFile]:
    """Returns the damaged files, or those at or below the path `within`. It does not read larger files."""
    folder, files = _read_record(etc)
    found = []
    for name, recorded in files.items():
        if not within or name == within or name.startswith(f"{within}/"):
            try:
                symptom = _symptom(etc, name, recorded, folder, size_bytes_max)
            except FileNotFoundError:
                symptom = MISSING if _is_needed(etc, name, files) else ""
            except OSError as error:
                symptom = _UNREADABLE if error.errno in (errno.EIO, errno.EBADMSG, errno.EUCLEAN) else ""
            found += [DamagedFile(name, symptom, recorded)] if symptom else []
    return found


def require_intact(path: Path) -> None:
    """Raises OSError if a file or a folder in DIR/etc is damaged. An edit would make the damage look deliberate."""
    for etc in (each for each in path.parents if each.name == "etc"):
        for damaged in damaged_files(etc, str(path.relative_to(etc))):
            if damaged.symptom != MISSING:
                why = f"it {damaged.symptom}; a running node restores it from its drives, and so does objstore up"
                raise OSError(errno.EIO, why, str(etc / damaged.name))


def digest_of(content: bytes) -> str:
    return sha256(content).hexdigest()


def _read_record(etc: Path) -> tuple[int, dict[str, RecordedFile]]:
    try:
        checksum, _, content = (etc / RECORD_FILE).read_bytes().partition(b"\n")
    except OSError:
        return 0, {}
    if checksum != digest_of(content).encode():
        return 0, {}
    record = json.loads(content)
    return record["folder"], {name: RecordedFile(*fields) for name, fields in record["files"].items()}


def _symptom(etc: Path, name: str, recorded: RecordedFile, folder: int, size_bytes_max: float) -> str:
    path = etc / name
    before = path.stat()
    # Some tools give all files the same time, but they replace them. In a copy of the folder, every inode is new.
    is_replaced = before.st_ino != recorded.inode and etc.stat().st_ino == folder
    if is_replaced or before.st_mtime_ns != recorded.modified_ns or before.st_size > size_bytes_max:
        return ""
    is_changed = digest_of(path.read_bytes()) != recorded.digest
    return _CHANGED if is_changed and path.stat().st_ctime_ns == before.st_ctime_ns else ""


def _is_needed(etc: Path, name: str, recorded: Collection[str]) -> bool:
    partners = [name.removesuffix(own) + other for own, other in _PAIRED.items() if name.endswith(own)]
    return name in _ESSENTIAL or any(each in recorded and presence.exists(etc / each) for each in partners)
