"""Has an archive quarantined in which a read has found a damaged fragment, so that the reconstructor replaces it.

A server leaves the verification of a large archive with seals to the proxy. The proxy therefore requests the archive
again in the background, and has the server verify it. It first verifies k other archives, because the object may
otherwise depend on the good segments of this one.
"""

from collections.abc import Sequence
from itertools import islice
from typing import NamedTuple

from objstore.backend.peers.exchange import BackendCaller, BackendRequest, wait_for_completed
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.fragments import BY_SEALS, Preference, preferences_header
from objstore.core.wire.object_read import WRITTEN
from objstore.http.client.errors import PeerError
from objstore.proxy.server.read.archive_sources import source_of
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green
from objstore.storage.erasure.decoder import Decoder
from objstore.storage.erasure.header import BadFragment

RUNNING_MAX = 2
"""Further damage is left to the next read that finds it, or to the auditor."""
RETRY_S = 600.0
"""The time for which a worker does not examine the same archive again."""
_AS_RANGE = ("Range", "bytes=0-")
"""A server does not verify a range of a large archive, so it does not quarantine one that has no seals either."""


class DamageReport(NamedTuple):
    """An archive with a damaged fragment. `request` is a GET of the object without range and conditions."""

    node: ReplicaLocation
    members: Sequence[ReplicaLocation]
    request: BackendRequest
    use_replication: bool
    timestamp: Timestamp
    decoder: Decoder


class DamagedArchives:
    """The examinations of one worker."""

    def __init__(self, caller: BackendCaller, timeout_s: float) -> None:
        self._caller = caller
        self._timeout_s = timeout_s
        self._recent: set[tuple[int, str, Timestamp]] = set()
        self._running = 0

    def report(self, damage: DamageReport) -> None:
        """Starts an examination, and returns at once."""
        key = damage.node.id, damage.request.path, damage.timestamp
        if self._running < RUNNING_MAX and key not in self._recent:
            self._recent.add(key)
            green.call_after(RETRY_S, lambda: self._recent.discard(key))
            self._running += 1
            green.spawn(self._examine, damage)

    def _examine(self, damage: DamageReport) -> None:
        needed = damage.decoder.layout.scheme.data_fragments
        try:
            found = (self._read(node, damage) for node in damage.members if node.id != damage.node.id)
            if len(set(islice((index for index in found if index is not None), needed))) == needed:
                self._read(damage.node, damage)
        finally:
            self._running -= 1

    def _read(self, node: ReplicaLocation, damage: DamageReport) -> int | None:
        """Reads an archive to its end, and returns its index. Any but the damaged one must prove to be intact."""
        is_other, decoder, layout = node is not damage.node, damage.decoder, damage.decoder.layout
        headers = [item for item in damage.request.headers if item != BY_SEALS]
        headers.append(preferences_header([Preference(damage.timestamp)]))
        exchange = self._caller.connect(node, use_replication=damage.use_replication)
        try:
            exchange.send(damage.request._replace(headers=[*headers, BY_SEALS, _AS_RANGE] if is_other else headers))
            wait_for_completed([exchange], green.monotonic() + self._timeout_s)
            if exchange.head is None or timestamp_in(exchange.head.headers, WRITTEN) != damage.timestamp:
                return None
            if (source := source_of(exchange)) is None:
                return None
            for number in range(layout.segment_count):
                data = source.read(layout.archive_offset(number), layout.fragment_size(number), self._timeout_s)
                if data is None or (is_other and decoder.verify(number, source.index, data).identity is None):
                    return None
                green.sleep(0)  # A fast server would otherwise starve the clients.
            return source.index
        except PeerError, BadFragment:
            return None
        finally:
            exchange.discard()
