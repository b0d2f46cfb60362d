"""runtime/net/resolver.py: name resolution, and how long each address is tried."""

import socket

import pytest

from objstore.runtime.green import monotonic
from objstore.runtime.net.resolver import SocketAddress, addresses_of, with_deadlines

FOUR = [SocketAddress(socket.AF_INET, (f"192.0.2.{number}", 80)) for number in range(4)]


@pytest.mark.parametrize(("host", "family"), [("192.0.2.1", socket.AF_INET), ("2001:db8::1", socket.AF_INET6)])
def test_an_address_stands_for_itself(host, family):
    assert addresses_of(host, 80, 5) == [(family, (host, 80))]


def test_a_name_is_looked_up():
    assert {address.address[0] for address in addresses_of("localhost", 80, 5)} <= {"127.0.0.1", "::1"}


@pytest.mark.parametrize("name", ["no-such-host.invalid", "a" * 64 + ".example", "a..b"])
def test_a_name_without_an_address_is_an_error(name):
    with pytest.raises(OSError):
        addresses_of(name, 80, 5)


def test_each_address_has_its_share_of_the_time_that_is_left():
    start = monotonic()
    shares = [turn_ends - start for _, turn_ends in with_deadlines(FOUR, start + 1000)]
    # No attempt used any time, so the time is divided among fewer and fewer addresses.
    assert shares == pytest.approx([250, 333.3, 500, 1000], abs=1)


def test_after_the_deadline_the_others_are_still_named():
    assert [address for address, _ in with_deadlines(FOUR, monotonic() - 1)] == FOUR
