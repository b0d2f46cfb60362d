"""Verifies the fragments of an object, and restores its segments or rebuilds a lost fragment from them.

Each fragment proves by its seal that it is intact and in its place (header.py), and the fragments of a segment must
agree on the identity of their write. Fragments that Swift has written or rebuilt have no seal:

    some of the k are sealed    The restored segment is encoded again, and must have the identity in their seals.
    none is sealed              The object's MD5 is compared with its ETag before the last segment is returned. That
                                needs every segment, so only the object servers verify a range of such an object.
"""

import hashlib
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from objstore.runtime.checksum import crc32c
from objstore.storage.erasure.header import (
    DIGEST_BYTES,
    HEADER_BYTES,
    BadFragment,
    Buffer,
    sealed_header,
    verified_identity,
    write_identity,
)
from objstore.storage.erasure.layout import Layout
from objstore.storage.erasure.library import driver_of
from objstore.storage.erasure.parity import coder_of


class VerifiedFragment(NamedTuple):
    """A fragment that Decoder.verify() has accepted. `identity` is None if it has no seal."""

    fragment_index: int
    number: int
    identity: bytes | None
    data: Buffer


class Decoder:
    """Decodes one object, whose layout and ETag come from the metadata that its archives share.

    decode() and rebuild() take k verified fragments of one segment, with different indexes. Call them for the segments
    in order, and once for each unless the call fails. All methods raise BadFragment.
    """

    __slots__ = ("_etag", "_hashed_count", "_md5", "_restored", "layout")

    def __init__(self, layout: Layout, etag: str) -> None:
        self.layout = layout
        self._etag = etag
        self._md5: hashlib._Hash | None = None
        self._hashed_count = 0
        self._restored = bytearray()

    def verify(self, number: int, index: int, data: Buffer) -> VerifiedFragment:
        """Verifies the fragment of a segment from the archive with this index."""
        layout = self.layout
        if len(data) != layout.fragment_size(number):
            raise BadFragment(index, number, f"has {len(data)} bytes; expected {layout.fragment_size(number)}")
        identity = verified_identity(data, index, number, layout.segment_size(number))
        is_last = number == layout.segment_count - 1
        if is_last and identity is not None and not self._etag.startswith(identity[:DIGEST_BYTES].hex()):
            raise BadFragment(index, number, "belongs to another write")
        return VerifiedFragment(index, number, identity, data)

    def decode(self, fragments: Sequence[VerifiedFragment]) -> list[memoryview]:
        """Returns a segment in pieces. They are views of the data fragments, or valid until the next call."""
        identity, number = self._identity(fragments), fragments[0].number
        size, count = self.layout.segment_size(number), len(fragments)
        payloads = {each.fragment_index: memoryview(each.data)[HEADER_BYTES:] for each in fragments}
        if missing := [index for index in range(count) if index not in payloads]:
            payloads.update(zip(missing, self._missing_payloads(fragments, payloads, missing), strict=True))
        step = len(payloads[0])
        pieces = [payloads[index][: size - index * step] for index in range(count) if index * step < size]
        if self._md5 is not None or not _are_sealed(fragments):
            self._verify_segment(number, pieces, identity)
        return pieces

    def rebuild(self, fragments: Sequence[VerifiedFragment], index: int) -> bytes:
        """Returns the segment's fragment with this index, as it was written. It has a seal if a source has one."""
        identity, driver = self._identity(fragments), driver_of(self.layout.scheme)
        if self._md5 is None and _are_sealed(fragments):
            fragment = self._rebuilt(fragments, [index])[0]
        else:
            fragment = driver.encode(b"".join(self.decode(fragments)))[index]
        if identity is None:
            return fragment
        payload = memoryview(fragment)[HEADER_BYTES:]
        return sealed_header(fragment, identity, fragments[0].number, crc32c(payload)) + payload

    def _identity(self, fragments: Sequence[VerifiedFragment]) -> bytes | None:
        """Returns the identity on which the sealed fragments agree, or None if none is sealed."""
        number = fragments[0].number
        indexes = {each.fragment_index for each in fragments if each.number == number}
        assert len(indexes) == len(fragments) == self.layout.scheme.data_fragments
        identities = {each.identity for each in fragments} - {None}
        if len(identities) > 1:
            raise BadFragment(None, number, "belongs to another write")
        return identities.pop() if identities else None

    def _missing_payloads(
        self, fragments: Sequence[VerifiedFragment], payloads: Mapping[int, memoryview], missing: list[int]
    ) -> list[memoryview]:
        sources = tuple(sorted(payloads))
        given = [payloads[index] for index in sources]
        if (coder := coder_of(self.layout.scheme, sources, tuple(missing))) is not None:
            if len(self._restored) != len(missing) * len(given[0]):
                self._restored = bytearray()
            return coder.compute(given, self._restored)
        # Rebuilding only the missing fragments takes fewer copies than the library's decode().
        return [memoryview(each)[HEADER_BYTES:] for each in self._rebuilt(fragments, missing)]

    def _rebuilt(self, fragments: Sequence[VerifiedFragment], indexes: list[int]) -> list[bytes]:
        try:
            return driver_of(self.layout.scheme).reconstruct([bytes(each.data) for each in fragments], indexes)
        except Exception as error:  # The library's exceptions cannot be named here (library.py).
            raise BadFragment(None, fragments[0].number, f"cannot be decoded: {error}") from error

    def _verify_segment(self, number: int, pieces: Sequence[memoryview], identity: bytes | None) -> None:
        """Verifies a segment that was restored from fragments without a seal, or follows such a segment."""
        scheme = self.layout.scheme
        if identity is not None:
            data = driver_of(scheme).encode(b"".join(pieces))[: scheme.data_fragments]
            if write_identity(identity, [crc32c(memoryview(each)[HEADER_BYTES:]) for each in data]) != identity:
                raise BadFragment(None, number, "has no checksum, and is damaged")
        if number != self._hashed_count:
            return
        md5 = hashlib.md5(usedforsecurity=False) if self._md5 is None else self._md5.copy()
        for piece in pieces:
            md5.update(piece)
        if number == self.layout.segment_count - 1 and md5.hexdigest() != self._etag:
            raise BadFragment(None, number, "or of an earlier one is damaged: the object does not match its ETag")
        self._md5, self._hashed_count = md5, number + 1


def _are_sealed(fragments: Sequence[VerifiedFragment]) -> bool:
    return all(each.identity is not None for each in fragments)
