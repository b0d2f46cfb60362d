"""Error limiting: the proxy skips failing drives for a while. Each worker keeps its own counts.

A drive is skipped after more than `limit` errors without an error-free interval, or after a single 507, until
`interval_s` after its last error, or until it serves a write whose quorum needs it. Its requests go to the next replica
in order, and replication later returns the data that handoffs have stored for it.

A server that times out is skipped at once, but only until it responds again (backend/peers/unresponsive.py). A frozen
node thus delays one request by half a second, instead of delaying ten.
"""

import math
from collections.abc import Iterable

from objstore.backend.peers.unresponsive import UnresponsiveServers
from objstore.ring.model import ReplicaLocation
from objstore.runtime.clock import Clock

_Key = tuple[str, int, str]
_TOGETHER_S = 0.25
"""Timeouts within this time count as one error. A healthy hard disk sometimes pauses for a second, and all requests
that wait for it then time out. Skipping it would leave the writes of a whole interval without one of their replicas."""


class ErrorLimiter:
    def __init__(self, limit: int, interval_s: float, clock: Clock, unresponsive: UnresponsiveServers) -> None:
        self._limit = limit
        self._interval_s = interval_s
        self._clock = clock
        self._unresponsive = unresponsive
        self._errors: dict[_Key, tuple[int, float]] = {}
        self._full_until: dict[_Key, float] = {}

    def record(self, node: ReplicaLocation, *, is_timeout: bool = False) -> bool:
        """Counts an error. Returns True if the drive has just become error-limited."""
        count, last = self._errors.get(_key(node), (0, 0.0))
        now = self._clock.monotonic()
        if count and now - last > self._interval_s:
            count = 0
        if count and is_timeout and now - last < _TOGETHER_S:
            return False
        self._errors[_key(node)] = (count + 1, now)
        return count == self._limit

    def suppress(self, node: ReplicaLocation) -> bool:
        """Error-limits a drive that is failing or unmounted. Returns True if it was not skipped before."""
        was_limited = self.is_limited(node)
        self._errors[_key(node)] = (self._limit + 1, self._clock.monotonic())
        return not was_limited

    def forget(self, node: ReplicaLocation) -> None:
        self._errors.pop(_key(node), None)

    def note_full(self, node: ReplicaLocation) -> bool:
        """Notes a full drive, which is not skipped. Returns True at most once in each interval."""
        now = self._clock.monotonic()
        if now < self._full_until.get(_key(node), now):
            return False
        self._full_until[_key(node)] = now + self._interval_s
        return True

    def note_space(self, node: ReplicaLocation) -> None:
        """Notes a drive that takes an upload. One at its reserve does so now and then, so it stays full for a while."""
        if self._full_until and self._full_until.get(_key(node), math.inf) <= self._clock.monotonic():
            del self._full_until[_key(node)]

    def count_full(self, nodes: Iterable[ReplicaLocation]) -> int:
        """Counts the drives that have been full, and have not offered to take an upload since."""
        return sum(_key(node) in self._full_until for node in nodes) if self._full_until else 0

    def note_timeout(self, node: ReplicaLocation) -> bool:
        """Skips a server that has timed out until it responds. Returns True for its first timeout."""
        return self._unresponsive.note_timeout(node.address, node.device.machine)

    def has_timed_out(self, node: ReplicaLocation) -> bool:
        """Returns whether the server has timed out, and has not responded to a probe lately."""
        return self._unresponsive.has_timed_out(node.address)

    def is_frozen(self, node: ReplicaLocation) -> bool:
        """Returns whether the server has also let a whole probe time out."""
        return self._unresponsive.is_frozen(node.address)

    def is_limited(self, node: ReplicaLocation) -> bool:
        """Returns whether requests currently skip the replica."""
        if not self._unresponsive.is_empty and self._unresponsive.is_unresponsive(node.address, node.device.machine):
            return True
        if not self._errors:
            return False
        found = self._errors.get(_key(node))
        if found is None:
            return False
        count, last = found
        if self._clock.monotonic() - last > self._interval_s:
            del self._errors[_key(node)]
            return False
        return count > self._limit


def _key(node: ReplicaLocation) -> _Key:
    device = node.device
    return device.ip, device.port, device.device
