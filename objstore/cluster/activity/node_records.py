"""The records that one node keeps: the audit file, and the spool of recent records.

    DIR/cache/records/*.jsonl       the spool (runtime/telemetry/line_spool.py)
    DIR/cache/records/watched       its modification time is that of the last trace or search
    DIR/cache/records/NAME.cursor   the first line that is not yet queued for the audit target NAME

The node's proxy workers, its console and its commands append to the spool while the audit log is on or a user is
watching. Traces, searches and audit targets read from it. Methods block and raise OSError, unless they say otherwise.
"""

import fcntl
import os
import socket
import stat
import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from tempfile import NamedTemporaryFile

from objstore.cluster.directory import MEMBERS_FILE, ClusterDirectory
from objstore.core.errors import DomainError
from objstore.runtime.config.cluster import RecordingSettings
from objstore.runtime.disk import presence
from objstore.runtime.telemetry.line_spool import LineSpool, append_whole
lazy from objstore.cluster.agent.service import own_membership
lazy from objstore.runtime.disk.fs import Fs

WATCH_S = 15.0
"""Records are kept for this long after a trace or a search has asked for them."""
_RECON_CACHE, _LOGS = "/var/cache/swift", Path("/var/log/swift")
"""The places of a node that is not a cluster directory, such as one with /etc/swift."""


@dataclass(frozen=True, slots=True)
class NodeRecords:
    """`logs` is the directory against which a relative audit file is resolved."""

    swift_dir: Path
    spool: LineSpool
    logs: Path
    settings: RecordingSettings = RecordingSettings()

    @classmethod
    def beside(
        cls, swift_dir: Path, settings: RecordingSettings | None = None, recon_cache: str | None = None
    ) -> NodeRecords:
        """Returns the records of the node whose swift.conf is in `swift_dir`. It opens no file."""
        swift_dir = swift_dir.resolve()
        directory, settings = ClusterDirectory(swift_dir.parent), settings or RecordingSettings()
        if swift_dir == directory.etc and swift_dir != Path("/etc"):
            return cls(swift_dir, LineSpool(directory.recent_records), directory.log, settings)
        return cls(swift_dir, LineSpool(Path(recon_cache or _RECON_CACHE) / "records"), _LOGS, settings)

    def node_name(self) -> str:
        """Returns the node's name in the members file, or else its host name. It does not raise."""
        if presence.exists(self.swift_dir / MEMBERS_FILE):
            with suppress(DomainError, OSError):
                if (member := own_membership(self.swift_dir, Fs())[0].me) is not None:
                    return member.name
        return socket.gethostname()

    def is_wanted(self) -> bool:
        """Returns whether records are to be kept now. It calls stat at most once, and does not raise."""
        if self.settings.audit_file or self.settings.audit_targets:
            return True
        try:
            return abs(time.time() - os.stat(f"{self.spool.directory}/watched").st_mtime) < WATCH_S
        except OSError:
            return False

    def watch(self) -> None:
        """Makes the node's processes keep records for the next WATCH_S."""
        self.spool.create()
        (self.spool.directory / "watched").touch()

    def append_to_spool(self, lines: bytes) -> None:
        for target in self.settings.audit_targets:
            if not presence.exists(self.cursor_file(target)):  # A new target begins with these lines.
                self.spool.create()
                with NamedTemporaryFile("w", dir=self.spool.directory) as draft, suppress(FileExistsError):
                    print(self.spool.end(), file=draft, flush=True)
                    os.link(draft.name, self.cursor_file(target))
        self.spool.append(lines)

    def cursor_file(self, target: str) -> Path:
        return self.spool.directory / f"{target}.cursor"

    @property
    def audit_file(self) -> Path | None:
        return self.logs / self.settings.audit_file if self.settings.audit_file else None

    def append_to_audit_file(self, lines: bytes) -> None:
        """Appends lines, and rotates a full file. The file is opened each time, so another tool can rotate it too."""
        path, limit = self.audit_file, self.settings.audit_file_bytes
        assert path is not None
        path.parent.mkdir(parents=True, exist_ok=True)
        fd = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o640)
        try:
            fcntl.flock(fd, fcntl.LOCK_EX)
            size = append_whole(fd, lines)
            if 0 < limit <= size:
                with suppress(OSError):  # The lines are stored, and the next call tries again.
                    # Another process may have rotated the file since it was opened. A link, such as /dev/stdout, stays.
                    current = path.lstat()
                    if stat.S_ISREG(current.st_mode) and os.path.samestat(current, os.fstat(fd)):
                        _rotate(path, self.settings.audit_files_kept)
        finally:
            os.close(fd)


def _rotate(path: Path, kept: int) -> None:
    """Renames FILE to FILE.1, FILE.1 to FILE.2 and so on, which overwrites the oldest."""
    for number in range(kept - 1, 0, -1):
        with suppress(FileNotFoundError):
            os.replace(f"{path}.{number}", f"{path}.{number + 1}")
    os.replace(path, f"{path}.1")


_of_this_process: NodeRecords | None = None


def begin(records: NodeRecords) -> None:
    """Sets the result of of_this_process(). A proxy worker calls this before it serves requests."""
    global _of_this_process
    _of_this_process = records


def of_this_process() -> NodeRecords | None:
    """Returns the records of this process's node, or None if it is not a worker of a proxy."""
    return _of_this_process
