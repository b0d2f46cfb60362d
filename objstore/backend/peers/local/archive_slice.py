"""Reads the slice of a fragment archive that holds a short range of its object (storage/erasure/slices.py).

The object server and the proxy's local reads share this. A slice has no seal, so it is verified by the archive's block
checksums. A file that does not match them is not quarantined here: the proxy then reads whole fragments, and finds out
first whether the object still needs the archive's other segments (proxy/server/read/damaged_archives.py).
"""

from objstore.core.http import ranges
from objstore.core.http.ranges import ByteSpan
from objstore.core.wire.fragments import OBJECT_RANGE, range_text
from objstore.storage.block_checksums import BLOCK_BYTES_MIN
from objstore.storage.engine import CONTENT_LENGTH, StoredObject
from objstore.storage.erasure.layout import layout_of
from objstore.storage.erasure.library import ErasureUnavailable
from objstore.storage.erasure.slices import RANGE_BYTES_MAX, SLICE_BYTES_MAX, slice_of


def read_slice(stored: StoredObject, wanted: str, *, may_wait: bool) -> tuple[dict[str, str], bytes] | None:
    """Returns the additional headers and the verified body of the response, or None if there is no such slice.

    wanted: The request's OBJECT_RANGE.
    may_wait: Whether data that is not cached may be read.
    """
    if stored.fragment is None or stored.size <= BLOCK_BYTES_MIN:
        return None
    try:
        layout, specs = layout_of(stored.headers), ranges.parse(wanted) or ()
        if stored.fragment.index >= layout.scheme.data_fragments or layout.archive_size != stored.size:
            return None
    except KeyError, ValueError, ErasureUnavailable:
        return None
    spans = ranges.resolve(specs, layout.size) if len(specs) == 1 else None
    if not spans or spans[0].size > RANGE_BYTES_MAX:
        return None
    own = slice_of(layout, spans[0], stored.fragment.index)
    if own is not None and own.size > SLICE_BYTES_MAX:
        return None
    data = b"" if own is None else _verified(stored, own, may_wait)
    return None if data is None else ({OBJECT_RANGE: range_text(spans[0]), CONTENT_LENGTH: str(len(data))}, data)


def _verified(stored: StoredObject, span: ByteSpan, may_wait: bool) -> bytes | None:
    read = stored.body.preadinto if may_wait else stored.body.readinto_cached

    def fill(part: memoryview, offset: int) -> bool:
        return read(part, offset) == len(part)

    buffer = memoryview(bytearray(span.size))
    if stored.is_volatile:
        return bytes(buffer) if fill(buffer, span.start) else None
    checksums = None if stored.checksum_store is None else stored.checksum_store.load()
    if checksums is None or checksums.block_bytes > RANGE_BYTES_MAX:
        return None
    return bytes(buffer) if checksums.read_verified(buffer, span, fill) else None
