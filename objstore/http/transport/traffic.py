"""The source of the traffic policy (core/traffic.py) for the client and the server of the HTTP layer."""

import ssl
from typing import Protocol

from objstore.core.traffic import TrafficPolicy


class TrafficSource(Protocol):
    """A policy that can change while the process runs. cluster/trust/live_traffic.py implements it."""

    def current(self) -> TrafficPolicy:
        """Returns the policy as of now. Each handshake calls this."""

    def recent(self) -> TrafficPolicy:
        """Returns a policy that may be a second old, cheaply enough for every request.

        It is the same object for as long as the policy does not change.
        """

    def tls_context(self, key: bytes, *, is_server: bool) -> ssl.SSLContext:
        """Returns a context that accepts only peers with this cluster key. Raises OSError."""
