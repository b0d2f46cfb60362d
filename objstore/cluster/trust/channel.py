"""One HTTP request to an agent, over TLS with a pinned certificate.

Nothing is sent until the peer's certificate has matched the known fingerprint. The calls use blocking sockets, so the
agent runs them in native threads and commands call them directly. Each request has an overall deadline, and each
response has a size limit. The response of an agent with another protocol number (core/wire/protocol.py) is never
returned.
"""

import socket
import ssl
import time
from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial

from objstore.client.errors import ChannelError
from objstore.client.exchange import CONNECT_S, BoundedResponse, exchange_once
from objstore.cluster.trust.certificate import client_context, is_pinned
from objstore.core.wire.protocol import OWN_PROTOCOL, PROTOCOL_HEADER, refusal_of_server
from objstore.http.status import HTTPStatus
from objstore.runtime.net.listen import format_address

RESPONSE_BYTES_MAX = 1 << 20


class WrongCertificate(ChannelError):
    """The server at the address is not the expected agent."""


class OtherProtocol(ChannelError):
    """The agent runs a release with another protocol number, or with none."""


@dataclass(frozen=True, slots=True)
class AgentPeer:
    """The address of an agent and the fingerprint of its certificate."""

    ip: str
    port: int
    fingerprint: str

    def __str__(self) -> str:
        return format_address((self.ip, self.port))


def exchange(
    peer: AgentPeer,
    method: str,
    target: str,
    headers: Mapping[str, str],
    body: bytes,
    *,
    timeout_s: float,
    answer_max: int = RESPONSE_BYTES_MAX,
) -> BoundedResponse:
    """Sends one request and returns the response, whose body may have `answer_max` bytes. Raises ChannelError."""
    address, deadline, secure = (peer.ip, peer.port), time.monotonic() + timeout_s, partial(_pinned, peer)
    stated = dict([OWN_PROTOCOL, *headers.items()])
    try:
        response = exchange_once(
            address, method, target, stated, body, deadline=deadline, body_max=answer_max, secure=secure
        )
    except TimeoutError:
        waited_s = timeout_s if time.monotonic() >= deadline else min(timeout_s, CONNECT_S)
        raise ChannelError(f"{peer}: no response within {waited_s:g} s") from None
    except ssl.SSLError as error:
        raise ChannelError(f"{peer}: is not a cluster agent ({error.reason or error})") from None
    except OSError as error:
        raise ChannelError(f"{peer}: {error.strerror or error}") from None
    theirs = response.headers.get(PROTOCOL_HEADER)
    # An agent's HTTP server states no number in its own errors.
    if (theirs or response.status < HTTPStatus.INTERNAL_SERVER_ERROR) and (reason := refusal_of_server(theirs)):
        raise OtherProtocol(f"{peer}: {reason}")
    return response


def _pinned(peer: AgentPeer, plain: socket.socket) -> ssl.SSLSocket:
    secure = client_context().wrap_socket(plain)
    if is_pinned(secure.getpeercert(binary_form=True), peer.fingerprint):
        return secure
    secure.close()
    raise WrongCertificate(
        f"{peer}: presented an unexpected certificate, so it is not the intended node; nothing was sent"
    )
