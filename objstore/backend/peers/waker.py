"""Wakes the drives of all storage servers at once, before work that may need them (core/wire/wake.py).

The same request tells every node that the cluster is in use, which ends the rest of its daemons
(backend/daemon/rest.py).
"""

import math
from collections.abc import Callable, Iterable
from contextlib import closing
from dataclasses import replace

from objstore.backend.peers.node_client import NodeClient, Reply, Timeouts
from objstore.core.wire import wake
from objstore.http.client.peer_identity import current_identity
from objstore.http.client.pool import ConnectionPool
from objstore.http.status import HTTPStatus
from objstore.ring.model import ReplicaLocation, Ring
from objstore.ring.reload import ReloadingRing
from objstore.runtime import green
from objstore.runtime.config.cluster import Cluster

ROUND_EVERY_S = 45.0
"""While there is work, a round runs at this interval, in the background."""
AWAKE_S = 90.0
"""No drive is asleep for this long after a round. Later work waits for the next one."""
WAIT_MAX_S = 55.0
"""This is less than the minute for which most clients wait for a response."""
SERVERS_MAX = 96
"""A cluster with more servers never rests, because the cost of the rounds grows with the square of their number."""
_TIMEOUTS = Timeouts(0.5, 0.5)
"""A frozen server delays a request by no more than it does for a read."""
_PATIENT_S = 5.0


class DriveWaker:
    """The rounds of one process.

    rings: Returns the current rings.
    due_s: The monotonic time until which wake() and keep_awake() would do nothing.
    """

    def __init__(
        self,
        rings: Callable[[], Iterable[Ring]],
        client: NodeClient,
        monotonic: Callable[[], float] = green.monotonic,
    ) -> None:
        self._rings = rings
        self._client = client
        self._monotonic = monotonic
        self.due_s = self._awake_until_s = -math.inf
        self._round: green.Future | None = None

    @classmethod
    def of(cls, cluster: Cluster, agent: str) -> DriveWaker:
        names = "account", "container", *(policy.ring_name for policy in cluster.policies)
        files = [ReloadingRing(cluster.swift_dir / f"{name}.ring.gz") for name in names]
        client = NodeClient(agent, _TIMEOUTS, ConnectionPool(current_identity()), use_replication=False)
        return cls(lambda: filter(None, (each.find() for each in files)), client)

    def servers(self) -> list[ReplicaLocation]:
        """Returns the servers to which a round goes. There are none if the cluster never rests."""
        found = {(each.ip, each.port): each for ring in self._rings() for each in ring.devices if each is not None}
        if len(found) > SERVERS_MAX:
            return []
        return [ReplicaLocation(replace(each, device=wake.TARGET)) for each in found.values()]

    def wake(self) -> None:
        """Returns when the drives are awake, or have failed to wake."""
        self.keep_awake()
        if self._round is not None and self._monotonic() >= self._awake_until_s:
            self._round.wait()

    def keep_awake(self) -> None:
        """Starts a round if one is due, and does not wait for it."""
        if self._round is None and self._monotonic() >= self.due_s:
            self._round = green.Future()
            green.spawn(self._run_round, self._round)

    def close(self) -> None:
        self._client.close()

    def _run_round(self, done: green.Future) -> None:
        began_s = self._monotonic()
        try:
            waking = self._waking(self.servers(), None)
            while waking and (left_s := began_s + WAIT_MAX_S - self._monotonic()) > 0:
                waking = self._waking(waking, min(left_s, _PATIENT_S))
        finally:
            self.due_s, self._awake_until_s, self._round = began_s + ROUND_EVERY_S, began_s + AWAKE_S, None
            done.set()

    def _waking(self, servers: list[ReplicaLocation], timeout_s: float | None) -> list[ReplicaLocation]:
        replies = self._client.request_all(servers, wake.METHOD, "", answer_s=timeout_s)
        return [each.node for each in replies if isinstance(each, Reply) and each.status == HTTPStatus.ACCEPTED]


def wake_drives(cluster: Cluster, agent: str) -> None:
    """Runs one round for a command, in the hub."""
    with closing(DriveWaker.of(cluster, agent)) as waker:
        waker.wake()
