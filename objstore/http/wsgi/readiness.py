"""The Readiness service, which the proxy offers to the healthcheck and metrics filters through the WSGI environ."""

from collections.abc import Mapping
from enum import Enum, auto
from typing import NamedTuple, Protocol

READINESS = "objstore.readiness"
"""The environ key of the service. It is set before the first filter of a proxy runs, and is absent in other servers."""


class ReadinessQuestion(Enum):
    READ = auto()
    WRITE = auto()
    WRITE_WITHOUT_THIS_NODE = auto()


class DriveState(NamedTuple):
    """server: The address of the drive's object server. free_bytes: 0 if the server does not report it."""

    server: str
    name: str
    is_readable: bool
    is_writable: bool
    free_bytes: int


class Readiness(Protocol):
    def is_ready(self, question: ReadinessQuestion) -> bool:
        """Returns whether such a request would reach a quorum, whatever its name. The result can be seconds old."""

    def quorum(self, question: ReadinessQuestion) -> int:
        """Returns the number of replicas that such a request needs in the default storage policy."""

    def drives(self) -> list[DriveState]:
        """Returns the drives of the default storage policy. The result can be seconds old."""

    def tolerated_failures(self) -> Mapping[str, Mapping[str, int]]:
        """Returns, by policy name, how many more drives may fail before its "data", "reads" and "writes" are affected.

        The result is that of the last finished survey, and is empty before the first one.
        """
