"""Tracks unresponsive servers, which are skipped from a timeout until they respond again.

A frozen process still accepts connections, so every request to it waits for its whole timeout. A caller reports a
timeout with note_timeout(). is_unresponsive() is then true until the server responds to an OPTIONS probe, which a green
thread sends at once. A server that was merely slow is trusted again within milliseconds, and a frozen one as soon as it
resumes. No client waits for the probe.

Servers on one node often freeze together, and each would cost a request its timeout. While one server of a group is
unresponsive, the others are therefore suspected: the first request for one of them goes elsewhere and triggers a probe.
A server that responds is trusted regardless of its group.

A server that has responded to a probe a moment ago is slow rather than frozen. It is skipped like any other, but a
request that cannot do without it grants it the whole timeout.
"""

import logging
import math
from collections.abc import Callable, Hashable
from functools import partial

from objstore.http.client.api import request
from objstore.http.client.errors import ConnectTimedOut, PeerError, PeerTimedOut
from objstore.http.client.peer_identity import ClusterIdentity
from objstore.http.client.pool import ConnectionPool
from objstore.runtime import green
from objstore.runtime.concurrency.running_time import running_s

Address = tuple[str, int]
ProbeFunction = Callable[[Address], bool]
"""Probes a server and returns False if the probe timed out. Raises no exception."""

LAPSE_S = 60.0
"""After this time, requests try an unresponsive server again, as with error limiting, in case the probe was lost."""
PROBE_TIMEOUT_S = 5.0
"""The timeout of one probe, on one connection."""
PAUSE_S = 0.5
SLOW_S = 10.0
"""For this long after it has responded to a probe, a server that misses a deadline does not count as frozen."""
_REPLY_BYTES = 65536
_log = logging.getLogger("objstore.peers")


def options(identity: ClusterIdentity, address: Address) -> bool:
    """Probes with OPTIONS /.

    A refused or broken connection counts as a response, because it costs no time.
    """
    host, port = address
    named = f"[{host}]" if ":" in host else host
    headers = [("Host", f"{named}:{port}"), ("Connection", "close"), ("Content-Length", "0")]
    try:
        request(
            ConnectionPool(identity), host, port, "OPTIONS", "/", headers,
            connect_timeout_s=PROBE_TIMEOUT_S, timeout_s=PROBE_TIMEOUT_S, max_body_bytes=_REPLY_BYTES,
        )  # fmt: skip
    except ConnectTimedOut, PeerTimedOut:
        return False
    except PeerError:
        return True
    return True


class UnresponsiveServers:
    """The unresponsive servers of a process. Each probe thread ends when its server responds, or after lapse_s."""

    def __init__(self, answers: ProbeFunction, lapse_s: float = LAPSE_S) -> None:
        self._probe = answers
        self._lapse_s = lapse_s
        self._groups: dict[Address, Hashable] = {}
        self._cleared: dict[Hashable, set[Address]] = {}
        self._slow_until_s: dict[Address, float] = {}
        self._frozen: set[Address] = set()

    @classmethod
    def of(cls, identity: ClusterIdentity) -> UnresponsiveServers:
        return cls(partial(options, identity))

    def note_timeout(self, address: Address, group: Hashable = None) -> bool:
        """Records a timeout. Returns True for the first one since the server last responded.

        group: Identifies the servers that are likely to freeze with this one; None if there are none.
        """
        if address in self._groups:
            return False
        self._suspect(address, group)
        return True

    @property
    def is_empty(self) -> bool:
        """Whether no server is unresponsive, which is nearly always the case."""
        return not self._groups

    def has_timed_out(self, address: Address) -> bool:
        """Returns whether a probe of the server is outstanding, and it has not responded to one lately."""
        return address in self._groups and running_s() >= self._slow_until_s.get(address, -math.inf)

    def is_frozen(self, address: Address) -> bool:
        """Returns whether a whole probe of the server has timed out, and it has not responded since."""
        return address in self._frozen

    def is_unresponsive(self, address: Address, group: Hashable = None) -> bool:
        """Returns whether to skip the server for now."""
        if address in self._groups:
            return True
        cleared = self._cleared.get(group) if group is not None else None
        if cleared is None or address in cleared:
            return False
        self._suspect(address, group)
        return True

    def _suspect(self, address: Address, group: Hashable) -> None:
        self._groups[address] = group
        if group is not None:
            self._cleared.setdefault(group, set()).discard(address)
        green.spawn(self._run_probes, address)

    def _run_probes(self, address: Address) -> None:
        lapse_at_s = green.monotonic() + self._lapse_s
        has_responded = False
        try:
            while not (has_responded := self._probe(address)) and green.monotonic() < lapse_at_s:
                self._frozen.add(address)
                green.sleep(PAUSE_S)
        finally:
            self._trust(address)
        if has_responded:
            self._slow_until_s[address] = running_s() + SLOW_S
        else:
            _log.warning("peer=%s:%d unresponsive for %.0f s; requests will try it again", *address, self._lapse_s)

    def _trust(self, address: Address) -> None:
        self._frozen.discard(address)
        group = self._groups.pop(address)
        if group is None:
            return
        if group in self._groups.values():
            self._cleared[group].add(address)
        else:
            del self._cleared[group]
