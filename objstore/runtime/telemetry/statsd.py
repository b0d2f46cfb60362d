"""Counters and timings, sent to a StatsD server over UDP without blocking.

A metric is `name:value|c` (a count) or `name:value|ms` (a time). The suffix `|@0.1` means that only one event in ten
was sent. The metrics of one event share a datagram, one per line. A datagram is dropped if the kernel does not accept
it immediately or no server listens, so that requests never depend on monitoring. Source: the StatsD protocol
(github.com/statsd/statsd, docs/metric_types.md).

If no server is configured, callers hold None instead of a Statsd, and check only for that.
"""

import random
import re
import socket
from collections.abc import Callable

DATAGRAM_BYTES_MAX = 1400
"""The largest datagram that is expected to cross any network without fragmentation."""
Metric = tuple[str, float, str]
"""A (name, value, unit) tuple, as counted() and timed() return it."""
_NOT_IN_A_NAME = re.compile(r"[^A-Za-z0-9_-]")


def name_part(text: str) -> str:
    """Sanitizes external text, such as a drive or method name, so that it forms exactly one part of a metric's name."""
    return _NOT_IN_A_NAME.sub("_", text)[:100]


class CannotResolve(Exception):
    """The StatsD server's host name cannot be resolved. The message gives the reason."""


class Statsd:
    """The StatsD sender of one process. Create it after the fork.

    prefix: The text before every name, without the dot, or "" for none.
    rate: The fraction of events that are sent, from 0 to 1.
    chance: Returns a random number from 0 to 1.
    """

    def __init__(
        self, host: str, port: int, prefix: str = "", rate: float = 1.0, chance: Callable[[], float] = random.random
    ) -> None:
        """Resolves the host name once, blocking, and keeps its first address. Raises CannotResolve."""
        try:
            family, kind, protocol, _, address = socket.getaddrinfo(host, port, type=socket.SOCK_DGRAM)[0]
        except (OSError, UnicodeError) as error:
            raise CannotResolve(f"log_statsd_host = {host!r}: {error}") from None
        self._prefix = f"{prefix}." if prefix else ""
        self._rate = rate
        self._rate_suffix = f"|@{rate:g}" if rate < 1 else ""
        self._chance = chance
        self._socket = socket.socket(family, kind, protocol)
        self._socket.setblocking(False)
        self._socket.connect(address)

    def event(self, *metrics: Metric) -> None:
        """Sends the metrics of one event. Never raises or blocks."""
        if self._rate < 1 and self._chance() >= self._rate:
            return
        datagram = b""
        for name, value, unit in metrics:
            line = f"{self._prefix}{name}:{value:.15g}|{unit}{self._rate_suffix}".encode("ascii", "replace")
            if datagram and len(datagram) + 1 + len(line) > DATAGRAM_BYTES_MAX:
                self._send(datagram)
                datagram = b""
            datagram = datagram + b"\n" + line if datagram else line
        if datagram:
            self._send(datagram)

    def __del__(self) -> None:
        # There is no socket if the host name could not be resolved.
        if hasattr(self, "_socket"):
            self._socket.close()

    def _send(self, datagram: bytes) -> None:
        try:
            self._socket.send(datagram)
        except OSError:
            # No server is listening, or the buffer is full. The event is dropped.
            return


def counted(name: str, amount: float = 1) -> Metric:
    return name, amount, "c"


def timed(name: str, seconds: float) -> Metric:
    return name, round(seconds * 1000, 4), "ms"
