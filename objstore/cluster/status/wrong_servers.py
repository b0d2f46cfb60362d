"""Detection of ring addresses at which the wrong server responds (http/client/peer_identity.py), for `objstore
status`."""

from __future__ import annotations

import time
from collections.abc import Collection, Sequence
from functools import partial

from objstore.client.errors import ChannelError
from objstore.client.exchange import exchange_once
from objstore.http.client.errors import PeerError
from objstore.http.client.peer_identity import ClusterIdentity, ProbeResponse
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.net.listen import Address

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
    headers = dict([identity.header(address)])
    try:
        response = exchange_once(address, method, path, headers, deadline=deadline_s, body_max=_RESPONSE_BYTES_MAX)
    except (OSError, ChannelError) as error:
        raise PeerError(str(error)) from None
    return ProbeResponse(response.status, response.headers, response.body)
