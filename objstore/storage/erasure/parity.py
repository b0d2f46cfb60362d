"""Computes fragments from others with the ISA-L that pyeclib has loaded, without copying them.

pyeclib copies its input three times, which costs more than the arithmetic, and it offers no choice of the instruction
set. The coefficients still come from pyeclib, and a coder is used only if it reproduces pyeclib's fragments for a
sample.
"""

import ctypes
import hashlib
import re
from collections.abc import Collection, Sequence
from functools import cache, lru_cache
from pathlib import Path

from objstore.core.policy import ErasureScheme
from objstore.storage.erasure.header import HEADER_BYTES
from objstore.storage.erasure.library import driver_of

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
        self._encode = getattr(library, _function_name())

    def compute(self, payloads: Sequence[memoryview], buffer: bytearray | None = None) -> list[memoryview]:
        """Returns the targets' payloads.

        payloads: Those of the sources, of equal size. They are not changed, but read-only ones have to be copied.
        buffer: Receives the result. It must be empty, or have served a result of the same size.
        """
        payloads = [memoryview(bytearray(each)) if each.readonly else each for each in payloads]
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
    expected = [memoryview(each)[HEADER_BYTES:] for each in driver_of(scheme).encode(sample)]
    try:
        coder = PayloadCoder(_library(), scheme, sources, targets)
    except OSError, AttributeError:
        return None
    found = coder.compute([expected[index] for index in sources])
    return coder if found == [expected[index] for index in targets] else None


@cache
def parity_coder_of(scheme: ErasureScheme) -> PayloadCoder | None:
    """Returns the coder for a scheme's parity, or None if only pyeclib can compute it."""
    count, indexes = scheme.data_fragments, tuple(range(scheme.fragment_count))
    return coder_of(scheme, indexes[:count], indexes[count:])


def split(whole: memoryview, count: int) -> list[memoryview]:
    """Cuts a buffer into pieces of equal size."""
    size = len(whole) // count
    return [whole[start : start + size] for start in range(0, len(whole), size)]


def is_slowed_by_avx512(cpu_flags: Collection[str]) -> bool:
    """Returns whether this is a Xeon before Ice Lake, which lowers its clock after any use of AVX-512.

    That slows the rest of the request by more than the wider registers save. Later processors with AVX-512 have GFNI.
    """
    return "avx512f" in cpu_flags and "avx2" in cpu_flags and "gfni" not in cpu_flags


@cache
def _function_name() -> str:
    flags = Path("/proc/cpuinfo").read_text(errors="replace").split()
    return "ec_encode_data_avx2" if is_slowed_by_avx512(flags) else "ec_encode_data"


@cache
def _library() -> ctypes.CDLL:
    loaded = _LIBRARY.search(Path("/proc/self/maps").read_text(errors="surrogateescape"))
    if loaded is None:
        raise OSError("pyeclib has not loaded ISA-L")
    return ctypes.CDLL(loaded[1])


def _pointers(buffers: Sequence[memoryview]) -> ctypes.Array[ctypes.c_void_p]:
    return (ctypes.c_void_p * len(buffers))(*map(ctypes.addressof, map(ctypes.c_char.from_buffer, buffers)))
