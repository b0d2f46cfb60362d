"""The time as of which the daemon decides what is due, and from which it dates tombstones."""

from collections.abc import Callable, Iterable

from objstore.backend.peers.clocks import seconds_ahead
from objstore.backend.peers.node_client import NodeClient
from objstore.core.timestamp import Timestamp
from objstore.ring.model import ReplicaLocation
from objstore.runtime.clock import Clock
from objstore.runtime.confirmed_time import confirmed_s


class CorrectedClock:
    """A Clock that subtracts the lead which the local clock had over the servers at the last measure_s().

    It is never ahead of the confirmed time.
    """

    def __init__(self, local: Clock, client: NodeClient, nodes: Callable[[], Iterable[ReplicaLocation]]) -> None:
        self._local = local
        self._client = client
        self._nodes = nodes
        self._lead_s = 0.0

    def measure_s(self) -> float:
        """Queries the servers, and returns the corrected time in Unix seconds."""
        self._lead_s = seconds_ahead(self._client, self._nodes(), lambda: self._local.now().seconds)
        return self.now().seconds

    def now(self) -> Timestamp:
        return Timestamp.from_seconds(confirmed_s(self._local.now().seconds - self._lead_s))

    def monotonic(self) -> float:
        return self._local.monotonic()
