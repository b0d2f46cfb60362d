"""Computes large fragments from others with the ISA-L that pyeclib has loaded, without copying them.

pyeclib copies its input three times, which costs more than the arithmetic. The coefficients still come from pyeclib,
and a coder is used only if it reproduces pyeclib's fragments for a sample.
"""

from __future__ import annotations

import ctypes
import hashlib
import re
from collections.abc import Sequence
from functools import cache, lru_cache
from pathlib import Path

from objstore.core.policy import ErasureScheme
from objstore.erasure.header import HEADER_BYTES
from objstore.erasure.library import driver_of

_TABLE_BYTES = 32
"""The size of the table into which ec_init_tables() expands each coefficient."""
_SAMPLE_BYTES = 1031
"""The size of each fragment of the sample. It is no multiple of a vector register's size."""
_LIBRARY = re.compile(r" (/.*/libisal(?:-\w+)?\.so[.0-9]*)$", re.MULTILINE)


class PayloadCoder:
    """Computes the payloads with some indexes from those with k others. Any thread may use it."""

    def __init__(
        self, library: ctypes.CDLL, scheme: ErasureScheme, sources: Sequence[int], targets: Sequence[int]
    ) -> None:
        self._counts = count, _ = len(sources), len(targets)
        # The code is linear, so its result for the identity matrix is the matrix of its coefficients.
        driver = driver_of(scheme)
        units = [bytearray(driver.encode(bytes(count * count))[index]) for index in sources]
        for column, unit in enumerate(units):
            unit[HEADER_BYTES + column] = 1
        rows = [driver.reconstruct([*map(bytes, units)], [index])[0][HEADER_BYTES:][:count] for index in targets]
        self._tables = ctypes.create_string_buffer(_TABLE_BYTES * count * len(targets))
        library.ec_init_tables(*self._counts, b"".join(rows), self._tables)
        self._encode = library.ec_encode_data

    def compute(self, payloads: Sequence[memoryview], buffer: bytearray | None = None) -> list[memoryview]:
        """Returns the targets' payloads.

        payloads: Those of the sources, in writable buffers of equal size. They are not changed.
        buffer: Receives the result. It must be empty, or have served a result of the same size.
        """
        size, (source_count, target_count) = len(payloads[0]), self._counts
        if buffer is None:
            buffer = bytearray(size * target_count)
        elif not buffer:
            buffer += bytes(size * target_count)
        if len(buffer) != size * target_count or [*map(len, payloads)] != [size] * source_count:
            raise ValueError("the buffers do not have the same size")
        results = split(memoryview(buffer), target_count)
        self._encode(size, source_count, target_count, self._tables, _pointers(payloads), _pointers(results))
        return results


@lru_cache(maxsize=256)
def coder_of(scheme: ErasureScheme, sources: tuple[int, ...], targets: tuple[int, ...]) -> PayloadCoder | None:
    """Returns the coder for these fragment indexes, or None if only pyeclib can compute them."""
    if not scheme.ec_type.startswith("isa_l_rs"):
        return None
    sample = hashlib.shake_128().digest(_SAMPLE_BYTES * scheme.data_fragments)
    expected = [memoryview(bytearray(each[HEADER_BYTES:])) for each in driver_of(scheme).encode(sample)]
    try:
        coder = PayloadCoder(_library(), scheme, sources, targets)
    except (OSError, AttributeError):
        return None
    found = coder.compute([expected[index] for index in sources])
    return coder if found == [expected[index] for index in targets] else None


@cache
def parity_coder_of(scheme: ErasureScheme) -> PayloadCoder | None:
    """Returns the coder for the parity of a scheme's whole segments, or None if only pyeclib can encode them."""
    count, indexes = scheme.data_fragments, tuple(range(scheme.fragment_count))
    return None if scheme.segment_size % count else coder_of(scheme, indexes[:count], indexes[count:])


def split(whole: memoryview, count: int) -> list[memoryview]:
    """Cuts a buffer into pieces of equal size."""
    size = len(whole) // count
    return [whole[start : start + size] for start in range(0, len(whole), size)]


@cache
def _library() -> ctypes.CDLL:
    loaded = _LIBRARY.search(Path("/proc/self/maps").read_text(errors="surrogateescape"))
    if loaded is None:
        raise OSError("pyeclib has not loaded ISA-L")
    return ctypes.CDLL(loaded[1])


def _pointers(buffers: Sequence[memoryview]) -> ctypes.Array[ctypes.c_void_p]:
    return (ctypes.c_void_p * len(buffers))(*map(ctypes.addressof, map(ctypes.c_char.from_buffer, buffers)))
