"""Connects to services outside the cluster over TCP or TLS, directly or through a forward proxy.

A connection pool dials with a Route. The external client creates one for http and one for https. Connections within the
cluster need only http/client/connecting.py.
"""

import ssl
from dataclasses import dataclass
from functools import partial

from objstore.http.client.connecting import connect_and_begin, connected
from objstore.http.client.errors import ConnectFailed, ConnectTimedOut, TlsRejected
from objstore.http.protocol.head import RESPONSE_LIMITS, HeadError, HeadScanner, head_bytes, parse_response
from objstore.http.status import HTTPStatus
from objstore.http.transport.stream import PeerStream, PlainStream
from objstore.http.transport.tls import TlsStream
from objstore.runtime.green import TimedOut, monotonic
from objstore.runtime.net.listen import format_address

_CONNECTION_LOST = (ssl.SSLEOFError, ssl.SSLSyscallError, ssl.SSLZeroReturnError)


@dataclass(frozen=True, slots=True)
class Route:
    """The way to reach a service.

    tls: The TLS context, or None for plain HTTP.
    proxy: The address of a forward proxy. With TLS it provides a tunnel (RFC 9110 9.3.6); without TLS it receives the
    requests themselves.
    """

    tls: ssl.SSLContext | None = None
    proxy: tuple[str, int] | None = None

    def dial(self, host: str, port: int, timeout_s: float) -> PeerStream:
        """Opens a connection and completes any TLS handshake, all within timeout_s. Raises ConnectFailed."""
        to = self.proxy or (host, port)
        if self.tls is None:
            return connected(*to, timeout_s)
        return connect_and_begin(partial(self._session, self.tls, host, port), *to, timeout_s)

    def _session(self, tls: ssl.SSLContext, host: str, port: int, plain: PlainStream, deadline: float) -> PeerStream:
        peer = format_address((host, port))
        timeout_s = deadline - monotonic()
        try:
            if self.proxy is not None:
                _tunnel(plain, peer, format_address(self.proxy), deadline)
            return start_tls(plain, tls, host, deadline)
        except TimedOut:
            plain.close()
            raise ConnectTimedOut(f"{peer}: no TLS session within {timeout_s:.2g} s") from None
        except OSError as error:
            plain.close()
            raise ConnectFailed(f"{peer}: {error.strerror or error}") from None
        except ConnectFailed as error:
            plain.close()
            raise type(error)(f"{peer}: {error}") from None
        except BaseException:
            plain.close()
            raise


def start_tls(plain: PlainStream, context: ssl.SSLContext, host: str, deadline: float) -> TlsStream:
    """Starts TLS on a connection to the server named host. After a failure, the caller must close the connection.

    Raises ConnectFailed with the reason, or TimedOut.
    """
    stream = TlsStream(plain, context, host)
    try:
        stream.perform_handshake(deadline)
    except OSError as error:
        is_rejected = isinstance(error, ssl.SSLError) and not isinstance(error, _CONNECTION_LOST)
        raise (TlsRejected if is_rejected else ConnectFailed)(_why(error)) from None
    return stream


def _why(error: OSError) -> str:
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"its certificate is not trusted: {error.verify_message}"
    if isinstance(error, ssl.SSLError):
        return f"no TLS session: {(error.reason or str(error)).lower().replace('_', ' ')}"
    return error.strerror or str(error)


def _tunnel(plain: PlainStream, peer: str, proxy: str, deadline: float) -> None:
    """Requests a tunnel to the peer from the forward proxy. Raises OSError, TimedOut or ConnectFailed."""
    plain.send(head_bytes(f"CONNECT {peer} HTTP/1.1", [("Host", peer)]), max(0.0, deadline - monotonic()))
    scanner = HeadScanner(RESPONSE_LIMITS)
    found = None
    try:
        while found is None:
            data = plain.recv(_RECEIVE_BYTES, max(0.0, deadline - monotonic()))
            if not data:
                raise ConnectFailed(f"{proxy}: the forward proxy closed the connection without a response")
            found = scanner.feed(data)
        head = parse_response(found[0], "CONNECT")
    except HeadError as error:
        raise ConnectFailed(f"{proxy}: the forward proxy's response is not HTTP: {error.reason}") from None
    if not HTTPStatus.OK <= head.status < HTTPStatus.MULTIPLE_CHOICES:
        raise ConnectFailed(f"{proxy}: the forward proxy refused a tunnel to {peer}: {head.status} {head.reason}")
    if found[1]:
        raise ConnectFailed(f"{proxy}: the forward proxy sent unexpected data before the TLS handshake with {peer}")


_RECEIVE_BYTES = 16384
