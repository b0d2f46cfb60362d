"""The failure of a request to a server. It is a value rather than an exception, because failures are expected."""

from dataclasses import dataclass

from objstore.http.client.errors import ConnectTimedOut, PeerTimedOut
from objstore.http.status import HTTPStatus
from objstore.ring.model import ReplicaLocation
from objstore.runtime.net.listen import format_address


@dataclass(frozen=True, slots=True)
class NodeFailure:
    """A failed request.

    reason: The message for the log, which names the replica.
    status: The status of the response; None if there was no valid response.
    is_lie: Whether the response was one that no correct server gives.
    is_timeout: Whether the request timed out.
    """

    reason: str
    status: int | None = None
    is_lie: bool = False
    is_timeout: bool = False

    @property
    def is_unmounted(self) -> bool:
        """Whether the server is up but the drive is missing or full."""
        return self.status == HTTPStatus.INSUFFICIENT_STORAGE

    @property
    def is_postponed(self) -> bool:
        """Whether the server is up but cannot answer yet, for example because it has another partition power."""
        return self.status == HTTPStatus.SERVICE_UNAVAILABLE

    @classmethod
    def of_status(cls, node: ReplicaLocation, status: int, what: str) -> NodeFailure:
        return cls(f"{name_of(node)}: {what} returned status {status}", status)

    @classmethod
    def of_error(cls, node: ReplicaLocation, error: Exception) -> NodeFailure:
        is_timeout = isinstance(error, (ConnectTimedOut, PeerTimedOut))
        return cls(f"{name_of(node)}: {error}", is_timeout=is_timeout)

    @classmethod
    def of_lie(cls, node: ReplicaLocation, what: str) -> NodeFailure:
        return cls(f"{name_of(node)}: invalid response: {what}", is_lie=True)


def name_of(node: ReplicaLocation) -> str:
    """Returns ip:port/device on the replication network."""
    return f"{format_address(node.replication_address)}/{node.name}"
