"""One HTTP request to an agent, over TLS with a pinned certificate.

Nothing is sent until the peer's certificate has matched the known fingerprint. The calls use blocking sockets, so the
agent runs them in native threads and commands call them directly. Each request has an overall deadline, and each
response has a size limit.
"""

from __future__ import annotations

import socket
import ssl
import time
from collections.abc import Mapping
from dataclasses import dataclass, field

from objstore.cluster.trust.certificate import client_context, is_pinned
from objstore.core.errors import DomainError
from objstore.http.protocol.head import RESPONSE_LIMITS, HeadError, HeadScanner, head_bytes, parse_response
from objstore.runtime.net.listen import format_address

RESPONSE_BYTES_MAX = 1 << 20
_CHUNK_BYTES = 65536


class ChannelError(DomainError):
    """A request to an agent failed. The message names the peer and the cause."""


class WrongCertificate(ChannelError):
    """The server at the address is not the expected agent."""


@dataclass(frozen=True, slots=True)
class AgentPeer:
    """The address of an agent and the fingerprint of its certificate."""

    ip: str
    port: int
    fingerprint: str

    def __str__(self) -> str:
        return format_address((self.ip, self.port))


@dataclass(frozen=True, slots=True)
class AgentResponse:
    """A response from an agent. `local_ip` is the local address of the connection."""

    status: int
    body: bytes
    local_ip: str
    headers: Mapping[str, str] = field(default_factory=dict)


def exchange(
    peer: AgentPeer,
    method: str,
    target: str,
    headers: Mapping[str, str],
    body: bytes,
    *,
    timeout_s: float,
    answer_max: int = RESPONSE_BYTES_MAX,
) -> AgentResponse:
    """Sends one request and returns the response, whose body may have `answer_max` bytes. Raises ChannelError."""
    deadline = time.monotonic() + timeout_s
    try:
        with socket.create_connection((peer.ip, peer.port), timeout_s) as plain:
            plain.settimeout(_remaining_s(deadline))
            with client_context().wrap_socket(plain) as secure:
                if not is_pinned(secure.getpeercert(binary_form=True), peer.fingerprint):
                    raise WrongCertificate(
                        f"{peer}: presented an unexpected certificate, so it is not the intended node; nothing was sent"
                    )
                head = [("Host", str(peer)), ("Connection", "close"), ("Content-Length", str(len(body)))]
                _send(secure, head_bytes(f"{method} {target} HTTP/1.1", [*head, *headers.items()]) + body, deadline)
                return read_response(secure, peer, deadline, answer_max)
    except TimeoutError:
        raise ChannelError(f"{peer}: no response within {timeout_s:g} s") from None
    except ssl.SSLError as error:
        raise ChannelError(f"{peer}: is not a cluster agent ({error.reason or error})") from None
    except OSError as error:
        raise ChannelError(f"{peer}: {error.strerror or error}") from None
    except HeadError as error:
        raise ChannelError(f"{peer}: the response is not valid HTTP ({error.reason})") from None


def _send(secure: ssl.SSLSocket, data: bytes, deadline: float) -> None:
    view = memoryview(data)
    try:
        while view:
            secure.settimeout(_remaining_s(deadline))
            view = view[secure.send(view[:_CHUNK_BYTES]) :]
    except (BrokenPipeError, ConnectionResetError, ssl.SSLEOFError, ssl.SSLZeroReturnError):
        # A peer may refuse a request before it has read a large body. Its response gives the reason, if it arrives.
        return


def read_response(sock: socket.socket, peer: object, deadline: float, most: int) -> AgentResponse:
    """Reads the response to a request that has been sent.

    peer: The name of the peer in error messages.
    deadline: A value of time.monotonic().
    most: The maximum size of the body in bytes.

    Raises ChannelError, HeadError or OSError.
    """
    scanner = HeadScanner(RESPONSE_LIMITS)
    found = None
    while found is None:
        found = scanner.feed(_received(sock, peer, deadline))
    head = parse_response(found[0], "GET")
    if head.length is None:
        raise ChannelError(f"{peer}: the response has no Content-Length")
    if head.length > most:
        raise ChannelError(f"{peer}: the response exceeds {most} bytes")
    pieces, size = [found[1]], len(found[1])
    while size < head.length:
        pieces.append(_received(sock, peer, deadline))
        size += len(pieces[-1])
    return AgentResponse(head.status, b"".join(pieces)[: head.length], str(sock.getsockname()[0]), head.headers)


def _received(sock: socket.socket, peer: object, deadline: float) -> bytes:
    # Set the timeout for every read. Otherwise a peer that trickles bytes could block the caller forever.
    sock.settimeout(_remaining_s(deadline))
    data = sock.recv(_CHUNK_BYTES)
    if not data:
        raise ChannelError(f"{peer}: the connection closed before the response was complete")
    return data


def _remaining_s(deadline: float) -> float:
    left_s = deadline - time.monotonic()
    if left_s <= 0:
        raise TimeoutError
    return left_s
