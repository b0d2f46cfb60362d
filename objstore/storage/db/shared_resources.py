"""What the databases of one kind share within a process."""

import logging
import math
from collections import deque
from collections.abc import Sequence

from objstore.runtime.concurrency.background_steps import REPAIR_FLOOR, BackgroundSteps
from objstore.runtime.concurrency.keyed_lock import KeyedLock
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.green_fs import GreenFs
from objstore.runtime.process.idle import IDLE_RESOURCES
from objstore.storage.db.connection import Handle, Handles, leaves_directory_unsynced
from objstore.storage.db.kind import DatabaseKind
from objstore.storage.db.location import device_path_of
from objstore.storage.db.pending import journal
from objstore.storage.db.pending.group_commit import AppendGroups
from objstore.storage.db.pending.journal import JournalAppend
from objstore.storage.db.unbuilt import UnbuiltDatabases

THREADS_PER_DEVICE = 4


class SharedResources:
    """The threads, idle handles and commit groups that the databases of one kind share. Created after the fork."""

    def __init__(
        self,
        kind: DatabaseKind,
        logger: logging.Logger,
        fs: Fs | None,
        idle_connections: int,
        prefers_repair: bool,
    ) -> None:
        self.kind = kind
        self.logger = logger
        self.fs = fs or GreenFs()
        self.unbuilt = UnbuiltDatabases(kind, self.fs)
        self._evicted: deque[Handle] = deque()
        self.handles = Handles(idle_connections, self._evicted.append)
        self.appends: AppendGroups[str] = AppendGroups(self._append_to_journal)
        self.threads = DeviceThreads(THREADS_PER_DEVICE)
        self.writers = KeyedLock()
        self.gates = KeyedLock()
        self.prefers_repair = prefers_repair
        self.large_arrivals = BackgroundSteps(math.inf if prefers_repair else REPAIR_FLOOR)
        self.merging: set[str] = set()
        self.syncs_directory = leaves_directory_unsynced()
        IDLE_RESOURCES.add(self)

    def release_idle(self) -> None:
        self.handles.evict_unused()
        self.close_evicted()

    def close_evicted(self) -> None:
        """Closes the handles that were evicted from the pool, each in a thread of its own drive."""
        while self._evicted:
            handle = self._evicted.popleft()
            self.threads.release_later(device_path_of(handle.path), handle.close)

    def close(self) -> None:
        """Closes the idle files and ends the threads."""
        self.handles.close()
        self.close_evicted()
        self.threads.close()

    def _append_to_journal(self, device_path: str, appends: Sequence[JournalAppend]) -> None:
        self.threads.run_batch(device_path, journal.journal_at(device_path, self.kind.datadir).append, self.fs, appends)
