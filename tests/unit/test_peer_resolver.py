"""runtime/net/peer_resolver.py: the addresses of peers while DNS changes, fails or hangs."""

import socket
import threading

import pytest

from objstore.runtime import green
from objstore.runtime.net import peer_resolver
from objstore.runtime.net.peer_resolver import PeerResolver
from objstore.runtime.net.resolver import SocketAddress


class Dns:
    """Each record is an address, an error to raise, or an event to wait for."""

    def __init__(self):
        self.records, self.asked = {}, []
        self.resolver = PeerResolver(self.look_up)

    def look_up(self, host, port):
        self.asked.append(host)
        record = self.records[host]
        if isinstance(record, threading.Event):
            record.wait(60)
            record = socket.gaierror(socket.EAI_AGAIN, "timed out")
        if isinstance(record, OSError):
            raise record
        return [SocketAddress(socket.AF_INET, (record, port))]

    def address(self, host, timeout_s=30):
        return self.resolver.addresses_of(host, 6200, timeout_s)[0].address


@pytest.fixture
def dns(monkeypatch):
    monkeypatch.setattr(peer_resolver, "SLOW_S", 30)
    made = Dns()
    made.records["a"] = "192.0.2.1"
    assert made.address("a") == ("192.0.2.1", 6200)
    return made


def test_a_new_address_is_used_at_once(dns):
    dns.records["a"] = "192.0.2.2"
    assert dns.address("a") == ("192.0.2.2", 6200)


def test_the_last_address_is_used_while_dns_fails(dns):
    dns.records["a"] = socket.gaierror(socket.EAI_AGAIN, "temporary failure")
    assert dns.address("a") == ("192.0.2.1", 6200)


def test_a_deleted_name_has_no_address(dns):
    dns.records["a"] = socket.gaierror(socket.EAI_NONAME, "not known")
    with pytest.raises(OSError, match="not known"):
        dns.address("a")


def test_a_hung_lookup_takes_one_thread_and_does_not_delay_known_names(dns, monkeypatch):
    monkeypatch.setattr(peer_resolver, "SLOW_S", 0.001)
    dns.records["a"] = dns.records["down"] = hung = threading.Event()
    dns.records["b"] = "192.0.2.3"
    try:
        for _ in range(20):
            assert dns.address("a") == ("192.0.2.1", 6200)
            with pytest.raises(green.TimedOut):
                dns.address("down", 0.001)
        assert dns.address("b") == ("192.0.2.3", 6200)
        assert dns.asked.count("down") <= 1
    finally:
        hung.set()
