"""Where a range of an object lies in its data archives. The module is pure.

The data fragments are the object's own bytes (layout.py), so a range needs no decoding while their drives respond. The
slice of an archive reaches from the first to the last byte that it has of the range, with the headers in between.
"""

from collections.abc import Iterator, Mapping

from objstore.core.http.ranges import ByteSpan
from objstore.storage.erasure.header import HEADER_BYTES
from objstore.storage.erasure.layout import Layout, segments_of

RANGE_BYTES_MAX = 1 << 20
"""The longest range that is read in slices, which are held in memory."""
SLICE_BYTES_MAX = 2 * RANGE_BYTES_MAX
"""The longest slice. Tiny segments add many headers to it."""


def slice_of(layout: Layout, span: ByteSpan, index: int) -> ByteSpan | None:
    """Returns the slice of the archive with this index, or None if it has nothing of the span."""
    own = [piece for holder, piece in _pieces(layout, span) if holder == index]
    return ByteSpan(own[0].start, own[-1].stop) if own else None


def joined(layout: Layout, span: ByteSpan, slices: Mapping[int, bytes]) -> bytes | None:
    """Returns the bytes of a span from the slices by index, or None if a necessary one is missing or incomplete."""
    found: list[memoryview] = []
    starts: dict[int, int] = {}
    for index, piece in _pieces(layout, span):
        at = piece.start - starts.setdefault(index, piece.start)
        found.append(memoryview(slices.get(index, b""))[at : at + piece.size])
    return b"".join(found) if sum(map(len, found)) == span.size else None


def _pieces(layout: Layout, span: ByteSpan) -> Iterator[tuple[int, ByteSpan]]:
    """Yields the index of the archive and the place in it for each piece of a span, in the order of the object."""
    for number in segments_of(layout.scheme, span.start, span.stop - 1):
        base, payload = number * layout.scheme.segment_size, layout.fragment_size(number) - HEADER_BYTES
        start, stop = max(0, span.start - base), min(layout.segment_size(number), span.stop - base)
        for index in range(start // payload, (stop - 1) // payload + 1):
            shift = layout.archive_offset(number) + HEADER_BYTES - index * payload
            yield index, ByteSpan(max(start, index * payload) + shift, min(stop, (index + 1) * payload) + shift)
