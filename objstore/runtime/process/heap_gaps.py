"""Fills the gaps in the heaps of a process that is about to fork.

Importing leaves thousands of small free blocks between objects that live for ever. A child would put its first objects
there, and copy a whole page for each. Once the gaps are taken, it packs them into new pages.
"""

import ctypes
from array import array
from collections.abc import Callable
from typing import Any

_BLOCKS_MAX = 100_000
"""Bounds the work with an allocator that behaves differently."""
_PAGE_BYTES, _POOL_BYTES = 1 << 12, 1 << 14
_C_SIZES = (1 << 16, 1 << 14, 1 << 12, *range(1032, 8, -16))
"""glibc has a list of free blocks for each size up to 1032 bytes."""
_PYTHON_SIZES = range(512, 0, -16)
_taken: list[tuple[Callable[[int], object], array[int]]] = []


def fill_gaps() -> None:
    """Takes the free blocks, after releasing those of the previous call."""
    for free, blocks in _taken:
        for block in blocks:
            free(block)
    _taken.clear()
    libc = python = ctypes.PyDLL(None)  # Its functions keep the GIL, which Python's allocator needs.
    if hasattr(libc, "malloc_trim"):
        _taken.append((_typed(libc.free, None, ctypes.c_void_p), _gaps_of_glibc(libc)))
    if hasattr(python, "PyObject_Malloc"):
        _taken.append((_typed(python.PyObject_Free, None, ctypes.c_void_p), _gaps_of_python(python)))


def _gaps_of_glibc(libc: ctypes.PyDLL) -> array[int]:
    """Allocates each size until a block comes from the end of the heap."""
    allocate, blocks = _typed(libc.malloc, ctypes.c_size_t, ctypes.c_size_t), array("Q")
    libc.malloc_trim(0)
    end = _typed(libc.sbrk, ctypes.c_size_t, ctypes.c_ssize_t)(0) - 2 * _PAGE_BYTES
    for size in _C_SIZES:
        while len(blocks) < _BLOCKS_MAX and (block := allocate(size)):
            blocks.append(block)
            if block >= end:
                break
    return blocks


def _gaps_of_python(python: ctypes.PyDLL) -> array[int]:
    """Allocates each size until most of one pool is taken, which shows that it is a new one."""
    allocate, blocks = _typed(python.PyObject_Malloc, ctypes.c_size_t, ctypes.c_size_t), array("Q")
    for size in _PYTHON_SIZES:
        taken_bytes = pool = 0
        while taken_bytes < _POOL_BYTES - _PAGE_BYTES and len(blocks) < _BLOCKS_MAX and (block := allocate(size)):
            blocks.append(block)
            taken_bytes, pool = size + (taken_bytes if block // _POOL_BYTES == pool else 0), block // _POOL_BYTES
    return blocks


def _typed(function: Any, result: Any, argument: Any) -> Any:
    function.restype, function.argtypes = result, (argument,)
    return function
