"""Sends an upload's claim on a quota (core/wire/quota_claim.py) to the servers of all primaries of a container.

Each server puts the claims into an order of its own. The largest sums count, so it suffices that one server has seen
all live claims. The others may have restarted, or may have missed some.
"""

import secrets
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial

from objstore.backend.peers.exchange import BackendRequest, wait_for_completed
from objstore.core.errors import BadRequest
from objstore.core.http.headers import title
from objstore.core.quota import HeldClaim, QuotaUnavailable, SeenClaims, largest_usage
from objstore.core.wire.quota_claim import CLAIM, CLAIM_ID, ID_BITS, KEEP, LIFE_S, RESERVE, decode_seen
from objstore.core.wire.request import RESERVED_TOO
from objstore.http.status import is_success
from objstore.http.wsgi.environ import Environ
from objstore.proxy.server.headers import trace_headers
from objstore.proxy.server.services import Services
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green

_TIMEOUT_S = 3.0


def claim_quota(services: Services, environ: Environ, account: str, container: str, size_bytes: int) -> HeldClaim:
    """Raises QuotaUnavailable if no primary grants the claim."""
    place = services.container_place(account, container)
    common = [("Host", "localhost"), ("Content-Length", "0"), RESERVED_TOO, *trace_headers(environ)]
    common.append((title(CLAIM_ID), str(secrets.randbits(ID_BITS))))

    def request(name: str, value: int) -> BackendRequest:
        return BackendRequest(RESERVE, place.path, [*common, (title(name), str(value))])

    servers = list({node.address: node for node in place.primaries}.values())
    asked = [node for node in servers if not services.errors.is_frozen(node)] or servers
    granting, seen = [], []
    for node, headers in _responses(services, asked, request(CLAIM, size_bytes)):
        with suppress(BadRequest):
            seen.append(decode_seen(headers))
            granting.append(node)
    if not seen:
        raise QuotaUnavailable("The quota could not be checked, because no container server responded. Try again.")

    def keep(keep_s: int) -> bool:
        return bool(_responses(services, granting, request(KEEP, keep_s)))

    others, recent, ages, totals = zip(*seen, strict=True)
    of_all = {record_id: sums for each in totals for record_id, sums in each.items()}
    merged = SeenClaims(largest_usage(others), largest_usage(recent), max(ages), of_all)
    return HeldClaim(merged, keep, partial(keep, LIFE_S))


def _responses(
    services: Services, nodes: Sequence[ReplicaLocation], request: BackendRequest
) -> Sequence[tuple[ReplicaLocation, Mapping[str, str]]]:
    """Sends a request to all nodes at once, and returns the headers of the successful responses."""
    exchanges, found = [services.caller.start(node, request) for node in nodes], []
    deadline_s = green.monotonic() + _TIMEOUT_S
    try:
        waiting = [each for each in exchanges if each.failure is None]
        while completed := wait_for_completed(waiting, deadline_s):
            waiting = [each for each in waiting if each not in completed]
        for node, exchange in zip(nodes, exchanges, strict=True):
            if exchange in waiting:
                services.faults.silent(node)
            elif exchange.failure is not None:
                services.faults.failed(node, exchange.failure)
            elif exchange.head is not None and is_success(exchange.head.status):
                found.append((node, exchange.head.headers))
        return found
    finally:
        for exchange in exchanges:
            exchange.discard()
