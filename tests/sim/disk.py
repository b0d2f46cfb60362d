"""The file system of simulated processes, on drives that lose unsynced data (tests/support/durability.py)."""

import errno
import os
import time
from typing import Any

import eventlet

from objstore.runtime.disk.fs import Fs
from tests.sim.host import HOST, Process, acting
from tests.support.durability import Shadow


class SimFs(Fs):
    """A file system whose operations take simulated time, can fail on a faulty drive, and stop once the process
    dies."""

    shadow = Shadow()
    _holders: dict[int, tuple[Process, int]] = {}
    """The process and descriptor that hold a lock on each file, by inode number."""
    named_ns: dict[str, int] = {}
    """When each directory last gained or lost a name, and when each file got its name, by path."""
    syncs_are_real = True
    """A mutation sets this to False, so that syncs succeed without any effect."""
    unsynced: set[int] = set()
    """The descriptors for which a mutation does the same."""

    def __init__(self) -> None:
        super().__init__(eventlet.sleep)

    def sync(self, fd: int) -> None:
        self._effect("sync", 0.0005)
        if self.syncs_are_real and fd not in self.unsynced:
            self.shadow.file_synced(fd)

    sync_data = sync

    def sync_directory(self, path: str) -> None:
        self._effect("sync", 0.0005)
        number = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
        os.close(number)
        if self.syncs_are_real:
            self.shadow.directory_synced(path)

    def open_temporary(self, directory: str, prefix: str = "", suffix: str = "") -> tuple[int, str]:
        self._effect("create")
        path = f"{directory}/{prefix}{HOST.random.randbytes(4).hex()}{suffix}"
        return os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600), path

    def hold(self, fd: int) -> bool:
        """Emulates flock(), which would outlive a simulated process because its descriptors stay open."""
        inode, process = os.fstat(fd).st_ino, acting()
        assert process is not None, "nobody holds"
        holder, held = self._holders.get(inode, (process, fd))
        if holder.is_alive and held != fd and _inode(held) == inode:
            return False
        self._holders[inode] = process, fd
        return True

    def _effect(self, kind: str, cost_s: float = 0.0) -> None:
        """Sometimes yields to other threads and sometimes fails, as a real drive does."""
        process = acting()
        if process is None:
            return
        if cost_s or HOST.random.random() < 0.1:
            eventlet.sleep(cost_s or 0.0002)
            acting()
        node = process.node
        if node is not None and node.disk_fails(kind):
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        if node is not None and node.is_full and kind in ("create", "write"):
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))


def _inode(fd: int) -> int:
    """Returns the inode number of a descriptor, or 0 if it is closed."""
    try:
        return os.fstat(fd).st_ino
    except OSError:
        return 0


def with_effect(name: str, kind: str) -> Any:
    plain = getattr(Fs, name)

    def method(self: SimFs, *args: Any, **kwargs: Any) -> Any:
        self._effect(kind)
        if kind == "name":
            for path in args:
                if isinstance(path, str):
                    self.named_ns[path] = self.named_ns[os.path.dirname(path)] = time.time_ns()
        return plain(self, *args, **kwargs)

    method.__name__ = name
    return method


for _name, _kind in {
    "open_unnamed": "create",
    "open_append": "create",
    "open_new": "name",
    "write": "write",
    "write_past_cache": "write",
    "link": "name",
    "link_name": "name",
    "rename": "name",
    "unlink": "name",
    "truncate": "write",
    "set_attributes": "write",
    "remove_directory": "name",
}.items():
    setattr(SimFs, _name, with_effect(_name, _kind))


def _rename_durable(self: SimFs, source: str, target: str) -> None:
    self.rename(source, target)
    self.sync_directory(os.path.dirname(target))


SimFs.rename_durable = _rename_durable  # type: ignore[method-assign]  # Fs calls os.rename itself.
