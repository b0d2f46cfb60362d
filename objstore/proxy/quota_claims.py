"""Sends an upload's claim on a quota (wire/quota_claim.py) to one server, which puts the claims into one order.

Every proxy chooses the container's first primary. The next one takes its place only if it fails, and not if it is
merely slow, because uploads whose claims are on different servers do not see each other.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial

from objstore.core.errors import BadRequest
from objstore.core.http.headers import title
from objstore.core.quota import HeldClaim, QuotaUnavailable, QuotaUsage
from objstore.http.status import is_success
from objstore.http.wsgi.environ import Environ
from objstore.peers.exchange import BackendRequest, wait_for_completed
from objstore.proxy.headers import trace_headers
from objstore.proxy.services import Services
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green
from objstore.wire.quota_claim import CLAIM, CLAIM_ID, CLAIMED, KEEP, RESERVE, numbers_in
from objstore.wire.request import RESERVED_TOO

_TIMEOUT_S = 3.0


def claim_quota(services: Services, environ: Environ, account: str, container: str, size_bytes: int) -> HeldClaim:
    """Raises QuotaUnavailable if no primary grants the claim."""
    place = services.container_place(account, container)
    common = [("Host", "localhost"), ("Content-Length", "0"), RESERVED_TOO, *trace_headers(environ)]

    def send(node: ReplicaLocation, headers: Mapping[str, int]) -> Mapping[str, str]:
        own = [(title(name), str(value)) for name, value in headers.items()]
        return _response(services, node, BackendRequest(RESERVE, place.path, [*common, *own]))

    def release(node: ReplicaLocation, claim_id: int, keep_s: int) -> None:
        send(node, {CLAIM_ID: claim_id, KEEP: keep_s})

    for node in sorted(place.primaries, key=services.errors.is_frozen):
        found = send(node, {CLAIM: size_bytes})
        try:
            others, (claim_id,) = QuotaUsage(*numbers_in(found.get(CLAIMED), 2)), numbers_in(found.get(CLAIM_ID), 1)
        except BadRequest:
            continue
        return HeldClaim(others, partial(release, node, claim_id))
    raise QuotaUnavailable("The quota could not be checked, because no container server responded. Try again.")


def _response(services: Services, node: ReplicaLocation, request: BackendRequest) -> Mapping[str, str]:
    """Returns the headers of a successful response, and otherwise none."""
    exchange = services.caller.start(node, request)
    try:
        if exchange.failure is None and not wait_for_completed([exchange], green.monotonic() + _TIMEOUT_S):
            services.faults.silent(node)
        elif exchange.failure is not None:
            services.faults.failed(node, exchange.failure)
        return exchange.head.headers if exchange.head is not None and is_success(exchange.head.status) else {}
    finally:
        exchange.discard()
