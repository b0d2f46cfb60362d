"""The HTTP/1.1 client for services outside the cluster, such as Keystone, a key manager or another cluster's proxy.

It serves http:// and https:// URLs with the same connections as the internal client (http/client/api.py), so it blocks
only green threads. TLS verifies the server's name and certificate, and idle connections are reused. Redirects are
returned and never followed. Every wait has a deadline, and every buffered response has a size limit.

A failure raises a ServiceError that names the method and the URL, but never the URL's query.
"""

import ssl
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field

from objstore.core.errors import DomainError
from objstore.http.client.connection import PeerConnection
from objstore.http.client.dial import Route
from objstore.http.client.errors import BadResponse, ConnectFailed, PeerBroken, PeerError, PeerTimedOut, TlsRejected
from objstore.http.client.pool import ConnectionPool
from objstore.http.client.service_url import ServiceUrl, parse_url
from objstore.http.protocol.head import ResponseHead
from objstore.http.status import HTTPStatus
from objstore.runtime import green
from objstore.runtime.green import TimedOut
from objstore.runtime.net.client_tls import client_context

Headers = Iterable[tuple[str, str]]
_INTERIM_AT_MOST = 8
_IDLE_PER_ADDRESS = 8
_IDLE_S = 10.0
"""Other servers close idle connections early, so a longer wait would race with their close."""
_BLOCK_BYTES = 65536
_DRAIN_BYTES, _DRAIN_S = 1 << 20, 0.5
_IDEMPOTENT = frozenset(("GET", "HEAD", "PUT", "DELETE", "OPTIONS"))
"""The idempotent methods (RFC 9110 9.2.2). Such a request is repeated if an idle connection proves dead."""


class ServiceError(DomainError):
    """A request to a service outside the cluster failed."""


class ServiceUnreachable(ServiceError):
    """The request was not sent: the connection was refused or timed out, or the name or certificate was not valid."""


class ServiceMisconfigured(ServiceUnreachable):
    """The URL is invalid, or the TLS settings do not fit the service. Repeating the request does not help."""


class ServiceTimedOut(ServiceError):
    """The service missed a deadline. It may have executed the request."""


class ServiceBroken(ServiceError):
    """The service closed or reset the connection during the exchange. It may have executed the request."""


class BadServiceResponse(ServiceError):
    """The response is not valid HTTP or exceeds the size limit."""


@dataclass(frozen=True, slots=True)
class ServiceTrust:
    """The TLS settings for connections to a service.

    ca_file: A PEM file of certificate authorities. None selects the system's.
    is_insecure: Whether to skip the verification of the server.
    cert_file, key_file: The client certificate, for servers that request one. cert_file may include the key.
    """

    ca_file: str | None = None
    is_insecure: bool = False
    cert_file: str | None = None
    key_file: str | None = None

    def context(self) -> ssl.SSLContext:
        """Builds the TLS context. Raises ValueError if a file cannot be used."""
        try:
            context = client_context(
                self.ca_file, is_insecure=self.is_insecure, cert_file=self.cert_file, key_file=self.key_file
            )
        except OSError as error:
            files = ", ".join(name for name in (self.ca_file, self.cert_file, self.key_file) if name)
            raise ValueError(f"{files}: cannot be used for TLS: {error.strerror or error}") from None
        context.set_alpn_protocols(["http/1.1"])
        return context


@dataclass(frozen=True, slots=True)
class ServiceResponse:
    """A complete response. headers has lower-case names, and repeated headers are joined by commas."""

    status: int
    reason: str
    headers: dict[str, str]
    body: bytes = field(repr=False)


class ServiceClient:
    """A client for any URL, for green threads only. Each consumer has its own, with its own trust and timeouts."""

    def __init__(
        self,
        *,
        trust: ServiceTrust | None = None,
        proxy: tuple[str, int] | None = None,
        connect_timeout_s: float = 5.0,
        timeout_s: float = 10.0,
    ) -> None:
        """Configures the client. Raises ValueError if a file in trust cannot be used.

        proxy: The result of proxy_address().
        timeout_s: The limit for each wait: for progress in sending, for the head, and for more of the body.
        """
        self._trust = trust or ServiceTrust()
        self._proxy = proxy
        self._connect_timeout_s = connect_timeout_s
        self._timeout_s = timeout_s
        self._plain = self._pool(None)
        # The system's many authorities are loaded for the first https:// request. Configured files are checked now.
        self._secure = self._pool(self._trust.context()) if trust not in (None, ServiceTrust()) else None

    def request(
        self,
        method: str,
        url: str,
        headers: Headers = (),
        body: bytes = b"",
        *,
        limit_bytes: int = 1 << 20,
        deadline_s: float | None = None,
    ) -> ServiceResponse:
        """Performs one exchange and returns the response, whatever its status. Raises ServiceError.

        limit_bytes: The maximum size of the response's body.
        deadline_s: The limit for the whole exchange, including the connection. The default is three times timeout_s.
        """
        seconds = 3 * self._timeout_s if deadline_s is None else deadline_s
        target = _parsed(url)
        try:
            with green.deadline(seconds), self._opened(method, target, headers, body, len(body)) as response:
                return ServiceResponse(
                    response.status, response.reason, response.headers, response.read_all(limit_bytes)
                )
        except TimedOut:
            raise ServiceTimedOut(f"{method} {target.loggable}: no complete response within {seconds:g} s") from None

    def status_of(self, method: str, url: str, headers: Headers, body: bytes, *, deadline_s: float) -> int:
        """Performs one exchange and returns the status, whatever the body that follows it. Raises ServiceError.

        deadline_s: The limit for the time until the status has arrived, including the connection.
        """
        target = _parsed(url)
        try:
            with green.deadline(deadline_s):
                response = self._opened(method, target, headers, body, len(body))
        except TimedOut:
            raise ServiceTimedOut(f"{method} {target.loggable}: no response within {deadline_s:g} s") from None
        # Closing a connection with unread data resets it, which a service may take for a cancelled request.
        with response, suppress(ServiceError, TimedOut), green.deadline(_DRAIN_S):
            response.read_all(_DRAIN_BYTES)
        return response.status

    def open(
        self,
        method: str,
        url: str,
        headers: Headers = (),
        body: bytes | Iterable[bytes] = b"",
        length: int | None = None,
    ) -> StreamedServiceResponse:
        """Sends a request and returns a response whose body is streamed. The caller closes it; it is a context manager.

        body: Bytes, or blocks of bytes that total `length`.

        If the service responds before it has the whole body, sending stops and that response is returned. An exception
        from the blocks propagates, and the service sees a truncated request. Raises ServiceError, or ValueError if the
        blocks have a different length.
        """
        if length is None:
            assert isinstance(body, bytes), "the length of blocks has to be known"
            length = len(body)
        return self._opened(method, _parsed(url), headers, body, length)

    def close(self) -> None:
        """Closes the idle connections."""
        self._plain.close()
        if self._secure is not None:
            self._secure.close()

    def _pool(self, context: ssl.SSLContext | None) -> ConnectionPool:
        return ConnectionPool(Route(context, self._proxy).dial, _IDLE_PER_ADDRESS, _IDLE_S)

    def _pool_for(self, url: ServiceUrl) -> ConnectionPool:
        if url.scheme == "http":
            return self._plain
        if self._secure is None:
            self._secure = self._pool(self._trust.context())
        return self._secure

    def _opened(
        self, method: str, url: ServiceUrl, headers: Headers, body: bytes | Iterable[bytes], length: int
    ) -> StreamedServiceResponse:
        exchange = _Exchange(method, url, self._target(url), headers, body, length, self._timeout_s)
        pool = self._pool_for(url)
        try:
            if method in _IDEMPOTENT:
                connection = pool.connect(url.host, url.port, self._connect_timeout_s)
                try:
                    return exchange.run(connection)
                except PeerBroken:
                    if not connection.is_reused or connection.has_answer_begun or exchange.has_begun_blocks:
                        raise
            return exchange.run(pool.connect_new(url.host, url.port, self._connect_timeout_s))
        except PeerError as error:
            raise _service_error(f"{method} {url.loggable}", error) from None

    def _target(self, url: ServiceUrl) -> str:
        return str(url) if self._proxy is not None and url.scheme == "http" else url.target


class _Exchange:
    """An outgoing request. Once has_begun_blocks is true, its body cannot be sent again."""

    def __init__(
        self,
        method: str,
        url: ServiceUrl,
        target: str,
        headers: Headers,
        body: bytes | Iterable[bytes],
        length: int,
        timeout_s: float,
    ) -> None:
        self._what = f"{method} {url.loggable}"
        self._method = method
        self._target = target
        self._body = body
        self._length = length
        self._timeout_s = timeout_s
        self._headers = [("Host", url.authority), *headers]
        if length or method in ("PUT", "POST", "PATCH"):
            self._headers.append(("Content-Length", str(length)))
        self.has_begun_blocks = False

    def run(self, connection: PeerConnection) -> StreamedServiceResponse:
        """Sends the request. On PeerError, ValueError or an exception from the blocks, it closes the connection."""
        try:
            head = self._send_and_read_head(connection)
        except BaseException:
            connection.close()
            raise
        return StreamedServiceResponse(connection, head, self._what, self._timeout_s)

    def _send_and_read_head(self, connection: PeerConnection) -> ResponseHead:
        whole = self._body if isinstance(self._body, bytes) else b""
        connection.send_request(self._method, self._target, self._headers, whole, timeout_s=self._timeout_s)
        early = None if isinstance(self._body, bytes) else self._send_blocks(connection, self._body)
        if early is not None:
            return early
        for _ in range(_INTERIM_AT_MOST):
            head = connection.read_head(self._timeout_s)
            if head.status >= HTTPStatus.OK:
                return head
        raise BadResponse(f"more than {_INTERIM_AT_MOST} interim responses")

    def _send_blocks(self, connection: PeerConnection, blocks: Iterable[bytes]) -> ResponseHead | None:
        """Sends the whole body and returns None, or returns the response that arrived before the end."""
        left = self._length
        for block in blocks:
            self.has_begun_blocks = True
            left -= len(block)
            if left < 0:
                raise ValueError(f"{self._what}: the body is longer than the declared {self._length} bytes")
            try:
                connection.send(block, self._timeout_s)
            except PeerBroken, PeerTimedOut:
                # The service may have sent a refusal before it stopped reading.
                early = _final(connection)
                if early is None:
                    raise
                return early
            early = _final(connection) if left else None
            if early is not None:
                return early
        if left:
            raise ValueError(f"{self._what}: the body is {left} bytes shorter than the declared {self._length}")
        return None


def _final(connection: PeerConnection) -> ResponseHead | None:
    """Returns the head of the final response if it has already arrived."""
    for _ in range(_INTERIM_AT_MOST):
        head = connection.try_read_head()
        if head is None or head.status >= HTTPStatus.OK:
            return head
    raise BadResponse(f"more than {_INTERIM_AT_MOST} interim responses")


class StreamedServiceResponse:
    """A response whose body has not been read yet. Its connection is reused only if the body is read to its end.

    headers: The values by lower-case name. Repeated headers are joined by commas.
    length: The size of the body in bytes, or None if it is unknown.
    """

    def __init__(self, connection: PeerConnection, head: ResponseHead, what: str, timeout_s: float) -> None:
        self.status = head.status
        self.reason = head.reason
        self.headers = head.headers
        self.length = head.length
        self._connection = connection
        self._what = what
        self._timeout_s = timeout_s

    def __enter__(self) -> StreamedServiceResponse:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def read_some(self, size: int = _BLOCK_BYTES) -> bytes:
        """Returns the available bytes, at least one. Only the end of the body yields b"". Raises ServiceError."""
        try:
            return self._connection.read_some(size, self._timeout_s)
        except PeerError as error:
            raise _service_error(self._what, error) from None

    def read_all(self, limit_bytes: int) -> bytes:
        """Returns the rest of the body. Raises ServiceError, in particular BadServiceResponse above limit_bytes."""
        try:
            return self._connection.read_all(limit_bytes, self._timeout_s)
        except PeerError as error:
            raise _service_error(self._what, error) from None

    def __iter__(self) -> Iterator[bytes]:
        while block := self.read_some():
            yield block

    def close(self) -> None:
        self._connection.release()


def proxy_address(url: str) -> tuple[str, int]:
    """Returns the address of a forward proxy that is given as http://host:port. Raises ValueError."""
    parsed = parse_url(url)
    if parsed.scheme != "http" or parsed.target != "/":
        raise ValueError("a forward proxy must be given as http://host:port")
    return parsed.host, parsed.port


def _parsed(url: str) -> ServiceUrl:
    try:
        return parse_url(url)
    except ValueError as error:
        raise ServiceMisconfigured(f"not a usable URL: {error}") from None


def _service_error(what: str, error: PeerError) -> ServiceError:
    for kind, ours in _KINDS:
        if isinstance(error, kind):
            return ours(f"{what}: {error}")
    return ServiceError(f"{what}: {error}")


_KINDS: tuple[tuple[type[PeerError], type[ServiceError]], ...] = (
    (TlsRejected, ServiceMisconfigured),
    (ConnectFailed, ServiceUnreachable),
    (PeerTimedOut, ServiceTimedOut),
    (PeerBroken, ServiceBroken),
    (BadResponse, BadServiceResponse),
)
