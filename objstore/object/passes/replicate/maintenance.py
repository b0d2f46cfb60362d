"""The background work of a storage engine, such as compaction, which the replicator runs at the end of each pass.

The replicator does this because its passes are frequent, and because it reads the index of every drive anyway.
"""

import logging
from dataclasses import dataclass

from objstore.backend.daemon.pass_ import FAILURES, Counts, PassJob
from objstore.core.errors import DomainError
from objstore.runtime.clock import Clock
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.storage.engine import Engine

BUDGET_S = 10.0
"""The time for one drive and policy in one pass, so that a backlog does not delay the next comparison of replicas."""
STEPS_MAX = 10_000
STEPS, UNFINISHED = "maintenance_steps", "maintenance_unfinished"
_log = logging.getLogger("objstore.object-replicator")


@dataclass(frozen=True, slots=True)
class MaintenanceJob(PassJob):
    policy_index: int

    def run(self, engine: Engine, threads: DeviceThreads, clock: Clock) -> Counts:
        deadline_s, steps = clock.monotonic() + BUDGET_S, 0
        try:
            while threads.run(self.device, engine.maintain, self.device, self.policy_index):
                steps += 1
                if steps >= STEPS_MAX or clock.monotonic() >= deadline_s:
                    return {STEPS: steps, UNFINISHED: 1}
        except (DomainError, OSError) as error:
            _log.warning("job=%s: %s", self.key, error)
            return {FAILURES: 1}
        return {STEPS: steps} if steps else {}
