"""Host name resolution for green threads.

Names are resolved in native threads, because the C library's resolver would block the whole process. Each address gets
a share of the connection timeout, so that an unresponsive host cannot use up the time that the next address needs.
"""

import _socket
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from objstore.runtime import green
from objstore.runtime.green import monotonic

_resolver = green.ThreadPool(2)
_ADDRESSES_MAX = 4
"""The maximum number of addresses per name. With more, each share of the timeout would be too short to connect."""


class SocketAddress(NamedTuple):
    """An address family (AF_INET or AF_INET6) and an address in the form that connect() takes."""

    family: int
    address: tuple[object, ...]


def addresses_of(host: str, port: int, timeout_s: float) -> list[SocketAddress]:
    """Returns at least one address, in the order in which to try them. An IP address is returned without a lookup.

    Raises OSError or green.TimedOut.
    """
    literal = literal_address(host, port)
    if literal is not None:
        return [literal]
    with green.deadline(timeout_s):
        return _resolver.run(look_up, host, port)


def literal_address(host: str, port: int) -> SocketAddress | None:
    """Returns the socket address if `host` is an IP address, and None if it is a name."""
    for family in (_socket.AF_INET, _socket.AF_INET6):
        try:
            _socket.inet_pton(family, host)
            return SocketAddress(family, (host, port))
        except OSError:
            continue
    return None


def with_deadlines(addresses: Sequence[SocketAddress], deadline: float) -> Iterator[tuple[SocketAddress, float]]:
    """Yields each address with the deadline of its attempt.

    The remaining addresses share the remaining time equally.
    """
    for index, address in enumerate(addresses):
        now = monotonic()
        yield address, now + max(0.0, deadline - now) / (len(addresses) - index)


def look_up(host: str, port: int) -> list[SocketAddress]:
    """Resolves a name, and blocks for as long as the C library does. Raises OSError."""
    try:
        found = _socket.getaddrinfo(host, port, 0, _socket.SOCK_STREAM)
    except UnicodeError as error:
        # The name has a label that is empty or longer than 63 bytes.
        raise OSError(str(error)) from None
    return [SocketAddress(int(entry[0]), tuple(entry[4])) for entry in found[:_ADDRESSES_MAX]]
