"""The identity of a client whose servers are scripted, or run without the cluster key."""

from contextvars import ContextVar
from pathlib import Path

from objstore.core.traffic import TrafficPolicy
from objstore.http.client import peer_identity
from objstore.http.client.peer_identity import ClusterIdentity


class OpenTraffic:
    _policy = TrafficPolicy()

    def current(self):
        return self._policy

    recent = current


OPEN = ClusterIdentity("", Path(), OpenTraffic())


def use_in_this_thread():
    """Other threads, green or native, get no identity, so that a client fails if it is built too late to have one."""
    peer_identity._current.set(OPEN)


def use_in_all_threads():
    """For programs that start their servers in green threads, as the simulator does."""
    peer_identity._current = ContextVar("identity", default=OPEN)
