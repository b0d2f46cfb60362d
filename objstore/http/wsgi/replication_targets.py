"""The service through which filters, daemons and commands read and change the targets of replication."""

from collections.abc import Callable, Mapping
from typing import Protocol

from objstore.core.bucket_replication.targets import ReplicationTarget
from objstore.core.errors import DomainError

REPLICATION_TARGETS = "objstore.replication_targets"
"""The ReplicationTargetService. It is set before the first filter runs."""


class TargetsUnavailable(DomainError):
    """The targets cannot be read or changed now. The message has no secret."""


class ReplicationTargetService(Protocol):
    """Every method raises TargetsUnavailable, and none performs authorization."""

    def all(self, age_s_max: float = 0.0) -> Mapping[str, ReplicationTarget]:
        """Returns the targets by name, as they were at most age_s_max ago."""

    def change[T](self, apply: Callable[[dict[str, ReplicationTarget]], T]) -> T:
        """Changes the targets atomically. The function edits its argument, and may be called several times."""
