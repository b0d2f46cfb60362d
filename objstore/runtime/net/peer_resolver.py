"""Resolution of the host names in rings, which keeps a slow or failed DNS server out of the request path.

Every new connection starts a lookup, so a node is found at its new address as soon as DNS knows it. If the lookup is
slow or DNS is unavailable, the previous addresses are used. That is safe for peers only: a storage server refuses a
request that is meant for another one (core/wire/identity.py). One lookup runs for each name at a time, so the name of a
node that is down cannot occupy all threads.
"""

import _socket
import math
from collections.abc import Callable
from dataclasses import dataclass, field

from objstore.runtime import green
from objstore.runtime.green import monotonic
from objstore.runtime.net.resolver import SocketAddress, literal_address, look_up

SLOW_S = 0.1
"""How long after the start of a lookup the previous addresses are used instead."""
_THREADS = 16


@dataclass(slots=True)
class _Name:
    """A name's last known addresses, and its latest lookup."""

    addresses: list[SocketAddress] = field(default_factory=list)
    error: OSError | None = None
    started_s: float = -math.inf
    running: green.Future | None = None


class PeerResolver:
    """The resolver of one process, for green threads only. It remembers every name, since rings have few."""

    def __init__(self, look_up: Callable[[str, int], list[SocketAddress]] = look_up) -> None:
        self._look_up = look_up
        self._pool = green.ThreadPool(_THREADS)
        self._names: dict[str, _Name] = {}

    def addresses_of(self, host: str, port: int, timeout_s: float) -> list[SocketAddress]:
        """Returns at least one address. An IP address needs no lookup. Raises OSError or green.TimedOut."""
        literal = literal_address(host, port)
        if literal is not None:
            return [literal]
        name = self._names.setdefault(host, _Name())
        if name.running is None:
            name.running, name.started_s = green.Future(), monotonic()
            green.spawn(self._refresh, host, name, name.running)
        wait_s = min(timeout_s, name.started_s + SLOW_S - monotonic()) if name.addresses else timeout_s
        try:
            name.running.wait(max(0.0, wait_s))
        except green.TimedOut:
            if not name.addresses:
                raise
        if not name.addresses:
            assert name.error is not None, "a lookup ends with addresses or an error"
            raise OSError(*name.error.args)
        return [SocketAddress(family, (address[0], port, *address[2:])) for family, address in name.addresses]

    def _refresh(self, host: str, name: _Name, running: green.Future) -> None:
        try:
            name.addresses = self._pool.run(self._look_up, host, 0)
        except OSError as error:
            name.error = error
            if error.errno == _socket.EAI_NONAME:
                name.addresses = []
        finally:
            name.running = None
            running.set()
