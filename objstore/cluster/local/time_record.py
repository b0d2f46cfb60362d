"""The file in which the processes of a machine share their confirmed time. See doc/formats/names.md.

Every server and daemon holds a shared lock while it runs. A process that finds no other holder is the first after a
restart, and may not compare the boot clock with the one in the file.
"""

import fcntl
import json
import math
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from objstore.cluster.directory import ClusterDirectory
from objstore.runtime.confirmed_time import TimeAnchor
from objstore.runtime.disk.change_tokens import boot_id
from objstore.runtime.disk.fs import Fs

NAME = "confirmed-time"
_LOCK_S = 10.0


@dataclass(frozen=True, slots=True)
class TimeRecord:
    """The file, and the folder of its locks. The methods that change it raise OSError and LockTimeout.

    is_in_directory: The folder is part of a cluster directory. Any other is the operator's to create.
    """

    path: Path
    locks: Path
    is_in_directory: bool = False

    @classmethod
    def of(cls, directory: ClusterDirectory) -> TimeRecord:
        """A directory that is lost with its container has the file in etc, which is copied to the drives."""
        cache = directory.root / "cache"
        return cls((directory.etc if directory.is_disposable else cache) / NAME, cache, is_in_directory=True)

    @classmethod
    def beside(cls, swift_dir: Path, recon_cache: Path) -> TimeRecord:
        """Returns the record of the machine whose swift.conf is in `swift_dir`."""
        swift_dir = swift_dir.resolve()
        directory = ClusterDirectory(swift_dir.parent)
        is_own = swift_dir == directory.etc and swift_dir != Path("/etc")
        return cls.of(directory) if is_own else cls(recon_cache / NAME, recon_cache)

    def read(self) -> TimeAnchor | None:
        """Returns None if the file is missing or damaged. Raises OSError."""
        return self._read()[0]

    def join(self) -> tuple[TimeAnchor, int]:
        """Returns the anchor for a starting process, and a descriptor that the process keeps open."""
        with self._locked() as (holders, is_running):
            (stored, is_of_this_boot), wall = self._read(), TimeAnchor.of_wall_clock()
            anchor = wall if stored is None else stored if is_running and is_of_this_boot else stored.restarted(wall)
            fcntl.flock(holders, fcntl.LOCK_SH)
            if anchor != stored:
                with suppress(OSError):  # A full drive must not undo the verdict. The keeper repeats the write.
                    self._write(anchor)
            return anchor, os.dup(holders)

    def update(self, change: Callable[[TimeAnchor | None], TimeAnchor]) -> TimeAnchor:
        """Stores and returns the result of a function of the stored anchor."""
        with self._locked():
            stored = self.read()
            if (anchor := change(stored)) != stored:
                self._write(anchor)
            return anchor

    def confirm(self) -> TimeAnchor | None:
        """Accepts the wall clock of the running processes, or else the caller's. Returns the anchor before that."""
        with self._locked() as (_, is_running):
            stored, wall = self.read(), TimeAnchor.of_wall_clock()
            if stored is None:
                return None
            self._write(stored.confirmed() if is_running else wall)
            return stored if is_running else stored.restarted(wall)

    @contextmanager
    def _locked(self) -> Iterator[tuple[int, bool]]:
        """Excludes other writers. Yields the holders' file, and whether another process or descriptor holds it."""
        fs = Fs()
        if self.is_in_directory:
            self.locks.mkdir(exist_ok=True)
        with fs.lock_directory(str(self.locks), _LOCK_S):
            holders = os.open(self.locks / f"{NAME}.lock", os.O_RDONLY | os.O_CREAT, 0o644)
            try:
                yield holders, not fs.hold(holders)
            finally:
                os.close(holders)

    def _read(self) -> tuple[TimeAnchor | None, bool]:
        """Returns the anchor, and whether it was written since the machine has booted."""
        try:
            fields = json.loads(self.path.read_bytes())
            anchor = TimeAnchor(*(float(fields[name]) for name in TimeAnchor._fields))
            return anchor if all(map(math.isfinite, anchor)) else None, fields["boot"] == boot_id()
        except FileNotFoundError, ValueError, LookupError, TypeError:
            return None, False

    def _write(self, anchor: TimeAnchor) -> None:
        Fs().replace_file(str(self.path), f"{json.dumps(anchor._asdict() | {'boot': boot_id()})}\n".encode())
