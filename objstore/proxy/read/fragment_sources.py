"""The servers from which a read takes the fragments of one version, and the segments that it decodes from them.

A source is the response of one server, with a range of its archive. The read holds k of them, and one fragment of each
at a time. If a source fails, or its fragment does not pass verification, the read requests the rest from another
member or from a handoff. A server that was given up may be used again for a later segment, so an object stays readable
as long as every single segment has k good fragments.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import combinations, islice
from typing import NamedTuple

from objstore.core.policy import ErasureScheme
from objstore.core.timestamp import Timestamp
from objstore.erasure.decoder import Decoder, VerifiedFragment
from objstore.erasure.header import BadFragment
from objstore.erasure.layout import Layout, archive_range
from objstore.http.client.api import PeerBroken, PeerError
from objstore.http.status import HTTPStatus
from objstore.peers.exchange import SMALL_BODY_BYTES, BackendExchange, BackendRequest
from objstore.proxy.services import RingLocation, Services
from objstore.ring.model import ReplicaLocation
from objstore.wire.consistency.times import timestamp_in
from objstore.wire.fragments import (
    FRAGMENT_INDEX,
    OBJECT_ETAG,
    OBJECT_LENGTH,
    SCHEME,
    SEGMENT_SIZE,
    Preference,
    preferences_header,
)
from objstore.wire.object_read import WRITTEN

_COMBINATIONS_MAX = 64
"""How many sets of k fragments are tried if a set is bad and the culprit is unknown."""


class StoredVersion(NamedTuple):
    """The values that all archives of one write share."""

    timestamp: Timestamp
    etag: str
    layout: Layout

    @classmethod
    def of(cls, headers: Mapping[str, str]) -> StoredVersion | None:
        """Parses the headers of an archive. Returns None if they do not describe one."""
        try:
            layout = Layout(_scheme(headers[SCHEME], headers[SEGMENT_SIZE]), int(headers[OBJECT_LENGTH]))
            return cls(timestamp_in(headers, WRITTEN), headers[OBJECT_ETAG], layout)
        except (KeyError, ValueError):
            return None


@lru_cache(maxsize=64)
def _scheme(text: str, segment_size: str) -> ErasureScheme:
    """Returns the scheme with which an archive was written. It stays readable if the policy's settings are edited."""
    ec_type, counts = text.split()
    data_count, parity_count = counts.split("+")
    if int(segment_size) < 1:
        raise ValueError(segment_size)
    return ErasureScheme(int(data_count), int(parity_count), ec_type, int(segment_size))


class _Source:
    """The unread part of a response, which is the archive from `position` up to but excluding `stop`."""

    __slots__ = ("_buffer", "_whole", "exchange", "index", "position", "stop")

    def __init__(self, exchange: BackendExchange, index: int, position: int, stop: int) -> None:
        self.exchange = exchange
        self.index = index
        self.position = position
        self.stop = stop
        self._whole: memoryview | None = None
        self._buffer: memoryview | None = None

    def read(self, size: int, timeout_s: float) -> memoryview:
        """Returns the next bytes, which are valid until the next call. Raises PeerError."""
        connection, left = self.exchange.connection, self.stop - self.position
        if self._whole is None and self._buffer is None and left <= SMALL_BODY_BYTES:
            self._whole = memoryview(connection.read_all(left, timeout_s))
        if self._whole is not None:
            found, self._whole = self._whole[:size], self._whole[size:]
        else:
            if self._buffer is None:
                self._buffer = memoryview(bytearray(size))  # No later fragment is larger.
            found, got = self._buffer[:size], 0
            while got < size:
                count = connection.readinto(found[got:], timeout_s)
                if not count:
                    raise PeerBroken(f"the fragment ends {size - got} bytes early")
                got += count
        self.position += size
        return found


class FragmentSources:
    """The sources of one read. Call close() in any case.

    request: A GET of the object without range and conditions.
    nodes: The members, in the order in which to try them.
    """

    def __init__(
        self,
        services: Services,
        place: RingLocation,
        request: BackendRequest,
        use_replication: bool,
        version: StoredVersion,
        nodes: Sequence[ReplicaLocation],
    ) -> None:
        self._services = services
        self._place = place
        self._request = request
        self._use_replication = use_replication
        self._version = version
        self._nodes = list(nodes)
        self._decoder = Decoder(version.layout, version.etag)
        self._sources: list[_Source] = []
        self._latest: tuple[int, list[memoryview]] | None = None

    def adopt(self, exchange: BackendExchange) -> None:
        """Takes over the response to a GET. It becomes a source if it has a further fragment index of the version."""
        source = self._source_of(exchange)
        if source is None or any(each.index == source.index for each in self._sources):
            exchange.let_go(self._place.settings.recoverable_node_timeout)
        else:
            self._sources.append(source)

    def segment(self, number: int, stop: int) -> list[memoryview] | None:
        """Returns a segment in pieces, which are valid until the next call, or None if it is unavailable.

        stop: The number of the first segment that the caller will not need next.
        """
        if self._latest is not None and self._latest[0] == number:
            return self._latest[1]
        layout = self._version.layout
        offset, needed = layout.archive_offset(number), layout.scheme.data_fragments
        for source in [each for each in self._sources if each.position != offset or each.stop <= offset]:
            self._drop(source)
        fragments: dict[_Source, VerifiedFragment] = {}
        tried: set[int] = set()
        while True:
            for source in [each for each in self._sources if each not in fragments]:
                tried.add(source.exchange.node.id)
                if (fragment := self._read(source, number)) is not None:
                    fragments[source] = fragment
            if len(fragments) >= needed and (pieces := self._decoded(fragments)) is not None:
                self._latest = number, pieces
                return pieces
            if not self._open(range(number, stop), max(1, needed - len(fragments)), tried):
                return None

    def close(self) -> None:
        for source in list(self._sources):
            self._drop(source)

    def _source_of(self, exchange: BackendExchange) -> _Source | None:
        head = exchange.head
        assert head is not None
        index, first = head.headers.get(FRAGMENT_INDEX, ""), "0"
        if head.status == HTTPStatus.PARTIAL_CONTENT:
            first = head.headers.get("content-range", "").removeprefix("bytes ").partition("-")[0]
        elif head.status != HTTPStatus.OK:
            return None
        if not (index.isdecimal() and first.isdecimal() and head.length) or exchange.request.method != "GET":
            return None
        if StoredVersion.of(head.headers) != self._version:
            return None
        return _Source(exchange, int(index), int(first), int(first) + head.length)

    def _read(self, source: _Source, number: int) -> VerifiedFragment | None:
        """Returns the next fragment of a source, or drops the source."""
        node = source.exchange.node
        try:
            data = source.read(
                self._version.layout.fragment_size(number), self._place.settings.recoverable_node_timeout
            )
            return self._decoder.verify(number, source.index, data)
        except PeerError as error:
            source.exchange.fail(error)
            self._services.faults.failed(node, error)
        except BadFragment as error:
            self._services.logger.error("device=%s path=%s: %s", node.name, self._place.path, error)
        self._drop(source)
        self._nodes.sort(key=lambda each: each.id == node.id)
        return None

    def _decoded(self, fragments: dict[_Source, VerifiedFragment]) -> list[memoryview] | None:
        """Decodes the first good set of k fragments, and drops the other sources. Returns None if there is none."""
        sets = combinations(fragments, self._version.layout.scheme.data_fragments)
        for chosen in islice(sets, _COMBINATIONS_MAX):
            try:
                pieces = self._decoder.decode([fragments[source] for source in chosen])
            except BadFragment as error:
                names = ",".join(source.exchange.node.name for source in chosen)
                self._services.logger.error("devices=%s path=%s: %s", names, self._place.path, error)
                continue
            for source in fragments.keys() - chosen:
                self._drop(source)
            return pieces
        return None

    def _open(self, segments: range, count: int, tried: set[int]) -> bool:
        """Opens `count` more sources on drives that are not yet in `tried`. Returns False if none opens."""
        layout, before = self._version.layout, len(self._sources)
        wanted = Preference(self._version.timestamp, [source.index for source in self._sources])
        headers = [*self._request.headers, preferences_header([wanted])]
        if segments != range(layout.segment_count):
            headers.append(("Range", "bytes={}-{}".format(*archive_range(layout.scheme, segments))))
        request = self._request._replace(headers=headers)
        for nodes in self._candidates():
            untried = [node for node in nodes if node.id not in tried]
            calls = self._services.primary_calls(self._place, request, self._use_replication, untried)
            calls.how_new = request
            try:
                while (missing := before + count - len(self._sources)) > 0:
                    while len(calls.active) < missing and calls.send_next(request):
                        pass
                    if not calls.active:
                        break
                    for exchange in calls.wait():
                        tried.add(exchange.node.id)
                        if calls.check_response(exchange):
                            self.adopt(exchange)
                else:
                    break
            finally:
                calls.close()
        return len(self._sources) > before

    def _candidates(self) -> Iterator[Sequence[ReplicaLocation]]:
        yield self._nodes
        handoffs = self._place.order.lending(self._place.ring, self._place.partition)
        yield [*handoffs.nodes, *handoffs.doubtful]

    def _drop(self, source: _Source) -> None:
        self._sources.remove(source)
        if source.exchange.failure is None:
            source.exchange.connection.release()
