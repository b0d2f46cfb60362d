"""The sizes and offsets of an object's segments, and of their fragments in an archive.

    object      | segment 0          | segment 1          | 2    |
    archive 0   |H| first half |H| first half |H|  |                  H is a header (header.py)
    archive 1   |H| second half|H| second half|H|  |                  with 2+2; archives 2 and 3 hold the parity

The data fragments of a segment are its k equal parts; zeros fill up the last. An empty object has empty archives.
"""

from collections.abc import Mapping
from functools import cache, lru_cache
from typing import NamedTuple

from objstore.core.policy import ErasureScheme
from objstore.core.wire.fragments import OBJECT_LENGTH, SCHEME, SEGMENT_SIZE
from objstore.storage.erasure.header import HEADER_BYTES
from objstore.storage.erasure.library import driver_of


class Layout(NamedTuple):
    """The layout of an object of `size` bytes. Segments are numbered from 0."""

    scheme: ErasureScheme
    size: int

    @property
    def segment_count(self) -> int:
        return -(-self.size // self.scheme.segment_size)

    @property
    def archive_size(self) -> int:
        last = self.segment_count - 1
        return 0 if last < 0 else self.archive_offset(last) + self.fragment_size(last)

    def segment_size(self, number: int) -> int:
        whole = self.scheme.segment_size
        return min(whole, self.size - number * whole)

    def fragment_size(self, number: int) -> int:
        """Returns the size of each fragment of a segment, with its header."""
        return fragment_size(self.scheme, self.segment_size(number))

    def archive_offset(self, number: int) -> int:
        return number * fragment_size(self.scheme, self.scheme.segment_size)


def layout_of(headers: Mapping[str, str]) -> Layout:
    """Returns the layout that the metadata of an archive describes. Raises KeyError or ValueError."""
    return Layout(_scheme(headers[SCHEME], headers[SEGMENT_SIZE]), int(headers[OBJECT_LENGTH]))


def fragment_size(scheme: ErasureScheme, segment_size: int) -> int:
    """Returns the size of each fragment of a segment of this size, with its header."""
    word = _word_bytes(scheme)
    return HEADER_BYTES + -(-segment_size // (scheme.data_fragments * word)) * word


def segments_of(scheme: ErasureScheme, first: int, last: int) -> range:
    """Returns the segments that hold the bytes from `first` to `last`, inclusive."""
    return range(first // scheme.segment_size, last // scheme.segment_size + 1)


def archive_range(scheme: ErasureScheme, segments: range) -> tuple[int, int]:
    """Returns the first and last byte of these segments' fragments in an archive.

    The size of the object need not be known: if its last segment is short, the range extends beyond the archive.
    """
    size = fragment_size(scheme, scheme.segment_size)
    return segments.start * size, segments.stop * size - 1


@lru_cache(maxsize=64)
def _scheme(text: str, segment_size: str) -> ErasureScheme:
    """Returns the scheme with which an archive was written. It stays readable if the policy's settings are edited."""
    ec_type, counts = text.split()
    data_count, parity_count = counts.split("+")
    if int(segment_size) < 1:
        raise ValueError(segment_size)
    return ErasureScheme(int(data_count), int(parity_count), ec_type, int(segment_size))


@cache
def _word_bytes(scheme: ErasureScheme) -> int:
    """Returns the unit of the code, of which each fragment holds a whole number."""
    return len(driver_of(scheme).encode(b"\0")[0]) - HEADER_BYTES
