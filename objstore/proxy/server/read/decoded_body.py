"""The body of an erasure-coded object on its way to the client. It holds one segment in memory at a time."""

from collections.abc import Iterator, Sequence

from objstore.core.http.ranges import ByteSpan
from objstore.http.body import BodySink
from objstore.proxy.server.read.fragment_sources import FragmentSources
from objstore.proxy.server.read.object_body import BodyLost
from objstore.runtime import green
from objstore.storage.erasure.layout import Layout, segments_of


class DecodedBody:
    """A TransferBody. It consists of `parts`, which are spans of the object and the framing between them."""

    __slots__ = ("_layout", "_name", "_parts", "_sources", "length")

    def __init__(self, sources: FragmentSources, layout: Layout, parts: Sequence[bytes | ByteSpan], name: str) -> None:
        self._sources = sources
        self._layout = layout
        self._parts = parts
        self._name = name
        self.length = sum(len(part) if isinstance(part, bytes) else part.size for part in parts)

    def is_readable(self) -> bool:
        """Reads the first segment. Until the response has begun, a failure can still become a status."""
        span = next(part for part in self._parts if isinstance(part, ByteSpan))
        segments = segments_of(self._layout.scheme, span.start, span.stop - 1)
        return self._sources.segment(segments.start, segments.stop) is not None

    def transfer(self, sink: BodySink) -> None:
        for piece in self._pieces():
            sink.send(piece)

    def __iter__(self) -> Iterator[bytes]:
        return map(bytes, self._pieces())

    def close(self) -> None:
        self._sources.close()

    def _pieces(self) -> Iterator[bytes | memoryview]:
        """Yields pieces that are valid until the next one is requested. Raises BodyLost."""
        sent = 0
        for part in self._parts:
            for piece in (part,) if isinstance(part, bytes) else self._pieces_of(part):
                if piece is None:
                    raise BodyLost(self._name, sent, self.length - sent)
                sent += len(piece)
                yield piece

    def _pieces_of(self, span: ByteSpan) -> Iterator[memoryview | None]:
        """Yields the bytes of a span, or None for a segment that is unavailable."""
        segments = segments_of(self._layout.scheme, span.start, span.stop - 1)
        for number in segments:
            if number != segments.start:
                green.sleep(0)  # Fast servers and a fast client would otherwise starve all other green threads.
            pieces = self._sources.segment(number, segments.stop)
            if pieces is None:
                yield None
                return
            position = number * self._layout.scheme.segment_size
            for piece in pieces:
                if wanted := piece[max(0, span.start - position) : max(0, span.stop - position)]:
                    yield wanted
                position += len(piece)
