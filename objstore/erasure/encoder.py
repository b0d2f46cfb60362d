"""Encodes an object into sealed fragments, one segment at a time."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from functools import cache
from typing import NamedTuple

from objstore.core.policy import ErasureScheme
from objstore.erasure.header import HEADER_BYTES, Buffer, sealed_header, write_identity
from objstore.erasure.library import driver_of
from objstore.runtime.checksum import EMPTY, combined, crc32c

_SLICE_BYTES = 1 << 18
"""The library makes three copies of its input. Of this much at a time, they stay in the processor's cache."""


class EncodedFragment(NamedTuple):
    """A fragment in pieces, which saves copies of the payload. The pieces may be views of the segment."""

    header: bytes
    payload: Sequence[memoryview]

    def __bytes__(self) -> bytes:
        return b"".join((self.header, *self.payload))


class Encoder:
    """Encodes one object. Every segment but the last must have the scheme's segment size.

    size: The bytes of the object so far.
    archive_crcs: The CRC32C of each archive so far, by index.
    """

    __slots__ = ("_md5", "_scheme", "archive_crcs", "size")

    def __init__(self, scheme: ErasureScheme) -> None:
        self._scheme = scheme
        self._md5 = hashlib.md5(usedforsecurity=False)
        self.size = 0
        self.archive_crcs = [EMPTY] * scheme.fragment_count

    @property
    def etag(self) -> str:
        """The MD5 of the object so far."""
        return self._md5.hexdigest()

    def encode(self, segment: Buffer) -> list[EncodedFragment]:
        """Returns the fragments of the next segment, by index."""
        number, rest = divmod(self.size, self._scheme.segment_size)
        assert rest == 0 and 0 < len(segment) <= self._scheme.segment_size
        self._md5.update(segment)
        self.size += len(segment)
        fragments, crcs = _sealed(self._scheme, segment, number, self._md5.digest())
        self.archive_crcs = [
            combined("crc32c", crc32c(header, before), crc, sum(map(len, payload)))
            for before, (header, payload), crc in zip(self.archive_crcs, fragments, crcs, strict=True)
        ]
        return fragments


def encode_whole(scheme: ErasureScheme, body: bytes, etag: str) -> list[bytes]:
    """Returns the archives of an object that is in memory, by index. `etag` is the MD5 of the body."""
    if not body:
        return [b""] * scheme.fragment_count
    if len(body) <= scheme.segment_size:
        return [*map(bytes, _sealed(scheme, body, 0, bytes.fromhex(etag))[0])]
    encoder, step = Encoder(scheme), scheme.segment_size
    segments = [encoder.encode(body[start : start + step]) for start in range(0, len(body), step)]
    return [b"".join(map(bytes, archive)) for archive in zip(*segments, strict=True)]


def _sealed(scheme: ErasureScheme, segment: Buffer, number: int, md5: bytes) -> tuple[list[EncodedFragment], list[int]]:
    """Returns the fragments of a segment and the CRC32Cs of their payloads."""
    if len(segment) == scheme.segment_size and _is_sliceable(scheme):
        headers, (payloads, crcs) = _full_headers(scheme), _in_slices(scheme, memoryview(segment))
    else:
        headers = driver_of(scheme).encode(bytes(segment))
        payloads = [[memoryview(fragment)[HEADER_BYTES:]] for fragment in headers]
        crcs = [crc32c(payload) for (payload,) in payloads]
    identity = write_identity(md5, crcs[: scheme.data_fragments])
    return [
        EncodedFragment(sealed_header(header, identity, number, crc), payload)
        for header, payload, crc in zip(headers, payloads, crcs, strict=True)
    ], crcs


def _is_sliceable(scheme: ErasureScheme) -> bool:
    """Returns whether each byte of parity depends only on the bytes at its own offset, and no padding is needed."""
    size = scheme.segment_size
    return scheme.ec_type.startswith("isa_l") and size > _SLICE_BYTES and size % scheme.data_fragments == 0


def _in_slices(scheme: ErasureScheme, segment: memoryview) -> tuple[list[list[memoryview]], list[int]]:
    """Returns the payloads of a whole segment's fragments, and their CRC32Cs."""
    count, encode = scheme.data_fragments, driver_of(scheme).encode
    size, step = len(segment) // count, _SLICE_BYTES // count
    data = [segment[index * size : (index + 1) * size] for index in range(count)]
    parity: list[list[memoryview]] = [[] for _ in range(scheme.parity_fragments)]
    crcs = [EMPTY] * scheme.fragment_count
    for start in range(0, size, step):
        encoded = encode(b"".join([each[start : start + step] for each in data]))
        slices = [memoryview(each)[HEADER_BYTES:] for each in encoded]
        crcs = [*map(crc32c, slices, crcs)]
        for pieces, piece in zip(parity, slices[count:], strict=True):
            pieces.append(piece)
    return [*([each] for each in data), *parity], crcs


@cache
def _full_headers(scheme: ErasureScheme) -> list[bytes]:
    """Returns the library's headers for a whole segment, which do not depend on its content."""
    return [fragment[:HEADER_BYTES] for fragment in driver_of(scheme).encode(bytes(scheme.segment_size))]
