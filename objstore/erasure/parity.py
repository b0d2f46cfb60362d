"""Computes the parity of a large segment with the ISA-L that pyeclib has loaded, without copying the segment.

pyeclib copies its input three times, which costs more than the arithmetic. The coefficients still come from pyeclib,
and a coder is used only if it reproduces pyeclib's fragments for a sample.
"""

from __future__ import annotations

import ctypes
import hashlib
import re
from functools import cache
from pathlib import Path

from objstore.core.policy import ErasureScheme
from objstore.erasure.header import HEADER_BYTES
from objstore.erasure.library import driver_of

_TABLE_BYTES = 32
"""The size of the table into which ec_init_tables() expands each coefficient."""
_SAMPLE_BYTES = 1031
"""The size of each fragment of the sample. It is no multiple of a vector register's size."""
_LIBRARY = re.compile(r" (/.*/libisal(?:-\w+)?\.so[.0-9]*)$", re.MULTILINE)


class ParityCoder:
    """The coder of one scheme. Any thread may use it."""

    def __init__(self, library: ctypes.CDLL, scheme: ErasureScheme) -> None:
        self._data_count, self._parity_count = count, _ = scheme.data_fragments, scheme.parity_fragments
        # The code is linear, so the parity of the identity matrix is the matrix of its coefficients.
        identity = bytes(row == column for row in range(count) for column in range(count))
        coefficients = b"".join([each[:count] for each in _parity_by_driver(scheme, identity)])
        self._tables = ctypes.create_string_buffer(_TABLE_BYTES * len(coefficients))
        library.ec_init_tables(count, self._parity_count, coefficients, self._tables)
        self._encode = library.ec_encode_data

    def payloads(self, segment: memoryview, buffer: bytearray | None = None) -> list[memoryview]:
        """Returns the payloads of all fragments, by index. Those of the data fragments are views of the segment.

        segment: A writable buffer, which is not changed. Its size must be a multiple of the number of data fragments.
        buffer: Receives the parity. It must be empty, or have served a segment of the same size.
        """
        size, rest = divmod(len(segment), self._data_count)
        assert size and not rest
        buffer = bytearray() if buffer is None else buffer
        if not buffer:
            buffer += bytes(size * self._parity_count)
        assert len(buffer) == size * self._parity_count
        parity = memoryview(buffer)
        sources, targets = _pointers(segment, size), _pointers(parity, size)
        self._encode(size, self._data_count, self._parity_count, self._tables, sources, targets)
        return [whole[start : start + size] for whole in (segment, parity) for start in range(0, len(whole), size)]


@cache
def parity_coder_of(scheme: ErasureScheme) -> ParityCoder | None:
    """Returns the coder for a scheme's whole segments, or None if only pyeclib can encode them."""
    if not scheme.ec_type.startswith("isa_l_rs") or scheme.segment_size % scheme.data_fragments:
        return None
    sample = hashlib.shake_128().digest(_SAMPLE_BYTES * scheme.data_fragments)
    expected = _parity_by_driver(scheme, sample)
    try:
        loaded = _LIBRARY.search(Path("/proc/self/maps").read_text(errors="surrogateescape"))
        if loaded is None:
            return None
        coder = ParityCoder(ctypes.CDLL(loaded[1]), scheme)
    except (OSError, AttributeError):
        return None
    found = coder.payloads(memoryview(bytearray(sample)))[scheme.data_fragments :]
    return coder if [*map(bytes, found)] == expected else None


def _parity_by_driver(scheme: ErasureScheme, data: bytes) -> list[bytes]:
    return [fragment[HEADER_BYTES:] for fragment in driver_of(scheme).encode(data)[scheme.data_fragments :]]


def _pointers(buffer: memoryview, size: int) -> ctypes.Array[ctypes.c_void_p]:
    """Returns the addresses of the buffer's consecutive pieces of this size."""
    first = ctypes.addressof(ctypes.c_char.from_buffer(buffer))
    return (ctypes.c_void_p * (len(buffer) // size))(*range(first, first + len(buffer), size))
