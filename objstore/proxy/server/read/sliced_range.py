"""Joins a short range of an erasure-coded object from the slices that its servers have sent (erasure/slices.py)."""

from objstore.backend.peers.exchange import BackendExchange
from objstore.core.http.ranges import ByteSpan
from objstore.core.wire.fragments import FRAGMENT_INDEX, OBJECT_RANGE, range_text
from objstore.proxy.server.read.fragment_sources import ArchiveVersion
from objstore.storage.erasure.slices import SLICE_BYTES_MAX, joined


def joined_slices(
    exchanges: list[BackendExchange], version: ArchiveVersion, span: ByteSpan, timeout_s: float
) -> bytes | None:
    """Returns the bytes of a span, or None if the responses lack a slice. Those that it reads leave the list."""
    slices: dict[int, bytes] = {}
    for exchange in list(exchanges):
        headers = {} if exchange.head is None else exchange.head.headers
        index = headers.get(FRAGMENT_INDEX, "")
        if (
            headers.get(OBJECT_RANGE) == range_text(span)
            and index.isdecimal()
            and ArchiveVersion.of(headers) == version
        ):
            exchanges.remove(exchange)
            slices[int(index)] = exchange.read_body(timeout_s, SLICE_BYTES_MAX) or b""
    return joined(version.layout, span, slices) if slices else None
