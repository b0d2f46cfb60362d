"""A real HTTP server on loopback in this process's hub, and a raw socket client with byte-level control."""

import contextlib
import logging
import socket
from collections.abc import Iterator
from types import ModuleType

import pytest

from objstore.http.server.limits import ServerLimits
from objstore.http.server.listener import Server
from objstore.http.wsgi.environ import WSGIApp
from objstore.runtime import green
from objstore.runtime.net.resolver import SocketAddress

PATIENCE_S = 20.0
"""The timeout of every wait. It is a bound for busy machines, not an expected duration."""


class LogLines(logging.Handler):
    """A log handler that collects messages as text."""

    def __init__(self) -> None:
        super().__init__()
        self.lines: list[str] = []

    def emit(self, record: logging.LogRecord) -> None:
        self.lines.append(record.getMessage())


class RunningServer:
    """A running server with its host, port and log lines."""

    def __init__(self, server: Server, listener: socket.socket, log: LogLines) -> None:
        self.server = server
        self.host, self.port = listener.getsockname()[:2]
        self.log = log

    def connect(self) -> RawClient:
        return RawClient(self.host, self.port)

    def exchange(self, data: bytes, timeout_s: float = PATIENCE_S) -> bytes:
        """Sends the bytes, closes the sending side, and returns everything received until the server closes."""
        with self.connect() as client:
            client.send(data)
            client.finish()
            return client.read_to_end(timeout_s)


class RawClient:
    """A green socket that sends exactly the given bytes."""

    def __init__(self, host: str, port: int) -> None:
        self.socket = socket.socket()
        self.socket.setblocking(False)
        self.socket.connect_ex((host, port))
        green.wait_writable(self.socket.fileno(), 5)

    def __enter__(self) -> RawClient:
        return self

    def __exit__(self, *_: object) -> None:
        self.socket.close()

    def send(self, data: bytes, timeout_s: float = PATIENCE_S) -> None:
        view = memoryview(data)
        while view:
            try:
                view = view[self.socket.send(view) :]
            except BlockingIOError:
                green.wait_writable(self.socket.fileno(), timeout_s)

    def finish(self) -> None:
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_WR)

    def read(self, timeout_s: float = PATIENCE_S) -> bytes:
        """Returns the next bytes, or b"" if the server has closed or reset the connection."""
        while True:
            try:
                return self.socket.recv(65536)
            except BlockingIOError:
                green.wait_readable(self.socket.fileno(), timeout_s)
            except ConnectionResetError:
                return b""

    def read_until(self, end: bytes, timeout_s: float = PATIENCE_S) -> bytes:
        data = b""
        while end not in data:
            piece = self.read(timeout_s)
            if not piece:
                break
            data += piece
        return data

    def read_to_end(self, timeout_s: float = PATIENCE_S) -> bytes:
        return b"".join(iter(lambda: self.read(timeout_s), b""))


@contextlib.contextmanager
def running_server(app: WSGIApp, limits: ServerLimits | None = None, **kwargs: object) -> Iterator[RunningServer]:
    listener = socket.create_server(("127.0.0.1", 0), backlog=1024)
    log = LogLines()
    logger = logging.Logger("test-server")
    logger.addHandler(log)
    server = Server(listener, app, limits=limits, logger=logger, **kwargs)
    task = green.spawn(server.serve)
    try:
        yield RunningServer(server, listener, log)
    finally:
        server.drain(0.05)
        task.join()
        listener.close()


@contextlib.contextmanager
def unanswering_address() -> Iterator[tuple[str, int]]:
    """Yields an address that neither accepts nor refuses connections, like a host that is down. Its backlog is full."""
    listener = socket.create_server(("127.0.0.1", 0), backlog=0)
    fillers = [socket.socket() for _ in range(4)]
    try:
        for filler in fillers:
            filler.setblocking(False)
            filler.connect_ex(listener.getsockname())
        yield listener.getsockname()
    finally:
        for each in [*fillers, listener]:
            each.close()


def stand_for(monkeypatch: pytest.MonkeyPatch, module: ModuleType, *addresses: tuple[str, int]) -> None:
    """Makes every name that a module looks up resolve to these addresses."""
    found = [SocketAddress(socket.AF_INET, address) for address in addresses]
    monkeypatch.setattr(module, "addresses_of", lambda host, port, timeout_s: found)


def wait_until(condition, timeout_s: float = PATIENCE_S) -> None:
    """Runs the hub until a condition holds."""
    end = green.monotonic() + timeout_s
    while not condition():
        assert green.monotonic() < end, "the condition did not come true in time"
        green.sleep(0.005)
