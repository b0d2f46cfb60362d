"""The recon cache: files in which passes leave their reports for monitoring tools. See doc/formats/servers.md.

    <directory>/account.recon  container.recon  object.recon     one JSON object on one line
    <directory>/daemons.recon                                    objstore's own: a key per daemon (see runner.py)

A merge replaces the keys that it names and keeps the others. The value {} removes a key. Writers in several processes
serialize through flock on the file itself. A reader never sees a partial file, because each
new version is renamed into place. The files are not synced, because the next pass rewrites them after a crash.
A file is empty while its first writer holds the lock.
"""

import errno
import fcntl
import json
import os
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

LOCK_TIMEOUT_S = 2.0
SIZE_LIMIT = 16 << 20
_POLL_S = 0.02
DAEMONS = "daemons"
"""The `kind` of objstore's own recon file."""
QUARANTINED_ITEMS = "quarantined_items"
"""objstore's key in account.recon, container.recon and object.recon for a daemon's count of quarantined items."""
REPLICATED_UNTIL = "replicated_until"
"""objstore's key in the same files for the time up to which each drive has been replicated (replication/horizon.py)."""
HORIZON_SURVEY = "horizon_survey"
"""The last survey of all drives' records, which other nodes may reuse (replication/horizon.py)."""
RECLAIM_HORIZON = "reclaim_horizon"
"""Its key for the time up to which all drives of the cluster have been replicated."""


def recon_file(directory: Path, kind: str) -> Path:
    """Returns the path of a recon file. `kind` is account, container, object, drive, relinker or daemons."""
    return directory / f"{kind}.recon"


def read(path: Path) -> dict[str, Any]:
    """Returns the content of a recon file, or {} if it is missing or malformed. Raises OSError if it cannot be read."""
    try:
        with open(path, "rb") as file:
            return _parsed(_content(file.fileno()))
    except FileNotFoundError:
        return {}


def drive_errors(known: Mapping[str, Any]) -> dict[str, int] | None:
    """Returns the kernel log's error counts by drive, as objstore-drive-audit last wrote them to drive.recon.

    Drives without errors are omitted. Returns None if the command has not run.
    """
    if "drive_audit_errors" not in known:
        return None
    found = known.get("drive_audit_devices")
    disks = [disk for disk in (found if isinstance(found, list) else ()) if isinstance(disk, dict)]
    return {Path(str(disk.get("path"))).name: disk["errors"] for disk in disks if type(disk.get("errors")) is int}


def merge(path: Path, entries: Mapping[str, object]) -> None:
    """Merges entries into a recon file. Blocks, so it must run in a native thread.

    Raises OSError, also if another process holds the file's lock for LOCK_TIMEOUT_S.
    """
    change(path, lambda known: entries)


def change(path: Path, entries_of: Callable[[Mapping[str, Any]], Mapping[str, object]]) -> None:
    """Like merge(), but computes the entries from the file's current content, under the file's lock."""
    try:
        fd = _locked(path)
    except FileNotFoundError:
        path.parent.mkdir(parents=True, exist_ok=True)
        fd = _locked(path)
    try:
        before = _readable_content(fd)
        known = _parsed(before)
        for key, value in entries_of(known).items():
            if value == {}:
                known.pop(key, None)
            else:
                known[key] = value
        if (content := json.dumps(known).encode() + b"\n") != before:
            _replace(path, content)
    finally:
        os.close(fd)


def _content(fd: int) -> bytes:
    return os.read(fd, min(os.fstat(fd).st_size, SIZE_LIMIT))


def _readable_content(fd: int) -> bytes:
    """A file with a bad sector counts as malformed, so that it is replaced. It would otherwise stop all reports."""
    try:
        return _content(fd)
    except OSError as error:
        if error.errno != errno.EIO:
            raise
        return b""


def _locked(path: Path) -> int:
    """Returns a locked descriptor of the file that is currently at the path. Retries if a writer has replaced the
    file."""
    deadline = time.monotonic() + LOCK_TIMEOUT_S
    while True:
        fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o644)
        try:
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
            if _is_current(fd, path):
                return fd
        except BlockingIOError:
            if time.monotonic() > deadline:
                os.close(fd)
                raise OSError(errno.EAGAIN, "locked by another process", str(path)) from None
            time.sleep(_POLL_S)
        except BaseException:
            os.close(fd)
            raise
        os.close(fd)


def _is_current(fd: int, path: Path) -> bool:
    try:
        named = os.stat(path)
    except FileNotFoundError:
        return False
    ours = os.fstat(fd)
    return (named.st_ino, named.st_dev) == (ours.st_ino, ours.st_dev)


def _replace(path: Path, content: bytes) -> None:
    """The caller holds the lock, so one name suffices, and the draft of a writer that was killed does not stay."""
    draft = path.with_name(f".{path.name}.new")
    draft.unlink(missing_ok=True)
    with open(draft, "xb") as file:
        file.write(content)
        os.fchmod(file.fileno(), 0o644)
    os.replace(draft, path)


def _parsed(content: bytes) -> dict[str, Any]:
    try:
        found = json.loads(content)
    except ValueError, RecursionError:
        return {}
    return found if isinstance(found, dict) else {}
