"""The admission rules of a storage server process: its traffic policy, its allowlist and its public requests."""

import hmac
from functools import partial

from objstore.cluster.local.identity import places_of
from objstore.cluster.local.peer_allowlist import allowlist_of
from objstore.cluster.local.servers import ServerFile
from objstore.cluster.trust.live_traffic import LiveTraffic
from objstore.http.protocol.head import RequestHead
from objstore.http.server.handshake import ConnectionAdmission
from objstore.proxy.middleware.monitoring import metrics
from objstore.ring.identity.places import LivePlaces
from objstore.runtime import green
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.server import CLIENT_FACING_ROLES

_PUBLIC = frozenset({("OPTIONS", "/"), ("GET", "/healthcheck"), ("HEAD", "/healthcheck"), ("OPTIONS", "/healthcheck")})
"""Requests that show only that the server is alive and which cluster it belongs to (core/wire/identity.py)."""


def admission_of(server: ServerFile) -> ConnectionAdmission | None:
    """Returns the rules of a storage server, or None for a server that clients connect to. Raises ConfigError."""
    if server.role in CLIENT_FACING_ROLES:
        return None
    allowlist = allowlist_of(server, later=green.ThreadPool(1).start)
    token = metrics.metrics_token(load_cluster(server.swift_dir).secrets)
    return ConnectionAdmission(
        LiveTraffic(server.swift_dir).open(),
        (lambda peer: True) if allowlist is None else allowlist.open().admits,
        partial(is_public, f"Bearer {token}".encode()),
        partial(is_other_server, places_of(server)),
    )


def is_public(metrics_authorization: bytes, head: RequestHead) -> bool:
    if head.content_length != 0:
        return False
    if (head.method, head.path) == ("GET", metrics.PATH):
        given = head.fields.get("HTTP_AUTHORIZATION", "").encode("latin-1", "replace")
        return hmac.compare_digest(given, metrics_authorization)
    return (head.method, head.path) in _PUBLIC


def is_other_server(live: LivePlaces, dialled: str, local: str) -> bool:
    """Returns whether the rings place another server at the address that a caller dialled.

    A server behind address translation does not find itself in the rings, and so cannot tell.
    """
    if dialled == local:
        return False
    places = live.current
    if dialled in places.of_other_kinds:
        return True
    return bool(places.own_addresses) and dialled in places.addresses and dialled not in places.own_addresses
