"""One connection to a memcached server, which speaks its text protocol on a green socket, with TLS if configured.

Every wait has a deadline. Any failure raises CacheError and leaves the connection unusable.

pymemcache 4.0 connects only to the first address of a name, and resolves it in a call that blocks all green threads.
Its timeout applies to each read instead of the response, and it fails a command on a connection that was closed while
idle.
"""

import socket
import ssl
import time
from collections.abc import Sequence

from objstore.runtime import green
from objstore.runtime.net.resolver import SocketAddress, addresses_of, with_deadlines

DEFAULT_PORT = 11211
_RECEIVE_BYTES = 65536
_LINE_BYTES = 2048


class CacheError(Exception):
    """A command failed: the server is unreachable or too slow, closed the connection, or sent an invalid response."""


class MemcachedConnection:
    def __init__(self, server: str, connect_timeout_s: float, timeout_s: float, tls: ssl.SSLContext | None) -> None:
        """Connects. Raises CacheError."""
        self._timeout_s = timeout_s
        self._buffer = bytearray()
        host, port = address_of(server)
        deadline = time.monotonic() + connect_timeout_s
        try:
            self._connect(addresses_of(host, port, connect_timeout_s), deadline, host, tls)
        except (OSError, green.TimedOut) as error:
            raise CacheError(f"{server}: cannot connect: {str(error) or 'timed out'}") from None

    def _connect(
        self, addresses: Sequence[SocketAddress], deadline: float, host: str, tls: ssl.SSLContext | None
    ) -> None:
        """Connects to the first address that accepts. Raises the last one's OSError, green.TimedOut or CacheError."""
        for address, turn_ends in with_deadlines(addresses, deadline):
            try:
                self._socket = _connected(address, turn_ends)
                if tls is not None:
                    self._secure(tls, host, turn_ends)
                return
            except OSError, green.TimedOut, CacheError:
                if address is addresses[-1]:
                    raise

    def exchange(self, request: bytes) -> bytes:
        """Sends a command and returns the first line of the response, without the line end."""
        self._deadline = time.monotonic() + self._timeout_s
        self._send(request)
        return self.line()

    def line(self) -> bytes:
        while (end := self._buffer.find(b"\r\n")) < 0:
            if len(self._buffer) > _LINE_BYTES:
                raise CacheError("a response line is too long")
            self._receive()
        line = bytes(self._buffer[:end])
        del self._buffer[: end + 2]
        return line

    def block(self, size: int) -> bytes:
        """Reads a value and the line end after it, and returns the value."""
        while len(self._buffer) < size + 2:
            self._receive()
        data = bytes(self._buffer[:size])
        if self._buffer[size : size + 2] != b"\r\n":
            raise CacheError("a value is longer than its announced size")
        del self._buffer[: size + 2]
        return data

    def close(self) -> None:
        self._socket.close()

    @property
    def is_idle(self) -> bool:
        """False if the server has closed the connection or sent unsolicited data."""
        if self._buffer:
            return False
        try:
            self._socket.recv(1)
        except BlockingIOError, ssl.SSLWantReadError:
            return True
        except OSError:
            return False
        return False

    def _send(self, data: bytes) -> None:
        view = memoryview(data)
        while view:
            try:
                view = view[self._socket.send(view) :]
            except BlockingIOError, ssl.SSLWantWriteError:
                self._wait(writing=True)
            except ssl.SSLWantReadError:
                self._wait(writing=False)
            except OSError as error:
                raise CacheError(f"cannot send: {error}") from None

    def _receive(self) -> None:
        while True:
            try:
                data = self._socket.recv(_RECEIVE_BYTES)
            except BlockingIOError, ssl.SSLWantReadError:
                self._wait(writing=False)
                continue
            except OSError as error:
                raise CacheError(f"cannot receive: {error}") from None
            if not data:
                raise CacheError("closed by the server")
            self._buffer += data
            return

    def _secure(self, tls: ssl.SSLContext, host: str, deadline: float) -> None:
        """Performs the TLS handshake. On failure, closes the socket and raises OSError or CacheError."""
        try:
            self._socket = tls.wrap_socket(self._socket, server_hostname=host, do_handshake_on_connect=False)
            self._handshake(deadline)
        except BaseException:
            self._socket.close()
            raise

    def _handshake(self, deadline: float) -> None:
        assert isinstance(self._socket, ssl.SSLSocket)
        self._deadline = deadline
        while True:
            try:
                self._socket.do_handshake()
                return
            except ssl.SSLWantReadError:
                self._wait(writing=False)
            except ssl.SSLWantWriteError:
                self._wait(writing=True)

    def _wait(self, writing: bool) -> None:
        left = self._deadline - time.monotonic()
        try:
            if left <= 0:
                raise green.TimedOut
            (green.wait_writable if writing else green.wait_readable)(self._socket.fileno(), left)
        except green.TimedOut:
            raise CacheError("timed out") from None


def address_of(server: str) -> tuple[str, int]:
    """Parses '10.0.0.1:11211', '[::1]:11211' or 'name' into (host, port). Raises ValueError."""
    if server.startswith("["):
        host, _, rest = server[1:].partition("]")
        port = rest.removeprefix(":")
    else:
        host, _, port = server.partition(":")
    if not host or not (port or str(DEFAULT_PORT)).isdigit():
        raise ValueError(f"{server!r}: expected host:port")
    return host, int(port or DEFAULT_PORT)


def _connected(to: SocketAddress, deadline: float) -> socket.socket:
    """Returns a connected socket. Raises OSError or green.TimedOut."""
    sock = socket.socket(to.family, socket.SOCK_STREAM)
    try:
        sock.setblocking(False)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        code = sock.connect_ex(to.address)
        if code:
            green.wait_writable(sock.fileno(), max(0.0, deadline - time.monotonic()))
            code = sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
            if code:
                raise OSError(code, "connect failed")
    except BaseException:
        sock.close()
        raise
    return sock
