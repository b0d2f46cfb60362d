"""Joins a short range of an erasure-coded object from the slices that its servers have sent (erasure/slices.py)."""

from objstore.core.http.ranges import ByteSpan
from objstore.erasure.slices import SLICE_BYTES_MAX, joined
from objstore.peers.exchange import BackendExchange
from objstore.proxy.read.fragment_sources import ArchiveVersion
from objstore.wire.fragments import FRAGMENT_INDEX, OBJECT_RANGE, range_text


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
