"""The servers from which a read takes the fragments of one version, and the segments that it decodes from them.

A source is one archive, or a range of it (archive_sources.py). The read holds k of them, and one fragment of each
at a time. If a source fails, or its fragment does not pass verification, the read requests the rest from another
member or from a handoff. A server that was given up may be used again for a later segment, so an object stays readable
as long as every single segment has k good fragments.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import combinations, islice
from typing import NamedTuple

from objstore.backend.peers.exchange import BackendExchange, BackendRequest
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.fragments import (
    OBJECT_ETAG,
    Preference,
    preferences_header,
)
from objstore.core.wire.object_read import WRITTEN
from objstore.http.client.errors import PeerError
from objstore.proxy.server.read.archive_sources import ArchiveSource, OpenedArchive, source_of
from objstore.proxy.server.read.damaged_archives import DamageReport
from objstore.proxy.server.services import RingLocation, Services
from objstore.ring.model import ReplicaLocation
from objstore.storage.erasure.decoder import Decoder, VerifiedFragment
from objstore.storage.erasure.header import BadFragment
from objstore.storage.erasure.layout import Layout, archive_range, layout_of

_COMBINATIONS_MAX = 64
"""How many sets of k fragments are tried if a set is bad and the culprit is unknown."""


class ArchiveVersion(NamedTuple):
    """The values that all archives of one write share."""

    timestamp: Timestamp
    etag: str
    layout: Layout

    @classmethod
    def of(cls, headers: Mapping[str, str]) -> ArchiveVersion | None:
        """Parses the headers of an archive. Returns None if they do not describe one."""
        try:
            return cls(timestamp_in(headers, WRITTEN), headers[OBJECT_ETAG], layout_of(headers))
        except KeyError, ValueError:
            return None


class FragmentSources:
    """The sources of one read. Call close() in any case.

    request: A GET of the object without range and conditions.
    nodes: Returns the members, in the order in which to try them.
    """

    def __init__(
        self,
        services: Services,
        place: RingLocation,
        request: BackendRequest,
        use_replication: bool,
        version: ArchiveVersion,
        nodes: Callable[[], Sequence[ReplicaLocation]],
    ) -> None:
        self._services = services
        self._place = place
        self._request = request
        self._use_replication = use_replication
        self._version = version
        self._nodes = nodes
        self._failed: list[int] = []
        self._decoder = Decoder(version.layout, version.etag)
        self._sources: list[ArchiveSource] = []
        self._latest: tuple[int, list[memoryview]] | None = None

    def adopt(self, exchange: BackendExchange) -> None:
        """Takes over the response to a GET. It becomes a source if it has a further fragment index of the version."""
        assert exchange.head is not None
        source = source_of(exchange)
        if source is None:
            exchange.let_go(self._place.settings.recoverable_node_timeout)
        elif ArchiveVersion.of(exchange.head.headers) != self._version or source.index in self._indexes():
            source.close()
        else:
            self._sources.append(source)

    def segment(self, number: int, stop: int) -> list[memoryview] | None:
        """Returns a segment in pieces, which are valid until the next call, or None if it is unavailable.

        stop: The number of the first segment that the caller will not need next.
        """
        if self._latest is not None and self._latest[0] == number:
            return self._latest[1]
        layout = self._version.layout
        needed, extent = layout.scheme.data_fragments, (layout.archive_offset(number), layout.fragment_size(number))
        fragments: dict[ArchiveSource, VerifiedFragment] = {}
        tried: set[int] = set()
        while True:
            for source in [each for each in self._sources if each not in fragments]:
                if (fragment := self._read(source, number, extent, tried)) is not None:
                    fragments[source] = fragment
            if len(fragments) >= needed and (pieces := self._decoded(fragments)) is not None:
                self._latest = number, pieces
                return pieces
            if not self._open(range(number, stop), max(1, needed - len(fragments)), tried):
                return None

    def close(self) -> None:
        for source in list(self._sources):
            self._drop(source)

    def _read(
        self, source: ArchiveSource, number: int, extent: tuple[int, int], tried: set[int]
    ) -> VerifiedFragment | None:
        """Returns a source's fragment of a segment, or drops the source. Adds the drive to `tried` if it was read.

        extent: The offset and size of the fragment in its archive.
        """
        node, timeout_s = source.node, self._place.settings.recoverable_node_timeout
        try:
            data = source.read(*extent, timeout_s)
            if data is None:
                self._drop(source)
                return None
            fragment = self._decoder.verify(number, source.index, data)
            if fragment.identity is None and isinstance(source, OpenedArchive) and source.file is not None:
                self._drop(source)  # Without a seal, only the server can verify it, by its block checksums.
                return None
            tried.add(node.id)
            return fragment
        except PeerError as error:
            self._services.faults.failed(node, error)
        except BadFragment as error:
            self._services.logger.error("device=%s path=%s: %s", node.name, self._place.path, error)
            members, timestamp = self._place.members, self._version.timestamp
            self._services.damaged_archives.report(
                DamageReport(node, members, self._request, self._use_replication, timestamp, self._decoder)
            )
        tried.add(node.id)
        self._failed.append(node.id)
        self._drop(source)
        return None

    def _decoded(self, fragments: dict[ArchiveSource, VerifiedFragment]) -> list[memoryview] | None:
        """Decodes the first good set of k fragments, and drops the other sources. Returns None if there is none."""
        sets = combinations(fragments, self._version.layout.scheme.data_fragments)
        for chosen in islice(sets, _COMBINATIONS_MAX):
            try:
                pieces = self._decoder.decode([fragments[source] for source in chosen])
            except BadFragment as error:
                names = ",".join(source.node.name for source in chosen)
                self._services.logger.error("devices=%s path=%s: %s", names, self._place.path, error)
                continue
            for source in fragments.keys() - chosen:
                self._drop(source)
            return pieces
        return None

    def _open(self, segments: range, count: int, tried: set[int]) -> bool:
        """Opens `count` more sources on drives that are not yet in `tried`. Returns False if none opens."""
        layout, before = self._version.layout, len(self._sources)
        wanted = Preference(self._version.timestamp, self._indexes())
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

    def _indexes(self) -> list[int]:
        return [source.index for source in self._sources]

    def _candidates(self) -> Iterator[Sequence[ReplicaLocation]]:
        yield sorted(self._nodes(), key=lambda node: self._failed.count(node.id))
        handoffs = self._place.order.lending(self._place.ring, self._place.partition)
        yield [*handoffs.nodes, *handoffs.doubtful]

    def _drop(self, source: ArchiveSource) -> None:
        self._sources.remove(source)
        source.close()
