"""A pool of persistent connections to a cluster. Each connection is used by one thread at a time.

exchange.py says why this is not urllib3.
"""

import http.client
import socket
import ssl
import threading
import time
from contextlib import suppress
from dataclasses import dataclass
from urllib.parse import urlsplit

from objstore.client.errors import ClientError, Stopped
from objstore.runtime.net.client_tls import client_context

TIMEOUT_S = 60.0
"""The timeout of each socket operation, not of a whole request."""
_BLOCK_BYTES = 256 << 10
RECENT_S = 0.1
"""A connection that has been idle for less is reused without a check. The pause before a retry is longer."""
IDLE_MAX_S = 120.0
"""A firewall may forget an idle connection without telling either end."""

# A response with 90 metadata items and the usual headers exceeds http.client's default limit of 100 headers.
setattr(http.client, "_MAXHEADERS", 1000)  # noqa: B010 - the type checker does not know this attribute.


@dataclass(frozen=True, slots=True)
class TlsTrust:
    """The TLS trust settings.

    ca_file: The certificates to trust instead of those of the system.
    is_insecure: Accepts any certificate.
    local_name: A host name and the address to connect to for it, so that a local server is reached without DNS.
    """

    ca_file: str = ""
    is_insecure: bool = False
    local_name: tuple[str, str] = ("", "")

    def context(self) -> ssl.SSLContext:
        """Returns a TLS context with these settings. Raises ClientError."""
        try:
            return client_context(self.ca_file or None, is_insecure=self.is_insecure)
        except OSError as error:
            raise ClientError(f"{self.ca_file}: cannot read PEM certificates from this file ({error})") from None


class Connections:
    """A thread-safe connection pool. After abort(), nothing more is sent and every waiting thread gets an error."""

    def __init__(self, trust: TlsTrust, timeout_s: float = TIMEOUT_S) -> None:
        self._trust = trust
        self._timeout_s = timeout_s
        self._lock = threading.Lock()
        self._idle: dict[tuple[str, str], list[tuple[http.client.HTTPConnection, float]]] = {}
        self._in_use: dict[http.client.HTTPConnection, tuple[str, str]] = {}
        self._context: ssl.SSLContext | None = None
        self._is_aborted = False

    def take(self, url: str) -> http.client.HTTPConnection:
        """Returns a connection to a URL's host for one exchange. It connects on first use.

        The caller must pass it to keep() or drop() afterwards. Raises ClientError for an invalid URL.
        """
        key = _address(url)
        with self._lock:
            if self._is_aborted:
                raise Stopped
            idle = self._idle.get(key)
            connection, since_s = idle.pop() if idle else (self._create(*key), 0.0)
            self._in_use[connection] = key
        idle_s = time.monotonic() - since_s
        if connection.sock and idle_s >= RECENT_S and (idle_s >= IDLE_MAX_S or not _is_silent(connection.sock)):
            connection.close()  # The next request connects again.
        return connection

    def keep(self, connection: http.client.HTTPConnection) -> None:
        """Returns a connection to the pool after a complete exchange."""
        with self._lock:
            self._idle.setdefault(self._in_use.pop(connection), []).append((connection, time.monotonic()))

    def drop(self, connection: http.client.HTTPConnection) -> None:
        """Closes a connection, which aborts any exchange in progress on it."""
        connection.close()
        with self._lock:
            self._in_use.pop(connection, None)

    def _create(self, scheme: str, address: str) -> http.client.HTTPConnection:
        if scheme == "http":
            return http.client.HTTPConnection(address, timeout=self._timeout_s, blocksize=_BLOCK_BYTES)
        if self._context is None:
            self._context = self._trust.context()
        return _TlsConnection(address, self._timeout_s, self._context, self._trust.local_name)

    def abort(self) -> None:
        """Aborts all connections that are in use. May be called from any thread."""
        with self._lock:
            self._is_aborted = True
            for connection in self._in_use:
                sock: socket.socket | None = connection.sock
                if sock is not None:
                    with suppress(OSError):
                        sock.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        """Closes the idle connections. Call this when no thread uses the pool any more."""
        for connections in self._idle.values():
            for connection, _ in connections:
                connection.close()
        self._idle.clear()


class _TlsConnection(http.client.HTTPConnection):
    """An HTTPS connection whose close() closes the socket even if the handshake has failed."""

    default_port = http.client.HTTPS_PORT

    def __init__(self, address: str, timeout_s: float, context: ssl.SSLContext, local_name: tuple[str, str]) -> None:
        super().__init__(address, timeout=timeout_s, blocksize=_BLOCK_BYTES)
        self._tls = context
        self._dialled_host = local_name[1] if self.host == local_name[0] else self.host

    def connect(self) -> None:
        self.sock = socket.create_connection((self._dialled_host, self.port), self.timeout)
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        wrapped = self._tls.wrap_socket(self.sock, server_hostname=self.host, do_handshake_on_connect=False)
        self.sock = wrapped
        try:
            wrapped.do_handshake()
        except OSError:
            self.close()  # exchange() would otherwise wait for the response to a request that was never sent.
            raise


def _is_silent(sock: socket.socket) -> bool:
    """Returns whether the peer of an idle connection has neither closed it nor sent anything, such as a 408."""
    timeout_s = sock.gettimeout()
    try:
        sock.settimeout(0)
        sock.recv(1)
    except BlockingIOError, ssl.SSLWantReadError:
        sock.settimeout(timeout_s)
        return True
    except OSError:
        return False
    return False


def _address(url: str) -> tuple[str, str]:
    """Returns the scheme and the host:port of a URL."""
    try:
        parts = urlsplit(url)
        if parts.scheme in ("http", "https") and parts.hostname and (parts.port or 1):
            return parts.scheme, parts.netloc.rpartition("@")[2]
    except ValueError:
        pass
    raise ClientError(f"{url}: expected a URL that begins with http:// or https://")
