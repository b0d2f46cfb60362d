"""The caches that a worker shrinks every few seconds, so that it does not keep what its busiest moment needed."""

from typing import Protocol

from objstore.runtime.concurrency.instances import Instances


class IdleResources(Protocol):
    def release_idle(self) -> None:
        """Releases what has not been used for a while. It runs in the hub's thread, and must not wait."""


IDLE_RESOURCES: Instances[IdleResources] = Instances()
