"""The job that ends a drive's damage markers (replication/losses/sweep.py). It serves erasure-coded policies too."""

import logging
from dataclasses import dataclass

from objstore.backend.daemon.pass_ import FAILURES, Counts, PassJob
from objstore.core.errors import DomainError
from objstore.replication.losses.sweep import MarkerSweep
from objstore.ring.model import Ring

_log = logging.getLogger("objstore.object-replicator")


@dataclass(frozen=True, slots=True)
class MarkerJob(PassJob):
    """own: The drive's ID in the ring, or None if it has left."""

    policy_index: int
    ring: Ring
    own: int | None

    def run(self, sweep: MarkerSweep) -> Counts:
        try:
            return +sweep.run(self.device, self.ring, self.own)
        except (DomainError, OSError) as error:
            _log.warning("job=%s: %s", self.key, error)
            return {FAILURES: 1}
