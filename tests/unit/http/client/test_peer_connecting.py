"""The timeouts of a new connection to a server of the cluster."""

import socket
from types import SimpleNamespace

from objstore.http.client import connecting
from objstore.runtime import green
from objstore.runtime.net.resolver import SocketAddress


def test_a_slow_lookup_does_not_use_up_the_timeout_of_the_connection(monkeypatch):
    now_s = [green.monotonic()]
    deadlines = []

    def slow_lookup(host, port, timeout_s):
        now_s[0] += 10 * timeout_s
        return [SocketAddress(socket.AF_INET, ("127.0.0.1", port))]

    monkeypatch.setattr(connecting, "monotonic", lambda: now_s[0])
    monkeypatch.setattr(connecting, "_peer_resolver", SimpleNamespace(addresses_of=slow_lookup))
    monkeypatch.setattr(connecting, "connect_to_any", lambda addresses, begin, peer, end_s: deadlines.append(end_s))
    connecting.connected_to_peer("node1", 6200, 0.5)
    assert deadlines == [now_s[0] + 0.5]
