"""Finds the shard that gets the row of an object, in a container that Swift's sharder manages.

Routing does not have to be exact. A row that is sent to the root is still listed (listing.py), and the
container-replicator forwards it to its shard. So the ranges are cached, and a write never fails because they cannot
be read.
"""

import json
from bisect import bisect_left
from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

from objstore.backend.peers.exchange import BackendRequest
from objstore.core.entry_bounds import routing_name
from objstore.core.wire import shard_range
from objstore.core.wire.consistency.lease import LEASE_S
from objstore.http.status import is_success
from objstore.http.wsgi.request import Request
from objstore.proxy.server.listings import fetch, listing_headers
from objstore.proxy.server.services import Services
from objstore.runtime.concurrency.single_flight import FlightAborted, SingleFlight

_CONTAINERS_MAX = 256
"""The most containers whose ranges one worker caches."""


class _Range(NamedTuple):
    name: str
    lower: str
    upper: str


class _Entry(NamedTuple):
    """The cached ranges, sorted by ShardRange.order. The first range that covers a name gets its row."""

    ranges: Sequence[_Range]
    expires_s: float


class ShardRouter:
    """The cache of shard ranges for routing rows. There is one instance per worker."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._entries: dict[str, _Entry] = {}
        self._fetches: SingleFlight[_Entry] = SingleFlight()

    def shard_for(self, request: Request, account: str, container: str, obj: str) -> str | None:
        """Returns the shard as account/container, or None if the row goes to the root."""
        root = f"{account}/{container}"
        entry = self._entries.get(root)
        if entry is None or entry.expires_s < self._services.clock.monotonic():
            try:
                entry = self._fetches.run(root, partial(self._refresh, request, root))
            except FlightAborted:
                return None
        obj = routing_name(root, obj)
        first = bisect_left(entry.ranges, True, key=lambda item: not item.upper or obj <= item.upper)
        name = next((item.name for item in entry.ranges[first:] if item.lower < obj), root)
        return name if name != root and shard_range.may_hold_rows(name, root) else None

    def _refresh(self, request: Request, root: str) -> _Entry:
        entry = _Entry(self._fetch(request, root), self._services.clock.monotonic() + LEASE_S)
        self._entries.pop(root, None)
        if len(self._entries) >= _CONTAINERS_MAX:
            del self._entries[next(iter(self._entries))]
        self._entries[root] = entry
        return entry

    def _fetch(self, request: Request, root: str) -> list[_Range]:
        services = self._services
        place = services.container_place(*root.split("/"))
        headers = listing_headers(services, request, [shard_range.OF_RANGES, shard_range.BOUNDS_ONLY])
        backend = BackendRequest("GET", f"{place.path}?format=json&states=updating", headers)
        response = fetch(services, request, place, backend)
        problem = f"status {response.status}"
        if is_success(response.status) and isinstance(response.body, bytes):
            try:
                return [_Range(*(str(item[key]) for key in _Range._fields)) for item in json.loads(response.body)]
            except (ValueError, TypeError, KeyError) as error:
                problem = repr(error)
        services.logger.warning("container=%r problem=%r: no shard ranges, so rows go to the root", root, problem)
        return []
