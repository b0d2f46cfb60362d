"""Encodes an object into sealed fragments, one segment at a time."""

import hashlib
from functools import cache
from itertools import chain
from typing import NamedTuple

from objstore.core.policy import ErasureScheme
from objstore.runtime.checksum import EMPTY, combined, crc32c
from objstore.storage.erasure.header import HEADER_BYTES, Buffer, resized_headers, sealed_header, write_identity
from objstore.storage.erasure.library import driver_of
from objstore.storage.erasure.parity import parity_coder_of, split


class EncodedFragment(NamedTuple):
    """A fragment in two pieces, which saves a copy. The payload may be a view of the segment."""

    header: bytes
    payload: memoryview

    def __bytes__(self) -> bytes:
        return self.header + self.payload


class Encoder:
    """Encodes one object. Every segment but the last must have the scheme's segment size.

    size: The bytes of the object so far.
    archive_crcs: The CRC32C of each archive so far, by index.
    """

    __slots__ = ("_md5", "_parity", "_scheme", "archive_crcs", "size")

    def __init__(self, scheme: ErasureScheme, *, reuses_parity: bool = False) -> None:
        """With reuses_parity, the fragments of a segment are valid only until the next one is encoded."""
        self._parity = bytearray() if reuses_parity else None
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
        fragments, crcs = _sealed(self._scheme, segment, number, self._md5.digest(), self._parity)
        self.archive_crcs = [
            combined("crc32c", crc32c(header, before), crc, len(payload))
            for before, (header, payload), crc in zip(self.archive_crcs, fragments, crcs, strict=True)
        ]
        return fragments


def encode_whole(scheme: ErasureScheme, body: bytes, etag: str) -> list[bytes]:
    """Returns the archives of an object that is in memory, by index. `etag` is the MD5 of the body."""
    if not body:
        return [b""] * scheme.fragment_count
    view, step, md5, segments = memoryview(body), scheme.segment_size, hashlib.md5(usedforsecurity=False), []
    last = (len(body) - 1) // step
    for number in range(last):
        md5.update(segment := view[number * step :][:step])
        segments.append(_sealed(scheme, segment, number, md5.digest())[0])
    segments.append(_sealed(scheme, view[last * step :], last, bytes.fromhex(etag))[0])
    return [b"".join(chain.from_iterable(archive)) for archive in zip(*segments, strict=True)]


def _sealed(
    scheme: ErasureScheme, segment: Buffer, number: int, md5: bytes, parity: bytearray | None = None
) -> tuple[list[EncodedFragment], list[int]]:
    """Returns the fragments of a segment and the CRC32Cs of their payloads."""
    if coder := parity_coder_of(scheme):
        view, padding = memoryview(segment), -len(segment) % scheme.data_fragments
        if padding or view.readonly:
            view = memoryview(bytearray().join((view, bytes(padding))))
        payloads = split(view, scheme.data_fragments)
        payloads += coder.compute(payloads, parity if len(segment) == scheme.segment_size else None)
        headers = resized_headers(_smallest_fragments(scheme), len(payloads[0]), len(segment))
    else:
        headers = driver_of(scheme).encode(bytes(segment))
        payloads = [memoryview(fragment)[HEADER_BYTES:] for fragment in headers]
    crcs = [*map(crc32c, payloads)]
    identity = write_identity(md5, crcs[: scheme.data_fragments])
    return [
        EncodedFragment(sealed_header(header, identity, number, crc), payload)
        for header, payload, crc in zip(headers, payloads, crcs, strict=True)
    ], crcs


@cache
def _smallest_fragments(scheme: ErasureScheme) -> list[bytes]:
    return driver_of(scheme).encode(b"\0")
