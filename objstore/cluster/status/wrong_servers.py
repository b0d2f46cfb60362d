"""Detection of ring addresses at which the wrong server responds (http/client/peer_identity.py), for `objstore
status`."""

from __future__ import annotations

import socket
import time
from collections.abc import Collection, Sequence
from functools import partial

from objstore.cluster.trust.channel import ChannelError, read_response
from objstore.http.client.errors import PeerError
from objstore.http.client.peer_identity import ClusterIdentity, ProbeResponse
from objstore.http.protocol.head import HeadError, head_bytes
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.net.listen import Address, format_address

_AT_ONCE = 32
_RESPONSE_BYTES_MAX = 1 << 16


def wrong_servers(identity: ClusterIdentity, addresses: Collection[Address], timeout_s: float) -> dict[Address, str]:
    """Returns the reason for each wrong server, by address. Blocks for `timeout_s` at most, and omits unresponsive
    servers."""
    ordered, deadline_s = sorted(addresses), time.monotonic() + timeout_s
    found: dict[Address, str] = {}

    def visit(group: Sequence[Address]) -> None:
        for address in group:
            try:
                reason = identity.probe(partial(_send, identity, address, deadline_s))
            except PeerError:
                continue
            if reason:
                found[address] = reason

    starts = range(min(_AT_ONCE, len(ordered)))
    call_with_timeout({start: partial(visit, ordered[start::_AT_ONCE]) for start in starts}, timeout_s)
    return dict(sorted(found.copy().items()))


def _send(identity: ClusterIdentity, address: Address, deadline_s: float, method: str, path: str) -> ProbeResponse:
    headers = [
        ("Host", format_address(address)),
        ("Connection", "close"),
        ("Content-Length", "0"),
        identity.header(address),
    ]
    try:
        with socket.create_connection(address, max(0.001, deadline_s - time.monotonic())) as sock:
            sock.sendall(head_bytes(f"{method} {path} HTTP/1.1", headers))
            response = read_response(sock, format_address(address), deadline_s, _RESPONSE_BYTES_MAX)
    except (OSError, ChannelError, HeadError) as error:
        raise PeerError(str(error)) from None
    return ProbeResponse(response.status, response.headers, response.body)
