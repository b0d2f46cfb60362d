"""The directory in a drive's tmp/ in which one copy to shards works (shard_copy.py). The functions block.

The file `lock` is locked while the copy runs, and `status` has its progress. Every worker of the server can therefore
answer a poll, and a copy that has failed resumes with the first destination that it has not delivered. Nothing is
synced, because without a status the copy only begins again.
"""

import glob
import hashlib
import json
import os
import shutil
import time
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from objstore.core.wire import sharding
from objstore.core.wire.sharding import CopyStatus
from objstore.runtime.disk.fs import Fs
from objstore.storage.db.location import Location

_PREFIX = "shard-copy-"
_LIFE_S = 86400.0

Covered = Mapping[str, int]
"""For each replica of the source, the ROWID up to which the first snapshot has its rows."""


@dataclass(frozen=True, slots=True)
class CopyDirectory:
    fs: Fs
    path: str

    @classmethod
    def of(cls, fs: Fs, source: Location, destinations: Iterable[str]) -> CopyDirectory:
        key = hashlib.md5(repr(list(destinations)).encode(), usedforsecurity=False).hexdigest()
        return cls(fs, f"{source.device_path}/tmp/{_PREFIX}{source.hash}-{key}")

    def status(self) -> CopyStatus:
        status, _ = self.load()
        if status.state == sharding.RUNNING and (fd := self.lock()) is not None:
            status, _ = self.load()
            os.close(fd)
            if status.state == sharding.RUNNING:
                return status._replace(state=sharding.FAILED, problem="its server has stopped")
        return status

    def load(self) -> tuple[CopyStatus, Covered]:
        try:
            status, covered = json.loads(Path(self.path, "status").read_bytes())
            return CopyStatus(*status), covered
        except FileNotFoundError, ValueError, TypeError:
            return CopyStatus(sharding.IDLE), {}

    def save(self, status: CopyStatus, covered: Covered) -> None:
        Path(self.path, "status.new").write_bytes(sharding.encode(status, covered))
        self.fs.rename(f"{self.path}/status.new", f"{self.path}/status")

    def lock(self) -> int | None:
        """Returns the descriptor that holds the lock, or None if another one does."""
        self.fs.make_directories(self.path)
        fd = os.open(f"{self.path}/lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        if self.fs.hold(fd) and os.fstat(fd).st_nlink:
            return fd
        os.close(fd)
        return None

    def remove_databases(self) -> None:
        for name in set(os.listdir(self.path)) - {"lock", "status"}:
            self.fs.unlink(f"{self.path}/{name}")


def remove_ended_copies(fs: Fs, device_path: str, retired_hash: str = "") -> None:
    """Removes the directories of copies that ended long ago, and of those whose source is retired."""
    for path in glob.glob(f"{glob.escape(device_path)}/tmp/{_PREFIX}*"):
        with suppress(FileNotFoundError):
            is_due = abs(time.time() - os.stat(path).st_mtime) > _LIFE_S or f"{_PREFIX}{retired_hash}-" in path
            if is_due and (fd := CopyDirectory(fs, path).lock()) is not None:
                shutil.rmtree(path, ignore_errors=True)
                os.close(fd)
