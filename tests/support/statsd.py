"""A StatsD server for tests: a UDP socket from which a test reads the metrics."""

import socket
from collections.abc import Iterator
from contextlib import contextmanager

PATIENCE_S = 30.0


class StatsdServer:
    """A listener on `port`. Each datagram is one event, with one line per metric."""

    def __init__(self) -> None:
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self._socket.bind(("127.0.0.1", 0))
        self._socket.settimeout(PATIENCE_S)
        self.port: int = self._socket.getsockname()[1]

    def event(self) -> dict[str, str]:
        """Returns the next datagram as name → value|unit."""
        lines = self._socket.recv(65536).decode().split("\n")
        return dict(line.split(":", 1) for line in lines)

    def until(self, wanted: str) -> str:
        """Returns the next value of a metric, and skips earlier events."""
        while True:
            found = self.event()
            if wanted in found:
                return found[wanted]

    def close(self) -> None:
        self._socket.close()


@contextmanager
def statsd_server() -> Iterator[StatsdServer]:
    server = StatsdServer()
    try:
        yield server
    finally:
        server.close()
