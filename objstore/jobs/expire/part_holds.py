"""The expirer's view of the holds that proxies have on the parts of multipart objects (core/wire/part_holds.py).

A hold counts until this expirer has seen it unchanged for LIFE_S, so the clocks of the proxies do not matter.
"""

from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any

from objstore.backend.peers.queue_rows import Removal
from objstore.core.timestamp import TICKS_PER_SECOND, Timestamp
from objstore.core.wire import part_holds as wire
from objstore.http.wsgi.internal_client import InternalClient
from objstore.runtime import green
from objstore.runtime.clock import Clock

_LISTING_LIFE_S = 2.0
"""How long one listing serves. With FIRST_S, it must stay well below GRACE_S."""
_CERTAINLY_STALE_S = 86_400.0
"""The age at which a hold is stale at first sight, for an expirer that runs one pass and exits."""


class HeldUploads:
    """`remove` removes rows from the container of the holds."""

    def __init__(self, client: InternalClient, remove: Callable[[list[Removal]], object], clock: Clock) -> None:
        self._client = client
        self._remove = remove
        self._clock = clock
        self._lock = green.Semaphore(1)
        self._listed_s: float | None = None
        self._keys: frozenset[str] = frozenset()
        self._first_seen_s: dict[tuple[str, str], float] = {}

    def forget_listing(self) -> None:
        self._listed_s = None

    def current(self) -> frozenset[str]:
        """Returns the keys of the uploads whose parts are held. Raises ListingFailed."""
        with self._lock:
            now_s = self._clock.monotonic()
            if self._listed_s is None or now_s - self._listed_s > _LISTING_LIFE_S:
                pages = self._client.pages(f"/v1/{wire.ACCOUNT}/{wire.CONTAINER}")
                self._keys = self._live_keys([row for page in pages for row in page.rows], now_s)
                self._listed_s = now_s
            return self._keys

    def _live_keys(self, rows: list[dict[str, Any]], now_s: float) -> frozenset[str]:
        """Returns the keys of the live rows, and removes the others."""
        known, self._first_seen_s = self._first_seen_s, {}
        live, stale = set(), []
        for row in rows:
            state = row["name"], row["last_modified"]
            seen_s = self._first_seen_s[state] = known.get(state, now_s)
            written_s = datetime.fromisoformat(row["last_modified"]).replace(tzinfo=UTC).timestamp()
            if now_s - seen_s < wire.LIFE_S and self._clock.now().seconds - written_s < _CERTAINLY_STALE_S:
                live.add(row["hash"])
            else:
                # The removal is only just later than the row, so any renewal overrides it.
                stale.append(Removal(row["name"], Timestamp(round(written_s * TICKS_PER_SECOND) + 1)))
        if stale:
            self._remove(stale)
        return frozenset(live)
