"""The work of one drive while the partition power of a policy rises, and the report that it is done.

The replicator does this first in each pass, for all policies. See doc/formats/objects.md.
"""

import logging
from collections.abc import Iterator
from dataclasses import dataclass

from objstore.backend.daemon.pass_ import DEFERRED, FAILURES, Counts, PassJob
from objstore.core.errors import DomainError
from objstore.core.part_power import PowerState
from objstore.core.policy import policy_directory
from objstore.runtime import green
from objstore.runtime.clock import Clock
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.disk.drive_layout import read_layout, write_layout
from objstore.runtime.disk.fs import Fs
from objstore.storage.engine import Engine

BUDGET_S = 30.0
"""The time for one drive and policy in one pass, so that the comparison of replicas need not wait for all of them."""
RELINKED = "relinked"

_log = logging.getLogger("objstore.object-replicator")


@dataclass(frozen=True, slots=True)
class RelinkJob(PassJob):
    """Brings the drive that is mounted at `drive_path` into a state of its ring."""

    policy_index: int
    state: PowerState
    drive_path: str

    def unless_quick(self, engine: Engine, fs: Fs) -> Iterator[RelinkJob]:
        """Yields this job if objects have to move, and otherwise does what is left. Blocks."""
        found = engine.placement(self.device, self.policy_index)
        is_prepared = self.state.name == "prepared"
        if found is not None and (found.cursor or (found.is_linked_ahead and not is_prepared)):
            yield self
        elif read_layout(self.drive_path, self._datadir) != self.state:
            sum(self.steps(engine, fs))

    def steps(self, engine: Engine, fs: Fs) -> Iterator[int]:
        """Works like Engine.relink(), and then reports the state to the ring coordinator."""
        yield from engine.relink(self.device, self.policy_index, self.state)
        write_layout(fs, self.drive_path, self._datadir, self.state)

    def run(self, engine: Engine, fs: Fs, threads: DeviceThreads, clock: Clock) -> Counts:
        steps, moved = self.steps(engine, fs), 0
        started_s = began_s = clock.monotonic()
        try:
            while (count := threads.run(self.device, next, steps, None)) is not None:
                moved += count
                if clock.monotonic() - started_s >= BUDGET_S:
                    return {RELINKED: moved, DEFERRED: 1}
                green.sleep(clock.monotonic() - began_s)  # Clients get half of the drive's time.
                began_s = clock.monotonic()
        except (DomainError, OSError) as error:
            _log.warning("job=%s: %s", self.key, error)
            return {RELINKED: moved, FAILURES: 1}
        return {RELINKED: moved}

    @property
    def _datadir(self) -> str:
        return policy_directory("objects", self.policy_index)
