"""Detection of ring addresses at which the wrong server responds (http/client/peer_identity.py), for `objstore
status`."""

import random
import time
from collections.abc import Collection
from functools import partial

from objstore.client.errors import ChannelError
from objstore.client.exchange import exchange_once
from objstore.cluster.fan_out import call_each
from objstore.http.client.errors import PeerError
from objstore.http.client.peer_identity import ClusterIdentity, ProbeResponse
from objstore.runtime.net.listen import Address

_RESPONSE_BYTES_MAX = 1 << 16


def wrong_servers(identity: ClusterIdentity, addresses: Collection[Address], timeout_s: float) -> dict[Address, str]:
    """Returns the reason for each wrong server, by address. Blocks for `timeout_s` at most, and omits unresponsive
    servers."""
    deadline_s = time.monotonic() + timeout_s

    def reason_of(address: Address) -> str | None:
        try:
            return identity.probe(partial(_send, identity, address, deadline_s))
        except PeerError:
            return None

    # The time may not suffice for all servers of a large cluster, so each run begins with others.
    found = call_each(reason_of, random.sample(list(addresses), len(addresses)), timeout_s)
    return {address: reason for address, reason in sorted(found.items()) if reason}


def _send(identity: ClusterIdentity, address: Address, deadline_s: float, method: str, path: str) -> ProbeResponse:
    headers = dict([identity.header(address)])
    try:
        response = exchange_once(address, method, path, headers, deadline=deadline_s, body_max=_RESPONSE_BYTES_MAX)
    except (OSError, ChannelError) as error:
        raise PeerError(str(error)) from None
    return ProbeResponse(response.status, response.headers, response.body)
